"""A small certificate authority for the cluster, in the secrets directory: a CA, and one certificate per node.

`SECRETS/_ca` contains the CA and its key, `SECRETS/NODE` the files for the node, `SECRETS/_old` replaced files. These
are not kept in `SECRETS/NODE`, because an installation copies that directory completely. No node's name begins with an
underscore (RFC 1123).

Names in a certificate: the node with and without its domain, its production address, and `localhost` with its address,
since services of a node use that to connect to each other.
"""

from __future__ import annotations

import datetime
import errno
import ipaddress
import os
import secrets
import time
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from plasmatui import units
from plasmatui.base.files import staged, write_atomic
from plasmatui.certs.read import SOON, Certificate, CertificateError, key_fits, public_der, read_file
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.secrets import Secret, SecretError
from plasmatui.paths import is_there, make_directory

AUTHORITY, OLD = "_ca", "_old"
CA_CERT, CA_KEY = "ca-cert.pem", "ca-key.pem"
CA_DAYS, NODE_DAYS = 3650, 365
"""Validity in days."""
KEY_MODE, CERT_MODE = 0o400, 0o644

_Key = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey | ed25519.Ed25519PrivateKey
_NO_LINKS: Final = {errno.EPERM, errno.EOPNOTSUPP, errno.ENOSYS}
"""What file systems without hard links answer (FAT, many network file systems)."""
_EARLY: Final = datetime.timedelta(hours=1)
"""A certificate's validity begins this long before it is issued, because clocks differ."""


class IssueError(Exception):
    """Certificates could not be issued, or not all. The message says what, why, and what to do. It contains no key
    or passphrase."""


@dataclass(frozen=True)
class Item:
    """One line of a plan. `node` is "" for the CA; `what`: "make", "renew" or "keep"."""

    node: str
    what: str
    path: Path
    text: str


@dataclass(frozen=True)
class Plan:
    """Certificates to issue. `ca`: the certificate of the existing CA, None if one will be created."""

    directory: Path
    items: tuple[Item, ...]
    ca: Certificate | None

    @property
    def changes(self) -> tuple[Item, ...]:
        return tuple(item for item in self.items if item.what != "keep")


def names(inventory: Inventory, node: str) -> tuple[str, ...]:
    """Return the names for a node's certificate."""
    address = inventory.nodes[node].production_ip
    full = (f"{node}.{inventory.domain}",) if inventory.domain else ()
    return (*full, node, "localhost", *((address,) if address else ()), "127.0.0.1")


def make_plan(inventory: Inventory, nodes: Iterable[str], *, renew: bool, now: float | None = None) -> Plan:
    """Plan which certificates to issue. Changes nothing.

    Raises:
        IssueError: the inventory names no secrets, they are inside the flake or readable by others, or the existing CA
            cannot be used.
    """
    if not inventory.secrets:
        raise IssueError("the inventory names no directory of secrets: add `secrets: /srv/secrets`")
    directory = Path(inventory.secrets)
    flake = inventory.flake_directory
    if flake is not None and directory.resolve().is_relative_to(flake):
        raise IssueError(f"{directory} is inside the flake {flake}, which nix copies where everybody can read it")
    if directory.is_dir() and directory.stat().st_mode & 0o077:
        raise IssueError(f"{directory} is open to others: chmod 700 {directory}")
    ca = _authority(inventory, directory)
    at = directory / AUTHORITY / CA_CERT
    text = "make the cluster's CA, for ten years" if ca is None else f"use the CA {ca.subject}"
    if ca is None and is_there(directory / AUTHORITY / CA_KEY):
        text += ", with the key that is there"
    items = [Item("", "make" if ca is None else "keep", at, text)]
    moment = time.time() if now is None else now
    items += [_item(inventory, directory, node, ca, renew, moment) for node in nodes]
    if ca is not None and any(item.what != "keep" for item in items):
        _refuse_ended(ca.parsed)
    return Plan(directory, tuple(items), ca)


