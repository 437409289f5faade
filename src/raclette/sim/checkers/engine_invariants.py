"""Reuse of a protocol's invariants, which are written for engines alone (`sim.harness`), on whole simulated nodes.

Two interfaces with similar names meet here:
- A *checker* (subclass of `Base`) watches a simulation, the `World`, in which each node runs on a `Host`. The simulator
  calls `booted` when a node starts, `look` periodically, and `finish` at the end. `Subject` describes the run.
- An *invariant* (subclass of the harness's `Checker`) watches engines. Its *hooks* raise `Violation`: `after` for each
  event, `said` for each sent message, `finalized` for each final block, and `sample` once a virtual second.

This module's checkers intercept each honest engine's events, call the hooks, and pass violations to `Base.report`.
`Invariant` is the checker for one entry of the protocol's table `ON_NODES`, and is part of every run.
`EngineInvariants` runs all invariants, which is slow, so a run must ask for it by the name `invariants`.

Invariants expect fixed validators. A node starts a new *bare* engine (the protocol's own) for each *term* (period of
one validator set), so each term is presented as a `_World` of its own, and each start of an engine as a `_Replica`.
"""

from collections.abc import Callable, Iterable, Sequence
from copy import deepcopy
from dataclasses import dataclass
from typing import Any

from raclette.engine.effects import Broadcast, Effect, Finalize, Persist, Publish, Send
from raclette.engine.events import Event
from raclette.node.node import Node
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import SECOND
from raclette.protocols.kit.lab.lemmas import Lemmas
from raclette.protocols.terms import Term, TermsEngine
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.harness.checker import Checker, Violation
from raclette.sim.harness.invariants import Agreement, FinalityKept, Validity
from raclette.sim.harness.replica import Disk
from raclette.sim.host import Host
from raclette.sim.world import World
from raclette.sim.wrapped_engine import BareEngine, NodeReplica, NodeWorld, follow_engines, genesis_of
from raclette.store.contract import Table

# The simulator checks these on whole nodes with checkers of its own, under the same names.
_CHECKED_ON_NODES = (Agreement, FinalityKept, Validity, Lemmas)


@dataclass
class _Disk(Disk):
    """Copy of the key-value `records` that an engine persists, which also tells whether a message waits for them.

    A node holds a message back until earlier writes are synced. If the engine writes and then sends while `host.syncs`
    is 7, both fields become 7, and the message cannot leave before the count is 8.
    """

    written_at: int = -1  # `host.syncs` at the engine's last write; -1 before the first
    held_at: int = -1  # the value of `written_at` at the engine's last send


class _Replica(NodeReplica):
    """An honest node as invariants see it.

    The base class sets `world`, `bare`, `chain` and `place` (the node's index), and enters the replica in
    `world.running`. Only `EngineInvariants` updates `disk` and `height`, the last final height.
    """

    def __init__(self, world: NodeWorld, host: Host, bare: BareEngine) -> None:
        super().__init__(world, host.index, host.node_id, bare)
        self.host = host
        self.disk = _Disk()
        self.height = bare.chain.finalized.number

    @property
    def up(self) -> bool:
        return self.host.alive

    @property
    def skew(self) -> int:
        return self.host.skew  # the offset of the node's clock


class _World(NodeWorld):
    """A term as invariants see it: `replicas` are the watched nodes, `instances` the hosts of all nodes."""

    def __init__(self, subject: Subject, world: World, excused: Iterable[int], term: Term | None) -> None:
        """Present the `excused` node indexes as Byzantine. `term` is None if the protocol has no terms."""
        super().__init__(
            genesis_of(subject.genesis, term), [host.node_id for host in world.hosts], excused, world.verifier
        )
        self.seal = world.ideal_seal  # the simulated proof of work
        self.instances = world.hosts

    @property
    def replicas(self) -> list[NodeReplica]:
        return list(self.running.values())

    @property
    def alive(self) -> list[NodeReplica]:
        return [replica for replica in self.replicas if self.instances[replica.place].alive]


