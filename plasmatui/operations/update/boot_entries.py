"""What a node's boot loader starts: one system for a single boot, and the default, with no choice left behind."""

from __future__ import annotations

from plasmatui.model.system import Mark
from plasmatui.nix import boot_entries, boot_loader, generations, grub, system_history
from plasmatui.nix.boot_loader import Kind, Loader
from plasmatui.nix.generations import release_argv
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.ssh import system
from plasmatui.operations.update.activation import Argvs, activate_between, unit_of
from plasmatui.operations.update.boot_state import NO_WAY_BACK, BootState, refusal
from plasmatui.operations.update.change_method import Change, Target
from plasmatui.operations.update.generations import LIMIT
from plasmatui.operations.update.health_gates import judge_units_now
from plasmatui.remote.batch import Required, ask_batch
from plasmatui.remote.retrying import ask
from plasmatui.text import clean_line

NO_ONE_TIME_BOOT = "its boot loader has no one-time boot"


def profile_argv(target: Target) -> Required:
    """Return the command that points the system profile to a system."""
    number = target.number
    return Required(generations.choose_argv(number) if number else generations.set_profile_argv(target.system))


async def read_loader(work: NodeWork, default: str, before: Argvs = ()) -> Loader:
    """Run programs, and return the boot loader then. `default`: a system that it has an entry for."""
    results = await ask_batch(system(work), (*before, *boot_loader.ARGVS), limit=LIMIT)
    return boot_loader.parse_loader([each.out for each in results[len(before) :]], default)


async def _write_loader(work: NodeWork, default: str, before: Argvs) -> Loader:
    """Run programs, let a system write the boot loader with itself as the default, and read that back."""
    done = await activate_between(work, default, "boot", before, boot_loader.ARGVS)
    return boot_loader.parse_loader([each.out for each in done.after], default) if done.after else Loader()


async def boot_once(work: NodeWork, change: Change, state: BootState) -> None:
    """Write entries for the old and the new system, keep the old one as the default, and select the new one for one
    boot. If the boot loader cannot do that, the new system becomes the default if the operation allows it, and the
    record says so.

    Raises:
        NodeFailedError: `NO_WAY_BACK`; "bootloader-failed": there is no entry for the new system.
    """
    old, new = change.old, change.new
    # First: the node may never answer again to be told more.
    marks = (
        ()
        if system_history.entry_of(state.history, new.system)
        else (system_history.mark_argv(new.system, Mark.UNTRIED),)
    )
    if not (why := state.no_way_back(old)):
        added = boot_loader.must_be_added(state.loader, state.history, old.default, new.system, is_new=not new.number)
        if old.default in added:
            work.log(
                "the old system is added again as a generation, so that configurationLimit does not remove its boot "
                "entry"
            )
        targets = (*map(Target, added), Target(old.default, old.number))
        written = await _write_loader(work, old.default, (*marks, *map(profile_argv, targets)))
        if not (why := await _choose(work, change, written)):
            return
    if not change.method.may_go_without_way_back:
        raise NodeFailedError(NO_WAY_BACK, f"{work.node} was not rebooted: {refusal(why)}")
    await judge_units_now(work, change)
    written = await _write_loader(work, new.system, (*marks, profile_argv(new), *undoing_choices(work)))
    await verify_default(work, written, new, change.runs)
    work.update(
        message=f"{work.node}: {NO_ONE_TIME_BOOT}, so the new system becomes the default before it has ever booted"
    )
    work.log(f"{NO_ONE_TIME_BOOT}: {why}")


async def _choose(work: NodeWork, change: Change, found: Loader) -> str:
    """Select the new system for one boot, if the old one is read back as the default. Return why not, or ""."""
    old = change.old
    entry = found.entry(change.runs) or found.entry(change.new.system, change.new.number or _newest(found))
    if entry is None and found.kind is not Kind.OTHER:
        raise _no_entry(work, found, change.new)
    if found.kind is Kind.SYSTEMD_BOOT:
        found = await _reset_default(work, found, old.number, old.default)
        found = await _pin_default(work, found, old.number, old.default)
    if (why := boot_loader.no_way_back(found, old.trial(written=True))) or entry is None:
        return why
    try:
        choose = found.once_argv(entry.id)
    except ValueError as error:
        return str(error)
    release = release_argv(unit_of(work, old.default, "boot"))
    _, chosen, block = await ask_batch(system(work), (release, choose, grub.ENVIRONMENTS_ARGV), limit=LIMIT)
    stored = grub.next_entries(block.out.decode(errors="replace"))
    if chosen.status != 0 or (found.kind is Kind.GRUB and set(stored) != {entry.id}):
        output = clean_line(chosen.err.decode(errors="replace").strip(), 200)
        return f"{found.kind.value} cannot select a system for one boot only{f' ({output})' if output else ''}"
    return ""


def _newest(found: Loader) -> int:
    return max((entry.number for entry in found.entries), default=0)


def undoing_choices(work: NodeWork) -> Argvs:
    """Return the programs that undo what `boot_once` chose in EFI variables; they fail with GRUB. Run them before the
    boot loader is written: from 26.05 on, NixOS names its default in the same variable."""
    pinned = (boot_entries.default_argv(""),) if work.history.begun("boot-once") else ()
    return (boot_entries.once_argv(""), *pinned)


