"""Combine the entries of all lists into machines: each once, with only those values that are certainly its own."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from plasmatui.base.hostnames import canonical_host
from plasmatui.importing import values, write
from plasmatui.importing.machine import Bmc, Machine, Notes
from plasmatui.importing.unwritten import name_unwritten
from plasmatui.inventory.ranges import fold
from plasmatui.inventory.values import NAME
from plasmatui.units import first_few

_SURE: Final = "bmc|ipmi|idrac[0-9]?|drac[0-9]?|ilo[0-9]?|ilom|irmc|xcc|imm2?|cimc|oob|rmm|ibmc"
_MAYBE: Final = "mgmt|mgt|mng|management|con|console|sp|rac"
_BEHIND: Final = re.compile(rf"(?P<own>.+?)(?:[-_. ](?P<maybe>{_MAYBE})|[-_. ]?(?P<sure>{_SURE}))", re.I)
_BEFORE: Final = re.compile(rf"(?:(?P<maybe>{_MAYBE})[-_. ]|(?P<sure>{_SURE})[-_. ]?)(?P<own>.+)", re.I)
_CARD: Final = r"(?:ib|ipoib|opa|hsn|eth|bond|vlan|roce|rdma|en[opsx])[0-9a-z]*|[0-9]{1,3}g(?:be?|ig|e)?"
_OF_CARD: Final = re.compile(rf"(?P<own>.+)[-_.](?:{_CARD})|(?:{_CARD})[-_.](?P<after>.+)", re.I)
_LOCAL: Final = frozenset(("localhost", "localhost4", "localhost6", "127.0.0.1", "ip6-localhost"))


def join(found: Iterable[Machine], notes: Notes) -> list[Machine]:
    """Return one machine for each name, in the order of the lists, with names that are valid in an inventory."""
    entries = list(_named(list(found), notes))
    for entry in entries:
        if entry.name.lower() in _LOCAL and entry.name.lower() not in notes.others:
            notes.set_aside(entry.name, entry.place, "it is this host")
    parts = [part for part in entries if part.name.lower() not in notes.others]
    parts = _without_cards(parts, notes)
    described = any(part.described for part in parts)
    groups: dict[str, list[Machine]] = defaultdict(list)
    names = _short_names(parts)
    parts = _with_controllers(parts, names, notes)
    for part in parts:
        groups[names.get(part.name.lower(), values.host(part.name)).lower()].append(part)
    machines: list[Machine] = []
    for key, same in groups.items():
        name = next((own for part in same if (own := names.get(part.name.lower(), "")).lower() == key), key)
        if described and not any(part.described for part in same):
            notes.set_aside(same[0].name, same[0].place, "no list of machines has it")
            continue
        if not name:
            notes.ask(same[0].place, "found a name without a letter or digit; the machine is skipped")
        else:
            if "_" in same[0].name.partition(".")[0]:
                notes.took(f"{same[0].place}: {same[0].name} is called {name}: a host's name has no _")
            machines.append(replace(_merged(name, same, notes), name=name))
    machines = _without_shared(machines, notes)
    for what, lacking in (
        (
            "verification of the BMC's certificate, as the list says (plasmatui pin fixes that)",
            [one.name for one in machines if one.bmc and one.bmc.driver == "redfish" and not one.bmc.verify_tls],
        ),
        ("a BMC", [machine.name for machine in machines if not machine.bmc]),
        ("a MAC address", [machine.name for machine in machines if not machine.macs]),
    ):
        if lacking:
            listed = ", ".join(lacking) if len(lacking) <= 20 else fold(lacking)
            notes.took(f"without {what}: {listed}")
    name_unwritten([*parts, *entries], write.inventory(machines, domain="", origin=""), notes)
    return machines


def _named(parts: Sequence[Machine], notes: Notes) -> Iterator[Machine]:
    """Return the entries that have a name, or the id or IP address of a machine with a name."""
    ids = {part.id: part.name for part in parts if part.id and part.name}
    controllers = {part.bmc.address: part.name for part in parts if part.bmc and part.name}
    for part in parts if any(values.is_address(part.id) for part in parts) else ():
        addresses = (part.ip, part.provisioning_ip, part.production_ip)
        ids |= dict.fromkeys(filter(None, addresses), part.name) if part.name else {}
    if parts and not any(part.name or part.id for part in parts):
        width = max(2, len(str(len(parts))))
        last = f"node{len(parts):0{width}}"
        notes.ask(parts[0].place, f"the list has no names: its machines are called node{1:0{width}} to {last} here")
        yield from (replace(part, name=f"node{number:0{width}}") for number, part in enumerate(parts, 1))
        return
    unknown: list[Machine] = []
    for part in parts:
        if part.name:
            yield part
        elif part.id in controllers:
            yield Machine(controllers[part.id], part.place, bmc_macs=part.macs, described=False)
        elif part.id in ids:
            yield replace(part, name=ids[part.id], described=False)
        elif part.id in notes.others:
            continue
        elif values.is_address(part.id):
            unknown.append(part)
        elif known := (*part.macs, part.ip or part.provisioning_ip, part.bmc.address if part.bmc else ""):
            notes.ask(part.place, f"{next(filter(None, known), 'a machine')} has no name, and is skipped")
    if unknown:
        more = f", and so are {len(unknown) - 1} more" if len(unknown) > 1 else ""
        what = f"{unknown[0].id} has no name, and is skipped{more}"
        notes.ask(unknown[0].place, f"{what}: import a hosts file or DNS zone with this list")


def domain_of(found: Iterable[Machine]) -> str:
    """Return the domain that all full names share."""
    domains = {part.name.partition(".")[2].lower().rstrip(".") for part in found if values.is_host(part.name)}
    domains = {domain for domain in domains if domain and not _is_bmcs(domain)}
    domain = domains.pop() if len(domains) == 1 else ""
    return domain if all(map(NAME.fullmatch, domain.split("."))) else ""


def _is_bmcs(domain: str) -> bool:
    """Whether a domain belongs to BMCs, as in `node01.ipmi.example.com`."""
    return re.fullmatch(f"{_SURE}|{_MAYBE}", domain.partition(".")[0]) is not None


def _short_names(parts: Sequence[Machine]) -> dict[str, str]:
    """Return each name in lower case without its domain, unless two machines differ only in the domain."""
    domains: dict[str, set[str]] = defaultdict(set)
    for part in parts:
        if not values.is_address(part.name):
            host, _, domain = part.name.lower().rstrip(".").partition(".")
            if not _is_bmcs(domain):
                domains[host].add(domain)
    names: dict[str, str] = {}
    for part in parts:
        host, _, domain = part.name.rstrip(".").partition(".")
        if values.is_address(part.name):
            names[part.name.lower()] = f"ip-{values.host(part.name)}"
        elif len(domains[host.lower()] - {""}) > 1 and domain:
            names[part.name.lower()] = values.host(f"{host}-{domain.partition('.')[0]}")
        else:
            names[part.name.lower()] = values.host(host)
    return names


# --- network cards that are listed as separate hosts ------------------------------------------------------------------


def _without_cards(parts: Sequence[Machine], notes: Notes) -> list[Machine]:
    """Return the entries without those of further cards, such as `node01-ib0` beside `node01`. The machine gets their
    MAC addresses."""
    known = {part.name.lower().partition(".")[0]: part.name for part in parts}
    own: list[Machine] = []
    cards: list[Machine] = []
    for part in parts:
        match = _OF_CARD.fullmatch(part.name.partition(".")[0])
        owner = known.get((match["own"] or match["after"]).lower()) if match else None
        if owner is None or part.bmc or part.nixos:
            own.append(part)
        else:
            cards.append(Machine(owner, part.place, macs=part.macs, described=False))
            if len(cards) == 1:
                first = f"{part.place}: {part.name} is taken for a further NIC of {owner}; its address is skipped"
    if cards:
        notes.took(first + (f"; {len(cards)} in all" if len(cards) > 1 else ""))
    return [*own, *cards]


# --- BMCs that are listed as separate hosts ---------------------------------------------------------------------------


def _with_controllers(parts: Sequence[Machine], names: dict[str, str], notes: Notes) -> list[Machine]:
    """Find hosts that are BMCs of other machines, and return the machines with these BMCs."""
    known = {part.name.lower() for part in parts} | {name.lower() for name in names.values()}
    owners = {part.name: _owner(part.name.lower(), known) for part in parts if not part.bmc and not part.nixos}
    owners |= _by_number([name for name, (owner, _) in owners.items() if not owner])
    sure = {owner for owner, certain in owners.values() if certain}
    result: list[Machine] = []
    taken: dict[str, str] = {}
    for part in parts:
        owner, certain = owners.get(part.name, ("", False))
        if not owner:
            result.append(part)
            continue
        names.setdefault(owner, values.host(owner.partition(".")[0]))
        if not certain and owner in sure:  # another card of the machine, not its BMC
            result.append(replace(part, name=owner, described=False))
            continue
        taken[part.name] = owner
        address = part.ip or part.provisioning_ip or part.production_ip
        bmc = Bmc(address=address) if address else None
        result.append(Machine(name=owner, place=part.place, bmc=bmc, bmc_macs=part.macs + part.bmc_macs))
    if taken:
        first = next(iter(taken))
        more = f", and so on: {len(taken)} in all" if len(taken) > 1 else ""
        notes.took(f"{first} is taken for the BMC of {taken[first]}{more}")
    return result


def _by_number(names: Sequence[str]) -> dict[str, tuple[str, bool]]:
    """Assign `bmc07` to the machine whose name ends with the same number, if there is exactly one."""
    numbered: dict[str, list[str]] = defaultdict(list)
    controllers: dict[str, str] = {}
    for name in names:
        match = re.fullmatch(r"(.*?)[-_]?([0-9]+)", name.lower().partition(".")[0])
        if match and re.fullmatch(_SURE, match[1]):
            controllers[name] = match[2]
        elif match:
            numbered[match[2]].append(name.lower())
    return {name: (numbered[number][0], True) for name, number in controllers.items() if len(numbered[number]) == 1}


def machine_behind(bmc: str) -> str:
    """Return the machine's name for a BMC such as `node01-ipmi`; any other name stays as it is."""
    return _owner(bmc.lower(), set())[0] or bmc.lower()