class OnReplicas(Base):
    """Base class of checkers that run invariants. `replicas` holds each watched node's latest `_Replica`, by index."""

    def __init__(self, subject: Subject, excused: Iterable[int] = ()) -> None:
        """Watch all nodes except the Byzantine ones and those with the indexes `excused`."""
        super().__init__(subject.view_of)
        self.replicas: dict[int, Any] = {}
        self._subject = subject
        self._excused = {*excused, *subject.config.liars}
        self._worlds: dict[bytes, _World] = {}  # by the label that identifies the term; b"" without terms

    def booted(self, world: World, host: Host) -> None:
        """Begin to watch a node that is about to start."""
        if host.index not in self._excused and isinstance(node := host.node, Node):

            def on_new_engine(bare: BareEngine) -> None:
                replica = _Replica(self._world_of(world, bare.term), host, bare)
                self._watch(world, replica, node)
                self.replicas[host.index] = replica

            follow_engines(node, on_new_engine)  # calls back with the current engine, and with each later one

    def _world_of(self, world: World, term: Term | None) -> _World:
        label = b"" if term is None else term.label
        if label not in self._worlds:
            self._worlds[label] = _World(self._subject, world, self._excused, term)
        return self._worlds[label]

    def _watch(self, world: World, replica: _Replica, node: Node) -> None:
        """Prepare for a new engine, before its first event. Subclasses that need its events wrap it here."""


class _AroundEngines(OnReplicas):
    """Caller of the invariants' hooks, which reports each broken rule once for each node."""

    def __init__(self, subject: Subject, excused: Iterable[int] = ()) -> None:
        super().__init__(subject, excused)
        self._invariants: dict[int, Sequence[Checker]] = {}  # by node index; a subclass's `_watch` fills it
        self._reported: set[tuple[int, str]] = set()  # (node index, invariant's name)
        self._sampled_at = 0  # virtual time, in ns

    def look(self, world: World) -> None:
        if world.kernel.now >= self._sampled_at + SECOND:
            self.finish(world)  # only samples; it ends nothing

    def finish(self, world: World) -> None:
        """Call the hook `sample` for each running node."""
        self._sampled_at = world.kernel.now
        for index, replica in self.replicas.items():
            if replica.up:
                self._call_hooks(world, _hooks(self._invariants[index], "sample"), replica)

    def _call_hooks(
        self, world: World, hooks: Sequence[Callable[..., None]], replica: _Replica, *arguments: object
    ) -> None:
        for hook in hooks:
            try:
                hook(replica, *arguments)
            except Violation as violation:
                self._report_once(world, replica, violation)

    def _report_once(self, world: World, replica: _Replica, violation: Violation) -> None:
        if replica.host.honest and (replica.place, violation.checker) not in self._reported:
            self._reported.add((replica.place, violation.checker))
            # The checker `invariants` runs many, so it reports `str(violation)`, which names the broken one.
            detail = str(violation) if self.name == EngineInvariants.name else violation.detail
            self.report(world, replica.place, detail)


class Invariant(_AroundEngines):
    """Checker `name` with one invariant for all honest nodes of a term; it calls the hooks `after` and `sample`."""

    def __init__(self, subject: Subject, name: str, invariant: Checker) -> None:
        """Raise ConfigError if the invariant overrides `said` or `finalized`. Later terms get fresh copies of it."""
        super().__init__(subject)
        for hook in ("said", "finalized"):
            if _hooks([invariant], hook):
                raise ConfigError(
                    f"ON_NODES: invariant {name!r} defines {hook}(), but only after() and sample() are called on "
                    "nodes; move the check into one of those methods"
                )
        self.name = name
        self.invariant = invariant
        invariant.sampled = True  # tells the invariant that its hook `sample` will be called
        self._initial = deepcopy(invariant)  # never run, so that later terms start without this one's state
        self._invariant_by_term: dict[NodeWorld, Checker] = {}

    def _watch(self, world: World, replica: Any, node: Node) -> None:
        if replica.world not in self._invariant_by_term:
            # `bare.number` is the term's number, so term 0 uses the original instance.
            self._invariant_by_term[replica.world] = deepcopy(self._initial) if replica.bare.number else self.invariant
        invariant = self._invariant_by_term[replica.world]
        self._invariants[replica.place] = (invariant,)
        after = invariant.after

        def check_effects(event: Event, effects: tuple[Effect, ...]) -> tuple[Effect, ...]:
            try:
                after(replica, event, effects)
            except Violation as violation:
                self._report_once(world, replica, violation)
            return effects

        replica.bare.wrap(check_effects)  # runs after each event, before the node carries out the effects


