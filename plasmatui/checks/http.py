"""Checks boot script, loaders and images over HTTP, as iPXE downloads them."""

from __future__ import annotations

import asyncio
import json
import os
import re
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING

from plasmatui.checks.context import Context
from plasmatui.checks.host import http_unit
from plasmatui.checks.result import FAILED, OK, UNKNOWN, WARNING, Found, skipped, together
from plasmatui.pxe.images.choice import published_name
from plasmatui.pxe.preflight.loader import is_kernel
from plasmatui.pxe.render.netboot import NetbootError, parse_netboot
from plasmatui.pxe.render.site import FALLBACK_IMAGE, IMAGES, SCRIPT, Site, SiteError, make_site
from plasmatui.text import clean_line

if TYPE_CHECKING:
    from plasmatui.checks.http_client import Head, Part, WebError

CLOCK_MOST = 5.0
"""Seconds that clocks may differ. Raft and certificates tolerate more, but the order of log lines does not."""

_PASSES_MAC = re.compile(r"^chain .*\bmac=\$\{", re.M)
"""The script of a boot service, such as `plasmatui serve`: it names no machine, and asks for the machine's own."""


class _NothingError(Exception):
    pass


def _site(context: Context) -> Site:
    try:
        return make_site(context.inventory)
    except SiteError as error:
        raise _NothingError(str(error)) from None


async def _head(context: Context, path: str) -> Head | Found:
    """Send HEAD for a path below the HTTP root. Any status other than 200 is a finding."""

    async def ask() -> Head | Found:
        from plasmatui.checks import http_client

        site = _site(context)
        async with http_client.make_client() as client:
            try:
                answer = await http_client.head(client, f"{site.plain_url}/{path}")
            except http_client.WebError as error:
                return _unanswered(context, path, error)
        if answer.status == 200:
            return answer
        return Found(FAILED, f"/{path}: HTTP {answer.status}", f"ls -l {site.http_root}/{path} on the PXE server")

    return await context.once(f"head {path}", ask)


async def _first(context: Context, path: str) -> Part | Found:
    """Return the first bytes of a file, or a whole script."""

    async def ask() -> Part | Found:
        from plasmatui.checks import http_client

        script = path.endswith(".ipxe")
        async with http_client.make_client() as client:
            try:
                url = f"{_site(context).plain_url}/{path}"
                return await http_client.first(
                    client, url, http_client.TEXT_MOST if script else http_client.FIRST, ranged=not script
                )
            except http_client.WebError as error:
                return _unanswered(context, path, error)

    return await context.once(f"first {path}", ask)


def _unanswered(context: Context, path: str, error: WebError) -> Found:
    """Return the result for a request without an answer. If the server cannot be reached, only `http-port` fails,
    and the others are unknown."""
    if error.unreached:
        return Found(UNKNOWN, "the HTTP server accepts no connection", "see http-port")
    return Found(FAILED, f"/{path}: {error}", _server_fix(context))


def _server_fix(context: Context) -> str:
    return f"systemctl status {http_unit(context.inventory)} on the PXE server"


async def port(context: Context) -> Found:
    try:
        site = _site(context)
    except _NothingError as nothing:
        return skipped(str(nothing))
    found = await connects(str(site.server), site.http_port, _server_fix(context))
    if found.state is not OK or site.https is None:
        return found
    from plasmatui.checks.https import https_port

    return await https_port(str(site.server), site.https.port, _server_fix(context))


def reason_of(error: OSError) -> str:
    """Return the system's error text. asyncio replaces it with its own "Connect call failed"."""
    return os.strerror(error.errno) if error.errno and error.errno > 0 else clean_line(str(error), 120)


async def connects(host: str, number: int, fix: str) -> Found:
    """Whether a TCP port accepts connections."""
    try:
        async with asyncio.timeout(4.0):
            _, writer = await asyncio.open_connection(host, number)
    except TimeoutError:
        return Found(FAILED, f"{host} port {number} does not answer", fix)
    except OSError as error:
        return Found(FAILED, f"{host} port {number}: {reason_of(error)}", fix)
    writer.close()
    return Found(OK, f"{host} port {number}")


async def boot_service(context: Context) -> Found:
    place = context.inventory.pxe.boot_service
    if not place:
        return skipped("the inventory names no boot service (pxe.boot_service)")
    host, _, number = place.rpartition(":")
    if not number.isdigit():
        return Found(UNKNOWN, f"{place} is not a HOST:PORT", "correct pxe.boot_service in the inventory")
    return await connects(
        host.strip("[]") or "127.0.0.1", int(number), "plasmatui serve; systemctl status plasmatui-serve"
    )


