"""Message forgery by whole Byzantine nodes of `hybrid`, in their role as committee members.

Inner messages are changed by the inner protocol's forger and wrapped again; log entries are signed for other blocks,
days and ends. Mined blocks stay unchanged, since other behaviours cover false work.
"""

from collections.abc import Callable, Sequence
from types import SimpleNamespace
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.message import Message, is_closed
from raclette.node.host import Delivered, Transmit
from raclette.node.node import Node
from raclette.node.wire import ConsensusMessage
from raclette.primitives.errors import Misuse
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Claim
from raclette.protocols.hybrid.committee_schedule import Entry
from raclette.protocols.hybrid.day import DayRun
from raclette.protocols.hybrid.engine import HybridEngine
from raclette.protocols.hybrid.messages import (
    Complaint,
    Daily,
    DailyBlock,
    Signed,
    complaint_digest,
    entry_digest,
    wrap,
)
from raclette.protocols.pbft.engine import PbftEngine
from raclette.protocols.pbft.lab.forger import PbftForger
from raclette.protocols.simplex.lab.forger import SimplexForger
from raclette.sim.liars.forging.contract import Forged, Forger, Round
from raclette.sim.liars.forging.craft import FAR, forged, keep, read_own, rival_block, rival_hash, send_directly
from raclette.sim.liars.forging.steps import mutate_field


class _InnerBlocks:
    """Framing for an inner forger: it wraps messages in the day's envelope, so that they carry their blocks."""

    def __init__(self, node: Node, run: DayRun) -> None:
        self._node = node
        self._run = run

    def frame(self, message: Message, *, public: bool) -> bytes:
        wrapped = wrap(self._run.day, self._run.engine.encode(message), message)
        return self._node.blocks.frame(wrapped, public=public)