class EngineInvariants(_AroundEngines):
    """Checker with all invariants of the protocol. `events` counts the events that were inspected.

    Each node has its own instances for each term. They outlive a restart, so a node that forgets its votes is reported.
    They are replaced only if the crash came between a message and the sync of its records: that message never left the
    node, and the engine may rightly send another. Nodes that restart with an empty disk are not watched.
    """

    name = "invariants"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject, excused=subject.forgetful)  # these nodes sign without all their stored votes
        self.events = 0
        # Term -> the first invariants made for it. An invariant marked `shared` has one instance for all nodes, which
        # is taken from here.
        self._first_invariants: dict[NodeWorld, list[Checker]] = {}
        # (term, node index) -> the disk and the invariants of the node's latest start.
        self._latest_start: dict[tuple[NodeWorld, int], tuple[_Disk, list[Checker]]] = {}

    def _make_invariants(self, term: NodeWorld) -> list[Checker]:
        """Create the invariants for one node, reusing the term's first instance of each `shared` one."""
        # Imported here, since an adapter loads much of the randomised tests' code.
        from raclette.sim.harness.adapter import find_adapter

        declared = find_adapter(self._subject.config.protocol).checkers()
        created = [invariant for invariant in declared if not isinstance(invariant, _CHECKED_ON_NODES)]
        # `checkers()` makes new instances in the same order each time, so the two lists match by position.
        firsts = self._first_invariants.setdefault(term, created)
        # Map each new instance of a shared invariant to the instance that replaces it.
        shared = {id(new): first for new, first in zip(created, firsts, strict=True) if first.shared}
        for invariant in created:
            invariant.sampled = True
            # An invariant may refer to a shared one in an attribute; redirect that too.
            vars(invariant).update({name: shared.get(id(value), value) for name, value in vars(invariant).items()})
        return [shared.get(id(invariant), invariant) for invariant in created]

    def _watch(self, world: World, replica: _Replica, node: Node) -> None:
        host, disk = replica.host, replica.disk
        key = replica.world, replica.place
        previous_disk, invariants = self._latest_start.get(key, (None, []))
        # Make new invariants at the node's first start in this term, or if the old ones saw a message that never left.
        if previous_disk is None or previous_disk.held_at == host.syncs:
            invariants = self._make_invariants(replica.world)
        self._invariants[host.index] = invariants
        self._latest_start[key] = disk, invariants
        after, on_sent, on_final = (_hooks(invariants, name) for name in ("after", "said", "finalized"))
        disk.records.update(records_of(node))

        def check_effects(event: Event, effects: tuple[Effect, ...]) -> tuple[Effect, ...]:
            self.events += 1
            for effect in effects:
                if isinstance(effect, Persist):
                    disk.written_at = host.syncs
                    disk.store(effect)
                elif isinstance(effect, Broadcast | Publish | Send):
                    disk.held_at = disk.written_at
                    self._call_hooks(world, on_sent, replica, effect.message)
                elif isinstance(effect, Finalize) and (block := replica.chain.block(effect.block_hash)) is not None:
                    replica.height = block.number
                    self._call_hooks(world, on_final, replica, block, effect.certificate)
            self._call_hooks(world, after, replica, event, effects)
            return effects

        replica.bare.wrap(check_effects)


def records_of(node: Node) -> dict[bytes, bytes]:
    """Return the stored records of the node's bare engine, under that engine's keys."""
    records = dict(node.store.scan(Table.CONSENSUS))
    # A `TermsEngine` wraps the bare engine. `_own` selects the current term's records, and strips their key prefix.
    instance = node.engine.instance if isinstance(node.engine, TermsEngine) else None
    return records if instance is None else instance._own(records)


def _hooks(invariants: Sequence[Checker], name: str) -> list[Callable[..., None]]:
    """Return the hook `name` of each invariant that overrides it."""
    return [getattr(one, name) for one in invariants if getattr(type(one), name) is not getattr(Checker, name)]
