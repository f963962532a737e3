"""Base of all dialogs: frame, protection against accidental keys, and the three confirm levels."""

from __future__ import annotations

from collections.abc import Sequence
from time import monotonic
from typing import ClassVar, TypeVar

from textual import events
from textual.app import ComposeResult
from textual.await_complete import AwaitComplete
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.screen import ModalScreen
from textual.widget import Widget
from textual.widgets import Input, Static

from plasmatui.report.lines import TextLine, TextPart, text_line
from plasmatui.text import clean_line
from plasmatui.ui.commands.keymap import typed
from plasmatui.ui.context import Context, app_of, context_of
from plasmatui.ui.dialogs.option import Option
from plasmatui.ui.lines import Line, LinesPane
from plasmatui.ui.paragraph import Paragraph
from plasmatui.ui.terminal.internals import TypedInput
from plasmatui.ui.terminal.pacing import PacedScreen
from plasmatui.ui.terminal.too_small import TooSmall

GUARD = 0.5
"""Seconds during which a level 2 question ignores `y`, so that a key meant for the previous screen does nothing."""

ROOMY = 24
"""Terminal height in lines from which on the text has a blank line before it."""
AROUND = 5
"""Lines of a dialog besides its text and paragraphs: frame, phrase, choices."""

GONE = "nothing was done, because the engine is not connected. Press the key again to retry"

Answer = TypeVar("Answer")


class Choice(Static, can_focus=True):
    """An option selected with tab and enter, or by a click. Its text is never markup."""

    def __init__(self, text: str, *, id: str) -> None:  # noqa: A002 - Textual's word
        super().__init__(text, id=id, markup=False)


class Dialog(PacedScreen[Answer], ModalScreen[Answer]):
    """A modal dialog. Escape and `n` cancel it. Use `set_focus`: `Widget.focus` waits behind keys that were typed
    ahead."""

    AUTO_FOCUS = ""
    INPUT_KEYS: ClassVar[frozenset[str]] = frozenset(("escape",))
    """Keys that the dialog handles even if an input has the focus."""

    def __init__(self, title: str) -> None:
        super().__init__()
        self._title = clean_line(title, 200)
        self._typed_at = 0.0

    @property
    def context(self) -> Context:
        return context_of(self)

    def compose(self) -> ComposeResult:
        frame = Vertical(*self.contents(), id="frame")
        frame.border_title = self._title.replace("[", "\\[")
        yield frame
        yield TooSmall()

    def on_resize(self, event: events.Resize) -> None:
        self.query_one(TooSmall).look(self, event.size)

    def contents(self) -> Sequence[Widget]:
        """Return the widgets in the frame."""
        return ()

    def dismiss(self, result: Answer | None = None) -> AwaitComplete:
        """Close with an answer. Ignore a second key that arrives before the dialog is gone."""
        if self.app.screen is not self:
            return AwaitComplete()
        return super().dismiss(result)

    def say(self, text: str) -> None:
        """Show a message on the lower border. A toast would wait until the dialog is closed."""
        for frame in self.query("#frame"):  # there is none if the dialog was closed while it waited for the engine
            frame.border_subtitle = Content(clean_line(text, 200))

    def cancel(self) -> None:
        """Close without an answer."""
        self.dismiss(None)

    async def on_key(self, event: events.Key) -> None:
        if self.app.screen is not self:
            return
        if isinstance(self.focused, Input) and event.is_printable:
            return
        action = self.context.keymap.find("global", typed(event.key, event.character))
        if action is not None and action.id in ("global.pager", "global.editor"):
            event.stop()
            event.prevent_default()
            self.run_worker(self._open_outside(action.id), name=action.id)
            return
        if action is not None and action.id == "global.redraw":
            event.stop()
            app_of(self).redraw()
            return
        if isinstance(self.focused, Input) and event.key not in self.INPUT_KEYS:
            return
        self._typed_at = event.time
        if await self.pressed(typed(event.key, event.character)):
            event.stop()
            event.prevent_default()

    async def press(self, key: str) -> None:
        self._typed_at = monotonic()
        await self.pressed(key)

    async def _open_outside(self, action: str) -> None:
        """Open the text of the dialog in the pager or the editor."""
        from plasmatui.ui.terminal.external_viewers import editor, open_text, pager, shown_text, write_text

        argv = pager() if action == "global.pager" else editor()
        if problem := await open_text(self.app, argv, self._title.partition("   ")[0], write_text(shown_text(self))):
            self.say(problem)

    async def pressed(self, key: str) -> bool:
        """Handle a key. Return False to leave it to the widgets."""
        if key in ("esc", "n"):
            self.cancel()
            return True
        return False


