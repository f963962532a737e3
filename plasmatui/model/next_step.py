"""What helps now, as a value. `report/next_steps.py` derives it, and every place that gives advice shows it."""

import shlex

import msgspec

from plasmatui.model.findingkind import Recipe
from plasmatui.model.operation import Order


class Run(msgspec.Struct, frozen=True, tag="run", tag_field="kind"):
    """Run a command.

    Attributes:
        name: the command, such as "power on" or "ops retry".
        nodes: the nodes that it acts on, which need not be those with the problem. Empty if it acts on none.
        options: the words after them.
        why: one sentence.
        node_set: a short form of many `nodes`, such as "node[01-12]".
        order: the operation that it starts.
        retry_of: the operation that it tries again. Its nodes then follow from that, and are not on the command line.
    """

    name: str
    nodes: tuple[str, ...] = ()
    options: tuple[str, ...] = ()
    why: str = ""
    node_set: str = ""
    order: Order | None = None
    retry_of: int = 0

    @property
    def line(self) -> str:
        """The command line without the word `plasmatui`."""
        if self.retry_of or not self.nodes:
            return self.without_nodes
        return f"{self.name} {shlex.join((self.node_set or ','.join(self.nodes), *self.options))}"

    @property
    def without_nodes(self) -> str:
        return f"{self.name} {shlex.join(self.options)}".rstrip()


class Wait(msgspec.Struct, frozen=True, tag="wait", tag_field="kind"):
    """Do nothing yet.

    Attributes:
        why: one sentence.
        until: Unix seconds at which another step follows at the latest; 0 if it ends with `operation`.
    """

    why: str
    until: float = 0.0
    operation: int = 0


class ByHand(msgspec.Struct, frozen=True, tag="by-hand", tag_field="kind"):
    """A person must look or act.

    Attributes:
        what: one or two sentences. parts: the names of the parts to repair or replace.
        then: the command to run afterwards, if the node does not come back by itself.
    """

    what: str
    recipe: Recipe
    nodes: tuple[str, ...] = ()
    parts: tuple[str, ...] = ()
    then: Run | None = None


NextStep = Run | Wait | ByHand
