"""Host of the inner BFT engine that a hybrid committee runs during its day (HYB-30 to HYB-38).

Hybrid consensus has two chains. The proof-of-work *snail chain* elects committees, and each committee extends the
*log*, the chain of transactions, for one *day*. The snail block that chose it is the day's *election* (hash
`Day.snail_hash`, height `Day.elected`), which is *stable* once `stable_depth` deep. HYB-n are rules of spec/hybrid.md.

A committee runs an unchanged BFT engine, the *inner* engine, which knows nothing of days. Three classes adapt it:

- `DayRun` feeds it events, and tags the messages, timers and records that it returns with the day.
- `DayView` shows it the log as a chain whose genesis is the day's *base*, the last log block before the day.
- `DayFrame` is its *frame* (`engine.nesting`): hooks that it calls to fill in and check the *mark* of each header.

The mark is two fields. `nonce` is the day that orders this block, and `mix_hash` *names* the election of the day that
orders the next. With the elections E5 and E6, the marks of the log run:

    (5, E5) -- (5, E5) -- (5, E6) -- (6, E6)       the third block *ends* day 5, and is the base of day 6

Day 5's engine may need further blocks (5, E6) on top of the end to finalise it. They are not part of the log (HYB-33).
"""

from collections.abc import Callable, Container, Mapping
from hashlib import blake2b

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.ledger import StateReader
from raclette.chain.validator_registry import Member
from raclette.engine.contract import ChainView, Draft, Engine
from raclette.engine.effects import (
    Accuse,
    Adopt,
    Broadcast,
    CancelTimer,
    Effect,
    Finalize,
    Persist,
    Publish,
    Send,
    SetTimer,
)
from raclette.engine.events import Event, Pending, Started
from raclette.engine.nesting import Frame, Mark
from raclette.primitives.errors import InvalidHeader, NotYet
from raclette.primitives.hashing import HASH_BYTES
from raclette.protocols.hybrid.committee_schedule import Day
from raclette.protocols.hybrid.core import Core
from raclette.protocols.hybrid.evidence import encode_inner
from raclette.protocols.hybrid.inner_timing import inner_timing
from raclette.protocols.hybrid.messages import wrap
from raclette.protocols.hybrid.snail_chain import SnailChain

DAY_BYTES = 8  # size of an encoded day number, which fills a header's nonce
# Key prefix of the records (key-value pairs) that inner engines persist.
RECORD = b"day/"
# A record's key also has this much of the election's hash, since two snail branches can elect the same day number.
ELECTION_BYTES = 8
PREFIX_BYTES = len(RECORD) + DAY_BYTES + ELECTION_BYTES
# Key, among a day's records, of the hash and certificate of the last block that the inner engine finalised.
CERTIFIED = b"certified"
# Name prefix of the inner engines' timers.
TIMER = "day/"
# Snail blocks by which two honest nodes' heads may differ: the tolerance in checks of an election's depth.
HEAD_LAG_BLOCKS = 1


def day_of(header: Header) -> int:
    """Return the day whose committee orders this block; 0 for genesis (HYB-31)."""
    return int.from_bytes(header.nonce, "big") if header.number else 0


def nonce_of(day: int) -> bytes:
    """Encode a day number as a header nonce."""
    return day.to_bytes(DAY_BYTES, "big")


def record_prefix(day: Day) -> bytes:
    """Return the key prefix of a day's records: its number and election."""
    return record_prefix_for(day.number, day.snail_hash)


def record_prefix_for(day: int, election: bytes) -> bytes:
    """Return the key prefix, of `PREFIX_BYTES`, of the records of the day with this number and election."""
    return RECORD + nonce_of(day) + election[:ELECTION_BYTES]


def day_named_by(snail: SnailChain, header: Header) -> Day | None:
    """Return the day that `header` names for the next block; None if that election is unknown (HYB-31)."""
    # The log's genesis has no mark. It stands for the first committee, which the snail chain's genesis elects.
    return snail.elected_at(header.mix_hash if header.number else snail.genesis.hash)


