"""Lets this version continue the operations that 0.14.0 left unfinished. Their records have format 5.

Those name their nodes, and have only a digest of each entry. If the inventory still gives that digest, the operation is
bound to that entry. Nothing here may follow a change of the inventory's classes: the text that 0.14.0 hashed is fixed.
"""

from __future__ import annotations

import dataclasses
import hashlib
import json
from typing import Final

from msgspec.structs import replace

from plasmatui.inventory.bound_entries import bound_entry_of
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.nodesets import fold
from plasmatui.model.node_entry import Node
from plasmatui.model.operation import NodeRecord, OperationRecord, RecoverOrder
from plasmatui.model.step import StepRecord
from plasmatui.model.words import StepResult
from plasmatui.operations.runner.entry_digest import entry_digest
from plasmatui.operations.runner.step_history import last_record_by_step, was_started

_TABLES: Final = "ssh_entries consoles power links data_disks configurations booting firmware"
_FIELDS_BY_CLASS: Final = {
    "Node": "name profile macs bmc_address bmc_driver provisioning_ip production_ip disks rack unit tags voter "
    "outside_address",
    "Profile": "name voter services disk_layout firmware arch build bios install booting disk_unlock",
    "SshEntry": "address port user key jump sudo",
    "BmcConsole": "port username password kind address command enter host_key legacy",
    "PowerCommands": "status on off cycle reset soft bootdev is_on is_off uuid",
    "Links": "bond vlans",
    "Bond": "mode cards",
    "ConfigurationEntry": "attribute file",
    "Booting": "serial_port way",
    "SerialPort": "device speed",
    "Interface": "macs network bond vlan dhcp accept_ra addresses gateways routes dns mtu dhcp_client_id",
    "Route": "to via metric",
    "DhcpIdentity": "iaid duid_type duid",
}

_STEPS_BY_REPAIR: Final = {
    "power-on": ("power-on",),
    "unlock": ("see-unlock",),
    "restart-units": ("restart-units",),
    "reboot": ("wait-others", "reboot"),
    "rollback": ("read-generations",),
    "last-good": ("check-netboot", "choose-good"),
}
"""The steps of `recover` that show that it has chosen a repair, in the order of the repairs."""


def upgrade_operation(record: OperationRecord, inventory: Inventory) -> OperationRecord:
    """Return an unfinished operation as this version continues it. It is held if a node's entry has changed."""
    if record.format != 5 or record.unknown:
        return record
    nodes = [node if node.state.ended else _bound(node, inventory) for node in record.nodes]
    if isinstance(record.order, RecoverOrder):
        nodes = [node if node.state.ended else _with_recovery(node) for node in nodes]
    held = record.held
    unbound = (node.node for node in nodes if not node.state.ended and node.entry is None)
    if changed := [name for name in unbound if name in inventory.nodes]:
        held = (
            f"the inventory may have changed for {fold(changed)} since plasmatui {record.program} began this "
            f"operation. If it still means the same machines, run `plasmatui ops release {record.number}`"
        )
    return replace(record, nodes=tuple(nodes), held=held)


def entry_digest_of_0_14(inventory: Inventory, name: str) -> str:
    bmc, profile = inventory.bmcs.get(name), inventory.profiles.get(inventory.nodes[name].profile)
    settings: dict[str, object] = {
        "nodes": replace(inventory.nodes[name], tags=(), rack="", unit=None, bmc_driver=""),
        "bmcs": bmc and (bmc.address, bmc.port, bmc.system, bmc.jump, bmc.firmware),
        **{table: getattr(inventory, table).get(name) for table in _TABLES.split()},
    }
    if name in inventory.interfaces:
        settings["interfaces"] = inventory.interfaces[name]
    parts = settings, profile and dataclasses.replace(profile, install=None), inventory.installer_of(name) is None
    text = _text_of(parts).replace(", outside_address=''", "")
    return hashlib.blake2s(text.encode(), digest_size=6).hexdigest()


def _text_of(value: object) -> str:
    """Return what `repr` gave in 0.14.0."""
    kind = type(value).__name__
    if kind in _FIELDS_BY_CLASS and (isinstance(value, Node) or dataclasses.is_dataclass(value)):
        fields = (f"{name}={_text_of(getattr(value, name))}" for name in _FIELDS_BY_CLASS[kind].split())
        return f"{kind}({', '.join(fields)})"
    if isinstance(value, dict):
        return "{" + ", ".join(f"{key!r}: {_text_of(each)}" for key, each in value.items()) + "}"
    if isinstance(value, tuple):
        return f"({', '.join(map(_text_of, value))}{',' * (len(value) == 1)})"
    return repr(value)


def _bound(node: NodeRecord, inventory: Inventory) -> NodeRecord:
    if node.basis is None:
        return node
    name, basis = node.node, replace(node.basis, entry="", answers="")
    if name not in inventory.nodes or node.basis.entry != entry_digest_of_0_14(inventory, name):
        return replace(node, basis=basis)
    return replace(
        node, basis=replace(basis, entry=entry_digest(inventory, name)), entry=bound_entry_of(name, inventory)
    )


def _with_recovery(node: NodeRecord) -> NodeRecord:
    """Return the record of `recover` with its progress in the step `diagnose`, which only said if the node was down."""
    last = last_record_by_step(node.steps)
    begun = {id_ for id_, step in last.items() if was_started(step)}
    chosen = [
        {
            "repair": repair,
            "words": repair,
            "accepts_login": repair != "reboot" or "wait-others" in begun,
            "keeps_running_generation": repair == "last-good" and "check-netboot" not in begun,
        }
        for repair, ids in _STEPS_BY_REPAIR.items()
        if begun.intersection(ids)
    ]
    diagnosis = last.get("diagnose")
    was_down = diagnosis is not None and diagnosis.value == "true"
    progress = {"was_down": was_down, "was_serving": not was_down, "tried": chosen[:-1]}

    def with_progress(step: StepRecord) -> StepRecord:
        if not chosen:
            return replace(step, value="")
        return replace(step, result=StepResult.DONE, value=json.dumps(progress | {"chosen": chosen[-1]}))

    steps = tuple(with_progress(step) if step is diagnosis else step for step in node.steps)
    is_rebooting = "wait-others" in begun and last["wait-others"].result is StepResult.DONE
    return replace(node, steps=steps, holds_turn=is_rebooting and chosen[-1]["repair"] == "reboot")
