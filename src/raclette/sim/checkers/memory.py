"""Checker `memory`: a node's data structures stay within their stated limits, sampled once a second.

It reads private attributes, so that nodes need no instrumentation.
"""

from collections.abc import Callable, Iterable
from typing import NamedTuple

from raclette.node.consensus.block_reassembly import ASSEMBLIES_MAX
from raclette.node.consensus.consensus_gossip import PUBLIC_FRAMES_MAX
from raclette.node.gate import CLAIMS_REMEMBERED, NodeGate
from raclette.node.host import FRAME_BYTES_MAX, Parcel
from raclette.node.node import Node
from raclette.node.peers import answer_rate_limit
from raclette.node.peers.peer_penalties import EVIDENCE_COUNT_MAX
from raclette.node.peers.rations import BUDGET_DIVISOR
from raclette.node.sync import Bodies, Headers
from raclette.primitives.units import SECOND
from raclette.sim.checkers.contract import Base, Subject, declared, on_nodes
from raclette.sim.host import Host
from raclette.sim.world import World

# The gate, which verifies peers' frames, caches valid signatures (claims) in a young and an old generation.
_CLAIM_GENERATIONS = 2


class Size(NamedTuple):
    """Measurement of the data structure named `what`: its size `held`, in entries or bytes, and its `limit`."""

    what: str
    held: int
    limit: int


type Instrument = Callable[[Node], Iterable[Size]]


def node_sizes(node: Node) -> Iterable[Size]:
    """Yield the sizes that every node has, whatever its engine."""
    pool, pool_limits = node.mempool.stats(), node.mempool.limits
    yield Size("mempool.count", pool["pending"] + pool["queued"], pool_limits.count_max)
    yield Size("mempool.bytes", pool["bytes"], pool_limits.bytes_max)
    # Blocks that are being reassembled from their transactions, and the stored frames of gossiped blocks.
    yield Size("assembly.blocks", len(node.bodies._assemblies), ASSEMBLIES_MAX)
    yield Size("blocks.public", len(node.consensus_gossip._block_frames), PUBLIC_FRAMES_MAX)
    yield Size("conduct.evidence", len(node.penalties._evidence), EVIDENCE_COUNT_MAX)
    scores = node.penalties._scores
    yield Size("scores.peers", len(scores._records), scores.limits.peers_max)
    debts = node.quotas._budgets._debts
    yield Size("service.peers", len(debts), answer_rate_limit.PEERS_MAX)
    # A peer's debt is the bytes of sync answers recently sent to it. The last answer may exceed the limit by a frame,
    # which costs a rationed validator a multiple.
    last_answer_max = FRAME_BYTES_MAX * BUDGET_DIVISOR * max(1, len(node.engine.validators()))
    largest_debt = max((debt for debt, _ in debts.values()), default=0)
    # Announcements never wait, and are admitted up to a second burst.
    yield Size("service.answers", largest_debt, 2 * answer_rate_limit.SERVED_BYTES_BURST + last_answer_max)
    if isinstance(node.gate, NodeGate):
        claims = node.gate._claims
        yield Size("gate.claims", len(claims._young) + len(claims._old), _CLAIM_GENERATIONS * CLAIMS_REMEMBERED)
    gossip = node.gossip._gossip
    for topic, tree in gossip._trees.items():
        yield Size(f"gossip.{topic.value}.seen", len(tree.seen), gossip.limits.topics[topic].seen_max)
        yield Size(f"gossip.{topic.value}.missing", len(tree.missing), gossip.limits.missing_max)
    yield from sync_sizes(node)


def sync_sizes(node: Node) -> Iterable[Size]:
    """Yield the sizes of sync's tables."""
    sync = node.sync._sync
    stats, limits = sync.stats(), sync.limits
    # "wanted" counts the queued headers, and "held" those that the main download has not queued yet. It may queue all
    # of them at once, on top of a full queue. "waiting" counts the waiting downloads that hold headers.
    held_max = limits.headers_max + limits.headers_per_request
    yield Size("sync.headers", stats["wanted"], limits.headers_max + held_max)
    yield Size("sync.held", stats["held"], held_max)
    yield Size("sync.waiting", stats["waiting"], limits.waiting_max)
    # Bodies that are requested or received, but not imported yet.
    yield Size("sync.bodies", sync._queue._asked_count, limits.bodies_ahead_max)
    # Private downloads, of which each peer serves at most one, and the longest list of blocks that a peer has named.
    yield Size("sync.fetches", stats["fetches"], stats["peers"])
    yield Size("sync.named", stats["named"], limits.fetches_per_peer)


class MemoryBounds(Base):
    """Reporter of each excess, once per node. `most` holds the largest size seen of each structure."""

    name = "memory"

    def __init__(self, subject: Subject, instruments: Iterable[Instrument] = ()) -> None:
        """Measure with `instruments`; by default with `node_sizes` and the `sizes` that the protocol declares."""
        super().__init__(subject.view_of)
        self.most: dict[str, Size] = {}
        # `sizes(engine)` yields the fields of `Size`s. It comes from the protocol's module `lab.invariants`, or else
        # from its `lab.node_invariants`.
        sizes = on_nodes(subject.config.protocol).sizes or declared(subject.config.protocol, "sizes") or (lambda _: ())
        self._instruments = tuple(instruments) or (node_sizes, lambda node: map(Size._make, sizes(node.engine)))
        self._sampled_at = -SECOND
        self._last_events: dict[int, tuple[int, int]] = {}  # by node, at its last sample: its crashes, and its clock
        self._reported: set[tuple[int, str]] = set()  # (node index, structure's name)

    def look(self, world: World) -> None:
        """Measure all running honest nodes if a second has passed. The simulator calls this periodically."""
        if world.kernel.now < self._sampled_at + SECOND:
            return
        self._sampled_at = world.kernel.now
        for host in world.hosts:
            if host.honest and host.alive and isinstance(host.node, Node):
                last_event = host.crashes, host.node.out.now
                if self._last_events.get(host.index) != last_event:  # only an event changes a size
                    self._last_events[host.index] = last_event
                    self._measure(world, host.index, host.node, self._instruments)

    def heard(self, world: World, host: Host, peer: bytes, parcel: Parcel) -> None:
        """Measure sync's tables whenever an answer arrives, since a whole sync can fit between two samples."""
        if isinstance(parcel.content, Headers | Bodies) and host.honest and isinstance(host.node, Node):
            self._measure(world, host.index, host.node, (sync_sizes,))

    def _measure(self, world: World, index: int, node: Node, instruments: Iterable[Instrument]) -> None:
        for instrument in instruments:
            for size in instrument(node):
                largest = self.most.get(size.what)
                if largest is None or size.held > largest.held:
                    self.most[size.what] = size
                if size.held > size.limit and (index, size.what) not in self._reported:
                    self._reported.add((index, size.what))
                    self.report(world, index, f"{size.what} is {size.held}, above the limit of {size.limit}")
