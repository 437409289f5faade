"""Network faults: partitions, cut links, loss, duplication, reordering and delay.

Each class implements `contract.Fault` for the simulator: it begins at `at` and ends after `lasting` (virtual ns; 0 for
never). `on_processes` says whether it can also be applied to real processes. Nodes are named by their index. A *term*
is the period of one validator set, and its last block is its *border*.

`involved` lists the nodes that a fault names, and `world.note` writes to the event log. A *frame* is one message.
"""

from dataclasses import dataclass
from typing import ClassVar

from raclette.node.host import NewHead, Notice
from raclette.primitives.units import MILLISECOND
from raclette.protocols.terms.record import BORDER
from raclette.sim.host import Host
from raclette.sim.network import Impairment, LinkFaults
from raclette.sim.world import World

# A virtual time that no run reaches.
_NEVER = 1 << 63


@dataclass(frozen=True, slots=True)
class Partition:
    """Loss of all frames between groups; with `one_way`, only of those from earlier groups to later ones."""

    kind: ClassVar[str] = "partition"
    on_processes: ClassVar[bool] = True
    at: int
    groups: tuple[tuple[int, ...], ...]
    lasting: int
    one_way: bool = False

    @property
    def involved(self) -> tuple[int, ...]:
        return tuple(node for group in self.groups for node in group)

    def pairs(self) -> list[tuple[int, int]]:
        """Return the blocked (sender, receiver) pairs."""
        pairs = [
            (a, b)
            for i, group in enumerate(self.groups)
            for later in self.groups[i + 1 :]
            for a in group
            for b in later
        ]
        return pairs if self.one_way else pairs + [(b, a) for a, b in pairs]

    def begin(self, world: World) -> None:
        for group in self.groups:
            for node in group:
                world.note(node, "partition", {"with": list(group), "one_way": self.one_way, "stacks": True})
        world.block(self.pairs())

    def end(self, world: World) -> None:
        for group in self.groups:
            for node in group:
                world.note(node, "heal", {"with": list(group), "stacks": True})
        world.unblock(self.pairs())


@dataclass(frozen=True, slots=True)
class CutLink:
    """Interruption of the connection between `a` and `b`."""

    kind: ClassVar[str] = "cut-link"
    on_processes: ClassVar[bool] = True
    at: int
    a: int
    b: int
    lasting: int

    @property
    def involved(self) -> tuple[int, ...]:
        return (self.a, self.b)

    def begin(self, world: World) -> None:
        world.block([(self.a, self.b), (self.b, self.a)])
        world.disconnect((self.a, self.b))  # both ends notice at once; after `block` alone they would notice later

    def end(self, world: World) -> None:
        world.unblock([(self.a, self.b), (self.b, self.a)])


@dataclass(frozen=True, slots=True)
class Impair:
    """Random loss, duplication and reordering of frames (ppm); the latter two delay a frame by up to `late_ns`.

    It covers all links, those of `nodes`, or one directed `link`. With several, a frame must pass each of them.
    """

    kind: ClassVar[str] = "impair"
    on_processes: ClassVar[bool] = True
    at: int
    lasting: int
    loss_ppm: int = 0
    duplicate_ppm: int = 0
    reorder_ppm: int = 0
    late_ns: int = 50 * MILLISECOND
    nodes: tuple[int, ...] = ()
    link: tuple[int, ...] = ()  # (sender, receiver)

    @property
    def involved(self) -> tuple[int, ...]:
        return (*self.nodes, *self.link)

    @property
    def impairment(self) -> Impairment:
        """The fault in the form that `Network` takes."""
        faults = LinkFaults(self.loss_ppm, self.duplicate_ppm, self.reorder_ppm, self.late_ns)
        return Impairment(faults, frozenset(self.nodes), self.link)

    def begin(self, world: World) -> None:
        world.network.impair(self.impairment)

    def end(self, world: World) -> None:
        world.network.repair(self.impairment)


@dataclass(frozen=True, slots=True)
class SlowLink:
    """Delay of `extra` ns for all frames from `a` to `b`. Several add up."""

    kind: ClassVar[str] = "slow-link"
    on_processes: ClassVar[bool] = True
    at: int
    a: int
    b: int
    lasting: int
    extra: int

    @property
    def involved(self) -> tuple[int, ...]:
        return (self.a, self.b)

    def begin(self, world: World) -> None:
        world.network.slow(self.a, self.b, self.extra)

    def end(self, world: World) -> None:
        world.network.slow(self.a, self.b, -self.extra)


@dataclass(frozen=True, slots=True)
class LoseFrames:
    """Loss of all frames to `node` while its links stay up, as when its peers' queues are full.

    With `from_border`, the loss begins only when a node adopts the last block of a term during the fault.
    """

    kind: ClassVar[str] = "lose-frames"
    on_processes: ClassVar[bool] = False
    at: int
    node: int
    lasting: int = 0
    from_border: bool = False

    @property
    def involved(self) -> tuple[int, ...]:
        return (self.node,)

    def begin(self, world: World) -> None:
        if self.from_border:
            world.observers.append(self)
        else:
            self._lose(world)

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Begin the loss at a border."""
        if isinstance(notice, NewHead) and any(header.nonce == BORDER for header in notice.added):
            self._lose(world)

    def _lose(self, world: World) -> None:
        """Make the network drop frames to the node until the fault's end; `end` need not undo that."""
        world.network.deafen(self.node, self.at + self.lasting if self.lasting else _NEVER)

    def end(self, world: World) -> None:
        if self.from_border:
            world.observers.remove(self)
