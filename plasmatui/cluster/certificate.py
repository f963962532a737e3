"""Reads when a service's certificate expires, from the connection that its answer came over."""

from __future__ import annotations

import ssl
from typing import Any


def peer_certificate_expiry(connection: Any) -> float:
    """Return the expiry time of the peer's certificate in Unix seconds, 0 if it cannot be read.

    Args:
        connection: an `ssl.SSLObject` or `ssl.SSLSocket`; None without TLS.
    """
    if connection is None:
        return 0.0
    try:
        parsed = connection.getpeercert()
        if parsed:
            return float(ssl.cert_time_to_seconds(parsed["notAfter"]))
        data = connection.getpeercert(binary_form=True)  # the parsed form is empty if it was not verified
    except (ValueError, KeyError):
        return 0.0
    if not data:
        return 0.0
    from plasmatui.certs.read import CertificateError, parse_der

    try:
        return parse_der(data).expires_at
    except CertificateError:
        return 0.0
