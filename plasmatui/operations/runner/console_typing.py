"""Keeps a person's own console typing from blocking their command. People often look around on a console before they
run one."""

from __future__ import annotations

import dataclasses

from msgspec.structs import replace

from plasmatui.model.node import NodeState
from plasmatui.model.operation import Origin
from plasmatui.operations.runner.site_access import SiteAccess


def without_own_typing(site: SiteAccess, user: str, origin: Origin, *, until: float) -> SiteAccess:
    """Return the site without the keystrokes that this person has sent up to a time in Unix seconds."""

    def state_of(node: str) -> NodeState:
        state = site.state(node)
        typist = state.console.typist
        if typist is None or typist.typed_at > until:
            return state
        if (typist.user, typist.login) != (user, origin.login or ""):
            return state
        return replace(state, console=replace(state.console, typist=None))

    return dataclasses.replace(site, state=state_of)