def _authority(inventory: Inventory, directory: Path) -> Certificate | None:
    place = directory / AUTHORITY
    named = bool(inventory.ca) and is_there(Path(inventory.ca))
    # A key alone is left when an earlier run ended between the two files: its certificate is made now. But if the
    # inventory names a CA, the key belongs to that one.
    if is_there(place / CA_CERT) or (is_there(place / CA_KEY) and named):
        try:
            found = read_file(place / CA_CERT)[0]
        except CertificateError as error:
            raise IssueError(f"{place / CA_CERT}: {error}; put the CA's certificate there") from None
        if not is_there(place / CA_KEY):
            raise IssueError(f"{place / CA_KEY} is missing. Put the key of the CA {found.subject} there")
        if not found.authority:
            raise IssueError(f"{place / CA_CERT}: {found.subject} is not a CA; put the CA's certificate there")
        return found
    if named:
        raise IssueError(
            f"there is already a CA, {inventory.ca} (cluster.ca). Copy it to {place / CA_CERT} and its key to "
            f"{place / CA_KEY}, or issue the certificates on the host that has its key"
        )
    return None


def _item(inventory: Inventory, directory: Path, node: str, ca: Certificate | None, renew: bool, now: float) -> Item:
    path, key = directory / node / f"{node}-cert.pem", directory / node / f"{node}-key.pem"
    wanted = names(inventory, node)
    if not is_there(path):
        if not is_there(key):
            return Item(node, "make", path, f"issue for {', '.join(wanted)}")
        what, text = ("renew", "a new key") if renew else ("make", "the key that is there")
        return Item(node, what, path, f"issue for {', '.join(wanted)}, with {text}")
    try:
        found = read_file(path)[0]
        left = f"ends in {found.days_left(now)} days" if found.end > now else "has ended"
        ours = ca is not None and found.issued_by(ca)
        text = f"{left}{'' if ours else ', of another CA'}"
        missing = [] if is_there(key) and key_fits(found, key.read_bytes()) is not False else [key.name]
        missing += [] if is_there(path.with_name(CA_CERT)) else [CA_CERT]
        if missing:
            text += f", without its {' and '.join(missing)}"
        urgent = found.end - now < SOON or not ours or bool(missing)
    except (CertificateError, OSError) as error:
        text, urgent = str(error), True
    if renew:
        return Item(node, "renew", path, f"issue again for {', '.join(wanted)}; the old one {text}")
    return Item(node, "keep", path, f"there already, {text}{'; --renew issues another' if urgent else ''}")


def issue(inventory: Inventory, plan: Plan, passphrase: Secret) -> tuple[Path, ...]:
    """Issue the planned certificates. Return the written files.

    Args:
        passphrase: for the CA's key; `passphrase.given` is False if the key has none.

    Raises:
        IssueError: the CA's key cannot be used, or a file cannot be written. Certificates issued before that are kept.
    """
    secret = _revealed(passphrase)
    written: list[Path] = []
    try:
        make_directory(plan.directory)
        key, certificate = _ready_authority(inventory, plan, secret, written)
        for item in plan.changes:
            if item.node:
                own = _own_key(plan.directory, item.node) if item.what == "make" else None
                pair = sign_pair(inventory, item.node, key, certificate, own)
                written += put_pair(plan.directory, item.node, pair)
    except OSError as error:
        done = f"; {len(written)} files were written before" if written else ""
        raise IssueError(f"{error.filename}: {error.strerror or error}{done}. Fix that, and issue them again") from None
    return tuple(written)


def _revealed(passphrase: Secret) -> bytes | None:
    if not passphrase.given:
        return None
    try:
        found = passphrase.reveal()
    except SecretError as error:
        raise IssueError(f"the CA's passphrase cannot be read: {error}") from None
    if not found:
        raise IssueError(f"the CA's passphrase is empty ({passphrase.origin})")
    return found.encode()


def _ready_authority(
    inventory: Inventory, plan: Plan, secret: bytes | None, written: list[Path]
) -> tuple[_Key, x509.Certificate]:
    place = plan.directory / AUTHORITY
    if plan.ca is not None:
        return _load_key(place / CA_KEY, secret, plan.ca), plan.ca.parsed
    make_directory(place)
    # Write the key first, and never overwrite: if two processes create a CA at the same time, only one succeeds.
    if not is_there(place / CA_KEY):
        write_new(place / CA_KEY, _pem(ec.generate_private_key(ec.SECP384R1()), secret), 0o600)
        written.append(place / CA_KEY)
    key = _load_key(place / CA_KEY, secret, None)
    certificate = _sign_authority(inventory.cluster, key)
    write_new(place / CA_CERT, certificate.public_bytes(serialization.Encoding.PEM), CERT_MODE)
    written.append(place / CA_CERT)
    return key, certificate


