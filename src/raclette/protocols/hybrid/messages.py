"""Hybrid message types. Each is immutable and lists the signatures that the gate verifies.

Committee members exchange `Daily` (inner engine messages) and `Signed`, followers of the log `Logged`, and miners
`SnailBlock`, `Complaint`, `FreshFruit` and the snail chain's sync messages.
"""

from dataclasses import dataclass, replace
from functools import cache
from typing import ClassVar

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.message import Message, carries_block
from raclette.primitives.signing import Claim, digest_of
from raclette.protocols.certified import Decided
from raclette.protocols.hybrid.committee_schedule import Day, Entry
from raclette.protocols.hybrid.fruits import Fruit


def entry_digest(chain_id: int, entry: Entry) -> bytes:
    """Return the digest that a member signs for a log block (HYB-21)."""
    what = (entry.day, entry.election, entry.number, entry.block_hash, int(entry.ends))
    return digest_of("raclette/hybrid/entry", chain_id, *what)


def complaint_digest(chain_id: int, election: bytes) -> bytes:
    """Return the digest that a member signs to report this election's committee as stalled (HYB-12)."""
    return digest_of("raclette/hybrid/complaint", chain_id, election)


@dataclass(frozen=True, slots=True)
class Daily:
    """Wrapped message of the inner engine of `day`, elected by snail block `election`.

    `inner` is None if that day does not run here; the message is then unverified and only hints that the day exists.
    """

    kind: ClassVar[str] = "daily"

    day: int
    election: bytes
    payload: bytes
    inner: Message | None

    @property
    def term_number(self) -> int:
        """The number of its day."""
        return self.day

    @property
    def closed(self) -> bool:
        """Whether the inner message was left undecoded (HYB-38)."""
        return self.inner is None

    @property
    def sender(self) -> object:
        """The inner message's sender, if any."""
        return getattr(self.inner, "sender", None)

    def claims(self) -> tuple[Claim, ...]:
        """Return the inner message's signatures."""
        return self.inner.claims() if self.inner is not None else ()


@dataclass(frozen=True, slots=True)
class DailyBlock:
    """Wrapped inner message that carries a log block."""

    kind: ClassVar[str] = "daily-block"

    day: int
    election: bytes
    payload: bytes
    inner: Message
    header: Header
    block: Block | None = None

    @property
    def term_number(self) -> int:
        """The number of its day."""
        return self.day

    @property
    def sender(self) -> object:
        """The inner message's sender, if any."""
        return getattr(self.inner, "sender", None)

    def claims(self) -> tuple[Claim, ...]:
        """Return the inner message's signatures."""
        return self.inner.claims()

    def with_block(self, block: Block) -> "DailyBlock":
        """Return a copy with the body attached to wrapper and inner message."""
        inner = self.inner.with_block(block) if carries_block(self.inner) else self.inner
        return replace(self, inner=inner, block=block)


@cache
def _named(base: type, kind: str) -> type:
    """Return a subclass per inner kind, so that statistics count messages by that kind."""
    return type(base.__name__, (base,), {"kind": kind, "__slots__": ()})


def wrap(day: Day, payload: bytes, inner: Message) -> "Daily | DailyBlock":
    """Wrap an inner message for the wire; `payload` is its inner encoding."""
    wrapped: Daily | DailyBlock
    if carries_block(inner):
        block = inner.header, inner.block
        wrapped = _named(DailyBlock, inner.kind)(day.number, day.snail_hash, payload, inner, *block)
    else:
        wrapped = _named(Daily, inner.kind)(day.number, day.snail_hash, payload, inner)
    return wrapped


@dataclass(frozen=True, slots=True)
class Signed:
    """HYB-21: a member has seen this block ordered. One with `ends` is the paper's signed stop."""

    kind: ClassVar[str] = "entry"

    entry: Entry
    claim: Claim

    @property
    def term_number(self) -> int:
        """The number of its day."""
        return self.entry.day

    @property
    def refers_to(self) -> Entry:
        """The part that names height and block."""
        return self.entry

    @property
    def signer(self) -> bytes:
        """The signer's node id."""
        return self.claim.author

    @property
    def sender(self) -> bytes:
        """The signer's node id, under the name that other protocols use."""
        return self.claim.author

    def claims(self) -> tuple[Claim, ...]:
        """Return the member's signature."""
        return (self.claim,)


@dataclass(frozen=True, slots=True)
class Logged(Decided):
    """HYB-22: a block of the log with the signatures of more than a third of its committee."""

    kind: ClassVar[str] = "logged"


@dataclass(frozen=True, slots=True)
class Unproven:
    """HYB-26: request for the proof of block `number`."""

    kind: ClassVar[str] = "unproven"

    number: int

    def claims(self) -> tuple[Claim, ...]:
        """Return no signatures: a false request only costs a bounded answer."""
        return ()


@dataclass(frozen=True, slots=True)
class SnailBlock:
    """A new block of the snail chain, whole: it is small."""

    kind: ClassVar[str] = "snail-block"

    block: "Block"
    proof: tuple[Claim, ...]

    @property
    def refers_to(self) -> Block:
        """The part that names height and block."""
        return self.block

    def claims(self) -> tuple[Claim, ...]:
        """Return the signatures in the block's records; the block itself is authenticated by work."""
        return self.proof


@dataclass(frozen=True, slots=True)
class SnailQuestion:
    """Request for the snail blocks from `locator` (newest first) to `target`, or to the peer's head if empty."""

    kind: ClassVar[str] = "snail-question"

    locator: tuple[bytes, ...]
    target: bytes

    def claims(self) -> tuple[Claim, ...]:
        """Return no signatures: a false request only costs a bounded answer."""
        return ()


@dataclass(frozen=True, slots=True)
class SnailBlocks:
    """Answer to a `SnailQuestion`: one page of blocks in order; `more` if others follow."""

    kind: ClassVar[str] = "snail-blocks"

    blocks: tuple[Block, ...]
    more: bool
    proof: tuple[Claim, ...]

    def claims(self) -> tuple[Claim, ...]:
        """Return the signatures in the blocks' records."""
        return self.proof


@dataclass(frozen=True, slots=True)
class Complaint:
    """HYB-12: a member's report that the committee of `election` orders nothing although transactions wait."""

    kind: ClassVar[str] = "complaint"

    election: bytes
    claim: Claim

    @property
    def author(self) -> bytes:
        """The complaining member's node id."""
        return self.claim.author

    def claims(self) -> tuple[Claim, ...]:
        """Return the member's signature."""
        return (self.claim,)


@dataclass(frozen=True, slots=True)
class FreshFruit:
    """HYB-40: a fruit that waits to be taken into a snail block."""

    kind: ClassVar[str] = "fruit"

    fruit: Fruit

    def claims(self) -> tuple[Claim, ...]:
        """Return no signatures: a fruit is authenticated by work."""
        return ()
