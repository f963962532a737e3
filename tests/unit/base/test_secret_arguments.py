"""A user's command may print its arguments, but not the secrets among them."""

import shlex

import pytest

from plasmatui.base.process import run_and_describe_failure
from plasmatui.base.secret_arguments import mask_secret_arguments


@pytest.mark.parametrize(
    "command",
    [
        "ipmitool -U admin -P hunter2",
        "ipmitool -Phunter2",
        "fence_apc --password=hunter2",
        'tool --api-token "hunter2 isn\'t it"',
        "env BMC_PASSWORD=hunter2 tool",
        "curl -u admin:hunter2 http://pdu",
        "curl -H 'Authorization: Bearer hunter2'",
        "curl -H 'X-Api-Key: hunter2'",
        "curl https://chat.example.org/hooks/hunter2abcdefghijk",
        """curl -d '{"password": "hunter2"}' """,
        """sh -c "snmpset -A 'hunter2' pdu" """,
        "tool Zk3hunter2Tn8",
    ],
)
@pytest.mark.parametrize("printed", [shlex.join, " ".join, str])
def test_secret_argument_is_masked_in_the_output(command, printed):
    argv = shlex.split(command)
    assert "hunter2" not in mask_secret_arguments(printed(argv), argv)


@pytest.mark.parametrize(
    "command",
    [
        "ssh -p 2222 admin@pdu1.example.org outlet node01 off",
        "tool --password-file /etc/pdu/password",
        "sh -c 'mkdir -p /srv/data; echo the disk is full'",
        "curl -u admin https://chat.example.org/api/v2/maintenance-windows",
    ],
)
def test_ordinary_arguments_stay(command):
    assert mask_secret_arguments(command, shlex.split(command)) == command


async def test_failure_of_a_hook_is_described_without_its_password():
    why = await run_and_describe_failure(("sh", "-c", 'echo "usage: $*"; exit 2', "sh", "-P", "hunter2"), timeout=60)
    assert why.endswith("status 2: usage: -P ********")
