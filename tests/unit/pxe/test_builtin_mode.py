"""The built-in server never gives out addresses beside another DHCP server unless the inventory says so."""

from __future__ import annotations

from ipaddress import IPv4Address, IPv4Interface

import pytest

from plasmatui.base.cards import Card
from plasmatui.pxe.builtin.status import Mode
from plasmatui.pxe.builtin.supervisor import FaultError, choose_mode
from plasmatui.pxe.builtin.survey import Survey
from plasmatui.pxe.preflight.dhcp import Offer

CARD = Card("eth0", IPv4Interface("192.0.2.2/24"))
ALONE = Survey(CARD, ())
ROUTER = Survey(CARD, (Offer(IPv4Address("192.0.2.1"), IPv4Address("192.0.2.50"), IPv4Address(0), ""),))


@pytest.mark.parametrize(
    ("proxy", "kept", "found", "mode", "warnings"),
    [
        (None, None, ALONE, Mode.DHCP, []),
        (None, None, ROUTER, Mode.PROXY, []),
        (None, Mode.PROXY, ALONE, Mode.PROXY, ["boot-servers-no-router"]),
        (False, None, ROUTER, Mode.DHCP, ["boot-servers-second-dhcp"]),
        (True, Mode.DHCP, ROUTER, Mode.PROXY, []),
    ],
)
def test_the_mode_follows_the_inventory_then_the_last_start_then_the_network(proxy, kept, found, mode, warnings):
    chosen, faults = choose_mode(proxy, kept, found)
    assert (chosen, [fault.id for fault in faults]) == (mode, warnings)


def test_a_dhcp_server_that_has_appeared_since_stops_ours():
    with pytest.raises(FaultError) as raised:
        choose_mode(None, Mode.DHCP, ROUTER)
    assert raised.value.fault.id == "boot-servers-second-dhcp"
