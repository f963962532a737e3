"""On request: OVMF boots from the built-in servers over HTTPS, and with Secure Boot and a key of the site's own."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.lab import boots
from tests.lab.jump.lab import JUMP_HOST
from tests.lab.trusted_boot import LIMIT

pytestmark = [
    pytest.mark.lab,
    pytest.mark.skipif(
        "PLASMATUI_TRUSTED_BOOTS" not in os.environ, reason="on request: PLASMATUI_TRUSTED_BOOTS is not set"
    ),
    pytest.mark.needs("qemu-system-x86_64", "ipmi_sim", "dnsmasq", "dropbear", "sbsign", "openssl"),
    pytest.mark.timeout(LIMIT + 400),
]


def boot(case, work):
    """Return the exit code of `boot --netboot rescue`, and all that was printed."""
    assert not boots.missing()
    # Debian 12's iPXE has no HTTPS. The lab's jump host has Debian 13's package.
    package = max(JUMP_HOST.parent.glob("jump-*/root/var/cache/apt/archives/ipxe_*.deb"))
    namespaces = ("unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc")
    done = subprocess.run(
        [*namespaces, sys.executable, "-m", "tests.lab.trusted_boot", case, work, package],
        env={**os.environ, "XDG_STATE_HOME": str(work / "state")},
        cwd=Path(__file__).parents[2],
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stderr
    result = json.loads((work / "result.json").read_text())
    printed = "".join((work / name).read_text() for name in ("boot.out", "timeline.out", "serve.err"))
    return result["code"], printed + result["console"]


def test_a_machine_that_has_the_ca_boots_over_https(tmp_path):
    code, printed = boot("https", tmp_path)
    assert code == 0, printed
    for file in ("bzImage", "initrd"):
        assert re.search(rf"https://10\.0\.100\.10:8443/boot/versions/rescue\.\S+/{file}", printed)


def test_a_machine_without_the_ca_is_told_why_it_stops(tmp_path):
    code, printed = boot("https-without-ca", tmp_path)
    assert code == 1, printed
    assert "certificate" in (tmp_path / "boot.out").read_text()
    assert "the TLS handshake with 10.0.100." in printed


def test_a_machine_with_secure_boot_starts_the_signed_loader_and_kernel(tmp_path):
    code, printed = boot("secure-boot", tmp_path)
    assert code == 0, printed
    assert "Secure boot enabled" in printed
