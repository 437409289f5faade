"""Interface of a checker, which observes all honest nodes and checks one property.

A property must hold *always*, or happen *sometimes* (a run without it proves nothing). Liars are not checked. Expected
values are computed without the engine where possible, so that a faulty engine cannot confirm itself.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple, Protocol, TypeAlias

from raclette.chain.genesis import Genesis
from raclette.node.host import Notice
from raclette.node.view import NodeView
from raclette.protocols import find_protocol
from raclette.sim.block_archive import BlockArchive
from raclette.sim.config import SimConfig
from raclette.sim.faults import Move, OldMachine, SignAgain
from raclette.sim.harness.invariants import OnNodes
from raclette.sim.host import Host
from raclette.sim.replay import Replayer
from raclette.sim.resets import Resets
from raclette.sim.upkeep import Upkeep
from raclette.sim.world import World

Mode: TypeAlias = Literal["always", "sometimes"]
ViewOf: TypeAlias = Callable[[Host], NodeView]


class RunViolation(NamedTuple):
    """A property that `checker` found violated at virtual `time` (ns) and `node` (-1: the whole network)."""

    checker: str
    time: int
    node: int
    detail: str


@dataclass(frozen=True)
class Subject:
    """The run under check.

    `view_of` reads an honest node, but takes its blocks from `archive`, so none is pruned. `replayer` audits a chain.
    `submitted` tells whether a client made a transaction; `missing` returns why the run has not settled, or "".
    """

    config: SimConfig
    genesis: Genesis
    view_of: ViewOf
    replayer: Replayer
    submitted: Callable[[bytes], bool]
    missing: Callable[[World], str]
    archive: BlockArchive = field(default_factory=BlockArchive)
    resets: Resets = field(default_factory=Resets)
    upkeep: Upkeep = field(default_factory=lambda: Upkeep(SimConfig()))

    @property
    def forgetful(self) -> frozenset[int]:
        """The nodes that sign without their whole voting record, and so may contradict their own votes.

        They restart with an empty disk, with a waiver, or from the folder that a move left behind. Such a folder signs
        until it meets a vote of its successor (TERM-58).
        """
        waived, moved, rebooted = (
            {fault.node for fault in self.config.faults if isinstance(fault, kind)}
            for kind in (SignAgain, Move, OldMachine)
        )
        return self.config.wiped | waived | (moved & rebooted)


class RunChecker(Protocol):
    """Checker of the property `name`. It must not affect the run."""

    name: str
    mode: Mode
    violations: list[RunViolation]

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Handle a notice of any node, honest or not."""

    def look(self, world: World) -> None:
        """Sample the world; called every `simulate.LOOK_NS` of virtual time."""

    def finish(self, world: World) -> None:
        """Check the final state, after the network had time to settle."""


class Base:
    """Base class of checkers, whose hooks do nothing by default."""

    name: str = ""
    mode: Mode = "always"

    def __init__(self, view_of: ViewOf) -> None:
        self.view_of = view_of
        self.violations: list[RunViolation] = []

    def report(self, world: World, node: int, detail: str) -> None:
        """Record a violation."""
        self.violations.append(RunViolation(self.name, world.kernel.now, node, detail))

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Handle a node's notice."""

    def look(self, world: World) -> None:
        """Sample the world."""

    def finish(self, world: World) -> None:
        """Check the final state."""


def on_nodes(protocol: str) -> OnNodes:
    """Return what the protocol's `lab.invariants` declares for whole nodes."""
    return getattr(find_protocol(protocol).lab("invariants"), "ON_NODES", OnNodes())


def declared(protocol: str, name: str) -> Any:
    """Return the function `name` of a custom protocol's `lab.node_invariants`, or None if it has none.

    The module may define `checkers(subject, shared)` and `sizes(engine)`.
    """
    return getattr(find_protocol(protocol).lab("node_invariants"), name, None)
