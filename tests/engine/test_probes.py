"""Which output of the change probe leads to a reading."""

import asyncio
import os
import subprocess
from types import SimpleNamespace

import pytest

from plasmatui.checks.change_probe import Snapshot, probe_argv
from plasmatui.engine.health.probes import Probes

ROOT = "21 1 8:2 / / rw - ext4 /dev/sda2 rw"
DATA = "22 21 9:1 / /srv rw - xfs /dev/md1 rw"
AUTOMOUNT = "23 21 0:40 / /efi rw - autofs systemd-1 rw"
POOL = "/proc/spl/kstat/zfs/tank/state"


def mounts(*lines):
    return "".join(f"/proc/self/mountinfo:{line}\n" for line in (ROOT, *lines)) + "kernel"


def unit(name, state):
    return f"{name} loaded {state} {state} A unit\nunits"


@pytest.mark.parametrize(
    ("before", "after", "changed"),
    [
        (mounts(DATA), mounts(), {"mounts"}),
        (mounts(DATA), mounts(DATA.replace("md1 rw", "md1 ro")), {"mounts"}),
        (mounts(), mounts("30 21 0:50 / /var/lib/docker/zfs/graph/a rw - zfs tank/a rw"), set()),
        (mounts(), mounts("30 21 0:50 / /home rw - nfs4 server:/home rw"), set()),
        (mounts(AUTOMOUNT), mounts(AUTOMOUNT, "30 23 8:1 / /efi rw - vfat /dev/sda1 rw"), set()),
        ("/proc/mdstat: 9 blocks [2/2] [UU]\nkernel", "/proc/mdstat: 9 blocks [2/1] [U_]\nkernel", {"disks"}),
        ("/proc/mdstat: resync=DELAYED\nkernel", "/proc/mdstat: [=>..] resync = 5.0%\nkernel", set()),
        (f"{POOL}:ONLINE\nkernel", f"{POOL}:DEGRADED\nkernel", {"disks"}),
        ("1000 500 0 0 /a b\nspace", "1000 20 0 0 /a b\nspace", set()),
        ("1000 20 0 0 /a b\nspace", "1000 19 0 0 /a b\nspace", {"space"}),
        ("1000 500 100 50 /\nspace", "1000 500 100 0 /\nspace", {"space"}),
        ("\nunits", unit("a.service", "failed"), {"a.service"}),
        ("\nunits", unit("a.service", "activating"), set()),
        (unit("a.service", "failed"), unit("a.service", "activating"), set()),
        (unit("a.service", "failed"), "\nunits", {"a.service"}),
        ("\nunits", unit("ignored.service", "failed"), set()),
        ("\nunits", unit("session-4.scope", "failed"), set()),
    ],
)
def test_only_changes_that_may_decide_a_finding_count(before, after, changed):
    snapshot = Snapshot()
    assert snapshot.update(before.encode(), ["ignored"]) == set()
    assert snapshot.update(after.encode(), ["ignored"]) == changed


def test_real_grep_keeps_disks_and_arrays_and_drops_the_noise():
    kept = [ROOT, DATA, AUTOMOUNT, "md0 : active raid1 sdb[1](F) sda[0]", "  9 blocks [2/1] [U_]", "DEGRADED", "1700"]
    noise = [
        "30 21 0:50 / /run/user/1000 rw - tmpfs tmpfs rw",
        "31 21 0:51 / /data/docker/a/merged rw - overlay overlay rw",
        "      [>....]  recovery =  1.0% (1/9) finish=9.0min speed=9K/sec",
        "0",
    ]
    pattern = probe_argv(5, ())[-1]
    output = subprocess.check_output(["grep", "-avE", pattern], input="\n".join(kept + noise), text=True)
    assert output.splitlines() == kept


class Node:
    node = "n1"

    async def run_in_background(self, argv, output):
        self.print = lambda section: output(f"{section}\0".encode(), False)
        await asyncio.Event().wait()


@pytest.mark.simulated_time
@pytest.mark.parametrize(("name", "most_readings"), [("a.service", 30), ("a@{}.service", 30), ("a{}.service", 80)])
async def test_hour_of_flapping_causes_few_readings(name, most_readings):
    probes = Probes(lambda: SimpleNamespace(nodes=["n1"], policy=SimpleNamespace(ignore_units=())))
    probes.start(node := Node(), ())
    readings = 0
    for number in range(720):
        await asyncio.sleep(5)
        node.print(unit(name.format(number), "failed") if number % 2 else "\nunits")
        readings += probes.take_change("n1")
    assert 20 <= readings <= most_readings
    await asyncio.sleep(60)
    node.print(mounts(DATA))
    node.print(mounts())
    assert probes.take_change("n1")
    probes.close()


@pytest.mark.parametrize("shell", ["sh", "bash"])
def test_real_script_prints_only_changes_and_ends_with_its_input(tmp_path, shell):
    """The stand-in for systemctl has an error in the second round, and shows a recovery in the fourth."""
    systemctl = tmp_path / "systemctl"
    systemctl.write_text(
        '#!/bin/sh\nprintf x >>"$0.n"\ncase $(cat "$0.n") in x|xxx) echo a.service loaded failed;; xx) exit 1;; esac\n'
    )
    systemctl.chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    argv = (shell, *probe_argv(0.01, ["/missing", "/proc"])[1:])
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment) as probe:
        output = b""
        while b"\0\nunits\0" not in output:
            output += probe.stdout.read1()
            assert probe.poll() is None
        probe.communicate()
    assert (tmp_path / "systemctl.n").read_text().startswith("xxxx")
    sections = [each for each in output.split(b"\0")[:-1] if not each.endswith(b"kernel")]
    assert sections == [b"a.service loaded failed\nunits", b"0 0 0 0 /proc\nspace", b"\nunits"]
