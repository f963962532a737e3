"""Which sources a generated firewall admits, as a function of the inventory."""

from ipaddress import IPv4Address

import pytest

from plasmatui.inventory.loader import load
from plasmatui.inventory.openings import Openings

MANAGEMENT, BOOT, PRODUCTION, VPN = ALL = ("10.0.10.0/24", "10.0.100.0/24", "10.0.200.0/24", "10.9.0.0/24")
SITE = f"""\
version: 1
cluster: {{name: lab}}
networks:
  management: {{cidr: {MANAGEMENT}}}
  provisioning: {{cidr: {BOOT}}}
  production: {{cidr: {PRODUCTION}}}
  vpn: {{cidr: {VPN}, vlan: 9}}
services: {{kv: {{kind: etcd}}, web: {{kind: http, port: 80}}}}
profiles: {{member: {{services: [kv, web]}}, worker: {{services: [web]}}}}
"""
IN_RACK = "production_ip: 10.0.200.11"
RENTED = 'interfaces: [{mac: "52:54:00:00:00:01", addresses: [203.0.113.7/32]}]'
PXE = "pxe: {server: 10.0.100.10}"


@pytest.fixture
def sources(tmp_path):
    def of(port, member=IN_RACK, more="", isolated=True, **options):
        (tmp_path / "site.yaml").write_text(f"{SITE}nodes:\n  n1: {{profile: member, {member}}}\n{more}\n")
        inventory = load(tmp_path / "site.yaml")
        openings = Openings(inventory, isolated=isolated, **options).of(map(inventory.services.get, ("kv", "web")))
        return tuple(str(source) for each in openings if port in each.ports for source in each.sources)

    return of


@pytest.mark.parametrize(
    ("member", "expected"),
    [
        (IN_RACK, (PRODUCTION,)),
        ("provisioning_ip: 10.0.100.51", (BOOT,)),
        (f"{IN_RACK}, provisioning_ip: 10.0.100.51", (PRODUCTION,)),
        ('mac: "52:54:00:00:00:01"', (BOOT,)),
        (f'{IN_RACK}, mac: "52:54:00:00:00:01", vlans: {{vpn: 10.9.0.1}}', (PRODUCTION, "10.9.0.1/32")),
        (f"{RENTED}, ssh: {{address: 203.0.113.7}}", ()),
        (f"{RENTED}, ssh: {{address: '2001:db8::2'}}", ()),
        (f"{RENTED}, ssh: {{address: n1.example.com}}", ()),
        (f"{RENTED}, ssh: {{address: 10.9.0.1}}", ("10.9.0.1/32",)),
        ("provisioning_ip: 10.0.100.51, ssh: {address: 10.0.200.77}", (BOOT, PRODUCTION)),
        (f"{IN_RACK}, ssh: {{address: 10.0.10.77}}", (PRODUCTION, "10.0.10.77/32")),
    ],
)
def test_raft_is_open_to_its_members_inside_the_listed_networks(sources, member, expected):
    assert sources(2380, member) == expected


@pytest.mark.parametrize(
    ("more", "observed", "expected"),
    [
        ("", "", (MANAGEMENT, BOOT, PRODUCTION)),
        ("", "10.9.0.2", (MANAGEMENT, BOOT, PRODUCTION, "10.9.0.2/32")),
        (PXE, "", (PRODUCTION, "10.0.100.10/32")),
        (PXE, "10.0.10.2", (PRODUCTION, "10.0.10.2/32", "10.0.100.10/32")),
        (PXE, "10.0.200.2", (PRODUCTION, "10.0.100.10/32")),
        (PXE, "198.51.100.2", (PRODUCTION, "10.0.100.10/32")),
        (f"{PXE}\nrender: {{management_hosts: [198.51.100.2]}}", "10.0.10.2", (PRODUCTION, "198.51.100.2/32")),
        (f"  w1: {{profile: worker, provisioning_ip: 10.0.100.52}}\n{PXE}", "", (BOOT, PRODUCTION)),
    ],
)
def test_management_hosts_and_other_nodes_change_only_the_clients_of_a_store(sources, more, observed, expected):
    hosts = [IPv4Address(each) for each in observed.split()]
    found = [sources(port, more=more, observed_hosts=hosts) for port in (2379, 2380, 80)]
    assert found == [expected, (PRODUCTION,), ALL]


@pytest.mark.parametrize("port", [2379, 2380, 80])
def test_without_isolation_every_port_is_open_to_the_listed_networks(sources, port):
    assert sources(port, more=PXE, isolated=False) == ALL
