"""Interface of a forger: the adapter through which liars decode, alter and sign one protocol's messages.

Random bytes are rejected at the gate; bugs behind it need messages that are well-formed, validly signed and slightly
wrong. A forger signs only with its own key.
"""

from collections.abc import Sequence
from typing import Any, NamedTuple, Protocol

from raclette.engine.message import Message
from raclette.node.host import Delivered, Transmit
from raclette.primitives.randomness import Random


class Round(NamedTuple):
    """The position of a message in the protocol, which is the same for all its copies."""

    kind: str
    view: int
    height: int


class Forged(NamedTuple):
    """A fabricated frame; `refused` if honest gates reject it."""

    what: str
    frame: bytes
    kind: str
    refused: bool


class Forger(Protocol):
    """The adapter of one protocol, for one lying node."""

    # Kinds of messages that are votes, in the order in which the protocol casts them.
    votes: tuple[str, ...]

    def open(self, frame: bytes) -> Message | None:
        """Return the consensus message in a frame of the liar's node, or None."""

    def wrap(self, peers: Sequence[bytes], message: Message) -> Transmit:
        """Encode a message as a frame to `peers`."""

    def round_of(self, message: Message) -> Round:
        """Return the message's round."""

    def hear(self, event: Delivered) -> None:
        """Remember parts of a received message for later lies."""

    def mutate(self, message: Message, random: Random) -> Message | None:
        """Return the message with one field slightly changed, signed; None if no field can change."""

    def rival(self, message: Message, book: dict[bytes, Any], random: Random) -> Message | None:
        """Return a signed conflicting message, or None. The accomplices' `book` maps block hashes to rivals."""

    def twist(self, message: Message, random: Random) -> Message | None:
        """Return a valid variant of the liar's message with adversarially chosen proofs, or None."""

    def forge(self, random: Random, *, refused: bool) -> Forged | None:
        """Fabricate a frame that gates reject (`refused`) or accept; None if material is lacking."""

    def junk(self, random: Random) -> Message:
        """Return a valid but useless message, with far views and heights or unknown blocks."""
