"""Check rendered files with the servers' own syntax checkers, if they are installed.

The checkers must also work on hosts other than the PXE server, so interfaces are not checked, and nginx listens on a
Unix socket. `lint` finds the errors that these checkers miss.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path

from plasmatui.pxe.render.dnsmasq import HOSTS
from plasmatui.pxe.render.output import File
from plasmatui.text import clean_text

LIMIT = 60.0
"""Timeout in seconds for one checker."""

_SBIN = "/usr/local/sbin:/usr/sbin:/sbin"
"""Directories of the servers, which may be missing in a user's PATH."""


@dataclass(frozen=True)
class Checked:
    """A checker's result for a file. `ok` is None if it could not run; `message` gives the reason or the error."""

    program: str
    file: str
    ok: bool | None
    message: str = ""


@dataclass(frozen=True)
class _Checker:
    """A syntax checker. `argv` gets the program's path, a private directory, and the path of the file with the text
    from `adapt`.

    Attributes:
        confined: AppArmor allows the program to read only its own directory below /etc (Debian's profiles). The text is
            therefore passed in an anonymous memory file, which has no path in a file system.
    """

    program: str
    pattern: re.Pattern[str]
    argv: Callable[[str, Path, Path], list[str]]
    adapt: Callable[[str, Path], str] = lambda text, directory: text
    confined: bool = False


def _kea(text: str, directory: Path) -> str:
    return re.sub(r'"interfaces": \[[^]]*\]', '"interfaces": []', text)


def _dnsmasq(text: str, directory: Path) -> str:
    return text.replace(f"={HOSTS}\n", f"={directory / HOSTS.lstrip('/').rpartition('/')[2]}\n")


def _nginx(text: str, directory: Path) -> str:
    # The key for HTTPS is on the PXE server, and only root can read it there.
    body = re.sub(r"(?m)^ *(listen \d+ ssl|ssl_certificate(_key)? .*);$", "", text)
    body = re.sub(r"(?m)^(\s*)listen .*;$", rf"\1listen unix:{directory}/socket;", body)
    temporary = "".join(
        f"{kind}_temp_path {directory};\n" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    return f"pid {directory}/pid;\nerror_log stderr;\nevents {{}}\nhttp {{\naccess_log off;\n{temporary}{body}}}\n"


def _zone(program: str, directory: Path, file: Path) -> list[str]:
    return [program, file.name.removeprefix("db."), str(file)]


_CHECKERS = (
    _Checker("kea-dhcp4", re.compile(r"kea-dhcp4\.conf$"), lambda p, d, f: [p, "-t", str(f)], _kea, True),
    _Checker("dhcpd", re.compile(r"dhcpd\.conf$"), lambda p, d, f: [p, "-t", "-cf", str(f)], confined=True),
    _Checker("dnsmasq", re.compile(r"dnsmasq\.d/pxe\.conf$"), lambda p, d, f: [p, "--test", "-C", str(f)], _dnsmasq),
    _Checker("nginx", re.compile(r"nginx/.*/pxe$"), lambda p, d, f: [p, "-t", "-p", str(d), "-c", str(f)], _nginx),
    _Checker("nft", re.compile(r"\.nft$"), lambda p, d, f: [p, "-c", "-f", str(f)]),
    _Checker("iptables-restore", re.compile(r"rules\.v4$"), lambda p, d, f: [p, "--test", str(f)]),
    _Checker("named-checkzone", re.compile(r"/db\.[^/]+$"), _zone),
    _Checker("squid", re.compile(r"squid\.conf$"), lambda p, d, f: [p, "-k", "parse", "-f", str(f)]),
)


def check(files: Iterable[File]) -> tuple[Checked, ...]:
    """Run the checkers. The result also lists those that are not installed."""
    files = list(files)
    with tempfile.TemporaryDirectory(prefix="plasmatui-check-") as name:
        directory = Path(name)
        for file in files:
            if f"/{file.path}" == HOSTS:
                (directory / file.path.rpartition("/")[2]).write_text(file.text, encoding="utf-8")
        found = [
            _ask(checker, file, directory)
            for checker in _CHECKERS
            for file in files
            if checker.pattern.search(file.path)
        ]
        return (*found, *_nix([file for file in files if file.path.endswith(".nix")], directory))


def _nix(files: list[File], directory: Path) -> tuple[Checked, ...]:
    """Check all Nix files in one call, since a rack has hundreds."""
    if not files:
        return ()
    for file in files:
        path = directory / file.relative
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(file.text, encoding="utf-8")
    paths = [str(directory / file.relative) for file in files]
    what = files[0].relative if len(files) == 1 else f"{len(files)} Nix files"
    return (
        _run("nix-instantiate", what, lambda program: [program, "--store", "dummy://", "--parse", *paths], directory),
    )


def _ask(checker: _Checker, file: File, directory: Path) -> Checked:
    text = checker.adapt(file.text, directory)
    if checker.confined and hasattr(os, "memfd_create"):
        with open(os.memfd_create(file.path.rpartition("/")[2]), "w", encoding="utf-8") as memory:
            memory.write(text)
            memory.flush()
            path, number = Path(f"/proc/self/fd/{memory.fileno()}"), memory.fileno()
            return _run(checker.program, file.relative, lambda p: checker.argv(p, directory, path), directory, number)
    path = directory / file.path.rpartition("/")[2]
    path.write_text(text, encoding="utf-8")
    return _run(checker.program, file.relative, lambda program: checker.argv(program, directory, path), directory)


def _run(name: str, what: str, argv: Callable[[str], list[str]], directory: Path, memory: int | None = None) -> Checked:
    """Run a checker. `memory` is the file descriptor through which it reads the text."""
    program = shutil.which(name, path=f"{os.environ.get('PATH', '')}:{_SBIN}")
    if program is None:
        return Checked(name, what, None, "not installed here")
    environment = {**os.environ, "LC_ALL": "C", "KEA_LOCKFILE_DIR": "none", "KEA_PIDFILE_DIR": str(directory)}
    try:
        done = subprocess.run(
            argv(program),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            timeout=LIMIT,
            env=environment,
            cwd=directory,
            check=False,
            pass_fds=() if memory is None else (memory,),
        )
    except subprocess.TimeoutExpired:
        return Checked(name, what, None, f"no answer within {LIMIT:.0f} s")
    except OSError as error:
        return Checked(name, what, None, f"cannot be started: {error.strerror}")
    output = clean_text(done.stdout.decode("utf-8", "replace").strip(), lines=40).replace(f"{directory}/", "")
    if memory is not None:
        output = output.replace(f"/proc/self/fd/{memory}", what.rpartition("/")[2])
    refused = re.search(r".*(?:Operation not permitted|must be root|Permission denied|Unable to open file).*", output)
    if done.returncode and refused:
        why = "it wants to run as root" if os.geteuid() else f"it was not allowed to: {refused[0].strip()}"
        return Checked(name, what, None, why)
    return Checked(name, what, not done.returncode, output if done.returncode else "")
