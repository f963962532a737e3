"""Checks that BMC, address and name of each node are one machine."""

from __future__ import annotations

from plasmatui.checks.context import Context
from plasmatui.checks.result import FAILED, OK, Found, skipped, together

_UNCONFIRMED = "no node has a BMC and a running system that both report a UUID or serial number"


async def one_machine(context: Context) -> Found:
    verdicts = await context.identities() if context.identities is not None else {}
    found = {
        node: Found(FAILED, each[0].text, f"correct the inventory; if it is right: plasmatui accept {node}")
        if each
        else skipped(_UNCONFIRMED)
        if each is None
        else Found(OK)
        for node, each in verdicts.items()
    }
    return together(found, f"BMC and system agree on {{}} of {len(found)} nodes", _UNCONFIRMED)