class HybridForger:
    """Implementation of `Forger` for `hybrid`."""

    votes: tuple[str, ...] = ("prepare", "vote", "commit", "finalize", "entry")

    def __init__(self, node: Node) -> None:
        """Raise Misuse if the node runs another protocol."""
        if not isinstance(node.engine, HybridEngine):
            raise Misuse(f"lies in hybrid, not in {node.engine.name}")
        self.node = node
        self.engine: HybridEngine = node.engine
        self.hashes: dict[bytes, None] = {}
        # The inner protocol's adapter, for the engine that it was made for.
        self._inside: tuple[Any, Forger | None] = (None, None)

    @property
    def _run(self) -> DayRun | None:
        return self.engine.run

    def _inner(self, run: DayRun) -> Forger:
        engine, forger = self._inside
        if forger is None or engine is not run.engine:
            engine = run.engine
            inside: Any = SimpleNamespace(engine=engine, blocks=_InnerBlocks(self.node, run))
            forger = (PbftForger if isinstance(engine, PbftEngine) else SimplexForger)(inside)
            self._inside = (engine, forger)
        return forger

    # --- frames ---------------------------------------------------------------------------------------------------

    def open(self, frame: bytes) -> Message | None:
        """Decode a frame that this node sends as a member; None for snail blocks and announcements."""
        message = read_own(self.node, frame, whole=(DailyBlock,))
        is_ours = isinstance(message, Daily | DailyBlock | Signed) and not is_closed(message)
        return message if is_ours else None

    def wrap(self, peers: Sequence[bytes], message: Message) -> Transmit:
        """Frame a message as the node would."""
        return send_directly(self.node, peers, message)

    def round_of(self, message: Message) -> Round:
        """Return the inner protocol's round combined with the day, or an entry's day and number."""
        if isinstance(message, Signed):
            return Round(message.kind, message.entry.day, message.entry.number)
        run = self._run
        if isinstance(message, Daily | DailyBlock) and message.inner is not None and run is not None:
            inner = self._inner(run).round_of(message.inner)
            return Round(inner.kind, inner.view + (message.day << 32), inner.height)
        return Round(message.kind, 0, 0)

    def hear(self, event: Delivered) -> None:
        """Keep the hashes of entries, and pass inner messages to the inner forger."""
        content = event.parcel.content
        if not isinstance(content, ConsensusMessage):
            return
        message, run = content.message, self._run
        if isinstance(message, Signed):
            keep(self.hashes, message.entry.block_hash, None)
        elif not isinstance(message, Daily | DailyBlock) or run is None:
            return
        elif message.inner is not None and message.day == run.day.number:
            parcel = event.parcel._replace(content=content._replace(message=message.inner))
            self._inner(run).hear(event._replace(parcel=parcel))

    # --- signing ------------------------------------------------------------------------------------------------------

    def entry(self, entry: Entry) -> Signed:
        """Sign an entry."""
        return Signed(entry, self.engine.core.sign(entry_digest(self.engine.core.chain.chain_id, entry)))

    def _twisted(self, message: Message, lie: Callable[[Forger, Message], Message | None]) -> Message | None:
        """Apply `lie` to the inner message and wrap the result."""
        run = self._run
        if not isinstance(message, Daily | DailyBlock) or message.inner is None:
            return None
        if run is None or run.day.number != message.day:
            return None
        inner = lie(self._inner(run), message.inner)
        return None if inner is None else self._said(run, inner)

    @staticmethod
    def _said(run: DayRun, inner: Message) -> Message:
        return wrap(run.day, run.engine.encode(inner), inner)

    # --- field mutations ----------------------------------------------------------------------------------------------

    def mutate(self, message: Message, random: Random) -> Message | None:
        """Change one field of an entry or inner message by a small step."""
        if isinstance(message, Signed):
            return self.entry(_step(message.entry, tuple(self.hashes), random))
        if isinstance(message, DailyBlock) and random.chance(1, 3):
            return self._mutate_mark(message, random)
        return self._twisted(message, lambda forger, inner: forger.mutate(inner, random))

    def _mutate_mark(self, message: DailyBlock, random: Random) -> Message | None:
        """Change the day or the election in a proposal's header."""
        snail = self.engine.snail.chain
        marks = (snail.head.hash, snail.schedule().day.snail_hash, snail.genesis.hash)
        header = mutate_field(message.header, {"mix_hash": marks, "nonce": (bytes(7) + b"\x02",)}, random)
        return self._repropose(message, header)

    def _repropose(self, message: DailyBlock, header: Header) -> Message | None:
        """Sign the proposal again with another header."""
        block, run = message.block, self._run
        if block is None or run is None or header == message.header:
            return None
        return self._with_block(run, message, Block(header, block.transactions))

    def _with_block(self, run: DayRun, message: DailyBlock, block: Block) -> Message | None:
        inner: Any = message.inner
        forger: Any = self._inner(run)
        if not forger.is_ours(inner):
            return None
        signed = forger.with_block(inner, block)
        return None if signed is None else self._said(run, signed)

    # --- equivocation -------------------------------------------------------------------------------------------------

    def rival(self, message: Message, book: dict[bytes, Any], random: Random) -> Message | None:
        """Return a conflicting message: a second valid proposal, or a vote or entry that follows `book`."""
        if isinstance(message, Signed):
            return self.entry(message.entry._replace(block_hash=rival_hash(book, message.entry.block_hash)))
        if isinstance(message, DailyBlock):
            run, block = self._run, rival_block(self.engine.core.chain, message.header, book)
            return None if run is None or block is None else self._with_block(run, message, block)
        return self._twisted(message, lambda forger, inner: forger.rival(inner, book, random))

    def twist(self, message: Message, random: Random) -> Message | None:
        """Apply the inner forger's twist."""
        return self._twisted(message, lambda forger, inner: forger.twist(inner, random))

    # --- forgeries ----------------------------------------------------------------------------------------------------

    def forge(self, random: Random, *, refused: bool) -> Forged | None:
        """Forge an entry (false, or in another member's name), a groundless complaint, or an inner message.

        Inner forgeries never count as refused, since nodes that do not run that day cannot decode them.
        """
        if refused:
            return self._stolen_entry(random)
        run = self._run
        if run is not None and random.chance(1, 2):
            made = self._inner(run).forge(random, refused=random.chance(1, 4))
            return None if made is None else made._replace(refused=False)
        if random.chance(1, 4):
            election = self.engine.snail.chain.schedule().day.snail_hash
            claim = self.engine.core.sign(complaint_digest(self.engine.core.chain.chain_id, election))
            return forged(self.node, "complaint-without-cause", Complaint(election, claim), refused=False)
        return forged(self.node, "entry-out-of-thin-air", self._false_entry(random), refused=False)

    def _false_entry(self, random: Random) -> Signed:
        log, schedule = self.engine.log, self.engine.snail.chain.schedule()
        day = schedule.find(schedule.day.number - random.below(2)) or schedule.day
        block_hash = random.choice((log.tip.hash, *self.hashes, random.bytes(32)))
        number = log.final.number + random.between(0, 3)
        return self.entry(day.entry(number, block_hash, ends=random.chance(1, 2)))

    def _stolen_entry(self, random: Random) -> Forged | None:
        others = [node_id for node_id in self.engine.validators() if node_id != self.engine.core.me]
        if not others:
            return None
        ours = self._false_entry(random)
        stolen = Claim(random.choice(others), ours.claim.digest, ours.claim.signature)
        return forged(self.node, "entry-in-anothers-name", Signed(ours.entry, stolen), refused=True)

    def junk(self, random: Random) -> Message:
        """Return a useless entry or inner message for a near or distant position."""
        run = self._run
        if run is not None and random.chance(1, 2):
            return self._said(run, self._inner(run).junk(random))
        day, number = 1 + random.below(random.choice((3, FAR))), 1 + random.below(FAR)
        return self.entry(Entry(day, number, random.bytes(32), False, random.bytes(32)))


def _step(entry: Entry, hashes: Sequence[bytes], random: Random) -> Entry:
    """Change one field of an entry by a small step."""
    match random.below(4):
        case 0:
            return entry._replace(day=max(1, entry.day + random.choice((-1, 1))))
        case 1:
            return entry._replace(number=max(1, entry.number + random.choice((-1, 1))))
        case 2 if hashes:
            return entry._replace(block_hash=random.choice(hashes))
    return entry._replace(ends=not entry.ends)


make_forger = HybridForger
