"""Read what a network shows: scans of nmap, neighbours (arp, ip neigh), and leases of DHCP servers.

Such lists contain every device. Together with other lists they only add addresses.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from plasmatui.importing import values
from plasmatui.importing.documents import Fields, Item, Items, fields, word
from plasmatui.importing.files import Source
from plasmatui.importing.join import machine_behind
from plasmatui.importing.machine import Bmc, Machine, Notes

_IPMI: Final = "623"


def _seen(place: str, name: str, ip: str, mac: str, *, bmc: bool = False) -> Machine:
    """Return a device that answered. Without a name, it is known by its address."""
    macs, name = values.macs_in(mac), name if values.is_host(name) else ""
    if bmc:
        found = values.bmc(ip, Bmc(driver="ipmi"))
        return Machine(machine_behind(name) if name else ip, place, bmc=found, bmc_macs=macs)
    return Machine(name, place, macs=macs, ip=values.address(ip), id="" if name else ip, described=False)


# --- nmap -------------------------------------------------------------------------------------------------------------

_REPORT: Final = re.compile(r"Nmap scan report for (?:(\S+) \(([0-9a-fA-F.:]+)\)|(\S+)).*")
_GREPABLE: Final = re.compile(r"Host: ([0-9a-fA-F.:]+) \((\S*)\)\s+(.*)")
_OPEN: Final = re.compile(rf"\s*{_IPMI}/(?:udp\s+open\s.*|open/udp/.*)")


def is_nmap(source: Source) -> bool:
    """Whether a file is a result of nmap: XML, grepable, or as in the terminal."""
    if re.search(r"(?m)^(?:Nmap scan report for |Host: [0-9.]+ \(\S*\)\s)", source.text[:100_000]):
        return True
    return any(word(document, "scanner") == "nmap" for document in source.documents)


def read_nmap(source: Source, _: Notes) -> Iterator[Machine]:
    """Read the devices that are up. Those with an open IPMI port are BMCs."""
    if source.text.lstrip().startswith("<"):
        yield from _nmap_xml(source)
        return
    found: dict[str, list[str]] = {}
    places: dict[str, int] = {}
    ip = ""
    for number, line in enumerate(source.text.split("\n"), 1):
        if report := _REPORT.fullmatch(line):
            ip = report[2] or report[3]
            found[ip], places[ip] = [report[1] or "", "", ""], number
        elif host := _GREPABLE.fullmatch(line):
            ip = host[1]
            places.setdefault(ip, number)
            device = found.setdefault(ip, [host[2], "", ""])
            if "Status: Down" in host[3]:
                found.pop(ip)
            elif any(map(_OPEN.fullmatch, re.split(r",|Ports:|\t", host[3]))):
                device[2] = _IPMI
        elif ip in found and line.startswith("MAC Address: "):
            found[ip][1] = line.split()[2]
        elif ip in found and _OPEN.fullmatch(line):
            found[ip][2] = _IPMI
        elif ip in found and "[host down" in line:
            found.pop(ip)
    for ip, (name, mac, port) in found.items():
        yield _seen(source.at(places[ip]), name, ip, mac, bmc=bool(port))


def _nmap_xml(source: Source) -> Iterator[Machine]:
    for host in (each for document in source.documents for each in _all(document, "host")):
        if word(host, "status", "state") == "down":
            continue
        given = {str(word(each, "addrtype")): str(word(each, "addr")) for each in _all(host, "address")}
        names = [word(each, "name") for each in _all(fields(host, "hostnames"), "hostname")]
        ports = _all(fields(host, "ports"), "port")
        bmc = any(word(port, "portid") == _IPMI and word(port, "state", "state") == "open" for port in ports)
        ip = given.get("ipv4") or given.get("ipv6", "")
        yield _seen(source.at(host.line), next(iter(names), ""), ip, given.get("mac", ""), bmc=bmc)


def _all(item: Item, key: str) -> list[Fields]:
    """Return all elements of XML with this tag."""
    found = item.get(key) if isinstance(item, Fields) else None
    return [each for each in (found if isinstance(found, Items) else [found]) if isinstance(each, Fields)]


# --- neighbours -------------------------------------------------------------------------------------------------------

_ARP: Final = re.compile(r"(\S+) \(([0-9.]+)\) at (\S+).*")
_ARP_TABLE: Final = re.compile(r"(\S+)\s+(?:ether\s+)?([0-9A-Fa-f:]{17}|\(incomplete\))\s.*")
_ARP_TITLES: Final = re.compile(
    r"(?m)^[ \t]*(?:Address\s+HWtype\s+HWaddress|Internet Address\s+Physical Address|Protocol\s+Address\s+Age"
    r"|Interface: .*\n\s*(?:Internet Address|Starting arp-scan))"
)
_HEAD: Final = 300
"""Characters in which the titles must stand. A prompt or a remark may be above them."""
_ARP_PAIR: Final = re.compile(
    r"\s*(?:Internet\s+)?([0-9.]{7,15})\s(?:.*?\s)??([0-9A-Fa-f]{2,4}[:.-][0-9A-Fa-f:.-]{9,14})(?:\s.*)?"
)
"""Lines of Windows, Cisco's switches and arp-scan."""
_NEIGHBOUR: Final = re.compile(r"([0-9a-fA-F.:]+) dev \S+ +(?:lladdr (\S+) )?.*[A-Z]+\s*")


