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
    """One line of the checklist. `what` is the expected state."""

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


DHCP_SERVERS: Final = Check("dhcp-servers", "PXE server", "only one DHCP server answers where machines boot")
"""Run by the command itself, and only if an interface is named, because it needs root."""

_PXE, _BMC, _SSH, _DNS = "PXE server", "BMCs", "Nodes over SSH", "Names"
_CERTIFICATES, _CLUSTER, _HERE = "Certificates and secrets", "Cluster", "This host"

_RESTARTS: Final = "Automatic restarts"

INFORMATIVE: Final = (
    Check("after-panic", _RESTARTS, "every node comes back alone after a kernel panic"),
    Check("after-hang", _RESTARTS, "every node comes back alone after a hang"),
    Check("after-power-cut", _RESTARTS, "every node comes back alone after a power cut"),
)
"""These end with a warning at worst, also without an answer, so they never change the exit code."""

CHECKS: Final = (
    Check("tftp-loaders", _PXE, "every configured boot loader is served over TFTP, complete"),
    Check("loader-architecture", _PXE, "every boot loader fits the architecture of its machines"),
    Check("http-port", _PXE, "the HTTP server accepts connections"),
    Check("http-script", _PXE, "the boot script is served over HTTP"),
    Check("http-loaders", _PXE, "loaders for UEFI HTTP boot are served"),
    Check("http-kernel", _PXE, "every profile's kernel is served and is a kernel"),
    Check("http-initrd", _PXE, "every profile's initrd is served"),
    Check("http-netboot", _PXE, "every profile's netboot.ipxe is served and belongs to its kernel"),
    Check("http-ranges", _PXE, "the HTTP server supports range requests, so that interrupted transfers resume"),
    Check("assets-served", _PXE, "served files have the same size as those on disk"),
    Check("dhcp-port", _PXE, "a DHCP server listens on the PXE server"),
    Check("boot-service", _PXE, "the boot service accepts connections"),
    Check("clock-pxe", _PXE, "the PXE server's clock agrees with this host's"),
    Check("bmc-reachable", _BMC, "all BMCs reachable, login works"),
    Check("bmc-credentials", _BMC, "BMC passwords set, not factory defaults"),
    Check("bmc-power", _BMC, "every BMC reports its power state"),
    Check("boot-device", _BMC, "every BMC reports its next boot device"),
    Check("boot-override", _BMC, "no machine is set to boot from the network every time"),
    Check("bios-needs", _BMC, "UEFI, network boot, serial redirection and virtualisation are on, Secure Boot is off"),
    Check("bios-profile", _BMC, "every machine has the BIOS settings of its profile"),
    Check("hardware-minimum", _BMC, "every machine has the cores and memory that its profile needs"),
    Check("console-open", _BMC, "every serial console is open"),
    Check("console-recorded", _BMC, "every open console is recorded"),
    Check("identity", _BMC, "BMC, address and name of each node are one machine"),
    Check("ssh-key", _SSH, "the provisioning key exists, is private, and can be used"),
    Check("host-keys", _SSH, "the host key of every installed node is known"),
    Check("ssh-login", _SSH, "running nodes accept the provisioning key"),
    Check("clock-nodes", _SSH, "the nodes' clocks agree with this host's"),
    Check("node-space", _SSH, "/nix/store of the nodes has room for another system"),
    Check("node-load", _SSH, "the nodes have CPU, memory and disk to spare"),
    Check("node-health", _SSH, "no node has a fault of its power, hardware or system"),
    Check("node-watched", _SSH, "the engine can monitor each node that runs"),
    *INFORMATIVE,
    Check("dns-forward", _DNS, "every node's name resolves to its production address"),
    Check("dns-reverse", _DNS, "every production address resolves to its node's name"),
    Check("cluster-ca", _CERTIFICATES, "the cluster's CA certificate exists, is a CA's, and does not expire soon"),
    Check("service-chain", _CERTIFICATES, "every service's certificate is trusted for its node's name"),
    Check("service-expiry", _CERTIFICATES, "no service's certificate expires soon"),
    Check("service-names", _CERTIFICATES, "every service's certificate names its node, not in the common name alone"),
    Check("secrets-present", _CERTIFICATES, "every node has its secrets"),
    Check("secrets-modes", _CERTIFICATES, "no other user can read the secrets"),
    Check(
        "secrets-certificates",
        _CERTIFICATES,
        "certificates in the secrets match key and node, and do not expire soon",
    ),
    Check("quorum-voters", _CLUSTER, "the number of voters is odd, and three or more"),
    Check("quorum-members", _CLUSTER, "every raft group lists the voters of the inventory and no others"),
    Check("quorum-margin", _CLUSTER, "every raft group can lose a voter"),
    Check("service-health", _CLUSTER, "every service of the nodes that are on is healthy"),
    Check("iam-login", _CLUSTER, "IAM accepts the cluster's token, and lists its users"),
    Check("node-reach", _CLUSTER, "the nodes reach the voters' service and raft ports"),
    Check("node-firewall", _CLUSTER, "a generated firewall admits the address that this host comes from"),
    Check("flake-nodes", _HERE, "the flake evaluates and names every node"),
    Check("disks-named", _HERE, "every node's disks are named by id"),
    Check("tools", _HERE, "the programs that installations need are installed"),
    Check("space-journal", _HERE, "there is room for the journal and the recordings"),
    Check("space-assets", _HERE, "there is room for boot images"),
    Check("space-store", _HERE, "/nix/store of this host has room for builds"),
    Check("journal", _HERE, "the journal is written"),
    Check("log-sources", _HERE, "every log source can be read"),
    Check("log-recent", _HERE, "every log source has recent lines"),
)

SPEED_CHECKS: Final = (
    Check("speed-latency", _CLUSTER, "the latency between nodes is below 5 ms"),
    Check("speed-bandwidth", _CLUSTER, "the bandwidth between nodes is that of 1 Gbit/s or more"),
    Check("speed-writes", _CLUSTER, "every raft group takes 1000 writes in 10 s, and answers a read in 100 ms"),
)
ON_REQUEST: Final = (*SPEED_CHECKS, Check("notify", _HERE, "the hook `notify` takes a test message"))
"""Run only when they are named, and only for operators: they load the network, write a key, or send a message."""
