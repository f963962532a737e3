"""How the engine describes itself: to its clients, and to engines on other hosts."""

from __future__ import annotations

import os
import socket
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass

from plasmatui import __version__
from plasmatui.base.users import user_name
from plasmatui.coordination.coordinator import Coordinator
from plasmatui.engine.consoles.consoles import ConsoleHub
from plasmatui.engine.operations.incompatible_operations import Withheld
from plasmatui.engine.process.idleness import Idleness
from plasmatui.engine.process.loop_meter import Meter
from plasmatui.engine.process.lost_journal import NOTICE
from plasmatui.engine.server.server import Server
from plasmatui.engine.server.shared_socket import Sharing
from plasmatui.engine.state.store import Store
from plasmatui.engine.team.operations import summaries
from plasmatui.inventory.inventory import Inventory
from plasmatui.journal.sqlite import SqliteJournal
from plasmatui.model import wire
from plasmatui.model.words import Role
from plasmatui.operations.runner.runner import Runner
from plasmatui.paths import EnginePaths, crash_dir


@dataclass(frozen=True)
class Description:
    """Builds the engine's status, its welcome to clients, and what other engines learn of it.

    Attributes:
        id: name of this engine among others. started: Unix seconds.
        other_engine: why another engine seems to work on this rack without coordination, or "".
    """

    id: str
    started: float
    paths: EnginePaths
    inventory: Callable[[], Inventory]
    store: Store
    journal: SqliteJournal
    server: Server
    sharing: Sharing
    runner: Runner
    withheld: Withheld
    consoles: ConsoleHub
    meter: Meter
    idleness: Idleness
    coordinator: Coordinator
    other_engine: Callable[[], str]

    def status(self) -> wire.EngineStatus:
        counts = Counter(str(state.bmc.status) for state in self.store.states.values())
        lost = f"; {self.journal.lost} lines were lost" if self.journal.lost else ""
        return wire.EngineStatus(
            version=__version__,
            pid=os.getpid(),
            started=self.started,
            inventory=str(self.inventory().path),
            clients=self.server.clients,
            running=self.runner.running,
            consoles_open=self.consoles.open,
            counts=dict(counts),
            paths={
                "socket": str(self.paths.socket),
                "journal": str(self.paths.journal),
                "consoles": str(self.paths.consoles),
                "log": str(self.paths.log),
                "crashes": str(crash_dir()),
                **({"shared socket": str(self.paths.shared)} if self.sharing.shared else {}),
            },
            lag_p99_ms=self.meter.lag_p99_ms,
            cpu_percent=self.meter.cpu_percent,
            journal=(
                (self.journal.problem or self.journal.late or self.store.notices.get(NOTICE, "")) + lost
            ).removeprefix("; "),
            idle_exit=self.idleness.limit,
            held=self.withheld.said,
            other_engine=self.other_engine(),
            engines=self.coordinator.engines,
            shared=self.coordinator.problem,
        )

    def welcome(self, client: int, read_only: bool, role: Role) -> wire.Welcome:
        inventory = self.inventory()
        return wire.Welcome(
            wire.PROTOCOL,
            __version__,
            os.getpid(),
            client,
            str(inventory.path),
            inventory.cluster,
            inventory.environment,
            read_only,
            tuple(inventory.nodes.values()),
            tuple(self.store.notices.values()),
            role,
            {name: own.help for name, own in inventory.actions.items()},
        )

    def info(self) -> wire.EngineInfo:
        user = user_name()
        host, read = socket.gethostname(), tuple(sorted(self.consoles.read_nodes))
        clients, operations = self.server.clients, summaries(self.store.operations.values())
        return wire.EngineInfo(self.id, host, user, __version__, os.getpid(), self.started, clients, read, operations)
