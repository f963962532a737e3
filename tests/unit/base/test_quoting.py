"""A program gets its arguments unchanged, whatever the login shell is."""

import itertools
import subprocess

import pytest

from plasmatui.base.quoting import quote_for_login_shell

WORDS = ["", "%self", "=ls", "$HOME *\n`id`", *("".join(each) for each in itertools.product("\\'\"a", repeat=4))]


@pytest.mark.parametrize("shell", ["sh", pytest.param("fish", marks=pytest.mark.needs("fish"))])
def test_arguments_arrive_unchanged(shell):
    printed = subprocess.check_output(
        [shell, "-c", quote_for_login_shell(["env", "printf", r"%s\0", *WORDS])], text=True
    )
    assert printed.split("\0")[:-1] == WORDS
