"""SSH hosts for operations: the running installer, trusted by the keys on its console, or the installed system."""

from __future__ import annotations

from typing import TYPE_CHECKING

from plasmatui.model.words import StepResult
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site

if TYPE_CHECKING:
    from plasmatui.remote.host import Host


def installer(work: NodeWork) -> Host:
    """Return the installer that the node runs now, trusted by the fingerprints on its serial console, or after
    kexec by the host key of the old system.

    Raises:
        CommandError: "ssh-refused": no address is known, or the inventory requires a fingerprint and none was seen.
    """
    kexec = work.history.last("check-running")  # its result is that key
    if kexec is not None and kexec.result is StepResult.DONE:
        return work.site.hosts().kexec_installer(work.node, kexec.message)
    return installer_host(work.site, work.node, f"operation {work.number}")


def installer_host(site: Site, node: str, boot: str) -> Host:
    """Return the installer that a node runs now, trusted by the fingerprints on its serial console. `boot` names the
    boot where the inventory accepts any key (`host_keys: accept-new`)."""
    from plasmatui.remote.console_fingerprints import Fingerprint
    from plasmatui.remote.host_key_policy import AcceptNew, Pinned

    keys = frozenset(Fingerprint(key) for key in site.boots.fingerprints(node))
    return site.hosts().installer(node, Pinned(keys) if keys else AcceptNew(boot))


def system(work: NodeWork) -> Host:
    """Return the installed system of the node. Raises `CommandError` "ssh-refused": the node or its address is
    unknown."""
    return work.site.hosts().system(work.node)
