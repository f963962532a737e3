"""The flake as one of the outputs of `plasmatui render`, beside those of the boot servers."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from plasmatui.flake import node_configs
from plasmatui.pxe.render import output as servers
from plasmatui.pxe.render.output import File, Files, Outputs, Request


def _flake(request: Request) -> Files:
    files = node_configs.flake(request.inventory, request.kept)
    return [("flake", path, text) for path, text in files.items()]


def _all_outputs() -> Outputs:
    outputs = dict(servers.OUTPUTS)
    first_boot = outputs.pop("first-boot")
    return {**outputs, "flake": _flake, "first-boot": first_boot}


OUTPUTS: Final = _all_outputs()


def render(request: Request, only: Collection[str] = ()) -> tuple[File, ...]:
    """Render all outputs, or the named ones. Raises RefusedError."""
    return servers.render(request, only, OUTPUTS)
