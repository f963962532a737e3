"""Dialog of an order: offers its kinds and declared options, and shows the plan."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from textual.widget import Widget
from textual.widgets import Input

from plasmatui.inventory.ranges import fold
from plasmatui.model.bmc import Device
from plasmatui.model.operation import (
    BootDeviceOrder,
    BootOrder,
    PowerOrder,
    RebootOrder,
    ReplaceOrder,
    ReprovisionOrder,
    RollbackOrder,
)
from plasmatui.model.order import Act, BaseOrder, Setting, command_line, filled, settings
from plasmatui.model.orders import ORDERS, orders_of
from plasmatui.model.words import Power, PowerAction
from plasmatui.report.lines import TextPart
from plasmatui.report.node import describe_boot_override
from plasmatui.report.node_summary import node_status
from plasmatui.report.plan_details import LABEL_WIDTH
from plasmatui.ui.dialogs.option import Option
from plasmatui.ui.dialogs.order import OrderDialog
from plasmatui.ui.paragraph import Paragraph, Unit
from plasmatui.ui.screens.messages import CommandRequested

if TYPE_CHECKING:
    from plasmatui.ui.dialogs.command_field import CommandField

EDITING = "Type or paste the command. Enter starts a new line, and tab shows the plan."

TYPE = ":"
"""Key that continues in the `:` line, for options whose values are typed."""


@dataclass(frozen=True)
class Variant:
    """One thing that a dialog can order: a kind of order, with the `values` that tell it from the other variants."""

    letter: str
    word: str
    kind: type[BaseOrder]
    values: dict[Any, Any] = field(default_factory=dict)
    note: str = ""


_REBOOT: Final = Variant(
    "b", "reboot", RebootOrder, note="Drain it, run your command if any, reboot it, and check its health."
)
_OF_MEMBERS: Final = (Variant("r", "drain and reinstall", ReprovisionOrder), Variant("x", "replace", ReplaceOrder))
_SETUP: Final = Variant(
    "b",
    "BIOS setup, at the next boot",
    BootDeviceOrder,
    {("boot", "device"): Device.BIOS},
    "This only sets the boot device. Then restart the machine, and open its console.",
)
_POWER_NOTES: Final = {
    PowerAction.ON: "Power it on.",
    PowerAction.OFF: "Cut the power immediately.",
    PowerAction.SOFT: "Ask the system to shut down.",
    PowerAction.CYCLE: "Cut the power and restore it.",
    PowerAction.RESET: "Reset it immediately, without a shutdown.",
}


def _is_command(setting: Setting) -> bool:
    return setting.options[0].form == "command"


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
        self.option.first_page = declared.first_page

    def _place(self, value: Any) -> int:
        return self.values.index(value)


class Command:
    """The option of an order that is a shell command, with its label and field."""

    def __init__(self, kind: type[BaseOrder], setting: Setting, given: BaseOrder | None) -> None:
        from plasmatui.ui.dialogs.command_field import CommandField  # few dialogs need Textual's large editor

        self.kind = kind
        self.path = setting.path
        self.declared = setting.options[0]
        self.label = Paragraph(id="command-label", indent=LABEL_WIDTH - 1)
        self.field = CommandField(setting.of(given) if isinstance(given, kind) else "")
        self.is_edited = False

    def show(self, *, is_chosen: bool) -> None:
        self.label.display = is_chosen
        self.field.display = is_chosen and (self.is_edited or bool(self.field.command))
        key: TextPart = (f"{'':<{LABEL_WIDTH}}{self.declared.keys}", "bold role-busy")
        self.label.say([key, (f" {self.declared.title}: ", ""), ("" if self.field.display else "none", "bold")])


class ActDialog(OrderDialog):
    """Asks for the options of an order and for confirmation.

    Args:
        given: contains preset options.
        proposed: the screen has chosen `given`, not the user.
    """

    def __init__(
        self,
        act: Act,
        targets: tuple[str, ...],
        hidden: frozenset[str],
        given: BaseOrder | None = None,
        *,
        proposed: bool = False,
    ) -> None:
        self.act = act
        self._given = given
        self._proposed = proposed
        super().__init__(f"{act.title}{self._fixed()}", targets, hidden)
        self.choices: dict[type[BaseOrder], list[Choice]] = {}
        self._variants, chosen = self._find_variants()
        for variant in self._variants:
            self.choices.setdefault(variant.kind, self._choices(variant.kind))
        words, notes = (tuple(getattr(each, name) for each in self._variants) for name in ("word", "note"))
        self.what = Option("", words, "".join(each.letter for each in self._variants), chosen, notes)
        commands = (Command(kind, each, given) for kind in self.choices for each in settings(kind) if _is_command(each))
        self._command = next(commands, None)

    def contents(self) -> Sequence[Widget]:
        widgets = list(super().contents())
        if self._command is not None:
            place = widgets.index(self.verdict)
            widgets[place:place] = (self._command.label, self._command.field)
        return widgets

    def other_lines(self) -> int:
        command = self._command
        if command is None or not command.label.display:
            return 0
        return 1 + (command.field.MAX_HEIGHT if command.field.display else 0)

    @property
    def _chosen_command(self) -> Command | None:
        return self._command if self._command is not None and self._command.kind is self._kind else None

    def _show_options(self) -> None:
        if self._command is not None:
            self._command.show(is_chosen=self._chosen_command is not None)
        super()._show_options()

    def _edit_command(self, command: Command, *, is_edited: bool) -> None:
        """No plan is shown meanwhile, since it would be that of another command."""
        if command.field.command:
            self.context.last_command = command.field.command
        elif is_edited:  # only on request, so that a plain reboot never repeats a command
            command.field.text = self.context.last_command
            command.field.select_all()
        command.is_edited = command.field.can_focus = is_edited
        self.say("")
        self._changed()
        self.set_focus(command.field if is_edited else self.query_one("#cancel"))

    def unfinished_input(self) -> str:
        return EDITING if self._command is not None and self._command.is_edited else ""

    def on_command_field_clicked(self) -> None:
        if self._command is not None and not self._command.is_edited:
            self._edit_command(self._command, is_edited=True)

    def on_command_field_refused(self, event: CommandField.Refused) -> None:
        self.say(event.reason)

    def _find_variants(self) -> tuple[list[Variant], int]:
        """Return the variants and the chosen one, -1 for none. They are the act's orders or, if it has only one, the
        values of the option that has to be chosen: on or off, installer or system."""
        kinds = orders_of(self.act)
        if kinds[1:]:
            variants = [Variant(ORDERS[kind].letter, ORDERS[kind].choice, kind) for kind in kinds]
            variants += _OF_MEMBERS if self.act.id == "install" else ()
            return variants, next((at for at, each in enumerate(variants) if each.kind is type(self._given)), -1)
        choices = self._choices(kinds[0])
        if not choices or len(choices[0].option.letters) == 1:
            return [Variant("", "", kinds[0])], 0
        first, *self.choices[kinds[0]] = choices
        notes = _POWER_NOTES if kinds[0] is PowerOrder else {}
        variants = [
            Variant(letter, word, kinds[0], {first.path: value}, notes.get(value, ""))
            for letter, word, value in zip(first.option.letters, first.option.values, first.values, strict=True)
        ]
        if kinds[0] is PowerOrder:
            return [_REBOOT, *variants], first.option.chosen + (first.option.chosen >= 0)
        if kinds[0] is BootOrder:
            others = (each for each in self._choices(_SETUP.kind) if each.path not in _SETUP.values)
            self.choices[_SETUP.kind] = list(others)
            variants.append(_SETUP)
        return variants, first.option.chosen

    def _choices(self, kind: type[BaseOrder]) -> list[Choice]:
        given = self._given if isinstance(self._given, kind) else None
        return [
            Choice(setting, given) for setting in settings(kind) if setting.options[0].keys and not _is_command(setting)
        ]

    def _fixed(self) -> str:
        """Describe the preset options that cannot be changed here, for the title."""
        if self._given is None:
            return ""
        found = [(each.options[0], each.of(self._given), each.usual) for each in settings(type(self._given))]
        shown = [(option, value) for option, value, usual in found if option.title and value != usual]
        return "".join(f" {option.title} {value}" for option, value in shown if not option.keys)

    def on_mount(self) -> None:
        states = (self.context.store.state(name) for name in self.targets)
        if self.act.id == "power" and all(state.power.value is Power.OFF for state in states):
            self.what.proposed = self.what.values.index(PowerAction.ON)

    @property
    def _kind(self) -> type[BaseOrder] | None:
        return self._variants[self.what.chosen].kind if self.what.chosen >= 0 else None

    def kinds(self) -> list[Option]:
        return [self.what] if self._variants[1:] else []

    def is_paced(self) -> bool:
        return self._kind is None or ORDERS[self._kind].paced

    def options(self) -> list[Option]:
        only, *others = orders_of(self.act)
        kind = self._kind or (None if others else only)
        return [choice.option for choice in self.choices[kind]] if kind is not None else []

    def option_pressed(self, key: str) -> bool:
        """A reboot that the screen has proposed is not for a rollback that takes effect at the next boot."""
        if not super().option_pressed(key):
            return False
        if self._proposed and self._kind is RollbackOrder:
            later, reboot = (choice.option for choice in self.choices[RollbackOrder][:2])
            reboot.chosen = reboot.chosen if reboot.changed else 1 - later.chosen
        return True

    def on_input_changed(self, event: Input.Changed) -> None:
        """People and scripts press the letter of a kind after the key, as earlier versions required. If the proposed
        plan was quicker, that letter has landed in the field for the phrase. So does the key of an option."""
        if event.value.isupper() and not self.phrase.startswith(event.value) and self.option_pressed(event.value):
            self.phrase_input.value = ""
            self._changed()
            return
        typed, letters = event.value, [ORDERS[kind].letter for kind in orders_of(self.act)]
        if not self._proposed or self.what.changed or self.phrase.startswith(typed) or typed[0] not in letters:
            return
        same = self.what.letters[self.what.chosen] == typed[0]
        self.what.press(typed[0])
        self.phrase_input.value = typed[1:] if same else ""
        if not same:
            self._changed()

    def _typed_options(self) -> list[str]:
        """Return the flags of the chosen order whose values have to be typed."""
        declared = (setting.options[0] for setting in (settings(self._kind) if self._kind is not None else ()))
        typed = [option for option in declared if option.flags and option.value and not option.keys]
        return [option.flags.split(",")[-1] for option in typed]

    def more_options(self) -> list[Unit]:
        flags = self._typed_options()
        return (
            [((f" {TYPE}", "bold role-busy"), (" more", ""), (f" ({', '.join(flags)})", "role-muted"))] if flags else []
        )

    async def pressed(self, key: str) -> bool:
        command = self._chosen_command
        if command is not None and command.is_edited:
            if key not in ("tab", "shift+tab", "esc"):
                self.set_focus(command.field)  # a click may have taken it
                return False
            self._edit_command(command, is_edited=False)
            return True
        if command is not None and key == command.declared.keys:
            self._edit_command(command, is_edited=True)
            return True
        if key != TYPE or self._kind is None or not (flags := self._typed_options()):
            return await super().pressed(key)
        words = f"{ORDERS[self._kind].words} {fold(self.targets)}"
        if self._chosen_command is not None and (order := self.order()) is not None:
            words = command_line(order, fold(self.targets))  # the typed command must not get lost
        line = words if self.plan is None else self.plan.cli.removeprefix("plasmatui ")
        if command is None:  # the other flags of a reboot are rare, and would take the next option as their value
            line = f"{line} {flags[0]}"
        below = self.app.screen_stack[-2]
        self.cancel()
        below.post_message(CommandRequested(f"{line} "))
        return True

    def order(self) -> BaseOrder | None:
        if self._kind is None or self.to_choose() is not None:
            return None
        values = {choice.path: choice.values[choice.option.chosen] for choice in self.choices[self._kind]}
        if (command := self._chosen_command) is not None:
            values[command.path] = command.field.command
        given = self._given if isinstance(self._given, self._kind) else None
        return filled(self._kind, values | self._variants[self.what.chosen].values, given)

    def now(self, name: str) -> TextPart:
        state = self.context.store.state(name)
        power, role = super().now(name)
        if self.act.id == "bootdev":
            return (f"{power}  boot: {describe_boot_override(state) or 'not read yet'}", role)
        if self.act.id == "identify":
            return ("light on", "role-mark") if state.identify else ("light off", "role-muted")
        told = node_status(state, self.context.glyphs, 0.0, self.context.work.get(name))
        return (power, role) if told.word == state.power.value else (f"{power}  {told.word}", told.style or role)
