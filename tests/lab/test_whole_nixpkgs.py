"""Everything that plasmatui writes in Nix, evaluated with a whole nixpkgs. Warnings are errors. Nothing is built.

It runs on request, with nix 2.18 or newer in PATH, and takes about four minutes. It downloads nothing:

    PLASMATUI_NIXPKGS=~/nixpkgs PLASMATUI_DISKO=~/disko pytest tests/lab/test_whole_nixpkgs.py
"""

import json
import os
import re
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from plasmatui.inventory.catalogue import DISK_LAYOUTS, SERVICES
from plasmatui.inventory.loader import load
from plasmatui.nix.configuration import configuration_argv, parse_configuration
from plasmatui.nix.flake import Location
from plasmatui.pxe.render.node_configs import IMAGES
from plasmatui.pxe.render.output import Request, render
from plasmatui.pxe.render.site import make_site
from tests.lab.test_pxe_nix import inventory, put
from tests.support.pxe_clients import INVENTORY

pytestmark = [
    pytest.mark.lab,
    pytest.mark.timeout(900),
    pytest.mark.skipif("PLASMATUI_NIXPKGS" not in os.environ, reason="on request: PLASMATUI_NIXPKGS is not set"),
]

ROOT = Path(__file__).parents[2]
EXAMPLES = {
    f"{page.name}-{index}": text
    for page in (ROOT / "README.md", *sorted((ROOT / "docs").glob("*.md")))
    for index, text in enumerate(re.findall(r"^```nix\n(.*?)^```", page.read_text(), re.MULTILINE | re.DOTALL))
}
OTHER_SERVICES = """\
services:
  etcd: {kind: etcd, port: 12379, raft_port: 12380}
  consul: {kind: consul}
  nginx: {kind: http, port: 80, tls: false}
  redis: {port: 6379}
  tor: {port: 9050}
"""
EVERY_SERVICE = ["kubernetes", "ceph", "slurm", "etcd", "consul", "nginx", "redis", "tor", "chainfire", "iam"]

# The flakes are called as functions, since nix would copy each input to the store.
PRELUDE = """
{ nixpkgsPath, diskoPath, root }:
let
  call = path: inputs: let
    self = { outPath = path; } // (import (path + "/flake.nix")).outputs (inputs // { inherit self; });
  in self;
  nixpkgs = call nixpkgsPath { };
  disko = call diskoPath { inherit nixpkgs; };
  plasmatui = call (/. + root) { inherit nixpkgs; };
  rendered = (call ./flake { inherit nixpkgs disko; }).nixosConfigurations;
  inputs = { inherit plasmatui; };
  host = module: nixpkgs.lib.nixosSystem { system = "x86_64-linux"; modules = [ module {
    boot.loader.systemd-boot.enable = true;
    fileSystems."/" = { device = "/dev/sda2"; fsType = "ext4"; };
    users.users.alice.isNormalUser = true;
    system.stateVersion = "25.11";
  } ]; };
  system = each: each.config.system.build.toplevel.drvPath;
in
"""


@pytest.fixture
def evaluate(tmp_path):
    checkouts = {name: os.environ.get(f"PLASMATUI_{name.upper()}") for name in ("nixpkgs", "disko")}
    assert all(checkouts.values()), "set PLASMATUI_DISKO to a checkout of disko"
    paths = [word for name, path in checkouts.items() for word in ("--argstr", f"{name}Path", os.path.abspath(path))]

    def evaluate(expression):
        (tmp_path / "wanted.nix").write_text(PRELUDE + expression)
        argv = ["nix-instantiate", "--store", "dummy://", "--eval", "--strict", "--json", "wanted.nix", *paths]
        done = subprocess.run([*argv, "--argstr", "root", ROOT], cwd=tmp_path, capture_output=True, text=True)
        assert (done.returncode, re.findall("(?i)^.*(?:warning|trace):.*", done.stderr, re.MULTILINE)) == (0, []), (
            done.stderr
        )
        return json.loads(done.stdout)

    return evaluate


