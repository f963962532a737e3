"""plasmatui: mission control for bare metal, in a terminal."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec
from types import ModuleType

__version__ = "0.14.0"


class _MovedModuleFinder:
    """Finds modules under their old names. Python asks it last."""

    @staticmethod
    def find_spec(
        fullname: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if not fullname.startswith("plasmatui.") or fullname == "plasmatui._moved":
            return None
        from plasmatui._moved import find

        return find(fullname)


sys.meta_path.append(_MovedModuleFinder)
