"""Result of a health check, the same for all kinds of services."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from plasmatui.model.words import Health


@dataclass(frozen=True)
class ServiceHealth:
    """The health of one service on one node.

    Attributes:
        status: as reported by the service; `unknown` without an answer.
        message: one line for the user: what it reports, or why its health is unknown.
        latency: duration of the request in seconds, None without an answer.
        since: since when `status` holds, in Unix seconds; `at`: time of this check.
        details: the fields of its answer as clean text, in its order.
        verified: False if the inventory disables certificate verification; None without an answer.
        finding: "certificate-expired", "certificate-untrusted", "service-silent" or "".
        remedy: what to do about it, "" for nothing.
        askable: False if the service cannot be queried from here; it does not count for the node's health then.
        ends, skew: expiry of its certificate, and its clock; see `clients.Answer`.
        late: an answer is missing, and nothing shows that the service is down.
    """

    node: str
    service: str
    status: Health = Health.UNKNOWN
    message: str = ""
    latency: float | None = None
    since: float = 0.0
    at: float = 0.0
    details: Mapping[str, str] = field(default_factory=dict)
    verified: bool | None = None
    finding: str = ""
    remedy: str = ""
    askable: bool = True
    ends: float = 0.0
    skew: float | None = None
    late: bool = False