def _load_key(path: Path, secret: bytes | None, ca: Certificate | None) -> _Key:
    mode = path.stat().st_mode
    if mode & 0o077:
        raise IssueError(f"{path} is open to others: chmod 600 {path}")
    try:
        key = serialization.load_pem_private_key(path.read_bytes(), secret)
    except TypeError:
        why = "needs a passphrase: --passphrase env:NAME" if secret is None else "has no passphrase, but one was given"
        raise IssueError(f"{path} {why}") from None
    except (ValueError, UnsupportedAlgorithm):
        raise IssueError(f"{path} cannot be read as a key: a wrong passphrase, or another format than PEM") from None
    if not isinstance(key, _Key):
        raise IssueError(f"{path} is neither an EC, RSA nor Ed25519 key")
    if ca is not None and public_der(key.public_key()) != ca.public_key:
        raise IssueError(f"{path} is not the key of the first certificate in {CA_CERT} beside it")
    return key


def _own_key(directory: Path, node: str) -> bytes | None:
    """Return the key of a node that has no certificate, because an earlier run was interrupted or the key was made by
    hand."""
    path = directory / node / f"{node}-key.pem"
    return path.read_bytes() if is_there(path) else None


@dataclass(frozen=True, repr=False)
class Pair:
    """A node's key and certificate with the CA that signed it, as PEM. `repr` contains none of them."""

    key: bytes
    certificate: bytes
    ca: bytes

    def files(self, node: str) -> tuple[tuple[str, bytes, int], ...]:
        """Return name, content and mode of each file for a node's secrets. The certificate comes last: where there is
        one, the others are there."""
        return (
            (CA_CERT, self.ca, CERT_MODE),
            (f"{node}-key.pem", self.key, KEY_MODE),
            (f"{node}-cert.pem", self.certificate, CERT_MODE),
        )


def open_authority(inventory: Inventory, passphrase: Secret) -> tuple[_Key, x509.Certificate]:
    """Return key and certificate of the existing CA. Raises IssueError if there is none, or it cannot be used."""
    plan = make_plan(inventory, (), renew=False)
    if plan.ca is None:
        raise IssueError(f"there is no CA in {plan.directory / AUTHORITY}. To create one, run `plasmatui certs issue`")
    _refuse_ended(plan.ca.parsed)
    try:
        return _load_key(plan.directory / AUTHORITY / CA_KEY, _revealed(passphrase), plan.ca), plan.ca.parsed
    except OSError as error:
        raise IssueError(f"{error.filename}: {error.strerror or error}") from None


def sign_pair(inventory: Inventory, node: str, ca_key: _Key, ca: x509.Certificate, own: bytes | None = None) -> Pair:
    """Create a certificate for a node, and a key unless it has its `own` (PEM), without writing them.

    Raises:
        IssueError: the CA expires too soon, or the key cannot be used.
    """
    try:
        key = serialization.load_pem_private_key(own, None) if own else ec.generate_private_key(ec.SECP256R1())
    except (TypeError, ValueError, UnsupportedAlgorithm):
        key = None
    if not isinstance(key, _Key):
        raise IssueError(f"{node}-key.pem has a passphrase or is not a usual key in PEM; --renew issues another")
    certificate = _sign_node(names(inventory, node), key, ca_key, ca)
    pem = serialization.Encoding.PEM
    return Pair(
        own or _pem(key, None), certificate.public_bytes(pem), ca.public_bytes(pem) + _other_authorities(inventory)
    )


def _other_authorities(inventory: Inventory) -> bytes:
    """Return the CAs behind the first one in its file, as PEM: those above it, which clients need to verify the chain,
    or one that is being replaced."""
    try:
        others = read_file(Path(inventory.secrets) / AUTHORITY / CA_CERT)[1:]
    except CertificateError:
        return b""
    return b"".join(each.parsed.public_bytes(serialization.Encoding.PEM) for each in others if each.authority)


