"""Reading a node's journal: limits, errors and roles."""

from unittest.mock import AsyncMock

import pytest

from plasmatui.model import wire
from plasmatui.model.access import role_of_request
from plasmatui.model.command import Completed
from plasmatui.model.words import Role
from plasmatui.remote.unit_journal import MAX_LINE_LENGTH, MAX_LINES, NOT_ALLOWED, read_journal
from plasmatui.remote.units import parse_units
from plasmatui.text import is_clean
from plasmatui.trace import traced
from plasmatui.trace.recording import Keep

HINT = b"Hint: You are currently not seeing messages from other users and the system.\n"


def host(*results):
    return AsyncMock(**{"run.side_effect": results})


@pytest.mark.parametrize(
    ("result", "problem"),
    [
        (Completed(0, b"-- No entries --\n"), ""),
        (Completed(0, b"-- No entries --\n", HINT), NOT_ALLOWED),
        (Completed(1, b"", b"No journal files were opened due to insufficient permissions.\n"), NOT_ALLOWED),
        (Completed(0, b"", b"no persistent journal was found.\n"), "journalctl: no persistent journal was found."),
        (Completed(127), "journalctl exited with status 127."),
    ],
)
async def test_unreadable_journal_is_not_shown_as_empty(result, problem):
    assert await read_journal(host(result), (), 10) == wire.Journal((), (), problem)


async def test_flood_is_limited_cleaned_and_ends_with_the_newest_line():
    flood = b"x\n" * 2000 + b"\x1b]52;c;AAAA\x07\xff" + b"y" * 9000 + b"\nnewest\n"
    node = host(Completed(0, b"oldest\n", left_out=1), Completed(0, flood))
    lines = (await read_journal(node, ("a.service",), 10**9)).lines
    assert (len(lines), lines[-1]) == (MAX_LINES, "newest")
    assert all(is_clean(line) and len(line) <= MAX_LINE_LENGTH for line in lines)
    argv = node.run.call_args_list[0].args[0]
    assert f"--lines={MAX_LINES}" in argv
    assert traced.ssh("n1", argv).keep is not Keep.ALL


@pytest.mark.parametrize(
    ("fields", "role"),
    [
        ({"service": "iam"}, Role.VIEWER),
        ({"service": "iam", "previous_boot": True}, Role.OPERATOR),
        ({"units": ("sshd.service",)}, Role.OPERATOR),
        ({}, Role.OPERATOR),
    ],
)
def test_viewer_may_read_only_the_newest_lines_of_a_service(fields, role):
    assert role_of_request(wire.AskJournal("n1", **fields)) is role


@pytest.mark.parametrize(
    ("result", "code", "status", "ending"),
    [
        ("exit-code", 1, 3, "exit status 3"),
        ("exit-code", 0, 0, "result exit-code"),
        ("oom-kill", 2, 9, "killed by signal 9 (oom-kill)"),
        ("success", 1, 143, ""),
    ],
)
def test_ending_of_a_unit(result, code, status, ending):
    shown = f"running\n--\n[]\n--\nId=a.service\nResult={result}\nExecMainCode={code}\nExecMainStatus={status}\n"
    assert parse_units(shown.encode()).loaded["a.service"].ending == ending
