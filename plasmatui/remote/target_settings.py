"""Finds the settings of ssh that apply to a target, without connecting to it."""

from __future__ import annotations

import ipaddress
from dataclasses import replace

from plasmatui.remote.ssh_config import HostSettings, SshConfig
from plasmatui.remote.target import Role, SshTarget


async def find_settings(config: SshConfig, target: SshTarget) -> tuple[str, HostSettings]:
    """Return the name whose settings apply, and these settings."""
    user = "" if "user" in target.defaulted_fields else target.user
    port = None if "port" in target.defaulted_fields else target.port
    if not _is_ip(target.address) or target.role is Role.OTHER:
        return target.address, await config.settings_for(target.address, user, port)
    # Another site may have a host of the same name, so the node's block counts only if it has the node's address.
    named = await config.settings_for(target.node, user, port)
    if named.hostname == target.address:
        return target.node, named
    settings = await config.settings_for(target.address, user, port)
    # A revoked key is bad wherever it is met, so that setting counts even if the rest of its block does not.
    revoked = tuple(
        dict.fromkeys((*named.host_key_rules.revoked_key_files, *settings.host_key_rules.revoked_key_files))
    )
    settings = HostSettings() if settings.hostname else settings
    return target.address, replace(settings, host_key_rules=replace(settings.host_key_rules, revoked_key_files=revoked))


def jump_hosts_of(target: SshTarget, settings: HostSettings) -> str:
    """Return the jump hosts on the way to a target, or "". The inventory wins over `ProxyJump`, also with `none`."""
    if "jump" in target.defaulted_fields:
        return settings.proxy_jump
    return target.jump


def _is_ip(address: str) -> bool:
    try:
        ipaddress.ip_address(address)
    except ValueError:
        return False
    return True
