"""Small simulated network from which one node is repeatedly absent.

The hunt's tactic `catching-up` drives it to test block sync. The absent node is the *late node*, with the index `LATE`.
A *go* is a burst of `BURST` transactions. Times are virtual nanoseconds.
"""

from collections.abc import Sequence

from raclette.lab.hunt.catching_up.schedule import ALONE, BURST, FRESH, LATE, OLD, LateSchedule
from raclette.lab.hunt.tactic import Sink
from raclette.node.node import Node
from raclette.primitives.errors import Misuse
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.nakamoto.lab.backbone import CommonPrefix
from raclette.sim.checkers import NoHonestBan
from raclette.sim.simulate import SimReport, Simulation
from raclette.store.memory import MemoryStore

OTHERS = range(LATE)  # indexes of the nodes that stay online
# Polling interval.
LOOK_NS = 50 * MILLISECOND
# Time for links to come up again, and for frames in flight to arrive.
SETTLED_NS = 3 * LOOK_NS
# Deadline for executing a burst of transactions.
GO_NS = 60 * SECOND
# Least duration of a partition; longer than nodes take to notice a dead link.
ALONE_NS = 4 * SECOND


class LateNetwork:
    """Stepwise driver of a schedule's simulation."""

    def __init__(self, schedule: LateSchedule, sink: Sink | None) -> None:
        # `sink` receives the log; `lemmas` also checks the steps of the protocol's safety proof.
        self.simulation = Simulation(schedule.config(), sink, lemmas=True)
        self.world = self.simulation.world
        # A peer whose frames are corrupted may be banned although it is honest, and a partition may exceed the
        # reorganisation limit.
        disabled = (NoHonestBan.name, CommonPrefix.name)
        self.simulation.checkers = [checker for checker in self.simulation.checkers if checker.name not in disabled]
        self._unsent = iter(self.simulation.clients.transactions)
        self._sent = 0
        self._copy = MemoryStore(crash_model=True)  # the late node's outdated disk, which `grow` sets

    @property
    def now(self) -> int:
        """Virtual time."""
        return self.world.kernel.now

    def node(self, index: int = LATE) -> Node:
        """Return the running instance of a node."""
        node = self.world.hosts[index].node
        if not isinstance(node, Node):
            raise Misuse(f"node {index} is no whole node")
        return node

    def pass_on(self, lasting: int = LOOK_NS) -> None:
        """Advance the simulation by `lasting` ns, then let the checkers test their invariants."""
        self.world.run_until(self.now + lasting)
        for checker in self.simulation.checkers:
            checker.look(self.world)

    def go(self, *, wait: bool = True) -> None:
        """Submit a burst of transactions to an online node; with `wait`, run until all online nodes executed it."""
        node = self._sent // BURST % LATE  # the online nodes get the bursts in turn
        for _ in range(BURST):
            self.world.submit(node, next(self._unsent))
            self._sent += 1
        end = self.now + GO_NS
        while wait and (self.is_busy or self._is_split()) and self.now < end:
            self.pass_on()

    @property
    def is_busy(self) -> bool:
        """Whether a submitted transaction is still unexecuted."""
        return self.simulation.clients.executed < self._sent

    def _is_split(self) -> bool:
        return len({self.node(other).chain.head.hash for other in OTHERS}) > 1

    def grow(self, goes: int) -> None:
        """Build the initial chain with `goes` bursts, and keep a copy of the late node's disk from halfway."""
        self.pass_on(SETTLED_NS)
        for number in range(goes):
            if number == goes // 2:
                self.world.crash(LATE, "clean")  # a stop that loses no write
                self._copy = self.world.hosts[LATE].store
                self._restart_from_copy()
            self.go()

    def _restart_from_copy(self) -> None:
        # `crash` returns a new store with the synced contents, so the copy can be used again.
        self.world.hosts[LATE].store = self._copy.crash(keep=0)
        self.world.restart(LATE)

    def leave(self, absence: str, apart: int = 0) -> None:
        """Partition the late node (ALONE) or stop it (any other absence), then let `apart` ns pass without load."""
        self._forgive()
        if absence == ALONE:
            self.world.block(_late_links())
            self.pass_on(ALONE_NS)
        else:
            self.world.crash(LATE, "clean")
        if apart:
            self.pass_on(apart)

    def come_back(self, absence: str) -> None:
        """Reconnect the late node (ALONE), or restart it on its old disk (OLD), an empty one (FRESH) or its own."""
        if absence == ALONE:
            self.world.unblock(_late_links())
        elif absence == OLD:
            self._restart_from_copy()
        else:
            self.world.restart(LATE, wipe=absence == FRESH)

    def slow_down(self, extra: int) -> None:
        """Add `extra` ns to the delay of links to the late node; a negative value removes it."""
        for other in OTHERS:
            self.world.network.slow(other, LATE, extra)

    def _forgive(self) -> None:
        """Clear the penalties between the late node and its peers, and reconnect them."""
        late = self.node()
        for other in map(self.node, OTHERS):
            late.penalties.pardon(other.node_id)
            other.penalties.pardon(late.node_id)
        self.world.pardon(LATE)
        self.pass_on(SETTLED_NS)

    def finish(self) -> SimReport:
        """Let the network settle, and return the simulator's report."""
        self._forgive()
        end = self.now + GO_NS
        while self.simulation.missing(self.world) and self.now < end:  # `missing` says why the run has not settled
            self.pass_on()
        return self.simulation.finish()


def _late_links() -> Sequence[tuple[int, int]]:
    """Return the late node's links in both directions, as (sender, receiver)."""
    return [link for other in OTHERS for link in ((LATE, other), (other, LATE))]
