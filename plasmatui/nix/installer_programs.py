"""Which programs an installer has. Images differ: the one that nixos-anywhere starts by kexec leaves out NixOS's base
profile, and with it efibootmgr and smartctl (nixos-images, noninteractive.nix)."""

from __future__ import annotations

from typing import Final

REQUIRED: Final = ("dd", "nix-store", "tar", "nixos-install", "nohup", "reboot")
"""The programs that an installation first runs when it has begun to overwrite the disks, in that order."""
EFIBOOTMGR: Final = "efibootmgr"
SMARTCTL: Final = "smartctl"

_ASKED: Final = (*REQUIRED, EFIBOOTMGR, SMARTCTL)
_END: Final = "end-of-programs"
# nixos-anywhere adds that folder for nixos-install, too.
PROGRAMS_ARGV: Final = (
    "bash",
    "-c",
    f'PATH="$PATH:/run/current-system/sw/bin"; command -v {" ".join(_ASKED)}; echo {_END}',
)


def parse_missing(output: bytes) -> frozenset[str]:
    """Return the programs that the output of `PROGRAMS_ARGV` lacks. An incomplete output proves nothing missing."""
    found = {line.rpartition("/")[2] for line in output.decode(errors="replace").splitlines()}
    return frozenset(_ASKED).difference(found) if _END in found else frozenset()
