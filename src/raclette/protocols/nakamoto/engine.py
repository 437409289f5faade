"""Nakamoto consensus engine: follows the branch with the most work and mines on it.

The node feeds events to `Nakamoto.handle`, and afterwards carries out the returned effects. Its *chain* stores and
executes blocks. The engine's *tree* is a window of recent blocks, from `root` up, in which the fork choice picks a
head. The chain's head follows only by an `Adopt` effect, so during an event the two can differ. A block takes this way:

1. `_validate` checks and executes it. An *orphan* waits for its parent, and an *early* (future-dated) one for its time.
2. `_receive` adds it to the tree, along with the orphans that waited for it.
3. If the tree's head has moved, `_adopt` tells the node. With a `finality_depth`, it also makes deep blocks final.
4. A timer then builds the next *candidate*, the block to mine: only after the `Adopt` do its transactions fit the
   state. The node searches for the nonce, and the event `Sealed` brings our own block to step 1.

The engine persists nothing: after a restart the node feeds it stored blocks. For those and our own, `peer` is None.

Times are in ns, but headers' timestamps in seconds. An event's time never goes back, and measures durations; timestamps
are compared with the wall clock (`time_of_day`). NAK-n are rules of spec/nakamoto.md.
"""

from collections.abc import Hashable
from functools import lru_cache
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import ChainView, EngineSetup, HealthReport, Lookup, SealCheck, judged_at, time_of_day
from raclette.engine.effects import Accuse, Adopt, Effect, Fetch, Finalize, Publish, SetTimer
from raclette.engine.events import BlockReceived, Event, Received, Sealed, Started, TimerFired
from raclette.engine.message import Message
from raclette.primitives.errors import (
    FalseBody,
    InvalidBlock,
    InvalidCertificate,
    InvalidHeader,
    NotYet,
    Unjudged,
    UnknownParent,
)
from raclette.primitives.signing import Claim
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.mining_patience import mining_report
from raclette.protocols.nakamoto import message as messages
from raclette.protocols.nakamoto.difficulty import make_rule
from raclette.protocols.nakamoto.finality import Pace, Settling
from raclette.protocols.nakamoto.forkchoice import WINDOW, BlockTree
from raclette.protocols.nakamoto.message import BlockAnnouncement
from raclette.protocols.nakamoto.mining import MINE, REFRESH, Mining
from raclette.protocols.nakamoto.parameters import Parameters
from raclette.protocols.nakamoto.rules import rules_of
from raclette.protocols.nakamoto.seal import HashSeal, target_of
from raclette.protocols.nakamoto.waiting import EARLY_MAX, EARLY_SECONDS_MAX, ORPHANS_MAX, WaitingRoom
from raclette.protocols.parameters import parse_parameters

# Timer that fires when a buffered early block can be validated again.
RECHECK = "nakamoto/recheck"
# The most hashes of invalid blocks that are remembered, so that a second copy is not executed again.
INVALID_MAX = 1_024
# Delay before mining on a new head. It gives the chain time to adopt the head, and avoids building a candidate for each
# block of a burst that sync delivers.
SETTLE_NS = 2 * MILLISECOND
_MINE_AFTER_DELAY = SetTimer(MINE, SETTLE_NS)
# A branch that forks at most this far below the head is accepted even if it is lighter than ours. A deeper one must
# first show more work in its headers, since such blocks are cheap spam: under the difficulty rule `asert` with its
# defaults, a block at this depth costs a quarter as much as one on the head.
LIGHT_FORK_MAX = 64
# Blocks over which the network's hash rate is estimated.
HASH_RATE_BLOCKS = 60


def hash_rate(head: Header, lookup: Lookup) -> int:
    """Estimate hashes per second from the last blocks' work and timestamps; 0 with too few blocks."""
    work, oldest = 0, head
    while oldest.number > 1 and head.number - oldest.number < HASH_RATE_BLOCKS:  # the span excludes genesis
        parent = lookup(oldest.parent_hash)
        if parent is None:
            break
        work += oldest.difficulty
        oldest = parent
    elapsed = head.timestamp - oldest.timestamp
    return work // elapsed if elapsed > 0 else 0


