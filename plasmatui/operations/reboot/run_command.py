"""The steps of `reboot --run`. The command may be writing firmware, so it runs at most once, and nothing ends it."""

from __future__ import annotations

import asyncio
import time
from collections import deque
from typing import Final

from plasmatui import units
from plasmatui.model.command import CommandError
from plasmatui.model.failed import OF_LOGIN, RUN_FAILED, RUN_LEFT_PROCESSES, RUN_UNFINISHED
from plasmatui.model.operation import RebootOrder, Step
from plasmatui.model.step import Effect, Phase
from plasmatui.operations.runner.errors import DONE, EVIDENCE, STOP, NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.polling import Polls
from plasmatui.operations.runner.running_command import require_no_command
from plasmatui.operations.runner.ssh import system
from plasmatui.operations.update.generations import LIMIT
from plasmatui.operations.update.trial_reboot import read_boot_id
from plasmatui.remote.answers import until_answered
from plasmatui.remote.busy import read_command_blockers
from plasmatui.remote.node_command import UNIT, Child, NodeCommand, Output, Reading, State, free_unit, name_children
from plasmatui.text import clean_line

START: Final = "start-command"
WAIT: Final = "wait"
INTERVAL: Final = 1.0
MAX_INTERVAL: Final = 5.0
LINES_AT_ONCE: Final = 2000
"""Lines that are logged before the engine's other work gets its turn."""

_LEAVE: Final = {STOP: "leave the node out of service, without a reboot"}


def command_steps(order: RebootOrder, node: str) -> tuple[Step, ...]:
    if not order.run:
        return ()
    ssh = f"ssh {node} "
    return (
        Step(
            "read-command-boot",
            "Check that no earlier command is still running",
            f"{ssh}systemctl is-active {UNIT}",
            2 * LIMIT,
            phase=Phase.RUN,
        ),
        Step(
            START,
            "Start the command as root",
            f"{ssh}systemd-run --unit={UNIT} /bin/sh FILE",
            4 * LIMIT,
            proof="its directory in /run exists",
            effect=Effect.INTERRUPTS,
        ),
        Step(
            "wait-command",
            f"Wait for the command and its children. After {units.duration(order.run_timeout)}, you will be asked",
            f"{ssh}cat /run/plasmatui-run-MARK/output.*",
            order.run_timeout + LIMIT,
        ),
    )


async def run_command(work: NodeWork, order: RebootOrder) -> None:
    """Run `command_steps`.

    Raises:
        NodeFailedError: `RUN_FAILED`, with the command's last lines; `RUN_UNFINISHED` or `RUN_LEFT_PROCESSES`: a
            person has left the node.
    """
    command = NodeCommand(work.mark, await work.remember("read-command-boot", lambda: _read_boot(work), str))

    async def start() -> None:
        await _make_way(work)
        work.commit()
        try:
            await until_answered(lambda: command.start(system(work), order.run))
        except CommandError as error:
            if error.id not in OF_LOGIN:
                raise
            work.log(f"{error.message}. The command may have started.")

    async def was_started() -> bool:
        try:
            return (await command.read(system(work))).state is not State.NOT_STARTED
        except CommandError:
            return True  # the next step finds out

    await work.act(START, start, seen=was_started)
    await work.remember("wait-command", _Follower(work, command, order.run_timeout).follow, str)


async def _read_boot(work: NodeWork) -> str:
    await require_no_command(work)
    return await read_boot_id(work)


async def _make_way(work: NodeWork) -> None:
    """Free the unit for a new command, unless the node is busy. All commands share one unit, which stays active while
    an earlier one has children."""
    if work.hazards.ignores_busy_node or not await read_command_blockers(system(work)):
        await free_unit(system(work))
    else:
        await work.hazards.require_not_busy()


def _as_last_drawn(line: str) -> str:
    """Return a line as a terminal would last show it. A progress bar overwrites itself after each carriage return."""
    return clean_line(line.rstrip("\r").rpartition("\r")[2])


