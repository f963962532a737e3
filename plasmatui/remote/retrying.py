"""Run a program on a node until it gives an answer."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from plasmatui.model.command import CommandFailedError, Completed
from plasmatui.remote.answers import SYSTEMD_AWAY, NoAnswerError, has_gap, until_answered
from plasmatui.text import last_lines

if TYPE_CHECKING:
    from plasmatui.remote.host import Host


async def ask(host: Host, argv: Sequence[str], *, limit: float, check: bool = False, **options: Any) -> Completed:
    """Run a program as `Host.run` does, and repeat it while it gives no answer. It must be safe to run twice."""

    async def question() -> Completed:
        if has_gap(ran := await host.run(argv, limit=limit, **options)):
            ran = await host.run(argv, limit=limit, **options)
        if SYSTEMD_AWAY.search(ran.err):
            raise NoAnswerError(host.node, argv, ran)
        if check and ran.status != 0:
            raise CommandFailedError(host.node, argv, ran.status, last_lines(ran.out + ran.err))
        return ran

    return await until_answered(question)
