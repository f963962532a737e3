"""Reads what the user's ssh would do for a host. ssh itself says so (`ssh -G`), so `Match`, `Include` and every later
keyword mean the same here as there."""

from __future__ import annotations

import asyncio
import dataclasses
import glob
import os
import pwd
import re
import socket
import subprocess
import time
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from plasmatui.base.files import stamp_of
from plasmatui.text import clean_line

VARIABLE: Final = "PLASMATUI_SSH_CONFIG"
"""Environment variable with the default of `ssh.config`."""

AT_ONCE: Final = 4
"""Maximum number of `ssh -G` that run at the same time."""
TIMEOUT: Final = 10.0
"""Seconds for one of them. `Match exec` and `CanonicalizeHostname` may wait for the network."""
MAX_AGE: Final = 300.0
"""Seconds for which an answer is kept while no file changes. `Match exec` may answer otherwise in another network."""

_SYSTEM_FILE: Final = "/etc/ssh/ssh_config"
_MAX_FILES: Final = 1000
_USED: Final = re.compile(
    r"(?im)^[ \t]*(?:hostname|port|user|identit\w+|certificatefile|proxy\w+|\w*host(?:key|sfile|scommand|auth|ip)\w*"
    r"|canonical\w+|\w+algorithms|ciphers|macs|requiredrsasize)\b"
)
_MORE_TRUST: Final = {
    "StrictHostKeyChecking": ("false", "no", "off", "accept-new"),
    "VerifyHostKeyDNS": ("true", "yes"),
    "NoHostAuthenticationForLocalhost": ("true", "yes"),
    "GSSAPIKeyExchange": ("true", "yes"),
}
"""Settings with which ssh trusts a host whose key is unknown. We do not."""
_INCLUDE: Final = re.compile(r"(?im)^[ \t]*include[ \t=]+(.*)")
_USUAL_KNOWN_HOSTS: Final = re.compile(r"(?:/\.ssh/|^/etc/ssh/ssh_)known_hosts$|^/dev/null$")
_VARIABLE: Final = re.compile(r"\$\{(\w+)\}")


@dataclass(frozen=True)
class KeyRules:
    """The settings that decide which host keys are trusted, besides the files of known hosts. Empty: not set.

    Attributes:
        revoked: files of `RevokedHostKeys`. command: `KnownHostsCommand`. rsa_bits: `RequiredRSASize`.
        algorithms: `HostKeyAlgorithms`. signatures: `CASignatureAlgorithms`. check_ip: `CheckHostIP`.
        not_honoured: names of settings with which ssh would trust more.
    """

    revoked: tuple[str, ...] = ()
    command: str = ""
    rsa_bits: int = 0
    algorithms: tuple[str, ...] = ()
    signatures: tuple[str, ...] = ()
    check_ip: bool = False
    not_honoured: tuple[str, ...] = ()


@dataclass(frozen=True)
class Settings:
    """The settings of ssh_config(5) that decide which machine is reached, and with which login. Empty: not set.

    Attributes:
        keys, certificates, agent, command: as ssh prints them, with tokens; see `expand`.
        only_keys: `IdentitiesOnly`. jump: `ProxyJump`. command: `ProxyCommand`. alias: `HostKeyAlias`.
        known_hosts: host-key files besides the usual ones.
        key_exchanges, ciphers, macs: the algorithms that are allowed.
        problem: why ssh could not read its settings.
    """

    hostname: str = ""
    port: int | None = None
    user: str = ""
    keys: tuple[str, ...] = ()
    certificates: tuple[str, ...] = ()
    only_keys: bool = False
    agent: str = ""
    jump: str = ""
    command: str = ""
    alias: str = ""
    known_hosts: tuple[str, ...] = ()
    problem: str = ""
    rules: KeyRules = KeyRules()
    key_exchanges: tuple[str, ...] = ()
    ciphers: tuple[str, ...] = ()
    macs: tuple[str, ...] = ()


