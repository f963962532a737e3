"""`plasmatui ssh SET COMMAND` on a rack whose last node is off."""

import shlex
from pathlib import Path

import pytest

from plasmatui.engine import remote_commands
from plasmatui.engine.state.marks import MarkRequests
from tests.support.quicksite import quick_site

RUNNING = "node[01-03]"


@pytest.fixture(scope="module")
def site(services_without_tls):
    with quick_site(nodes=4, on=3) as made:
        made.engine()
        yield made


def test_equal_answers_are_folded_and_an_unreachable_node_is_named(site):
    page = (Path(__file__).parents[2] / "docs/nodes.md").read_text()
    (line,) = (line for line in page.splitlines() if line.startswith("    plasmatui ssh"))
    done = site.cli(*shlex.split(line)[1:])
    assert (done.code, done.out) == (3, f"{RUNNING}: 6.12.41\n")
    assert done.err.startswith("node04: ")
    assert "ssh node02 uname -r" in site.cli("audit", "node02").out


def test_answers_that_differ_in_the_name_stay_apart_and_options_may_follow_the_set(site):
    done = site.cli("ssh", "node[01-02]", "--timeout", "9", "-y", "--", "hostname; echo -y")
    assert (done.code, done.out) == (0, "node01:\n  node01\n  -y\nnode02:\n  node02\n  -y\n")


def test_output_is_cleaned_and_limited(site, monkeypatch):
    monkeypatch.setattr(remote_commands, "MAX_OUTPUT", 8)
    done = site.cli("ssh", "-y", "--json", "node01", "echo '\x1b[2Jabcdef'; exit 7")
    result = done.json()["nodes"]["node01"]
    assert (done.code, result["exit_code"], result["stdout"], result["bytes_left_out"]) == (1, 7, "abcd", 3)


@pytest.mark.slow
def test_command_is_ended_at_its_timeout(site):
    done = site.cli("ssh", "-y", "--json", "--timeout", "1", RUNNING, "sleep 9999")
    assert {each["error"]["id"] for each in done.json()["nodes"].values()} == {"ssh-timeout"}


@pytest.mark.parametrize(
    ("words", "code", "reason"),
    [("ssh", 2, "No guard applies"), ("--read-only ssh -y", 4, "read-only"), ("ssh -y", 4, "is locked")],
)
def test_refused_command_reaches_no_node(site, monkeypatch, words, code, reason):
    if reason == "is locked":
        monkeypatch.setattr(MarkRequests, "against", lambda *_: "node02 is locked")
    done = site.cli(*words.split(), RUNNING, "mkdir /tmp/reached")
    assert (done.code, reason in done.err) == (code, True), done.err
    assert site.cli("ssh", "-y", "--break-lock", RUNNING, "test ! -e /tmp/reached").code == 0
