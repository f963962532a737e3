"""Remembers the revisions of the flake that a node has rejected, so that none is deployed elsewhere in silence.

A failure on one node stops no other, because their systems differ.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

import msgspec

from plasmatui.decoding import prepare_decoding
from plasmatui.model.system import LockedFlake
from plasmatui.operations.runner.interfaces import KeyValueStore

_KEY: Final = "failed-revisions"
MAX_FAILURES: Final = 50


class _Failure(msgspec.Struct, frozen=True):
    """`reference` is that of the `LockedFlake`, and `name` is how it is shown.

    `ignored_units`: the patterns of units that its health gate excused. `revision`, `packages_date`: of the flake.
    """

    reference: str
    name: str
    node: str
    operation: int
    ignored_units: tuple[str, ...] = ()
    revision: str = ""
    packages_date: int = 0

    def may_be_in(self, flake: LockedFlake) -> bool:
        """Whether `flake` is the one that has failed, or differs from it only by changes that git does not have.

        Each installation makes such a change, since it writes its node's files.
        """
        has_same_base = (self.revision, self.packages_date) == (flake.revision, flake.packages_date)
        return self.reference == flake.reference or (has_same_base and (flake.dirty or not flake.revision))


class _Failures(msgspec.Struct, frozen=True):
    oldest_first: tuple[_Failure, ...] = ()


prepare_decoding(_Failures)


def note_failed_revision(
    kv_store: KeyValueStore, flake: LockedFlake, node: str, operation: int, ignored_units: tuple[str, ...]
) -> None:
    name = f"revision {flake.revision[:12]}" if flake.revision and not flake.dirty else "this state of the flake"
    others = [each for each in _load(kv_store) if (each.reference, each.node) != (flake.reference, node)]
    failure = _Failure(flake.reference, name, node, operation, ignored_units, flake.revision, flake.packages_date)
    _save(kv_store, [*others, failure])


def note_working_revision(kv_store: KeyValueStore, flake: LockedFlake) -> None:
    """Forget the failures of a revision that has since passed a health gate."""
    failures = _load(kv_store)
    if any(each.may_be_in(flake) for each in failures):
        _save(kv_store, [each for each in failures if not each.may_be_in(flake)])


def ignores_further_units(kv_store: KeyValueStore, node: str, ignored_units: Collection[str]) -> bool:
    """Whether these patterns excuse more than those with which the node has last rejected a system."""
    last = next((each for each in reversed(_load(kv_store)) if each.node == node), None)
    return last is not None and not set(ignored_units).issubset(last.ignored_units)


def describe_failed_revision(kv_store: KeyValueStore, reference: str, *, except_on: str = "") -> str:
    """Return where the flake with this `reference` has failed, or ""."""
    failures = [each for each in _load(kv_store) if each.reference == reference and each.node != except_on]
    places = " and ".join(f"on {each.node} in operation {each.operation}" for each in failures[-3:])
    return f"{failures[-1].name} has failed {places}, and was rolled back there" if failures else ""


def describe_failure_before_installation(kv_store: KeyValueStore, flake: LockedFlake) -> str:
    """Return where the flake has failed, even if it was edited since, or "". An installation has no rollback."""
    if failed := describe_failed_revision(kv_store, flake.reference):
        return failed
    last = next((each for each in reversed(_load(kv_store)) if each.may_be_in(flake)), None)
    if last is None:
        return ""
    return (
        f"an update has failed on {last.node} in operation {last.operation}, and was rolled back there. The flake has "
        "changed since, but no update has tried that"
    )


def _load(kv_store: KeyValueStore) -> tuple[_Failure, ...]:
    try:
        return msgspec.json.decode(kv_store.get(_KEY) or b"{}", type=_Failures).oldest_first
    except msgspec.DecodeError:  # another version wrote it
        return ()


def _save(kv_store: KeyValueStore, failures: list[_Failure]) -> None:
    kv_store.put(_KEY, msgspec.json.encode(_Failures(tuple(failures[-MAX_FAILURES:]))))
