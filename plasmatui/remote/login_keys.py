"""The keys with which a login is tried, from files and from an agent, in the order of OpenSSH (`pubkey_prepare`).

The order matters: sshd ends a connection after six refused keys (MaxAuthTries).
"""

from __future__ import annotations

import contextlib
import copy
import functools
import os
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, TypeVar

import asyncssh

from plasmatui.base.files import stamp_of
from plasmatui.paths import agents
from plasmatui.remote.connection_errors import ConnectError, Why
from plasmatui.remote.target import Target
from plasmatui.text import clean_line

T = TypeVar("T")

_DEFAULT_FILES: Final = ("id_rsa", "id_ecdsa", "id_ecdsa_sk", "id_ed25519", "id_ed25519_sk", "id_dsa")


@dataclass(frozen=True)
class _Identity:
    """A key file. If it is public or has a passphrase, it only says which key of the agent is meant.

    Attributes:
        public: b"" if it cannot be read. problem: why there is no private key.
    """

    file: str
    private: asyncssh.SSHKey | None
    public: bytes
    problem: str


def agent_of(target: Target) -> str:
    """Return the socket of the SSH agent for a target, "" for none."""
    agent = target.settings.agent or os.environ.get(agents.VARIABLE, "")
    return "" if agent == "none" else agent


def describe(target: Target) -> str:
    """Return the keys and the user of a login, for messages."""
    named = target.key or (", ".join(target.settings.keys) if target.settings.only_keys else "")
    return f"{f'key {named}' if named else 'the key of the agent or the user'} for user {target.user}"


def has_key_file(target: Target) -> bool:
    """Whether a login can be tried without an agent."""
    return any(each.private for each in _identities(target))


def check_own_key(target: Target) -> None:
    """Raise `ConnectError` if the key that the inventory names cannot be used, not even through an agent."""
    own = _identities(target)[0] if target.key else None
    if own is not None and own.private is None and not (own.public and agents.answers(agent_of(target))):
        raise _unusable(target, own)


@contextlib.asynccontextmanager
async def keys_of(target: Target) -> AsyncIterator[list[asyncssh.SSHKeyPair]]:
    """Yield the keys in the order in which they are offered. Those of the agent can sign until the block ends.

    Raises:
        ConnectError: the key that the inventory names cannot be used.
    """
    agent = asyncssh.SSHAgentClient(path) if (path := agent_of(target)) else None
    try:
        held: Sequence[asyncssh.SSHKeyPair] = ()
        if agent is not None:
            with contextlib.suppress(OSError, ValueError):
                held = await agent.get_keys()
        yield _ordered(target, {pair.public_data: pair for pair in held})
    finally:
        if agent is not None:
            agent.close()


def _ordered(target: Target, held: dict[bytes, asyncssh.SSHKeyPair]) -> list[asyncssh.SSHKeyPair]:
    """Return the keys in this order: certificates, the inventory's key, named keys that the agent has, the agent's
    others, and the other files."""
    identities = _identities(target)
    if target.key and identities[0].private is None and identities[0].public not in held:
        raise _unusable(target, identities[0])
    files = {each.public: asyncssh.load_keypairs([each.private])[0] for each in identities if each.private}
    usable = held | files
    pairs = []
    for path in (*target.settings.certificates, *(f"{each.file}-cert.pub" for each in identities)):
        if isinstance(certificate := _read(asyncssh.read_certificate, path), str):
            continue
        if certificate.key.public_data in usable:
            pairs.append(copy.copy(usable[certificate.key.public_data]))
            pairs[-1].set_certificate(certificate)
        elif certificate.public_data in held:
            pairs.append(held[certificate.public_data])
    pairs += [usable[identities[0].public]] if target.key else []
    pairs += [usable[each.public] for each in identities if each.public in held]
    pairs += [] if target.settings.only_keys else held.values()
    unique: dict[bytes, asyncssh.SSHKeyPair] = {}
    for pair in (*pairs, *files.values()):
        unique.setdefault(pair.public_data, pair)
    return list(unique.values())


def _identities(target: Target) -> list[_Identity]:
    named = (*([os.path.expanduser(target.key)] if target.key else ()), *target.settings.keys)
    return [_identity(file) for file in named or (os.path.expanduser(f"~/.ssh/{name}") for name in _DEFAULT_FILES)]


def _identity(file: str) -> _Identity:
    private = _read(asyncssh.read_private_key, file)
    if not isinstance(private, str):
        return _Identity(file, private, private.public_data, "")
    found = (_read(asyncssh.read_public_key, path) for path in (file, f"{file}.pub"))
    return _Identity(file, None, next((key.public_data for key in found if not isinstance(key, str)), b""), private)


def _read(reader: Callable[[str], T], path: str) -> T | str:
    """Return the content of a file, or why it cannot be read. It is parsed again only after it has changed."""
    found: T | str = _parsed(reader, path, stamp_of(Path(path)))  # type: ignore[assignment]
    return found


@functools.lru_cache(maxsize=256)
def _parsed(reader: Callable[[str], object], path: str, _stamp: object) -> object:
    try:
        return reader(path)
    except (OSError, ValueError) as error:
        return clean_line(str(error), 200)


def _unusable(target: Target, own: _Identity) -> ConnectError:
    text = f"key {target.key} cannot be used: {own.problem}; see `ssh` in the inventory, or add the key to your agent"
    return ConnectError("ssh-refused", f"ssh to {target}: {text}", Why.OWN_KEY, lasting=True)
