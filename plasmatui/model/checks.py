"""The pre-deployment checklist for machines and servers: checks and their results.

Checks that need only the inventory are in `inventory.report`.
"""

from enum import StrEnum
from typing import Final

import msgspec


class CheckState(StrEnum):
    """`unknown`: the check could not be made, which never counts as ok. `skipped`: the inventory has nothing to
    check."""

    OK = "ok"
    WARNING = "warning"
    FAILED = "failed"
    UNKNOWN = "unknown"
    SKIPPED = "skipped"


class Check(msgspec.Struct, frozen=True):
    """One line of the checklist. `what` names its subject, so that it is true whatever the result."""

    id: str
    group: str
    what: str


class CheckAnswer(msgspec.Struct, frozen=True, tag="check"):
    """Result of one check.

    Attributes:
        id, group, what: as in `Check`.
        reason: what was found, one clean line. A check for a service that the site lacks is skipped without one.
        fix: what to do, a command if there is one; "" for nothing.
        nodes: nodes that failed the check.
    """

    id: str
    group: str
    what: str
    state: CheckState
    reason: str = ""
    fix: str = ""
    nodes: tuple[str, ...] = ()

    @property
    def applies(self) -> bool:
        """Whether it is worth a line for this site."""
        return self.state is not CheckState.SKIPPED or bool(self.reason)


class AskChecks(msgspec.Struct, frozen=True, tag="checks"):
    """Run all checks now, or those in `only`. Changes no machine. Items: `CheckAnswer`, as they come. Reply: `Done`."""

    only: tuple[str, ...] = ()

    @property
    def loads(self) -> bool:
        """Whether it names one of `ON_REQUEST`."""
        return any(check.id in self.only for check in ON_REQUEST)


class CertificateSeen(msgspec.Struct, frozen=True):
    """A certificate of a service or in a file.

    Attributes:
        place: "NODE SERVICE:PORT", or the file's path.
        node: its node, "" for a CA's certificate.
        subject, issuer: common names, or the whole names if there are none.
        names: subject alternative names.
        begin, end: Unix seconds; 0 if there is no certificate.
        mode: of the file, None for a service's.
        problem: why there is none, or why it is not trusted; "" if it is trusted.
    """

    place: str
    node: str = ""
    subject: str = ""
    issuer: str = ""
    names: tuple[str, ...] = ()
    begin: float = 0.0
    end: float = 0.0
    mode: int | None = None
    problem: str = ""


class AskCertificates(msgspec.Struct, frozen=True, tag="certificates"):
    """Read the certificates that services of these nodes present (of all nodes if none is named). Reply:
    `Certificates`."""

    nodes: tuple[str, ...] = ()


class Certificates(msgspec.Struct, frozen=True, tag="certificates"):
    certificates: tuple[CertificateSeen, ...]


DHCP_SERVERS: Final = Check("dhcp-servers", "PXE server", "number of DHCP servers on the boot network")
"""Run by the command itself, and only if an interface is named, because it needs root."""

_PXE, _BMC, _SSH, _DNS = "PXE server", "BMCs", "Nodes over SSH", "Names"
_CERTIFICATES, _CLUSTER, _HERE = "Certificates and secrets", "Cluster", "This host"

_RESTARTS: Final = "Automatic restarts"

INFORMATIVE: Final = (
    Check("after-panic", _RESTARTS, "automatic restart after a kernel panic"),
    Check("after-hang", _RESTARTS, "automatic restart after a hang"),
    Check("after-power-cut", _RESTARTS, "automatic restart after a power cut"),
)
"""These end with a warning at worst, also without an answer, so they never change the exit code."""

