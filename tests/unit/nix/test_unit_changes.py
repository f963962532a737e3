import subprocess

from plasmatui.model.consequences import Reboot
from plasmatui.model.operation import UpdateOrder
from plasmatui.nix import unit_changes
from plasmatui.operations.update.consequences import configuration_warnings, reboot_warnings

ACTIVE = ("same", "changed", "dropin", "gone", "reloads", "stays", "getty@tty1", "transient", r"a\x2db")


def system(path, units):
    for name, text in units.items():
        file = path / "etc/systemd/system" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
    return str(path)


def test_only_running_services_whose_files_differ_are_named(tmp_path):
    names = ("same", "changed", "dropin", "gone", "reloads", "stays", "getty@", "idle", r"a\x2db")
    old = {f"{name}.service": "1" for name in names}
    new = old | {f"{name}.service": "2" for name in ("changed", "getty@", "idle", r"a\x2db")}
    new |= {"dropin.service.d/overrides.conf": "2", "reloads.service": "X-ReloadIfChanged=true\n"}
    new |= {"stays.service": "X-RestartIfChanged=false\n"}
    del new["gone.service"]
    running = system(tmp_path / "old", old)
    script = unit_changes.READ_RUNNING_UNITS_ARGV[2].partition(";")[0].replace("/run/current-system", running)
    digests = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=False).stdout
    listed = "".join(f"{name}.service loaded active running A service\n" for name in ACTIVE)
    output = digests.replace(running, "/run/current-system") + listed
    assert unit_changes.unit_changes(output, unit_changes.read_unit_files(system(tmp_path / "new", new))) == {
        "restart": [r"a\x2db.service", "changed.service", "dropin.service", "getty@tty1.service"],
        "stop": ["gone.service"],
        "reload": ["reloads.service"],
    }


def test_reboot_warns_of_volatile_keys_and_of_disks_that_nothing_unlocks():
    luks = "boot.initrd.luks.devices.*."
    keys, passphrase = reboot_warnings(
        {
            "deployment.keys.*.destDir": {"token": "/run/keys", "kept": "/var/lib/keys"},
            f"{luks}device": {"root": "/dev/a", "data": "/dev/b", "tpm": "/dev/c"},
            f"{luks}keyFile": {"root": None, "data": "/key"},
            f"{luks}crypttabExtraOpts": {"tpm": ["tpm2-device=auto"]},
        }
    )
    assert "deployment.keys (token)" in keys
    assert passphrase.endswith("passphrase of root")
    assert reboot_warnings({"deployment.keys.*.destDir": None}) == []


def test_update_warns_of_a_node_that_upgrades_itself():
    def found(enabled):
        return configuration_warnings(UpdateOrder(), {"system.autoUpgrade.enable": enabled}, Reboot.NO, 22)

    assert (found(False), found(None)) == ((), ())
    assert "system.autoUpgrade is on" in found(True)[0]
