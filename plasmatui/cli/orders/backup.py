"""`plasmatui backup`: copy data and configuration of nodes to this host, list and verify backups."""

from __future__ import annotations

import time
from pathlib import Path
from typing import Any

import click

from plasmatui import units
from plasmatui.backups.manifest import Backup, BackupError, NodeManifest, find_backups, read_backup
from plasmatui.cli.failure import DONE, FAILED, SOME_FAILED, USAGE, Failure
from plasmatui.cli.orders.command_builder import order_command
from plasmatui.cli.output import LiveLine, clean, note, print_json, result, table
from plasmatui.cli.sets import fold
from plasmatui.cli.settings import RemoteInventoryError, Settings
from plasmatui.model.operation import BackupOrder

_SET = "make"


class _Backup(click.Group):
    """Treats `backup SET` as `backup make SET`."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        first = next((word for word in args if not word.startswith("-")), "")
        if first and first not in self.commands and not {"--help", "-h"} & set(args[:1]):
            args = [_SET, *args]
        return super().parse_args(ctx, args)


@click.group(cls=_Backup)
def backup() -> None:
    """Back up nodes (backup SET), list and verify backups."""


backup.add_command(order_command(BackupOrder, _SET))


@backup.command("list")
@click.argument("directory", metavar="[DIR]", required=False, type=click.Path(path_type=Path))
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@click.pass_obj
def list_(settings: Settings, directory: Path | None, as_json: bool) -> int:
    """List the backups in DIR, oldest first. Does not read the archives; see verify.

    DIR defaults to the directory `backups` beside the inventory.
    """
    place = _place(settings, directory)
    rows: list[tuple[str, ...]] = []
    values: list[dict[str, Any]] = []
    wrong = 0
    for path in _find(place):
        try:
            found = read_backup(path)
        except BackupError as error:
            wrong += 1
            rows.append((path.name, "", "", "", f"unreadable: {error}"))
            values.append({"path": str(path), "error": str(error)})
            continue
        state = "whole" if found.whole else f"partial: {', '.join(found.missing)} missing"
        modes = "live" if found.head.live else "quiesced"
        begin = units.moment(found.head.began_at)
        rows.append((path.name, begin, fold(found.nodes), units.size(found.bytes), f"{state}, {modes}"))
        values.append(_json(found))
    if as_json:
        print_json({"backups": values})
    elif rows:
        result(table(("BACKUP", "STARTED", "NODES", "SIZE", "STATE"), rows))
    else:
        note(clean(f"there is no backup in {place}"))
    return DONE if not wrong else FAILED if wrong == len(values) else SOME_FAILED


@backup.command()
@click.argument("directory", metavar="[DIR]", required=False, type=click.Path(path_type=Path))
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@click.pass_obj
def verify(settings: Settings, directory: Path | None, as_json: bool) -> int:
    """Verify the backup in DIR by reading it completely.

    Compares checksums, reads the archives, and checks that their files stay inside the target directory. If DIR
    contains several backups, verifies all. DIR defaults to the directory `backups` beside the inventory.
    """
    from plasmatui.backups.verify import verify_backup

    place = _place(settings, directory)
    paths = _find(place)
    if not paths:
        raise Failure(USAGE, f"there is no backup in {place}", "plasmatui backup list DIR")
    seen: list[dict[str, Any]] = []
    for path in paths:
        live = _Reading(path.name)
        try:
            found = read_backup(path)
            contents = verify_backup(found, live.passed)
        except BackupError as error:
            seen.append({"path": str(path), "ok": False, "error": str(error)})
            continue
        finally:
            live.clear()
        partial = "" if found.whole else f"{path}: partial: {', '.join(found.missing)} missing"
        files = sum(len(each.members) for each in contents.values())
        seen.append({"path": str(path), "ok": found.whole, "error": partial or None, "members": files})
    wrong = sum(not each["ok"] for each in seen)
    if as_json:
        print_json({"backups": seen})
    else:
        result("\n".join(clean(each["error"] or f"{each['path']}: intact, {each['members']} members") for each in seen))
    return DONE if not wrong else FAILED if wrong == len(seen) else SOME_FAILED


class _Reading:
    """Shows progress on the terminal, a few times a second."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._line = LiveLine()
        self._bytes = 0
        self._next = 0.0

    def passed(self, count: int) -> None:
        self._bytes += count
        if time.monotonic() >= self._next:
            self._next = time.monotonic() + 0.25
            self._line.show(f"verifying {self._name}: {units.size(self._bytes)}")

    def clear(self) -> None:
        self._line.clear()


def _place(settings: Settings, directory: Path | None) -> Path:
    """Return the default directory for backups."""
    if settings.remote is not None:
        raise RemoteInventoryError(settings.remote)
    return settings.inventory_path().parent / "backups" if directory is None else directory


def _find(directory: Path) -> tuple[Path, ...]:
    try:
        return find_backups(directory)
    except BackupError as error:
        raise Failure(USAGE, str(error)) from None


def _json(found: Backup) -> dict[str, Any]:
    return {
        "path": found.directory,
        "cluster": found.head.cluster,
        "begin": found.head.begin,
        "age": int(time.time() - found.head.began_at),
        "live": found.head.live,
        "secrets": found.head.secrets,
        "whole": found.whole,
        "missing": list(found.missing),
        "bytes": found.bytes,
        "nodes": {node: _node_json(manifest) for node, manifest in found.nodes.items()},
        "error": None,
    }


def _node_json(manifest: NodeManifest) -> dict[str, Any]:
    parts = [
        {
            "service": part.service,
            "file": part.file,
            "bytes": part.bytes,
            "sha256": part.sha256,
            "quiesced": part.quiesced,
        }
        for part in manifest.parts
    ]
    return {"end": manifest.end, "generation": manifest.generation, "parts": parts}
