"""The management host reaches a real etcd through the generated rules in real nftables, wherever that host is."""

import contextlib
import shutil

import pytest

from tests.lab.clusters import routed
from tests.lab.clusters.rack import Operator, address, marks, rack_of, until
from tests.lab.clusters.routed import BMC, CLIENT, HOST, connects, generated_rules, load_rules, move_host
from tests.lab.clusters.servers import Etcd

pytestmark = marks("etcd", "etcdctl", "curl")

MEMBERS = ("n1", "n2", "n3")
MOVED = "10.0.10.3"
STATUS = {"kind": "http", "port": 2381, "tls": False, "unit": "none"}
PROFILES = {"control": {"voter": True, "services": ["kv", "status"]}}


@pytest.fixture(scope="module")
def cluster():
    with rack_of(4) as rack:
        routed.add_router(rack)
        yield Etcd(rack, list(rack)[:3])


@pytest.fixture
def etcd(cluster):
    move_host(cluster.rack, HOST)
    shutil.rmtree(cluster.rack.dir / "flake", ignore_errors=True)
    for machine in cluster.machines:
        machine.cut()
    cluster.wait()
    return cluster


def operator(etcd, entry, **more):
    plasmatui = Operator(etcd.rack, {}, services={"kv": etcd.service, "status": STATUS}, profiles=PROFILES, **more)
    plasmatui.write(nodes={name: {"profile": "control", "disks": ["/dev/sda"], **entry(name)} for name in MEMBERS})
    return plasmatui


def generate(plasmatui):
    plasmatui.write(flake=None)
    output = plasmatui.ok("setup --installer none flake -y")
    plasmatui.write(flake="./flake")
    return output


@contextlib.contextmanager
def routed_site(etcd):
    site = {"networks": routed.NETWORKS, "pxe": {"server": "10.0.100.10"}}
    with operator(etcd, lambda name: {"production_ip": address(name)}, **site) as plasmatui:
        assert "firewall" not in generate(plasmatui)
        for name in MEMBERS:
            load_rules(etcd.rack, name, generated_rules(etcd.rack, name))
        yield plasmatui


def wait_until_healthy(plasmatui):
    def is_healthy():
        health = plasmatui("health")
        return health.code == 0 and "3/3 voters" in health.text and "unknown" not in health.text

    until(is_healthy, "all services to answer", 40)


def test_host_in_its_own_vlan_is_admitted_but_its_neighbours_are_not(etcd):
    with routed_site(etcd) as plasmatui:
        assert [connects(etcd.rack, 2379, source) for source in ("", BMC, CLIENT)] == [True, False, False]
        assert (connects(etcd.rack, 2380), connects(etcd.rack, 2381, CLIENT)) == (False, True)
        assert "management_hosts" not in plasmatui.ok("check")
        wait_until_healthy(plasmatui)
