"""Dialog of an order: offers its declared options and shows the plan."""

from __future__ import annotations

from typing import Any

from plasmatui.inventory.ranges import fold
from plasmatui.model.order import Act, BaseOrder, Setting, filled, settings
from plasmatui.model.orders import ORDERS, orders_of
from plasmatui.report.lines import Part
from plasmatui.report.node import boot_words
from plasmatui.report.standing import standing
from plasmatui.ui.dialogs.order import Option, OrderDialog
from plasmatui.ui.paragraph import Unit
from plasmatui.ui.screens.messages import CommandRequested

TYPE = ":"
"""Key that continues in the `:` line, for options whose values are typed."""


class Choice:
    """An option of an order in the dialog."""

    def __init__(self, setting: Setting, given: BaseOrder | None) -> None:
        declared = setting.options[0]
        offered, letters = declared.offered, declared.keys
        value = setting.usual if given is None else setting.of(given)
        if given is not None and value not in offered:  # from the `:` line, which takes more
            offered = {value: str(value), **offered}
            letters = letters if len(letters) == 1 else f"1{letters}"
        self.path = setting.path
        self.values = tuple(offered)
        unknown = given is None and len(letters) > 1
        self.option = Option(declared.title, tuple(offered.values()), letters, -1 if unknown else self._place(value))

    def _place(self, value: Any) -> int:
        return self.values.index(value)


class ActDialog(OrderDialog):
    """Asks for the options of an order and for confirmation. `given` contains preset options."""

    def __init__(
        self, act: Act, targets: tuple[str, ...], hidden: frozenset[str], given: BaseOrder | None = None
    ) -> None:
        self.act = act
        self._kinds = orders_of(act)
        self._given = given
        about = [ORDERS[kind] for kind in self._kinds]
        self.PACED = all(each.paced for each in about)
        super().__init__(f"{act.title}{self._fixed()}", targets, hidden)
        chosen = 0 if len(about) == 1 else -1 if given is None else self._kinds.index(type(given))
        self.what = Option("", tuple(each.choice for each in about), "".join(each.letter for each in about), chosen)
        self.choices = {kind: self._choices(kind) for kind in self._kinds}

    def _choices(self, kind: type[BaseOrder]) -> list[Choice]:
        given = self._given if isinstance(self._given, kind) else None
        return [Choice(setting, given) for setting in settings(kind) if setting.options[0].keys]

    def _fixed(self) -> str:
        """Describe the preset options that cannot be changed here, for the title."""
        if self._given is None:
            return ""
        found = [(each.options[0], each.of(self._given), each.usual) for each in settings(type(self._given))]
        shown = [(option, value) for option, value, usual in found if option.title and value != usual]
        return "".join(f" {option.title} {value}" for option, value in shown if not option.keys)

    def kinds(self) -> list[Option]:
        return [self.what] if len(self._kinds) > 1 else []

    def options(self) -> list[Option]:
        chosen = self.choices[self._kinds[self.what.chosen]] if self.what.chosen >= 0 else []
        return [choice.option for choice in chosen]

    def _typed_options(self) -> list[str]:
        """Return the flags of the chosen order whose values have to be typed."""
        found = settings(self._kinds[self.what.chosen]) if self.what.chosen >= 0 else ()
        options = (setting.options[0] for setting in found)
        return [option.flags.split(",")[-1] for option in options if option.flags and option.value and not option.keys]

    def more_options(self) -> list[Unit]:
        flags = self._typed_options()
        return (
            [((f" {TYPE}", "bold role-busy"), (" more", ""), (f" ({', '.join(flags)})", "role-muted"))] if flags else []
        )

    async def pressed(self, key: str) -> bool:
        if key != TYPE or not (flags := self._typed_options()):
            return await super().pressed(key)
        words = f"{ORDERS[self._kinds[self.what.chosen]].words} {fold(self.targets)}"
        command = words if self.plan is None else self.plan.cli.removeprefix("plasmatui ")
        below = self.app.screen_stack[-2]
        self.cancel()
        below.post_message(CommandRequested(f"{command} {flags[0]} "))
        return True

    def order(self) -> BaseOrder | None:
        if self.what.chosen < 0:
            return None
        kind = self._kinds[self.what.chosen]
        choices = self.choices[kind]
        if any(choice.option.chosen < 0 for choice in choices):
            return None
        values = {choice.path: choice.values[choice.option.chosen] for choice in choices}
        return filled(kind, values, self._given if isinstance(self._given, kind) else None)

    def now(self, name: str) -> Part:
        state = self.context.store.state(name)
        power, role = super().now(name)
        if self.act.id == "bootdev":
            return (f"{power}  boot: {boot_words(state) or 'not read yet'}", role)
        if self.act.id == "identify":
            return ("light on", "role-mark") if state.identify else ("light off", "role-muted")
        told = standing(state, self.context.glyphs, 0.0, self.context.work.get(name))
        return (power, role) if told.word == state.power.value else (f"{power}  {told.word}", told.style or role)
