"""Recognise a machine under a new name, and a new machine under an old name, by what the inventory says of them."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping

import msgspec

from plasmatui.inventory.inventory import Inventory, SshEntry


class Machine(msgspec.Struct, frozen=True):
    """What a name stood for. Each mark is `KIND=VALUE`. `absent`: the name has left the inventory since."""

    marks: frozenset[str] = frozenset()
    absent: bool = False

    def of(self, *kinds: str) -> frozenset[str]:
        return frozenset(mark for mark in self.marks if mark.partition("=")[0] in kinds)


def machine_of(name: str, inventory: Inventory) -> Machine:
    node, bmc = inventory.nodes[name], inventory.bmcs.get(name)
    ssh = inventory.ssh_entries.get(name) or SshEntry()
    addresses = (ssh.address, node.production_ip, inventory.moved.get(name, node.provisioning_ip))
    marks = [f"mac={mac}" for mac in node.macs] + [f"address={each}/{ssh.port}" for each in addresses if each]
    marks += [f"disk={disk}" for disk in node.disks if disk.startswith("/dev/disk/by-id/")]
    if bmc:
        marks.append(re.sub(r"[^!-~]", "_", f"bmc={node.bmc_address}/{bmc.system}".rstrip("/")))
    return Machine(frozenset(marks))


def new_names(before: Mapping[str, Machine], now: Mapping[str, Machine]) -> dict[str, str]:
    """Return the new name of each machine that has lost its name, or "" if it has none and another machine has that.

    A name that keeps any of its marks keeps its machine: somebody has corrected a line, or has changed a part.
    """
    counts = Counter(mark for machine in now.values() for mark in machine.marks)
    owners = {mark: name for name, machine in now.items() for mark in machine.marks if counts[mark] == 1}
    staying, moves = set(), {}
    for name in before.keys() & now.keys():
        old = before[name]
        # The addresses of a machine that has left go to the next one, so another MAC address outweighs them.
        kinds = ["mac", "disk"]
        if not (old.absent and old.of("mac") and now[name].of("mac")):
            kinds += ["bmc", "address"]
        if any(owners.get(mark) == name for mark in old.of(*kinds)):
            staying.add(name)
        elif old.absent and old.of("mac", "bmc"):
            moves[name] = ""
    taken = set(staying)
    for name in sorted(before.keys() - staying, key=lambda name: (before[name].absent, name)):
        old = before[name]
        proof = old.of("mac") if old.absent else old.of("mac") or old.of("bmc") or old.of("address")
        if found := {owners[mark] for mark in proof if mark in owners} - taken:
            moves[name] = min(found)
            taken.add(moves[name])
    return {name: "" for name in moves.values() if name in before} | moves
