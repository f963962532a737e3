"""Formats that can be imported. A format is recognised by the file's content, never by its name."""

from __future__ import annotations

import os
import re
import tempfile
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from plasmatui.importing import accounting, records
from plasmatui.importing.documents import Word
from plasmatui.importing.files import Source, read_source
from plasmatui.importing.includes import unread_includes
from plasmatui.importing.machine import Machine, Notes, Seen, UnreadableError
from plasmatui.importing.ranges import RangeLimitError, counted_together
from plasmatui.importing.tables import html, layout, ods, rows, text_tables, xlsx
from plasmatui.importing.title_words import plain
from plasmatui.importing.tools import (
    ansible,
    cluster_managers,
    dhcp,
    hostlists,
    installers,
    ironic,
    kubernetes,
    monitoring,
    netbox,
    nixfiles,
    scans,
    shell_scripts,
    terraform,
    xcat,
)
from plasmatui.importing.workbooks import read_workbook
from plasmatui.text import shown


@dataclass(frozen=True)
class Form:
    """A format that can be imported.

    Attributes:
        title: its name in notes and in the documentation.
        fits: whether a file has this format. read: returns the data, machine by machine.
        loose: many texts match; damaged YAML or JSON is not treated as this format.
        scan: it lists whatever is in a network, so an address that is no machine's leaves nothing open.
    """

    title: str
    fits: Callable[[Source], bool]
    read: Callable[[Source, Notes], Iterable[Machine]]
    loose: bool = False
    scan: bool = False


def _is_table(source: Source) -> bool:
    if any(not isinstance(document, Word) for document in source.documents):
        return False
    sheet = text_tables.read_table(source)
    return sheet is not None and layout.speaks_of_machines(sheet)


def _read_table(source: Source, notes: Notes) -> Iterable[Machine]:
    sheet = text_tables.read_table(source)
    return rows.machines_of(sheet, notes, source.name) if sheet else ()


def _read_page(source: Source, notes: Notes) -> Iterable[Machine]:
    for sheet in html.read_html(source):
        if layout.speaks_of_machines(sheet):
            yield from rows.machines_of(sheet, notes, source.name)


def _read_blocks(source: Source, notes: Notes) -> Iterable[Machine]:
    return records.machines_of_records(source, records.blocks_in(source), notes)


