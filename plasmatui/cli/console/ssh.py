"""`plasmatui ssh NODE`: open a shell on a node, over the same path as the engine."""

from __future__ import annotations

import os
import shlex

import click

from plasmatui.cli.completion import complete_node
from plasmatui.cli.engine_link import engine, expect, run_async
from plasmatui.cli.failure import DONE, FAILED, Failure
from plasmatui.cli.output import verbatim
from plasmatui.cli.sets import pick_one
from plasmatui.cli.settings import Settings
from plasmatui.model import wire


@click.command(context_settings={"allow_interspersed_args": False})
@click.argument("node", metavar="NODE", shell_complete=complete_node)
@click.argument("command", metavar="[COMMAND]...", nargs=-1)
@click.option("--show", is_flag=True, help="Print the ssh command and do not run it.")
@click.pass_obj
def ssh(settings: Settings, node: str, command: tuple[str, ...], show: bool) -> int:
    """Open a shell on a node, or run COMMAND there, with ssh.

    User, key, port, jump host and host keys come from the inventory. The exit code is that of ssh.
    """
    argv = (*run_async(_ask(settings, node)), *command)
    if (remote := settings.remote) is not None:  # the node's address only has its meaning on the engine's host
        argv = remote.command(argv, *(("-t",) if not command and os.isatty(0) else ()))
    if show:
        verbatim(shlex.join(argv))
        return DONE
    try:
        os.execvp(argv[0], argv)  # noqa: S606 - runs without a local shell
    except OSError as error:
        raise Failure(FAILED, f"ssh cannot be started: {error.strerror}", "install OpenSSH's client") from error


async def _ask(settings: Settings, name: str) -> tuple[str, ...]:
    async with engine(settings) as client:
        node = pick_one(name, client.welcome.nodes)
        return expect(await client.ask(wire.AskShell(node)), wire.Shell).argv