def ordering_day(snail: SnailChain, header: Header) -> Day | None:
    """Return the day that ordered `header`, on the branch of the election that it names; None if unknown (HYB-31)."""
    named = day_named_by(snail, header)
    # The last block of a day names the next day. Its other blocks name the day itself.
    return named if named is None or named.number == day_of(header) else snail.elected_before(named)


class DayView:
    """The log as the inner engine's `ChainView`, which documents the methods. Most just forward to the real chain.

    The real chain finalises a block only once members have signed a separate proof of it. The inner engine must not
    wait for that, so here the last ordered block is both head and final.
    """

    def __init__(self, run: DayRun, chain: ChainView) -> None:
        self._run = run
        self._chain = chain
        self.chain_id = _signing_domain(chain.chain_id, run.day)
        # (hash, certificate) of the inner engine's last final block; empty before the first. See `keep_certificate`.
        self._certified: tuple[bytes, bytes] = (b"", b"")

    @property
    def ahead(self) -> int:
        # Nanoseconds by which the time of events is ahead of the wall clock, because the wall clock was set back.
        return getattr(self._chain, "ahead", 0)

    @property
    def genesis(self) -> Header:
        return self._run.base

    @property
    def head(self) -> Header:
        return self._run.tip()

    @property
    def finalized(self) -> Header:
        return self._run.tip()

    def header(self, block_hash: bytes) -> Header | None:
        return self._chain.header(block_hash)

    def block(self, block_hash: bytes) -> Block | None:
        return self._chain.block(block_hash)

    def canonical(self, number: int) -> Header | None:
        return self._chain.canonical(number)

    def certificate(self, block_hash: bytes) -> bytes:
        certified, certificate = self._certified
        return certificate if block_hash == certified else b""

    def keep_certificate(self, block_hash: bytes, certificate: bytes) -> None:
        """Keep the inner engine's latest certificate (its quorum's votes), for members that missed those votes.

        Older ones are not needed: the log proves its final blocks with separate signatures of the members.
        """
        self._certified = (block_hash, certificate)

    def state(self, block_hash: bytes) -> StateReader:
        return self._chain.state(block_hash)

    def members(self, block_hash: bytes) -> tuple[Member, ...]:
        return self._chain.members(block_hash)

    def has_pending(self, parent: Header) -> bool:
        # After the day's end, pending transactions are left to the next committee.
        return not self._run.frame.has_ended(parent) and self._chain.has_pending(parent)

    def waiting(self, without: Container[bytes], of: Callable[[bytes], bool]) -> tuple[bytes, ...]:
        return self._chain.waiting(without, of)

    def pending_from(self, account: bytes) -> bool:
        return self._chain.pending_from(account)

    def sends(self, block_hash: bytes, account: bytes) -> bool:
        return self._chain.sends(block_hash, account)

    def build(self, parent: Header, draft: Draft) -> Block:
        return self._chain.build(parent, draft)

    def check(self, block: Block) -> None:
        self._chain.check(block)


