"""Predicts which running services an activation would stop, restart or reload, from the unit files of both systems.

`switch-to-configuration dry-activate` says the same, but needs the new system on the node, which a plan does not put
there. The rules are those of the NixOS manual, "Unit handling".
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Final

from plasmatui.text import clean_line

_UNIT_SUBDIR: Final = "etc/systemd/system"
_UNIT_FILE_GLOBS: Final = ("*.service", "*.service.d/*.conf")
_RUNNING_UNIT_DIR: Final = f"/run/current-system/{_UNIT_SUBDIR}"

READ_RUNNING_UNITS_ARGV: Final = (
    "sh",
    "-c",
    f"sha256sum {' '.join(f'{_RUNNING_UNIT_DIR}/{each}' for each in _UNIT_FILE_GLOBS)}; "
    "systemctl list-units --type=service --state=active --plain --no-legend",
)
"""Print the digests of the running system's unit files, and its active services."""


def read_unit_files(toplevel: str) -> dict[str, bytes]:
    """Return the unit files of a system on this host, by their path below its unit directory."""
    base = Path(toplevel, _UNIT_SUBDIR)
    paths = (path for pattern in _UNIT_FILE_GLOBS for path in base.glob(pattern))
    return {str(path.relative_to(base)): path.read_bytes() for path in paths if path.is_file()}


def unit_changes(running: str, new: Mapping[str, bytes]) -> dict[str, list[str]]:
    """Return the running services that an activation would affect, grouped under "restart", "reload" and "stop".

    `running` is the output of `READ_RUNNING_UNITS_ARGV`, and `new` is the result of `read_unit_files`.
    """
    # sha256sum doubles a backslash in a name, and then begins the line with one.
    old = {
        path.replace("\\\\", "\\"): digest
        for digest, path in re.findall(rf"^\\?([0-9a-f]{{64}})  {_RUNNING_UNIT_DIR}/(\S+)$", running, re.MULTILINE)
    }
    found: dict[str, list[str]] = {}
    for unit in sorted(re.findall(r"^\s*(\S+\.service) +loaded ", running, re.MULTILINE)) if old and new else ():
        before, after = _files_of_unit(unit, old), _files_of_unit(unit, new)
        if not before or {path: old[path] for path in before} == {path: _digest(new[path]) for path in after}:
            continue
        text = b"\n".join(new[path] for path in after)
        if re.search(rb"^X-ReloadIfChanged=(true|yes|1)$", text, re.MULTILINE):
            found.setdefault("reload", []).append(clean_line(unit, 120))
        elif not re.search(rb"^X-RestartIfChanged=(false|no|0)$", text, re.MULTILINE):
            found.setdefault("restart" if after else "stop", []).append(clean_line(unit, 120))
    return found


def _files_of_unit(unit: str, paths: Collection[str]) -> list[str]:
    names = (unit, re.sub(r"@.*\.service$", "@.service", unit))
    return [path for path in paths if path.partition(".d/")[0] in names]


def _digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()
