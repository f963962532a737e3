"""Findings about the transfer of the loader by TFTP."""

from __future__ import annotations

import re

from plasmatui.model.boot import SignalKind
from plasmatui.model.words import Stage
from plasmatui.watch.boot_file_names import Role, is_optional, name_of, path_of, role_of
from plasmatui.watch.facts import Mark
from plasmatui.watch.parsers.server_messages import INTERFACE, SENDING, UNSENT
from plasmatui.watch.rules import remedies
from plasmatui.watch.rules.dhcp import loader_acks, pxe_errors
from plasmatui.watch.rules.diagnosis import Case, Hit, file_of, ipxe_errors, open_marks
from plasmatui.watch.rules.image_not_started import UNNAMED, first_file, loader_requests
from plasmatui.watch.rules.ipxe_errors import UNREACHABLE, errno_of, is_tftp_broken
from plasmatui.watch.rules.no_dhcp_answer import TROUBLES, is_of_file
from plasmatui.watch.rules.pxe_errors import number_of
from plasmatui.watch.rules.transfer import stage_of

K = SignalKind
_UNSENT = re.compile(UNSENT)
_URL = re.compile(r"^/?https?:/")
# Option 255 ends the DHCP options. Firmware that ignores the length reads it as the last letter of the name.
_UNENDED = re.compile(r"(?:\ufffd|\xff|\\377|\\xff)+$")
_END_NAME = (
    "Send the name in the answer's own field for it: `dhcp-no-override` in dnsmasq, `filename` in dhcpd; "
    "or end option 67 with a zero byte."
)


def url_by_tftp(case: Case) -> Hit | None:
    """Find a URL as boot file name that the firmware requests from a TFTP server."""
    asked = [m for m in open_marks(case, Stage.TFTP_LOADER, K.TFTP_REQUEST, K.TFTP_ERROR) if _URL.match(m.first.file)]
    named = [m for m in case.reading.facts.find(K.PXE_FILE) if _URL.match(m.first.file)]
    named = [m for m in named if "URI:" not in m.first.evidence.text]
    errors = [m for m in open_marks(case, Stage.TFTP_LOADER, K.PXE_ERROR) if m.first.code]
    if not asked and not (named and errors):
        return None
    url = (named or asked)[0].first.file.lstrip("/")
    cause = f"DHCP names the URL {url} as the boot file, and PXE firmware fetches files by TFTP only."
    return Hit(cause, [m.first for m in (*asked[:2], *named[:1], *errors[:1])], remedies.URL_BY_TFTP)


def tftp_missing(case: Case) -> Hit | None:
    errors = [
        m
        for m in open_marks(case, Stage.TFTP_LOADER, K.TFTP_ERROR)
        if m.first.code in ("not-found", "denied") and case.reading.role(m.first.file) in (Role.LOADER, Role.UNKNOWN)
    ]
    errors = [m for m in errors if not is_optional(m.first.file)]
    console = pxe_errors(case, Stage.TFTP_LOADER, "23", "36", "3B", "3C")
    if not errors and not console:
        return None
    requests = [m for m in loader_requests(case) if not errors or m.first.file == errors[0].first.file]
    named = case.reading.facts.find(K.PXE_FILE)
    name = first_file(errors + requests + named)
    denied = any(m.first.code == "denied" for m in errors) or any(number_of(m) == "3C" for m in console)
    unsaid = not errors and all(number_of(m) in ("23", "36") for m in console)  # any error packet of the server
    why = "may not read" if denied else "does not have or may not read" if unsaid else "does not have"
    lines = [m.first for m in (errors or requests)[:2]] + [m.first for m in named[-1:] + console[:1]]
    if errors and not console and _loader_came(case, errors[0]):
        cause = f"The loader started and requests {name}, which the TFTP server {why}."
        return Hit(cause, lines, remedies.BESIDE)
    what = "the file that DHCP names as the loader" if name == UNNAMED else f"{name}, which DHCP names as the loader"
    if (clean := _UNENDED.sub("", name)) != name:
        cause = (
            f"The firmware requests {clean} with an extra byte at the end, because it reads past the end of "
            "DHCP's option 67."
        )
        return Hit(cause, lines, _END_NAME)
    if errors and any(name_of(e.file)[:-1] == name_of(name) for e in case.reading.loader_asks if e.file):
        cause = f"The firmware requests {name}: it cuts the last letter off the boot file name that DHCP gives it."
        return Hit(cause, lines, _END_NAME)
    return Hit(f"The TFTP server {why} {what}.", lines)


def _loader_came(case: Case, error: Mark) -> bool:
    """Whether a loader was requested before and found."""
    facts = case.reading.facts
    missing = {m.first.file for m in facts.find(K.TFTP_ERROR)}
    asked = facts.find(K.TFTP_REQUEST, K.TFTP_DONE)
    return any(
        m.first_order < error.first_order and m.first.file not in missing and role_of(m.first.file) is Role.LOADER
        for m in asked
    )


