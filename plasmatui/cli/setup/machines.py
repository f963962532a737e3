"""The first questions of `plasmatui setup`: where the machines are, their login, and their names."""

from __future__ import annotations

import contextlib
import itertools
import os
import re
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from functools import partial
from ipaddress import ip_interface
from pathlib import Path
from typing import Final

from plasmatui.base.hostnames import canonical_host
from plasmatui.cli.failure import FAILED, USAGE, Failure
from plasmatui.cli.output import LiveLine, clean, note
from plasmatui.cli.setup.domains import ask_domains, list_domains
from plasmatui.cli.setup.questions import NONE, Answers, Questions
from plasmatui.cli.setup.rack import Rack, free_names, read_names
from plasmatui.cli.setup.servers import ask_servers
from plasmatui.cli.site.discover import (
    find_bmcs,
    host_name,
    machine_of,
    show_bmcs,
    unknown_bmcs,
    without_shared_macs,
    working,
)
from plasmatui.cli.verbose import advise_verbose, run_traced
from plasmatui.importing.files import read_source
from plasmatui.importing.formats import machines_of_files
from plasmatui.importing.join import domain_of, join
from plasmatui.importing.machine import Machine, Notes, UnreadableError
from plasmatui.importing.title_words import is_title
from plasmatui.importing.tools.nixfiles import flake_at
from plasmatui.importing.write import PASSWORD, Login, References
from plasmatui.inventory import values
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.ranges import fold
from plasmatui.inventory.secrets import Secret, SecretError, reference
from plasmatui.offline.discovery import PORTS, Found, log_on
from plasmatui.offline.search_targets import MOST, NetworkError, Place, first_public, read_places
from plasmatui.setup.files import Files
from plasmatui.setup.ssh_servers import read_destinations
from plasmatui.setup.virtual import is_libvirt_uri

_ADDRESS: Final = re.compile(r"[\w+]+://[^\s,;]+|[\w\[:][\w.:/\[\]-]*[\w\]]")
"""A line that is meant to be one address. Lists for `import` have several words in some line, or a key's colon."""
_DOTTED: Final = re.compile(r"\w\.\w|\w:[\w:/]")
_AROUND: Final = " \t,;\"'“”‘’"  # quotes, and the empty cells that a spreadsheet saves

_NO_LOGIN: Final = Login()


def ask_machines(
    answers: Answers, questions: Questions, site: Inventory | None = None, login: Login = _NO_LOGIN
) -> Rack:
    """`site`: the inventory that they are added to, and `login` that of its BMCs."""

    def locate(text: str) -> Callable[[], Rack]:
        """Look for the machines. What is asked about them afterwards must not repeat this question."""
        if text == NONE:
            return lambda: _without_bmcs(answers, questions, site)
        if names_servers(text):
            return partial(ask_servers, read_destinations(text), answers, questions, site)
        if is_libvirt_uri(text):
            return partial(ask_domains, text, list_domains(text), answers, questions, site.nodes if site else None)
        if not (os.path.lexists(path := os.path.expanduser(text)) or flake_at(path)):
            places = _places(words := text.replace(",", " ").split(), answers, "; and there is no such file")
            for word in (word for word in words if (host := _without_prefix(word)) != word):
                note(f"warning: {word} is searched as a whole network. For this BMC alone, write {host}.")
        elif not (places := _listed_places(path, answers)):
            return partial(_with_logins, _import(path), answers, questions, login)
        if site and _all_known(places, site, answers):  # a script that is run again asks no BMC
            return partial(Rack, [])
        questions.used |= {"--public", "--ipmi-port", "--redfish-port"}
        return partial(_with_bmcs, _search(places, text, answers), answers, questions, site, login)

    if questions.interactive and answers.machines is None:
        note("Name your machines by the addresses of their BMCs: 10.0.10.51-54, 10.0.10.0/24, HOST:PORT or a URL.")
        note(f"Or name a file that lists them, a flake, or libvirt's qemu:///system. Without BMCs, answer {NONE}.")
        note("For a rented server, or another Linux that has only SSH, give its login: root@203.0.113.7.")
    return questions.ask("BMC addresses", "--machines", answers.machines, locate)()


def names_servers(text: str | None) -> bool:
    """Whether an answer names SSH logins, such as root@HOST."""
    try:
        return bool(text and not os.path.lexists(os.path.expanduser(text)) and read_destinations(text))
    except ValueError:  # it is meant so, and is reported when it is read
        return True


def ask_firmware(rack: Rack, answers: Answers, questions: Questions, usual: str = "") -> str:
    def parse(text: str) -> str:
        if text.lower() not in ("uefi", "bios"):
            raise ValueError("expected uefi or bios")
        return text.lower()

    if any(machine.bmc for machine in rack.machines):
        questions.used.add("--firmware")
    if all(machine.bmc is None or machine.bmc.driver == "redfish" for machine in rack.machines):
        return answers.firmware or ""
    question = "Firmware of the machines, uefi or bios"
    return questions.ask(question, "--firmware", answers.firmware, parse, usual or "uefi")