def put_pair(directory: Path, node: str, pair: Pair) -> tuple[Path, ...]:
    """Write a pair to a node's secrets, and keep the replaced files. Can be repeated safely. Raises OSError."""
    place = directory / node
    make_directory(place)
    files = [(place / name, data, mode) for name, data, mode in pair.files(node)]
    _keep(directory / OLD / node, [path for path, data, _ in files if is_there(path) and path.read_bytes() != data])
    for path, data, mode in files:
        write_atomic(path, data, mode)
    return tuple(path for path, _, _ in files)


def _keep(old: Path, paths: list[Path]) -> None:
    """Copy the files that will be replaced, with their modes, to a new directory named after the current time."""
    if not paths:
        return
    place = old / units.stamp()
    while place.exists():
        place = place.with_name(f"{place.name}-{secrets.token_hex(2)}")
    make_directory(place)
    for path in paths:
        write_new(place / path.name, path.read_bytes(), path.stat().st_mode & 0o777)


def write_new(path: Path, data: bytes, mode: int) -> None:
    """Write a new file: whole or not at all, and never over an existing one. Raises OSError."""
    with staged(path, data, mode) as beside:
        try:
            os.link(beside, path)
        except OSError as error:
            if error.errno not in _NO_LINKS:
                raise
            os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW, 0o600))  # fails if the file exists
            os.replace(beside, path)


def _pem(key: _Key, secret: bytes | None) -> bytes:
    how = serialization.BestAvailableEncryption(secret) if secret else serialization.NoEncryption()
    return key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, how)


def _builder(subject: str, issuer: x509.Name | None, days: int) -> x509.CertificateBuilder:
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, subject[:64])])
    now = datetime.datetime.now(datetime.UTC)
    return (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(issuer or name)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - _EARLY)
        .not_valid_after(now + datetime.timedelta(days=days))
    )


def _sign(builder: x509.CertificateBuilder, key: _Key) -> x509.Certificate:
    """Sign with the hash that fits the key. Ed25519 has its own."""
    if isinstance(key, ed25519.Ed25519PrivateKey):
        return builder.sign(key, None)
    large = isinstance(key, ec.EllipticCurvePrivateKey) and key.key_size > 256
    return builder.sign(key, hashes.SHA384() if large else hashes.SHA256())


def _sign_authority(cluster: str, key: _Key) -> x509.Certificate:
    builder = (
        _builder(f"{cluster} CA", None, CA_DAYS)
        .public_key(key.public_key())
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_usage(authority=True), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )
    return _sign(builder, key)


def _refuse_ended(ca: x509.Certificate) -> int:
    """Return how many days a CA is still valid. Raises IssueError if it expires within a day."""
    left = (ca.not_valid_after_utc - datetime.datetime.now(datetime.UTC)).days
    if left < 1:
        raise IssueError(
            f"the CA has expired, or expires within a day. Move {AUTHORITY} out of the secrets directory. Then "
            "`plasmatui certs issue --renew` makes a new CA and new certificates"
        )
    return left


def _sign_node(wanted: tuple[str, ...], key: _Key, ca_key: _Key, ca: x509.Certificate) -> x509.Certificate:
    left = _refuse_ended(ca)
    purposes = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
    builder = (
        _builder(wanted[0], ca.subject, min(NODE_DAYS, left))
        .public_key(key.public_key())
        .add_extension(x509.SubjectAlternativeName([_general(name) for name in wanted]), critical=False)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_usage(authority=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage(purposes), critical=False)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(ca_key.public_key()), critical=False)
    )
    return _sign(builder, ca_key)


def _general(name: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(name))
    except ValueError:
        return x509.DNSName(name)


def _usage(*, authority: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not authority, content_commitment=False, key_encipherment=False, data_encipherment=False,
        key_agreement=False, key_cert_sign=authority, crl_sign=authority, encipher_only=False, decipher_only=False,
    )  # fmt: skip


replace = write_atomic  # released under this module
