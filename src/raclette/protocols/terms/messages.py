"""The messages of the outer engine, and the envelope of an instance's messages (TERM-6).

A *term* is the period of one validator set, and its last block is the *border*. The *outer engine* (engine.py) runs one
*instance* of the BFT protocol per term. On the wire, an envelope has a *label* that names its term. The node verifies
the signatures in `claims()` before an engine sees a message. TERM-n are rules of spec/terms.md.

The class `Border` holds a border's header and certificate, and the record that names the next term's validators.
"""

from dataclasses import dataclass, replace
from functools import cache
from typing import ClassVar, cast

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.message import Message, carries_block, counts_as_vote, only_decides_block
from raclette.primitives.signing import Claim
from raclette.protocols.terms.history import Term
from raclette.protocols.terms.record import Border

# The first byte of each of the outer engine's messages. The protocols' own messages begin with lower bytes, so those of
# term 0 can travel bare (except by TERM-8). Approvals are validators' signatures on the next term's record.
ENVELOPE, APPROVALS, HANDOVER = b"\xf0", b"\xf1", b"\xf2"
# TERM-18: the prefix of validators' heartbeats (presence.py). No real envelope begins so, since a label starts with the
# byte 1.
SIGNS_OF_LIFE = ENVELOPE + b"\x00"


@dataclass(frozen=True, slots=True)
class Enveloped:
    """A message of the instance of a term after term 0. Create it with `envelop`, which gives it the inner `kind`."""

    kind: ClassVar[str] = "enveloped"

    term: Term
    inner: Message

    @property
    def term_number(self) -> int:
        """The number of its term."""
        return self.term.number

    @property
    def sender(self) -> object:
        """The inner message's sender, if any."""
        return getattr(self.inner, "sender", None)

    def claims(self) -> tuple[Claim, ...]:
        """Return the inner message's signatures."""
        return self.inner.claims()


@dataclass(frozen=True, slots=True)
class EnvelopedBlock(Enveloped):
    """An envelope whose `header` and `block` mirror the inner message's. `block` is None until the body is attached."""

    header: Header
    block: Block | None

    def with_block(self, block: Block) -> EnvelopedBlock:
        """Return a copy with the body attached to envelope and inner message."""
        # The test only narrows the type: `envelop` uses this class only for messages that carry a block.
        inner = self.inner.with_block(block) if carries_block(self.inner) else self.inner
        return replace(self, inner=inner, block=block)


@cache
def _subclass(base: type, kind: str, is_vote: bool, decides: bool) -> type:
    """Return a subclass with an inner message's kind and traits; cached, so that like messages share one class.

    The node reads these class attributes, and so treats the envelope like its content: it counts votes for health
    checks, and while far behind it may skip messages that are useless once their block is decided (`decides`).
    """
    traits = {"kind": kind, "counts_as_vote": is_vote, "only_decides_block": decides}
    return type(base.__name__, (base,), {**traits, "__slots__": ()})


def envelop(term: Term, inner: Message) -> Message:
    """Return the message as the node sees it: unchanged in term 0, else in an envelope."""
    if not term.number:
        return inner
    traits = inner.kind, counts_as_vote(inner), only_decides_block(inner)
    if carries_block(inner):
        return cast(Message, _subclass(EnvelopedBlock, *traits)(term, inner, inner.header, inner.block))
    return cast(Message, _subclass(Enveloped, *traits)(term, inner))


@dataclass(frozen=True, slots=True)
class Closed:
    """TERM-7: a message that was left undecoded, usually since it names another `term`.

    "Closed" means unopened; the term need not have ended. No instance sees the message, so it needs no verifying.
    `term` is a number, unlike `Enveloped.term`, and only a hint that the peer is ahead or behind.
    """

    kind: ClassVar[str] = "other-term"
    # Lets other modules recognise an undecoded message without importing this class (`is_closed`).
    closed: ClassVar[bool] = True

    payload: bytes
    term: int

    def claims(self) -> tuple[Claim, ...]:
        """Return no signatures."""
        return ()


@dataclass(frozen=True, slots=True)
class Handover:
    """TERM-26: the border after which the sender has just started a term, with the signatures of its certificate."""

    kind: ClassVar[str] = "handover"

    border: Border
    proof: tuple[Claim, ...]

    def claims(self) -> tuple[Claim, ...]:
        """Return the signatures of the certificate."""
        return self.proof


@dataclass(frozen=True, slots=True)
class Reset:
    """TERM-41: the operator's order to follow an uncertified border. It has no encoding, so no peer sends it.

    Unlike a `Handover`, it proves nothing: it replaces a quorum that is lost for good, and so cannot sign.
    """

    kind: ClassVar[str] = "reset"

    border: Border

    def claims(self) -> tuple[Claim, ...]:
        """Return no signatures."""
        return ()
