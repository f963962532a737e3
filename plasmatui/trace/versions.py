"""The versions that `info` prints, and that a bundle records."""

import platform

from plasmatui import __version__
from plasmatui.model.protocol import PROTOCOL

_PACKAGES = ("textual", "pyghmi", "httpx", "msgspec", "cryptography", "click", "asyncssh")


def installed_versions() -> dict[str, str]:
    from importlib.metadata import PackageNotFoundError, version

    versions = {
        "plasmatui": __version__,
        "protocol": str(PROTOCOL),
        "python": platform.python_version(),
        "system": platform.platform(terse=True),
    }
    for package in _PACKAGES:
        try:
            versions[package] = version(package)
        except PackageNotFoundError:
            versions[package] = "not installed"
    return versions
