"""Checks boot loaders over TFTP, as firmware downloads them."""

from __future__ import annotations

import asyncio

from plasmatui.checks.context import Context
from plasmatui.checks.host import listens, tftp_unit
from plasmatui.checks.result import FAILED, OK, SKIPPED, UNKNOWN, WARNING, Found, skipped, together
from plasmatui.pxe.preflight import loader
from plasmatui.pxe.preflight.tftp import LIMIT, Fetched, TftpError, fetch

NO_SERVER = "the inventory names no PXE server (pxe.server)"
HTTP_ONLY = "the boot servers offer no loader (pxe.dhcp: none)"


async def _one(context: Context, name: str, limit: float = LIMIT, *, whole: bool = False) -> Fetched | Found:
    pxe = context.inventory.pxe
    if pxe.http_only:
        return skipped(HTTP_ONLY)
    where = f"{pxe.server} port {context.tftp_port}"
    if pxe.server is not None and pxe.server.is_loopback and not await asyncio.to_thread(listens, context.tftp_port):
        return skipped(f"nothing is listening on {where}, a loopback address: a simulated rack has no TFTP server")
    root = f"{pxe.tftp.root.rstrip('/')}/{name}"
    try:
        return await fetch(str(pxe.server), name, port=context.tftp_port, limit=limit, whole=whole)
    except TftpError as error:
        return Found(
            FAILED,
            f"{where}: {error}",
            f"run `ls -l {root}` on the PXE server. The file must exist and be readable by everybody",
        )
    except TimeoutError:
        return Found(
            FAILED, f"{where} does not answer", f"systemctl status {tftp_unit(context.inventory)} on the PXE server"
        )
    except OSError as error:
        return Found(
            FAILED, f"{where}: {error.strerror or error}", "check the route to the PXE server, and its firewall"
        )
    except ValueError as error:
        return Found(UNKNOWN, str(error), "correct pxe.loaders in the inventory")


async def _all(context: Context) -> dict[str, tuple[str, Fetched | Found]]:
    """Return for each architecture the loader's name, and the result of its download."""
    loaders = context.inventory.pxe.loaders
    names = tuple(dict.fromkeys(loaders.values()))
    got = dict(zip(names, await asyncio.gather(*(_one(context, name) for name in names)), strict=True))
    return {arch: (name, got[name]) for arch, name in loaders.items()}


async def fetched(context: Context) -> dict[str, tuple[str, Fetched | Found]]:
    return await context.once("loaders", lambda: _all(context))


async def answers(context: Context, limit: float) -> Found:
    """Whether the first loader arrives within a few seconds. Cheap enough to run often."""
    pxe = context.inventory.pxe
    if pxe.server is None:
        return skipped(NO_SERVER)
    name = next(iter(pxe.loaders.values()), "")
    if not name:
        return skipped("the inventory names no loader (pxe.loaders)")
    got = await _one(context, name, limit)
    return got if isinstance(got, Found) else Found(OK, f"{name} comes from {pxe.server}")


async def loaders(context: Context) -> Found:
    if context.inventory.pxe.server is None:
        return skipped(NO_SERVER)
    found = {name: _judged(name, got) for name, got in (await fetched(context)).values()}
    return together(found, "{} loaders downloaded", "the inventory names no loader (pxe.loaders)")


def _judged(name: str, got: Fetched | Found) -> Found:
    if isinstance(got, Found):
        return got
    if not got.data:
        return Found(FAILED, "the file is empty", f"copy {name} of iPXE to the TFTP root again")
    if got.size is None:
        return Found(WARNING, "the server does not report the size, and the file is longer than a boot loader")
    if not got.told:
        return Found(WARNING, "the server does not report sizes (tsize), which some firmware needs")
    return Found(OK)


async def architecture(context: Context) -> Found:
    if context.inventory.pxe.server is None:
        return skipped(NO_SERVER)
    found = {}
    for arch, (name, got) in (await fetched(context)).items():
        if isinstance(got, Found):
            found[arch] = (
                got if got.state is SKIPPED else Found(UNKNOWN, f"{name} could not be downloaded", "see tftp-loaders")
            )
            continue
        made_for, described = loader.architecture(got.data)
        fix = f"put iPXE's build for {arch} as {name} into the TFTP root, or correct pxe.loaders.{arch}"
        if made_for != arch:
            found[arch] = Found(FAILED, f"{name} is {described}", fix)
        else:
            found[arch] = Found(OK) if arch == "bios" else await _returns(context, arch, name)
    return together(found, "{} loaders match", "the inventory names no loader (pxe.loaders)")


async def _returns(context: Context, arch: str, name: str) -> Found:
    """Whether a loader for UEFI returns to the firmware, as far as its version shows."""
    got = await _one(context, name, whole=True)
    if isinstance(got, Found):
        return Found(WARNING, f"the version of {name} could not be read: {got.reason}")
    if not (version := loader.hanging_ipxe(got.data)):
        return Found(OK)
    reason = f"{name} is iPXE {version}, which can hang when it hands the boot over to the disk"
    return Found(WARNING, reason, f"serve iPXE 1.21.1 or later, or its snponly.efi (pxe.loaders.{arch})")
