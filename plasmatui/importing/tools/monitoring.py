"""Read lists of monitoring and console servers: Nagios and Icinga 1, targets of Prometheus, conserver.cf."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from plasmatui.importing import values
from plasmatui.importing.documents import MappingValue, ScalarValue, list_at, mapping_at, scalar_at
from plasmatui.importing.files import SourceFile
from plasmatui.importing.machine import ImportNotes, ListedBmc, ListedMachine
from plasmatui.importing.merge_entries import machine_name_of_bmc
from plasmatui.importing.records import machines_of_records

_COMMENT_RE: Final = re.compile(r"(?m)(?:^|(?<=;))[ \t]*#.*")
"""A comment in place of a setting. A password may contain `#`."""

# --- Nagios -----------------------------------------------------------------------------------------------------------

_NAGIOS_HOST_RE: Final = re.compile(r"(?m)^[ \t]*define\s+host\s*\{([^{}]*)\}")


def is_nagios(source: SourceFile) -> bool:
    """Whether a text defines hosts for Nagios, Icinga 1 or Naemon."""
    return _NAGIOS_HOST_RE.search(source.text) is not None


def read_nagios(source: SourceFile, notes: ImportNotes) -> list[ListedMachine]:
    """Read the hosts. Own variables (`_IPMI_ADDRESS`) are read like columns."""
    records: list[tuple[str, MappingValue]] = []
    for host in _NAGIOS_HOST_RE.finditer(source.text):
        line = source.text.count("\n", 0, host.start()) + 1
        lines = _COMMENT_RE.sub("", host[1]).split("\n")
        pairs = [part for text in lines if len(part := text.partition(";")[0].split(None, 1)) == 2]
        record = MappingValue({key.strip("_"): ScalarValue(value.strip(), line) for key, value in pairs})
        record.line = line
        if name := record.pop("host_name", None):
            records.append(
                (str(name), MappingValue({k: v for k, v in record.items() if k not in ("alias", "use", "parents")}))
            )
            records[-1][1].line = line
    return machines_of_records(source, records, notes)


# --- Prometheus -------------------------------------------------------------------------------------------------------

_PROMETHEUS_TARGET_RE: Final = re.compile(r"(?:[a-z]+://)?(\[[0-9a-fA-F:]+\]|[^\s/:]+)(?::[0-9]+)?(?:/.*)?")
_BMC_EXPORTER_RE: Final = re.compile(r"ipmi|redfish|bmc|idrac|(?<![a-z])(?:hpe?)?ilo", re.I)
_HOST_EXPORTER_PORTS: Final = (":9100", ":9290")
"""Of node_exporter and ipmi_exporter. A target with such a port is the host that runs the exporter."""


def _prometheus_target_groups(source: SourceFile) -> Iterator[MappingValue]:
    for document in source.documents:
        for each in document if isinstance(document, list) else ():
            if isinstance(each, MappingValue) and "targets" in each:
                yield each


def is_prometheus_targets(source: SourceFile) -> bool:
    """Whether a file has targets for Prometheus (`file_sd_configs`)."""
    return any(True for _ in _prometheus_target_groups(source))


def read_prometheus_targets(source: SourceFile, _: ImportNotes) -> Iterator[ListedMachine]:
    """Read the targets. Those of an exporter for IPMI or Redfish are BMCs."""
    for group in _prometheus_target_groups(source):
        labels = mapping_at(group, "labels")
        named = next(
            (str(scalar_at(labels, key)) for key in ("hostname", "host", "node", "nodename", "name") if key in labels),
            "",
        )
        rack, bmcs = (
            str(scalar_at(labels, "rack")),
            any(_BMC_EXPORTER_RE.search(str(value)) for value in labels.values()),
        )
        targets = [each for each in list_at(group, "targets") if isinstance(each, ScalarValue)]
        for target in targets:
            found = _PROMETHEUS_TARGET_RE.fullmatch(target)
            host = found[1].strip("[]") if found else ""
            name = named if named and len(targets) == 1 else host
            if (bmcs and not target.endswith(_HOST_EXPORTER_PORTS)) or "__" in host:
                name = name if values.is_ip_address(name) else machine_name_of_bmc(name)
                yield ListedMachine(
                    name, source.place_of_line(target.line), bmc=values.parse_bmc(host, ListedBmc()), rack=rack
                )
            elif host:
                yield ListedMachine(name, source.place_of_line(target.line), ip=values.parse_ipv4(host), rack=rack)


# --- conserver.cf(5) --------------------------------------------------------------------------------------------------

_CONSERVER_BLOCK_RE: Final = re.compile(r"(?m)(?:^|[;}])[ \t]*(console|default)\s+([\w.*-]+)\s*\{([^{}]*)\}")
_CONSERVER_SETTING_RE: Final = re.compile(r'\s*(\w+)\s+("[^"]*"|[^;]*?)\s*;')


def is_conserver(source: SourceFile) -> bool:
    """Whether a text is the configuration of conserver."""
    return any(console[1] == "console" for console in _CONSERVER_BLOCK_RE.finditer(source.text))


def read_conserver(source: SourceFile, notes: ImportNotes) -> Iterator[ListedMachine]:
    """Read the consoles over IPMI, which name the machine and its BMC."""
    defaults: dict[str, dict[str, str]] = {}
    for block in _CONSERVER_BLOCK_RE.finditer(source.text):
        given = dict(defaults.get("*", {}))
        for key, value in _CONSERVER_SETTING_RE.findall(_COMMENT_RE.sub("", block[3])):
            given |= defaults.get(value, {}) if key == "include" else {key: value.strip('"')}
        name, place = block[2], source.place_of_line(source.text.count("\n", 0, block.start(2)) + 1)
        if block[1] == "default":
            defaults[name] = given
            continue
        command = given.get("exec", "") if given.get("type") == "exec" else ""
        options = dict(re.findall(r"\s-([HUP])\s*(\S+)", command)) if "ipmi" in command else {}
        if given.get("type") == "ipmi":
            options = {"H": given.get("host", ""), "U": given.get("username", ""), "P": given.get("password", "")}
        address = options.get("H", "").replace("&", name)
        if not address:
            notes.add_remark(f"{place}: {name} is skipped: its console is not over IPMI")
            continue
        login = values.with_password(ListedBmc(driver="ipmi", username=options.get("U", "")), options.get("P", ""))
        yield ListedMachine(name, place, bmc=values.parse_bmc(address, login))
