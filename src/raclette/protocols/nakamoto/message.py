"""Block announcement, the only message of the proof-of-work protocol."""

from dataclasses import dataclass, replace
from typing import ClassVar

from raclette.chain.block import Block
from raclette.chain.header import EXTRA_DATA_BYTES_MAX, Header
from raclette.engine.message import Message
from raclette.primitives.errors import DecodeError, Misuse
from raclette.primitives.signing import Claim

# A header without extra data takes at most 665 bytes (bloom, six hashes, integers of 32 bytes, prefixes).
ANNOUNCEMENT_BYTES_MAX = EXTRA_DATA_BYTES_MAX + 1024


@dataclass(frozen=True, slots=True)
class BlockAnnouncement:
    """A new block's header, authenticated by its work alone (NAK-29 in spec/nakamoto.md).

    The body travels separately; `block` is None until the node attaches it.
    """

    kind: ClassVar[str] = "block"

    header: Header
    block: Block | None = None

    def claims(self) -> tuple[Claim, ...]:
        """Return the signatures that the node must verify before delivery: none."""
        return ()

    def with_block(self, block: Block) -> BlockAnnouncement:
        """Return a copy with the body attached. Raises Misuse if it belongs to another header."""
        if block.hash != self.header.hash:
            raise Misuse("with_block got the wrong block; pass the block whose header this message contains")
        return replace(self, block=block)


def encode(message: Message) -> bytes:
    """Return the header's RLP. Raises Misuse for another protocol's message."""
    if not isinstance(message, BlockAnnouncement):
        raise Misuse(f"cannot encode the message: the protocol nakamoto has no message of kind {message.kind!r}")
    return message.header.encoded


def decode(payload: bytes) -> BlockAnnouncement:
    """Decode a header's RLP. Raises DecodeError."""
    if len(payload) > ANNOUNCEMENT_BYTES_MAX:
        raise DecodeError("announcement-size", f"{len(payload)} bytes, at most {ANNOUNCEMENT_BYTES_MAX}")
    return BlockAnnouncement(Header.decode(payload))
