"""Lies for simulated Byzantine nodes, made without knowing the protocol: change one field and sign again.

Random corruption rarely gets past a signature check, and so tests little. `signed_mutants` instead encodes an honest
message, edits the bytes and renews the author's signatures. From a vote for (round 5, block A), it makes *mutants* such
as (6, A), (4, A) and (5, B). Those that do not decode, or would need another node's signature, are dropped.

- The `engine` implements the consensus protocol, but serves here only to encode and decode.
- A *payload* is an encoded message: one byte for its kind, then RLP. Fields in other encodings are not found.
- An *item* (typed `Any`) is decoded RLP: bytes or a list of items. Its meaning is guessed from its length.
- A *claim* is a signature in a message, with its author and digest.
- `IdealSignatures` is the simulator's signature scheme: `tag` signs for any node id, and `holds` verifies.

`items_of` and `exchange` are separate tools, with which the conformance tests build mutants of their own.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Engine
from raclette.engine.lightchain import LightChain, moved
from raclette.engine.message import Message, carries_block, is_closed
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, PeerFault
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.signing import Claim, IdealSignatures

# Longer strings are not treated as integers.
NUMBER_BYTES = 8
# Passes of `signed_as`. A new signature can invalidate another that covers it, and the last pass only verifies.
SIGNING_PASSES = 3
# Levels of nested RLP lists whose items are mutated.
DEPTH_MAX = 3
# Extreme values for integer fields: one larger than any committee, chain or list, and the largest that fits.
FAR = (10**9, (1 << 8 * NUMBER_BYTES) - 1)


def signed_mutants(
    engine: Engine,
    signatures: IdealSignatures,
    author: bytes,
    message: Message,
    hashes: Sequence[bytes],
    chain: LightChain | None = None,
    *,
    far: bool = False,
) -> list[Message]:
    """Return validly signed and distinct mutants of a message; none unless `author` has signed it.

    A field that holds one of the block `hashes` is replaced with another of them. `chain` supplies a proposed block's
    ancestors, so that a mutant can propose it on another parent. With `far`, integer fields also get the extreme values
    of `FAR`.
    """
    # A closed message is an undecoded envelope, addressed to a nested engine that is not running.
    if is_closed(message) or author not in [claim.author for claim in message.claims()]:
        return []
    mutants: list[Message] = []
    payload = engine.encode(message)
    # Each candidate is a payload, with the new block that it proposes, or None if only a field was changed.
    for changed, block in (
        *_other_blocks(payload, message, chain),
        *((mutated, None) for mutated in _mutated_payloads(payload, hashes, FAR if far else ())),
    ):
        mutant = signed_as(engine, signatures, author, changed)
        if mutant is None:
            continue
        if carries_block(mutant) and carries_block(message):
            # A proposal's payload has only the header, so attach the block. Drop a mutant whose header fits none.
            body = block if block is not None else message.block
            if body is None or body.header != mutant.header:
                continue
            mutant = mutant.with_block(body)
        if mutant != message and mutant not in mutants:
            mutants.append(mutant)
    return mutants


def signed_as(engine: Engine, signatures: IdealSignatures, author: bytes, payload: bytes) -> Message | None:
    """Decode the payload and renew `author`'s signatures; None if it is invalid or needs another signer."""
    try:
        for _ in range(SIGNING_PASSES):
            message = engine.decode(payload)
            invalid: list[Claim] = [claim for claim in message.claims() if not signatures.holds(claim)]
            if not invalid:
                return message
            if any(claim.author != author for claim in invalid):
                return None
            for claim in invalid:
                signature = signatures.tag(author, claim.digest)
                # The signature is swapped in the raw bytes, which keeps the RLP valid only at equal length.
                if len(signature) != len(claim.signature):
                    return None
                payload = payload.replace(claim.signature, signature)
    except DecodeError, PeerFault:
        pass
    return None


def _other_blocks(payload: bytes, message: Message, chain: LightChain | None) -> Iterator[tuple[bytes, Block]]:
    """Yield (payload, block) pairs in which the message proposes a different block."""
    # A difficulty other than 1 means proof of work, where a changed header would have to be mined again.
    if not carries_block(message) or message.block is None or message.header.difficulty != 1:
        return
    header, transactions = message.header, message.block.transactions
    for other in _other_headers(header, transactions, chain):
        # The header is replaced in the raw bytes, so another length would break the enclosing RLP prefixes.
        if len(other.encoded) == len(header.encoded):
            yield payload.replace(header.encoded, other.encoded), Block(other, transactions)


