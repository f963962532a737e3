"""Poll the PXE services while the Boot view is visible."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.worker import Worker

from plasmatui.client import EngineError, EngineUnreachableError
from plasmatui.model import wire
from plasmatui.ui.state.pxe_state import EVERY, Look

if TYPE_CHECKING:
    from plasmatui.ui.screens.base import View


class PxeFeed:
    """Sends one request of each kind at a time. Errors appear in place of the answer."""

    def __init__(self, view: View) -> None:
        self._view = view
        self._asking: dict[type[Look], Worker[None]] = {}
        self._reading: Worker[None] | None = None

    def look(self, *, fresh: bool = False) -> None:
        """Request outdated data, or everything with `fresh`."""
        context = self._view.context
        if not context.store.link.online or context.store.past is not None:
            return
        for kind in EVERY if fresh else context.store.pxe.due(context.clock()):
            task = self._asking.get(kind)
            if task is None or task.is_finished:
                context.store.pxe.asked[kind] = context.clock()
                self._asking[kind] = self._view.spawn(self._ask(kind(fresh)), f"ask {kind.__name__}")

    async def _ask(self, body: Look) -> None:
        context = self._view.context
        try:
            reply = await context.link.ask(body)
        except EngineError as error:
            context.store.fail_pxe(type(body), error.problem.message)
        except EngineUnreachableError:
            context.store.pxe.asked.pop(type(body), None)  # asked again when it is there
        else:
            assert isinstance(reply, wire.PxeServices | wire.Images | wire.Drift)
            context.store.take_pxe(reply)

    @property
    def reads(self) -> bool:
        """Return whether a version is being verified."""
        return self._reading is not None and not self._reading.is_finished

    def verify(self, version: str) -> None:
        """Verify a version by reading it, and show the result."""
        if not self.reads:
            self._reading = self._view.spawn(self._verify(version), f"verify {version}")

    def leave(self) -> bool:
        """Cancel the verification. Return False if none runs."""
        if self._reading is None or self._reading.is_finished:
            return False
        self._reading.cancel()
        return True

    async def _verify(self, version: str) -> None:
        view, store = self._view, self._view.context.store
        store.read_image(version, 0)
        try:
            async for answer in view.context.link.stream(wire.VerifyImage(version)):
                if isinstance(answer, wire.ImageProgress):
                    store.read_image(version, answer.bytes)
                    continue
                store.take_pxe(answer)
                wrong = [check.message for check in answer.checks if check.ok is False]
                told = f"{version}: {'; '.join(wrong)}" if wrong else f"{version} can be booted"
                view.tell(told, "error" if wrong else "")
        finally:
            store.read_image(version, None)
        self.look(fresh=True)

    def switch(self, body: wire.ActivateImage | wire.RollBackImage) -> None:
        """Change the version that machines boot, and show the result."""
        self._view.spawn(self._switch(body), "switch image")

    async def _switch(self, body: wire.ActivateImage | wire.RollBackImage) -> None:
        reply = await self._view.context.link.ask(body)
        assert isinstance(reply, wire.ImageSwitched)
        self._view.tell(f"{reply.profile}: {reply.before or 'nothing'} -> {reply.after}")
        for warning in reply.warnings:
            self._view.tell(warning, "warning")
        self.look(fresh=True)
