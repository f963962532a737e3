"""The lines around every view: cluster state, engine problems, title of the view, operations, keys."""

from __future__ import annotations

from rich.cells import cell_len
from textual.screen import Screen

from plasmatui.ui.context import Context
from plasmatui.ui.lines import Line
from plasmatui.ui.operations.running_bar import JOBS_SHOWN, Estimates, job_lines, pending_lines
from plasmatui.ui.screens import bars
from plasmatui.ui.screens.base import View


class Bars:
    """Redraws each line only when its text changes. Sets classes on `screen` that reserve space for them."""

    def __init__(self, screen: Screen[object]) -> None:
        self._screen = screen
        self._status = Line(id="status")
        self._banner = Line(id="banner")
        self._crumbs = Line(id="crumbs")
        self.above = (self._status, self._banner, self._crumbs)
        self.jobs = [Line(classes="job") for _ in range(JOBS_SHOWN + 1)]
        self.keys = Line(id="keys")
        self.estimates = Estimates()

    def say_status(self, context: Context, fresh: int) -> None:
        """Update the top line and the engine's problem below it. `fresh`: changes since the screen was frozen."""
        left, right = bars.status_parts(context, fresh, self._screen.size.width)
        self._status.say(left, right)
        why, keys = bars.banner_parts(context, self._screen.size.width)
        self._banner.set_class(bool(why), "on")
        self._screen.set_class(context.store.link.silent or (not context.store.link.online and bool(why)), "stale")
        self._banner.say(why, keys)

    def say_all(self, context: Context, view: View, fresh: int) -> None:
        """Update all lines for the current view."""
        self.say_status(context, fresh)
        self.say_jobs(context, view)
        self.say_view(context, view)

    def say_view(self, context: Context, view: View) -> None:
        """Update the lines that depend on cursor, marks and filters. Their cost does not grow with the rack."""
        self._place_toasts(view)
        width = self._screen.size.width
        crumbs = [*view.crumbs(), *bars.selection_parts(context, shows_cursor=view.shows_cursor)]
        room = width - sum(cell_len(text) for text, _ in crumbs)
        self._crumbs.say(bars.view_parts(context, view.SCOPE, room), [*crumbs, (" ", "")])
        self.keys.say(bars.key_parts(context, view.footer, width, view.idle(), context.targets()))

    def _place_toasts(self, view: View) -> None:
        # On the toasts alone: a class of the screen makes Textual style all widgets again.
        room = view.notice_room()
        for rack in self._screen.query_children("ToastRack"):
            rack.set_class(view.newest_below, "above")
            rack.set_class(room is not None, "confined")
            if room is None:
                rack.styles.margin = rack.styles.padding = None
                continue
            below = self._screen.size.height - view.region.y - room.bottom
            rack.styles.margin = (0, 0, max(0, below + 1), 0)
            rack.styles.padding = (0, 1, 0, max(0, room.x + 1))

    def say_jobs(self, context: Context, view: View) -> None:
        """Show the running operations, the most urgent first. The view of operations has them itself."""
        lines = pending_lines(context)
        if view.SCOPE != "operations":
            lines += job_lines(context, self._screen.size.width, self.estimates)
        for place, line in enumerate(self.jobs):
            line.set_class(place < len(lines), "on")
            line.say(*(lines[place] if place < len(lines) else ([], [])))
