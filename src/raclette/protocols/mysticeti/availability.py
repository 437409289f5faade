"""Data availability in Mysticeti: the vertices to which a replica may refer without delaying its own vote.

A *vertex* is one replica's proposal for a round, and its references are the replica's votes. A peer counts our vertex
only once it has all that this vertex leads to, and fetches from us what it lacks. If we referred to a large vertex that
a Byzantine author has given to us alone, every peer would wait for our uplink. So we refer to a vertex only if it is
*available* (MYS-25 in spec/mysticeti.md), which it is in two cases:

- It is *light*: it leads to at most `LIGHT_BYTES` of any one author that peers may lack. They do not lack what our
  earlier vertices lead to, what is ordered, an executable transaction of our mempool, which gossip brings them, or a
  large one of the last blocks, which they cache. Since that is a guess, it counts only up to `UNPROBED_BYTES_MAX`.
- Its *holders*, the replicas that have sent it to us, include all active replicas. We *probe* the others with a WANT,
  which a replica of any release answers with the vertex if that is in its graph (MYS-26).

A round that has a quorum only with other vertices takes as few of them as it can, after a wait (MYS-27).

Nor do we send a vertex that is not available to a peer that lacks it: a Byzantine author can make peers request it, and
our own transactions would queue behind it. Every vertex still enters the graph and counts for decisions.
"""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from raclette.chain.block import BLOCK_BYTES_MAX, Block
from raclette.primitives.units import KIBIBYTE
from raclette.protocols.mysticeti.graph import SPARE_ROUNDS
from raclette.protocols.mysticeti.messages import Ref, Vertex, Want
from raclette.protocols.mysticeti.order import QUIET_MAX
from raclette.protocols.parameters import repeat_interval

if TYPE_CHECKING:
    from raclette.protocols.mysticeti.engine import MysticetiEngine

# MYS-25: the bytes of one author that a reference may oblige us to send to a peer. At 1 Mbit/s they take 66 ms.
LIGHT_BYTES = 8 * KIBIBYTE
# MYS-25: the bytes of one author that a reference may lead to at all without a probe. Our mempool only suggests what
# peers have: a liar can give them small transactions that conflict with our large ones.
UNPROBED_BYTES_MAX = 512 * KIBIBYTE
# A node caches the transactions of its latest blocks that are larger than this, and so does not fetch them again.
CACHED_ABOVE_BYTES = KIBIBYTE
# The approximate size of an encoded reference.
REF_BYTES = 40
# MYS-25: a replica is active if the graph has a vertex of it that is at most this many rounds below the last quorum.
ACTIVE_ROUNDS = 8
# MYS-27: the wait for a quorum of available vertices, in units of `patience_ms`, before a quorum of holders is enough.
QUORUM_WAIT_PATIENCES = 4
# MYS-27: the wait before any vertex is taken, in the same unit. Probes do not cross a missing link.
LAST_WAIT_PATIENCES = 120
# MYS-27: so many rounds without a block show that no leader's vertex is chosen, since one would make a block (MYS-30).
STALLED_ROUNDS = QUIET_MAX + 8
# MYS-26: the `since` of a probe. No chain reaches this round, so the WANT asks for no ancestors.
PROBE_SINCE = 2**62


@dataclass(slots=True)
class _Load:
    """The bytes of one vertex that peers may lack. The counts leave out the part that every vertex has."""

    reference_bytes: int
    # An upper bound, which each comparison with the mempool may lower.
    transaction_bytes: int
    # All its transactions, whether or not peers seem to have them.
    body_bytes: int
    # The time (ns) of the last comparison; None before the first.
    compared_at: int | None = None

    @property
    def size(self) -> int:
        return self.reference_bytes + self.transaction_bytes


class _AllExcept:
    """The set of all transaction hashes except the given ones."""

    def __init__(self, hashes: Iterable[bytes]) -> None:
        self._hashes = frozenset(hashes)

    def __contains__(self, transaction_hash: object) -> bool:
        return transaction_hash not in self._hashes