def names_a_bmc(name: str, hosts: set[str]) -> bool:
    """Whether a name, such as `db1bmc`, is certainly that of a BMC. `hosts`: the list's names in lower case."""
    _, is_certain = _owner(name.lower(), hosts)
    return is_certain


def _owner(name: str, known: set[str]) -> tuple[str, bool]:
    """Return the machine whose BMC has this name, and whether only BMCs have such names; "" for the name of a
    machine."""
    host, dot, domain = name.partition(".")
    label = domain.partition(".")[0]
    if re.fullmatch(_SURE, label) or (host in known and re.fullmatch(_MAYBE, label)):
        return host, re.fullmatch(_SURE, label) is not None
    for form in (_BEHIND, _BEFORE):
        match = form.fullmatch(host)
        if match is None:
            continue
        own = match["own"].strip("-_. ")
        numbered = re.search("[0-9]", own) is not None  # `web-console` may be a machine, `web1-console` is not
        apart = len(own) + len(match["sure"] or "") < len(host)
        if (own in known and (match["sure"] or numbered)) or (match["sure"] and apart and numbered):
            full = own + dot + domain
            return (full if full in known else own), bool(match["sure"])
    return "", False


# --- several entries of one machine -----------------------------------------------------------------------------------


def _merged(name: str, same: Sequence[Machine], notes: Notes) -> Machine:
    """Merge all entries of one machine. If two contradict each other, neither value is used."""
    first = same[0]
    bmcs = [part.bmc for part in same if part.bmc]
    merged = replace(
        first,
        nixos=next((part.nixos for part in same if part.nixos), None),
        macs=tuple(dict.fromkeys(mac for part in same for mac in part.macs)),
        bmc_macs=tuple(dict.fromkeys(mac for part in same for mac in part.bmc_macs)),
        **{
            key: next((getattr(part, key) for part in same if getattr(part, key)), getattr(first, key))
            for key in ("ip", "provisioning_ip", "production_ip")
        },
    )
    for other in [part for part in same if part.nixos][1:]:
        notes.ask(other.place, f"it would be a second configuration of {name}, and is skipped")
    for key in ("rack", "unit"):
        given = {getattr(part, key): part.place for part in same if getattr(part, key)}
        if len(given) > 1:
            notes.ask(first.place, f"{name}: found {_listed(given)}, expected one {key}; it is skipped")
        merged = replace(merged, **{key: next(iter(given)) if len(given) == 1 else getattr(Machine("", ""), key)})
    addresses = {canonical_host(part.bmc.address): part.place for part in same if part.bmc and part.bmc.address}
    if len(addresses) > 1 and sum(bool(part.bmc and (part.macs or part.ip)) for part in same) > 1:
        notes.ask(
            first.place,
            f"{name}: found two machines of this name: {_listed(addresses)}; what they do not share is skipped",
        )
        return replace(merged, bmc=None, macs=(), ip="", provisioning_ip="", production_ip="")
    if len(addresses) > 1:
        notes.ask(first.place, f"{name}: found two BMCs: {_listed(addresses)}; none is taken")
        return replace(merged, bmc=None)
    return replace(merged, bmc=_one_bmc(bmcs)) if bmcs else merged


