"""Wrappers that replace an honest engine's mining, to choose the parent block and withhold blocks.

An *engine* is a node's consensus state machine: it takes events and returns *effects* for the node to carry out, such
as `Seal` (search for a nonce) or `Adopt` (change the head). Methods here append to the `effects` that they are given.

The inner engine receives everything public and behaves as an honest node, except that it does not mine. Withheld blocks
are validated by the chain but neither adopted nor announced, so the node's status, headers and bodies do not reveal
them. Once released, the engine receives them like any other block and the node publishes them.

`SideMiner` takes over the mining and offers hooks. `PoolMiner` connects those to a `Pool`, the object that a coalition
of attackers shares: members report blocks to it, and its strategy queues blocks for them to store or *show* (publish).
The inner engine may be a `RuleEngine`: a variant of Bitcoin's rules, whose blocks may *reference* stale ones (uncles).
"""

from collections.abc import Callable
from functools import partial
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.rewards import Reward
from raclette.engine.contract import Engine, EngineSetup, Lookup, optional_members
from raclette.engine.effects import Adopt, CancelTimer, Effect, Publish, Seal, SetTimer, StopSealing
from raclette.engine.events import BlockReceived, Event, Pending, Received, Sealed, Started, TimerFired
from raclette.engine.message import Message
from raclette.primitives.errors import UnknownParent
from raclette.primitives.signing import Claim
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.mining.engine import RuleEngine
from raclette.protocols.nakamoto.difficulty import make_rule
from raclette.protocols.nakamoto.engine import SETTLE_NS
from raclette.protocols.nakamoto.medians import median_time_past
from raclette.protocols.nakamoto.message import BlockAnnouncement
from raclette.protocols.nakamoto.mining import MINE, REFRESH, Mining
from raclette.protocols.nakamoto.parameters import Parameters
from raclette.protocols.parameters import parse_parameters
from raclette.sim.attacks.hash_ties import HashTies
from raclette.sim.attacks.pool import Pool
from raclette.sim.attacks.saved_policy import SavedPolicy

POLL = "nakamoto/pool"  # a timer that only wakes a member, which reads its queue after every event
# Longest delay until a pool member learns of another member's block.
POLL_NS = 20 * MILLISECOND
_MINING_TIMERS = (MINE, REFRESH)  # at either, the block to mine (the *candidate*) is built anew

# Chooses a block's timestamp from the true time and the earliest time that the rules accept, all in ns.
type Clock = Callable[[int, int], int]


def true_clock(now: int, earliest: int) -> int:
    """Return the true time."""
    return now