CHECKS: Final = (
    Check("tftp-loaders", _PXE, "boot loaders over TFTP"),
    Check("loader-architecture", _PXE, "architecture of the boot loaders"),
    Check("http-port", _PXE, "connection to the HTTP server"),
    Check("http-script", _PXE, "boot script over HTTP"),
    Check("http-loaders", _PXE, "loaders for UEFI HTTP boot"),
    Check("http-kernel", _PXE, "each profile's kernel over HTTP"),
    Check("http-initrd", _PXE, "each profile's initrd over HTTP"),
    Check("http-netboot", _PXE, "each profile's netboot.ipxe over HTTP"),
    Check("http-ranges", _PXE, "HTTP range requests, for resuming transfers"),
    Check("assets-served", _PXE, "size of served files, compared with those on disk"),
    Check("dhcp-port", _PXE, "DHCP port of the PXE server"),
    Check("boot-service", _PXE, "connection to the boot service"),
    Check("clock-pxe", _PXE, "clock of the PXE server"),
    Check("bmc-reachable", _BMC, "BMC connections and logins"),
    Check("bmc-credentials", _BMC, "BMC passwords"),
    Check("bmc-power", _BMC, "power state readings"),
    Check("boot-device", _BMC, "boot device readings"),
    Check("boot-override", _BMC, "persistent boot overrides"),
    Check("bios-needs", _BMC, "BIOS settings for UEFI, network boot, serial console, virtualisation and Secure Boot"),
    Check("bios-profile", _BMC, "BIOS settings, compared with the profile"),
    Check("hardware-minimum", _BMC, "cores and memory, compared with the profile"),
    Check("console-open", _BMC, "serial console sessions"),
    Check("console-recorded", _BMC, "console recording"),
    Check("identity", _BMC, "identity of each node's BMC, address and name"),
    Check("ssh-key", _SSH, "provisioning key and its permissions"),
    Check("host-keys", _SSH, "host keys of installed nodes"),
    Check("ssh-login", _SSH, "SSH login with the provisioning key"),
    Check("clock-nodes", _SSH, "clocks of the nodes"),
    Check("node-space", _SSH, "free space in /nix/store on the nodes"),
    Check("node-load", _SSH, "CPU, memory and disk usage of the nodes"),
    Check("node-health", _SSH, "power, hardware and system health"),
    Check("node-watched", _SSH, "monitoring of running nodes"),
    *INFORMATIVE,
    Check("dns-forward", _DNS, "forward DNS of node names"),
    Check("dns-reverse", _DNS, "reverse DNS of production addresses"),
    Check("cluster-ca", _CERTIFICATES, "cluster CA certificate"),
    Check("service-chain", _CERTIFICATES, "trust chain of service certificates"),
    Check("service-expiry", _CERTIFICATES, "expiry of service certificates"),
    Check("service-names", _CERTIFICATES, "subject alternative names of service certificates"),
    Check("secrets-present", _CERTIFICATES, "each node's secrets"),
    Check("secrets-modes", _CERTIFICATES, "permissions of the secrets"),
    Check("secrets-certificates", _CERTIFICATES, "key, name and expiry of certificates in the secrets"),
    Check("quorum-voters", _CLUSTER, "number of voters (should be odd, and at least three)"),
    Check("quorum-members", _CLUSTER, "raft membership, compared with the inventory"),
    Check("quorum-margin", _CLUSTER, "failure tolerance of each raft group"),
    Check("service-health", _CLUSTER, "service health on running nodes"),
    Check("iam-login", _CLUSTER, "IAM login with the cluster's token"),
    Check("node-reach", _CLUSTER, "connections from nodes to the voters' service and raft ports"),
    Check("node-firewall", _CLUSTER, "access from this host through generated firewalls"),
    Check("flake-nodes", _HERE, "flake evaluation, and its list of nodes"),
    Check("disks-named", _HERE, "disk names (should be by id)"),
    Check("tools", _HERE, "programs needed for installations"),
    Check("space-journal", _HERE, "free space for the journal and the recordings"),
    Check("space-assets", _HERE, "free space for boot images"),
    Check("space-store", _HERE, "free space in /nix/store on this host"),
    Check("journal", _HERE, "the engine's journal"),
    Check("log-sources", _HERE, "access to log sources"),
    Check("log-recent", _HERE, "activity of log sources"),
)

SPEED_CHECKS: Final = (
    Check("speed-latency", _CLUSTER, "latency between nodes (should be below 5 ms)"),
    Check("speed-bandwidth", _CLUSTER, "bandwidth between nodes (should be at least 1 Gbit/s)"),
    Check("speed-writes", _CLUSTER, "raft speed (should take 1000 writes in 10 s, and a read in 100 ms)"),
)
ON_REQUEST: Final = (*SPEED_CHECKS, Check("notify", _HERE, "test message to the hook `notify`"))
"""Run only when they are named, and only for operators: they load the network, write a key, or send a message."""
