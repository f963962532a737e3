"""Keeps a BMC session open only while it is needed: `keep_session: false`, for BMCs with few sessions."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from typing import Final

from plasmatui.bmc.controller import Console, Controller
from plasmatui.model.bios import Bios
from plasmatui.model.bmc import BootDevice, FruField, SelEntry, SensorReading
from plasmatui.model.facts import Identity
from plasmatui.model.power_report import PowerReport, RestorePolicy
from plasmatui.model.words import Power, PowerAction

IDLE: Final = 3.0
"""Seconds to keep the session after its last use, so that the next query, such as for a changing power state, can
reuse it."""


class ShortSession:
    """A `Controller` that logs out shortly after its last use. An open serial console counts as use."""

    def __init__(self, controller: Controller) -> None:
        self.target = controller.target
        self._controller = controller
        self._uses = 0
        self._until = 0.0
        self._timer: asyncio.TimerHandle | None = None
        self._ending: asyncio.Task[None] | None = None

    @asynccontextmanager
    async def _use(self, seconds: float = IDLE) -> AsyncIterator[Controller]:
        """Return the controller. Keep its session for at least `seconds` after this use."""
        self._uses += 1
        try:
            if self._ending is not None:  # a request would fail while its session is closing
                await asyncio.wait({self._ending})
            yield self._controller
        finally:
            self._until = max(self._until, asyncio.get_running_loop().time() + seconds)
            self._done()

    def _done(self) -> None:
        """Mark a use as finished."""
        self._uses -= 1
        if self._timer is not None:
            self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_at(self._until, self._log_out) if not self._uses else None

    def _log_out(self) -> None:
        self._timer = None
        if not self._uses:
            self._ending = asyncio.create_task(self._controller.close(), name=f"log out {self.target.node}")

    async def connect(self) -> None:
        async with self._use() as bmc:
            await bmc.connect()

    async def power(self) -> Power:
        async with self._use() as bmc:
            return await bmc.power()

    async def order_power(self, action: PowerAction) -> str:
        async with self._use() as bmc:
            return await bmc.order_power(action)

    async def boot_device(self) -> BootDevice | None:
        async with self._use() as bmc:
            return await bmc.boot_device()

    async def set_boot_device(self, boot: BootDevice) -> None:
        async with self._use() as bmc:
            await bmc.set_boot_device(boot)

    async def identify(self, seconds: int) -> None:
        # Over Redfish the light is switched off when the session closes.
        async with self._use(max(seconds + 1.0, IDLE)) as bmc:
            await bmc.identify(seconds)

    async def bios(self, *, versions: bool = False) -> Bios:
        async with self._use() as bmc:
            return await bmc.bios(versions=versions)

    async def set_bios(self, settings: Mapping[str, str]) -> None:
        async with self._use() as bmc:
            await bmc.set_bios(settings)

    async def set_password(self, password: str) -> None:
        async with self._use() as bmc:
            await bmc.set_password(password)

    async def restart(self) -> None:
        async with self._use() as bmc:
            await bmc.restart()

    async def sensors(self) -> tuple[SensorReading, ...]:
        async with self._use() as bmc:
            return await bmc.sensors()

    async def sel(self) -> tuple[SelEntry, ...]:
        async with self._use() as bmc:
            return await bmc.sel()

    async def power_report(self, *, gives_way: bool = False) -> PowerReport:
        async with self._use() as bmc:
            return await bmc.power_report()

    async def restore_policy(self) -> RestorePolicy | None:
        async with self._use() as bmc:
            return await bmc.restore_policy()

    async def identity(self, *, full: bool = False) -> Identity:
        async with self._use() as bmc:
            return await bmc.identity(full=full)

    async def inventory(self) -> tuple[FruField, ...]:
        async with self._use() as bmc:
            return await bmc.inventory()

    async def open_console(
        self, on_data: Callable[[bytes], None], on_down: Callable[[str, str], None], *, takeover: bool
    ) -> Console:
        lent = _Lent(self._done)

        def down(id: str, message: str) -> None:  # noqa: A002 - as in `Console`
            lent.over()
            on_down(id, message)

        self._uses += 1
        try:
            async with self._use() as bmc:
                lent.console = await bmc.open_console(on_data, down, takeover=takeover)
        except BaseException:
            lent.over()
            raise
        return lent

    async def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self._ending is not None:
            await asyncio.wait({self._ending})
        await self._controller.close()

    def describe(self, action: PowerAction | BootDevice | str) -> str:
        return self._controller.describe(action)


class _Lent:
    """An open console that reports its end once."""

    console: Console

    def __init__(self, done: Callable[[], None]) -> None:
        self._tell: Callable[[], None] | None = done

    @property
    def note(self) -> str:
        return self.console.note

    def over(self) -> None:
        tell, self._tell = self._tell, None
        if tell is not None:
            tell()

    def write(self, data: bytes) -> None:
        self.console.write(data)

    def send_break(self) -> None:
        self.console.send_break()

    async def close(self) -> None:
        try:
            await self.console.close()
        finally:
            self.over()
