"""The checker `invariants`: the rules that the hunt checks on a protocol's engines, around each honest node's engine.

It watches only where a run names it, because it inspects every event of every engine.

Each node has its own instances of the invariants. They outlive a restart, so a node that forgets its votes is reported.
They are replaced only if the crash came between a message and the sync of its records: that message never left the
node, and the engine may rightly send another. Nodes that restart with an empty disk are not watched.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from raclette.engine.effects import Broadcast, Effect, Finalize, Persist, Publish, Send
from raclette.engine.events import Event
from raclette.node.node import Node
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.host import Host
from raclette.sim.world import World
from raclette.sim.wrapped_engine import NodeReplica, NodeWorld, wrap_engine
from raclette.store.contract import Table


@dataclass
class _Disk:
    """An engine's records, and the host's count of syncs at the last write and at the last message after one."""

    records: dict[bytes, bytes] = field(default_factory=dict)
    written_at: int = -1
    held_at: int = -1


class _Watched(NodeReplica):
    """A replica with its invariants. `disk` and `height` follow the effects, which the node carries out later."""

    def __init__(self, world: NodeWorld, index: int, node: Node, invariants: list[Any]) -> None:
        super().__init__(world, index, node)
        self.invariants = invariants
        self.disk = _Disk(dict(node.store.scan(Table.CONSENSUS)))
        self.height = node.chain.finalized.number


class EngineInvariants(Base):
    """Reporter of each broken invariant, once for each node. `events` counts the events that were inspected."""

    name = "invariants"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self.events = 0
        self._subject = subject
        self._nodes: NodeWorld | None = None
        self._watched: dict[int, _Watched] = {}
        self._known: set[tuple[int, str]] = set()

    def booted(self, world: World, host: Host) -> None:
        """Wrap the engine of a node that is about to start, if it is honest."""
        from raclette.protocols.kit.lab.whole_nodes import Violation, make_invariants

        subject, node = self._subject, host.node
        excused = subject.forgetful.union(subject.config.liars)
        if host.index in excused or not isinstance(node, Node):
            return
        if self._nodes is None:
            self._nodes = NodeWorld(subject.genesis, [each.node_id for each in world.hosts], excused, world.verifier)
        before = self._watched.get(host.index)
        remembers = before is not None and before.disk.held_at != host.syncs
        invariants = before.invariants if before and remembers else make_invariants(subject.config.protocol)
        replica = self._watched[host.index] = _Watched(self._nodes, host.index, node, invariants)

        def show(hook: str, *arguments: object) -> None:
            for invariant in invariants:
                try:
                    getattr(invariant, hook)(replica, *arguments)
                except Violation as broken:
                    if (host.index, broken.checker) not in self._known:
                        self._known.add((host.index, broken.checker))
                        self.report(world, host.index, str(broken))

        def watch(event: Event, effects: tuple[Effect, ...]) -> tuple[Effect, ...]:
            self.events += 1
            for effect in effects:
                _follow(replica, effect, host.syncs, show)
            show("after", event, effects)
            return effects

        wrap_engine(node, watch)


def _follow(replica: _Watched, effect: Effect, syncs: int, show: Callable[..., None]) -> None:
    """Update the replica's disk and height by one effect, and `show` messages and final blocks to the invariants."""
    disk = replica.disk
    if isinstance(effect, Persist):
        disk.written_at = syncs
        if effect.value is None:
            disk.records.pop(effect.key, None)
        else:
            disk.records[effect.key] = effect.value
    elif isinstance(effect, Broadcast | Publish | Send):
        disk.held_at = disk.written_at
        show("said", effect.message)
    elif isinstance(effect, Finalize) and (block := replica.chain.block(effect.block_hash)) is not None:
        replica.height = block.number
        show("finalized", block, effect.certificate)
