"""Virtual media over Redfish (DMTF DSP0268, `VirtualMedia`): presents an image from the network to the machine as a
CD.

BMCs differ in which parameters they require or refuse. So the image is sent alone first, then with the parameters that
the BMC asks for.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Collection
from typing import Final

from plasmatui.bmc.controller import BmcError, NoDriveError
from plasmatui.bmc.redfish import parse, resources
from plasmatui.bmc.redfish.http import RedfishHttp, RefusedError
from plasmatui.bmc.redfish.parse import Json
from plasmatui.bmc.redfish.patching import patch
from plasmatui.bmc.redfish.tasks import task_done

_DISCS: Final = frozenset({"CD", "DVD"})
_INSERT, _EJECT = "#VirtualMedia.InsertMedia", "#VirtualMedia.EjectMedia"
_TRIES: Final = 5
_EJECT_PAUSE: Final = 3.0
"""Seconds between the attempts after an eject. An iDRAC answers 500 until it has finished (ironic, story 2008504)."""
_NO_LOGIN: Final = {"UserName": "none", "Password": "none"}
"""NVIDIA's DGX wants both, whatever the image's server needs (sushy, note vmedia-blank-auth)."""
_TAKES_NO_URL: Final = re.compile(r"(?i)licen[cs]e|not ?supported|unsupported|NotInList|FormatError|NotWritable")


async def insert(
    http: RedfishHttp, system: parse.System, url: str, node: str, foreign: set[str], only: str = ""
) -> None:
    """Insert an image into the first drive that accepts it. Another medium is replaced only by a BMC that takes URLs.
    Otherwise it stays, and serves in place of the image if it has the same file name.

    Args:
        foreign: gets the paths of the drives that hold a medium which was not inserted here, for `eject`.
        only: the id of the drive to use, if the BMC has that one.

    Raises:
        BmcError: `NoDriveError`, or the BMC's first refusal.
    """
    drives = await _drives(http, system)
    if not drives:
        raise NoDriveError("unsupported", f"{http.where}: it offers no virtual CD")
    media = {path: _file(_image(drive)) for path, drive in drives if _taken(drive) and _image(drive) != url}
    foreign.clear()
    foreign.update(media)
    if any(_is_attached(drive) and _file(_image(drive)) == _file(url) for _, drive in drives):
        return
    drives = [each for each in drives if only and parse.text(each[1], "Id") == only] or drives
    # An earlier copy is replaced, because the firmware may prefer it to a new one in another drive.
    drives = [each for each in drives if _taken(each[1]) and _image(each[1]) == url] or drives
    refused: RefusedError | None = None
    # Where only some drives have the action, the others are for the BMC's web console (Cisco C845A).
    for path, drive in sorted(drives, key=lambda each: (not _target(each[1], _INSERT), _taken(each[1]))):
        try:
            if path in media:
                await _require_urls(http, path, drive, url)
            foreign.discard(path)
            await (_replace if _taken(drive) else _insert)(http, path, drive, url)
            return
        except RefusedError as error:
            if error.temporary and path not in foreign:
                raise
            refused = refused or error
    assert refused is not None
    if not (files := [media[path] or "a medium without a name" for path in sorted(foreign)]):
        raise refused
    if set(files) != {_file(url)}:
        raise BmcError(
            "rejected",
            f"{refused.message.removesuffix('.')}. Its virtual CD holds {', '.join(files)}, which was not ejected. To "
            f"boot that, run `plasmatui bootdev cd {node}`, and start the machine. To eject it, run `plasmatui "
            f"bootdev none {node} --eject`.",
        )


async def _require_urls(http: RedfishHttp, path: str, drive: Json, url: str) -> None:
    """Offer the URL to a drive that holds another medium. Raise its refusal, unless that medium came by a URL, too."""
    try:
        await _insert(http, path, drive, url)
    except RefusedError as error:
        image, via = _image(drive), parse.text(drive, "ConnectedVia")
        by_url = image.startswith(url.partition("//")[0]) or (via == "URI" and image == _file(image))
        if not by_url or error.status in (403, 404, 405, 501) or _TAKES_NO_URL.search(f"{error.ids} {error.reason}"):
            raise


async def eject(http: RedfishHttp, system: parse.System, url: str = "", foreign: Collection[str] = ()) -> None:
    """Eject the images from all virtual CD drives. With `url`, leave those that the BMC shows to be other ones, or
    a person's."""
    for path, drive in await _drives(http, system):
        ours = path not in foreign and _file(_image(drive)) in ("", _file(url)) and not _is_attached(drive)
        if _taken(drive) and (ours or not url):
            await _call(http, path, drive, _EJECT, {"Image": None, "Inserted": False})


