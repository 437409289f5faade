"""Hybrid message types. Each is immutable, and its `claims` are the signatures that the node verifies on receipt.

Hybrid consensus has two chains. A slow proof-of-work *snail chain* elects a committee of miners for each *day* (term of
office), and that committee orders the transactions in the fast chain, the *log*. A *seat* is one vote in the committee.
A field `election` is the hash of the electing snail block, which tells apart same-numbered days of rival branches.

1. Miners spread `SnailBlock` and `FreshFruit`, and catch up with `SnailQuestion` and `SnailBlocks`.
2. Members order a log block with an *inner* BFT engine, whose messages travel in `Daily` and `DailyBlock`.
3. Each member signs an `Entry`, which names that block and its day, and sends it to the others as `Signed`.
4. Enough signatures prove the block to every node (`Logged`). A member that lacks this proof sends `Unproven`.

A `Claim` is (author, digest, signature). `kind` names a message in statistics. `engine.message` looks up the optional
properties `term_number`, `sender`, `closed` and `refers_to` by name, to describe the messages of any protocol. HYB-n
are rules of spec/hybrid.md.
"""

from dataclasses import dataclass, replace
from functools import cache
from typing import ClassVar, cast

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.message import Message, carries_block
from raclette.primitives.signing import Claim, digest_of
from raclette.protocols.certified import ElectedDecided
from raclette.protocols.hybrid.committee_schedule import Day, Entry
from raclette.protocols.hybrid.fruits import Fruit


def entry_digest(chain_id: int, entry: Entry) -> bytes:
    """Return the digest that a member signs for a log block (HYB-21)."""
    # `number` is the block's height in the log, and `ends` marks the day's last block.
    fields = (entry.day, entry.election, entry.number, entry.block_hash, int(entry.ends))
    return digest_of("raclette/hybrid/entry", chain_id, *fields)


def complaint_digest(chain_id: int, election: bytes) -> bytes:
    """Return the digest that a member signs to report this election's committee as stalled (HYB-12)."""
    return digest_of("raclette/hybrid/complaint", chain_id, election)


@dataclass(frozen=True, slots=True)
class Daily:
    """Wrapped message of the inner engine of `day`, elected by snail block `election`.

    `payload` is the inner engine's encoding, which is what travels, and `inner` is its decoded form. Only that day's
    engine can decode it. On a node that is not running this engine, `inner` is None; the message is then unverified and
    only hints that the day exists.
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
        """Whether the envelope is unopened: `payload` was not decoded (HYB-38). This is not about the day's end."""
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
    """Like `Daily`, for an inner message that carries a log block, whose `header` and `block` it repeats.

    It is a separate class because `carries_block` decides by type. The body travels separately, so a received message's
    `block` is None until the node calls `with_block`.
    """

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

    def with_block(self, block: Block) -> DailyBlock:
        """Return a copy with the body attached to wrapper and inner message."""
        inner = self.inner.with_block(block) if carries_block(self.inner) else self.inner
        return replace(self, inner=inner, block=block)


@cache
def _class_for_kind(base: type, kind: str) -> type:
    """Return a subclass of `base` with this `kind`, so that statistics count, say, "prepare" instead of "daily"."""
    return type(base.__name__, (base,), {"kind": kind, "__slots__": ()})


def wrap(day: Day, payload: bytes, inner: Message) -> Daily | DailyBlock:
    """Wrap an inner message for the wire; `payload` is its inner encoding."""
    if carries_block(inner):
        carried = inner.header, inner.block
        return cast(
            DailyBlock, _class_for_kind(DailyBlock, inner.kind)(day.number, day.snail_hash, payload, inner, *carried)
        )
    return cast(Daily, _class_for_kind(Daily, inner.kind)(day.number, day.snail_hash, payload, inner))


@dataclass(frozen=True, slots=True)
class Signed:
    """HYB-21: a member's signed statement that it has seen the entry's block ordered."""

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
class Logged(ElectedDecided):
    """HYB-22: a block of the log with its proof: the signatures of at least a third of its committee's seats.

    `Decided` supplies the fields: `header`, `certificate` (the encoded proof), `proof` (its claims) and `block`.
    """

    kind: ClassVar[str] = "logged"


@dataclass(frozen=True, slots=True)
class Unproven:
    """HYB-26: request for the proof of the log block at height `number`."""

    kind: ClassVar[str] = "unproven"

    number: int

    def claims(self) -> tuple[Claim, ...]:
        """Return no signatures: a false request only costs a bounded answer."""
        return ()


@dataclass(frozen=True, slots=True)
class SnailBlock:
    """A new snail block, sent with its body since that is small.

    The body can record a signed entry, complaints and fruits. `proof` is not the proof of work: it lists the signatures
    in those records, which the codec extracts.
    """

    kind: ClassVar[str] = "snail-block"

    block: Block
    proof: tuple[Claim, ...]

    @property
    def refers_to(self) -> Block:
        """The part that names height and block."""
        return self.block

    def claims(self) -> tuple[Claim, ...]:
        """Return the signatures in the block's body; the block itself is authenticated by work."""
        return self.proof


@dataclass(frozen=True, slots=True)
class SnailQuestion:
    """Request for the snail blocks up to the hash `target`, or to the peer's head if that is empty.

    `locator` has hashes of the requester's branch, newest first, from which the peer finds where to begin.
    """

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
        """Return the signatures in the blocks' bodies."""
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
    """HYB-40: a *fruit*, an easier proof of work that can earn its miner a seat once a snail block includes it."""

    kind: ClassVar[str] = "fruit"

    fruit: Fruit

    def claims(self) -> tuple[Claim, ...]:
        """Return no signatures: a fruit is authenticated by work."""
        return ()