def tftp_unreachable(case: Case) -> Hit | None:
    errors = [m for m in open_marks(case, Stage.TFTP_LOADER, K.TFTP_ERROR) if m.first.code == "timeout"]
    console = pxe_errors(case, Stage.TFTP_LOADER, "11", "32", "33", "34", "35", "37", "99", "22", "38", "3F", "89")
    console += [m for m in pxe_errors(case, Stage.TFTP_LOADER, "18") if is_of_file(m)]
    of_ipxe = [
        m
        for m in open_marks(case, Stage.IPXE_SCRIPT, K.IPXE_ERROR)
        if errno_of(m.first.code) in UNREACHABLE and m.first.file.startswith("tftp:")
    ]
    if not errors and not console and of_ipxe:
        return _ipxe_unanswered(case, of_ipxe[0])
    console += of_ipxe
    if not errors and not console:
        return _ipxe_broken_off(case)
    requests = loader_requests(case)
    name = first_file(errors + requests + case.reading.facts.find(K.PXE_FILE) + console)
    code = f" ({console[0].first.code})" if console else ""
    lines = [m.first for m in console[:1]]
    if requests or errors:
        cause = f"The TFTP server got the request for {name}, but the transfer was interrupted{code}."
        hit = Hit(cause, [m.first for m in errors + requests[:1]] + lines)
        unsent = [m.first.text for m in errors if _UNSENT.search(m.first.text)]
        if unsent:
            hit.cause += f" The server says: {unsent[0]}."
            hit.remedy = TROUBLES[SENDING]
        return hit if unsent else _with_servers_word(case, hit)
    lines = loader_acks(case) + lines
    if down := case.servers.down("tftp", case.reading.facts.begin):
        why = f": {down[0].text}" if down[0].text else ""
        cause = f"The TFTP server is not running{why}; {name} cannot be fetched{code}."
        return Hit(cause, [*down, *lines], remedies.SERVER_DOWN)
    cause = f"The TFTP server does not answer the request for {name}{code}"
    if any(number_of(m) == "22" for m in console):
        cause = (
            f"The host of the TFTP server rejects the request for {name}{code}: no server runs, or a firewall refuses"
        )
    elif any(number_of(m) == "11" for m in console):
        cause = (
            f"No machine has the address for {name} that the firmware got{code}: next-server or the gateway is wrong"
        )
    elif case.servers.speaks("tftp"):
        cause += "; the TFTP server's log does not show it"
    return _with_servers_word(case, Hit(f"{cause}.", lines))


def _ipxe_unanswered(case: Case, error: Mark) -> Hit:
    """Describe iPXE's own request. The firmware's request for the loader was answered."""
    asked = [m.first for m in case.reading.facts.find(K.TFTP_REQUEST) if m.first.file == path_of(error.first.file)]
    what = "was interrupted" if asked else "gets no answer"
    cause = f"iPXE's request for {error.first.file} {what} ({error.first.code})."
    return _with_servers_word(case, Hit(cause, [*asked[:1], error.first], stage=Stage.IPXE_SCRIPT))


def _ipxe_broken_off(case: Case) -> Hit | None:
    for mark in filter(is_tftp_broken, ipxe_errors(case)):
        file, stage = file_of(case, mark), stage_of(case, mark)
        if not is_optional(file) and not case.reading.overcome(mark, stage):
            cause = f"The TFTP transfer of {file or 'a file'} to iPXE failed ({mark.first.code})."
            return Hit(cause, [mark.first], remedies.TFTP_BROKEN, stage=stage)
    return None


def _with_servers_word(case: Case, hit: Hit) -> Hit:
    """Add the problem that the TFTP server reports about itself, if there is one."""
    for trouble in case.says("tftp", SENDING, INTERFACE, "")[:1]:
        hit.cause += f" The server says: {trouble.text}."
        hit.remedy = TROUBLES[trouble.server]
        hit.evidence.insert(0, trouble)
    return hit


def tftp_slow(case: Case) -> Hit | None:
    span = case.reading.spans.get(Stage.TFTP_LOADER)
    if span is None or span.begin is None or span.end is None or not case.reading.facts.has(K.TFTP_REQUEST):
        return None
    usual = case.usual(case.reading.node, Stage.TFTP_LOADER) if case.usual is not None else None
    # Firmware that tries again fetches the loader again: the transfer ended when iPXE first ran.
    ran = [m.first.wall for m in case.reading.facts.find(K.IPXE_START, K.HTTP_REQUEST) if m.first.wall is not None]
    seconds = min([span.end, *(wall for wall in ran if wall >= span.begin)]) - span.begin
    if seconds < max(60.0, 5.0 * (usual or 0.0)):
        return None
    lines = [s for m in loader_requests(case)[:1] for s in (m.first, m.last)]
    return Hit(f"The TFTP transfer of the loader took {seconds:.0f} s.", lines)