def _listed(given: dict[object, str] | dict[str, str]) -> str:
    return " and ".join(f"{value} at {place}" for value, place in given.items())


def _one_bmc(bmcs: Sequence[Bmc]) -> Bmc:
    """Merge several entries of one BMC."""
    merged = bmcs[0]
    for other in bmcs[1:]:
        merged = Bmc(
            address=merged.address or other.address,
            driver=merged.driver or other.driver,
            port=merged.port or other.port,
            username=merged.username or other.username,
            password=merged.password if merged.password.given else other.password,
            system=merged.system or other.system,
            verify_tls=merged.verify_tls and other.verify_tls,
            tls=merged.tls and other.tls,
        )
    return merged


def _without_shared(machines: list[Machine], notes: Notes) -> list[Machine]:
    """Remove values that two machines share. Such a value is right for one of them at most, and it is not known for
    which."""
    controllers = {mac for machine in machines for mac in machine.bmc_macs}
    machines = [
        _apart(replace(one, macs=tuple(m for m in one.macs if m not in controllers)), notes) for one in machines
    ]
    owners: dict[str, dict[str, str]] = defaultdict(dict)
    for machine in machines:
        for value in _unique_values(machine):
            owners[value][machine.name] = machine.place
    shared = {value: of for value, of in owners.items() if len(of) > 1}
    for value, of in shared.items():
        places = first_few([f"{name} ({place})" for name, place in of.items()], separator=" and ")
        notes.ask(next(iter(of.values())), f"{value.partition(' ')[2]} is given to {places}: it is skipped")
    return [_without(machine, shared) if shared else machine for machine in machines]


