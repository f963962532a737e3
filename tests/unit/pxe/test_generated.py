"""A flake that was generated beside the inventory follows it, and no other flake is touched."""

import asyncio
from types import SimpleNamespace

from plasmatui.inventory.loader import load
from plasmatui.model.operation import ProvisionOrder
from plasmatui.operations.runner.locking import locked
from plasmatui.pxe.render.generated import REPLACED, generate_again

MAC = "52:54:00:00:00:07"
SITE = """\
version: 1
cluster: {name: lab}
networks: {provisioning: {cidr: 10.0.100.0/24}}
pxe: {server: 10.0.100.10, interface: eth0}
tools: ./none
flake: ./flake
nodes:
  n1: {disks: [/dev/disk/by-id/a]}
"""


def note_of_a_plan(inventory, monkeypatch) -> str:
    monkeypatch.setenv("PATH", "")  # without nix, the flake is not locked
    site = SimpleNamespace(inventory=lambda: load(inventory), latest=None, writing=asyncio.Lock(), progress=None)
    return asyncio.run(locked(ProvisionOrder(), ("n1",), site))[1]


def test_plan_of_an_installation_generates_the_flake_again_and_keeps_the_former_text(tmp_path, monkeypatch):
    inventory, system = tmp_path / "inventory.yaml", tmp_path / "flake/nodes/n1/configuration.nix"
    inventory.write_text(SITE)
    generate_again(load(inventory))
    assert 'Kind = "!*";' in system.read_text()  # without a MAC, every card asks for an address
    system.write_text(edited := system.read_text() + "# edited\n")
    inventory.write_text(SITE.replace("n1: {", f"n1: {{mac: '{MAC}', "))
    assert "generated again: nodes/n1/configuration.nix." in note_of_a_plan(inventory, monkeypatch)
    assert f'PermanentMACAddress = "{MAC}";' in system.read_text()
    assert (tmp_path / REPLACED / "nodes/n1/configuration.nix").read_text() == edited
    assert "generated" not in note_of_a_plan(inventory, monkeypatch)


def test_own_flake_at_the_same_place_is_left_alone(tmp_path, monkeypatch):
    (tmp_path / "inventory.yaml").write_text(SITE)
    (tmp_path / "flake").mkdir()
    (tmp_path / "flake/flake.nix").write_text("{ }")
    assert "generated" not in note_of_a_plan(tmp_path / "inventory.yaml", monkeypatch)
    assert [path.name for path in (tmp_path / "flake").iterdir()] == ["flake.nix"]
