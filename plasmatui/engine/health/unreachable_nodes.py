"""Decide when a node that accepts no login is lost, and when its machine is down."""

from __future__ import annotations

import time
from dataclasses import dataclass
from typing import Final

from plasmatui.engine.health.machine_monitor import Machines
from plasmatui.model.health import LOGIN_LOST, LOGIN_REFUSED, LOGIN_SILENT, NODE_DOWN
from plasmatui.model.node import NodeState
from plasmatui.model.parts import Defect, Part, PartKind
from plasmatui.model.words import Health

REBOOT: Final = 300.0
SEEN_BOOT: Final = 900.0
"""Seconds without a login that may be a reboot: normally, and while a boot is seen to run."""

DOWN: Final = 120.0
"""Seconds without a login after which a machine is down, if its BMC or all services are unreachable too, or if the
system has vanished. A reboot seldom makes a BMC unreachable, and closes its connections first."""

TOGETHER: Final = 90.0
"""Seconds within which the nodes of one outage are found unreachable."""


@dataclass
class _Silence:
    """A series of failed logins. `since`: monotonic seconds. `problem`, `read`: why the last login failed, and its Unix
    seconds."""

    since: float
    problem: str = ""
    read: float = 0.0
    refused: bool = False
    defect: Defect | None = None


def other_silence(state: NodeState) -> str:
    """Return what else of a node gives no answer, as a line of evidence; "" for nothing."""
    if state.bmc.finding == "bmc-unreachable":
        return "neither its BMC nor its system answers"
    if state.health is Health.UNKNOWN and state.finding("service-silent"):
        return "neither its services nor SSH answer"
    return ""


class Silences:
    """Tracks the nodes whose logins fail, and raises the findings for a lost login and a machine that is down."""

    def __init__(self, machines: Machines) -> None:
        self._machines = machines
        self._silent: dict[str, _Silence] = {}
        self._suspected: dict[str, float] = {}  # since when something else is unreachable
        self._logged_in: dict[str, float] = {}
        self._vanished: dict[str, float] = {}
        self._outage = float("-inf")  # when the last machine that is down became unreachable

    def __contains__(self, node: str) -> bool:
        return node in self._silent

    def unanswered(self) -> list[str]:
        """Return the nodes that give no answer, as opposed to those that refuse us."""
        return [node for node, silence in self._silent.items() if not silence.refused]

    def forget(self, node: str) -> None:
        self._silent.pop(node, None)
        self._suspected.pop(node, None)
        self._vanished.pop(node, None)

    def vanished(self, node: str) -> None:
        """Note that a system has become unreachable without closing its connection."""
        self._vanished.setdefault(node, time.monotonic())

    def logged_in(self, node: str, at: float) -> None:
        """Note a login at the monotonic time `at`. The machine may have died during the questions after the login."""
        self._vanished.pop(node, None)
        self._silent.pop(node, None)
        if node in self._suspected:
            self._logged_in[node] = at

    def becomes_suspect(self, state: NodeState) -> bool:
        """Return whether its BMC or its services have just become unreachable."""
        if not other_silence(state):
            self._suspected.pop(state.name, None)
            return False
        is_new = state.name not in self._suspected
        self._suspected.setdefault(state.name, time.monotonic())
        return is_new

    def login_failed(self, node: str, problem: str, *, refused: bool, defect: Defect | None = None) -> None:
        silence = self._silent.get(node)
        if silence is None or silence.refused != refused:
            # In a large outage, a node waits for its turn. It has been unreachable for as long as its BMC.
            since = self._suspected.get(node, time.monotonic())
            if self._logged_in.get(node, float("-inf")) >= since:
                since = time.monotonic()
            since = min(since, self._vanished.get(node, since))
            silence = self._silent[node] = _Silence(since, refused=refused)
        silence.problem = problem
        silence.defect = defect
        silence.read = time.time()

    def judge(self, state: NodeState) -> None:
        """Report a node whose logins have failed for long enough."""
        silence = self._silent.get(state.name)
        if silence is None:
            return
        silent_for = time.monotonic() - silence.since
        boots = state.stage is not None and state.stage.outcome == "running"
        is_alive = silence.refused or self._machines.services_answer(state)
        patience = SEEN_BOOT if boots else 0.0 if silence.refused else REBOOT
        if silent_for >= patience and self._machines.expects_login(state):
            level = LOGIN_REFUSED if is_alive else LOGIN_SILENT
            login = Part("", PartKind.LOGIN, level, "login", read=silence.read, defect=silence.defect)
            self._machines.report(state.name, LOGIN_LOST, (silence.problem,), login)
        if is_alive:
            self._machines.report(state.name, NODE_DOWN, ())
            return
        evidence = other_silence(state)
        if not evidence and not boots and state.name in self._vanished:
            evidence = "its system has stopped answering without a shutdown"
        if evidence and silent_for >= (REBOOT if boots else DOWN):
            self._outage = max(self._outage, silence.since)
        elif state.finding(NODE_DOWN):
            evidence = evidence or "its system is not responding"
        elif not (evidence or boots) and abs(silence.since - self._outage) <= TOGETHER:
            evidence = "its system became unreachable at the same time as other machines"
        else:
            return
        known = state.finding(NODE_DOWN)
        since = known.subjects[0].since if known is not None and known.subjects else time.time() - silent_for
        machine = Part("", PartKind.LOGIN, label="machine", since=since, read=silence.read)
        self._machines.report(state.name, NODE_DOWN, (evidence,), machine)
