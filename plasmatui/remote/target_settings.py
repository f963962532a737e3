"""Finds the settings of ssh that apply to a target, without connecting to it."""

from __future__ import annotations

import ipaddress
from dataclasses import replace

from plasmatui.remote.ssh_config import Settings, SshConfig
from plasmatui.remote.target import Role, Target


async def settings_of(config: SshConfig, target: Target) -> tuple[str, Settings]:
    """Return the name whose settings apply, and these settings."""
    user = "" if "user" in target.unset else target.user
    port = None if "port" in target.unset else target.port
    if not _is_ip(target.address) or target.role is Role.OTHER:
        return target.address, await config.of(target.address, user, port)
    # Another site may have a host of the same name, so the node's block counts only if it has the node's address.
    named = await config.of(target.node, user, port)
    if named.hostname == target.address:
        return target.node, named
    settings = await config.of(target.address, user, port)
    # A revoked key is bad wherever it is met, so that setting counts even if the rest of its block does not.
    revoked = tuple(dict.fromkeys((*named.rules.revoked, *settings.rules.revoked)))
    settings = Settings() if settings.hostname else settings
    return target.address, replace(settings, rules=replace(settings.rules, revoked=revoked))


def jump_of(target: Target, settings: Settings) -> str:
    """Return the jump hosts on the way to a target, or "". The inventory wins over `ProxyJump`, also with `none`."""
    if "jump" in target.unset:
        return settings.jump
    return target.jump


def _is_ip(address: str) -> bool:
    try:
        ipaddress.ip_address(address)
    except ValueError:
        return False
    return True