class SideMiner:
    """An `engine.Engine` around a nakamoto engine. By default it mines on the public head and withholds nothing.

    Of the members that an engine may optionally offer its node, only `payments` is forwarded. The node thus learns of
    no limit on the depth of gossiped forks, and accepts all.
    """

    name = "nakamoto"
    needs_certificate = False

    def __init__(self, engine: Engine, setup: EngineSetup, clock: Clock = true_clock) -> None:
        """Wrap `engine`, which was made from `setup`. Raises ConfigError."""
        self.inner = engine
        self.chain = setup.chain
        self.public_head = setup.chain.head.hash  # the block that the inner engine adopted last
        if isinstance(engine, RuleEngine):
            self._mining = engine.make_mining(setup)
        else:
            parameters = parse_parameters(Parameters, setup.parameters)
            self._mining = Mining(setup, parameters, make_rule(parameters, setup.chain.genesis))
        self._may_reference = isinstance(engine, RuleEngine) and engine.rule.references_max > 0
        self._clock = clock
        self._target = b""  # the hash of the block being mined on: `tip()` or its fallback; empty before any event

    # Hooks for subclasses

    def tip(self) -> bytes:
        """Return the hash of the block to mine on; the public head is used if the chain lacks it."""
        return self.public_head

    def found(self, now: int, block: Block, effects: list[Effect]) -> None:
        """Handle a block that this miner found and the chain has stored."""
        self.show(now, block, effects)

    def heard(self, block_hash: bytes) -> None:
        """Handle a public block that was stored or became the public head."""

    def is_secret(self, block: Block) -> bool:
        """Return whether this stored block must be hidden from the inner engine."""
        return False

    def work_off(self, now: int, effects: list[Effect]) -> None:
        """Do pending work; called after every event."""

    # Events

    def handle(self, event: Event) -> tuple[Effect, ...]:
        """Handle the events of mining here, and pass the others to the inner engine."""
        effects: list[Effect] = []
        match event:
            case Sealed(now, header):  # the search has found a nonce
                block = self._mining.found(header)  # None if that candidate has been dropped
                if block is not None and self.takes(block):
                    self.found(now, block, effects)
            case TimerFired(now, name) if name in _MINING_TIMERS:
                effects += self._mine(now)
            case Pending(now):  # transactions are waiting
                effects += self._mining.on_pending(now)
            case BlockReceived(_, None, block, _) if self.is_secret(block):  # no peer: read from our own store
                pass
            case _:
                self.follow(event, effects)
        self.work_off(event.now, effects)
        self._retarget(effects)
        if isinstance(event, Started):
            effects += self._mine(event.now)
        return tuple(effects)

    def follow(self, event: Event, effects: list[Effect]) -> None:
        """Pass an event to the inner engine, keep its effects except those of mining, and report blocks to `heard`."""
        previous_head = self.public_head
        for effect in self.inner.handle(event):
            match effect:
                case Seal() | StopSealing():
                    pass
                case SetTimer(name=name) if name == MINE and self._may_reference:
                    effects.append(effect)  # the next candidate may have new blocks to reference
                case SetTimer(name=name) | CancelTimer(name=name) if name in _MINING_TIMERS:
                    pass
                case Adopt(block_hash):
                    self.public_head = block_hash
                    effects.append(effect)
                case _:
                    effects.append(effect)
        match event:
            case BlockReceived(_, _, block, _) | Received(_, _, BlockAnnouncement(_, block)) if block is not None:
                self.heard(block.hash)
        if self.public_head != previous_head:
            self.heard(self.public_head)

    def show(self, now: int, block: Block, effects: list[Effect]) -> None:
        """Publish a block, and adopt it if it is better than the head."""
        self.follow(BlockReceived(now, peer=None, block=block, certificate=b""), effects)
        effects.append(Publish(BlockAnnouncement(block.header, block)))

    def takes(self, block: Block) -> bool:
        """Store the block if its parent is known; return whether the chain has it."""
        if self.chain.header(block.hash) is None:
            if self.chain.header(block.parent_hash) is None:
                return False
            try:
                self.chain.check(block)  # validates and stores it, without changing the head
            except UnknownParent:
                return False
        return True

    # Mining

    def _retarget(self, effects: list[Effect]) -> None:
        """If the block to mine on has changed, stop mining and schedule a new start."""
        tip = self.tip()
        target = tip if self.chain.header(tip) is not None else self.public_head
        if target != self._target:
            self._target = target
            # The short delay lets the chain adopt a new head first.
            effects += [*self._mining.stop(), SetTimer(MINE, SETTLE_NS)]

    def _mine(self, now: int) -> list[Effect]:
        """Start mining on `_target`, with the timestamp that the clock chooses."""
        head = self.chain.header(self._target)
        if head is None:
            return []
        # A timestamp, in whole seconds, must exceed the median of the preceding blocks' timestamps.
        earliest = (median_time_past(head, self.chain.header) + 1) * SECOND
        return self._mining.start(self._clock(now, earliest), head)

    # Delegated to the inner engine

    def encode(self, message: Message) -> bytes:
        return self.inner.encode(message)

    def decode(self, payload: bytes) -> Message:
        return self.inner.decode(payload)

    def check_header(self, header: Header, parent: Header, lookup: Lookup, now: int) -> None:
        self.inner.check_header(header, parent, lookup, now)

    def check_certificate(self, header: Header, certificate: bytes) -> tuple[Claim, ...]:
        return self.inner.check_certificate(header, certificate)

    def weight(self, header: Header) -> int:
        return self.inner.weight(header)

    def reward(self, number: int) -> int:
        return self.inner.reward(number)

    @property
    def payments(self) -> Callable[[Header], Reward] | None:
        return optional_members(self.inner).payments

    def validators(self) -> tuple[bytes, ...]:
        return self.inner.validators()

    def status(self) -> dict[str, Any]:
        return self.inner.status()