def save_passwords(references: References, files: Files) -> None:
    files.claim(*references.files)
    try:
        references.save()
    except FileExistsError as error:
        raise Failure(USAGE, f"{error.filename} already contains a different password", "move it away") from None


def _without_bmcs(answers: Answers, questions: Questions, site: Inventory | None) -> Rack:
    if site and answers.names is None and not questions.interactive:  # a script that is run again adds no machine
        note("Machines without a BMC are added by their names, with --names.")
        return Rack([])
    names = questions.ask("Names", "--names", answers.names, read_names, free_names(1, site.nodes if site else ()))
    return Rack([Machine(name, "") for name in names], without_console=tuple(names))


def _with_logins(rack: Rack, answers: Answers, questions: Questions, login: Login) -> Rack:
    without_console = tuple(machine.name for machine in rack.machines if not machine.bmc)
    machines = _with_login(rack.machines, answers, questions, login)
    return replace(rack, machines=machines, without_console=without_console)


def _with_bmcs(
    located: Sequence[Found], answers: Answers, questions: Questions, site: Inventory | None, login: Login
) -> Rack:
    def unknown(found: Sequence[Found]) -> list[Found]:
        return [each for each in found if not site or unknown_bmcs([machine_of(each, "")], site)]

    def parse(text: str) -> list[str]:
        names = [name for name in read_names(text) if name.lower() not in taken]
        if len(names) == len(tried):  # each name stays with its BMC
            return [name for name, each in zip(names, tried, strict=True) if not each.failed]
        if len(names) != len(found):
            raise ValueError(f"found {len(names)} new names, expected {len(found)}: one for each machine")
        return names

    if not (located := unknown(located)):
        return Rack([])
    found, user, password = _log_in(located, answers, questions, login)
    if not (tried := unknown(found)):  # only a login shows the systems of a BMC that has several
        return Rack([])
    show_bmcs(found := working(tried))
    nodes = site.nodes if site else {}
    taken = {name.lower() for name in nodes}
    names = questions.ask("Names", "--names", answers.names, parse, _usual_names(found, nodes))
    named = dict(zip(names, found, strict=True))
    machines = [_logged_in(replace(machine_of(each, user), name=name), user, password) for name, each in named.items()]
    return Rack(
        [without_shared_macs(machine, site) if site else machine for machine in machines],
        complete=len(found) == len(tried),
        own={name: {"console": "none"} for name, each in named.items() if each.never_has_console},
        # Redfish has no console of its own.
        without_console=tuple(name for name, each in named.items() if each.never_has_console or not each.ipmi),
    )


def _places(words: Sequence[str], answers: Answers, otherwise: str = "") -> tuple[Place, ...]:
    try:
        outside = first_public(places := read_places(words))
    except NetworkError as error:
        raise ValueError(f"{error}{otherwise}") from None
    if not places:
        raise ValueError(f"expected addresses, a file, or {NONE}")
    if outside and not answers.public:
        raise ValueError(f"{outside} is a public address; add --public if the network is yours")
    return places


def _listed_places(path: str, answers: Answers) -> tuple[Place, ...]:
    """Return the places of a plain file with one address, range or URL a line, and () for any other file."""
    try:
        text = read_source(Path(path)).text
    except UnreadableError:
        return ()
    cells = enumerate((line.split("#")[0].strip().strip(_AROUND) for line in text.splitlines()), 1)
    lines = {number: _without_prefix(word) for number, word in cells if word}
    titles = list(itertools.takewhile(lambda number: _is_title(lines[number]), lines))
    lines = dict(itertools.islice(lines.items(), len(titles), None))
    only_names = titles and not any(map(_DOTTED.search, lines.values()))  # perhaps a table of machines
    if not lines or only_names or not all(map(_ADDRESS.fullmatch, lines.values())):
        return ()
    for number in titles:  # without its text, which may be a login
        note(clean(f"{path}:{number}: this line is treated as a header"))
    for number, word in itertools.islice(lines.items(), MOST):
        try:
            read_places((word,))
        except NetworkError as error:
            raise ValueError(f"{path}:{number}: {error}") from None
    return _places(list(lines.values()), answers)


def _is_title(line: str) -> bool:
    return not _DOTTED.search(line) and (is_title(line.replace("BMCs", "BMC")) or not _ADDRESS.fullmatch(line))


def _without_prefix(word: str) -> str:
    """Return the host of `10.0.10.51/24`, which is how address registers write one. Other words stay as they are."""
    with contextlib.suppress(ValueError):
        if (host := ip_interface(word)).ip != host.network.network_address:
            return str(host.ip)
    return word


