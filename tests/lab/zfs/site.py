"""The node with ZFS, its data pools, and an engine whose hook appends to a file."""

import re

from plasmatui.inventory.loader import load
from tests.lab.node.node import SSH
from tests.lab.zfs.bays import Bays
from tests.lab.zfs.disks import by_id, disk_name
from tests.support.fakes.watched import headlines

DATA_DISKS = ("TANK0", "TANK1", "VAULT")
DATA_DISK_SIZE = 400 << 20
KEY = "/root/secret.key"
SETTLE = "300"
"""The product's default. A healthy node does not use it up."""

# udev reads a partition table again after each write. On an emulated processor that comes so late that the partitions
# vanish while zpool opens them.
_NO_SECOND_READING = """
echo 'ENV{ID_SERIAL}=="*_TANK*|*_VAULT", OPTIONS:="nowatch"' >/etc/udev/rules.d/70-lab.rules; udevadm control --reload
"""
# tank is in fstab. vault has one disk, mounts itself, and is imported as by `boot.zfs.extraPools`.
_CREATE_POOLS = f"""
udevadm wait {" ".join(map(by_id, DATA_DISKS))}
zpool create -m none tank mirror {by_id("TANK0")} {by_id("TANK1")}
zfs create -o mountpoint=legacy tank/data
head -c 32 /dev/urandom >{KEY}
zfs create -o mountpoint=legacy -o encryption=on -o keyformat=raw -o keylocation=file://{KEY} tank/secret
zpool create -m /srv/vault vault {by_id("VAULT")}
"""
_SETTINGS = {
    "dataPools": "tank vault",
    "dataMounts": "tank/data /srv/data zfs nofail 0 0\ntank/secret /srv/secret zfs nofail 0 0",
}
_FILES = tuple(f"{folder}/precious" for folder in ("/var", "/srv/data", "/srv/secret", "/srv/vault"))


class Site:
    def __init__(self, node):
        self.node = node
        self.bays = Bays(node.lab)
        self._inbox = node.lab.directory / "inbox"

    def set_up(self):
        node, inventory = self.node, self.node.lab.inventory
        node.ssh(_NO_SECOND_READING)
        for serial in DATA_DISKS:
            self.bays.insert_blank(serial, DATA_DISK_SIZE)
        node.ssh(_CREATE_POOLS)
        self._inbox.touch()
        inventory.write_text(f"{inventory.read_text()}\nhooks: {{notify: [tee, -a, '{self._inbox}']}}\n")
        assert node.plasmatui("engine", "start") == node.plasmatui("engine", "reload") == 0
        self.next_system()
        assert self.update("--reboot", "always") == 0  # else `recover` would return to a system without the pools
        node.ssh(f"mountpoint /srv/data; mountpoint /srv/secret; echo precious | tee {' '.join(_FILES)}; sync")

    def next_system(self, **settings):
        return self.node.lab.next_system(**_SETTINGS, **settings)

    def operate(self, *words):
        return self.node.order(*words, "--settle", SETTLE)

    def update(self, *options):
        return self.operate("update", "--soak", "1", *options)

    def system_disk(self, position):
        """Return the serial number of the disk that the inventory has at this position."""
        return load(self.node.lab.inventory).nodes["node01"].disks[position].removeprefix(by_id(""))

    def reconnect_system_disk(self, serial, boot):
        self.bays.put_back(serial)
        self.node.ssh(f"""
            udevadm wait {by_id(serial)}-part2 {by_id(serial)}-part3
            zpool online rpool {disk_name(serial)}-part3; zpool wait -t resilver rpool; zpool clear rpool
            mountpoint -q {boot} || mount {boot}; systemctl reset-failed
        """)
        self.wait_for_faults()

    def assert_has_its_data(self):
        assert self.node.ssh(f"cat {' '.join(_FILES)}").split() == ["precious"] * len(_FILES)
        assert self.node.ssh("zpool status -x") == "all pools are healthy"

    def health(self):
        return self.node.json("health", "node01", "--systems")

    def faults(self):
        """The test's host may be busy, so warnings do not count."""
        faults = self.health()["nodes"]["node01"]["faults"]
        return [fault["finding"] for fault in faults if fault["verdict"] != "warning"]

    def wait_for_faults(self, *findings):
        self.node.lab.wait_for(lambda: self.faults() == list(findings), f"the faults {findings}")

    def wait_for_step(self, finding, recipe, count=1):
        """Wait until this is the only finding. Return the next step, which names the recipe."""
        self.wait_for_faults(*[finding] * count)
        step = self.health()["nodes"]["node01"]["next_step"]
        print(step["text"])  # noqa: T201 - shown if the test failed
        assert recipe.lower().replace("'", "").replace(" ", "-") in step["recipe"]
        return step

    def plan(self, operation):
        self.node.plasmatui(operation, "node01", "--plan")
        return " ".join(self.node.output.split())

    def type_lines(self, lines, **placeholders):
        """Type a recipe's lines into a root shell, which has only NixOS's programs. Return their output."""
        script = "\n".join(lines)
        for placeholder, value in placeholders.items():
            script = re.sub(rf"(?<![$\w]){placeholder}\b(?!=)", value, script)
        done = self.node.lab.run(*SSH, script)
        assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
        return done.stdout

    def messages(self):
        return self._inbox.read_text()

    def alerts(self):
        return [line for line in headlines([self.messages()])[0] if line.startswith("PROBLEM")]

    def forget_alerts(self):
        self._inbox.write_text("")