def rendered(tmp_path, text):
    (put(tmp_path, text) / "authorized_keys").write_text("ssh-ed25519 AAAA test\n")


def test_package(evaluate):
    assert "-plasmatui-" in evaluate("plasmatui.packages.x86_64-linux.default.drvPath")


@pytest.mark.parametrize("name", EXAMPLES)
def test_example_of_the_manual(evaluate, name):
    assert "-nixos-system-" in evaluate(f"system (host ({EXAMPLES[name]}))")


def test_module_with_the_built_in_boot_servers(evaluate):
    settings = 'services.plasmatui = { enable = true; bootService = { enable = true; interface = "eth0"; }; };'
    found = evaluate(f"""let it = host {{ imports = [ plasmatui.nixosModules.default ]; {settings} }};
        in {{ drv = system it; inherit (it.config.systemd.services.plasmatui-serve) environment; }}""")
    assert "-dnsmasq-" in found["environment"]["PATH"]
    assert "-ipxe-" in found["environment"]["PLASMATUI_IPXE"]


@pytest.mark.parametrize(
    ("dhcp", "tftp"), [("kea", "atftpd"), ("dhcpd", "tftpd-hpa"), ("dnsmasq", "dnsmasq"), ("dnsmasq-proxy", "dnsmasq")]
)
def test_rendered_pxe_server(evaluate, tmp_path, dhcp, tftp):
    keys = f"  interface: eth0\n  boot_service: 127.0.0.1:8082\n  tftp: {{engine: {tftp}}}\n"
    (tmp_path / "inventory.yaml").write_text(INVENTORY.replace("  interface: eth0\n", keys))
    found = load(tmp_path / "inventory.yaml")
    (module,) = render(Request(found, replace(make_site(found), dhcp=dhcp)), ["nixos"])
    (tmp_path / "server.nix").write_text(module.text)
    assert "-nixos-system-" in evaluate("system (host ./server.nix)")


@pytest.mark.parametrize("layout", DISK_LAYOUTS)
def test_rendered_node_with_services_of_every_kind(evaluate, tmp_path, layout):
    text = inventory(OTHER_SERVICES).replace("{disk_layout:", f"{{services: {EVERY_SERVICE}, disk_layout:")
    rendered(tmp_path, text)
    query = configuration_argv("nix", Location("", ()), EVERY_SERVICE)[-1]
    found = evaluate(f"""let it = rendered.{layout}; in {{
        drv = system it; script = it.config.system.build.diskoScript.drvPath; read = ({query}) it.config;
        enabled = with it.config.services; [ etcd.enable consul.enable nginx.enable ceph.enable tor.enable ];
    }}""")
    assert f"-nixos-system-{layout}-" in found["drv"]
    assert not any(found["enabled"])
    assert parse_configuration(json.dumps(found["read"]).encode()).loader == "grub"


@pytest.mark.parametrize("profile", [*IMAGES, "p-single"])
def test_rendered_image(evaluate, tmp_path, profile):
    """The last one is for arm64."""
    text = inventory().replace("p-single: {", "p-single: {arch: arm64, ")
    for own, name in zip(("p-lvm", "p-luks", "p-zfs"), IMAGES, strict=False):
        text = text.replace(own, name)
    rendered(tmp_path, text)
    parts = "[ toplevel netbootRamdisk netbootIpxeScript ]"
    found = evaluate(f'with rendered."netboot-{profile}".config.system.build; map (each: each.drvPath) {parts}')
    assert "-nixos-system-" in found[0]


def test_nixos_has_no_module_with_the_name_of_a_service_of_the_platform(evaluate):
    """Their options are written and read wherever a module of that name exists."""
    assert not set(SERVICES) & set(evaluate("builtins.attrNames (host { }).options.services"))