class SshConfig:
    """The settings of ssh by host. Each host is looked up when it is first needed, and none if no file has a setting
    that we use.

    Args:
        file: as `Ssh.config`.
    """

    def __init__(self, file: str) -> None:
        self.file = file or os.environ.get(VARIABLE, "")
        self._turns = asyncio.Semaphore(AT_ONCE)
        self._answers: dict[tuple[str, ...], Settings] = {}
        self._stamps: dict[str, object] = {}
        self._used = False
        self._read_at = -MAX_AGE

    async def of(self, host: str, user: str = "", port: int | None = None) -> Settings:
        """Return the settings for `ssh [-l USER] [-p PORT] HOST`. `hostname` is empty unless it differs from `host`."""
        self._refresh()
        if not self._used:
            return Settings()
        arguments = (*(("-l", user) if user else ()), *(("-p", str(port)) if port else ()), "--", host)
        answers = self._answers
        if arguments not in answers:
            async with self._turns:
                if arguments not in answers:
                    found = await asyncio.to_thread(_ask, ("ssh", "-G", *self.file_arguments(), *arguments))
                    same = found.hostname.lower() == host.lower()
                    answers[arguments] = dataclasses.replace(found, hostname="") if same else found
        return answers[arguments]

    async def of_any_host(self) -> Settings:
        """Return the settings for a host that no block names: the defaults, and those of `Host *`."""
        return await self.of("no-such-host.invalid")

    def file_arguments(self) -> tuple[str, ...]:
        """Return the arguments with which ssh reads these settings."""
        if self.file:
            return ("-F", self.file)
        own = os.path.expanduser("~/.ssh/config")
        if own == f"{_account().pw_dir}/.ssh/config":
            return ()
        return ("-F", own if os.path.exists(own) else _SYSTEM_FILE)  # ssh ignores HOME

    def _refresh(self) -> None:
        """Forget all answers if a file has changed, or if they are old."""
        if self.file == "none":
            return
        unchanged = all(stamp_of(Path(path)) == stamp for path, stamp in self._stamps.items())
        if unchanged and time.monotonic() < self._read_at + MAX_AGE:
            return
        self._answers, self._stamps, self._used, self._read_at = {}, {}, bool(self.file), time.monotonic()
        home = os.path.expanduser("~/.ssh")
        files = [(self.file, home)] if self.file else [(f"{home}/config", home), (_SYSTEM_FILE, "/etc/ssh")]
        for path, base in files:
            if path in self._stamps or len(self._stamps) >= _MAX_FILES:
                continue
            self._stamps[path] = stamp_of(Path(path))
            text = _text(path)
            self._used |= _USED.search(text) is not None
            for line in _INCLUDE.findall(text):
                self._used |= any(sign in line for sign in "\"'%$\\")  # only ssh can tell which files are meant
                for pattern in (os.path.join(base, os.path.expanduser(word)) for word in line.split()):
                    files += [(each, base) for each in (os.path.dirname(pattern), *glob.glob(pattern))]


def _text(path: str) -> str:
    try:
        return Path(path).read_text(errors="replace") if os.path.isfile(path) else ""
    except OSError:
        return ""


def _ask(argv: tuple[str, ...]) -> Settings:
    try:
        done = subprocess.run(
            argv, stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace", timeout=TIMEOUT
        )
    except subprocess.TimeoutExpired:
        return Settings(problem=f"ssh -G timed out after {TIMEOUT:g} s")
    except OSError as error:
        return Settings(problem=f"ssh cannot be started: {error.strerror}")
    if done.returncode != 0:
        return Settings(problem=clean_line(done.stderr.strip().partition("\n")[0], 200) or "ssh -G failed")
    return parse(done.stdout)


def parse(output: str) -> Settings:
    """Parse the output of `ssh -G`: a keyword in lower case and its value on each line."""
    values: dict[str, list[str]] = {}
    for line in output.splitlines():
        keyword, _, value = line.partition(" ")
        if value != "none" or keyword == "identityagent":
            values.setdefault(keyword, []).append(value)

    def first(keyword: str) -> str:
        return values.get(keyword, [""])[0]

    def listed(keyword: str) -> tuple[str, ...]:
        return tuple(filter(None, first(keyword).split(",")))

    rules = KeyRules(
        revoked=tuple(values.get("revokedhostkeys", ())),
        command=first("knownhostscommand"),
        rsa_bits=int(first("requiredrsasize")) if first("requiredrsasize").isdecimal() else 0,
        algorithms=listed("hostkeyalgorithms"),
        signatures=listed("casignaturealgorithms"),
        check_ip=first("checkhostip") in ("yes", "true"),
        not_honoured=tuple(name for name, lax in _MORE_TRUST.items() if first(name.lower()) in lax),
    )
    files = f"{first('userknownhostsfile')} {first('globalknownhostsfile')}".split()
    return Settings(
        hostname=first("hostname"),
        port=int(first("port")) if first("port").isdecimal() else None,
        user=first("user"),
        keys=tuple(values.get("identityfile", ())),
        certificates=tuple(values.get("certificatefile", ())),
        only_keys=first("identitiesonly") in ("yes", "true"),
        agent=first("identityagent"),
        jump=first("proxyjump"),
        command=first("proxycommand"),
        alias=first("hostkeyalias"),
        known_hosts=tuple(file for file in files if not _USUAL_KNOWN_HOSTS.search(file)),
        rules=rules,
        key_exchanges=listed("kexalgorithms"),
        ciphers=listed("ciphers"),
        macs=listed("macs"),
    )


def expand(text: str, tokens: Mapping[str, str]) -> str:
    """Replace the tokens of ssh_config(5), "TOKENS". `tokens` has those that depend on the host."""
    host = socket.gethostname()
    local = {"%": "%", "d": os.path.expanduser("~"), "i": str(os.getuid()), "l": host, "L": host.partition(".")[0]}
    known = {**local, "u": local_user(), **tokens}
    return re.sub("%(.)", lambda token: known.get(token[1], token[0]), text)


def expand_path(text: str, tokens: Mapping[str, str]) -> str:
    """Replace the tokens as `expand` does, and also `~` and `${VARIABLE}`."""
    return _VARIABLE.sub(lambda name: os.environ.get(name[1], ""), expand(os.path.expanduser(text), tokens))


def local_user() -> str:
    """Return the name with which ssh logs in if nothing else is set."""
    return _account().pw_name


def _account() -> pwd.struct_passwd:
    try:
        return pwd.getpwuid(os.getuid())
    except KeyError:  # as in some containers
        return pwd.struct_passwd((os.environ.get("USER", "root"), "", os.getuid(), 0, "", os.path.expanduser("~"), ""))