def _all_known(places: Sequence[Place], site: Inventory, answers: Answers) -> bool:
    """A BMC with several systems does not count, since it may have got another one."""
    known = {
        (canonical_host(bmc.address), bmc.port or PORTS.get(bmc.driver)) for bmc in site.bmcs.values() if not bmc.system
    }
    usual = (answers.ipmi_port or PORTS["ipmi"], answers.redfish_port or PORTS["redfish"])
    return all(any((canonical_host(each.host), each.port or port) in known for port in usual) for each in places)


def _search(places: Sequence[Place], text: str, answers: Answers) -> tuple[Found, ...]:
    ports = PORTS | {"ipmi": answers.ipmi_port or PORTS["ipmi"], "redfish": answers.redfish_port or PORTS["redfish"]}
    if not (found := run_traced(find_bmcs(places, ports))):
        where = (
            f"UDP port {ports['ipmi']} (IPMI) or TCP {ports['redfish']} (Redfish). Write any other port as HOST:PORT"
        )
        if all(place.port for place in places):
            where = "that port, and an https:// address must have TLS"
        advice = f". To learn why, {hint}" if (hint := advise_verbose()) else ""
        raise ValueError(f"no BMC answers at {text}: this host must reach {where}{advice}")
    note(f"found {len(found)} {'BMC' if len(found) == 1 else 'BMCs'}")
    answered = {(each.address, port) for each in found for port in (None, each.port)}
    if silent := [str(place) for place in places if place.named and (place.host, place.port) not in answered]:
        note(clean(f"warning: these did not respond, and are skipped: {', '.join(silent)}"))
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


def _log_in(
    found: Sequence[Found], answers: Answers, questions: Questions, login: Login
) -> tuple[Sequence[Found], str, Secret]:
    """Try the login once on each BMC. Wrong passwords lock accounts, so only a person can ask for another try."""
    while True:
        user, password = _user(answers, questions, login), _password(answers, questions, login)
        line = LiveLine()
        reasons: list[str] = []
        try:
            line.show("logging in")
            described = run_traced(log_on(found, user, password, reasons.append))
        finally:
            line.clear()
        for reason in reasons:
            note(clean(reason))
        if not (refused := [each.label for each in described if each.refused]):
            return described, user, password
        message = clean(f"login as {user} was refused by {', '.join(refused)}")
        if not questions.interactive:
            if not all(each.failed for each in described):
                return described, user, password
            raise Failure(FAILED, f"{message}; nothing was written", advise_verbose("correct --user and --password"))
        note(f"{message}. If each BMC has its own password, start again with a list that has them.")
        if not questions.confirm("Try another login?", default=True):
            return described, user, password
        answers = replace(answers, user=None, password="")


def _user(answers: Answers, questions: Questions, login: Login) -> str:
    def parse(text: str) -> str:
        if not text or not text.isprintable():
            raise ValueError("expected a user name")
        return text

    return questions.ask("BMC user", "--user", answers.user, parse, login.username or "admin")


def _password(answers: Answers, questions: Questions, login: Login) -> Secret:
    questions.used.add("--password")
    if answers.password == NONE:
        return Secret(literal="")
    try:
        source = Secret(env=PASSWORD) if answers.password is None and PASSWORD in os.environ else None
        source = source or reference(answers.password or "")
        if source.given:
            return Secret(literal=source.reveal())
        if answers.password is None and login.password is not None and answers.user in (None, login.username):
            return Secret(literal=login.password)
        return Secret(literal=questions.secret("BMC password", "--password", may_be_empty=True))
    except (ValueError, SecretError) as error:
        raise Failure(USAGE, f"--password: {error}") from None


def _with_login(machines: Sequence[Machine], answers: Answers, questions: Questions, login: Login) -> list[Machine]:
    """Ask for what a list does not say."""
    bmcs = [machine.bmc for machine in machines if machine.bmc and machine.bmc.address]
    user = "" if all(bmc.username for bmc in bmcs) else _user(answers, questions, login)
    password = Secret() if all(bmc.password.given for bmc in bmcs) else _password(answers, questions, login)
    return [_logged_in(machine, user, password) for machine in machines]


def _logged_in(machine: Machine, user: str, password: Secret) -> Machine:
    if (bmc := machine.bmc) is None:
        return machine
    own = bmc.password if bmc.password.given else password
    return replace(machine, bmc=replace(bmc, username=bmc.username or user, password=own))


def _usual_names(found: Sequence[Found], taken: Collection[str]) -> str:
    """Return the host names that the BMCs report, if each has its own."""
    hosts = [host_name(each) for each in found]
    new = set(hosts) - {"localhost", *map(str.lower, taken)}
    if len(new) == len(hosts) and all(values.NAME.fullmatch(host) for host in hosts):
        return ",".join(hosts)
    return free_names(len(found), taken)
