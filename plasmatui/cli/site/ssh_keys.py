"""`plasmatui sshkeys`: show the provisioning key and the nodes that accept it, and replace the key."""

from __future__ import annotations

from dataclasses import asdict

import click

from plasmatui.cli.completion import complete_set
from plasmatui.cli.engine_link import engine, run_async
from plasmatui.cli.failure import code_of_results
from plasmatui.cli.group import Group
from plasmatui.cli.inventories import load_inventory
from plasmatui.cli.orders.command_builder import order_command
from plasmatui.cli.output import LiveLine, clean, collated, json_error, note, print_json, result
from plasmatui.cli.sets import ALL, fold, pick
from plasmatui.cli.settings import Settings
from plasmatui.model import wire
from plasmatui.model.operation import SshKeysRotateOrder


@click.group(cls=Group)
def sshkeys() -> None:
    """Show and replace the provisioning key."""


@sshkeys.command()
@click.argument("node_set", metavar="[SET]", default=ALL, shell_complete=complete_set)
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@click.pass_obj
def status(settings: Settings, node_set: str, as_json: bool) -> int:
    """Show the key's fingerprint and which nodes accept it.

    SET defaults to @all.
    """
    from plasmatui.certs.sshkeys import read_key

    inventory = load_inventory(settings)
    nodes = pick(node_set, tuple(inventory.nodes.values()))
    key = read_key(inventory.ssh.key) if inventory.ssh.key else None
    problems = run_async(_logins(settings, nodes))
    if as_json:
        told = {
            name: {"ok": why is None, "error": json_error(why.id, why.message) if why is not None else None}
            for name, why in problems.items()
        }
        print_json({"key": asdict(key) if key is not None else None, "nodes": told})
    else:
        if key is None:
            note("ssh.key is not set, so the engine uses its SSH agent and its user's default keys")
        else:
            mode = "" if key.mode is None else f", mode {key.mode:04o}"
            what = f"{key.kind} {key.fingerprint} {key.comment}".strip()
            result(clean(f"{key.path}: {what}{mode}{f', {key.problem}' if key.problem else ''}"))
        result(collated({name: "accepts the key" if why is None else why.message for name, why in problems.items()}))
    return code_of_results(sum(why is not None for why in problems.values()), len(problems))


async def _logins(settings: Settings, nodes: tuple[str, ...]) -> dict[str, wire.Problem | None]:
    """Return why each node rejects the login, None if it succeeds. Every query over SSH begins with a login."""
    found: dict[str, wire.Problem | None] = {}
    live = LiveLine()
    try:
        async with engine(settings, read_only=True) as client:
            async for answer in client.stream(wire.Query("generations", nodes)):
                refused = answer.problem is not None and answer.problem.id.startswith("ssh-")
                found[answer.node] = answer.problem if refused else None
                live.show(f"{len(found)} of {len(nodes)} nodes")
    finally:
        live.clear()
    return {name: found[name] for name in nodes if name in found}


sshkeys.add_command(order_command(SshKeysRotateOrder))


@sshkeys.command()
@click.argument("node_set", metavar="[SET]", default=ALL, shell_complete=complete_set)
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@click.pass_obj
def plan(settings: Settings, node_set: str, as_json: bool) -> int:
    """Print the steps to replace the key by hand. Changes nothing.

    SET defaults to @all.
    """
    from plasmatui.certs.sshkeys import rotation

    inventory = load_inventory(settings)
    nodes = pick(node_set, tuple(inventory.nodes.values()))
    steps = rotation(inventory, nodes, fold(nodes))
    if as_json:
        print_json({"steps": [asdict(step) for step in steps]})
        return 0
    for number, step in enumerate(steps, 1):
        result(clean(f"{number}. {step.text}"))
        for command in step.commands:
            result(clean(f"     {command}"))
        if step.proof:
            result(clean(f"   proof: {step.proof}"))
    return 0