class DayFrame:
    """Frame of the inner engine: the marks of a committee's blocks, and when empty blocks are needed."""

    def __init__(self, day: Day, base: Header, snail: SnailChain, stable_depth: int, outer_frame: Frame) -> None:
        """Create the frame; `outer_frame` has the node's own rules for empty blocks."""
        self._outer_frame = outer_frame
        self._day = day
        self._base = base
        self._snail = snail
        self._stable_depth = stable_depth
        self._nonce = nonce_of(day.number)

    def has_ended(self, parent: Header) -> bool:
        """Return whether `parent` or an ancestor ends this day."""
        # Descendants of the end repeat its `mix_hash`, so no walk is needed. The base is not a block of this day.
        return parent.hash != self._base.hash and parent.mix_hash != self._day.snail_hash

    def stable_successor(self) -> Day | None:
        """Return the next day if its election is stable here (HYB-32)."""
        next_day = self._snail.schedule().find(self._day.number + 1)
        if next_day is None:
            return None
        depth = self._snail.depth_of(next_day.snail_hash)
        return next_day if depth is not None and depth >= self._stable_depth else None

    def mark(self, parent: Header, now: int) -> Mark:
        """Return the next block's mark: this day's election, or the next once it is stable (HYB-31, HYB-32)."""
        if self.has_ended(parent):
            return Mark(parent.mix_hash, self._nonce)
        next_day = self.stable_successor()
        return Mark((next_day or self._day).snail_hash, self._nonce)

    def check(self, header: Header, parent: Header, now: int) -> None:
        """Check a header's marks (HYB-31 to HYB-33). Raises InvalidHeader, NotYet.

        NotYet withholds this node's vote without blaming the proposer, whose snail chain may differ from ours.
        """
        if header.nonce != self._nonce:
            raise InvalidHeader("header-day", f"day {day_of(header)} in the blocks of day {self._day.number}")
        if self.has_ended(parent):
            if header.mix_hash != parent.mix_hash:
                raise InvalidHeader("header-mark", "the day has ended with another mark")
        elif header.mix_hash != self._day.snail_hash:
            # This block ends the day. The proposer's snail chain may be slightly ahead of ours.
            check_handover(self._snail, self._day, header.mix_hash, self._stable_depth - HEAD_LAG_BLOCKS)
        elif self._is_overdue():
            # Without votes, a leader that tries to prolong the day times out and is replaced.
            raise NotYet("header-mark", f"day {self._day.number} is overdue, and block {header.number} does not end it")

    def _is_overdue(self) -> bool:
        """Return whether the next election is stable even at a proposer that lags (HYB-32)."""
        next_day = self.stable_successor()
        if next_day is None:
            return False
        election_depth = self._snail.head.number - next_day.elected
        return election_depth > self._stable_depth + HEAD_LAG_BLOCKS

    def worth(self, block: Block) -> bool:
        """Return whether a block is worth ordering; the day's end and later blocks may be empty."""
        is_end_or_above = block.header.mix_hash != self._day.snail_hash
        return is_end_or_above or self._outer_frame.worth(block)

    def wanted(self, parent: Header) -> bool:
        """Return whether a block is needed to end the day, even without transactions (HYB-32)."""
        return not self.has_ended(parent) and self.stable_successor() is not None


def check_handover(snail: SnailChain, day: Day, snail_hash: bytes, depth: int) -> None:
    """Check that a snail block elects the next day at `depth` or deeper (HYB-32). Raises NotYet, InvalidHeader."""
    if snail.header(snail_hash) is None:
        raise NotYet("header-mark", f"snail block {snail_hash.hex()[:16]} is not known here")
    next_day = snail.elected_at(snail_hash)
    if next_day is None or next_day.number != day.number + 1:
        raise InvalidHeader("header-mark", f"the block it names does not elect day {day.number + 1}")
    actual_depth = snail.depth_of(snail_hash)
    # The depth is None if the block is on a side branch.
    if actual_depth is None or actual_depth < depth:
        raise NotYet("header-mark", f"the election of day {next_day.number} is not stable here")


