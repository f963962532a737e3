"""A node's key and certificate files: uploads new ones beside the old, swaps them, and swaps them back.

Every change is a rename within a directory, so services always find complete files, and every change can be repeated.
File names contain the operation's number, so that leftovers of another operation are not mistaken for this one's.
"""

from __future__ import annotations

import hashlib
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from plasmatui.certs.issue import Pair
from plasmatui.certs.read import Certificate, CertificateError, parse_pem
from plasmatui.nix.extra_files import SECRETS_AT
from plasmatui.operations.runner.errors import NodeFailedError

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

LIMIT: Final = 60.0
"""Seconds for each command on the node."""

_KEY_MODES: Final = (0o400, 0o440, 0o600, 0o640)
"""Allowed modes of a private key, readable by a service or its group. Other modes are not kept."""

_BACK_UP: Final = '[ -e "$2" ] || ln -- "$1" "$2"'
_REMOVE: Final = 'rm -f -- "$1".new-* "$1".old-* "$2".new-* "$2".old-*'
_SWAP: Final = '[ ! -e "$1" ] || mv -f -- "$1" "$2"'


@dataclass(frozen=True)
class Owner:
    """A file's owner and mode."""

    uid: str
    gid: str
    mode: int

    @property
    def key_mode(self) -> int:
        """Return the mode for a new key: that of the old one, unless others could read it."""
        return self.mode if self.mode in _KEY_MODES else 0o600


@dataclass(frozen=True)
class NodeFiles:
    """Paths on the node for the operation with this `mark`."""

    node: str
    mark: str

    @property
    def key(self) -> str:
        return f"/{SECRETS_AT}/{self.node}-key.pem"

    @property
    def certificate(self) -> str:
        return f"/{SECRETS_AT}/{self.node}-cert.pem"

    def new(self, path: str) -> str:
        return f"{path}.new-{self.mark}"

    def old(self, path: str) -> str:
        return f"{path}.old-{self.mark}"


async def owner_of(host: Host, path: str) -> Owner:
    """Return a file's owner and mode.

    Raises:
        NodeFailedError: "secrets": the file is missing, or is not a regular file, so another program manages it.
        CommandError: the node cannot be queried.
    """
    ran = await host.run(("stat", "-c", "%u %g %a %F", "--", path), limit=LIMIT)
    words = ran.out.decode(errors="replace").split(None, 3)
    if ran.status != 0 or len(words) != 4:
        raise NodeFailedError("secrets", f"{host.node} has no {path}, because it was installed without certificates")
    if not words[3].startswith("regular"):
        raise NodeFailedError(
            "secrets",
            f"{host.node}: {path} is a {words[3].strip()}. Rotate the certificate with the tool that creates it, "
            "such as sops or agenix",
        )
    return Owner(words[0], words[1], int(words[2], 8))


async def certificate_at(host: Host, path: str) -> Certificate | None:
    """Return the certificate in a file, or None if there is none that can be read. Raises CommandError."""
    ran = await host.run(("cat", "--", path), limit=LIMIT, most=65536)
    try:
        return parse_pem(ran.out)[0] if ran.status == 0 else None
    except CertificateError:
        return None


async def digests(host: Host, *paths: str) -> dict[str, str]:
    """Return the SHA-256 of each file in hexadecimal. Missing files are omitted. Raises CommandError."""
    ran = await host.run(("sha256sum", "--", *paths), limit=LIMIT)
    lines = (line.split(None, 1) for line in ran.out.decode(errors="replace").splitlines())
    return {words[1].strip(): words[0] for words in lines if len(words) == 2}


async def upload(host: Host, files: NodeFiles, pair: Pair, key: Owner, certificate: Owner) -> None:
    """Upload the new files beside the current ones, with the same owners. Nobody else can read the key at any
    moment.

    Raises:
        CommandError: they cannot be written.
    """
    for path, data, owner, mode in (
        (files.key, pair.key, key, key.key_mode),
        (files.certificate, pair.certificate, certificate, 0o644),
    ):
        await host.put(data, files.new(path), mode=0o600, limit=LIMIT)
        await host.run(("chown", f"{owner.uid}:{owner.gid}", files.new(path)), limit=LIMIT, check=True)
        await host.run(("chmod", f"{mode:04o}", files.new(path)), limit=LIMIT, check=True)


async def arrived(host: Host, files: NodeFiles, pair: Pair, key: Owner) -> tuple[str, ...]:
    """Return what is wrong with the uploaded files on the node. Raises CommandError, NodeFailedError."""
    found = await digests(host, files.new(files.key), files.new(files.certificate))
    wrong = [
        f"{path} differs from the file that was sent"
        for path, data in ((files.new(files.key), pair.key), (files.new(files.certificate), pair.certificate))
        if found.get(path) != _digest(data)
    ]
    has = await owner_of(host, files.new(files.key))
    if (has.uid, has.gid, has.mode) != (key.uid, key.gid, key.key_mode):
        wrong.append(f"{files.new(files.key)} is {has.uid}:{has.gid} {has.mode:04o}")
    return tuple(wrong)


async def placed(host: Host, files: NodeFiles, pair: Pair) -> bool:
    """Whether the new files are in place. Raises CommandError."""
    found = await digests(host, files.key, files.certificate)
    return found.get(files.key) == _digest(pair.key) and found.get(files.certificate) == _digest(pair.certificate)


async def place(host: Host, files: NodeFiles) -> None:
    """Put the new files in place, and keep the old ones beside them. Raises CommandError."""
    paths = (files.key, files.certificate)
    for path in paths:
        await _sh(host, _BACK_UP, path, files.old(path))
    for path in paths:
        await _sh(host, _SWAP, files.new(path), path)


async def put_back(host: Host, files: NodeFiles) -> None:
    """Put the old files back in place. Raises CommandError."""
    for path in (files.key, files.certificate):
        await _sh(host, _SWAP, files.old(path), path)
    await remove(host, files)


async def remove(host: Host, files: NodeFiles) -> None:
    """Remove the files beside those in use, including leftovers of a cancelled operation. Raises CommandError."""
    await _sh(host, _REMOVE, files.key, files.certificate)


async def _sh(host: Host, script: str, *arguments: str) -> None:
    await host.run(("sh", "-c", script, "sh", *arguments), limit=LIMIT, check=True)


def _digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()
