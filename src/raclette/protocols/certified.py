"""Messages, header checks and the engine interface shared by protocols that finalise blocks with certificates.

A *certificate* holds a quorum's signatures on a block, or on a descendant together with the headers that link the two.
A `Claim` is one signature with its author and digest. Engines only extract claims; the node verifies them.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import ClassVar, Protocol, Self

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.message import Message
from raclette.primitives.errors import DecodeError, InvalidCertificate, InvalidHeader, NotYet
from raclette.primitives.rlp import Item, as_bytes
from raclette.primitives.signing import Claim
from raclette.primitives.units import SECOND
from raclette.protocols.wire import expect


@dataclass(frozen=True, slots=True)
class Decided:
    """Announcement of a final block. `certificate` is in the encoded form that the chain stores with the block.

    `proof` must be the claims of that same certificate, as `read_decided` ensures: the node verifies those, not the
    bytes. `block` is None until the node attaches the body, which travels separately. Each protocol subclasses this
    message and gives it a `kind`.
    """

    header: Header
    certificate: bytes
    proof: tuple[Claim, ...]
    block: Block | None = None
    # A message that carries a block counts as a proposal unless it says otherwise (`engine.message.proposes`).
    proposes: ClassVar[bool] = False

    def claims(self) -> tuple[Claim, ...]:
        """Return all signatures that the node must verify for the certificate to hold."""
        return self.proof

    def with_block(self, block: Block) -> Self:
        """Return a copy with the block body attached."""
        return replace(self, block=block)


class ElectedDecided(Decided):
    """A `Decided` whose signers are elected on the chain, so that decoding cannot tell whether they are a quorum."""

    __slots__ = ()

    def vouched(self, certificate_of: Callable[[bytes], bytes]) -> Self | None:
        """Return a copy for encoding, with the certificate that this node has stored; None if it has none."""
        certificate = certificate_of(self.header.hash)
        return replace(self, certificate=certificate, proof=()) if certificate else None


class Synced(Decided):
    """A header from sync and its verified certificate, in the form of a message. It is never sent.

    The node passes it to an engine's `shows_unknown_vote`, which looks for votes of this node that it has no record of.
    """

    kind: ClassVar[str] = "synced"


# Cached: a header arrives with the proposal and again with the decision. Headers are immutable, so sharing is safe.
read_header = lru_cache(maxsize=64)(Header.decode)


def read_decided(
    items: list[Item], finality_claims: Callable[[Header, bytes], tuple[Claim, ...]]
) -> tuple[Header, bytes, tuple[Claim, ...]]:
    """Decode a `Decided` message into header, certificate and claims. Raises DecodeError."""
    header_item, certificate_item = expect(items, 2)  # checks the number of items
    header, certificate = read_header(as_bytes(header_item)), as_bytes(certificate_item)
    try:
        return header, certificate, finality_claims(header, certificate)
    except InvalidCertificate as error:
        # Inside a message, a bad certificate is a malformed payload, for which `decode` promises DecodeError.
        raise DecodeError(error.reason, error.detail) from error


class Codec(Protocol):
    """Codec interface that `DecidingEngine` needs."""

    def encode(self, message: Message) -> bytes:
        """Encode a message without its block body."""

    def decode(self, payload: bytes) -> Message:
        """Decode a message. Raises DecodeError."""

    def finality_claims(self, header: Header, certificate: bytes) -> tuple[Claim, ...]:
        """Return the signatures to verify for `header` to be final. Raises InvalidCertificate."""


class DecidingEngine:
    """Stateless part of the engine interface, for protocols that finalise blocks one after another."""

    # Tells the node that a received block is proven by its certificate, not by its header alone.
    needs_certificate = True

    def __init__(self, codec: Codec) -> None:
        self._codec = codec

    def encode(self, message: Message) -> bytes:
        """Encode a message without its block body."""
        return self._codec.encode(message)

    def decode(self, payload: bytes) -> Message:
        """Decode a message. Raises DecodeError."""
        return self._codec.decode(payload)

    def check_certificate(self, header: Header, certificate: bytes) -> tuple[Claim, ...]:
        """Return the quorum's signatures over `header` or a descendant, still unverified. Raises InvalidCertificate."""
        return self._codec.finality_claims(header, certificate)

    def weight(self, header: Header) -> int:
        """Return the block's weight in fork choice (not a voting weight): 1, since final blocks do not fork."""
        return 1

    def reward(self, number: int) -> int:
        """Return 0: these protocols issue no coins."""
        return 0


def last_descendant(header: Header, descendants: Sequence[Header], limit: int) -> Header:
    """Return the last of a certificate's `descendants`, or `header` if there are none.

    The result is the header that the quorum must have signed. Its hash covers its ancestors, so their finality follows.
    Raises InvalidCertificate if there are more than `limit`, or if they do not form a chain on top of `header`.
    """
    if len(descendants) > limit:
        raise InvalidCertificate("certificate-chain", f"more than {limit} headers")
    top = header
    for child in descendants:
        if child.parent_hash != top.hash or child.number != top.number + 1:
            raise InvalidCertificate("certificate-chain", f"header {child.number} does not follow {top.number}")
        top = child
    return top


def check_follows(header: Header, parent: Header) -> None:
    """Check number, parent hash, non-decreasing timestamp and difficulty 1. Raises InvalidHeader."""
    if header.parent_hash != parent.hash or header.number != parent.number + 1:
        raise InvalidHeader("header-parent", f"block {header.number} does not follow {parent.number}")
    # Timestamps are whole seconds, so consecutive blocks may share one.
    if header.timestamp < parent.timestamp:
        raise InvalidHeader("header-time", f"{header.timestamp} before its parent's {parent.timestamp}")
    if header.difficulty != 1:
        raise InvalidHeader("header-seal", "a block that a quorum decides carries no proof of work")


def check_clock(header: Header, parent: Header, now: int, drift_s: int) -> None:
    """Raise NotYet for a block more than `drift_s` seconds ahead of `now` (ns). Call after all other checks.

    `NotYet` means that the block may become valid later, so nobody is blamed; raised first, it would hide a real fault.

    A block that repeats its parent's timestamp is never early, which is safe since it moves time no further. This lets
    a chain continue after its validators' clocks ran ahead and were corrected: its timestamps stand still until real
    time catches up. They cannot go back instead, since ledgers rely on time never decreasing, and a larger `drift_s`
    would let Byzantine leaders date blocks further ahead.
    """
    latest = now // SECOND + drift_s
    if header.timestamp > latest and header.timestamp != parent.timestamp:
        raise NotYet("header-time", f"{header.timestamp} ahead of the clock: at most {latest}")
