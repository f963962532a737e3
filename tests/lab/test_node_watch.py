"""The watch on a node with real systemd, sshd and file systems."""

import os
import time

from tests.lab.node.marks import REAL_NODE
from tests.support.watched import headlines

pytestmark = REAL_NODE


def test_a_healthy_node_and_its_update_send_nothing(container):
    """Real faults at the end show that the hook was listening. PLASMATUI_LAB_QUIET adds so many seconds before them."""
    lab = container.lab
    inbox = lab.directory / "inbox"
    lab.inventory.write_text(f"{lab.inventory.read_text()}\nhooks: {{notify: [tee, -a, '{inbox}']}}\n")
    assert container.plasmatui("engine", "start") == container.plasmatui("engine", "reload") == 0

    def read():
        return container.json("health", "node01", "--systems")["nodes"]["node01"]

    system = read()["system"]
    assert (system["problem"], system["unreadable"], system["file_systems"]) == ("", [], [])
    assert system["usage"]["disks"]
    lab.next_system()
    assert container.update() == 0
    assert read()["verdict"] in ("well", "warning")  # the test's host may be busy
    time.sleep(float(os.environ.get("PLASMATUI_LAB_QUIET", 0)))
    container.ssh("systemd-run --unit=db-backup false")
    assert "unit-warning" in [fault["finding"] for fault in read()["faults"]]
    lab.wait_for(lambda: inbox.exists() and inbox.read_text(), "a message")
    assert "db-backup.service has failed" in inbox.read_text()
    container.ssh("mount -t tmpfs -o size=64k full /var/lib; ! cat /dev/zero >/var/lib/data")
    assert "disk-full" in [fault["finding"] for fault in read()["faults"]]
    lab.wait_for(lambda: "disk-full" in inbox.read_text(), "a second message")
    assert headlines([inbox.read_text()]) == [["PROBLEM node01: unit-failed", "PROBLEM node01: disk-full"]]
