"""Small simulated network from which one node is repeatedly absent."""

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

OTHERS = range(LATE)
# Polling interval.
LOOK_NS = 50 * MILLISECOND
# Links are up again, and what was under way has arrived.
SETTLED_NS = 3 * LOOK_NS
# Deadline for executing a burst of transactions.
GO_NS = 60 * SECOND
# Cut off for longer than it takes to notice.
ALONE_NS = 4 * SECOND


class LateNetwork:
    """Stepwise driver of a schedule's simulation."""

    def __init__(self, schedule: LateSchedule, sink: Sink | None) -> None:
        self.simulation = Simulation(schedule.config(), sink, lemmas=True)
        self.world = self.simulation.world
        # A peer whose frames are corrupted may be banned although it is honest, and a partition may exceed the
        # reorganisation limit.
        apart = (NoHonestBan.name, CommonPrefix.name)
        self.simulation.checkers = [one for one in self.simulation.checkers if one.name not in apart]
        self._orders = iter(self.simulation.clients.transactions)
        self._sent = 0
        self._copy = MemoryStore(crash_model=True)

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
        """Let virtual time pass."""
        self.world.run_until(self.now + lasting)
        for checker in self.simulation.checkers:
            checker.look(self.world)

    def go(self, *, wait: bool = True) -> None:
        """Submit a burst of transactions to an online node; with `wait`, run until all online nodes executed it."""
        node = self._sent // BURST % LATE
        for _ in range(BURST):
            self.world.submit(node, next(self._orders))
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
        """Build the chain before the first return, copying the late node's disk halfway."""
        self.pass_on(SETTLED_NS)
        for number in range(goes):
            if number == goes // 2:
                self.world.crash(LATE, "clean")
                self._copy = self.world.hosts[LATE].store
                self._restart_from_copy()
            self.go()

    def _restart_from_copy(self) -> None:
        self.world.hosts[LATE].store = self._copy.crash(0)
        self.world.restart(LATE)

    def leave(self, absence: str, apart: int = 0) -> None:
        """Take the late node away, then let `apart` ns pass without load."""
        self._forgive()
        if absence == ALONE:
            self.world.block(_ways())
            self.pass_on(ALONE_NS)
        else:
            self.world.crash(LATE, "clean")
        if apart:
            self.pass_on(apart)

    def come_back(self, absence: str) -> None:
        """Reconnect or restart the late node."""
        if absence == ALONE:
            self.world.unblock(_ways())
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
        while self.simulation.missing(self.world) and self.now < end:
            self.pass_on()
        return self.simulation.finish()


def _ways() -> Sequence[tuple[int, int]]:
    return [way for other in OTHERS for way in ((LATE, other), (other, LATE))]
