"""Run a command line, and convert its failures to exit codes."""

from __future__ import annotations

import errno
import os
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NoReturn

import click

from plasmatui.cli import hints
from plasmatui.cli.failure import DONE, FAILED, INTERRUPTED, UNREACHABLE, USAGE, Failure, write_crash_file
from plasmatui.cli.root import root_group
from plasmatui.cli.settings import Settings
from plasmatui.paths import zone

_OUTPUT_FAILED = (errno.ENOSPC, errno.EDQUOT, errno.EIO)


@root_group
@click.pass_context
def cli(
    ctx: click.Context,
    inventory: Path | None,
    sim: int | None,
    read_only: bool,
    verbose: bool,
    theme: str | None,
    ascii_only: bool,
    no_mouse: bool,
) -> None:
    zone.use_kept()
    ctx.obj = Settings(inventory, sim, read_only, theme, ascii_only, not no_mouse, verbose)
    hints.use(ctx.obj.options)
    if ctx.invoked_subcommand is None:
        if verbose:
            raise click.UsageError(
                "-v needs a command, as in `plasmatui -v power status`. For the version, use --version."
            )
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
    except click.MissingParameter as error:
        from plasmatui.cli.set_examples import with_examples

        with_examples(error).show()
        return USAGE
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
