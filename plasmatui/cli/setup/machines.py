"""The first questions of `plasmatui setup`: where the machines are, their login, and their names."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from ipaddress import ip_address

from plasmatui.cli.engine_link import run_async
from plasmatui.cli.failure import FAILED, USAGE, Failure
from plasmatui.cli.output import LiveLine, clean, note
from plasmatui.cli.setup.questions import NONE, Answers, Questions
from plasmatui.cli.site.discover import find_bmcs, machine_of, show_bmcs
from plasmatui.importing.forms import machines_of_files
from plasmatui.importing.join import domain_of, join
from plasmatui.importing.machine import Machine, Notes, UnreadableError
from plasmatui.importing.tools.nixfiles import flake_at
from plasmatui.importing.write import PASSWORD
from plasmatui.inventory import values
from plasmatui.inventory.ranges import expand, fold
from plasmatui.inventory.secrets import Secret, SecretError, reference
from plasmatui.offline.discovery import PORTS, Found, addresses, log_on


@dataclass(frozen=True)
class Rack:
    """The user's machines, each BMC with its login. `imported`: they come from a list or a flake."""

    machines: Sequence[Machine]
    domain: str = ""
    imported: bool = False


def ask_machines(answers: Answers, questions: Questions) -> Rack:
    def locate(text: str) -> Rack | tuple[Found, ...]:
        if text == NONE:
            return ()
        if os.path.lexists(path := os.path.expanduser(text)) or flake_at(path):
            return _import(path)
        return _search(text, answers)

    if questions.interactive and answers.machines is None:
        note("Name your machines by the addresses of their BMCs: 10.0.10.51-54, or 10.0.10.0/24.")
        note(f"Or name a file that lists them, or a flake. If they have no BMC, answer {NONE}.")
    located = questions.ask("BMC addresses", "--machines", answers.machines, locate)
    if isinstance(located, Rack):
        return replace(located, machines=_with_login(located.machines, answers, questions))
    if not located:
        return Rack([Machine(name, "") for name in questions.ask("Names", "--names", answers.names, _names, "node01")])
    found, user, password = _log_in(located, answers, questions)
    show_bmcs(found)
    names = questions.ask("Names", "--names", answers.names, lambda text: _names(text, len(found)), _usual_names(found))
    machines = (replace(machine_of(each, user), name=name) for each, name in zip(found, names, strict=True))
    return Rack([_logged_in(machine, user, password) for machine in machines])


def _search(text: str, answers: Answers) -> tuple[Found, ...]:
    try:
        hosts = addresses(text.replace(",", " ").split())
    except ValueError as error:
        raise ValueError(f"{error}; and there is no such file") from None
    if not answers.public and (outside := next((host for host in hosts if ip_address(host).is_global), "")):
        raise ValueError(f"{outside} is an address of the internet; add --public if the network is yours")
    ports = PORTS | {"ipmi": answers.ipmi_port or PORTS["ipmi"], "redfish": answers.redfish_port or PORTS["redfish"]}
    if not (found := run_async(find_bmcs(hosts, ports))):
        raise ValueError(f"no BMC answers at {text}: this host must reach UDP port 623 (IPMI) or TCP 443 (Redfish)")
    note(f"found {len(found)} {'BMC' if len(found) == 1 else 'BMCs'}")
    return found


def _import(place: str) -> Rack:
    notes = Notes()
    try:
        found = machines_of_files((place,), notes, lambda text: note(clean(text)))
    except UnreadableError as error:
        raise ValueError(str(error)) from None
    machines = join(found, notes)
    for text in (*notes.taken, *notes.open):
        note(clean(text))
    if not machines:
        raise ValueError(f"found no machine in {place}; plasmatui import has options to choose columns and formats")
    note(clean(f"found {fold(machine.name for machine in machines)}"))
    return Rack(machines, domain_of(found), imported=True)


def _log_in(found: Sequence[Found], answers: Answers, questions: Questions) -> tuple[Sequence[Found], str, Secret]:
    """Try the login once on each BMC. Wrong passwords lock accounts, so only a person can ask for another try."""
    while True:
        user, password = _user(answers, questions), _password(answers, questions)
        line = LiveLine()
        try:
            line.show("logging in")
            described = run_async(log_on(found, user, password, lambda _: None))
        finally:
            line.clear()
        if not (refused := [each.address for each in described if each.refused]):
            return described, user, password
        message = clean(f"the login of {user} is refused by {', '.join(refused)}")
        if not questions.interactive:
            raise Failure(FAILED, f"{message}; nothing was written", "correct --user and --password")
        note(f"{message}. If each BMC has its own password, start again with a list that has them.")
        if not questions.confirm("Try another login?", default=True):
            return described, user, password
        answers = replace(answers, user=None, password="")


def _user(answers: Answers, questions: Questions) -> str:
    def parse(text: str) -> str:
        if not text or not text.isprintable():
            raise ValueError("expected a user name")
        return text

    return questions.ask("BMC user", "--user", answers.user, parse, "admin")


def _password(answers: Answers, questions: Questions) -> Secret:
    try:
        source = Secret(env=PASSWORD) if answers.password is None and PASSWORD in os.environ else None
        source = source or reference(answers.password or "")
        return Secret(literal=source.reveal() if source.given else questions.secret("BMC password", "--password"))
    except (ValueError, SecretError) as error:
        raise Failure(USAGE, f"--password: {error}") from None


def _with_login(machines: Sequence[Machine], answers: Answers, questions: Questions) -> list[Machine]:
    """Ask for what a list does not say."""
    bmcs = [machine.bmc for machine in machines if machine.bmc and machine.bmc.address]
    user = "" if all(bmc.username for bmc in bmcs) else _user(answers, questions)
    password = Secret() if all(bmc.password.given for bmc in bmcs) else _password(answers, questions)
    return [_logged_in(machine, user, password) for machine in machines]


def _logged_in(machine: Machine, user: str, password: Secret) -> Machine:
    if (bmc := machine.bmc) is None:
        return machine
    own = bmc.password if bmc.password.given else password
    return replace(machine, bmc=replace(bmc, username=bmc.username or user, password=own))


def _usual_names(found: Sequence[Found]) -> str:
    """Return the host names that the BMCs report, if each has its own."""
    hosts = [each.host.partition(".")[0].lower() for each in found]
    if len(set(hosts)) == len(hosts) and all(values.NAME.fullmatch(host) and host != "localhost" for host in hosts):
        return ",".join(hosts)
    width = max(2, len(str(len(found))))
    return fold(f"node{number:0{width}}" for number in range(1, len(found) + 1))


def _names(text: str, count: int = 0) -> list[str]:
    """Return the names of a list of patterns. `count` 0: any number will do."""
    names = [name for pattern in re.findall(r"(?:\[[^]]*\]|[^,\s])+", text) for name in expand(pattern)]
    count = count or len(names) or 1
    if len(names) != count or len({name.lower() for name in names}) != count:
        raise ValueError(f"found {len(set(names))} different names, expected {count}: one for each machine")
    for name in names:
        try:
            values.host_name(name)
        except ValueError as error:
            raise ValueError(f"found {name[:80]!a}, expected {error}") from None
    return names
