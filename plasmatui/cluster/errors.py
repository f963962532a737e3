"""Errors of requests to services, explained for the user."""

from __future__ import annotations

import os
import socket
import ssl
from collections.abc import Sequence
from typing import Final, TypeVar

import httpx

from plasmatui.base.tls import EXPIRED, REASONS, FingerprintError, causes
from plasmatui.text import clean_line

T = TypeVar("T")

SILENT: Final = "service-silent"
EXPIRED_CERTIFICATE: Final = "certificate-expired"
UNTRUSTED: Final = "certificate-untrusted"
REJECTED: Final = "rejected"

_NOT_SENT: Final = (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout, httpx.InvalidURL, UnicodeError)


class ServiceError(Exception):
    """A request to a service on a node failed.

    Attributes:
        id: "certificate-expired", "certificate-untrusted", "service-silent" (no answer: nothing is known),
            "rejected" (it refused the request, or its answer cannot be parsed).
        cause: why, in one clean line. remedy: what to do next.
        status: HTTP status, 0 without an answer.
        uncertain: no answer came, but the request may have taken effect.
        unreached: no connection was established within the limit; the host itself may be down.
        down: the service certainly does not work: nothing listens at its port, or it says so itself.
    """

    def __init__(
        self,
        id: str,  # noqa: A002 - the field's name on the wire
        node: str,
        service: str,
        cause: str,
        remedy: str = "",
        *,
        status: int = 0,
        uncertain: bool = False,
        unreached: bool = False,
        down: bool = False,
    ) -> None:
        super().__init__(f"{node}: {service}: {cause}")
        self.id = id
        self.node = node
        self.service = service
        self.cause = cause
        self.remedy = remedy
        self.status = status
        self.uncertain = uncertain
        self.unreached = unreached
        self.down = down

    @property
    def message(self) -> str:
        """Return in one line what happened, to which service on which node, and why."""
        return str(self)


def from_network(
    error: Exception, node: str, service: str, *, name: str, port: int, changing: bool, status: str
) -> ServiceError:
    """Return the error for a request that failed in the network.

    Args:
        name: the requested host name. changing: not a GET. status: where to look for it; see `Service.hint`.
    """
    for cause in causes(error):
        if isinstance(cause, ssl.SSLCertVerificationError | FingerprintError):
            return _distrust(cause, node, service, name)
        if isinstance(cause, ssl.SSLError) and isinstance(error, httpx.ConnectError):
            reason = clean_line(cause.reason or cause.strerror or "handshake ended", 80)
            return ServiceError(
                SILENT, node, service, f"TLS fails at port {port}: {reason}",
                f"Check that the service speaks HTTPS at port {port}. The port is set under `services` in the "
"inventory.",
            )  # fmt: skip
    remedy = f"Look at {status} on {node}, at its firewall and at `services.{service}` in the inventory."
    if isinstance(error, httpx.ConnectTimeout | httpx.PoolTimeout):
        cause_text = f"no connection to port {port} in time"
        return ServiceError(SILENT, node, service, cause_text, remedy, unreached=True)
    uncertain = changing and not isinstance(error, _NOT_SENT)
    if isinstance(error, httpx.ConnectError | UnicodeError | httpx.InvalidURL):
        told = f"no connection to port {port}: {_reason(error)}"
    elif isinstance(error, httpx.TimeoutException | TimeoutError):
        told = "timed out"
    elif isinstance(error, httpx.NetworkError) or "isconnected" in str(error) or "peer closed" in str(error):
        told = "it closed the connection before the answer was complete"
    else:
        told = f"its answer is not valid HTTP: {clean_line(str(error), 120)}"
        return ServiceError(REJECTED, node, service, told, remedy, uncertain=uncertain)
    if uncertain:
        told += "; whether it took effect is unknown"
    refused = any(isinstance(cause, ConnectionRefusedError) for cause in causes(error))
    return ServiceError(SILENT, node, service, told, remedy, uncertain=uncertain, down=refused)


def sorted_out(
    nodes: Sequence[str], results: Sequence[T | BaseException]
) -> tuple[list[T], dict[str, str], frozenset[str]]:
    """Sort what `asyncio.gather` returned for these nodes: the answers, the cause of each `ServiceError`, and the nodes
    on which the service is down. Other errors are raised."""
    answers: list[T] = []
    errors: dict[str, ServiceError] = {}
    for node, each in zip(nodes, results, strict=True):
        if isinstance(each, ServiceError):
            errors[node] = each
        elif isinstance(each, BaseException):
            raise each
        else:
            answers.append(each)
    down = frozenset(node for node, error in errors.items() if error.down)
    return answers, {node: error.cause for node, error in errors.items()}, down


def _distrust(error: ssl.SSLError, node: str, service: str, name: str) -> ServiceError:
    """Return why a certificate is not trusted: expired, wrong CA, or another name."""
    if isinstance(error, FingerprintError):
        told = f"its certificate is not the pinned one: it shows {error.found}"
        remedy = f"If it was given a new certificate, compare and correct `services.{service}.verify_tls`."
        return ServiceError(UNTRUSTED, node, service, told, remedy)
    code = error.verify_code if isinstance(error, ssl.SSLCertVerificationError) else 0
    message = error.verify_message if isinstance(error, ssl.SSLCertVerificationError) else str(error)
    reason = REASONS.get(code, clean_line(message, 120))
    if code == EXPIRED:
        told = f"its certificate cannot be used: {reason}"
        remedy = (
            f"Issue a new certificate for {name} and restart {service}. Also compare {node}'s clock with this host's."
        )
        return ServiceError(EXPIRED_CERTIFICATE, node, service, told, remedy)
    if code in (62, 64):  # OpenSSL: another host name, another IP address
        remedy = f"Issue a certificate for {name}. Also check that the inventory has the right address for this node."
        return ServiceError(UNTRUSTED, node, service, f"its certificate is not trusted: {reason}, not {name}", remedy)
    remedy = "Give the CA that signed it as `cluster.ca` in the inventory, or install a certificate of that CA."
    return ServiceError(UNTRUSTED, node, service, f"its certificate is not trusted: {reason}", remedy)


def _reason(error: BaseException) -> str:
    """Return the system's error text ("Connection refused") instead of the library's ("All connection attempts
    failed")."""
    for cause in reversed(causes(error)):
        if isinstance(cause, OSError) and cause.errno and cause.errno > 0:
            return os.strerror(cause.errno)
        if isinstance(cause, socket.gaierror):
            return f"its name does not resolve: {clean_line(str(cause.strerror), 120)}"
    return clean_line(str(error) or type(error).__name__, 120)
