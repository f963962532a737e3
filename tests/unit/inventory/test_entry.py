"""A node's entry is one value: whatever is changed in it is noticed, and can be put back."""

import dataclasses

import pytest

from plasmatui.inventory.inventory import NODE_TABLES, Inventory
from plasmatui.inventory.loader import load
from plasmatui.inventory.sections.nodes import NODE_KEYS
from plasmatui.operations.runner.contract import _entry

HEAD = """version: 1
cluster: {name: lab}
bmc_defaults: {username: admin, password: {env: PATH}}
networks: {storage: {cidr: 10.9.0.0/24, vlan: 9}}
profiles: {one: {services: [iam]}, two: {}}
nodes:
  other: {bmc: 127.0.0.12}
"""
MACS = "['52:54:00:00:00:01', '52:54:00:00:00:03']"
OWN = {"profile": "one", "bmc": "127.0.0.11", "mac": MACS, "disks": "[/dev/disk/by-id/a]"}
PROGRAMS = {"bmc": None, "power": "{status: [a], 'on': [b], 'off': [c]}"}
CHANGES = {
    "profile": "two",
    "mac": "'52:54:00:00:00:02'",
    "bond": "{mode: active-backup}",
    "vlans": "{storage: 10.9.0.5}",
    "bmc": "127.0.0.99",
    "firmware": "bios",
    "console": "none",
    "power": "{status: [a], 'on': [b], 'off': [d]}",
    "provisioning_ip": "10.0.0.5",
    "production_ip": "10.1.0.5",
    "ssh": "{port: 2222}",
    "disks": "[/dev/disk/by-id/b]",
    "data_disks": "{/srv: /dev/disk/by-id/b}",
    "rack": "r9",
    "unit": "9",
    "tags": "[new]",
    "configuration": "another",
    "uuid": "4c4c4544-0042-3510-8052-b4c04f4e3732",
    "serial_port": "ttyS1",
    "boot": "cd",
}
"""Another value for each key of a node. A new key needs a row here."""
HARMLESS = ("rack", "unit", "tags")


@pytest.fixture
def written(tmp_path):
    def write(keys, head=HEAD):
        own = ", ".join(f"{key}: {value}" for key, value in keys.items() if value)
        (tmp_path / "inventory.yaml").write_text(f"{head}  n1: {{{own}}}\n")
        return load(tmp_path / "inventory.yaml")

    return write


@pytest.mark.parametrize("key", NODE_KEYS)
def test_a_changed_key_is_noticed_and_can_be_put_back(written, key):
    own = OWN | (PROGRAMS if key in ("power", "uuid") else {})
    before, after = written(own), written(own | {key: CHANGES[key]})
    assert before.entry("n1") != after.entry("n1")
    assert before.entry("other") == after.entry("other")
    assert (_entry(before, "n1") == _entry(after, "n1")) == (key in HARMLESS), "whether a confirmed plan still holds"
    for new, old in ((after, before), (before, after)):
        assert dataclasses.replace(new.with_entries(old, ["n1"]), warnings=old.warnings) == old


def test_the_profile_and_its_services_belong_to_the_entry(written):
    before = written(OWN)
    for head in (HEAD.replace("[iam]", "[iam], disk_layout: luks"), "services: {iam: {port: 9999}}\n" + HEAD):
        after = written(OWN, head)
        assert after.entry("n1") != before.entry("n1")
        assert after.with_entries(before, ["n1"]).entry("n1") == before.entry("n1")
    assert _entry(written(OWN, HEAD.replace("[iam]", "[iam], disk_layout: luks")), "n1") != _entry(before, "n1")


def test_every_field_of_the_inventory_that_has_a_node_name_as_a_key_is_part_of_the_entry(written):
    loaded = [written(OWN | (PROGRAMS if key in ("power", "uuid") else {}) | {key: CHANGES[key]}) for key in NODE_KEYS]
    tables = ((field.name, getattr(each, field.name)) for each in loaded for field in dataclasses.fields(Inventory))
    assert {name for name, table in tables if isinstance(table, dict) and "n1" in table} == set(NODE_TABLES)
