"""The part of the engine exam that asks what a signature leaves out.

Whatever one node says reaches others through strangers, who may change it on the way. So nothing in it may mean
something else under the same signature: each byte is changed in turn, each stretch in which two statements of one
author differ is exchanged, and each item, however deep, is left out or taken from another message. If the author's own
claim stays the same, and all others hold, the message must say the same. Nothing here knows a message's fields.

Two things may differ. Of what a quorum has signed, any quorum is as good. And what is enclosed with a vote that others
give without it speaks for itself.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from raclette.engine.contract import Engine
from raclette.engine.message import Message, author_of, is_closed
from raclette.engine.relabelling import exchange, items_of
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, InvariantBroken
from raclette.primitives.signing import Claim

# Statements of each kind that are changed, and bytes of each: fields come early, what follows are often proofs.
SAMPLES = 2
BYTES_MAX = 250
# Messages of the same kind from which items are taken: of anybody, and of the same author.
DONORS = 3


class Said(NamedTuple):
    """A message on the wire, and all that is claimed in it: first the word of its author."""

    kind: str
    claims: tuple[Claim, ...]
    payload: bytes

    @property
    def author(self) -> bytes:
        """Whose word it is."""
        return self.claims[0].author

    @property
    def is_alone(self) -> bool:
        """Has nobody else signed anything in it?"""
        return len({claim.author for claim in self.claims}) == 1


def check_signatures(engine: Engine, messages: Sequence[Message], holds: Callable[[Claim], bool]) -> None:
    """`messages` are honest engines'. Raises InvariantBroken."""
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
    """Is it somebody's, and not a proof? Of a mined block only what it records is signed: work speaks for the rest."""
    if _difficulty(message) > 1 or is_closed(message):
        return False
    return author_of(message) is not None or len({claim.author for claim in message.claims()}) == 1


def _difficulty(message: Message) -> int:
    header = getattr(message, "header", None) or getattr(getattr(message, "block", None), "header", None)
    return 0 if header is None else int(header.difficulty)


def _samples(said: Sequence[Said]) -> list[Said]:
    """Some, and the one with most proofs."""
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
            f"engine exam: {said.kind}: a signature covers all that its author says, not only a part: "
            f"{said.payload.hex()} and {changed.hex()} have the same one"
        )


def _digests(claims: Sequence[Claim]) -> set[bytes]:
    return {claim.digest for claim in claims}


def _flipped(one: Said) -> Iterator[bytes]:
    """With each byte changed, also to a small number, and the first with every other value: they tell the kind. Where
    others have signed too, which takes longer to read, once is enough."""
    payload = one.payload
    for place, byte in enumerate(payload[:BYTES_MAX]):
        few = {byte ^ 1, byte ^ 0x80, 1, 2} if one.is_alone else {byte ^ 1}
        for value in range(256) if place < 2 else few:
            if value != byte:
                yield payload[:place] + bytes((value,)) + payload[place + 1 :]


def _mixed(one: Said, others: Sequence[Said]) -> Iterator[bytes]:
    """With one stretch of another statement of the same author."""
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
    """If it is a byte and then RLP: with each item in turn left out, or as it is at the same place of another message,
    whoever's; and another message with one item of this."""
    kind, whole = one.payload[:1], items_of(one.payload)
    own = [other for other in others if other.author == one.author]
    donors = [items_of(other.payload) for other in (*_some(others, DONORS), *_some(own, DONORS))]
    for _ in exchange(whole, donors):
        yield kind + rlp.encode(whole)
    for donor in donors:
        for place, item in enumerate(whole[: len(donor)]):
            yield kind + rlp.encode([*donor[:place], item, *donor[place + 1 :]])


__all__ = ["check_signatures"]
