"""The command line: global options, lazily imported commands, and the conversion of failures to exit codes."""

from __future__ import annotations

import errno
import importlib
import os
import sys
from collections.abc import Callable, Sequence
from functools import cache
from pathlib import Path
from typing import NoReturn

import click

from plasmatui import __version__
from plasmatui.cli import help as help_
from plasmatui.cli import hints, spellings
from plasmatui.cli.commands import COMMANDS, command_names
from plasmatui.cli.failure import DONE, FAILED, INTERRUPTED, UNREACHABLE, USAGE, Failure, write_crash_file
from plasmatui.cli.group import Group
from plasmatui.cli.settings import Settings
from plasmatui.paths import zone

_OUTPUT_FAILED = (errno.ENOSPC, errno.EDQUOT, errno.EIO)
_PYTHONS_OWN = ("import", "help")


class _Commands(Group):
    """Imports a command's module on first use, so that `--version` stays fast."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return command_names()

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        command = _declared_command(cmd_name) if cmd_name in COMMANDS else _order_named(cmd_name)
        if command is not None:
            command.epilog = help_.epilog(cmd_name)
        return command

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        return super().parse_args(ctx, spellings.usual(self, ctx, args))

    def get_help(self, ctx: click.Context) -> str:
        return help_.text()


def _declared_command(name: str) -> click.Command:
    module = importlib.import_module(f"plasmatui.cli.{COMMANDS[name]}")
    function = name.replace("-", "_")
    command = getattr(module, f"{function}_" if name in _PYTHONS_OWN else function)
    assert isinstance(command, click.Command)
    return spellings.with_several_sets(command)


@cache
def _order_named(name: str) -> click.Command | None:
    from plasmatui.cli.orders.command import order_command
    from plasmatui.client.orders import kind_named

    kind = kind_named([name])
    return spellings.with_several_sets(order_command(kind)) if kind is not None else None


@click.group(
    cls=_Commands,
    help=help_.ABOUT,
    invoke_without_command=True,
    subcommand_metavar="[COMMAND] [ARGS]...",  # older versions of click call it required
    context_settings={"help_option_names": ["-h", "--help"]},
)
@click.option(
    "-i", "--inventory", type=click.Path(path_type=Path), metavar="FILE", help=help_.OPTIONS["-i, --inventory FILE"]
)
@click.option("--sim", type=click.IntRange(1, 5000), metavar="[N]", help=help_.OPTIONS["--sim [N]"])
@click.option("--read-only", is_flag=True, help=help_.OPTIONS["--read-only"])
@click.option("--theme", metavar="NAME", help=help_.OPTIONS["--theme NAME"])
@click.option("--ascii", "ascii_only", is_flag=True, help=help_.OPTIONS["--ascii"])
@click.option("--no-mouse", is_flag=True, help=help_.OPTIONS["--no-mouse"])
@click.version_option(__version__, prog_name="plasmatui", message="%(prog)s %(version)s")
@click.pass_context
def cli(
    ctx: click.Context,
    inventory: Path | None,
    sim: int | None,
    read_only: bool,
    theme: str | None,
    ascii_only: bool,
    no_mouse: bool,
) -> None:
    zone.use_kept()
    ctx.obj = Settings(inventory, sim, read_only, theme, ascii_only, not no_mouse)
    hints.use(ctx.obj.options)
    if ctx.invoked_subcommand is None:
        from plasmatui.cli.screen import open_screen

        ctx.exit(open_screen(ctx.obj))


def run(arguments: Sequence[str]) -> int:
    """Run one command line and return its exit code. Never raises for an `Exception`."""
    return ended(lambda: cli.main(list(arguments), prog_name="plasmatui", standalone_mode=False))


def ended(work: Callable[[], object]) -> int:
    """Do the work of a command and return its exit code. A failure is explained on stderr."""
    try:
        code = work()
        sys.stdout.flush()
    except click.exceptions.Exit as stop:
        return stop.exit_code
    except click.ClickException as error:
        error.show()
        return USAGE
    except (click.Abort, KeyboardInterrupt):
        return INTERRUPTED
    except Failure as failure:
        _say(failure.message, failure.hint)
        return failure.code
    except BrokenPipeError:
        return FAILED
    except OSError as error:
        if error.errno not in _OUTPUT_FAILED or error.filename is not None:
            return _unexpected(error)
        _say(f"the output cannot be written: {error.strerror}")
        return FAILED
    except Exception as error:  # noqa: BLE001 - the boundary: whatever was not foreseen ends here, without a traceback
        return _unexpected(error)
    return code if isinstance(code, int) else DONE


def main() -> NoReturn:
    """Entry point: run the command line of the process and exit."""
    sys.exit(run(sys.argv[1:]))


def _say(message: str, hint: str = "") -> None:
    from plasmatui.cli.output import note
    from plasmatui.text import clean_text

    note(clean_text(f"plasmatui: {message}"))
    if hint:
        note(clean_text(f"next: {hint}"))


def _unexpected(error: Exception) -> int:
    from plasmatui.client import EngineError, EngineUnreachableError, OtherVersionError
    from plasmatui.paths import NoHomeError

    if isinstance(error, OtherVersionError):
        _say(str(error))
        return UNREACHABLE
    if isinstance(error, EngineUnreachableError):
        _say(str(error), "run `plasmatui engine status`. `plasmatui info` names the engine's log.")
        return UNREACHABLE
    if isinstance(error, EngineError):
        from plasmatui.cli.failure import code_of_problem

        _say(error.problem.message)
        return code_of_problem(error.problem.id)
    if isinstance(error, NoHomeError):
        _say(str(error))
        return USAGE
    if isinstance(error, PermissionError) and error.filename is not None:
        _say(f"{os.fsdecode(error.filename)}: {error.strerror}", "run this as the user that the file belongs to")
        return USAGE
    path = write_crash_file(error)
    place = str(path) if path is not None else "not saved, because the crash file cannot be written"
    _say(
        f"unexpected error ({type(error).__name__}); the engine and its operations are not affected",
        f"report it with {place}",
    )
    return FAILED
