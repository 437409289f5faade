"""Process faults: crashes, joins, restores, moves, old machines, pauses, slow processors and churn.

Each class implements `contract.Fault`: the simulator calls `begin` at `at`, and `end` after `lasting` (virtual ns; 0
means never). `on_processes` says whether the fault also works on real processes; `involved` has its nodes' indexes.

The `world` is the simulated network. It has a *host* for each node, which outlives crashes and holds the database
(`store`). Faults may overlap: a node runs again only when each `world.crash` has had its `world.restart`.
`world.note` merely writes to the event log.

A validator's *voting record* is its stored votes, which keep it from contradicting itself. A node that knows it has
lost them stops signing, until a validator change *renews* it or its operator *waives* that protection (spec/terms.md).
A *machine* is one of the databases that a node has had; `host.machines` keeps them all.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import ClassVar, Literal

from raclette.node.backup_rows import belongs
from raclette.node.consensus.lost_record import mark_lost, waive
from raclette.node.node import Node
from raclette.primitives.signing import digest_of
from raclette.sim.kernel import Kind
from raclette.sim.world import World
from raclette.store.contract import Batch, Table
from raclette.store.memory import MemoryStore


@dataclass(frozen=True, slots=True)
class Crash:
    """Crash of `node`, which restarts after `lasting` (never, if 0), with `wipe` on an empty disk.

    `mode` selects the unsynced writes that are lost: "clean" none, "lose" all, "tear" all but a random first few.
    Batches are never split, since the real store's log drops a torn batch whole. Killing a real process loses no
    writes. A wiped validator has lost its voting record and counts among the f Byzantine nodes.
    """

    kind: ClassVar[str] = "crash"
    at: int
    node: int
    mode: Literal["clean", "lose", "tear"] = "lose"
    lasting: int = 0
    wipe: bool = False

    @property
    def on_processes(self) -> bool:
        return self.wipe or self.mode == "clean"

    @property
    def involved(self) -> tuple[int, ...]:
        return (self.node,)

    def begin(self, world: World) -> None:
        world.crash(self.node, self.mode)

    def end(self, world: World) -> None:
        world.restart(self.node, wipe=self.wipe)


@dataclass(frozen=True, slots=True)
class Join:
    """Stop of `node`, for which `raclette join` is run after `lasting`; at time 0 it is a new node with an empty disk.

    With `snapshot` it downloads a snapshot from the node with the most final blocks, if it can; otherwise it fetches
    every block. With `trust` it is given one of that node's final blocks as its trusted block. It keeps its voting
    record.
    """

    kind: ClassVar[str] = "join"
    on_processes: ClassVar[bool] = False
    at: int
    node: int
    lasting: int
    snapshot: bool = True
    trust: bool = False

    @property
    def involved(self) -> tuple[int, ...]:
        return (self.node,)

    def begin(self, world: World) -> None:
        world.crash(self.node, "clean")

    def end(self, world: World) -> None:
        world.restart(self.node)  # `sim.upkeep` has prepared its disk


@dataclass(frozen=True, slots=True)
class Restore:
    """Loss of the database of `node`, which restarts after `lasting` from a backup of node `source` at the loss.

    With `wipe` it gets an empty database instead. Unlike after a crash with `wipe`, the node knows that it has lost its
    voting record, as a deployed one does, and does not sign until a change with `renew` names it.
    """

    kind: ClassVar[str] = "restore"
    on_processes: ClassVar[bool] = False
    at: int
    node: int
    lasting: int
    source: int = 0
    wipe: bool = False

    @property
    def involved(self) -> tuple[int, ...]:
        return (self.node,)

    @property
    def random(self) -> bytes:
        """A stand-in for the random bytes from which `mark_lost` derives a salt that identifies this loss."""
        return digest_of("raclette/sim/restore", self.node, self.at)

    def begin(self, world: World) -> None:
        world.crash(self.node, "clean")
        host, store = world.hosts[self.node], MemoryStore(crash_model=True)
        if not self.wipe:
            rows = ((table, *row) for table in Table for row in world.hosts[self.source].store.scan(table))
            # `belongs` selects the rows that a backup contains.
            store.write(Batch(*((table, key, value) for table, key, value in rows if belongs(table, key))))
        mark_lost(store, self.random)
        store.sync()  # with `crash_model`, a crash could otherwise lose these writes
        # On exit, this sets `host.store` to the newest machine, unless an `OldMachine` fault is active.
        with host.changing_machine():
            host.machines.append(store)
        world.note(self.node, "restore", {"wiped": self.wipe})

    def end(self, world: World) -> None:
        world.restart(self.node)


@dataclass(frozen=True, slots=True)
class SignAgain:
    """Stop of `node` for `lasting`, at whose end its operator runs `raclette db sign-again`.

    As the command does, it changes only a database that has lost its voting record, and none on a full disk.
    """

    kind: ClassVar[str] = "sign-again"
    on_processes: ClassVar[bool] = False
    at: int
    node: int
    lasting: int

    @property
    def involved(self) -> tuple[int, ...]:
        return (self.node,)

    def begin(self, world: World) -> None:
        world.crash(self.node, "clean")

    def end(self, world: World) -> None:
        host = world.hosts[self.node]
        if isinstance(host.node, Node) and not host.store.full:
            stopped = Node(host.node.config, host.store)  # never started; it only serves to read the database
            if stopped.record.salt:  # set only if the voting record is marked as lost
                waive(host.store, stopped.view.terms())
                world.note(self.node, "sign-again", {})
        world.restart(self.node)


@dataclass(frozen=True, slots=True)
class Move:
    """Move of the whole folder of `node` to another machine, which starts after `lasting`. The old one keeps a copy."""

    kind: ClassVar[str] = "move"
    on_processes: ClassVar[bool] = False
    at: int
    node: int
    lasting: int

    @property
    def involved(self) -> tuple[int, ...]:
        return (self.node,)

    def begin(self, world: World) -> None:
        world.crash(self.node, "clean")
        host, store = world.hosts[self.node], MemoryStore(crash_model=True)
        store.write(Batch(*((table, *row) for table in Table for row in host.store.scan(table))))
        store.sync()
        with host.changing_machine():
            host.machines.append(store)
        world.note(self.node, "move", {})

    def end(self, world: World) -> None:
        world.restart(self.node)


@dataclass(frozen=True, slots=True)
class OldMachine:
    """Return of a machine that `node` has left in a `restore` or `move`. It replaces its successor for `lasting`.

    `machine` counts the node's databases from 0, the one that it began with.
    """

    kind: ClassVar[str] = "old-machine"
    on_processes: ClassVar[bool] = False
    at: int
    node: int
    lasting: int
    machine: int = 0

    @property
    def involved(self) -> tuple[int, ...]:
        return (self.node,)

    def begin(self, world: World) -> None:
        world.note(self.node, "old-machine", {"machine": self.machine})
        self._reboot(world, world.hosts[self.node].returned.append)

    def end(self, world: World) -> None:
        self._reboot(world, world.hosts[self.node].returned.remove)

    def _reboot(self, world: World, change: Callable[[tuple[int, int]], None]) -> None:
        """Restart the node after `change` has edited `host.returned`, the (at, machine) of each active `OldMachine`."""
        world.crash(self.node, "clean")
        with world.hosts[self.node].changing_machine():
            change((self.at, self.machine))
        world.restart(self.node)


@dataclass(frozen=True, slots=True)
class Pause:
    """Pause of `node` (a long garbage collection, a suspended machine), while its links stay up."""

    kind: ClassVar[str] = "pause"
    on_processes: ClassVar[bool] = True
    at: int
    node: int
    lasting: int

    @property
    def involved(self) -> tuple[int, ...]:
        return (self.node,)

    def begin(self, world: World) -> None:
        world.note(self.node, "pause", {})
        world.hosts[self.node].pause(world.kernel.now + self.lasting)

    def end(self, world: World) -> None:
        world.note(self.node, "resume", {})  # the host resumes by itself, at the time given to `pause`


@dataclass(frozen=True, slots=True)
class Standstill:
    """Stop of the process of `node` (SIGSTOP, a debugger), which then handles overdue timers before queued frames.

    With `suspended` the machine sleeps: the clock advances and timers do not. With `cut`, peers disconnect after 3 s.
    """

    kind: ClassVar[str] = "standstill"
    at: int
    node: int
    lasting: int
    suspended: bool = False
    cut: bool = False

    @property
    def on_processes(self) -> bool:
        return not self.suspended and not self.cut

    @property
    def involved(self) -> tuple[int, ...]:
        return (self.node,)

    def begin(self, world: World) -> None:
        world.stand_still(self.node, self.lasting, suspended=self.suspended, cut=self.cut)

    def end(self, world: World) -> None:
        world.go_on(self.node)


@dataclass(frozen=True, slots=True)
class SlowProcessor:
    """Slowdown of `node` to `times` times the measured costs (see `slowness`). Of several, the slowest counts."""

    kind: ClassVar[str] = "slow-processor"
    on_processes: ClassVar[bool] = False
    at: int
    node: int
    lasting: int
    times: int  # multiplies the CPU costs of `sim.processor`

    @property
    def involved(self) -> tuple[int, ...]:
        return (self.node,)

    def begin(self, world: World) -> None:
        world.note(self.node, "slow-processor", {"times": self.times})
        world.hosts[self.node].slow_down(self.times)

    def end(self, world: World) -> None:
        world.hosts[self.node].slow_down(self.times, over=True)  # removes this factor


@dataclass(frozen=True, slots=True)
class Churn:
    """Continuous churn: the `nodes` (all, if empty) stop in turn, each for `away_ns`, and keep their disks."""

    kind: ClassVar[str] = "churn"
    on_processes: ClassVar[bool] = True
    at: int
    lasting: int
    away_ns: int
    nodes: tuple[int, ...] = ()

    @property
    def involved(self) -> tuple[int, ...]:
        return self.nodes

    @property
    def turns(self) -> int:
        """How often a node stops."""
        return -(-self.lasting // max(1, self.away_ns))

    def turn(self, number: int, node_count: int) -> tuple[int, int, int]:
        """Return the node that stops in this turn, counted from 0, and the times of its stop and restart."""
        nodes, away_ns = self.nodes or range(node_count), max(1, self.away_ns)
        return (
            nodes[number % len(nodes)],
            self.at + number * away_ns,
            self.at + min(self.lasting, (number + 1) * away_ns),
        )

    def begin(self, world: World) -> None:
        self._leave(world, 0)

    def _leave(self, world: World, turn: int) -> None:
        """Stop the node whose turn it is, and schedule its restart and the next turn."""
        node, _, restart_at = self.turn(turn, len(world.hosts))
        world.crash(node, "clean")
        # Events with equal time, kind and node run in the order of planning, so the restart precedes the next stop.
        # `turn` represents the event in the run's hash, and None is the callback's unused argument.
        world.plan(restart_at, Kind.FAULT, node, turn, lambda _: world.restart(node), None)
        if turn + 1 < self.turns:
            world.plan(restart_at, Kind.FAULT, node, turn + 1, lambda _: self._leave(world, turn + 1), None)

    def end(self, world: World) -> None:
        """Do nothing: `_leave` schedules the last restart."""
