"""Whether a node needs a reboot, from what its programs print, and who may run a command before one."""

import subprocess

import pytest

from plasmatui.model.access import role_of_order
from plasmatui.model.command import Completed
from plasmatui.model.consequences import Reboot
from plasmatui.model.facts import SystemFacts, SystemKind
from plasmatui.model.operation import RebootOrder
from plasmatui.model.order import command_line
from plasmatui.model.words import Role
from plasmatui.operations.update.reboot_need import reboot_need

YES, NO = Completed(0), Completed(2)
OTHER = SystemFacts(0.0, SystemKind.OTHER, "Linux", "")
NEW_KERNEL = "grub\nvmlinuz-6.1.0-9-amd64\nvmlinuz-6.1.0-10-amd64\n"


def answer(facts=OTHER, *, sentinel=NO, needs_restarting=None, debian=NO, hook="", boot="vmlinuz-6.1.0-9-amd64\n"):
    printed = (Completed(0, text.encode()) for text in (hook, "6.1.0-9-amd64\n", boot))
    return reboot_need(facts, (sentinel, needs_restarting or Completed(127), debian, *printed)).answer


@pytest.mark.parametrize(
    ("seen", "expected"),
    [
        ({"sentinel": YES}, Reboot.YES),
        ({}, Reboot.UNKNOWN),
        ({"facts": SystemFacts(0.0, SystemKind.NIXOS, "NixOS", "")}, Reboot.NO),
        ({"facts": SystemFacts(0.0, SystemKind.NIXOS, "NixOS", ""), "sentinel": YES}, Reboot.YES),
        ({"facts": SystemFacts(0.0, SystemKind.NIXOS, "NixOS", "", reboot_needed=True)}, Reboot.YES),
        ({"debian": YES}, Reboot.NO),
        ({"debian": YES, "boot": ""}, Reboot.NO),
        ({"debian": YES, "boot": NEW_KERNEL}, Reboot.UNKNOWN),
        ({"debian": YES, "boot": NEW_KERNEL, "hook": "/etc/kernel/postinst.d/unattended-upgrades\n"}, Reboot.NO),
        ({"needs_restarting": Completed(0)}, Reboot.NO),
        ({"needs_restarting": Completed(1)}, Reboot.UNKNOWN),
        ({"needs_restarting": Completed(1, b"Reboot is suggested to ensure that")}, Reboot.YES),
        ({"needs_restarting": Completed(1, b"Reboot is probably not necessary.")}, Reboot.UNKNOWN),
        ({"needs_restarting": Completed(1, b"Reboot is required to fully utilize", b"a warning")}, Reboot.YES),
        ({"needs_restarting": Completed(1, b"", b"Error: rpmdb open failed")}, Reboot.UNKNOWN),
        ({"needs_restarting": Completed(2)}, Reboot.UNKNOWN),
    ],
)
def test_answer(seen, expected):
    assert answer(**seen) is expected


def test_a_command_needs_an_admin():
    assert role_of_order(RebootOrder(if_needed=True)) is Role.OPERATOR
    assert role_of_order(RebootOrder(run="true")) is Role.ADMIN


def test_the_plan_hides_no_part_of_a_command():
    assert RebootOrder(run="true\nrm x\x1b[2K\u202e").danger().endswith(r"true\nrm x\x1b[2K\u202e")


@pytest.mark.needs("bash")
@pytest.mark.parametrize("command", ["echo '$HOME' `id`", "a \\n 'b'\n\t$c\u202e1"])
def test_the_command_line_of_a_plan_is_one_line_that_gives_the_same_command(command):
    line = command_line(RebootOrder(run=command), "node01")
    printed = subprocess.check_output(["bash", "-c", f'reboot() {{ printf %s "$3"; }}; {line}'])
    assert (line.isprintable(), printed.decode()) == (True, command)
