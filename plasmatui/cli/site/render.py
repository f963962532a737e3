"""`plasmatui render`: generate the configuration of the PXE services from the inventory."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from plasmatui.cli.failure import DONE, FAILED, USAGE, Failure
from plasmatui.cli.output import clean, note, print_json, result, verbatim
from plasmatui.cli.settings import Settings

if TYPE_CHECKING:
    from plasmatui.inventory.inventory import Diagnostic, Inventory
    from plasmatui.pxe.render.checkers import Checked
    from plasmatui.pxe.render.files import Written
    from plasmatui.pxe.render.netboot import Netboot
    from plasmatui.pxe.render.output import File, Request
    from plasmatui.pxe.render.site import Site


@click.command()
@click.option("--engine", metavar="NAME", help="Render for this DHCP server instead of the inventory's pxe.dhcp.")
@click.option("--only", metavar="NAME", multiple=True, help="Only this output; may be given several times.")
@click.option(
    "--images",
    type=click.Path(path_type=Path),
    metavar="DIR",
    help="The directory of published images. `init=` is read from DIR/PROFILE/netboot.ipxe.",
)
@click.option(
    "--pending", metavar="SET", help="Nodes that are to be installed. They boot the installer without a menu."
)
@click.option("-o", "--output", type=click.Path(path_type=Path), metavar="DIR", help="Where to write the files.")
@click.option(
    "--check", "with_check", is_flag=True, help="Check the files with each server's own program, if it is installed."
)
@click.option("--diff", type=click.Path(path_type=Path), metavar="DIR", help="Show how deployed files differ.")
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@click.pass_obj
def render(
    settings: Settings,
    engine: str | None,
    only: tuple[str, ...],
    images: Path | None,
    pending: str | None,
    output: Path | None,
    with_check: bool,
    diff: Path | None,
    as_json: bool,
) -> int:
    """Generate the configuration of the PXE services.

    Generates DHCP, TFTP, HTTP, boot script, DNS, firewall and NixOS configurations. Contacts no machine and changes no
    server.
    """
    if output is None and diff is None:
        raise Failure(USAGE, "nothing to do: neither -o nor --diff was given", "plasmatui render -o DIR")
    path = settings.inventory_path()
    inventory, site, warnings = _load(path, engine)
    if output is not None:
        _prepare_output(settings, inventory, output, only)
    request = _request(inventory, site, only, images, pending).replacing(*_replaced(inventory, site, output, diff))
    files = _render(request, only)
    kept = request.notices({file.name for file in files})
    written = _write(inventory, files, output, only) if output is not None else None
    checked = _check(files) if with_check else ()
    lines = _diff(files, diff) if diff is not None else ()
    if as_json:
        answer = _json(output, files, written, warnings, checked, lines if diff is not None else None)
        print_json(answer | {"kept": [{"key": each.key, "value": each.value, "message": str(each)} for each in kept]})
    else:
        _print(output, written, warnings, checked, lines)
    for each in kept:
        note(clean(str(each)))
    if any(file.name == "flake" for file in files):
        _print_left_to_the_site(request)
    return FAILED if lines or any(each.ok is False for each in checked) else DONE


def _load(path: Path, engine: str | None) -> tuple[Inventory, Site, tuple[Diagnostic, ...]]:
    """Load the inventory and its site, and report all errors together."""
    from plasmatui.inventory.inventory import InventoryError
    from plasmatui.inventory.loader import DHCP_SERVERS
    from plasmatui.pxe.render.rendering import prepare

    if engine is not None and engine not in DHCP_SERVERS:
        raise Failure(USAGE, f"--engine: found {engine!r}, expected one of: {', '.join(DHCP_SERVERS)}")
    try:
        prepared = prepare(path, engine or "")
    except InventoryError as error:
        raise _wrong(error.diagnostics) from None
    return prepared.inventory, prepared.site, prepared.warnings


def _wrong(diagnostics: tuple[Diagnostic, ...]) -> Failure:
    lines = "\n".join(clean(str(diagnostic)) for diagnostic in diagnostics)
    return Failure(USAGE, f"nothing was rendered, the inventory is invalid:\n{lines}", "correct it and render again")


def _request(
    inventory: Inventory, site: Site, only: tuple[str, ...], images: Path | None, pending: str | None
) -> Request:
    from plasmatui.cli.sets import pick
    from plasmatui.flake.output import OUTPUTS
    from plasmatui.pxe.render.output import OF_OWN_SERVERS, Request

    unknown = [name for name in only if name not in OUTPUTS]
    if unknown:
        raise Failure(USAGE, f"--only: found {unknown[0]!r}, expected one of: {', '.join(OUTPUTS)}")
    if inventory.pxe.builtin and (needless := [name for name in only if name in OF_OWN_SERVERS]):
        hint = "for servers of your own, name their DHCP server with --engine"
        raise Failure(USAGE, f"--only {needless[0]}: the built-in servers need no such file", hint)
    waiting = frozenset(pick(pending, tuple(inventory.nodes.values()))) if pending else frozenset()
    return Request(inventory, site, _images(images, site) if images is not None else {}, waiting)


def _replaced(inventory: Inventory, site: Site, *named: Path | None) -> list[Path]:
    """Return the directories whose files the new ones replace, now or when they are copied to the server."""
    from plasmatui.base.host_nics import read_card

    card = read_card(site.interface)
    deployed = inventory.pxe.deployed or ("/" if card is not None and card.address.ip == site.server else "")
    return [*filter(None, named), *([Path(os.path.expanduser(deployed))] if deployed else [])]


def _render(request: Request, only: tuple[str, ...]) -> tuple[File, ...]:
    from plasmatui.flake.output import render as render_files
    from plasmatui.pxe.render.quoting import RefusedError

    try:
        return render_files(request, only)
    except RefusedError as error:
        raise Failure(USAGE, f"nothing was rendered: {error}", "change that text in the inventory") from None


def _images(directory: Path, site: Site) -> dict[str, Netboot]:
    """Read the boot scripts of the image builds, for profiles that have one."""
    from plasmatui.pxe.render.rendering import ImagesError, images_in

    try:
        found = images_in(directory, site)
    except ImagesError as error:
        raise Failure(USAGE, str(error), "build the image again, or omit it") from None
    if not found:
        raise Failure(USAGE, f"{directory} has no PROFILE/netboot.ipxe", f"profiles: {', '.join(site.profiles)}")
    return found


def _prepare_output(settings: Settings, inventory: Inventory, output: Path, only: tuple[str, ...]) -> None:
    """Rendering into the site changes it, as `setup flake` does."""
    from plasmatui.cli.engine_link import require_writable
    from plasmatui.cli.site.renamed import move_renamed_folders
    from plasmatui.flake.in_place import outputs_in_use

    in_use = outputs_in_use(inventory, output)
    if in_use.intersection(only or in_use):
        require_writable(settings)
        move_renamed_folders(settings, inventory)


def _write(inventory: Inventory, files: tuple[File, ...], output: Path, only: tuple[str, ...]) -> Written:
    from plasmatui.flake.in_place import write_keeping_edits
    from plasmatui.pxe.render.files import WriteError

    try:
        written, copies = write_keeping_edits(inventory, files, output, only)
    except WriteError as error:
        raise Failure(FAILED, f"nothing was written: {error}") from None
    except OSError as error:
        raise Failure(FAILED, f"{output} could not be written: {error}") from None
    for copy in copies:
        note(clean(f"A replaced file may have had edits. It is kept as {copy}."))
    return written


def _check(files: tuple[File, ...]) -> tuple[Checked, ...]:
    from plasmatui.pxe.render.checkers import check

    return check(files)


def _diff(files: tuple[File, ...], deployed: Path) -> tuple[str, ...]:
    from plasmatui.pxe.render.drift import drift

    if not deployed.is_dir():
        raise Failure(USAGE, f"--diff: {deployed} is not a directory", "name the directory that holds deployed files")
    try:
        return drift(files, deployed)
    except OSError as error:
        raise Failure(
            FAILED,
            f"{error.filename} cannot be read: {error.strerror}",
            "run the command as a user with the necessary permissions",
        ) from None


def _print(
    output: Path | None,
    written: Written | None,
    warnings: tuple[Diagnostic, ...],
    checked: tuple[Checked, ...],
    lines: tuple[str, ...],
) -> None:
    for diagnostic in warnings:
        note(clean(str(diagnostic)))
    if written is not None:
        for mark, paths in (("wrote", written.changed), ("same ", written.unchanged), ("removed", written.removed)):
            for path in paths:
                result(clean(f"{mark} {output}/{path}"))
    for line in lines:
        verbatim(line)
    for each in checked:
        verdict = "not checked" if each.ok is None else "ok" if each.ok else "wrong"
        note(clean(f"{each.program} {each.file}: {verdict}{': ' + each.message if each.ok is None else ''}"))
        if each.ok is False:
            note(each.message)


def _print_left_to_the_site(request: Request) -> None:
    from plasmatui.flake.deployed import look, replaced_flake
    from plasmatui.flake.firewall import Firewall
    from plasmatui.flake.firewall_warnings import missing_rule_warnings
    from plasmatui.flake.generated import place_of
    from plasmatui.flake.node_configs import left_to_the_site, nodes_of
    from plasmatui.flake.node_disks import layout_notes

    flake = replaced_flake(request.inventory, request.kept) if request.kept else None
    deployed = look(flake)
    for each in layout_notes(request.inventory, nodes_of(request.inventory), deployed):
        note(each)
    if needs := left_to_the_site(request.inventory, request.kept):
        note("The flake does not set up these services. Its modules/ or each node's local.nix must provide:")
        for each in needs:
            note(f"  {each}")
    firewall = Firewall(request.inventory, flake or place_of(request.inventory))
    for each in missing_rule_warnings(firewall, request.inventory.nodes).values():
        note(each)


def _json(
    output: Path | None,
    files: tuple[File, ...],
    written: Written | None,
    warnings: tuple[Diagnostic, ...],
    checked: tuple[Checked, ...],
    lines: tuple[str, ...] | None,
) -> dict[str, Any]:
    changed = set(written.changed) if written is not None else set()
    return {
        "directory": None if output is None else str(output),
        "files": [
            {"output": file.name, "path": file.relative, "changed": file.relative in changed if written else None}
            for file in files
        ],
        "removed": list(written.removed) if written is not None else [],
        "warnings": [
            {"line": each.place.line, "column": each.place.column, "message": each.message} for each in warnings
        ],
        "checks": [
            {"program": each.program, "file": each.file, "ok": each.ok, "message": each.message} for each in checked
        ],
        "diff": None if lines is None else list(lines),
    }
