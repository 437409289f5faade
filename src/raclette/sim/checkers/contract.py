"""Interface of a checker, which observes all honest nodes of a simulated run and checks one property.

A property must hold *always*, or happen *sometimes* (a run without it proves nothing). Byzantine nodes are not checked.
Expected values are computed without the consensus engine where possible, so that a faulty engine cannot confirm itself.

The *world* is the simulated network, a *host* the simulated machine of one node, and a *notice* a node's report of an
event such as a new head. TERM-n are rules of spec/terms.md.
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

    Each call of `view_of` also copies the node's current branch into `archive`. `resets` records the operators'
    replacements of validators, and `upkeep` the snapshots that nodes have installed.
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
        """The nodes that sign without all their stored votes, and so may contradict them.

        Such a node restarts with an empty disk, is told by its operator to sign despite a loss (`SignAgain`), or runs
        from the outdated copy that a `Move` left behind. That copy signs until it meets a vote of its successor
        (TERM-58).
        """
        told_to_sign, moved, old_copy_started = (
            {fault.node for fault in self.config.faults if isinstance(fault, kind)}
            for kind in (SignAgain, Move, OldMachine)
        )
        return self.config.wiped | told_to_sign | (moved & old_copy_started)


class RunChecker(Protocol):
    """Checker of the property `name`. It must not affect the run.

    Two further hooks are optional: `booted(world, host)` when a node is about to start, and `heard(world, host, peer,
    parcel)` for each decoded frame that a node receives.
    """

    name: str
    mode: Mode
    violations: list[RunViolation]

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Handle a notice of any node, honest or not."""

    def look(self, world: World) -> None:
        """Sample the world; called every `simulate.SLICE_NS` of virtual time."""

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
        """Record a violation at the node with this index; -1 stands for the whole network."""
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

    The module may define `checkers(subject, shared)`, which returns the checkers to use in place of the protocol's
    default ones `shared`, and `sizes(engine)` for the checker `memory`.
    """
    return getattr(find_protocol(protocol).lab("node_invariants"), name, None)
