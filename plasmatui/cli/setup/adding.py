"""`plasmatui setup --machines` for a site that exists: add the machines that its inventory lacks."""

from __future__ import annotations

import contextlib
from dataclasses import replace

from plasmatui.cli.failure import USAGE, Failure
from plasmatui.cli.output import clean, note
from plasmatui.cli.setup.machines import ask_firmware, ask_machines, save_passwords
from plasmatui.cli.setup.questions import Answers, Questions
from plasmatui.cli.setup.rack import Rack
from plasmatui.cli.setup.servers import authorize
from plasmatui.cli.setup.without_dhcp import ask_more_addresses
from plasmatui.importing import write
from plasmatui.importing.into_inventory import bmc_defaults, edit_into
from plasmatui.importing.machine import Notes
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.ranges import fold
from plasmatui.inventory.secrets import SecretError
from plasmatui.inventory.text.splice import Value
from plasmatui.setup import virtual
from plasmatui.setup.files import Files


def add_machines(inventory: Inventory, files: Files, answers: Answers, questions: Questions) -> bool:
    """Return False if something that the user named was left out. Nothing is written before the last answer."""
    if answers.machines is None:
        _refuse_other_firmware(inventory, files, answers)
        _explain_unchanged(files)
        return True
    defaults, password = bmc_defaults(files.inventory), None
    with contextlib.suppress(SecretError):  # then the user is asked
        password = defaults.password.reveal()
    login = write.Login(defaults.driver, defaults.username, password, defaults.password.given)
    rack = ask_machines(answers, questions, inventory, login)
    known = {name.lower() for name in inventory.nodes}
    new = replace(rack, machines=[machine for machine in rack.machines if machine.name.lower() not in known])
    firmware = ask_firmware(new, answers, questions, defaults.firmware)
    if inventory.pxe.http_only and not rack.is_ssh_only:
        new = replace(new, machines=ask_more_addresses(new.machines, inventory, answers, questions))
    common = _virsh_settings(rack, files) | ({"firmware": firmware} if firmware not in ("", defaults.firmware) else {})
    more = {machine.name: {**common, **rack.own.get(machine.name, {})} for machine in new.machines}
    machines = [*(machine for machine in rack.machines if machine.name not in more), *new.machines]
    notes = Notes()
    edit, references = edit_into(
        files.inventory, machines, notes, files.passwords, login=login, more=more, flow_style=not rack.is_ssh_only
    )
    for text in (*notes.taken, *notes.open):
        note(clean(text))
    if not edit.nodes:
        _explain_unchanged(files)
        return authorize(rack.to_authorize, inventory) and rack.complete
    save_passwords(references, files)
    edit.apply()
    note(clean(f"added {fold(sorted(edit.nodes))} to {files.inventory}"))
    if rack.card not in ("", inventory.pxe.interface):
        note(clean(f"warning: they are plugged into {rack.card}, and the boot servers answer only on pxe.interface."))
    return authorize(rack.to_authorize, inventory) and rack.complete and not notes.open


def _virsh_settings(rack: Rack, files: Files) -> dict[str, Value]:
    """Return `power` and `console` for new virtual machines, unless their tag gives them already."""
    if not rack.libvirt:
        return {}
    power = bmc_defaults(files.inventory, (virtual.TAG,)).power
    return {} if power is not None and rack.libvirt in power.status else {**virtual.defaults_of(rack.libvirt)}


def _refuse_other_firmware(inventory: Inventory, files: Files, answers: Answers) -> None:
    """Without --machines, the option can only be meant for the machines that the inventory has."""
    modes = {bmc.firmware for bmc in inventory.bmcs.values()}
    if answers.firmware and any(modes) and answers.firmware not in modes:
        raise Failure(
            USAGE,
            "--firmware is only for new machines, and those in the inventory use a different firmware mode",
            f"set `firmware: {answers.firmware}` in {files.inventory}, under bmc_defaults or at a node",
        )


def _explain_unchanged(files: Files) -> None:
    note(clean(f"The machines in {files.inventory} are unchanged. To add more: plasmatui setup --machines WHERE"))