async def boot_service_health(context: Context) -> Found:
    """Return the health that the boot service reports (docs/boot/boot-service.md)."""
    from plasmatui.checks import http_client

    connected = await boot_service(context)
    if connected.state is not OK:
        return connected
    place = context.inventory.pxe.boot_service
    place = f"127.0.0.1{place}" if place.startswith(":") else place
    async with http_client.make_client() as client:
        try:
            part = await http_client.first(client, f"http://{place}/health", http_client.TEXT_MOST, ranged=False)
        except http_client.WebError as error:
            return Found(FAILED, f"http://{place}/health: {error}", "systemctl status plasmatui-serve")
    try:
        health = json.loads(part.data)
        status, problems = str(health["status"]), [str(each) for each in health.get("problems", ())]
    except (ValueError, KeyError, TypeError, RecursionError):
        return Found(
            UNKNOWN,
            f"http://{place}/health: HTTP {part.status} without a health report. Another program may be answering "
            "there",
        )
    if status != "healthy":
        return Found(
            FAILED, f"{place} is {status}: {'; '.join(problems[:3]) or 'no reason given'}", "plasmatui serve explain"
        )
    return Found(OK, f"{place} is healthy")


async def script(context: Context) -> Found:
    try:
        site = _site(context)
    except _NothingError as nothing:
        return skipped(str(nothing))
    fix = "plasmatui render -o DIR, and put its boot.ipxe where it belongs"
    answer, part = await asyncio.gather(_head(context, SCRIPT), _first(context, SCRIPT))
    for each in (answer, part):
        if isinstance(each, Found):
            return each
    assert not isinstance(part, Found)
    if not part.data.startswith(b"#!ipxe"):
        return Found(FAILED, f"{site.script_url} does not begin with #!ipxe", fix)
    text = part.data.decode("utf-8", "replace")
    if _PASSES_MAC.search(text):
        # Not requested here: the server's log would show a boot of that machine.
        return Found(OK, f"{site.script_url} asks the boot service for each machine's script")
    missing = [node.name for node in context.nodes if node.profile and not _named(text, node.macs)]
    if missing:
        told = {name: Found(WARNING, "its MAC address is not in the boot script", fix) for name in missing}
        return together(told, "", "")
    return Found(OK, f"{site.script_url}, {len(part.data)} bytes")


def _named(text: str, macs: Iterable[str]) -> bool:
    macs = tuple(macs)
    return not macs or any(mac in text for mac in macs)


async def loaders(context: Context) -> Found:
    try:
        site = _site(context)
    except _NothingError as nothing:
        return skipped(str(nothing))
    files = tuple(each.file for each in site.loaders if each.architecture.http and not context.inventory.pxe.http_only)

    async def one(file: str) -> Found:
        answer = await _head(context, f"ipxe/{file}")
        return answer if isinstance(answer, Found) else Found(OK)

    return together(await context.each(files, one), "{} loaders are served", "no loader for UEFI is configured")


def _profiles(context: Context) -> tuple[str, ...]:
    """Return the images that nodes boot. Only `plasmatui serve` falls back on the general installer."""
    site, inventory = _site(context), context.inventory
    root, served = Path(site.http_root), inventory.pxe.boot_service or http_unit(inventory) != "nginx"
    if not (inventory.pxe.builtin or (served and (root / IMAGES / FALLBACK_IMAGE).exists())):
        return site.profiles
    nodes = {node.profile: node for node in inventory.nodes.values() if not inventory.installer_of(node.name)}
    return tuple(dict.fromkeys(published_name(node, inventory, root) for node in nodes.values()))


async def images(context: Context) -> Found:
    """Whether the server has kernel and initrd of every image that a node boots."""
    try:
        profiles = _profiles(context)
    except _NothingError as nothing:
        return skipped(str(nothing))

    async def one(profile: str) -> Found:
        answers = await asyncio.gather(
            *(_head(context, f"{IMAGES}/{profile}/{file}") for file in ("bzImage", "initrd"))
        )
        found = next((each for each in answers if isinstance(each, Found)), Found(OK))
        fix = (
            "plasmatui images fetch"
            if context.inventory.pxe.builtin
            else f"plasmatui images deploy --profile {profile} BUILD"
        )
        return Found(FAILED, found.reason, fix) if found.state is FAILED else found

    return together(await context.each(profiles, one), "{} images are served", "no image is used")