def _apart(machine: Machine, notes: Notes) -> Machine:
    """Remove the machine's own address if it is also its BMC's, since two devices cannot share one."""
    address = machine.bmc.address if machine.bmc else ""
    if not address or address not in (machine.ip, machine.provisioning_ip, machine.production_ip):
        return machine
    notes.ask(machine.place, f"{machine.name}: {address} is given to the BMC and to the system: the BMC has it")
    return replace(
        machine,
        ip="" if machine.ip == address else machine.ip,
        provisioning_ip="" if machine.provisioning_ip == address else machine.provisioning_ip,
        production_ip="" if machine.production_ip == address else machine.production_ip,
    )


def _unique_values(machine: Machine) -> set[str]:
    found = {f"mac {mac}" for mac in machine.macs}
    if machine.bmc and machine.bmc.address:
        found.add(_socket(machine.bmc))
    return found | {f"ip {ip}" for ip in (machine.ip, machine.provisioning_ip, machine.production_ip) if ip}


def _socket(bmc: Bmc) -> str:
    """Return what identifies a BMC. Several may share an address if their ports or systems differ."""
    more = f" port {bmc.port}" if bmc.port else ""
    return f"ip {canonical_host(bmc.address)}{more}{f' system {bmc.system}' if bmc.system and more else ''}"


def _without(machine: Machine, shared: dict[str, dict[str, str]]) -> Machine:
    def own(address: str) -> str:
        return "" if f"ip {address}" in shared else address

    return replace(
        machine,
        macs=tuple(mac for mac in machine.macs if f"mac {mac}" not in shared),
        bmc=None if machine.bmc and _socket(machine.bmc) in shared else machine.bmc,
        ip=own(machine.ip),
        provisioning_ip=own(machine.provisioning_ip),
        production_ip=own(machine.production_ip),
    )
