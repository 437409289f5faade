"""Tests that the hunt finds quorums in a message itself, without relying on the kit's engines."""

from dataclasses import dataclass
from typing import ClassVar

from raclette.protocols.hotstuff.messages import Vote
from raclette.protocols.kit import Quorum
from raclette.protocols.kit.lab.invariants import shown_quorums


@dataclass(frozen=True)
class Carrier:
    """A message with quorums where no engine would look for them."""

    kind: ClassVar[str] = "carrier"
    held: object


def test_hunt_finds_quorums_wherever_a_message_holds_them() -> None:
    first, second = Quorum(Vote(1, bytes(32), 0), ()), Quorum(Vote(2, bytes(32), 1), ())
    assert list(shown_quorums(Carrier({"a": [first], "b": Carrier((b"x", second))}))) == [first, second]
    assert list(shown_quorums(Carrier(b"none"))) == []