def _other_headers(header: Header, transactions: Sequence[bytes], chain: LightChain | None) -> Iterator[Header]:
    """Yield the header one second later, on its grandparent, and with a bit flipped in each field below."""
    yield replace(header, timestamp=header.timestamp + 1)
    parent = chain.header(header.parent_hash) if chain is not None else None
    grandparent = chain.header(parent.parent_hash) if chain is not None and parent is not None else None
    if grandparent is not None:
        yield moved(header, grandparent, transactions)  # also adjusts the number and the state root
    # Protocols keep their own data in these two fields.
    for extra in _corrupt_extras(header.extra_data):
        yield replace(header, extra_data=extra)
    yield replace(header, mix_hash=flipped(header.mix_hash))


def _corrupt_extras(extra: bytes) -> Iterator[bytes]:
    """Yield copies of `extra` with one bit flipped: one for each non-empty string of an RLP list, else just one."""
    try:
        items = rlp.decode(extra)
    except DecodeError:
        items = b""  # not RLP: treat it like any other value that is no list
    if not isinstance(items, list):
        yield from [flipped(extra)] if extra else []
        return
    for set_item, item in _nested_items(items, depth=1):
        if isinstance(item, bytes) and item:
            set_item(flipped(item))
            yield rlp.encode(items)
            set_item(item)


def flipped(data: bytes) -> bytes:
    """Return the bytes with the last bit flipped."""
    return data[:-1] + bytes((data[-1] ^ 1,))


def _mutated_payloads(payload: bytes, hashes: Sequence[bytes], extreme_numbers: Sequence[int]) -> Iterator[bytes]:
    """Yield the payload with another kind, number or block hash, or with a list emptied."""
    for kind in (payload[0] - 1, payload[0] + 1):
        if 0 <= kind < 256:
            yield bytes((kind,)) + payload[1:]
    try:
        items = rlp.decode(payload[1:])
    except DecodeError:
        return
    for set_item, item in _nested_items(items, DEPTH_MAX):
        for other in _replacements(item, hashes, extreme_numbers):
            before = set_item(other)
            yield payload[:1] + rlp.encode(items)
            set_item(before)


def _nested_items(items: Any, depth: int) -> Iterator[tuple[Callable[[Any], Any], Any]]:
    """Yield (setter, item) down to `depth` levels. The setter edits `items` in place and returns the old item."""
    if not isinstance(items, list) or not depth:
        return
    for index, item in enumerate(items):

        def set_item(other: Any, index: int = index) -> Any:
            before, items[index] = items[index], other
            return before

        yield set_item, item
        yield from _nested_items(item, depth - 1)


def _replacements(item: Any, hashes: Sequence[bytes], extreme_numbers: Sequence[int]) -> Iterator[Any]:
    """Yield other values for an RLP item: an empty list, an adjacent or extreme integer, or another hash."""
    if isinstance(item, list):
        if item:
            yield []
    elif len(item) <= NUMBER_BYTES:
        number = int.from_bytes(item, "big")
        yield rlp.int_to_bytes(number + 1)
        if number:
            yield rlp.int_to_bytes(number - 1)
        yield from map(rlp.int_to_bytes, extreme_numbers)
    elif len(item) == HASH_BYTES and item in hashes:
        # Only known block hashes are replaced, each by the first other one. Other values of this length stay.
        yield from [other for other in hashes if other != item][:1]


def items_of(payload: bytes) -> list[Any]:
    """Return the RLP list after the kind byte; empty if there is none."""
    try:
        items = rlp.decode(payload[1:])
    except DecodeError:
        return []
    return items if isinstance(items, list) else []


def exchange(items: list[Any], donors: Sequence[list[Any]]) -> Iterator[None]:
    """Mutate `items` in place, one nested item at a time, and yield while each mutation is in effect.

    An item is emptied, then replaced with the item at the same position in each of `donors`, the fields of other
    messages. For example, [a, b] with the donor [c, b] becomes [b"", b], [c, b] and [a, b""] in turn. The caller reads
    `items` at each yield; it is as before once the iterator is exhausted.
    """
    for index, item in enumerate(items):
        donated = [donor[index] for donor in donors if index < len(donor)]
        tried = [item]
        empty = type(item)()  # b"" or []
        for other in (empty, *donated):
            if other not in tried:
                tried.append(other)
                items[index] = other
                yield
        items[index] = item
        if isinstance(item, list):
            yield from exchange(item, [other for other in donated if isinstance(other, list)])


__all__ = ["exchange", "flipped", "items_of", "signed_as", "signed_mutants"]
