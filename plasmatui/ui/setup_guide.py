"""Names the next thing that this host lacks to boot and install nodes, and offers to supply it when its key is
pressed."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import Callable, Sequence
from pathlib import Path
from time import monotonic
from typing import TYPE_CHECKING, Any, Final, cast

from plasmatui.base.background import BackgroundJob
from plasmatui.inventory.ranges import fold
from plasmatui.model.words import Role
from plasmatui.report.lines import TextPart
from plasmatui.ui.lines import Line
from plasmatui.ui.terminal.pacing import repeat_supervised

if TYPE_CHECKING:
    from plasmatui.inventory.inventory import Inventory
    from plasmatui.setup.missing import Missing
    from plasmatui.ui.screens.host import Host
    from plasmatui.ui.terminal.pacing import PacedApp

FIRST_CHECK: Final = 0.5
"""Seconds until the first check, which would otherwise delay the first frame."""
INTERVAL: Final = 3.0
MAX_AGE: Final = 30.0
"""Seconds between two checks while the inventory stays the same. A change of it is noticed within `INTERVAL`."""

_PAUSE_IF_FAILED: Final = '"$@" || { printf "Press enter to go back. "; read -r _; exit 1; }'


class Guide(Line):
    """Does nothing without `TuiOptions.guide`, or for a client that is not the inventory's administrator."""

    def __init__(self, main: Host) -> None:
        super().__init__(id="guide")
        self._main = main
        self._missing: Missing | None = None
        self._inventory: tuple[int, Inventory | None] = 0, None
        self._checked = 0.0

    def on_mount(self) -> None:
        if self._main.context.options.guide:
            self.set_timer(FIRST_CHECK, self.check, name="guide-first")
            repeat_supervised(self, INTERVAL, BackgroundJob("guide"), self._poll)

    async def _poll(self) -> None:
        changed = await asyncio.to_thread(_changed, self._main.context.options.inventory)
        if changed != self._inventory[0] or monotonic() - self._checked > MAX_AGE:
            await self.check()

    async def check(self) -> None:
        self._checked = monotonic()
        context = self._main.context
        self._missing = await asyncio.to_thread(self._find_missing, context.options.inventory)
        self.show_hint()

    def show_hint(self) -> None:
        """While an operation has failed, its line is the one that says what to do next."""
        failed = self._main.context.store.failed
        parts = self._hint(self._missing) if self._missing is not None and self._may_supply and not failed else []
        self.set_class(bool(parts), "on")
        self.say(parts)

    @property
    def _may_supply(self) -> bool:
        context = self._main.context
        return context.role.covers(Role.ADMIN) and not context.read_only

    def _find_missing(self, path: Path) -> Missing:
        from plasmatui.inventory.inventory import InventoryError
        from plasmatui.inventory.loader import load
        from plasmatui.setup.missing import Missing, find_missing

        if (changed := _changed(path)) != self._inventory[0]:
            self._inventory = changed, None
            with contextlib.suppress(InventoryError):  # the engine reports it
                self._inventory = changed, load(path)
        inventory = self._inventory[1]
        return find_missing(inventory) if inventory is not None and os.access(path, os.W_OK) else Missing()

    def _hint(self, missing: Missing) -> list[TextPart]:
        if not missing.builtin and not missing.ssh_only:
            return []
        if missing.image:
            text, act, effect = "There is no installer to boot.", "boot", "fetch it"
        elif missing.first_boot:
            text, act, effect = "The boot servers have an installer.", "boot", "boot a machine into it"
        elif missing.flake:
            text, act, effect = "An installation needs a flake.", "install", "generate one, or use yours"
        elif missing.programs:
            text, act, effect = f"An installation needs {' and '.join(missing.programs)}.", "install", "install"
        else:
            return []
        key = self._main.context.keymap.first(f"nodes.{act}")
        return [(f" {text} ", "bold"), (f"  {key}", "bold role-busy"), (f" {effect}", "")]

    def offer(self, act: str, targets: Sequence[str], then: Callable[[], None]) -> None:
        """Offer what an act lacks for these nodes, one thing after the other, and call `then`. An offer can be
        declined, since not every order of the act needs everything."""
        missing = self._missing if self._may_supply else None
        if missing is not None and act == "boot" and not missing.image.isdisjoint(targets):
            lines = (
                "There is no installer for these machines to boot.",
                "You can download one from nix-community/nixos-images now (about 500 MB).",
            )
            self._propose("No installer", lines, "fetch it", self._own_command("images", "fetch"), then, then)
        elif missing is not None and act == "install":
            self._offer_flake(missing, targets, then)
        else:
            then()

    def _offer_flake(self, missing: Missing, targets: Sequence[str], then: Callable[[], None]) -> None:
        def go_on() -> None:
            self._offer_programs(missing.programs, then)

        argv = self._own_command("setup", "flake", fold(targets))
        disks = "You will choose a disk for each machine that is running the installer. Nothing is wiped yet."
        if missing.ssh_only.issuperset(targets):
            disks = "The servers will keep the network settings in the inventory. Nothing is wiped yet."
        if not missing.flake.isdisjoint(targets):
            lines = ("NixOS is installed from a flake, but the inventory does not specify one.", disks)
            self._propose("No flake", lines, "generate one, or use yours", argv, go_on, then)
        elif lacking := missing.disks.intersection(targets):
            self._propose(
                "No disk", (f"The inventory specifies no disk for {fold(lacking)}.", disks), "choose", argv, go_on, then
            )
        else:
            go_on()

    def _offer_programs(self, programs: Sequence[str], then: Callable[[], None]) -> None:
        if not programs:
            then()
            return
        lines = (
            f"An installation needs {' and '.join(programs)} on this host.",
            "plasmatui setup can install them. It shows what root must run, and asks first.",
        )
        self._propose("No nix", lines, "run it", self._own_command("setup", "--nix", "--no-screen"), then, then)

    def _own_command(self, *words: str) -> tuple[str, ...]:
        from plasmatui.base.launch import own_command

        program = own_command("plasmatui", "-i", str(self._main.context.options.inventory), *words)
        return ("sh", "-c", _PAUSE_IF_FAILED, "sh", *program)

    def _propose(
        self,
        title: str,
        lines: Sequence[str],
        yes: str,
        argv: Sequence[str],
        supplied: Callable[[], None],
        declined: Callable[[], None],
    ) -> None:
        from plasmatui.ui.dialogs.base import ConfirmDialog

        def answered(accepted: bool | None) -> None:
            if accepted:
                self._main.spawn(self._supply(argv, supplied), "supply")
            else:
                declined()

        self._main.app.push_screen(ConfirmDialog(title, lines, 0, yes=yes, no="continue anyway"), answered)

    async def _supply(self, argv: Sequence[str], then: Callable[[], None]) -> None:
        from plasmatui.ui.terminal.programs import run_in_terminal

        status = await run_in_terminal(cast("PacedApp[Any]", self._main.app), argv)
        await self.check()
        if status == 0:
            then()


def _changed(path: Path) -> int:
    try:
        return path.stat().st_mtime_ns
    except OSError:
        return 0
