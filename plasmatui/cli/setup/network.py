"""The question of `plasmatui setup` on a host whose network is not the one that the flake has recorded."""

from __future__ import annotations

from plasmatui.cli.failure import FAILED, Failure
from plasmatui.cli.output import note
from plasmatui.cli.setup.questions import Questions
from plasmatui.flake.boot_network import differences, record_present_network
from plasmatui.flake.generated import is_generated, place_of
from plasmatui.inventory.inventory import Inventory


def offer_network(inventory: Inventory, questions: Questions) -> None:
    """Show the difference, and let a person give the nodes this host's network. `--yes` changes no node."""
    flake = place_of(inventory)
    if not is_generated(inventory) or not (lines := differences(inventory, flake)):
        return
    note("\n  ".join(("This host's network differs from the one that the nodes are configured for:", *lines)))
    if questions.interactive and questions.confirm(
        "Give the nodes this host's values at their next update?", default=False
    ):
        try:
            record_present_network(inventory, flake)
        except OSError as error:
            raise Failure(FAILED, f"the network was not recorded: {error}") from None
    else:
        note("The nodes keep their values. The inventory's networks.provisioning, pxe.server and pxe.proxy set others.")
