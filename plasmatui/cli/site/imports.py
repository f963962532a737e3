"""`plasmatui import`: convert machine lists of other tools and spreadsheets to an inventory."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING

import click

from plasmatui.cli.engine_link import refresh_running_engine, require_writable, run_async
from plasmatui.cli.failure import DONE, SOME_FAILED, USAGE, Failure
from plasmatui.cli.inventories import WrongInventoryError
from plasmatui.cli.output import clean, note, verbatim
from plasmatui.cli.settings import Settings

if TYPE_CHECKING:
    from plasmatui.importing.machine import Machine, Notes
    from plasmatui.importing.write import References


@click.command("import")
@click.argument("files", metavar="FILE...", nargs=-1, required=True, type=click.Path())
@click.option(
    "--into",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help="Add the machines to this inventory. Only shows the change, unless you give --write.",
)
@click.option("--write", "write_it", is_flag=True, help="With --into: change the inventory.")
@click.option(
    "--column",
    "columns",
    metavar="KEY=TITLE",
    multiple=True,
    help="Name the column that holds a field, as in bmc='Console IP'.",
)
@click.option(
    "--format", "form", metavar="FORM", default="", help="Read the files in this format, instead of detecting it."
)
@click.option("--sheet", "sheets", metavar="NAME", multiple=True, help="Read only this sheet of a workbook.")
@click.option(
    "--secrets",
    type=click.Path(path_type=Path),
    metavar="DIR",
    help="Write the BMCs' passwords to files in this directory.",
)
@click.pass_obj
def import_(
    settings: Settings,
    files: tuple[str, ...],
    into: Path | None,
    write_it: bool,
    columns: tuple[str, ...],
    secrets: Path | None,
    form: str = "",
    sheets: tuple[str, ...] = (),
) -> int:
    """Convert machine lists to an inventory and print it.

    Reads spreadsheets and files of other tools. FILE may be - for standard input, or a flake, which nix evaluates.
    """
    from plasmatui.importing.formats import FORMS, forms_named, machines_of_files
    from plasmatui.importing.join import domain_of, join
    from plasmatui.importing.machine import Notes, UnreadableError
    from plasmatui.importing.tables.columns import ROLES
    from plasmatui.importing.write import FIRMWARE, Login, References, inventory, is_ipmi

    if write_it:
        if into is None:
            raise click.UsageError("--write needs --into")
        require_writable(settings)
    if form and not forms_named(form):
        known = "; ".join(dict.fromkeys(each.title for each in FORMS))
        raise click.UsageError(
            f"--format: found {form!r}, expected one of these names, or a word from one of them: {known}"
        )
    notes = Notes(chosen=dict(_choice(column, ROLES) for column in columns), form=form, sheets=sheets)
    notes.nix_options = _nix_options_of(into) if into else ()
    try:
        found = machines_of_files(files, notes, lambda text: note(clean(text)))
    except UnreadableError as error:
        raise Failure(USAGE, str(error)) from None
    for role in notes.chosen.keys() - notes.used:
        raise Failure(USAGE, f"--column {role}: no table has a column {notes.chosen[role]!r}")
    machines = join(found, notes)
    directory = Path(os.path.expanduser(secrets)).absolute() if secrets else None
    if into is None:
        references = References.of(machines, Login.of(machines), directory)
        if any(map(is_ipmi, machines)):
            notes.took(f"IPMI nodes get `firmware: {FIRMWARE}`; write `bios` for machines that boot in legacy mode")
        _say(notes, references.told)
        _require(machines)
        _save(references)
        origin = ", ".join(clean(str(path)) for path in files)
        verbatim(inventory(machines, domain_of(found), origin, references).rstrip("\n"))
    else:
        put_into(into, machines, notes, write_it=write_it, secrets=directory)
    return SOME_FAILED if notes.open else DONE


def _nix_options_of(path: Path) -> tuple[str, ...]:
    from plasmatui.inventory.inventory import InventoryError
    from plasmatui.inventory.loader import load

    try:
        return load(path).policy.nix_options
    except InventoryError:
        return ()  # `put_into` reports it


def put_into(path: Path, machines: list[Machine], notes: Notes, *, write_it: bool, secrets: Path | None = None) -> None:
    """Print the change of an inventory, and write it if requested."""
    from plasmatui.importing.into_inventory import edit_into
    from plasmatui.inventory.inventory import InventoryError
    from plasmatui.inventory.text.edit import EditError

    try:
        edit, references = edit_into(path, machines, notes, secrets)
        _say(notes, references.told)
        _require(machines)
        if not edit.nodes:
            note(f"{clean(str(path))} already contains all of these machines")
            return
        verbatim(edit.diff().rstrip("\n"))
        if write_it:
            _save(references)
            edit.apply()
            run_async(refresh_running_engine(Settings(inventory=path)))
        note(f"{clean(str(path))} was {'updated' if write_it else 'not changed; add --write to update it'}")
    except InventoryError as error:
        raise WrongInventoryError(error.diagnostics) from None
    except EditError as error:
        raise Failure(USAGE, str(error)) from None


def _save(references: References) -> None:
    from plasmatui.paths import UnsafeDirectoryError

    try:
        references.save()
    except FileExistsError as error:
        raise Failure(
            USAGE, f"{error.filename} already contains a different password", "name another directory"
        ) from None
    except (OSError, UnsafeDirectoryError) as error:
        raise Failure(USAGE, f"the passwords cannot be written: {error}") from None


def _say(notes: Notes, more: str = "") -> None:
    for text in (*notes.taken, *([more] if more else []), *notes.open):
        note(clean(text))


def _require(machines: list[Machine]) -> None:
    if not machines:
        raise Failure(USAGE, "found no machine")


def _choice(text: str, roles: tuple[str, ...]) -> tuple[str, str]:
    role, _, title = text.partition("=")
    if role not in roles or not title:
        raise click.UsageError(f"--column: found {text!r}, expected KEY=TITLE with one of: {', '.join(roles)}")
    return role, title
