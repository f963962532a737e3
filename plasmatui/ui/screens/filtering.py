"""Base of views whose rows can be filtered."""

from __future__ import annotations

from plasmatui.ui.nodes.cell_content import shown_words
from plasmatui.ui.prompt import PromptUse
from plasmatui.ui.screens.base import View
from plasmatui.ui.screens.messages import (
    CommandRequested,
    PromptRequested,
)
from plasmatui.ui.state.filter import Filter, FilterError, parse_filter


class FilteringView(View):
    """`/` opens the filter, which applies while typing. Subclasses apply it in `_use`."""

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002 - Textual's word
        super().__init__(id=id)
        self.filter = Filter()

    def _use(self, new: Filter) -> None:
        """Apply the filter."""
        self.filter = new

    def condition(self, name: str) -> str:
        """Return a node's condition in a word."""
        return self.context.condition(name)

    def _shown_words(self, name: str) -> str:
        return shown_words(self.context, name)

    def action_filter(self) -> None:
        before = self.filter
        self.request(
            PromptRequested(
                PromptUse(
                    "/",
                    self.set_filter,
                    change=self.set_filter,
                    cancel=lambda: self._use(before),
                    history=list(self.context.filters.values()),
                    value=before.text,
                )
            )
        )

    def action_filters(self) -> None:
        """Choose a saved filter."""
        from plasmatui.ui.dialogs.menu import MenuDialog, MenuItem

        saved = self.context.filters
        items = [MenuItem(f"use {name}", name, text) for name, text in saved.items()]
        if self.filter and self.filter.text not in saved.values():
            items.append(MenuItem("save", "save the current filter ...", self.filter.text))
        if saved:
            items.append(MenuItem("forget", "forget one ..."))
        if not items:
            self.tell("no filter is saved yet. Press / to filter, then f to save it", "warning")
            return

        def chosen(what: str | None) -> None:
            if what in ("save", "forget"):
                self.request(CommandRequested(f"filter {what} "))
            elif what:
                self.set_filter(saved[what.removeprefix("use ")])

        self.app.push_screen(MenuDialog("Saved filters", items), chosen)

    def set_filter(self, text: str) -> str:
        """Filter the rows. Return the error in the text, "" on success."""
        from plasmatui.inventory.nodesets import resolve

        nodes = tuple(self.context.store.nodes.values())
        try:
            self._use(
                parse_filter(text, lambda words: frozenset(resolve(words, nodes)), self.condition, self._shown_words)
            )
        except FilterError as error:
            return str(error)
        return ""
