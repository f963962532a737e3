"""Prepare a node's next key and certificate on this host, beside those in use, until the node has switched to them.

`SECRETS/_new/NODE` contains the next pair. It remains if the engine ends: a resumed operation continues with it, and a
new operation replaces it.
"""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Final

from plasmatui.base.files import write_atomic
from plasmatui.certs.issue import (
    CA_CERT,
    IssueError,
    Pair,
    names,
    open_authority,
    put_pair,
    sign_pair,
)
from plasmatui.certs.read import CertificateError, key_fits, missing_names, parse_pem, read_file
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.secrets import Secret
from plasmatui.paths import make_directory

NEXT: Final = "_new"


def staged_at(inventory: Inventory, node: str) -> Path:
    """Return the directory of a node's next pair."""
    return Path(inventory.secrets) / NEXT / node


def why_not(inventory: Inventory, passphrase: Secret) -> str:
    """Return why certificates cannot be rotated (no CA can sign, or clients do not trust it), or "" if they can."""
    try:
        _, ca = open_authority(inventory, passphrase)
    except IssueError as error:
        return str(error)
    if not inventory.ca:
        return "cluster.ca is missing in the inventory, so plasmatui cannot tell which CA the cluster's clients trust"
    try:
        trusted = read_file(Path(inventory.ca))
    except CertificateError as error:
        return f"{inventory.ca} (cluster.ca): {error}"
    if ca not in [each.parsed for each in trusted]:
        return f"the CA in {inventory.secrets} is not in {inventory.ca} (cluster.ca), so clients would not trust it"
    return ""


def stage(inventory: Inventory, node: str, passphrase: Secret) -> Pair:
    """Issue a node's next pair, and store it beside the one in use.

    Raises:
        IssueError: the CA cannot sign, or the files cannot be written.
    """
    key, ca = open_authority(inventory, passphrase)
    pair = sign_pair(inventory, node, key, ca)
    place = staged_at(inventory, node)
    try:
        make_directory(place)
        for name, data, mode in pair.files(node):
            write_atomic(place / name, data, mode)
    except OSError as error:
        raise IssueError(f"{error.filename}: {error.strerror or error}") from None
    return pair


def staged(inventory: Inventory, node: str) -> Pair | None:
    """Return the next pair if it was issued before; None if it is missing or incomplete. Never raises."""
    place = staged_at(inventory, node)
    try:
        pair = Pair(*((place / name).read_bytes() for name in (f"{node}-key.pem", f"{node}-cert.pem", CA_CERT)))
    except OSError:
        return None
    return pair if not faults(inventory, node, pair) else None


def faults(inventory: Inventory, node: str, pair: Pair) -> tuple[str, ...]:
    """Return the errors of a pair for display: key, chain, names. Empty if it is valid."""
    try:
        certificate, ca = parse_pem(pair.certificate)[0], parse_pem(pair.ca)[0]
    except CertificateError as error:
        return (str(error),)
    found = []
    if not key_fits(certificate, pair.key):
        found.append("the key does not match the certificate")
    if not certificate.issued_by(ca):
        found.append(f"it was not issued by {ca.subject}")
    if missing := missing_names(certificate, names(inventory, node)):
        found.append(f"it does not name {', '.join(missing)}")
    return tuple(found)


def adopt(inventory: Inventory, node: str) -> None:
    """Make the next pair the node's current one. The previous one is moved to `SECRETS/_old`. Can be repeated
    safely.

    Raises:
        IssueError: the pair is missing, or cannot be written.
    """
    pair = staged(inventory, node)
    if pair is None:
        raise IssueError(f"{staged_at(inventory, node)} does not contain both a key and a certificate")
    try:
        put_pair(Path(inventory.secrets), node, pair)
    except OSError as error:
        raise IssueError(f"{error.filename}: {error.strerror or error}") from None


def discard(inventory: Inventory, node: str) -> None:
    """Remove the next pair. If that fails, a later one replaces it. Never raises."""
    shutil.rmtree(staged_at(inventory, node), ignore_errors=True)