FORMS: Final = (
    Form("Excel workbook", xlsx.is_xlsx, read_workbook),
    Form("LibreOffice spreadsheet", ods.is_ods, read_workbook),
    Form("HTML page", html.is_html, _read_page),
    Form("nmap", scans.is_nmap, scans.read_nmap, scan=True),
    Form("neighbours", scans.is_neighbours, scans.read_neighbours, scan=True),
    Form("RouterOS leases", scans.is_routeros, scans.read_routeros),
    Form("DHCP reservations", scans.is_reservations, scans.read_reservations),
    Form("dhcpd.leases", scans.is_leases, scans.read_leases, scan=True),
    Form("Nix", nixfiles.is_nix, nixfiles.read_nix),
    Form("conserver.cf", monitoring.is_conserver, monitoring.read_conserver),
    Form("Nagios hosts", monitoring.is_nagios, monitoring.read_nagios),
    Form("RackTables", hostlists.is_racktables, hostlists.read_racktables),
    Form("known_hosts", hostlists.is_known_hosts, hostlists.read_known_hosts),
    Form("shell commands", shell_scripts.is_script, shell_scripts.read_script),
    Form("ssh_config", hostlists.is_ssh_config, hostlists.read_ssh_config),
    Form("slurm.conf", hostlists.is_slurm, hostlists.read_slurm),
    Form("conman.conf", hostlists.is_conman, hostlists.read_conman),
    Form("xCAT stanzas", xcat.is_stanza, xcat.read_stanza),
    Form("xCAT table", xcat.is_dump, xcat.read_dump),
    Form("xCAT inventory", xcat.is_inventory, xcat.read_inventory),
    Form("Confluent attributes", cluster_managers.is_nodeattrib, cluster_managers.read_nodeattrib),
    Form("Confluent database", cluster_managers.is_confluent_dump, cluster_managers.read_confluent_dump),
    Form("Warewulf 3 nodes", cluster_managers.is_wwsh, cluster_managers.read_wwsh),
    Form("Warewulf nodes", cluster_managers.is_warewulf, cluster_managers.read_warewulf),
    Form("Terraform or Icinga", terraform.is_blocks, terraform.read_blocks),
    Form("ISC dhcpd", dhcp.is_dhcpd, dhcp.read_dhcpd),
    Form("Kea reservations", dhcp.is_kea, dhcp.read_kea),
    Form("dnsmasq", dhcp.is_dnsmasq, dhcp.read_dnsmasq),
    Form("hosts file", dhcp.is_hosts, dhcp.read_hosts),
    Form("DNS zone", dhcp.is_zone, dhcp.read_zone),
    Form("Terraform state", terraform.is_state, terraform.read_state),
    Form("Prometheus targets", monitoring.is_targets, monitoring.read_targets),
    Form("metal3 or OpenShift hosts", kubernetes.is_metal3, kubernetes.read_metal3),
    Form("Tinkerbell hardware", kubernetes.is_tinkerbell, kubernetes.read_tinkerbell),
    Form("ironic nodes", ironic.is_ironic, ironic.read_ironic),
    Form("MAAS machines", installers.is_maas, installers.read_maas),
    Form("Cobbler systems", installers.is_cobbler, installers.read_cobbler),
    Form("Cobbler report", installers.is_cobbler_report, installers.read_cobbler_report),
    Form("matchbox groups", installers.is_matchbox, installers.read_matchbox),
    Form("Foreman hosts", installers.is_foreman, installers.read_foreman),
    Form("NetBox", netbox.is_netbox, netbox.read_netbox),
    Form("NetBox interfaces", netbox.is_interface_table, netbox.read_interface_table),
    Form("Ansible inventory", ansible.is_yaml, ansible.read_yaml),
    Form("Ansible inventory", ansible.is_ini, ansible.read_ini, loose=True),
    Form("paragraphs", records.has_blocks, _read_blocks, loose=True),
    Form("YAML, JSON or XML", records.has_records, records.read_records, loose=True),
    Form("groups of nodes", hostlists.is_node_groups, hostlists.read_node_groups, loose=True),
    Form("genders", hostlists.is_genders, hostlists.read_genders, loose=True),
    Form("table", _is_table, _read_table, loose=True),
)
"""All formats, the most specific first."""


def form_of(path: Path) -> str:
    """Return a file's format, or "" if it has none, or is a plasmatui inventory."""
    try:
        source = read_source(path)
        if re.search(r"(?m)^(version|cluster|bmc_defaults)\s*:", source.text):
            return ""
        form = next((form for form in FORMS if form.fits(source)), None)
    except UnreadableError:
        return ""
    if form is None or (form.loose and (source.damage or re.search(r"(?m)^nodes\s*:", source.text))):
        return ""
    return form.title


def machines_of_files(
    paths: Iterable[Path | str], notes: Notes, progress: Callable[[str], None] = lambda _: None
) -> list[Machine]:
    """Return the machines of all files and flakes.

    Raises:
        UnreadableError: as `machines_in`, or ranges stand for too many machines.
    """
    paths = list(paths)
    found: list[Machine] = []
    sources: list[Source] = []
    try:
        with counted_together():
            for path in paths:
                if (evaluated := _evaluated(str(path), notes, progress)) is not None:
                    found += evaluated
                    continue
                sources.append(read_source(Path(path)))
                found += _with_includes_noted(sources[-1], paths, notes, progress)
            found += (machine for read in notes.later for machine in read())
        accounting.account(found, notes)
        return found
    except RangeLimitError as error:
        source = next((each for each in reversed(sources) if error.pattern in each.text), sources[-1])
        at = source.text.find(error.pattern)
        place = source.at(source.text.count("\n", 0, at) + 1) if at >= 0 else source.name
        raise UnreadableError(f"{place}: found the range {shown(error.pattern)}, expected {error}") from None


def _with_includes_noted(
    source: Source, paths: Sequence[Path | str], notes: Notes, progress: Callable[[str], None]
) -> list[Machine]:
    """Return the machines of a file, and name the files that it includes, also if it has no machines itself."""
    unread = list(unread_includes(source, [str(path) for path in paths]))
    try:
        found = _hive(source, notes, progress) or machines_in(source, notes)
    except UnreadableError as error:
        raise UnreadableError("\n".join([str(error), *unread])) from None
    notes.taken += unread
    return found