async def has_image(http: RedfishHttp, system: parse.System) -> bool:
    """Whether any virtual CD drive has an image."""
    return any(_taken(drive) for _, drive in await _drives(http, system))


def _image(drive: Json) -> str:
    return parse.text(drive, "Image", limit=2000) or parse.text(drive, "ImageName", limit=2000)


def _file(image: str) -> str:
    """Return the image's file name. Some BMCs report only the file's name, or a copy of their own."""
    return image.replace("\\", "/").rpartition("/")[2]


def _is_attached(drive: Json) -> bool:
    """Whether a person has attached a file in the BMC's web console."""
    return _taken(drive) and parse.text(drive, "ConnectedVia") == "Applet" and "://" not in _image(drive)


async def _drives(http: RedfishHttp, system: parse.System) -> list[tuple[str, Json]]:
    """Return the system's virtual CD drives, or else those of its managers."""
    for owner in (system.path, *system.managers[: resources.CHASSIS_LIMIT]):
        collection = parse.link(await resources.resource(http, owner), "VirtualMedia")
        found = [
            (path, drive)
            for path, drive in await resources.whole_members(http, collection, 16)
            if _DISCS & set(parse.strings(drive, "MediaTypes")) or not parse.strings(drive, "MediaTypes")
        ]
        if found:
            return found
    return []


def _taken(drive: Json) -> bool:
    # Some BMCs keep the name of the last image, so check whether the drive is connected.
    return drive.get("Inserted") is True or (
        drive.get("Inserted") is None and parse.text(drive, "ConnectedVia") not in ("", "NotConnected")
    )


async def _replace(http: RedfishHttp, path: str, drive: Json, url: str) -> None:
    try:
        await _call(http, path, drive, _EJECT, {"Image": None, "Inserted": False})
    except RefusedError as error:  # some BMCs replace an image that they do not eject (bmclib)
        if error.temporary:
            raise
    for attempt in range(_TRIES):
        try:
            await _insert(http, path, drive, url)
            return
        except RefusedError as error:
            if not resources.broken(error) or attempt == _TRIES - 1:
                raise
        await asyncio.sleep(_EJECT_PAUSE)


async def _insert(http: RedfishHttp, path: str, drive: Json, url: str) -> None:
    body: dict[str, object] = {"Image": url}
    more = {
        "TransferProtocolType": url.partition(":")[0].upper(),
        "TransferMethod": "Stream",
        "Inserted": True,
        "WriteProtected": True,
    }
    implied: dict[str, object] = {"Inserted": True, "WriteProtected": True}  # by the action, but not by a PATCH
    for attempt in range(_TRIES):
        try:
            await _call(http, path, drive, _INSERT, body | implied, body)
            return
        except RefusedError as error:
            if attempt == 0 and not _target(drive, _INSERT) and "WriteProtected" in error.reason:
                del implied["WriteProtected"], more["WriteProtected"]  # Lenovo's XCC does not let it be set (bmclib)
                continue
            wanted = {name: value for name, value in more.items() if name in error.reason and name not in body}
            if "UserName" not in body and any(name in error.reason for name in _NO_LOGIN):
                wanted |= _NO_LOGIN
            if error.temporary or not wanted or attempt == _TRIES - 1:
                raise
            body |= wanted


async def _call(
    http: RedfishHttp,
    path: str,
    drive: Json,
    action: str,
    change: dict[str, object],
    body: dict[str, object] | None = None,
) -> None:
    """Call the drive's action, or make the equivalent change to the drive if it has no such action."""
    if target := _target(drive, action):
        await task_done(http, await http.call("POST", target, body or {}), action.rpartition(".")[2])
    else:
        await patch(http, path, change)


def _target(drive: Json, action: str) -> str:
    """Return the path of a drive's action, or "". An iLO 4 has only its maker's actions, and refuses a change of
    `Inserted` (community.general, issue 4595)."""
    own = action.replace("#", "#HpiLO").removesuffix("Media") + "VirtualMedia"
    places = (("Actions", action), ("Oem", "Hp", "Actions", own))
    return next(filter(None, (parse.text(drive, *place, "target", limit=300) for place in places)), "")
