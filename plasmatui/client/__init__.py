"""The client library with which the TUI, the commands and scripts talk to an engine.

The names load on first use, so that the help of a command, which needs `errors` and `orders`, loads no asyncio.
"""

from __future__ import annotations

import importlib.util
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from plasmatui.client.attach import *  # noqa: F403
else:

    def __getattr__(name: str) -> object:
        if name == "__all__":  # for `from plasmatui.client import *`
            return [each for each in __dir__() if not each.startswith("_")]
        # `from package import module` asks for an attribute before it looks for the module.
        if name.startswith("__") or importlib.util.find_spec(f"{__name__}.{name}"):
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(importlib.import_module(f"{__name__}.attach"), name)

    def __dir__() -> list[str]:
        return dir(importlib.import_module(f"{__name__}.attach"))
