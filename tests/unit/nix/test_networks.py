"""Which cards a configuration sets up. In doubt it may, since a guess never refuses."""

import contextlib
import json
import subprocess

import msgspec
import pytest

from plasmatui.model.node import Node
from plasmatui.nix.configuration import Configuration
from plasmatui.nix.configured_nics import APPLY, CardMatch, Networks
from plasmatui.nix.disks.layout import Layout
from plasmatui.nix.hardware import parse_hardware
from plasmatui.operations.install.reachable_nic import check_card
from plasmatui.operations.runner.errors import NodeFailedError

A, B, C = (f"52:54:00:00:00:0{letter}" for letter in "abc")
HARDWARE = parse_hardware(
    f"card eno1 {A} 0 igb\nnames eno1\ncard eno2 {B} 1 igb\nnames eno2 enp3s0f1\ncard eno3 {C} 1 igb\nlogin eno2\n"
)


@pytest.mark.parametrize(
    ("networks", "production_ip", "refused"),
    [
        (None, "", False),
        (Networks(), "", True),
        (Networks((CardMatch((A,)),)), "", True),
        (Networks((CardMatch((A,)), CardMatch((B.upper(),)))), "", False),
        (Networks((CardMatch(),)), "", False),
        (Networks((CardMatch(names=("eno1",)),)), "", True),
        (Networks((CardMatch(names=("en*",)),)), "", False),
        (Networks((CardMatch(names=("enp3s0f1",)),)), "", False),
        (Networks((CardMatch(names=("!lo",)),)), "", False),
        (Networks((CardMatch(names=("lan",)),), renames=True), "", False),
        (Networks((CardMatch((C,)),)), "", True),
        (Networks((CardMatch((C,)),)), "10.0.200.5", False),
        (Networks((CardMatch((A,)),)), "10.0.200.5", True),  # that card has no link
    ],
)
def test_system_that_would_not_set_up_the_card_of_the_login_is_refused(networks, production_ip, refused):
    with pytest.raises(NodeFailedError, match=f"eno2 .{B}") if refused else contextlib.nullcontext():
        check_card(Node("n1", production_ip=production_ip), Configuration(Layout(), networks=networks), HARDWARE)


def test_login_through_an_unknown_interface_is_not_refused():
    hardware = msgspec.structs.replace(HARDWARE, login="bond0")
    assert check_card(Node("n1"), Configuration(Layout(), networks=Networks()), hardware) is None


@pytest.mark.needs("nix-instantiate")
def test_configuration_without_the_options_of_nixos_is_unknown():
    argv = ["nix-instantiate", "--store", "dummy://", "--eval", "--strict", "--json", "-E"]
    assert json.loads(subprocess.check_output([*argv, f"let b = builtins; in {APPLY} {{ }}"])) is None