class Confirm(Dialog[Answer]):
    """Asks for confirmation. `Cancel` has the focus and enter cancels; the confirm level decides how to accept."""

    INPUT_KEYS = frozenset(("escape", "tab", "shift+tab", "up", "down", "pageup", "pagedown"))

    def __init__(self, title: str) -> None:
        super().__init__(title)
        self.level = 1
        self.phrase = ""
        self.blocked = ""
        self.missing = ""
        self.escape_word = "cancel"
        self._left_field = False
        self._shown_at = 0.0
        self.body = LinesPane(id="body", wrap=True)
        self.verdict = Paragraph(id="verdict")
        self.phrase_line = Line(id="phrase-line")
        self.more = Line(id="more")
        self.phrase_input = TypedInput(id="phrase", select_on_focus=False)  # pasting would defeat the phrase
        self.phrase_input.cursor_blink = False
        self.phrase_input.display = self.phrase_line.display = False

    def contents(self) -> Sequence[Widget]:
        cancel, yes = Choice("[ esc: cancel ]", id="cancel"), Choice("[ y: yes ]", id="yes")
        return (
            self.body,
            self.verdict,
            self.phrase_line,
            self.phrase_input,
            Horizontal(cancel, yes, self.more, classes="choices"),
        )

    def on_mount(self) -> None:
        welcome = self.context.store.welcome
        if welcome is not None and welcome.environment.lower().startswith("prod"):
            frame, rack = self.query_one("#frame"), f"{welcome.cluster} ({welcome.environment})"
            frame.border_title = Content(clean_line(f"{self._title}  on {rack}", 250))
        self.set_focus(self.query_one("#cancel"))
        self._fit()

    def on_resize(self, event: events.Resize) -> None:
        self._fit()

    def on_paragraph_grown(self, event: Paragraph.Grown) -> None:
        event.stop()
        self._fit()

    def paragraphs(self) -> Sequence[Paragraph]:
        """Return the paragraphs around the text. They take as many lines as needed."""
        return (self.verdict,)

    def other_lines(self) -> int:
        """Return how many lines the dialog's further widgets may take."""
        return 0

    def _fit(self) -> None:
        """Give the text the remaining lines, so that question and answers always stay visible."""
        cramped = self.app.size.height < ROOMY
        self.set_class(cramped, "cramped")
        around = AROUND + (not cramped) + sum(each.height for each in self.paragraphs() if each.display)
        around += self.other_lines()
        self.body.styles.max_height = max(3, int(self.app.size.height * 0.9) - around)

    def question(
        self,
        lines: Sequence[TextLine],
        level: int,
        *,
        phrase: str = "",
        blocked: str = "",
        missing: str = "",
        yes: str = "yes",
        no: str = "",
    ) -> None:
        """Show the question. `blocked` says why it cannot be accepted, `missing` what has to come first. `yes`, `no`:
        what the keys do."""
        self.level, self.phrase, self.blocked, self.missing = level, phrase, blocked, missing
        self._shown_at = monotonic()
        for number in (1, 2, 3):
            self.set_class(level == number, f"level-{number}")
        self.body.set_lines(lines)
        open_ = not blocked and not missing
        self.phrase_input.cursor_blink = False
        self.phrase_input.display = self.phrase_line.display = level == 3 and open_
        accept = self.query_one("#yes", Choice)
        accept.display = level < 3 and open_
        accept.update(clean_line(f"[ y: {yes} ]", 80))
        self.query_one("#cancel", Choice).update(f"[ esc: {no or self.escape_word} ]")
        self.ask_for_phrase()
        self.verdict.say(self._verdict())
        if self.phrase_input.display and not self._left_field:
            self.set_focus(self.phrase_input)
        elif self.focused in (None, self.phrase_input):  # a dialog's own fields keep the focus
            self.set_focus(self.query_one("#cancel"))

    def to_choose(self) -> Option | None:
        """Return the option that must be chosen before there is a question."""
        return None

    def offer(self, lines: Sequence[TextLine]) -> None:
        """Show the values of `to_choose` as a list below these lines. Enter presses the letter of the selected one."""
        option = self.to_choose()
        assert option is not None
        self.question([*lines, *option.lines()], 1, missing="Choose with the arrows and enter, or press a letter.")
        self.body.choose(option.letters[option.proposed])

    async def on_lines_pane_chosen(self, event: LinesPane.Chosen) -> None:
        if self.to_choose() is not None:
            event.stop()
            await self.pressed(event.key)

    def ask_for_phrase(self) -> None:
        asked: list[TextPart] = [
            ('To go ahead, type "', ""),
            (self.phrase, "bold role-error"),
            ('" and press enter:', ""),
        ]
        self.phrase_line.say(asked, [("shift+tab: change options ", "role-muted")] if self.shows_options() else [])

    def shows_options(self) -> bool:
        """Whether options are in sight, whose letters the field of the phrase would take."""
        return False

    def _verdict(self) -> list[TextPart]:
        if self.blocked:
            return [(f"{self.context.glyphs['error']} {self.blocked}", "bold role-error")]
        return [(self.missing, "bold role-busy")] if self.missing else []

    def accepted(self) -> None:
        """Called when the user confirmed. Override it."""

    def _accept(self) -> None:
        if self.blocked or self.missing or (self.level == 2 and monotonic() - self._shown_at < GUARD):
            return
        if self.level and (not self.context.store.link.online or self.context.store.link.silent):
            self.verdict.say([(GONE, "bold role-error")])
            return
        self.accepted()

    async def pressed(self, key: str) -> bool:
        if key == "y":
            if self.level < 3:
                self._accept()
        elif key in ("up", "down") and self.to_choose() is not None:
            self.body.move(-1 if key == "up" else 1)
        elif key == "enter" and self.to_choose() is not None:
            await self.pressed(self.body.cursor)
        elif key == "enter":
            self.cancel()
        elif key in ("tab", "shift+tab") and self.phrase_input.display:
            self._left_field = key == "shift+tab" and not self._left_field  # to the keys of the options, and back
            self.set_focus(self.query_one("#cancel") if self._left_field else self.phrase_input)
        elif key in ("up", "down"):
            self.body.page(-0.2 if key == "up" else 0.2)
        elif key in ("pgup", "pgdn"):
            self.body.page(-1 if key == "pgup" else 1)
        else:
            return await super().pressed(key)
        return True

    def on_click(self, event: events.Click) -> None:
        if event.widget is not None and event.widget.id == "cancel":
            self.cancel()
        elif event.widget is not None and event.widget.id == "yes" and self.level < 3:
            self._accept()

    def on_input_submitted(self, event: Input.Submitted) -> None:
        event.stop()
        if self.level == 3 and self.phrase and event.value == self.phrase:
            self._accept()
        elif self.level == 3:
            self.verdict.say([(f"that is not {self.phrase}; nothing was done; esc cancels", "bold role-error")])


class ConfirmDialog(Confirm[bool]):
    """Question with a few lines of text. Level 0 is for questions that change no machine."""

    def __init__(
        self, title: str, lines: Sequence[str | TextLine], level: int = 1, *, yes: str = "yes", no: str = "cancel"
    ) -> None:
        super().__init__(title)
        self._yes, self._no = yes, no
        self._lines = tuple(text_line((line, "")) if isinstance(line, str) else line for line in lines)
        self._level = level

    def on_mount(self) -> None:
        self.question(self._lines, self._level, yes=self._yes, no=self._no)

    def accepted(self) -> None:
        self.dismiss(True)
