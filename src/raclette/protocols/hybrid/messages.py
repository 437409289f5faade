"""Hybrid message types. Each is immutable, and its `claims` are the signatures that the node verifies on receipt.

The proof-of-work *snail chain* elects a committee for each *day* (term of office); an *election* is the hash of the
electing snail block. The committee orders the blocks of the *log* with an *inner* BFT engine, and its members sign an
*entry* for each. A *fruit* is an easier proof of work that competes for a seat. HYB-n are rules of spec/hybrid.md.

Committee members exchange `Daily` (inner engine messages) and `Signed`, followers of the log `Logged`, and miners
`SnailBlock`, `Complaint`, `FreshFruit` and the snail chain's sync messages. `term_number`, `sender`, `closed` and
`refers_to` serve code that inspects the messages of any protocol.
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
    fields = (entry.day, entry.election, entry.number, entry.block_hash, int(entry.ends))
    return digest_of("raclette/hybrid/entry", chain_id, *fields)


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
    """A `Daily` message that carries a log block. `block` is None until the node has attached the body."""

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
def _class_for_kind(base: type, kind: str) -> type:
    """Return a subclass per inner kind, so that statistics count messages by that kind."""
    return type(base.__name__, (base,), {"kind": kind, "__slots__": ()})


def wrap(day: Day, payload: bytes, inner: Message) -> "Daily | DailyBlock":
    """Wrap an inner message for the wire; `payload` is its inner encoding."""
    wrapped: Daily | DailyBlock
    if carries_block(inner):
        carried = inner.header, inner.block
        wrapped = _class_for_kind(DailyBlock, inner.kind)(day.number, day.snail_hash, payload, inner, *carried)
    else:
        wrapped = _class_for_kind(Daily, inner.kind)(day.number, day.snail_hash, payload, inner)
    return wrapped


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
class Logged(Decided):
    """HYB-22: a block of the log with its proof: the signatures of at least a third of its committee's seats.

    `Decided` supplies the fields: the header, the encoded proof, its signatures to verify, and the optional body.
    """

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
    """A new snail block, sent with its body since that is small. `proof` lists the signatures in the body."""

    kind: ClassVar[str] = "snail-block"

    block: "Block"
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
    """HYB-40: a fruit that waits to be taken into a snail block."""

    kind: ClassVar[str] = "fruit"

    fruit: Fruit

    def claims(self) -> tuple[Claim, ...]:
        """Return no signatures: a fruit is authenticated by work."""
        return ()
