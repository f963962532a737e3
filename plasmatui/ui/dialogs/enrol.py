"""Add an unknown machine to the inventory after it contacted the boot servers."""

from __future__ import annotations

from collections.abc import Sequence

from textual.containers import Horizontal
from textual.widget import Widget
from textual.widgets import Input, Label
from textual.worker import Worker

from plasmatui.client import EngineError, EngineUnreachableError
from plasmatui.model import wire
from plasmatui.model.boot import UnknownClient
from plasmatui.report.lines import TextLine, text_line
from plasmatui.ui.dialogs.base import Confirm
from plasmatui.ui.screens.toasts_and_workers import spawn

FIELDS = (("name", "name"), ("profile", "profile"), ("bmc", "BMC address"), ("provisioning_ip", "address"))
_ROLES = {"+": "role-ok", "-": "role-error"}


class EnrolDialog(Confirm[wire.EnrolNode]):
    """Shows input fields, then the resulting change of the inventory file. `y` writes it."""

    def __init__(self, client: UnknownClient) -> None:
        super().__init__(f"Enrol {client.mac}")
        self._client = client
        self._fields = {field: Input(id=field, select_on_focus=False) for field, _ in FIELDS}
        host = client.hostname.partition(".")[0]
        if host.replace("-", "").isalnum() and host.isascii():
            self._fields["name"].value = host
        self._shown: wire.EnrolNode | None = None
        self._asking: Worker[None] | None = None

    def contents(self) -> Sequence[Widget]:
        rows = []
        for field, title in FIELDS:
            self._fields[field].cursor_blink = False
            rows.append(Horizontal(Label(f"{title:<12}", markup=False), self._fields[field], classes="field"))
        return (*rows, *super().contents())

    def on_mount(self) -> None:
        self._invite()
        self.call_next(self._fields["name"].focus)  # after `Confirm` has put the focus on Cancel

    def _invite(self) -> None:
        self._shown = None
        text = "Name an existing or new node for this MAC. A new one needs a profile, or the fetched installer."
        self.question((text_line((text, "role-muted")),), 1, missing="Enter shows the change to the inventory file.")

    def _request(self, apply: bool) -> wire.EnrolNode:
        values = {field: self._fields[field].value.strip() for field, _ in FIELDS}
        return wire.EnrolNode(mac=self._client.mac, apply=apply, **values)

    def on_input_changed(self, event: Input.Changed) -> None:
        event.stop()
        if self._shown is not None and self._request(False) != self._shown:
            self._invite()

    def on_input_submitted(self, event: Input.Submitted) -> None:
        event.stop()
        if self._asking is None or self._asking.is_finished:
            self._asking = spawn(self, self._ask(self._request(False)), "enrol-diff")

    async def _ask(self, request: wire.EnrolNode) -> None:
        if not request.name:
            self.question((text_line(("a name is required", "role-error")),), 1, blocked="a name is required")
            return
        try:
            reply = await self.context.link.ask(request)
        except EngineError as error:
            self.question((text_line((error.problem.message, "role-error")),), 1, blocked="the engine rejected it")
            return
        except EngineUnreachableError as error:
            self.question((text_line((str(error), "role-error")),), 1, blocked="the engine is not connected")
            return
        assert isinstance(reply, wire.EnrolReply)
        self._shown = request
        self.question(diff_lines(reply.diff), 1)
        self.set_focus(self.query_one("#cancel"))

    def accepted(self) -> None:
        if self._shown is not None:
            self.dismiss(self._request(True))


def diff_lines(text: str) -> list[TextLine]:
    return [text_line((line, _ROLES.get(line[:1], "role-muted"))) for line in text.splitlines()]
