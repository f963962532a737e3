"""Key bindings: the defaults, overridden by the user's `keymap.yaml`."""

from __future__ import annotations

import re
from pathlib import Path
from typing import NamedTuple

from textual.keys import Keys

from plasmatui.paths import config_dir
from plasmatui.text import shown
from plasmatui.ui.commands.action import Action
from plasmatui.ui.commands.actions import ACTIONS, BY_ID, FORMER

LOOKING_CAPITALS = frozenset("GNT")
"""Upper-case keys allowed for actions that change nothing: last row, previous hit, elapsed time."""
_LONGEST = 64 * 1024
_NAMES = {
    "escape": "esc",
    "pageup": "pgup",
    "pagedown": "pgdn",
    "ctrl+backslash": "ctrl+\\",
    "delete": "del",
}
_LONG = {short: long for long, short in _NAMES.items()} | {"return": "enter"}
_MODIFIERS = {
    **dict.fromkeys(("c", "ctrl", "control"), "ctrl"),
    **dict.fromkeys(("s", "shift"), "shift"),
    **dict.fromkeys(("a", "m", "alt", "meta"), "alt"),
}


def typed(key: str, character: str | None) -> str:
    """Return a key press in the form used in the registry: the character, or the key's short name."""
    if key == "space":
        return key
    if character is not None and len(character) == 1 and character.isprintable():
        return character
    return _NAMES.get(key, key)


def long_name(key: str) -> str:
    """Return Textual's name of a key."""
    return _LONG.get(key, key)


_KEYS = frozenset(typed(key.value, None) for key in Keys)
"""Keys that terminals send, besides characters."""

_SENT_AS = {"ctrl+i": "tab", "ctrl+m": "enter", "ctrl+h": "backspace"}


class Keymap:
    """Keys by action and actions by key."""

    def __init__(self, keys: dict[str, tuple[str, ...]]) -> None:
        self._keys = keys
        self._actions = {(action.scope, key): action for action in ACTIONS for key in keys[action.id]}

    def find(self, scope: str, key: str) -> Action | None:
        """Return the action of `key` (see `typed`) in this scope only. Actions handled by a widget are left out."""
        action = self._actions.get((scope, key))
        return action if action is not None and action.call else None

    def keys(self, action_id: str) -> tuple[str, ...]:
        return self._keys[action_id]

    def first(self, action_id: str) -> str:
        """Return the key to show for an action, "" if it has none."""
        return next(iter(self._keys[action_id]), "")


def default_keymap() -> Keymap:
    return Keymap({action.id: action.keys for action in ACTIONS})


def keymap_path() -> Path:
    """Return the user's file: `keymap.yaml`, or `keymap.yml` if only that exists."""
    path = config_dir() / "keymap.yaml"
    short = path.with_suffix(".yml")
    return short if short.exists() and not path.exists() else path


def load_keymap(path: Path | None = None) -> tuple[Keymap, list[str]]:
    """Return the keymap and the errors in the user's file. Lines with an error are ignored.

    The file maps action ids to a key, several keys separated by spaces, or null for none.
    """
    path = path or keymap_path()
    try:
        with path.open(encoding="utf-8") as file:
            text = file.read(_LONGEST + 1)
    except FileNotFoundError:
        return default_keymap(), []
    except (OSError, UnicodeDecodeError) as error:
        return default_keymap(), [f"{path}: {error}"]
    if len(text) > _LONGEST:
        return default_keymap(), [f"{path}: longer than {_LONGEST} characters"]
    from plasmatui.inventory.text.plain import PlainError, read_plain  # loads a YAML parser

    try:
        # Read everything as plain strings, because `=` and `on` have a special meaning in YAML.
        wanted = read_plain(text.removeprefix("\ufeff"), texts=True)
    except PlainError as error:
        return default_keymap(), [f"{path}:{error.line}:{error.column}: invalid YAML: {error}"]
    keys, problems = _overridden({} if wanted in (None, "") else wanted)
    return Keymap(keys), [f"{path}: {problem}" for problem in problems]


