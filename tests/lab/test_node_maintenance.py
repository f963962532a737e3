"""`reboot --run` and `--if-needed` with real systemd, journald and sshd."""

from tests.lab.node.marks import REAL_NODE

pytestmark = REAL_NODE

REBOOT = ("reboot", "--settle", "10", "--if-needed", "--run")
TEXT = r"""$HOME ${X} %n "quoted" \n ; `id` é"""


def test_command_runs_once_whatever_happens_to_the_engine_and_only_then_the_node_reboots(container):
    lab, boot = container.lab, container.boot_id()
    command = f"""echo once >>/var/runs; printf '%s\\n' '{TEXT}'
        until test -e /run/go; do sleep 0.2; done
        seq 3000; touch /run/reboot-required"""
    assert container.order(*REBOOT, command, "--detach") == 0
    lab.wait_for(lambda: container.succeeds("test -e /var/runs"), "the command")
    engine = container.json("engine", "status")["engine"]["pid"]
    assert lab.run("sh", "-c", f"kill -KILL {engine}").returncode == 0
    assert not container.succeeds("systemctl restart plasmatui-run")  # as needrestart would
    container.ssh("systemctl daemon-reexec; touch /run/go")
    assert container.plasmatui("ops", "follow", "1") == 0
    assert (container.ssh("cat /var/runs"), container.boot_id() != boot) == ("once", True)
    log = lab.run("plasmatui", "ops", "log", "1", "node01").stdout
    lines = [line.partition("  ")[2] for line in log.splitlines()]
    assert TEXT in lines
    assert [line for line in lines if line.isdigit()] == [str(number) for number in range(1, 3001)]

    boot = container.boot_id()
    assert container.order(*REBOOT, "echo no space left >&2; exit 100") == 1
    assert "status 100" in container.output
    assert "no space left" in container.json("nodes")["next_steps"][0]["text"]
    assert container.order(*REBOOT, 'test "$HOME" = /root') == 0
    assert ("not rebooted" in container.output, container.boot_id()) == (True, boot)
    assert container.is_healthy()
