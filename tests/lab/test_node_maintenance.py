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


def log_of(container, number):
    printed = container.lab.run("plasmatui", "ops", "log", str(number), "node01").stdout
    return [line.partition("  ")[2] for line in printed.splitlines()]


def test_command_finds_what_a_login_finds_and_its_last_lines_are_true(container):
    container.ssh("echo 'NIX_PATH=a=b c' >>/etc/environment; systemctl stop systemd-journald*")
    container.plasmatui("engine", "stop")  # the next engine logs in anew
    seen = "echo $NIX_PATH $HOME $PWD $(umask); grep SigIgn /proc/self/status; echo last >/dev/stderr"
    assert container.order(*REBOOT, f"{seen}; : " + "'" * 7000) == 0
    expected = container.ssh(f"exec 2>&1; {seen}").expandtabs().splitlines()
    assert (expected[0].startswith("a=b c /root"), log_of(container, 1)[:3]) == (True, expected)

    assert container.order(*REBOOT, "seq 200000; printf cause; exit 1") == 1
    assert [line for line in log_of(container, 2) if line.isdigit()] == [str(each) for each in range(1, 200001)]
    assert container.json("ops", "show", "2")["operation"]["nodes"]["node01"]["evidence"][-2:] == ["200000", "cause"]

    flood = "yes | head -c 300000000; du -sk /run/plasmatui-run-*/ | sort -n | tail -n 1; exit 1"
    assert container.order(*REBOOT, flood) == 1
    kilobytes = container.json("ops", "show", "3")["operation"]["nodes"]["node01"]["evidence"][-1].split()[0]
    assert int(kilobytes) < 6000
    assert any(line.endswith("bytes of output are omitted here") for line in log_of(container, 3))


def test_command_has_ended_when_its_children_have(container):
    def question():
        return container.json("ops", "show", "2")["operation"]["nodes"]["node01"]["question"]

    boot = container.boot_id()
    flash = "setsid sh -c 'sleep 5; touch /var/flashed /run/reboot-required' >/dev/null 2>&1 &"
    assert container.order(*REBOOT, f"systemd-run --unit=daemon sleep 900; {flash}") == 0
    assert (container.succeeds("test -e /var/flashed"), container.boot_id() != boot) == (True, True)

    talker = "while echo more; do sleep 1; touch /run/alive; done & echo $! >/run/child"
    assert container.order(*REBOOT, talker, "--run-timeout", "10", "--detach") == 0
    container.lab.wait_for(question, "the question")
    assert f"(PID {container.ssh('cat /run/child')})" in question()
    assert container.plasmatui("ops", "release", "2", "node01", "done") == 0
    assert container.plasmatui("ops", "follow", "2") == 0
    assert container.order(*REBOOT, "rm /run/alive; until test -e /run/alive; do sleep 1; done") == 0
