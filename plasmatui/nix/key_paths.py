"""Where a NixOS configuration reads its keys: those of sshd, of sops-nix and of agenix. With impermanence or
preservation, such a path is only a view of a file in persistent storage.

Options: NixOS, sshd.nix; sops-nix, modules/sops; agenix, modules/age.nix; impermanence, submodule-options.nix.
"""

from __future__ import annotations

import posixpath
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

USUAL_HOST_KEY: Final = "/etc/ssh/ssh_host_ed25519_key"

_STORES: Final = {
    "environment.persistence.*": ("files.*.filePath", "directories.*.dirPath"),
    "preservation.preserveAt.*": ("files.*.file", "directories.*.directory"),
}
OPTIONS: Final = (
    *("services.openssh.hostKeys.*.path", "services.openssh.hostKeys.*.type", "fileSystems.*.fsType"),
    *("sops.secrets.*.sopsFile", "sops.age.sshKeyPaths", "sops.age.keyFile", "sops.gnupg.sshKeyPaths"),
    *("sops.gnupg.home", "age.secrets.*.file", "age.identityPaths", "preservation.enable"),
    "boot.initrd.network.ssh.hostKeys",
    *(f"{store}.{part}" for store, parts in _STORES.items() for part in ("enable", "persistentStoragePath", *parts)),
)
"""What `read_places` needs; see `evaluation.options_function`."""


@dataclass(frozen=True)
class Decryption:
    """A tool that decrypts secrets at each boot.

    Attributes:
        keys: the files on the node that it tries. files: the encrypted ones, on this host.
    """

    tool: str
    keys: tuple[str, ...]
    files: tuple[str, ...]


@dataclass(frozen=True)
class KeyPlaces:
    """The key files of a system.

    Attributes:
        host_keys: key type by path. kept: persistent storage by the path that is kept in it.
        mounts: file system type by mount point. initrd_host_keys: those of the sshd in its initrd.
    """

    host_keys: Mapping[str, str] = field(default_factory=lambda: {USUAL_HOST_KEY: "ed25519"})
    decryptions: tuple[Decryption, ...] = ()
    kept: Mapping[str, str] = field(default_factory=dict)
    mounts: Mapping[str, str] = field(default_factory=dict)
    initrd_host_keys: tuple[str, ...] = ()

    @property
    def paths(self) -> tuple[str, ...]:
        """All key files that the system reads."""
        return tuple(dict.fromkeys((*self.host_keys, *(key for each in self.decryptions for key in each.keys))))

    def stored(self, path: str) -> str:
        """Return where an installation has to write a file that the system reads at `path`."""
        return self.kept.get(_nearest(path, self.kept), "").rstrip("/") + path

    def is_lost(self, path: str) -> bool:
        """Whether a file that is installed for `path` would be in memory only, and gone at the first boot."""
        return path.startswith("/run/") or self.mounts.get(_nearest(self.stored(path), self.mounts)) == "tmpfs"


def read_places(options: Mapping[str, Any]) -> KeyPlaces:
    """Return the keys' locations from the values of `OPTIONS`. Absent ones are as in a system without these modules."""
    paths, types = (_items(options.get(f"services.openssh.hostKeys.*.{part}")) for part in ("path", "type"))
    host_keys = {path: str(kind) for each, kind in zip(paths, types, strict=False) for path in _paths(each)}

    def paths_of(*names: str) -> tuple[str, ...]:
        return _paths([options.get(name) for name in names])

    sops_keys = paths_of("sops.age.keyFile", "sops.age.sshKeyPaths", "sops.gnupg.sshKeyPaths")
    decryptions = (
        Decryption(
            "sops-nix", () if options.get("sops.gnupg.home") else sops_keys, paths_of("sops.secrets.*.sopsFile")
        ),
        Decryption("agenix", paths_of("age.identityPaths"), paths_of("age.secrets.*.file")),
    )
    return KeyPlaces(
        host_keys or KeyPlaces().host_keys,
        tuple(each for each in decryptions if each.keys and each.files),
        _kept(options),
        {mount: str(kind) for mount, kind in _named(options.get("fileSystems.*.fsType")).items()},
        paths_of("boot.initrd.network.ssh.hostKeys"),
    )


def _kept(options: Mapping[str, Any]) -> dict[str, str]:
    kept: dict[str, str] = {}
    for store, parts in _STORES.items():
        if store.startswith("preservation.") and options.get("preservation.enable") is not True:
            continue
        enabled, storages = (_named(options.get(f"{store}.{part}")) for part in ("enable", "persistentStoragePath"))
        for part in parts:
            for name, paths in _named(options.get(f"{store}.{part}")).items():
                for storage in _paths(storages.get(name) or name) if enabled.get(name) is not False else ():
                    kept |= dict.fromkeys(_paths(paths), storage)
    return kept


def _nearest(path: str, among: Mapping[str, str]) -> str:
    """Return the path itself or its nearest parent that is among the keys, else ""."""
    while path not in among and path != "/":
        path = posixpath.dirname(path)
    return path if path in among else ""


def _paths(value: object) -> tuple[str, ...]:
    """Return the absolute paths in a value of any shape, without `..`, each once."""
    if isinstance(value, str):
        return (posixpath.normpath(f"/{value.lstrip('/')}"),) if value.startswith("/") and "\0" not in value else ()
    return tuple(dict.fromkeys(path for each in _items(value) for path in _paths(each)))


def _items(value: object) -> list[Any]:
    return list(value.values()) if isinstance(value, dict) else value if isinstance(value, list) else []


def _named(value: object) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}
