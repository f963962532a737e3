"""Plans new certificates for nodes. The services of a node load them one after the other."""

from __future__ import annotations

from typing import Final

from plasmatui.inventory.inventory import Service
from plasmatui.model.operation import CertsRotateOrder, Step
from plasmatui.model.step import Case, Effect, Phase
from plasmatui.operations.runner.site_access import Site

NEXT: Final = "_new"
"""Directory below the secrets for certificates that were issued but are not in use yet (`certs.rotate`)."""

RESTART_LIMIT: Final = 600.0
"""Seconds for one service to load a certificate, present it, and be healthy in the cluster."""

LOOK_LIMIT = 120.0
ISSUE_LIMIT = 60.0
FILES_LIMIT = 300.0
PUT_BACK_LIMIT = 1800.0


def steps(order: CertsRotateOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps of one node."""
    key, certificate = (f"/etc/nixos/secrets/{node}-{part}.pem" for part in ("key", "cert"))
    secrets = site.inventory().secrets or "SECRETS"
    return (
        *_new_files(node, key, certificate, secrets),
        *(_load(node, service, site.inventory().services[service].unit_name) for service in rotating(node, site)),
        *_end(node, key, certificate, secrets),
    )


def _new_files(node: str, key: str, certificate: str, secrets: str) -> tuple[Step, ...]:
    """Return the steps that issue key and certificate and put them in place on the node."""
    return (
        Step(
            "check-node",
            "Check the node's certificate, and that the services which use it are healthy",
            f"ssh {node} stat {key} {certificate}; TLS handshake with each service",
            LOOK_LIMIT,
            phase=Phase.PREPARE,
        ),
        Step(
            "issue",
            "Issue a new key and certificate with the cluster's CA",
            f"sign {secrets}/{NEXT}/{node}/{node}-cert.pem on this host",
            ISSUE_LIMIT,
            proof="key, chain and names match",
            effect=Effect.HARMLESS,
        ),
        Step(
            "upload",
            "Upload the new files beside the old ones, with the same owner",
            f"ssh {node} write {key}.new-OPERATION and {certificate}.new-OPERATION",
            FILES_LIMIT,
            effect=Effect.HARMLESS,
            phase=Phase.COPY,
            repeatable=True,
        ),
        Step(
            "verify-files",
            "Check that the uploaded files are correct, and readable only by their owner",
            f"ssh {node} sha256sum, stat {key}.new-OPERATION {certificate}.new-OPERATION",
            FILES_LIMIT,
            effect=Effect.HARMLESS,
            repeatable=True,
        ),
        Step(
            "place",
            "Put the new files in place, and keep the old ones beside them",
            f"ssh {node} mv {key}.new-OPERATION {key}, and the certificate",
            FILES_LIMIT,  # so that the guard is asked before anything is changed
            proof="both files in place are the new ones",
            effect=Effect.RELOADS_SERVICE,
            phase=Phase.SWITCH,
        ),
    )


def _load(node: str, service: str, unit: str) -> Step:
    return Step(
        f"take-{service}",
        f"Make {service} load the new certificate",
        f"ssh {node} systemctl reload {unit}, or restart if that is not enough",
        RESTART_LIMIT,
        precondition="it is running, and presents the node's certificate",
        proof="it is healthy over TLS and shows the new certificate's fingerprint",
        effect=Effect.RELOADS_SERVICE,
        service=service,
        repeatable=True,
    )


def _end(node: str, key: str, certificate: str, secrets: str) -> tuple[Step, ...]:
    """Return the steps that check all services, then keep the new files or put the old ones back."""
    return (
        Step(
            "see-certificates",
            "Check that every service is healthy, and presents the right certificate",
            "GET /health of each; TLS handshake with each",
            LOOK_LIMIT,
            phase=Phase.CHECK,
        ),
        Step(
            "put-back",
            "If a service rejects the new certificate, put the old files back and restart it",
            f"ssh {node} mv {key}.old-OPERATION {key}, and the certificate; systemctl restart",
            PUT_BACK_LIMIT,  # no guard: the node counts as lost since `place`, and this brings it back
            precondition="something above failed",
            effect=Effect.HARMLESS,
            repeatable=True,
            case=Case.FAILED,
        ),
        Step(
            "adopt",
            "Keep the new files on this host for the next installation, and the replaced ones in _old",
            f"mv {secrets}/{NEXT}/{node}/* {secrets}/{node}/",
            ISSUE_LIMIT,
            effect=Effect.HARMLESS,
            repeatable=True,
        ),
        Step(
            "remove-old",
            "Remove the old files from the node",
            f"ssh {node} rm {key}.old-* {certificate}.old-*",
            FILES_LIMIT,
            effect=Effect.HARMLESS,
            repeatable=True,
        ),
    )


OURS: Final = ("", "chainfire")
"""Kinds of services that use the certificates in `secrets`."""


def rotating(node: str, site: Site) -> tuple[str, ...]:
    """Return the node's services whose certificate can be checked: those of `RESTART_ORDER` first."""
    from plasmatui.cluster.services import RESTART_ORDER

    names = [service.name for service in services_of(node, site) if service.health_port and service.kind in OURS]
    return (*(name for name in RESTART_ORDER if name in names), *(name for name in names if name not in RESTART_ORDER))


def services_of(node: str, site: Site) -> tuple[Service, ...]:
    """Return the services of a node's profile, in its order."""
    inventory = site.inventory()
    profile = inventory.profiles.get(inventory.nodes[node].profile)
    names = profile.services if profile is not None else ()
    return tuple(inventory.services[name] for name in names if name in inventory.services)
