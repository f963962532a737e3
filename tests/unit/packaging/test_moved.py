"""Modules that moved: every old path leads to the module of today."""

from __future__ import annotations

import importlib
import importlib.util
import sys

import pytest

from plasmatui._moved import MOVED


def test_every_new_place_exists() -> None:
    assert len(MOVED) > 300
    assert [new for new in MOVED.values() if importlib.util.find_spec(new) is None] == []


def test_old_path_of_a_module() -> None:
    sys.modules.pop("plasmatui.ui.vt", None)
    with pytest.warns(DeprecationWarning, match=r"plasmatui\.ui\.vt is now plasmatui\.ui\.console\.vt"):
        old = importlib.import_module("plasmatui.ui.vt")
    assert old is importlib.import_module("plasmatui.ui.console.vt")


def test_names_of_a_module_whose_name_a_folder_has() -> None:
    folder = importlib.import_module("plasmatui.bmc.redfish")
    with pytest.warns(DeprecationWarning, match=r"is now plasmatui\.bmc\.redfish\.controller"):
        old = folder.RedfishController
    assert old is importlib.import_module("plasmatui.bmc.redfish.controller").RedfishController
    with (
        pytest.warns(DeprecationWarning, match="is now"),
        pytest.raises(AttributeError, match="no attribute 'nothing'"),
    ):
        _ = folder.nothing


def test_a_name_that_never_was() -> None:
    with pytest.raises(ModuleNotFoundError):
        importlib.import_module("plasmatui.ui.nothing")


@pytest.mark.parametrize(
    ("old", "names"),
    [
        ("plasmatui.textfile", "PackedError encoding_of open_bytes open_lines open_pieces"),
        ("plasmatui.model.stepids", "changes_node drains known_step"),
    ],
)
def test_public_module_that_moved_into_a_private_package_keeps_its_names(old, names) -> None:
    module = importlib.import_module(MOVED[old])
    assert [name for name in names.split() if not hasattr(module, name)] == []
