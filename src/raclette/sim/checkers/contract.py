"""Interface of a checker, which observes all honest nodes of a simulated run and checks one property.

To write one, subclass `Base`, set `name`, override some hooks of `RunChecker`, and call `report` for each violation.
Hooks see Byzantine nodes too, so test `host.honest`. Where possible, compute expected values without the consensus
code under test, so that a bug cannot confirm itself.

The *world* is the simulated network, a *host* the simulated machine of one node, and a *notice* a node's report of an
event such as a new head. TERM-n are rules of spec/terms.md.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple, Protocol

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

# "always": an invariant. "sometimes": an event, such as progress, without which the run proves nothing; the checker
# itself must report its absence. A violation fails the run in both modes, but the report also lists the second kind.
type Mode = Literal["always", "sometimes"]
type ViewOf = Callable[[Host], NodeView]


class RunViolation(NamedTuple):
    """A property that `checker` found violated at virtual `time` (ns) and `node` (-1: the whole network)."""

    checker: str
    time: int
    node: int
    detail: str


@dataclass(frozen=True)
class Subject:
    """What checkers may read of the run, besides the world. The simulator builds one for all of them."""

    config: SimConfig
    genesis: Genesis
    # Returns a read-only view of an honest node. Each call first copies the node's current branch into `archive`, from
    # which the view reads, so that it also has the blocks that the node has since pruned.
    view_of: ViewOf
    # Executes a chain again from genesis, to audit it.
    replayer: Replayer
    # Returns whether a simulated client or attacker really signed this encoded transaction for this chain.
    submitted: Callable[[bytes], bool]
    # Returns why the run has not *settled*, or "" if it has: the required honest nodes run and share a head that is
    # high enough, validator changes are complete, and the chain contains the clients' transactions.
    missing: Callable[[World], str]
    archive: BlockArchive = field(default_factory=BlockArchive)
    # Records filled during the run: operators' forced replacements of validators, and (`upkeep`) the state snapshots
    # that nodes have installed. The simulator passes its own; the defaults are empty.
    resets: Resets = field(default_factory=Resets)
    upkeep: Upkeep = field(default_factory=lambda: Upkeep(SimConfig()))
    # Returns the nodes that need make no progress now, since a lasting fault has stopped or isolated them.
    excused: Callable[[], Collection[int]] = tuple

    @property
    def forgetful(self) -> frozenset[int]:
        """The indexes of the nodes whose scheduled faults may make them forget, and so contradict, their own votes.

        - `config.wiped`: the node restarts with an empty disk.
        - `SignAgain`: its operator tells it to sign although its record of votes is lost.
        - `Move` and `OldMachine`: it moves to a new machine, and the old one later starts with its outdated disk. The
          old machine signs until it sees a vote of the new one (TERM-58).
        """
        told_to_sign, moved, old_copy_started = (
            {fault.node for fault in self.config.faults if isinstance(fault, kind)}
            for kind in (SignAgain, Move, OldMachine)
        )
        return self.config.wiped | told_to_sign | (moved & old_copy_started)


class RunChecker(Protocol):
    """Checker of the property `name`. It must not affect the run.

    The simulator also calls these hooks if a checker defines them:

    - `booted(world, host)`, when a node is about to start.
    - `heard(world, host, peer, parcel)`, before a node handles `parcel`, a decoded message from the node id `peer`.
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
    """A `RunChecker` whose hooks do nothing. Subclasses set `name`, and pass `Subject.view_of` to the constructor."""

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
    """Return the protocol's own checks for runs of whole nodes, as opposed to runs of its consensus code alone.

    They are `ON_NODES` in the module `lab.invariants` of the protocol's package. If either is absent, defaults apply.
    """
    return getattr(find_protocol(protocol).lab("invariants"), "ON_NODES", OnNodes())


def declared(protocol: str, name: str) -> Any:
    """Return the function `name` of a custom protocol's `lab.node_invariants`, or None if it has none.

    That optional module adjusts the checks beyond `on_nodes`. `name` is one of:

    - "checkers": `checkers(subject, shared)` gets the protocol's default checkers, `shared`, and returns those to run.
    - "sizes": `sizes(engine)` yields the fields of a `memory.Size` for each data structure that must stay bounded.
      `ON_NODES.sizes`, if set, takes precedence.
    """
    return getattr(find_protocol(protocol).lab("node_invariants"), name, None)
