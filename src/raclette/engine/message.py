"""Interfaces of consensus messages, and functions that inspect a message of any protocol.

The functions read optional attributes, so that the node and the tools need not know a protocol's classes. A `Claim` is
a signature to verify: author, digest and signature. An *outer* engine runs an *inner* one (`nesting`), for example for
one *term*, the period of one validator set. It wraps the inner engine's messages in envelopes, as `inner`.
"""

from collections.abc import Callable
from typing import Any, ClassVar, NamedTuple, Protocol, TypeGuard, runtime_checkable

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.primitives.hashing import ZERO_HASH
from raclette.primitives.signing import Claim

# The kinds for which `counts_as_vote` and `only_decides_block` are true unless a message declares otherwise.
VOTE_KINDS = frozenset({"vote", "prepare", "commit", "dummy", "finalize"})
DECIDING_KINDS = frozenset({"pre-prepare", "prepare", "commit", "committed"})


class Message(Protocol):
    """An immutable consensus message. `kind` names it in statistics, logs and diagrams ("pre-prepare").

    A message with a single author also has a `sender`, and its first claim is that node's (`author_of`). A
    message may set `counts_as_vote`, `is_deciding_vote`, `only_decides_block` and `proposes` as `ClassVar[bool]`, to
    override the functions of those names below. `place_of` names the attributes that give its view, height and block.
    """

    kind: ClassVar[str]

    def claims(self) -> tuple[Claim, ...]:
        """Return all signatures that must be valid for the message to be accepted."""


@runtime_checkable
class CarriesBlock(Message, Protocol):
    """A message with a whole block. `Engine.encode` omits the body; nodes send short ids and reassemble it."""

    @property
    def header(self) -> Header:
        """The block's header: always on the wire."""

    @property
    def block(self) -> Block | None:
        """The block, or None while the body is still missing."""

    def with_block(self, block: Block) -> Message:
        """Return the message with its block, whose header equals `header`."""


# Cache by class: isinstance with a protocol takes ten microseconds.
_CARRIES_BLOCK: dict[type, bool] = {}


def carries_block(message: Message) -> TypeGuard[CarriesBlock]:
    """Return whether the message carries a block."""
    carries = _CARRIES_BLOCK.get(type(message))
    if carries is None:
        carries = _CARRIES_BLOCK[type(message)] = isinstance(message, CarriesBlock)
    return carries


def author_of(message: Message) -> bytes | None:
    """Return the node that authored the message; None for certificates and unsigned messages."""
    if getattr(message, "sender", None) is None:
        return None
    claims = message.claims()
    return claims[0].author if claims else None


def counts_as_vote(message: Message) -> bool:
    """Return whether sending the message counts as a vote in health checks and metrics."""
    return getattr(message, "counts_as_vote", message.kind in VOTE_KINDS)


def is_deciding_vote(message: Message) -> bool:
    """Return whether the message is a vote that finality needs; by default, each vote without a block.

    A validator that sends none counts as abstaining. So a vote that only prepares a later one declares False.
    """
    return getattr(message, "is_deciding_vote", counts_as_vote(message) and not carries_block(message))


def only_decides_block(message: Message) -> bool:
    """Return whether the message is useless once its block is decided, so that a node far behind may skip it."""
    return getattr(message, "only_decides_block", message.kind in DECIDING_KINDS)


def proposes(message: Message) -> bool:
    """Return whether the message proposes a block; by default, whether it carries one."""
    return getattr(message, "proposes", carries_block(message))


def is_closed(message: Message) -> bool:
    """Return whether the message is for an inner engine that was not running when it was decoded.

    Such a message stays opaque: it has no claims and no effect, and encodes to the bytes that were received.
    """
    return bool(getattr(message, "closed", False))


def with_stored_certificate(message: Message, certificate_of: Callable[[bytes], bytes]) -> Message | None:
    """Return the message as a node may relay it; None if it may not. `certificate_of(block_hash)` reads the chain.

    If only the engine can tell whether an attached certificate is valid, a peer may have attached a false one to a true
    block. Such a message has the method `vouched`, which puts the certificate that the engine has stored in its place.
    """
    vouched = getattr(message, "vouched", None)
    return message if vouched is None else vouched(certificate_of)


def block_of(message: Message) -> bytes:
    """Return the block hash that a message, or the message wrapped in it, refers to; empty if none."""
    message = getattr(message, "inner", None) or message
    header = getattr(message, "header", None)
    block_hash: bytes = header.hash if header is not None else getattr(message, "block_hash", b"")
    return block_hash


class Place(NamedTuple):
    """The view, height and block hash that a message names; None for each that it does not."""

    view: int | None
    height: int | None
    block: bytes | None


def place_of(message: Message) -> Place:
    """Return the view, height and block that the message is about.

    The view is the attribute `view`, `round` or `iteration`. Height and block come from `header` if there is one, else
    from `height` or `number`, and `block_hash`. A hash of zeros names no block. Attributes that the message lacks are
    looked up on its `refers_to`, if it has one.
    """
    sources = (message, getattr(message, "refers_to", None))

    def lookup(kind: type, *names: str) -> Any:
        """Return the first of the named attributes whose value has the type `kind`, or None."""
        values = (getattr(source, name, None) for source in sources for name in names)
        return next((value for value in values if isinstance(value, kind)), None)

    view, header = lookup(int, "view", "round", "iteration"), lookup(Header, "header")
    if header is not None:
        return Place(view, header.number, header.hash)
    block = lookup(bytes, "block_hash")
    return Place(view, lookup(int, "height", "number"), block if block and block != ZERO_HASH else None)


def unwrapped(message: Message) -> tuple[Message, int]:
    """Return the message in an outer engine's envelope and the envelope's `term_number`; else the message and 0."""
    term = getattr(message, "term_number", None)
    inner = getattr(message, "inner", None) if term is not None else None
    return inner or message, term or 0