async def _per_profile(context: Context, file: str, judge: bool) -> Found:
    try:
        profiles = _profiles(context)
    except _NothingError as nothing:
        return skipped(str(nothing))

    async def one(profile: str) -> Found:
        path = f"{IMAGES}/{profile}/{file}"
        answer = await _head(context, path)
        if isinstance(answer, Found):
            return answer
        fix = f"publish the image of {profile} again: {path} below the HTTP root"
        if answer.length == 0:
            return Found(FAILED, f"/{path} is empty", fix)
        if answer.length is None:
            return Found(WARNING, f"/{path}: no Content-Length, so a machine cannot detect an incomplete download", fix)
        if judge:
            part = await _first(context, path)
            if isinstance(part, Found):
                return part
            if not is_kernel(part.data):
                return Found(FAILED, f"/{path} is not a Linux kernel", fix)
        return Found(OK)

    return together(await context.each(profiles, one), f"{file} of {{}} profiles", "no profile is used")


async def kernel(context: Context) -> Found:
    return await _per_profile(context, "bzImage", judge=True)


async def initrd(context: Context) -> Found:
    return await _per_profile(context, "initrd", judge=False)


async def netboot(context: Context) -> Found:
    try:
        profiles = _profiles(context)
    except _NothingError as nothing:
        return skipped(str(nothing))

    async def one(profile: str) -> Found:
        path = f"{IMAGES}/{profile}/netboot.ipxe"
        answer, part = await asyncio.gather(_head(context, path), _first(context, path))
        if isinstance(answer, Found):
            return answer
        if isinstance(part, Found):
            return part
        try:
            parse_netboot(part.data.decode("utf-8", "replace"))
        except NetbootError as error:
            return Found(
                FAILED, f"/{path}: {error}", f"publish the build of {profile} again, with its own netboot.ipxe"
            )
        return Found(OK)

    return together(await context.each(profiles, one), "{} profiles", "no profile is used")


async def ranges(context: Context) -> Found:
    """Check range requests on the served kernels and initrds."""
    try:
        profiles = _profiles(context)
    except _NothingError as nothing:
        return skipped(str(nothing))
    paths = tuple(f"{IMAGES}/{profile}/{file}" for profile in profiles for file in ("bzImage", "initrd"))

    async def one(path: str) -> Found:
        answer, part = await asyncio.gather(_head(context, path), _first(context, path))
        if isinstance(answer, Found) or isinstance(part, Found):
            return skipped("no image is served")
        if not part.ranged:
            return Found(
                WARNING,
                f"a byte range was requested, the answer was HTTP {part.status}",
                "serve images by nginx, as rendered",
            )
        if answer.length is not None and part.total is not None and part.total != answer.length:
            return Found(
                FAILED,
                f"HEAD reports {answer.length} bytes, a range request {part.total}",
                "check which server answers there",
            )
        return Found(OK)

    return together(await context.each(paths, one), "{} files", "no profile is used")


async def assets(context: Context) -> Found:
    """Compare with the sizes on disk, if this host has the served directory."""
    try:
        site = _site(context)
    except _NothingError as nothing:
        return skipped(str(nothing))
    root = Path(site.http_root)
    if not await asyncio.to_thread(root.is_dir):
        return skipped(f"{root} is not on this host")
    files = [f"{IMAGES}/{each}/{file}" for each in _profiles(context) for file in ("bzImage", "initrd")]
    inventory = context.inventory
    if http_unit(inventory) == "nginx" and not inventory.pxe.boot_service:  # the boot service makes its own script
        files.insert(0, SCRIPT)

    async def one(path: str) -> Found:
        answer = await _head(context, path)
        try:
            size = (await asyncio.to_thread((root / path).stat)).st_size
        except OSError:
            return skipped(f"{root} holds other files")
        if isinstance(answer, Found):
            return answer
        if answer.length != size:
            fix = "check that the server serves that directory, without a cache in front of it"
            return Found(FAILED, f"{size} bytes on disk, {answer.length} are served", fix)
        return Found(OK)

    return together(await context.each(tuple(files), one), "{} files", "nothing is published")


async def clock(context: Context) -> Found:
    try:
        site = _site(context)
    except _NothingError as nothing:
        return skipped(str(nothing))
    answer = await _head(context, SCRIPT)
    if isinstance(answer, Found) or answer.skew is None:
        return Found(UNKNOWN, "its HTTP server sends no Date header", "see http-script")
    return judged_clock(answer.skew, 1.0, f"timedatectl on {site.server}")


def judged_clock(skew: float, doubt: float, fix: str) -> Found:
    """Check a clock. `skew`: seconds ahead of this host; `doubt`: possible measurement error in seconds."""
    if abs(skew) - doubt <= CLOCK_MOST:
        return Found(OK, f"{abs(skew):.0f} s apart")
    return Found(FAILED, f"{abs(skew):.0f} s {'ahead of' if skew > 0 else 'behind'} this host", fix)
