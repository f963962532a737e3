"""The engine never stops or wipes the machine that it runs on: nobody would be left to finish the order."""

from __future__ import annotations

from plasmatui.model.operation import RollbackOrder, UpdateOrder
from plasmatui.model.step import Effect, Step


def ends_system(step: Step) -> bool:
    """Whether a step reboots a machine, switches it off, or wipes it."""
    return step.effect in (Effect.STOPS_MACHINE, Effect.DESTROYS)


def own_host_refusal(node: str, order: object, *, reboot: bool = True) -> str:
    """Return why the engine's host is left out, and what to do. `reboot`: the order needs no more than a reboot."""
    if not reboot:
        way = "To do that, give the order on another host."
    else:
        update = f"Run `plasmatui update {node} --reboot never`. Then reboot"
        back = "Roll it back without --reboot. Then reboot"
        first = update if isinstance(order, UpdateOrder) else back if isinstance(order, RollbackOrder) else "Reboot"
        way = f"{first} it last, by hand: `plasmatui drain {node}`, `systemctl reboot`, `plasmatui undrain {node}`."
    return f"it is the engine's own host, which the engine never reboots, switches off or wipes. {way}"