def is_neighbours(source: Source) -> bool:
    """Whether a text is the output of `arp`, `ip neigh` or arp-scan, also from Windows and switches."""
    lines = [line for line in source.text.split("\n")[:2000] if line.strip() and not line.startswith("#")]
    if _ARP_TITLES.search(source.text, 0, _HEAD) or _neighbours_in(source):
        return True
    return bool(lines) and all(_ARP.fullmatch(line) or _NEIGHBOUR.fullmatch(line) for line in lines)


def _neighbours_in(source: Source) -> list[Fields]:
    """Return the entries of `ip -json neigh`."""
    entries = [each for document in source.documents if isinstance(document, Items) for each in document]
    return [each for each in entries if isinstance(each, Fields) and "dst" in each and "dev" in each]


def read_neighbours(source: Source, _: Notes) -> Iterator[Machine]:
    """Read names, IP addresses and MAC addresses. The gateway is no machine."""
    entries = _neighbours_in(source)
    for entry in entries:
        if values.address(word(entry, "dst")) and "lladdr" in entry:
            yield _seen(source.at(entry.line), "", word(entry, "dst"), word(entry, "lladdr"))
    if entries:
        return
    for number, line in enumerate(source.text.split("\n"), 1):
        name, ip, mac = "", "", ""
        if match := _ARP.fullmatch(line):
            name, ip, mac = match[1], match[2], match[3]
        elif match := _NEIGHBOUR.fullmatch(line):
            ip, mac = match[1], match[2] or ""
        elif match := _ARP_PAIR.fullmatch(line):
            ip, mac = match[1], match[2]
        elif match := _ARP_TABLE.match(line):
            name, mac = match[1], match[2]
            ip = name if values.is_address(name) else ""
        if (name or ip) and name != "_gateway" and (mac or name) and ":" not in ip:
            seen = _seen(source.at(number), "" if name == ip else name, ip, mac)
            if seen.name or seen.macs:
                yield seen


# --- leases -----------------------------------------------------------------------------------------------------------

_ROUTEROS: Final = re.compile(r"\s*(?:add|[0-9]+)\s.*\bmac-address=.*")
_PRINTED: Final = re.compile(r"\s*#\s+ADDRESS\s+MAC-ADDRESS\s.*\bHOST-NAME\b.*")
_LEASE: Final = re.compile(r"(?m)^lease\s+([0-9.]+)\s*\{([^{}]*)\}")