class Availability:
    """One replica's knowledge of which vertices its peers have. `core` is the replica's engine."""

    def __init__(self, core: MysticetiEngine) -> None:
        self._core = core
        # The vertices that our own lead to. A further reference to them costs nothing.
        self._referred: set[Ref] = set()
        # The load of each other vertex that has one.
        self._loads: dict[Ref, _Load] = {}
        # Vertex of the graph -> the replicas that have sent it again, apart from its author.
        self._senders: dict[Ref, set[int]] = {}
        # Vertex that was not available -> the time (ns) of its last probe.
        self._probed_at: dict[Ref, int] = {}
        # Replica -> the highest round in which the graph has had a vertex of it.
        self._last_round: dict[int, int] = {}
        # The last result of `_cached_by_peers`, after the hash of the block that was final then.
        self._cached: tuple[bytes, set[bytes]] = (b"", set())

    def added(self, ref: Ref, vertex: Vertex) -> None:
        """Note that a vertex has entered the graph."""
        core = self._core
        self._last_round[ref.author] = max(ref.round, self._last_round.get(ref.author, 0))
        if ref.author == core.me:
            for ancestor in self._unreferred_history(ref):
                self._referred.add(ancestor)
                self._loads.pop(ancestor, None)
            return
        # An honest vertex has one reference for each replica, and some to late vertices.
        surplus_references = max(0, len(vertex.parents) - 2 * core.committee.size)
        transactions = () if vertex.block is None else vertex.block.transactions
        if surplus_references or transactions:
            body_bytes = sum(map(len, transactions))
            self._loads[ref] = _Load(surplus_references * REF_BYTES, body_bytes, body_bytes)

    def received(self, ref: Ref, peer: bytes) -> None:
        """Note that a peer has sent a vertex. If it is a replica and we have probed for the vertex, it is a holder."""
        sender = self._core.committee.numbers.get(peer)
        if sender is not None and ref in self._probed_at:
            self._senders.setdefault(ref, set()).add(sender)

    def forget(self, horizon: int) -> None:
        """Drop what is known of old vertices, after the graph has raised its horizon to `horizon`."""
        # A load counts for as long as the graph has its vertex, since a peer with a lower horizon would request it.
        last_dropped, ordered = horizon - SPARE_ROUNDS, self._core.order.ordered or ()
        self._referred = {ref for ref in self._referred if ref.round > last_dropped}
        self._loads = {
            ref: load for ref, load in self._loads.items() if ref.round > last_dropped and ref not in ordered
        }
        self._senders = {ref: senders for ref, senders in self._senders.items() if ref.round > horizon}
        self._probed_at = {ref: time for ref, time in self._probed_at.items() if ref.round > horizon}

    # --- the rule -------------------------------------------------------------------------------------------------

    def may_answer(self, want: Want, ref: Ref) -> bool:
        """Return whether to send `ref`, which `want` names. The sender of a probe has the vertex's body already."""
        return want.since == PROBE_SINCE or self._is_all_light() or self._is_available(ref)

    def lacks_quorum(self, round: int) -> bool:
        """Return whether a round that has a quorum in the graph has none among its available vertices."""
        available, withheld = self._split(round)
        return bool(withheld) and not self._is_quorum(ref.author for ref in available)

    def parents(self, round: int) -> list[Ref]:
        """Return the vertices of `round` to which our next vertex may refer; they may be fewer than a quorum.

        This probes for the other vertices and starts timers, so the engine must call it in each pass while it waits.
        """
        core = self._core
        chosen, withheld = self._split(round)
        if not withheld:
            return chosen
        self._probe(withheld)
        if self._is_quorum(ref.author for ref in chosen):
            return chosen
        patience_ms = core.parameters.patience_ms
        takes_quorum_held = core.over("available", round, QUORUM_WAIT_PATIENCES * patience_ms)
        takes_any = core.over("unavailable", round, LAST_WAIT_PATIENCES * patience_ms)
        # MYS-27: complete the quorum, first with the vertices that the most seats hold.
        for ref in sorted(withheld, key=lambda ref: -core.committee.weigh(self._holders(ref))):
            if takes_any or (takes_quorum_held and self._is_quorum(self._holders(ref))):
                chosen.append(ref)
                if self._is_quorum(ref.author for ref in chosen):
                    break
        return chosen

    def late_parents(self, refs: Iterable[Ref]) -> list[Ref]:
        """Return the available ones of these vertices from earlier rounds, which share one allowance of bytes."""
        if self._is_all_light():
            return list(refs)
        chosen: list[Ref] = []
        light: list[Ref] = []
        for ref in refs:
            if self._is_held(ref):
                chosen.append(ref)
            elif self._is_light([*light, ref]):
                light.append(ref)
        return chosen + light

    def _split(self, round: int) -> tuple[list[Ref], list[Ref]]:
        """Return each author's first vertex of a round, as two lists: those that are available, and the others."""
        # `authors` maps each author to its vertices in the round; only an equivocator has several.
        first_refs = [refs[0] for refs in self._core.graph.authors(round).values()]
        if self._is_all_light():
            return first_refs, []
        withheld = [ref for ref in first_refs if not self._is_available(ref)]
        return [ref for ref in first_refs if ref not in withheld], withheld

    def _is_available(self, ref: Ref) -> bool:
        return self._is_held(ref) or self._is_light([ref])

    def _is_quorum(self, replicas: Iterable[int]) -> bool:
        committee = self._core.committee
        return committee.weigh(set(replicas)) >= committee.quorum

    # --- bytes that peers may lack --------------------------------------------------------------------------------

    def _is_all_light(self) -> bool:
        """Return whether all loads together are light. This is the usual case, and needs no search of the graph."""
        return self._fits(self._loads)

    def _is_light(self, refs: Iterable[Ref]) -> bool:
        """Return whether these vertices and their ancestors together are light."""
        histories = map(self._unreferred_history, refs)
        return self._fits(dict.fromkeys(ref for history in histories for ref in history if ref in self._loads))

    def _unreferred_history(self, top: Ref) -> list[Ref]:
        """Return `top` and its ancestors, except those that our own vertices lead to."""
        first_round = 1
        return self._core.graph.history(top, first_round, self._referred)

    def _fits(self, refs: Iterable[Ref]) -> bool:
        """Return whether no author has more than `LIGHT_BYTES` that peers may lack in these vertices with a load."""
        ordered = self._core.order.ordered or ()
        unordered = [ref for ref in refs if ref not in ordered]
        upper_bounds: Counter[int] = Counter()
        body_bytes: Counter[int] = Counter()
        for ref in unordered:
            upper_bounds[ref.author] += self._loads[ref].size
            body_bytes[ref.author] += self._loads[ref].body_bytes
        if max(body_bytes.values(), default=0) > UNPROBED_BYTES_MAX:
            return False
        # A comparison walks the whole mempool, so make one only where it can change the result.
        sizes: Counter[int] = Counter()
        for ref in unordered:
            if upper_bounds[ref.author] > LIGHT_BYTES:
                self._compare_with_mempool(ref)
                sizes[ref.author] += self._loads[ref].size
                if sizes[ref.author] > LIGHT_BYTES:
                    return False
        return True

    def _compare_with_mempool(self, ref: Ref) -> None:
        """Lower a vertex's load by the transactions that peers have, at most once per `repeat_ms`."""
        load, block = self._loads[ref], self._core.graph.vertices[ref.digest].block
        if block is not None and load.transaction_bytes and self._is_due(load.compared_at):
            load.compared_at = self._core.now
            load.transaction_bytes = min(load.transaction_bytes, self._unshared_bytes(block))

    def _unshared_bytes(self, block: Block) -> int:
        """Return the size of a body without the transactions that we could propose ourselves, or that peers cache.

        The former do not include a pooled transaction that cannot execute yet, which gossip withholds from our peers. A
        transaction that the body lists several times is subtracted once.
        """
        pooled = self._core.chain.waiting(_AllExcept(block.transaction_hashes), lambda account: True)
        shared = {*pooled, *self._cached_by_peers().intersection(block.transactions)}
        return sum(map(len, block.transactions)) - sum(map(len, shared))

    def _cached_by_peers(self) -> set[bytes]:
        """Return the large transactions of the last final blocks above the horizon, up to a block's size.

        An honest vertex repeats such transactions if it was late, and another replica has proposed them meanwhile.
        """
        core = self._core
        final_hash, cached = self._cached
        if final_hash != core.final.hash:
            cached, size = set(), 0
            block = core.chain.block(core.final.hash)
            while block is not None and core.round_of(block.header) > core.order.horizon:
                size += sum(map(len, block.transactions))
                if size > BLOCK_BYTES_MAX:
                    break
                cached.update(raw for raw in block.transactions if len(raw) > CACHED_ABOVE_BYTES)
                block = core.chain.block(block.parent_hash)
            self._cached = core.final.hash, cached
        return cached

    # --- holders --------------------------------------------------------------------------------------------------

    def _holders(self, ref: Ref) -> set[int]:
        """Return the replicas that are known to have a vertex, and thus its ancestors."""
        me = self._core.me
        return {ref.author, *self._senders.get(ref, ()), *(() if me is None else (me,))}

    def _is_held(self, ref: Ref) -> bool:
        """Return whether a quorum holds a vertex, and so do all active replicas unless the chain has stalled."""
        core, holders = self._core, self._holders(ref)
        if not self._is_quorum(holders):
            return False
        # MYS-27: Byzantine replicas that ignore probes must not get every honest leader skipped.
        if core.quorum_round - core.round_of(core.final) > STALLED_ROUNDS:
            return True
        oldest_active = core.quorum_round - ACTIVE_ROUNDS
        return all(replica in holders for replica, round in self._last_round.items() if round >= oldest_active)

    def _probe(self, refs: list[Ref]) -> None:
        """Ask the replicas that are not known to hold these vertices, once per `repeat_ms` (MYS-26)."""
        core = self._core
        due = [ref for ref in refs if self._is_due(self._probed_at.get(ref))]
        for ref in due:
            self._probed_at[ref] = core.now
        for replica in range(core.committee.size if due else 0):
            unconfirmed = tuple(ref for ref in due if replica not in self._holders(ref))
            if unconfirmed:
                core.tell(Want(unconfirmed, PROBE_SINCE), replica)
        # The timer wakes the engine for the next probe, and for the next comparison with the mempool.
        core.over("probe", max(self._probed_at[ref] for ref in refs), core.parameters.repeat_ms)

    def _is_due(self, last_time: int | None) -> bool:
        core = self._core
        return last_time is None or core.now - last_time >= repeat_interval(core.parameters.repeat_ms)
