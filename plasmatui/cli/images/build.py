"""`plasmatui images build`: build images in this process, with nix's own progress output. Needs no engine."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

from plasmatui import units
from plasmatui.cli.engine_link import run_async
from plasmatui.cli.failure import FAILED, USAGE, Failure, code_of_results
from plasmatui.cli.images.listing import check_data, check_lines
from plasmatui.cli.output import LiveLine, clean, json_error, note, print_json, result

if TYPE_CHECKING:
    from plasmatui.inventory.inventory import Inventory
    from plasmatui.offline.images import ProfileBuild
    from plasmatui.pxe.images.store import Manifest, Store


def build_images(inventory: Inventory, store: Store, profiles: tuple[str, ...], output: Path, *, as_json: bool) -> int:
    """Build the profiles' images; no profile means all. ctrl-c stops nix and keeps finished builds."""
    try:
        done = run_async(_build(inventory, store, profiles, output, as_json))
    except asyncio.CancelledError:  # the terminal is gone, or the process was stopped
        raise KeyboardInterrupt from None
    if as_json:
        print_json({"builds": {each.profile: _data(each, _active(store, each.profile)) for each in done}})
    return code_of_results(sum(each.image is None or not each.image.bootable for each in done), len(done))


async def _build(
    inventory: Inventory, store: Store, profiles: tuple[str, ...], output: Path, as_json: bool
) -> list[ProfileBuild]:
    from plasmatui.offline.images import BuildsError, open_builder

    task, loop = asyncio.current_task(), asyncio.get_running_loop()
    assert task is not None
    for number in (signal.SIGTERM, signal.SIGHUP):  # as ctrl-c: nix is in a session of its own
        loop.add_signal_handler(number, task.cancel)
    line = LiveLine()
    done: list[ProfileBuild] = []
    try:
        line.show("asking the flake for its images")
        try:
            builder = await open_builder(inventory)
        except BuildsError as error:
            line.clear()
            for text in error.evidence:
                note(clean(f"  {text}"))
            raise Failure(FAILED, str(error), clean(error.remedy) or f"plasmatui explain {error.id}") from None
        unknown = [profile for profile in profiles if profile not in builder.profiles]
        if unknown:
            line.clear()
            raise Failure(
                USAGE,
                clean(f"{builder.reference} has no image of {unknown[0]!a} (nixosConfigurations.netboot-PROFILE)"),
                clean(f"it has: {', '.join(builder.profiles)}"),
            )
        async for each in builder.build(profiles or builder.profiles, output, lambda profile: _shown(line, profile)):
            line.clear()
            done.append(each)
            if not as_json:
                _print(each, _active(store, each.profile))
    finally:
        line.clear()
    return done


def _shown(line: LiveLine, profile: str) -> Callable[[str, float | None], None]:
    def show(text: str, percent: float | None) -> None:
        line.show(f"{profile}: {'' if percent is None else f'{percent:.0f} % '}{text}")

    return show


def _active(store: Store, profile: str) -> Manifest | None:
    """Return the active version of a profile, None if there is none or it is unknown."""
    from plasmatui.pxe.images.store import StoreError

    try:
        return next((each.manifest for each in store.versions(profile) if each.active), None)
    except StoreError:
        return None


def _print(build: ProfileBuild, active: Manifest | None) -> None:
    if build.image is None:
        note(clean(f"{build.profile}: not built: {build.message}"))
        for text in build.evidence:
            note(clean(f"  {text}"))
        note(clean(f"  do: {build.remedy or f'plasmatui explain {build.problem}'}"))
        note(clean(f"  the log is {build.log}"))
        return
    image = build.image
    verdict = "built" if image.bootable else "built, but cannot be booted"
    result(clean(f"{build.profile}: {verdict} in {units.duration(build.seconds)}, in {build.directory}"))
    for name, facts in image.files.items():
        if name != "netboot.ipxe":
            result(f"  {name} {units.size(facts.size)}{_trend(name, facts.size, active)}")
    if image.netboot is not None:
        result(clean(f"  init={image.netboot.init}"))
    for text in check_lines(tuple(check for check in image.checks if check.ok is not True)):
        result(text)


def _trend(name: str, size: int, active: Manifest | None) -> str:
    """Describe how a size differs from the active version."""
    before = active.files.get(name) if active is not None else None
    if before is None or not before.size:
        return ""
    if before.size == size:
        return ", same as the active version"
    return (
        f", {100 * (size - before.size) / before.size:+.1f} % compared with the active version's "
        f"{units.size(before.size)}"
    )


def _data(build: ProfileBuild, active: Manifest | None) -> dict[str, Any]:
    image = build.image
    message = build.message
    if image is not None and not image.bootable:
        message = "; ".join(check.message for check in image.checks if check.ok is False)
    problem = build.problem or ("build-failed" if message else "")
    return {
        "ok": not problem,
        "seconds": round(build.seconds, 1),
        "directory": str(build.directory),
        "log": str(build.log),
        "active": None
        if active is None
        else {"version": active.version, "files": {name: facts.size for name, facts in active.files.items()}},
        "image": None if image is None else check_data(image),
        "evidence": list(build.evidence),
        "remedy": build.remedy or None,
        "error": json_error(problem, message),
    }