def _overridden(wanted: object) -> tuple[dict[str, tuple[str, ...]], list[str]]:
    """Return all keys including the user's, and the errors of ignored lines."""
    defaults = {action.id: action.keys for action in ACTIONS}
    if not isinstance(wanted, dict):
        return defaults, ["expected action ids with their keys, such as `nodes.power: P`"]
    problems: list[str] = []
    own: dict[str, tuple[str, ...]] = {}
    for name, value in wanted.items():
        id_ = FORMER.get(name, name)
        keys, strange = _keys(value) if isinstance(value, str) else ((), "")
        if id_ not in BY_ID:
            problems.append(f"{shown(name)} is ignored: there is no such action")
        elif not BY_ID[id_].call:
            problems.append(f"{shown(name)} is ignored: it is fixed")
        elif not isinstance(value, str):
            problems.append(f"{shown(name)} is ignored: expected a key or several separated by spaces")
        elif strange:
            problems.append(
                f"{shown(name)} is ignored: there is no key {shown(strange)}; write p, P, f5, ctrl+x, esc, pgdn ..."
            )
        elif name == id_ or id_ not in wanted:
            for key in filter(_SENT_AS.get, keys):
                problems.append(f"{shown(name)} cannot be reached with {key}, which terminals send as {_SENT_AS[key]}")
            own[id_] = keys
    while faults := [fault for fault in check(_with(defaults, own)) if own.keys() & fault.ids]:
        problems += [f"{' and '.join(id_ for id_ in ids if id_ in own)} ignored: {text}" for text, ids in faults]
        own = {id_: keys for id_, keys in own.items() if not any(id_ in fault.ids for fault in faults)}
    return _with(defaults, own), problems


def _with(defaults: dict[str, tuple[str, ...]], own: dict[str, tuple[str, ...]]) -> dict[str, tuple[str, ...]]:
    """Return all keys. The user's key wins: another action loses it as its default, so that a file stays valid when
    a release adds keys. A key for everywhere is taken from the views, too, where it would be hidden."""
    taken = {(BY_ID[id_].scope, key) for id_, keys in own.items() for key in keys}
    everywhere = {
        key for id_, keys in own.items() if BY_ID[id_].scope == "global" for key in keys if key not in defaults[id_]
    }

    def keeps(action: Action, key: str) -> bool:
        return not action.call or (
            (action.scope, key) not in taken and (key not in everywhere or action.scope == "start")
        )

    return {action.id: tuple(key for key in action.keys if keeps(action, key)) for action in ACTIONS} | own


def is_capital(key: str) -> bool:
    """Return whether a key is a single upper-case letter."""
    return len(key) == 1 and key.isupper()


class Fault(NamedTuple):
    """Invalid key assignment: the reason, and the actions concerned."""

    text: str
    ids: tuple[str, ...]


def check(keys: dict[str, tuple[str, ...]]) -> list[Fault]:
    """Return the errors in a key assignment by action id: keys with two actions, and keys that do not fit their action.
    Actions that change machines need an upper-case letter. Others may have one only if it is in `LOOKING_CAPITALS`."""
    problems: list[Fault] = []
    owners: dict[tuple[str, str], str] = {}
    for action in ACTIONS:
        for key in keys[action.id]:
            other = owners.setdefault((action.scope, key), action.id)
            if other != action.id:
                problems.append(Fault(f"{key!r} is claimed by both {other} and {action.id}", (other, action.id)))
            if action.acts and not is_capital(key):
                text = f"{action.id} acts on machines and may only have an upper-case letter, not {key!r}"
                problems.append(Fault(text, (action.id,)))
            if not action.acts and is_capital(key) and key not in LOOKING_CAPITALS:
                text = f"{action.id} is read-only and may not have the upper-case letter {key!r}"
                problems.append(Fault(text, (action.id,)))
    return problems


def _keys(text: str) -> tuple[tuple[str, ...], str]:
    """Return the keys of a line in registry form, and the first one that no terminal sends."""
    if text in ("null", "~"):
        return (), ""
    keys = [(word, key_named(word)) for word in text.split()]
    return tuple(key for _, key in keys), next((word for word, key in keys if not key), "")


def key_named(word: str) -> str:
    """Return a key in registry form from other spellings (C-x, Ctrl+X, F5, Escape), "" if unknown."""
    *before, base = re.split(r"[+-](?=.)", word) if len(word) > 1 else [word]
    if len(base) > 1 or before:
        base = _LONG.get(base.lower(), base.lower())
    modifiers = {_MODIFIERS.get(each.lower(), "") for each in before}
    if modifiers == {"shift"} and len(base) == 1 and base.isalpha():
        return base.upper()
    key = typed("+".join((*sorted(modifiers), base)), None)
    return key if len(key) == 1 or key in _KEYS or (key.startswith("alt+") and len(key) == 5) else ""