class Nakamoto:
    """Proof-of-work engine of one node. Methods with a parameter `effects` append to it; the others return theirs."""

    name = "nakamoto"
    needs_certificate = False
    # A single node can make a block, so a client may ask it to mine one (`Node.request_block`).
    mines_on_request = True

    def __init__(self, setup: EngineSetup, parameters: Parameters, seal_check: SealCheck) -> None:
        self._parameters = parameters
        self._chain: ChainView = setup.chain
        # `_rule` computes difficulties; `_rules` validates headers.
        self._rule = make_rule(parameters, setup.chain.genesis)
        # `rules_of` is cached, so its arguments must be hashable, which the type `SealCheck` does not declare.
        self._rules = rules_of(parameters, setup.chain.genesis, seal_check)  # type: ignore[arg-type]  # objects are hashable
        self.finalises = bool(parameters.finality_depth)  # with depth 0, no block ever becomes final
        # Heights of the last final block, and of the head when finality was last evaluated.
        self._final_height = setup.chain.finalized.number
        self._last_head_height = setup.chain.head.number
        self._tree = BlockTree(
            setup.chain.head,
            ghost=parameters.fork_choice == "ghost",
            weight=self.weight,
            lookup=setup.chain.header,
            lowest=self._lowest,
        )
        self._orphans = WaitingRoom(ORPHANS_MAX)
        self._early = WaitingRoom(EARLY_MAX)
        # Conditions for finality: `_settling` tells whether a block has been on the head's branch long enough, and
        # `_pace` whether the branch gains work fast enough. `_pace` is None if blocks never become final.
        self._settling = Settling(parameters)
        self._pace = Pace(parameters, setup.chain) if parameters.finality_depth else None
        self._invalid: dict[bytes, None] = {}  # an ordered set of block hashes, oldest first
        self._reorganisations = self._deepest_reorganisation = 0
        # The chain keeps only so many side blocks, so it may have evicted the one that becomes the tree's head. While
        # this is so, an ancestor is adopted instead, and each `_receive` tries again.
        self._head_is_evicted = False
        self._mining = Mining(setup, parameters, self._rule) if setup.active else None  # None: this node does not mine

    def _lowest(self) -> int:
        """Return the final block's height, below which the tree accepts no fork."""
        return self._final_height

    @property
    def light_fork_max(self) -> int:
        """Depth of the deepest fork whose blocks the node accepts from gossip; deeper ones need sync (NAK-34).

        Under `ghost` (heaviest subtree), side blocks add weight, so it is the whole depth that the tree keeps.
        """
        return WINDOW if self._parameters.fork_choice == "ghost" else LIGHT_FORK_MAX

    @property
    def breaks_ties(self) -> bool:
        """Whether a branch of equal work makes an idle miner mine (NAK-53)."""
        return not self._parameters.mine_empty

    def handle(self, event: Event) -> tuple[Effect, ...]:
        effects: list[Effect] = []
        if isinstance(event, BlockReceived):
            self._receive(event.now, event.peer, event.block, effects, kept=event.peer is None)
        elif isinstance(event, TimerFired):
            if event.name == RECHECK:
                self._recheck(event.now, effects)
            elif event.name in (MINE, REFRESH):  # Build the first candidate on a head, or renew it.
                effects += self._mine(event.now)
        elif isinstance(event, Received):
            self._on_announcement(event, effects)
        elif isinstance(event, Sealed):
            self._sealed(event.now, event.header, effects)
        elif isinstance(event, Started):
            # The time that the stored blocks have spent on the branch counts from this start.
            self._settling.adopted(event.now, self._last_head_height, self._last_head_height)  # head and fork height
            effects += self._mine(event.now)
        elif self._mining:  # `Pending`: the mempool has transactions.
            effects += self._mining.on_pending(event.now)
        return tuple(effects)

    def _on_announcement(self, event: Received, effects: list[Effect]) -> None:
        """Process a peer's block announcement, with or without body."""
        match event.message:
            case BlockAnnouncement(header, None):
                effects += self._fetch_if_unknown(event.peer, header)
            case BlockAnnouncement(_, block) if block is not None:
                self._receive(event.now, event.peer, block, effects)

    # Blocks.

    def _receive(
        self, now: int, peer: bytes | None, received: Block, effects: list[Effect], *, kept: bool = False
    ) -> None:
        """Check the block and the orphans that it connects, and adopt the resulting head.

        NAK-32: `kept` marks a block from the local store, which is never early, even if the clock was set back since.
        """
        tree = self._tree
        # `rival` is the tip of another branch with as much work as the head's, or None.
        old_head, old_rival = tree.head, tree.rival
        queue = [(received, peer)]
        for block, sender in queue:  # the queue grows as orphans become connected
            header = block.header
            # The wall clock, but for a `kept` block no less than its own timestamp.
            validation_time = judged_at(header, time_of_day(self._chain, now), before=kept and block is received)
            if self._has(header.hash) or not self._validate(validation_time, sender, block, effects):
                continue
            tree.add(header)
            if self._orphans:
                queue += self._orphans.take_children(header.hash)  # NAK-21
        if tree.head != old_head or self._head_is_evicted:
            self._adopt(now, old_head, effects)
        elif tree.rival != old_rival and self._mining and self._mining.is_idle:
            effects += self._mine(now)  # NAK-53: another branch has equal work, so mine a block to break the tie.

    def _has(self, block_hash: bytes) -> bool:
        """Return whether both the tree and the chain have the block; the chain evicts side blocks beyond a limit."""
        return block_hash in self._tree and self._chain.header(block_hash) is not None

    def _validate(self, now: int, peer: bytes | None, block: Block, effects: list[Effect]) -> bool:
        """Check and execute a block; return whether the chain accepted it. Buffers orphans and early blocks.

        Here, in `_buffer_early` and in `_recheck_timer`, `now` is the wall clock, not the event's time.
        """
        header = block.header
        if header.number <= self._final_height:
            return False  # It cannot change this node's chain. The peer may be honest, so it is not accused.
        if peer is not None and self._tree.is_far_below(header.number) and self._chain.header(header.hash) is not None:
            return False  # A known block below the tree's window. Adding it again would reload all blocks between.
        if self._invalid and (header.hash in self._invalid or header.parent_hash in self._invalid):
            self._reject(peer, block, "known-invalid", effects)
            return False
        try:
            parent = self._chain.header(header.parent_hash)
            if parent is None:
                raise UnknownParent("unknown-parent", header.parent_hash.hex())
            self._rules.check(header, parent, self._chain.header, now)
            self._chain.check(block)  # executes the block, and keeps it if it is valid
        except UnknownParent:
            self._buffer_orphan(peer, block, effects)
            return False
        except Unjudged:  # Sync offers it again.
            return False
        except NotYet:  # The block is early.
            self._buffer_early(now, peer, block, effects)
            return False
        except FalseBody as fault:  # The header may be valid with another body, so its hash is not marked invalid.
            if peer is not None:
                effects.append(Accuse(peer, fault.reason))
            return False
        except (InvalidHeader, InvalidBlock) as fault:
            self._reject(peer, block, fault.reason, effects)
            return False
        return True

    def _reject(self, peer: bytes | None, block: Block, reason: str, effects: list[Effect]) -> None:
        """Remember an invalid block, so that it and its children are not checked again (NAK-30)."""
        self._invalid[block.hash] = None
        if len(self._invalid) > INVALID_MAX:
            del self._invalid[next(iter(self._invalid))]
        if peer is not None:
            effects.append(Accuse(peer, reason))

    def _buffer_orphan(self, peer: bytes | None, block: Block, effects: list[Effect]) -> None:
        try:
            self._rules.check_orphan(block.header)
        except InvalidHeader as fault:
            self._reject(peer, block, fault.reason, effects)
            return
        self._orphans.put(block, peer)
        if peer is not None:
            effects += self._fetch_missing_ancestor(peer, block.parent_hash)

    def _fetch_if_unknown(self, peer: bytes, header: Header) -> list[Effect]:
        """Fetch the block of an announced header unless it is known."""
        known = self._has(header.hash) or header.hash in self._orphans or header.hash in self._early
        return [] if known or header.hash in self._invalid else [Fetch(peer, header.hash)]

    def _fetch_missing_ancestor(self, peer: bytes, block_hash: bytes) -> list[Effect]:
        """Request the first ancestor that is neither in the tree nor waiting (NAK-20)."""
        while (waiting := self._orphans.get(block_hash)) is not None:
            block_hash = waiting.block.parent_hash
        return [] if block_hash in self._early else [Fetch(peer, block_hash)]  # an early block only awaits its time

    def _buffer_early(self, now: int, peer: bytes | None, block: Block, effects: list[Effect]) -> None:
        """Buffer a future-dated block within limits, without penalising the peer (NAK-18, NAK-19)."""
        if self._rules.valid_from(block.header) - now <= EARLY_SECONDS_MAX * SECOND:
            self._early.put(block, peer)
            effects += self._recheck_timer(now)

    def _recheck_timer(self, now: int) -> list[Effect]:
        """Return a timer for the moment when the first early block becomes valid."""
        earliest = self._early.earliest()  # the lowest timestamp, in seconds
        if earliest is None:
            return []
        valid_at = (earliest - self._parameters.future_limit_s) * SECOND
        return [SetTimer(RECHECK, max(valid_at - now, 0))]

    def _recheck(self, now: int, effects: list[Effect]) -> None:
        """Process the early blocks that have become valid. `now` is the event's time."""
        clock = time_of_day(self._chain, now)
        for waiting in self._early.take_until(clock // SECOND + self._parameters.future_limit_s):
            self._receive(now, waiting.peer, waiting.block, effects)
        effects += self._recheck_timer(clock)

    # The head.

    def _adopt(self, now: int, old_head: bytes, effects: list[Effect]) -> None:
        """Adopt the tree's head in place of `old_head`, advance finality, and restart mining.

        If the chain has evicted that block, its nearest ancestor that the chain still has is adopted.
        """
        head = self._tree.head
        evicted = 0  # the number of blocks at the top of the best branch that the chain lacks
        # `ancestor(n)` is the hash of the block n below the tree's head, or None if the tree does not reach that far.
        while self._chain.header(head) is None and (ancestor := self._tree.ancestor(evicted + 1)) is not None:
            head, evicted = ancestor, evicted + 1
        self._head_is_evicted = evicted > 0
        effects.append(_shared_adopt_effect(head))
        depth = self._tree.fork_depth(old_head)  # the number of blocks that the switch abandons
        if depth:
            self._reorganisations += 1
            self._deepest_reorganisation = max(self._deepest_reorganisation, depth)
        if self._pace:
            effects += self._advance_finality(now, depth, self._pace)
        if self._mining:
            effects += self._mining.stop()  # NAK-25
            effects.append(_MINE_AFTER_DELAY)

    def _advance_finality(self, now: int, reorg_depth: int, pace: Pace) -> list[Effect]:
        """Finalise blocks that are deep and old enough (NAK-6), as far as the branch's rate of work allows."""
        depth = self._parameters.finality_depth
        head = self._chain.header(self._tree.head)
        if head is None:
            return []
        fork_height = self._last_head_height - reorg_depth
        self._last_head_height = head.number
        self._settling.adopted(now, head.number, fork_height)
        number = min(head.number - depth, self._settling.highest_old_enough(now))  # the height to finalise
        if number > self._final_height:
            clock = time_of_day(self._chain, now) // SECOND
            # This lowers the number if the branch gains work unusually slowly, as it does in a partition.
            number = pace.highest_allowed(self._final_height, number, head, self._tree.work, clock)
        if number <= self._final_height:
            return []
        block_hash = self._tree.ancestor(head.number - number) or self._ancestor_below_root(number)
        if block_hash is None:
            return []
        self._final_height = number
        return [Finalize(block_hash, certificate=b"")]

    def _ancestor_below_root(self, number: int) -> bytes | None:
        """Return the hash of the head's ancestor at a height `number` below the tree's root; None if unknown.

        The chain has not adopted the new head yet, so `canonical` still follows the old branch. That gives the same
        ancestors only if the root is on it too.
        """
        root = self._chain.header(self._tree.root)
        if root is None or self._chain.canonical(root.number) != root:
            return None
        header = self._chain.canonical(number)
        return header.hash if header is not None else None

    # Mining.

    def _mine(self, now: int) -> list[Effect]:
        """Start mining on the head, if this node mines (NAK-23)."""
        head = self._chain.header(self._tree.head)
        return self._mining.start(now, head, self._tree.rival) if self._mining and head is not None else []

    def _sealed(self, now: int, header: Header, effects: list[Effect]) -> None:
        """Process an own sealed block like any other, and publish it."""
        block = self._mining.found(header) if self._mining else None
        if block is None:  # the header matches no current candidate
            return
        self._receive(now, None, block, effects)
        if block.hash in self._tree:
            effects.append(Publish(BlockAnnouncement(block.header, block)))  # NAK-27
        else:  # the block was not accepted, so start on a new candidate
            effects += self._mine(now)

    # The rest of the engine interface, which `engine.contract` documents.

    def likeness(self) -> Hashable | None:
        """Return a fingerprint of the state, so that the simulator can reuse results among nodes with equal ones.

        Returns None, which prevents reuse, while the behaviour depends on the time or invalid blocks are known. See
        `sim.fast.shared`.
        """
        mining = self._mining
        # `mining.waits` means that the miner is waiting for a timer before it starts.
        if self._parameters.finality_depth or self._early or self._invalid or (mining and mining.waits):
            return None
        tie: Hashable = None
        if not self._parameters.mine_empty:
            # In a tie, each miner waits for a time that depends on its `tag`, a prefix of its node id (NAK-53). Include
            # the tag only then, since it makes every miner's fingerprint differ.
            tag = mining.tag if mining and self._tree.rival else None
            tie = (self._tree.rival, tag)
        return self._parameters, mining is not None, tuple(self._orphans), tie, self._tree.likeness()

    def encode(self, message: Message) -> bytes:
        return messages.encode(message)

    def decode(self, payload: bytes) -> Message:
        return messages.decode(payload)

    def check_header(self, header: Header, parent: Header, lookup: Lookup, now: int) -> None:
        self._rules.check(header, parent, lookup, now)

    def check_orphan(self, header: Header) -> None:
        """Check what can be checked without the parent (NAK-22). Raises InvalidHeader."""
        self._rules.check_orphan(header)

    def check_certificate(self, header: Header, certificate: bytes) -> tuple[Claim, ...]:
        raise InvalidCertificate("no-certificates", "proof of work has no finality certificates")

    def weight(self, header: Header) -> int:
        """Return the block's work, which is its difficulty (NAK-1)."""
        return header.difficulty

    def reward(self, number: int) -> int:
        """Return the block reward, which halves every `halving_interval` blocks; 0 for genesis (NAK-28)."""
        return self._parameters.reward >> (number // self._parameters.halving_interval) if number else 0

    def validators(self) -> tuple[bytes, ...]:
        return ()

    def health_report(self) -> HealthReport:
        """Return whether a block is always due, and how long it may take."""
        return mining_report(
            self._chain,
            self._parameters.block_interval_s * SECOND,
            mines_empty=self._parameters.mine_empty,
            is_searching=self._mining is not None and self._mining.active,
            difficulty=self._rule.after(self._chain.head, self._chain.header),
        )

    def status(self) -> dict[str, Any]:
        head = self._chain.header(self._tree.head) or self._chain.head
        difficulty = self._rule.after(head, self._chain.header)
        return {
            "fork_choice": self._parameters.fork_choice,
            "block_interval_s": self._parameters.block_interval_s,
            "difficulty_rule": self._parameters.difficulty_rule,
            "head": {"number": head.number, "hash": "0x" + head.hash.hex(), "timestamp": head.timestamp},
            "difficulty": difficulty,
            "target": f"0x{target_of(difficulty):064x}",
            "hashes_per_s": hash_rate(head, self._chain.header),
            "mining": self._mining is not None and self._mining.active,
            "reward": self.reward(head.number + 1),
            "reorganisations": self._reorganisations,
            "deepest_reorganisation": self._deepest_reorganisation,
            "orphans": len(self._orphans),
            "early": len(self._early),
            "blocks_in_window": len(self._tree),
        }


@lru_cache(maxsize=64)
def _shared_adopt_effect(block_hash: bytes) -> Adopt:
    """Return an `Adopt` effect that all simulated nodes of this process share, instead of allocating one each."""
    return Adopt(block_hash)


@lru_cache(maxsize=64)
def _interned(parameters: Parameters) -> Parameters:
    """Return one shared object for equal parameters, to save memory with thousands of nodes."""
    return parameters


def make_engine(setup: EngineSetup, *, seal_check: SealCheck | None = None) -> Nakamoto:
    """Create the engine. `seal_check` defaults to real hashing. Raises ConfigError."""
    parameters = _interned(parse_parameters(Parameters, setup.parameters))
    return Nakamoto(setup, parameters, seal_check or HashSeal())
