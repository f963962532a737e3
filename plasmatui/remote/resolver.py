"""Completes a target from the user's ssh settings. The inventory wins; ssh decides what it leaves open."""

from __future__ import annotations

import os
import shlex
from dataclasses import replace
from typing import Final

from plasmatui.remote.connection_errors import ConnectError, Why
from plasmatui.remote.ssh_config import Settings, SshConfig, expand, expand_path, local_user
from plasmatui.remote.target import Role, Target, host_target
from plasmatui.remote.target_settings import jump_of, settings_of

MAX_JUMPS: Final = 8


class Resolver:
    """Resolves targets. asyncssh and the ssh of nix both get only the result, so they cannot disagree."""

    def __init__(self, config: SshConfig) -> None:
        self.config = config

    async def resolve(self, target: Target, jumps: int = 0) -> Target:
        """Return the target with everything filled in, and with its jump hosts resolved.

        Raises:
            ConnectError: the jump hosts form a loop.
        """
        name, settings = await settings_of(self.config, target)
        found = replace(
            target,
            name=name,
            address=settings.hostname or target.address,
            settings=settings,
            unset=frozenset(),
        )
        if target.role is not Role.INSTALLER:  # the settings describe the installed system
            user = await self._user(target, settings)
            port = settings.port if "port" in target.unset else None
            found = replace(found, user=user, port=port or target.port, sudo=user != "root" and target.sudo)
        found = replace(found, settings=_expanded(found, own_way="jump" not in target.unset))
        if target.only_key:
            found = replace(found, key=target.only_key, settings=replace(found.settings, keys=(), agent="none"))
        jump = jump_of(target, found.settings)
        if not jump:
            return found
        if jumps >= MAX_JUMPS:
            raise ConnectError("ssh-refused", f"ssh to {target}: its jump hosts form a loop", Why.JUMP, lasting=True)
        return replace(found, jump=jump, via=await self.resolve(_last_jump(target, jump), jumps + 1))

    async def is_named(self, target: Target) -> bool:
        """Whether the settings have a block for a host."""
        return await self.config.of(target.address) != await self.config.of_any_host()

    async def _user(self, target: Target, settings: Settings) -> str:
        if "user" not in target.unset:
            return target.user
        if "address" in target.unset:  # exactly `ssh NAME`
            return settings.user or local_user()
        # ssh always names a user. The local one, or one for all hosts, does not replace the inventory's default.
        usual = local_user() if self.config.file else (await self.config.of_any_host()).user
        return settings.user if settings.user not in ("", usual) else target.user


def _last_jump(target: Target, jump: str) -> Target:
    """Return the last host of `[user@]host[:port],...`, which is reached through those before it."""
    before, _, last = jump.rpartition(",")
    gate = host_target(last.removeprefix("ssh://"), target.jump_user, target.key, usual_user=True)
    unset = gate.unset - {"jump"} if before else gate.unset
    # A jump host of ssh's settings is exactly `ssh NAME`, and so are those before it.
    from_ssh = "jump" in target.unset or (target.role is Role.OTHER and "address" in target.unset)
    return replace(gate, jump=before, unset=unset | {"address"} if from_ssh else unset)


def _expanded(target: Target, *, own_way: bool) -> Settings:
    """Return the settings as they apply to the target. `own_way`: the inventory says how it is reached."""
    settings, tokens = target.settings, target.tokens

    def files(names: tuple[str, ...]) -> tuple[str, ...]:
        return tuple(path for path in (expand_path(name, tokens) for name in names) if os.path.exists(path))

    agent = "" if settings.agent == "SSH_AUTH_SOCK" else settings.agent
    quoted = {token: shlex.quote(value) for token, value in tokens.items()}
    return replace(
        settings,
        keys=() if target.key and target.role is not Role.OTHER else files(settings.keys),
        certificates=files(settings.certificates),
        known_hosts=files(settings.known_hosts),
        rules=replace(settings.rules, revoked=tuple(expand_path(name, tokens) for name in settings.rules.revoked)),
        agent=os.path.expandvars(expand_path(agent, tokens)),
        jump="" if own_way else expand(settings.jump, tokens),
        command="" if own_way else expand(settings.command, quoted),
    )
