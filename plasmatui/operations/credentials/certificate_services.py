"""Checks which certificate a service presents, and makes it load a new one."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Final

from plasmatui.base.tls import fingerprint, unverified
from plasmatui.certs.shown import shown_certificate
from plasmatui.model.words import Health
from plasmatui.operations.credentials.certificates_plan import RESTART_LIMIT, rotating, services_of
from plasmatui.operations.runner.errors import NodeFailedError, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.polling import Polls
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import system
from plasmatui.text import clean_line
from plasmatui.trace import private

SYSTEMCTL_LIMIT: Final = 180.0
RELOAD_LIMIT: Final = 15.0
"""Seconds after a reload within which the service must present the new certificate. Otherwise it is restarted."""

OTHER_LIMIT: Final = 20.0
"""Seconds after a restart during which a service may still present another certificate."""

PACE: Final = 0.5
VMS: Final = "plasmavmc"


@dataclass(frozen=True)
class Shows:
    """The certificates that services should present.

    Attributes:
        wanted: fingerprint of the certificate.
        running: services that run; the others load the certificate when they start.
        own: services with their own certificate, which is not replaced.
    """

    wanted: str
    running: frozenset[str]
    own: frozenset[str] = frozenset()


def silent_ones(node: str, site: Site) -> tuple[str, ...]:
    """Return the node's services whose certificate cannot be checked from here."""
    return tuple(service.name for service in services_of(node, site) if service.health_port is None)


async def shown_by(site: Site, node: str, service: str) -> str:
    """Return the fingerprint of the certificate that a service presents, or "" if the TLS handshake fails."""
    found = await certificate_of(site, node, service)
    return fingerprint(found) if found else ""


async def certificate_of(site: Site, node: str, service: str) -> bytes:
    """Return the certificate that a service presents, in DER, or b"" if the TLS handshake fails."""
    clients = site.cluster()
    port = site.inventory().services[service].health_port
    assert port is not None
    route = await clients.endpoint(node, service, port).find_route()
    try:
        return await shown_certificate(route.address, port, clients.host_name(node), unverified(), route.socket)
    except OSError:  # includes TimeoutError
        return b""


async def take(work: NodeWork, service: str, shows: Shows, *, put_back: bool = False) -> str:
    """Make a running service load the certificate that is in place. Return "" if it did, or why it was left
    unchanged.

    Args:
        put_back: restore the old certificate after a failure. The guard is not asked, because the node already
            counts as lost.

    Raises:
        NodeFailedError: "service-unhealthy": the service does not recover with it; "refused": by the guard.
        NodeLeftError: the operation was cancelled.
    """
    if service not in shows.running:
        return f"{service} is not running; it will load the certificate when it starts"
    if service in shows.own:
        return f"{service} has its own certificate"
    if await shown_by(work.site, work.node, service) == shows.wanted and not await _missing(work, service):
        work.log(f"{service} already presents it")
        return ""
    if not put_back and not work.overridden and work.site.inventory().services[service].raft:
        await _guard(work, service)
    if await _reload(work, service, shows.wanted):
        await _wait_well(work, service, shows.wanted)
        return ""
    vms = await _vms(work) if service == VMS else ""
    if vms:
        return (
            f"{service} uses the old certificate until it is restarted. It was not restarted, because {vms}. To "
            f"restart it, run `plasmatui drain {work.node}` and then `plasmatui undrain {work.node}`"
        )
    await _restart(work, service)
    await _wait_well(work, service, shows.wanted)
    return ""


async def see_all(work: NodeWork, shows: Shows) -> list[str]:
    """Check every service of the node once more. Return notes about those that were left unchanged.

    Raises:
        NodeFailedError: "service-unhealthy": a service is unhealthy.
    """
    left = []
    for service in rotating(work.node, work.site):
        if service not in shows.running or service in shows.own:
            continue
        missing = await _missing(work, service)
        if missing:
            raise NodeFailedError("service-unhealthy", f"{work.node}: {missing}", (missing,))
        found = await shown_by(work.site, work.node, service)
        work.log(f"{service} shows {found or 'no certificate'}")
        if found != shows.wanted and service != VMS:
            text = f"{service} shows the old certificate"
            raise NodeFailedError("service-unhealthy", f"{work.node}: {text}", (text,))
        if found != shows.wanted:
            left.append(f"{service} uses the old certificate until it is restarted")
    return left


async def _guard(work: NodeWork, service: str) -> None:
    """Wait until the raft groups can do without this member: the one before it has only just come back."""
    async for _ in Polls(PACE, RESTART_LIMIT * 0.5):
        refusal = (await work.site.guard.look((work.node,))).refused
        if not refusal:
            return
        work.progress(f"waiting: {refusal}")
        if work.left:
            raise NodeLeftError(f"{work.left} before {service} was restarted")
    raise NodeFailedError("refused", f"{work.node}: {service} is not restarted: {refusal}")