async def make_default(work: NodeWork, target: Target, runs: str) -> None:
    """Make a system the profile's and the boot loader's default without activating it. Raises: as `verify_default`."""
    written = await _write_loader(work, target.system, (profile_argv(target), *undoing_choices(work)))
    await verify_default(work, written, target, runs)
    await ask(system(work), release_argv(unit_of(work, target.system, "boot")), limit=LIMIT)


async def force_default(work: NodeWork, target: Target, runs: str) -> None:
    """Make a system that has an entry already the default, as `make_default` does. If its boot loader cannot be
    written, as with a full /boot, only the default is changed, which needs no free space. The record then says so.

    Raises: as `make_default`.
    """
    failure = NodeFailedError("bootloader-failed", f"{work.node}: its boot loader has kept its former default")
    try:
        await make_default(work, target, runs)
    except NodeFailedError as error:
        failure = error

    def is_default(found: Loader) -> bool:
        return found.kind is Kind.OTHER or found.boots(target.number or _newest(found), target.system, runs)

    found = await read_loader(work, target.system)
    if is_default(found):
        return
    entry = found.entry(runs) or found.entry(target.system, target.number)
    if entry is None:
        raise failure
    work.log(failure.message)
    remark = "Its boot menu could not be written again, so only its default was changed. Check whether /boot is full."
    if found.kind is Kind.GRUB:
        await _overwrite_grub_default(work, entry.id)
    else:
        await ask(system(work), boot_entries.default_argv(entry.id), limit=LIMIT)
        remark += ' Before another tool updates the node, run `bootctl set-default ""` there.'
    if not is_default(await read_loader(work, target.system)):
        raise failure
    work.update(message=remark)


async def _overwrite_grub_default(work: NodeWork, entry_id: str) -> None:
    """Change only the default entry in GRUB's menus. The next system that writes the menu makes itself the default
    again."""
    host = system(work)
    listed = await ask(host, grub.MENUS_ARGV, limit=LIMIT)
    for path in listed.out.decode(errors="replace").split():
        try:
            changed = grub.with_default((await host.get(path, limit=LIMIT)).decode(), entry_id)
        except ValueError as error:
            raise NodeFailedError("bootloader-failed", f"{work.node}: /boot may be full, and {error}") from error
        await ask(host, grub.overwrite_argv(path), input=changed.encode(), limit=LIMIT, check=True)


async def verify_default(work: NodeWork, found: Loader, target: Target, runs: str) -> None:
    """Make sure that a system, or its specialisation `runs`, boots next. `found`: the loader that it has just written.

    Raises:
        NodeFailedError: "bootloader-failed".
    """
    number, systems = target.number or _newest(found), (target.system, runs)
    if found.kind is Kind.OTHER:
        return
    if found.kind is Kind.GRUB:
        await _verify_grub(work, found, target)
        return
    if found.entry(target.system, number) is None and not target.number:
        raise _no_entry(work, found, target)
    found = await _reset_default(work, found, number, *systems)
    if found.boots(number, *systems):
        return
    # lanzaboote boots the newest generation, and a configurationLimit keeps only the newest. An EFI variable would
    # override the default for all later systems, too.
    found = await _write_loader(work, target.system, (profile_argv(Target(target.system)),))
    number = _newest(found)
    if found.entry(target.system, number) is None:
        raise _no_entry(work, found, target)
    work.log(f"its boot loader starts the newest generation, so the system was added again as generation {number}")
    found = await _reset_default(work, found, number, *systems)
    if not found.boots(number, *systems):
        if not (await _pin_default(work, found, number, target.system)).boots(number, *systems):
            raise NodeFailedError("bootloader-failed", f"{work.node}: {_other_default(found, number)}")
        work.update(
            message='an EFI variable makes it boot next. To clear that, run `bootctl set-default ""` on the node'
        )


async def _verify_grub(work: NodeWork, found: Loader, target: Target) -> None:
    if any(found.next_entries):
        found = await read_loader(work, target.system, (found.once_argv(""),))
    if left := max(found.next_entries, default=""):
        text = f"{work.node}: GRUB would boot {clean_line(left, 120)}. Clear next_entry in each /boot*/grub/grubenv."
        raise NodeFailedError("bootloader-failed", text)
    if found.entry(target.system) is None:
        raise _no_entry(work, found, target)


async def _reset_default(work: NodeWork, found: Loader, number: int, *systems: str) -> Loader:
    """Clear the EFI variables if they make another system boot. Return the loader then."""
    for reset in (boot_entries.once_argv(""), boot_entries.default_argv("")):
        if not found.boots(number, *systems):
            work.log(_other_default(found, number))
            found = await read_loader(work, systems[0], (reset,))
    return found


async def _pin_default(work: NodeWork, found: Loader, number: int, default: str) -> Loader:
    """Make a system boot by default by the EFI variable, if nothing else does. Return the loader then."""
    if found.boots(number, default) or (entry := found.entry(default, number)) is None:
        return found
    return await read_loader(work, default, (boot_entries.default_argv(entry.id),))


def _other_default(found: Loader, number: int) -> str:
    boots = f"generation {found.default.number}" if found.default is not None else "another system"
    return f"{boots} boots by default instead of generation {number}"


def _no_entry(work: NodeWork, found: Loader, target: Target) -> NodeFailedError:
    name = f"generation {target.number}" if target.number else "the new generation"
    return NodeFailedError(
        "bootloader-failed",
        f"{work.node}: the boot loader has no entry for {name}. Check whether /boot is full.",
        tuple(f"generation {each.number}: {each.id}" for each in found.entries[:6]),
    )