class DayRun:
    """One day's inner engine at one member."""

    def __init__(
        self,
        core: Core,
        day: Day,
        base: Header,
        snail: SnailChain,
        tip: Callable[[], Header],
        decided: Callable[[Header], None],
        records: Mapping[bytes, bytes],
    ) -> None:
        """Create the inner engine from this day's persisted `records`, whose keys lack the day's prefix.

        `core` is the hybrid engine's shared state, and `core.inner` the BFT protocol that its committees run. `tip`
        returns the log's last ordered block. `decided` is called with each block that the inner engine finalises.
        """
        self._core = core
        self.day = day
        self.base = base
        self.tip = tip
        self._decided = decided
        self._records = dict(records)  # kept up to date with every `Persist`
        certified = self._records.get(CERTIFIED, b"")
        self.frame = DayFrame(day, base, snail, core.parameters.stable_depth, core.setup.frame)
        self._timer_prefix = f"{TIMER}{day.number}/"
        self._view = DayView(self, core.chain)
        self._view.keep_certificate(block_hash=certified[:HASH_BYTES], certificate=certified[HASH_BYTES:])
        self.engine = self._make_engine()

    def _make_engine(self) -> Engine:
        parameters = self._core.parameters
        return self._core.inner.make(
            self._core.setup._replace(
                parameters={
                    "validators": ["0x" + node_id.hex() for node_id in self.day.members],
                    "weights": list(self.day.weights.values()),  # each member's seats, in the order of `members`
                    # HYB-30: interleave the leaders, or an offline member would cost a timeout for each of its seats
                    # (votes) in a row. Chains without an election interval keep consecutive turns.
                    "alternate": parameters.election_interval > 0,
                    "clock_drift_s": parameters.future_limit_s,  # how far ahead of our clock a block may be dated
                    **inner_timing(dict(parameters), len(self.day.members)),
                },
                chain=self._view,
                records={key: value for key, value in self._records.items() if key != CERTIFIED},
                frame=self.frame,
            )
        )

    def start(self) -> None:
        """Start or restart the inner engine."""
        self.feed(Started(self._core.now))
        # `Pending` prompts the engine to propose, since transactions may already be waiting.
        self.feed(Pending(self._core.now))

    def records(self) -> dict[bytes, bytes]:
        """Return the inner engine's records under the hybrid engine's keys."""
        return {self._key(key): value for key, value in self._records.items()}

    def feed(self, event: Event) -> None:
        """Pass an event to the inner engine and translate its effects."""
        for effect in self.engine.handle(event):
            self._translate_effect(effect)

    def timer(self, name: str) -> str | None:
        """Return the inner engine's name for a timer; None if it belongs to another day."""
        return name[len(self._timer_prefix) :] if name.startswith(self._timer_prefix) else None

    def _key(self, key: bytes) -> bytes:
        return record_prefix(self.day) + key

    def _translate_effect(self, effect: Effect) -> None:
        """Turn an effect of the inner engine into one of the hybrid engine, tagged with the day where needed."""
        core = self._core
        match effect:
            case Persist(key, value):
                if value is None:  # a deletion
                    self._records.pop(key, None)
                else:
                    self._records[key] = value
                core.emit(Persist(self._key(key), value))
            case Broadcast(message):
                # `wrap` adds the day and its election, so that receivers can route the message.
                core.emit(Broadcast(wrap(self.day, self.engine.encode(message), message)))
            case Send(peer, message):
                core.emit(Send(peer, wrap(self.day, self.engine.encode(message), message)))
            case SetTimer(name, delay):
                core.emit(SetTimer(self._timer_prefix + name, delay))
            case CancelTimer(name):
                core.emit(CancelTimer(self._timer_prefix + name))
            case Finalize(block_hash, certificate):
                self._finalize(block_hash, certificate)
            case Accuse(peer, reason, evidence) if evidence:
                # HYB-39: verifying the evidence needs the day's signing domain, which derives from the election.
                core.emit(Accuse(peer, reason, encode_inner(self.day.snail_hash, evidence)))
            case Adopt() | Publish():
                pass  # the log adopts and announces blocks itself
            case _:
                core.emit(effect)

    def _finalize(self, block_hash: bytes, certificate: bytes) -> None:
        """Keep the inner engine's certificate, and report its block as ordered. The real chain is not finalised."""
        header = self._core.chain.header(block_hash)
        if header is None:
            return
        self._view.keep_certificate(block_hash, certificate)
        # HYB-37: a restarted engine of the same day resumes from here.
        self._translate_effect(Persist(CERTIFIED, block_hash + certificate))
        self._decided(header)


def _signing_domain(chain_id: int, day: Day) -> int:
    """Return the day's 63-bit signing domain, so that signatures cannot be replayed on another day (HYB-30)."""
    preimage = b"raclette/hybrid/day" + chain_id.to_bytes(8, "big") + nonce_of(day.number) + day.snail_hash
    return int.from_bytes(blake2b(preimage, digest_size=8).digest(), "big") >> 1