def is_routeros(source: Source) -> bool:
    """Whether a text has leases of RouterOS: from `export`, `print` or `print terse`."""
    return any(map(_PRINTED.fullmatch, source.text.split("\n")[:20])) or any(
        "address=" in line for line in source.text.split("\n")[:5000] if _ROUTEROS.fullmatch(line)
    )


def read_routeros(source: Source, notes: Notes) -> Iterator[Machine]:
    """Read the leases. RouterOS has no field for a name: it is the comment, or what the machine sent."""
    joined = re.sub(r"\\\n\s*", lambda match: "\x00", source.text)
    number, column = 1, 0
    for line in joined.split("\n"):
        place, number = source.at(number), number + 1 + line.count("\0")
        line = line.replace("\0", "")
        if _PRINTED.fullmatch(line):
            column = line.index("HOST-NAME")
        elif column and (lease := re.match(r"\s*[0-9]+\s.*?([0-9.]{7,15})\s+([0-9A-Fa-f:]{17})\s", line)):
            sent = line[column:].partition(" ")[0]
            yield replace(_seen(place, sent, lease[1], lease[2]), described=bool(sent))
        if not _ROUTEROS.fullmatch(line):
            continue
        try:
            pairs = dict(part.partition("=")[::2] for part in shlex.split(line) if "=" in part)
        except ValueError:
            notes.ask(place, "found a quotation mark that nothing closes; the lease is skipped")
            continue
        remark = "-".join(pairs.get("comment", "").split())
        name = remark if values.is_host(remark) else pairs.get("host-name", "")
        ip, macs = values.address(pairs.get("address", "")), values.macs_in(pairs["mac-address"])
        yield Machine(name, place, macs=macs, provisioning_ip=ip, id="" if name else ip)


_RESERVED: Final = re.compile(r'(?i).*\sadd reservedip ([0-9.]+) ([0-9a-f:-]+) "([^"]*)".*')
_UCI: Final = re.compile(r"(?m)^config host\b.*\n((?:[ \t]+.*\n?|[ \t]*\n(?=[ \t]))*)")


def is_reservations(source: Source) -> bool:
    """Whether a text has reservations of Windows (`netsh dhcp server dump`) or OpenWrt (`/etc/config/dhcp`)."""
    return _UCI.search(source.text) is not None or any(map(_RESERVED.fullmatch, source.text.split("\n")[:5000]))


def read_reservations(source: Source, _: Notes) -> Iterator[Machine]:
    """Read the reservations."""
    for number, line in enumerate(source.text.split("\n"), 1):
        if found := _RESERVED.fullmatch(line):
            yield Machine(
                found[3], source.at(number), values.macs_in(found[2]), provisioning_ip=values.address(found[1])
            )
    for host in _UCI.finditer(source.text):
        pairs = dict(re.findall(r"""(?m)^[ \t]*(?:option|list)\s+(\w+)\s+['"]?([^'"\n]*)""", host[1]))
        place = source.at(source.text.count("\n", 0, host.start()) + 1)
        macs, ip = values.macs_in(pairs.get("mac", "")), values.address(pairs.get("ip", ""))
        yield Machine(pairs.get("name", ""), place, macs, provisioning_ip=ip)


def is_leases(source: Source) -> bool:
    """Whether a text is dhcpd.leases(5)."""
    return any("hardware ethernet" in lease[2] for lease in _LEASE.finditer(source.text[:1_000_000]))


def read_leases(source: Source, _: Notes) -> Iterator[Machine]:
    """Read the last lease of each address."""
    found: dict[str, Machine] = {}
    line = end = 0
    for lease in _LEASE.finditer(source.text):
        line, end = line + source.text.count("\n", end, lease.start()), lease.start()
        sent = re.search(r'client-hostname\s+"([^"]*)"', lease[2])
        card = re.search(r"hardware ethernet\s+([0-9A-Fa-f:]+)", lease[2])
        found.pop(lease[1], None)
        if card and not re.search(r"binding state (?:free|backup|abandoned)", lease[2]):
            found[lease[1]] = _seen(source.at(line + 1), sent[1] if sent else "", lease[1], card[1])
    yield from found.values()
