"""Engine exam: a signature covers the whole message.

Untrusted peers relay messages and may alter them. The exam changes each byte, swaps each range in which two messages of
one author differ, and removes or replaces each nested item. If the author's claim is unchanged and all claims verify,
the message must be the same. The exam needs no knowledge of message fields.

Two differences are allowed: any quorum may replace another for the same statement, and an attachment to a vote that is
also sent alone is verified separately.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from raclette.engine.contract import Engine
from raclette.engine.message import Message, author_of, is_closed
from raclette.engine.message_mutation import exchange, items_of
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, InvariantBroken
from raclette.primitives.signing import Claim

# Messages mutated per kind, and leading bytes of each: fields come first, and proofs usually follow.
SAMPLES = 2
BYTES_MAX = 250
# Messages of the same kind that donate items, by any author and by the same author.
DONORS = 3


class Said(NamedTuple):
    """An encoded message and its claims, the author's first."""

    kind: str
    claims: tuple[Claim, ...]
    payload: bytes

    @property
    def author(self) -> bytes:
        """The id of the message's signer."""
        return self.claims[0].author

    @property
    def is_alone(self) -> bool:
        """Whether all claims are the author's."""
        return len({claim.author for claim in self.claims}) == 1


def check_signatures(engine: Engine, messages: Sequence[Message], holds: Callable[[Claim], bool]) -> None:
    """Run the mutations on messages of honest engines. Raises InvariantBroken."""
    by_kind: dict[str, dict[bytes, Said]] = {}
    for message in filter(_is_word, messages):
        payload = engine.encode(message)
        by_kind.setdefault(message.kind, {})[payload] = Said(message.kind, message.claims(), payload)
    words = [one for said in by_kind.values() for one in said.values()]
    for kind, known in by_kind.items():
        votes = {one.claims[0].digest for one in words if one.kind != kind and one.is_alone}
        said = list(known.values())
        for one in _samples(said):
            for changed in [*_flipped(one), *_mixed(one, said), *_reformed(one, said)]:
                _check(engine, one, changed, holds, is_vote=one.claims[0].digest in votes)


def _is_word(message: Message) -> bool:
    """Return whether a message has one author. Mined blocks are excluded: proof of work covers their unsigned parts."""
    if _difficulty(message) > 1 or is_closed(message):
        return False
    return author_of(message) is not None or len({claim.author for claim in message.claims()}) == 1


def _difficulty(message: Message) -> int:
    header = getattr(message, "header", None) or getattr(getattr(message, "block", None), "header", None)
    return 0 if header is None else int(header.difficulty)


def _samples(said: Sequence[Said]) -> list[Said]:
    """Return a few messages, plus the one with the most claims."""
    chosen = _some(said, SAMPLES)
    richest = max(said, key=lambda one: len(one.claims))
    return chosen if richest.is_alone or richest in chosen else [richest, *chosen]


def _some(said: Sequence[Said], count: int) -> list[Said]:
    return list(said[:: max(1, len(said) // count)][:count])


def _check(engine: Engine, said: Said, changed: bytes, holds: Callable[[Claim], bool], *, is_vote: bool) -> None:
    try:
        message = engine.decode(changed)
        claims = () if is_closed(message) else message.claims()
        if claims[:1] != said.claims[:1] or not all(map(holds, claims)):
            return
    except DecodeError:
        return
    if set(claims) != set(said.claims) and (is_vote or _digests(claims) == _digests(said.claims)):
        return
    if engine.encode(message) != said.payload:
        raise InvariantBroken(
            f"engine exam: {said.kind}: a signature covers the whole message: "
            f"{said.payload.hex()} and {changed.hex()} have the same one"
        )


def _digests(claims: Sequence[Claim]) -> set[bytes]:
    return {claim.digest for claim in claims}


def _flipped(one: Said) -> Iterator[bytes]:
    """Yield single-byte mutations: all values for the two type bytes, fewer for messages with several signers."""
    payload = one.payload
    for place, byte in enumerate(payload[:BYTES_MAX]):
        few = {byte ^ 1, byte ^ 0x80, 1, 2} if one.is_alone else {byte ^ 1}
        for value in range(256) if place < 2 else few:
            if value != byte:
                yield payload[:place] + bytes((value,)) + payload[place + 1 :]


def _mixed(one: Said, others: Sequence[Said]) -> Iterator[bytes]:
    """Yield variants with one byte range taken from another message of the same author."""
    alike = (other.payload for other in others if other.author == one.author and len(other.payload) == len(one.payload))
    other = next((payload for payload in alike if payload != one.payload), None)
    if other is None:
        return
    place = 0
    while place < len(other):
        start = place
        while place < len(other) and other[place] != one.payload[place]:
            place += 1
        if place > start:
            yield one.payload[:start] + other[start:place] + one.payload[place:]
        place += 1


def _reformed(one: Said, others: Sequence[Said]) -> Iterator[bytes]:
    """Yield variants of an RLP message with one item removed, or exchanged with another message's."""
    kind, whole = one.payload[:1], items_of(one.payload)
    own = [other for other in others if other.author == one.author]
    donors = [items_of(other.payload) for other in (*_some(others, DONORS), *_some(own, DONORS))]
    for _ in exchange(whole, donors):
        yield kind + rlp.encode(whole)
    for donor in donors:
        for place, item in enumerate(whole[: len(donor)]):
            yield kind + rlp.encode([*donor[:place], item, *donor[place + 1 :]])


__all__ = ["check_signatures"]
