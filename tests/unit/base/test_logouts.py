"""A plan says beforehand if a logout would end the engine."""

import os

import pytest

from plasmatui.base import logouts
from plasmatui.base.logouts import LoginScope
from plasmatui.base.users import ensure_usable_shell

SESSION = "0::/user.slice/user-1000.slice/session-c3.scope\n"
DESKTOP = "0::/user.slice/user-1000.slice/user@1000.service/app.slice/vte-spawn-1.scope\n"
SERVICE = "0::/system.slice/plasmatui.service\n"


@pytest.mark.parametrize(
    ("cgroup", "user", "logind", "cause"),
    [
        (DESKTOP, "anna", "b false\nas 0\nas 0", LoginScope.USER_MANAGER),
        (DESKTOP, "lingers", "b true\nas 0\nas 0", None),
        (SERVICE, "anna", "b true\nas 0\nas 0", None),
        (SESSION, "anna", "b false\nas 0\nas 0", None),
        (SESSION, "lingers", "b true\nas 0\nas 0", LoginScope.SESSION),
        (SESSION, "root", "b true\nas 0\nas 0", None),
        (SESSION, "root", 'b true\nas 0\nas 1 "anna"', LoginScope.SESSION),
        (SESSION, "anna", 'b true\nas 0\nas 2 "ben" "anna"', None),
        (SESSION, "anna", 'b false\nas 1 "anna"\nas 0', LoginScope.SESSION),
        (SESSION, "anna", 'b true\nas 1 "ben"\nas 0', None),
        (SESSION, "anna", "", None),
    ],
)
def test_what_ends_a_process_at_the_logout(tmp_path, monkeypatch, cgroup, user, logind, cause):
    (tmp_path / "cgroup").write_text(cgroup)
    (tmp_path / "lingers").touch()
    monkeypatch.setattr(logouts, "OWN_CGROUP_PATH", tmp_path / "cgroup")
    monkeypatch.setattr(logouts, "LOGIND_SEATS_PATH", tmp_path)
    monkeypatch.setattr(logouts, "LINGER_DIRECTORY", tmp_path)
    monkeypatch.setattr(logouts, "account_name", lambda: user)
    monkeypatch.setattr(logouts, "_LOGIND_KILL_SETTINGS_ARGV", ("echo", logind))
    assert logouts.scope_ended_at_logout() is cause


@pytest.mark.parametrize(
    ("given", "used"), [("/run/current-system/sw/bin/nologin", "/bin/sh"), ("/bin/zsh", "/bin/zsh")]
)
def test_only_a_shell_that_runs_no_command_is_replaced(monkeypatch, given, used):
    monkeypatch.setenv("SHELL", given)
    ensure_usable_shell()
    assert os.environ["SHELL"] == used