class _Follower:
    """Logs a command's output until it and its children have ended, and holds the node when a person must decide."""

    def __init__(self, work: NodeWork, command: NodeCommand, timeout: int) -> None:
        self._work = work
        self._command = command
        self._timeout = timeout
        self._last_lines: deque[str] = deque(maxlen=EVIDENCE)
        self._position = Output().position
        self._children: tuple[Child, ...] = ()
        self._status = 0
        self._is_released = False
        self._has_asked_after_cancel = False
        has_run = min(max(0.0, time.time() - work.history.begun(START)), timeout)  # before the engine restarted
        self._deadline = time.monotonic() + timeout - has_run

    async def follow(self) -> str:
        work = self._work
        if work.history.was_begun("wait-command"):
            work.log("The engine has restarted. The command is not repeated; its output is read again.")
        with work.unlimited():
            if work.recall(START, bool):
                await self._read()  # the command may have ended since
                await self._hold("The node was held when the engine stopped.")
            async for poll in Polls(INTERVAL):
                reading = await self._read()
                if reading.state is State.LOST:
                    return await self._ask_about_outcome()
                if reading.state is State.NOT_STARTED:
                    raise NodeFailedError(RUN_FAILED, f"{work.node}: the command could not be started, and has not run")
                if reading.state is State.ENDED and reading.status != 0:
                    text = f"{work.node}: the command exited with status {reading.status}, so the node was not rebooted"
                    raise NodeFailedError(RUN_FAILED, text, tuple(self._last_lines))
                if work.is_cancelled and not self._has_asked_after_cancel:
                    await self._hold("The operation was cancelled, and a command is never interrupted.")
                elif reading.state is State.ENDED:
                    break
                elif time.monotonic() >= self._deadline:
                    await self._hold(f"The time limit of {units.duration(self._timeout)} has passed.")
                poll.interval = INTERVAL if reading.output.lines else min(MAX_INTERVAL, INTERVAL + poll.elapsed / 10)
        return "it exited with status 0"

    async def _read(self) -> Reading:
        """Read and log the command's state and its new output. A command may restart sshd or the network. While the
        node does not answer, it is taken to run on."""
        work = self._work
        try:
            if self._is_released and self._children:
                await self._command.release(system(work))
            reading = await self._command.read(system(work), self._position)
        except CommandError as error:
            work.progress(f"{error.message}; the command is left to run")
            return Reading(State.RUNS)
        await self._log(reading)
        if reading.children and not self._children:
            names = name_children(reading.children)
            work.log(f"The command exited with status {reading.status}. Its children are still running: {names}")
        self._children, self._status = reading.children, reading.status
        work.progress(self._progress(reading))
        return reading

    async def _log(self, reading: Reading) -> None:
        output = reading.output
        self._position = output.position
        if output.missed:
            self._log_gap(f"{output.missed} bytes of output are omitted here")
        for first in range(0, len(output.lines), LINES_AT_ONCE):
            lines = [_as_last_drawn(line) for line in output.lines[first : first + LINES_AT_ONCE]]
            self._work.log("\n".join(lines))
            self._last_lines.extend(filter(None, lines))
            await asyncio.sleep(0)
        if reading.is_cut and reading.state is not State.RUNS:
            self._log_gap("the rest of the output is omitted, because it could not be written to /run")

    def _log_gap(self, text: str) -> None:
        self._work.log(f"... {text}")
        self._last_lines.append(f"... {text}")

    def _progress(self, reading: Reading) -> str:
        if reading.children:
            return f"waiting for the command's children: {name_children(reading.children)}"
        last_line = self._last_lines[-1] if self._last_lines else "it has printed nothing yet"
        return _as_last_drawn(reading.output.unfinished) or last_line

    async def _hold(self, why: str) -> None:
        work = self._work
        work.keep(START, True)  # a restarted engine must not continue without the answer
        danger = "The command may be writing firmware"
        answers = {WAIT: "wait for the command to exit, and then finish this node"}
        if self._children:
            danger = (
                f"The command exited with status {self._status}, but its children are still running, and may be "
                f"writing firmware: {name_children(self._children)}"
            )
            answers[DONE] = "continue, even though a reboot will kill them"
        answer = await work.ask(f"{work.node}: {why} {danger}", answers | _LEAVE)
        work.keep(START, False)
        if answer == STOP:
            raise self._left_running()
        self._is_released = answer == DONE
        self._has_asked_after_cancel = work.is_cancelled
        self._deadline = time.monotonic() + self._timeout

    async def _ask_about_outcome(self) -> str:
        work = self._work
        question = f"{work.node}: the command has left no exit status, because it was killed or the node restarted"
        if await work.ask(question, {DONE: "treat it as successful, and continue", **_LEAVE}) == STOP:
            raise self._left("it is unknown whether the command has finished")
        return "the operator answered that it has succeeded"

    def _left_running(self) -> NodeFailedError:
        if not self._children:
            return self._left("the command was not stopped, and may still be running")
        names = name_children(self._children)
        if self._status != 0:
            return self._left(f"the command exited with status {self._status}, and left {names} running")
        return self._left(f"the command succeeded, but left {names} running", RUN_LEFT_PROCESSES)

    def _left(self, why: str, error: str = RUN_UNFINISHED) -> NodeFailedError:
        text = f"{self._work.node}: {why}, so the node was not rebooted"
        return NodeFailedError(error, text, tuple(self._last_lines))
