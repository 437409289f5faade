"""Start of fetches: adds peers while a block is missing, and never exchanges one (RELAY-18 and RELAY-20).

A fetch has one of two causes. The engine has asked for a block that a peer has *named*, and then one more peer is asked
in each tick. Or the main download has *stalled*, and then one more validator that *claims* a better head in its status
is asked in each *pace*. RELAY-n are rules of spec/relay.md, and times are in nanoseconds.
"""

from collections.abc import Callable, Mapping

from raclette.engine.contract import ChainView, Engine
from raclette.node.sync.draws import draw_peer
from raclette.node.sync.fetches import Fetches
from raclette.node.sync.limits import SyncLimits
from raclette.node.sync.named_blocks import NON_VALIDATORS, NamedBlock, NamedBlocks
from raclette.node.sync.patience import Patience
from raclette.node.sync.peers import Claim, SyncPeer
from raclette.node.sync.queue import BlockQueue
from raclette.primitives.marks import mark
from raclette.primitives.randomness import Random


class FetchStarter:
    """The chooser of each fetch's peer and target. `total_weight()` returns the fork-choice weight of our head."""

    def __init__(
        self,
        chain: ChainView,
        engine: Callable[[], Engine],
        random: Random,
        total_weight: Callable[[], int],
        limits: SyncLimits,
        *,
        peers: Mapping[bytes, SyncPeer],
        queue: BlockQueue,
        fetches: Fetches,
        patience: Patience,
    ) -> None:
        self._chain, self._engine, self._random, self._total_weight = chain, engine, random, total_weight
        self._limits, self._peers, self._queue, self._fetches, self._patience = limits, peers, queue, fetches, patience
        self.named = NamedBlocks(limits)
        # When a fetch last started beside the main download; None before the first.
        self._took_over_at: int | None = None
        # Claims and named blocks take over alternately, since a liar can supply either without end.
        self._is_claim_next = True
        # The peers that have had their claim's turn in this stall. A new link brings no new turn.
        self._claims_fetched: set[bytes] = set()
        # Before this time, no fetch starts for a non-validator's list. An honest peer refuses an invented block at
        # once, so free ids could otherwise cause a request in each round trip.
        self._non_validators_from = 0

    def want(self, peer: bytes, block_hash: bytes) -> None:
        """Note that the engine wants a block that `peer` has named."""
        if self._chain.header(block_hash) is None:
            has_own_list = peer in self._peers or peer in self._patience.seats()
            self.named.add(peer if has_own_list else NON_VALIDATORS, block_hash)

    def note_success(self, owner: bytes | None) -> None:
        """Note that a fetch has brought a block. If a non-validator has named it, their lists get a turn at once."""
        if owner is not None and owner not in self._patience.seats():
            self._non_validators_from = 0

    def claims(self) -> dict[bytes, Claim]:
        """Return the claims of better heads that can start a fetch, by peer.

        These are validators' claims, even doubted ones, since a liar may have caused the doubt. Where blocks are mined,
        any peer's claim counts while headers with enough work wait in the queue.
        """
        is_mined, head = not self._engine().needs_certificate, self._chain.head.number
        counted = self._peers if is_mined and len(self._queue) else self._patience.seats()
        return {
            peer: claim
            for peer, state in self._peers.items()
            if peer in counted and (claim := state.last_claim) is not None and state.first <= head + 1
            if (claim.weight > self._total_weight() if is_mined else claim.height > head)
            if claim.head_hash and self._chain.header(claim.head_hash) is None
        }

    def start_named(self, now: int) -> None:
        """Ask one more peer for a named block that is not queued, unless the last fetch has had less than a tick."""
        if all(now - fetch.started_at >= self._limits.tick for fetch in self._fetches.running.values()):
            self._start_in_turn(now, self._free_peers(now), even_if_queued=False, even_if_far=False)

    def take_over(self, now: int, claims: Mapping[bytes, Claim]) -> None:
        """Start a fetch beside a main download that is too slow; at most one in each `pace`.

        A block near the head costs little, and so waits only for one `deadline`. Only an idle peer is asked: if all are
        busy with the main download, this node's own link is the limit.
        """
        if self._patience.waited(now) < self._limits.deadline:
            self._claims_fetched.clear()
            return
        if self._took_over_at is not None and now - self._took_over_at < self._patience.pace():
            return
        is_stalled = self._patience.is_stalled(now)
        idle = [peer for peer in self._free_peers(now) if not self._peers[peer].requests]
        claimants = [peer for peer in idle if peer in claims] if is_stalled else []
        is_named_next = not (claimants and self._is_claim_next)
        if is_named_next and self._start_in_turn(now, idle, even_if_queued=True, even_if_far=is_stalled):
            self._took_over_at, self._is_claim_next = now, True
        elif claimants:
            peer = self._take_claimant(claimants)
            mark("claim-fetched")
            # With many blocks missing, a validator is idle only if another peer holds up the queue or its headers.
            leads = self._is_far_ahead(peer) and self._patience.votes() and not self._patience.is_line_slow()
            self._fetches.start(now, peer, claims[peer].head_hash, owner=None, leads=leads)
            self._took_over_at, self._is_claim_next = now, False

    def _take_claimant(self, claimants: list[bytes]) -> bytes:
        """Draw a claimant that has not had its turn. Once all have, new turns begin."""
        if self._claims_fetched.issuperset(claimants):
            self._claims_fetched.clear()
        untried = [peer for peer in claimants if peer not in self._claims_fetched]
        self._claims_fetched.add(peer := draw_peer(self._random, untried, self._patience.seats(), by_seats=True))
        return peer

    def _start_in_turn(self, now: int, free: list[bytes], *, even_if_queued: bool, even_if_far: bool) -> bool:
        """Start a fetch for the first list that has a block and a `free` peer to ask; return whether one has."""
        validators = self._patience.seats()
        # A peer in its back-off is asked only for what it has named itself.
        others = [peer for peer in free if self._peers[peer].backoff_end <= now]
        owners = self.named.owners_in_turn(validators) if free or not self._peers else []
        if now < self._non_validators_from:
            owners = [owner for owner in owners if owner in validators]
        for owner in owners:
            for block in self.named.blocks_in_turn(owner) if even_if_far or not self._is_far_ahead(owner) else ():
                if self._is_spent(block):
                    self.named.remove(owner, block.hash)
                elif even_if_queued or block.hash not in self._queue:
                    peer = owner if owner in free and owner not in block.asked else self._other_peer(block, others)
                    if peer is not None:
                        self.named.note_asked(block, peer, validators)
                        self._fetches.start(now, peer, block.hash, owner)
                        if owner not in validators:
                            self._non_validators_from = now + self._limits.tick
                        return True
        return False

    def _is_far_ahead(self, peer: bytes) -> bool:
        """Return whether the peer claims so many blocks that a fetch would only repeat the main download."""
        state = self._peers.get(peer)
        return state is not None and state.height > self._chain.head.number + self._limits.fetch_gap

    def _is_spent(self, block: NamedBlock) -> bool:
        """Return whether the block is stored, or its owner and enough other peers were asked for it."""
        if self._chain.header(block.hash) is not None:
            return True
        if block.owner in self._peers and block.owner not in block.asked:
            return False
        return len(block.asked) >= self._limits.fetch_peers_max or block.asked.issuperset(self._peers)

    def _other_peer(self, block: NamedBlock, free: list[bytes]) -> bytes | None:
        """Choose a free peer that was not asked for the block, if possible a validator."""
        untried = [peer for peer in free if peer not in block.asked]
        if not untried or len(block.asked) >= self._limits.fetch_peers_max:
            return None
        validators = self._patience.seats()
        return draw_peer(self._random, [peer for peer in untried if peer in validators] or untried, validators)

    def _free_peers(self, now: int) -> list[bytes]:
        """Return the peers that can begin a fetch.

        A validator's back-off bars it for at most one `deadline`. A liar can cause that back-off, by forged headers
        whose bodies the honest validator lacks.
        """
        validators, rested_since = self._patience.seats(), now - self._limits.deadline
        return [
            peer
            for peer, state in self._peers.items()
            if peer not in self._fetches.running
            if state.backoff_end <= now or (peer in validators and state.last_fetch_at <= rested_since)
        ]