async def _reload(work: NodeWork, service: str, wanted: str) -> bool:
    """Reload the service, which interrupts nobody. Return whether it presents the certificate afterwards."""
    host = system(work)
    unit = work.site.inventory().services[service].unit_name
    asked = await host.run(("systemctl", "show", "--property=CanReload", "--value", unit), limit=SYSTEMCTL_LIMIT)
    if asked.out.strip() != b"yes":
        return False
    ran = await host.run(("systemctl", "reload", unit), limit=SYSTEMCTL_LIMIT)
    async for _ in Polls(PACE, RELOAD_LIMIT):
        if ran.status != 0:
            break
        if await shown_by(work.site, work.node, service) == wanted:
            work.log(f"{service} was reloaded")
            return True
        work.progress(f"{service} was reloaded, but still presents the old certificate")
    work.log(f"{service}: a reload was not enough, so it is restarted")
    return False


async def _restart(work: NodeWork, service: str) -> None:
    host = system(work)
    unit = work.site.inventory().services[service].unit_name
    await host.run(
        ("systemctl", "reset-failed", unit), limit=SYSTEMCTL_LIMIT
    )  # otherwise systemd may refuse another start
    ran = await host.run(("systemctl", "restart", unit), limit=SYSTEMCTL_LIMIT)
    if ran.status != 0:
        raise await _failed(work, service)
    work.log(f"{service} was restarted")


async def _failed(work: NodeWork, service: str) -> NodeFailedError:
    """Return the error for a unit that does not start, with its journal lines."""
    unit = work.site.inventory().services[service].unit_name
    argv = ("journalctl", "--output=cat", "--lines=6", "--no-pager", f"--unit={unit}")
    output = (await system(work).run(argv, limit=SYSTEMCTL_LIMIT)).out.decode(errors="replace").splitlines()
    lines = tuple(private.quote("", clean_line(line, 300)) for line in output if line.strip())
    return NodeFailedError("service-unhealthy", f"{work.node}: {service} failed to start", lines)


async def _wait_well(work: NodeWork, service: str, wanted: str) -> None:
    """Wait until the service presents the certificate, is healthy, and is back in its raft group."""
    host = system(work)
    now = asyncio.get_running_loop().time
    other = 0.0
    async for _ in Polls(PACE, RESTART_LIMIT * 0.45):
        found = await shown_by(work.site, work.node, service)
        missing = await _missing(work, service) if found == wanted else ""
        if found == wanted and not missing:
            work.log(f"{service} is healthy, and shows {wanted}")
            return
        text = missing or f"{service} shows {'another certificate' if found else 'no certificate yet'}"
        work.progress(text)
        state = await host.run(
            ("systemctl", "is-active", work.site.inventory().services[service].unit_name), limit=SYSTEMCTL_LIMIT
        )
        if state.out.strip() == b"failed":
            raise await _failed(work, service)
        other = (other or now()) if found not in ("", wanted) else 0.0
        if other and now() - other > OTHER_LIMIT:
            text = (
                f"{service} was restarted, but does not present the new certificate. Check which certificate file its "
                "configuration names"
            )
            raise NodeFailedError("service-unhealthy", f"{work.node}: {text}", (text,))
    raise NodeFailedError("service-unhealthy", f"{work.node}: {text}", (text,))


async def _missing(work: NodeWork, service: str) -> str:
    """Return what the service still needs to be healthy, checked over verified TLS, or "".

    If the guard is overridden, its raft group is not checked: the other members may be the unhealthy ones.
    """
    from plasmatui.cluster.health import HealthChecks
    from plasmatui.cluster.services import shown_started

    clients = work.site.cluster()
    checks = HealthChecks(clients)
    if work.overridden:
        seen = await checks.check(work.node, service)
        return "" if seen.status is Health.OK else f"{service}: {seen.message}"
    shown = await shown_started(clients, checks, work.node, service)
    return "" if shown.ok is not False else shown.message


async def _vms(work: NodeWork) -> str:
    """Return why the node's VMs forbid a restart of their VM service, or "" if there are no VMs."""
    from plasmatui.cluster.vms import list_vms

    listed = await list_vms(work.site.cluster(), (work.node,))
    if work.node in listed.unknown:
        return f"its VMs are unknown ({listed.unknown[work.node]})"
    count = len(listed.on(work.node))
    return f"{count} VM{'s' if count > 1 else ''} of the cluster run{'' if count > 1 else 's'} there" if count else ""