class PoolMiner(SideMiner):
    """Member number `member` of a pool; set `polls` if there are others, which fill its queue between its events."""

    def __init__(
        self,
        engine: Engine,
        setup: EngineSetup,
        pool: Pool,
        *,
        member: int = 0,
        polls: bool = False,
        clock: Clock = true_clock,
    ) -> None:
        super().__init__(engine, setup, clock)
        self.pool = pool
        self._member = member
        self._polls = polls
        self._tasks = pool.join(member, setup.chain.head)  # this member's queue of blocks
        self._now = 0  # the time of the current event, for `_would_win`
        # A `SavedPolicy` is a precomputed strategy. If it depends on how block hashes would decide a tie, give it the
        # callback `luck`, which returns the pool's prospects in one.
        if isinstance(engine, RuleEngine) and isinstance(pool.strategy, SavedPolicy) and pool.strategy.reads_hashes:
            pool.strategy.luck = partial(pool.luck, HashTies(engine.rule))

    def handle(self, event: Event) -> tuple[Effect, ...]:
        if isinstance(self.inner, RuleEngine):
            # The pool has no engine, so the member that handles an event lends it its own fork choice.
            self._now, self.pool.would_win = event.now, self._would_win
        effects = super().handle(event)
        is_poll_due = isinstance(event, Started) or (isinstance(event, TimerFired) and event.name == POLL)
        return (*effects, SetTimer(POLL, POLL_NS)) if self._polls and is_poll_due else effects

    def _would_win(self, tip: bytes) -> bool:
        """Return whether honest nodes would adopt the withheld `tip` now, as the inner engine judges it."""
        header = self.chain.header(tip)
        return isinstance(self.inner, RuleEngine) and header is not None and self.inner.would_win(self._now, header)

    def tip(self) -> bytes:
        return self.pool.tip

    def found(self, now: int, block: Block, effects: list[Effect]) -> None:
        self.pool.find(self._member, block)

    def is_secret(self, block: Block) -> bool:
        return self.pool.hides(block.hash)

    def heard(self, block_hash: bytes) -> None:
        """Report the block to the pool, after its unreported ancestors."""
        unreported: list[Header] = []  # newest first
        header = None if self.pool.knows(block_hash) else self.chain.header(block_hash)
        # The pool keeps its own tree of recent blocks, whose root is at the height `lowest`.
        while header is not None and header.number > self.pool.lowest:
            unreported.append(header)
            header = None if self.pool.knows(header.parent_hash) else self.chain.header(header.parent_hash)
        if unreported and not self.pool.knows(unreported[-1].parent_hash):
            # The branch forks below the pool's tree. That matters only if it has become the public chain.
            if block_hash == self.public_head:
                self.pool.start_over(unreported[0])  # abandons the pool's branch, if this head is high enough
            return
        for header in reversed(unreported):
            self.pool.hear(header)

    def work_off(self, now: int, effects: list[Effect]) -> None:
        """Store and publish the blocks that the pool has queued, in order; stop at one whose parent the chain lacks."""
        while self._tasks and self.takes(self._tasks[0].block):
            task = self._tasks.popleft()
            if task.show:
                self.show(now, task.block, effects)
