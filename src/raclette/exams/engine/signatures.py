"""Engine exam (conformance test): a signature covers the whole message.

Untrusted peers relay messages and may alter them. The exam changes single bytes, swaps each range in which two messages
of one author differ, and removes or replaces each nested item. It needs no knowledge of message fields. A *claim* is
(author, digest, signature), with the digest computed from the decoded fields. If the author's claim is unchanged and
all claims verify, the message must be the same.

Two differences are allowed. Any quorum may replace another for the same statement. And if the author's signature is
also sent alone, as a vote of another kind, it need not cover the attached proofs, which are verified separately.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from raclette.engine.contract import Engine
from raclette.engine.message import Message, author_of, is_closed
from raclette.engine.message_mutation import exchange, items_of
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, InvariantBroken
from raclette.primitives.signing import Claim

# SAMPLES messages of each kind are mutated. Only their first BYTES_MAX bytes are changed singly: a message's own fields
# come first, and proofs usually follow.
SAMPLES = 2
BYTES_MAX = 250
# Replacement items come from this many messages of the same kind by any author, and as many by the same author.
DONORS = 3


class EncodedMessage(NamedTuple):
    """An encoded message and its claims, the author's first."""

    kind: str
    claims: tuple[Claim, ...]
    payload: bytes

    @property
    def author(self) -> bytes:
        """The id of the message's signer."""
        return self.claims[0].author

    @property
    def has_one_signer(self) -> bool:
        """Whether all claims are the author's."""
        return len({claim.author for claim in self.claims}) == 1


def check_signatures(engine: Engine, messages: Sequence[Message], verifies: Callable[[Claim], bool]) -> None:
    """Run the mutations on messages of honest engines. `verifies` verifies a claim. Raises InvariantBroken."""
    by_kind: dict[str, dict[bytes, EncodedMessage]] = {}
    for message in filter(_has_one_author, messages):
        payload = engine.encode(message)
        by_kind.setdefault(message.kind, {})[payload] = EncodedMessage(message.kind, message.claims(), payload)
    originals = [original for of_kind in by_kind.values() for original in of_kind.values()]
    for kind, by_payload in by_kind.items():
        # The digests that messages of other kinds sign without attaching other nodes' signatures.
        vote_digests = {
            original.claims[0].digest for original in originals if original.kind != kind and original.has_one_signer
        }
        of_kind = list(by_payload.values())
        for original in _samples(of_kind):
            for changed in [
                *_with_changed_byte(original),
                *_with_donor_range(original, of_kind),
                *_with_changed_item(original, of_kind),
            ]:
                _check_mutation(engine, original, changed, verifies, is_vote=original.claims[0].digest in vote_digests)


def _has_one_author(message: Message) -> bool:
    """Return whether a message has one author. Mined blocks are excluded: proof of work covers their unsigned parts."""
    # A closed message is an undecoded envelope for a nested engine that is not running.
    if _difficulty(message) > 1 or is_closed(message):
        return False
    return author_of(message) is not None or len({claim.author for claim in message.claims()}) == 1


def _difficulty(message: Message) -> int:
    header = getattr(message, "header", None) or getattr(getattr(message, "block", None), "header", None)
    return 0 if header is None else int(header.difficulty)


def _samples(messages: Sequence[EncodedMessage]) -> list[EncodedMessage]:
    """Return a few messages, plus the one with the most claims."""
    chosen = _evenly_spaced(messages, SAMPLES)
    most_signed = max(messages, key=lambda message: len(message.claims))
    return chosen if most_signed.has_one_signer or most_signed in chosen else [most_signed, *chosen]


def _evenly_spaced(messages: Sequence[EncodedMessage], count: int) -> list[EncodedMessage]:
    """Return at most `count` evenly spaced messages."""
    return list(messages[:: max(1, len(messages) // count)][:count])


def _check_mutation(
    engine: Engine, original: EncodedMessage, changed: bytes, verifies: Callable[[Claim], bool], *, is_vote: bool
) -> None:
    """Fail if `changed` decodes to another message than the original, with the same valid signature of its author."""
    try:
        message = engine.decode(changed)
        claims = () if is_closed(message) else message.claims()
        if claims[:1] != original.claims[:1] or not all(map(verifies, claims)):
            return
    except DecodeError:
        return
    # These are the two allowed differences: other attachments to a vote, or other signers of the same digests.
    if set(claims) != set(original.claims) and (is_vote or _digests(claims) == _digests(original.claims)):
        return
    if engine.encode(message) != original.payload:
        raise InvariantBroken(
            f"engine exam: requirement not met: {original.kind}: a signature covers the whole message: "
            f"{original.payload.hex()} and {changed.hex()} have the same signature"
        )


def _digests(claims: Sequence[Claim]) -> set[bytes]:
    return {claim.digest for claim in claims}


def _with_changed_byte(original: EncodedMessage) -> Iterator[bytes]:
    """Yield single-byte mutations, fewer for a message with several signers.

    The first two bytes may encode the message's type, so they get every value.
    """
    payload = original.payload
    for offset, byte in enumerate(payload[:BYTES_MAX]):
        replacements = {byte ^ 1, byte ^ 0x80, 1, 2} if original.has_one_signer else {byte ^ 1}
        for value in range(256) if offset < 2 else replacements:
            if value != byte:
                yield payload[:offset] + bytes((value,)) + payload[offset + 1 :]


def _with_donor_range(original: EncodedMessage, others: Sequence[EncodedMessage]) -> Iterator[bytes]:
    """Yield variants with one byte range taken from another message of the same author."""
    same_length = (
        other.payload
        for other in others
        if other.author == original.author and len(other.payload) == len(original.payload)
    )
    other = next((payload for payload in same_length if payload != original.payload), None)
    if other is None:
        return
    offset = 0
    while offset < len(other):
        start = offset
        while offset < len(other) and other[offset] != original.payload[offset]:
            offset += 1
        if offset > start:
            yield original.payload[:start] + other[start:offset] + original.payload[offset:]
        offset += 1


def _with_changed_item(original: EncodedMessage, others: Sequence[EncodedMessage]) -> Iterator[bytes]:
    """Yield variants of an RLP message with one item removed, or exchanged with another message's."""
    kind, items = original.payload[:1], items_of(original.payload)
    own = [other for other in others if other.author == original.author]
    donors = [items_of(other.payload) for other in (*_evenly_spaced(others, DONORS), *_evenly_spaced(own, DONORS))]
    # `exchange` empties or replaces one nested item in place for each iteration.
    for _ in exchange(items, donors):
        yield kind + rlp.encode(items)
    # The reverse: each donor with one top-level item of the original.
    for donor in donors:
        for index, item in enumerate(items[: len(donor)]):
            yield kind + rlp.encode([*donor[:index], item, *donor[index + 1 :]])


__all__ = ["check_signatures"]
