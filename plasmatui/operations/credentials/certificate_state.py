"""A node's state before its certificate is rotated: files, owners, services, and the certificates that they present."""

from __future__ import annotations

import asyncio
import time
from dataclasses import dataclass
from pathlib import Path

from plasmatui import units
from plasmatui.base.tls import fingerprint
from plasmatui.certs.issue import Pair
from plasmatui.certs.read import Certificate, CertificateError, parse_der, parse_pem, read_file
from plasmatui.model.words import Health
from plasmatui.operations.credentials.certificate_files import LIMIT, NodeFiles, Owner, certificate_at, owner_of
from plasmatui.operations.credentials.certificate_services import Shows, certificate_of, silent_ones
from plasmatui.operations.credentials.certificates_plan import rotating
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.site_access import Site

_STOPPED = ("inactive", "unknown", "")


@dataclass(frozen=True)
class Found:
    """A node's state before its certificate is rotated.

    Attributes:
        key, certificate: owner and mode of the files.
        old: fingerprint of the certificate before the rotation.
        words: the current certificate, in words for the user.
        shown: fingerprint that each service presents, "" if it does not answer.
        own: services that present a certificate which never belonged to this node.
        running: services whose unit is not stopped.
        notes: what the user should know before the rotation.
    """

    key: Owner
    certificate: Owner
    old: str
    words: str
    shown: dict[str, str]
    running: frozenset[str]
    own: frozenset[str]
    notes: tuple[str, ...] = ()

    @property
    def why_useless(self) -> str:
        """Return why a new certificate would change nothing here, or ""."""
        if not self.running or self.running - self.own:
            return ""
        return f"{', '.join(sorted(self.own))} use certificates that do not come from this node's files"


async def find(node: str, site: Site, files: NodeFiles, *, strict: bool = True) -> Found:
    """Read the state of a node's certificate and of the services that use it.

    Args:
        strict: its services must be healthy, except for their certificates. Otherwise the effect of a new
            certificate could not be judged.

    Raises:
        NodeFailedError: "secrets", "service-unhealthy".
        CommandError: the node cannot be queried.
    """
    host = site.hosts().system(node)
    key, certificate = await owner_of(host, files.key), await owner_of(host, files.certificate)
    current = await certificate_at(host, files.certificate)
    if current is None:
        raise NodeFailedError("secrets", f"{node}: {files.certificate} holds no certificate")
    before = await certificate_at(host, files.old(files.certificate))
    services = rotating(node, site)
    running = await _running(node, site, services)
    shown = dict(
        zip(services, await asyncio.gather(*(certificate_of(site, node, each) for each in services)), strict=True)
    )
    trusted = await _trusted(site)
    own = frozenset(service for service, found in shown.items() if found and _is_strange(found, current, trusted))
    if strict:
        await _see_well(node, site, [service for service in services if service in running])
    return Found(
        key,
        certificate,
        _fingerprint(before or current),
        _words(current),
        {service: fingerprint(found) if found else "" for service, found in shown.items()},
        running,
        own,
        _notes(node, services, running, own, silent_ones(node, site)),
    )


async def _trusted(site: Site) -> tuple[Certificate, ...]:
    ca = site.inventory().ca
    try:
        return await asyncio.to_thread(read_file, Path(ca)) if ca else ()
    except CertificateError as error:
        raise NodeFailedError("secrets", f"{ca} (cluster.ca): {error}") from None


def expects(found: Found, pair: Pair) -> Shows:
    """Return which certificate each service should present at the end."""
    new = _fingerprint(parse_pem(pair.certificate)[0])
    return Shows(new, found.running, found.own)


def _is_strange(shown: bytes, current: Certificate, trusted: tuple[Certificate, ...]) -> bool:
    """Whether a certificate never belonged to this node. A service that was not restarted since its file was renewed
    presents an older one, which does belong to it."""
    try:
        found = parse_der(shown)
    except CertificateError:  # the cluster's CA issues none with odd parts
        return True
    return found.subject != current.subject or not any(found.issued_by(ca) for ca in trusted)


async def _running(node: str, site: Site, services: tuple[str, ...]) -> frozenset[str]:
    if not services:
        return frozenset()
    units = [site.inventory().services[service].unit_name for service in services]
    ran = await site.hosts().system(node).run(("systemctl", "is-active", *units), limit=LIMIT)
    states = ran.out.decode(errors="replace").split()
    return frozenset(service for service, state in zip(services, states, strict=False) if state not in _STOPPED)


async def _see_well(node: str, site: Site, services: list[str]) -> None:
    from plasmatui.cluster.health import HealthChecks

    checks = HealthChecks(site.cluster())
    for seen in await asyncio.gather(*(checks.check(node, service) for service in services)):
        if seen.status is not Health.OK and not seen.finding.startswith("certificate-"):
            raise NodeFailedError(
                "service-unhealthy",
                f"{node}: {seen.service} is already unhealthy: {seen.message}. Fix that first.",
                (seen.message,),
            )


def _notes(
    node: str, services: tuple[str, ...], running: frozenset[str], own: frozenset[str], silent: tuple[str, ...]
) -> tuple[str, ...]:
    stopped = [service for service in services if service not in running]
    notes = [f"{node}: {', '.join(stopped)}: not running, and will not be started by this operation"] if stopped else []
    if own:
        notes.append(
            f"{node}: {', '.join(sorted(own))}: its certificate does not come from this node's files, so it will not "
            "be changed"
        )
    if silent:
        notes.append(
            f"{node}: {', '.join(silent)}: no health address is known. Restart the programs that use the certificate "
            "by hand"
        )
    return tuple(notes)


def _fingerprint(certificate: Certificate) -> str:
    from cryptography.hazmat.primitives.serialization import Encoding

    return fingerprint(certificate.parsed.public_bytes(Encoding.DER))


def _words(certificate: Certificate) -> str:
    now = time.time()
    day = units.date(certificate.end)
    left = f"ends {day}" if certificate.end > now else f"ended {day}"
    return f"{left}, {_fingerprint(certificate)[:15]}"
