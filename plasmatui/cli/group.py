"""A command with subcommands, which suggests one for a word that it does not know."""

from __future__ import annotations

import click


class Group(click.Group):
    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        if args and not ctx.resilient_parsing and self.get_command(ctx, args[0]) is None:
            from plasmatui.cli.suggestions import no_such_command  # only a mistake pays for loading it

            ctx.fail(no_such_command(self, ctx, args))
        return super().resolve_command(ctx, args)