def forms_named(title: str) -> list[Form]:
    """Return the formats whose title is `title`, or else contains it as a word."""
    whole = [form for form in FORMS if plain(form.title) == plain(title)]
    return whole or [form for form in FORMS if f" {plain(title)} " in f" {plain(form.title)} "]


def _evaluated(place: str, notes: Notes, progress: Callable[[str], None]) -> list[Machine] | None:
    """Return the machines of a flake. None for other files, and for a `flake.nix` that can only be read as text."""
    if not (reference := nixfiles.flake_at(place)):
        return None
    from plasmatui.importing.flakes import read_flake  # it loads asyncssh

    try:
        return read_flake(reference, notes, progress)
    except UnreadableError as error:
        if not os.path.isfile(place) or not nixfiles.is_nix(read_source(Path(place))):
            raise
        notes.took(f"{error}; only names and addresses that stand in the file are taken")
        return None


def _hive(source: Source, notes: Notes, progress: Callable[[str], None]) -> list[Machine]:
    """Return the machines of a colmena hive. Return none for other files, and for a hive that can only be read as
    text."""
    chosen = not notes.form or any(form.read is nixfiles.read_nix for form in forms_named(notes.form))
    if not chosen or not nixfiles.may_be_hive(source) or nixfiles.flake_at(source.name):
        return []
    from plasmatui.importing.flakes import read_hive

    try:
        with tempfile.TemporaryDirectory(prefix="plasmatui-hive-") as directory:
            path = Path(source.name)
            if not path.is_file() or path.stat().st_size != len(source.data):  # from a pipe, or compressed
                (path := Path(directory, "hive.nix")).write_text(source.text, "utf-8")
            return read_hive(path, source.name, notes, progress)
    except UnreadableError as error:
        if nixfiles.is_nix(source):
            notes.took(f"{error}; only names and addresses that stand in the file are taken")
        elif not any(form.fits(source) for form in FORMS if not form.loose):
            raise
        return []


def machines_in(source: Source, notes: Notes) -> list[Machine]:
    """Return the machines of a file. If the first format that fits fails, the next ones are tried.

    Raises:
        UnreadableError: its format is not known, it is damaged, or it contains no machine.
    """
    seen = notes.seen[source.name] = accounting.seen_in(source)
    before = notes.copy()
    best: tuple[list[Machine], Notes] | None = None
    failed: UnreadableError | None = None
    for form, text in _candidates(source, notes.form):
        notes.restore(before)
        notes.took(f"{source.name}: read as {form.title}")
        if form.scan:
            notes.scans.add(source.name)
        try:
            found = list(form.read(text, notes))
        except UnreadableError as error:
            if not source.text:  # a workbook is nothing else
                raise
            failed = failed or error
            continue
        better = bool(found) if best is None or not best[0] else accounting.read_by(found) > accounting.read_by(best[0])
        if better or (best is None and failed is None):
            if len(notes.later) > len(before.later) or not _failed(form, found, seen, notes):
                return found
            best = found, notes.copy()
    if best is None:
        wanted = f"the form {notes.form!r}" if notes.form else "a known form"
        raise failed or UnreadableError(source.damage or f"{source.name}: found no list of machines in {wanted}")
    notes.restore(best[1])
    return best[0]


def _candidates(source: Source, title: str) -> Iterator[tuple[Form, Source]]:
    """Return the formats that may fit, each with the text to read: the code blocks of a Markdown page come first."""
    named = forms_named(title) if title else FORMS
    for text in (*_code_blocks(source), source):
        for form in named:
            chosen = bool(title and form.loose and text.text)  # such a reader takes any text
            if chosen or (form.fits(text) and not (form.loose and text.damage)):
                yield form, text


def _code_blocks(source: Source) -> list[Source]:
    """Return the text between Markdown's fences, with empty lines for the rest so that places stay right."""
    if "```" not in source.text:
        return []
    inside, lines = False, []
    for line in source.text.split("\n"):
        fence = line.lstrip().startswith("```")
        inside ^= fence
        lines.append(line if inside and not fence else "")
    return [replace(source, text="\n".join(lines))] if any(lines) else []


def _failed(form: Form, found: list[Machine], seen: list[Seen], notes: Notes) -> bool:
    """Whether another format may do better: no entry has a name, or a loose guess lost a third of the addresses."""
    if not any(machine.name or machine.id for machine in found):
        return True
    return form.loose and len(accounting.unread(seen, found, notes)) * 3 > len({each.value for each in seen})
