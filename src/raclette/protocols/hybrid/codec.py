"""Wire encoding of hybrid messages: one kind byte, then fixed-shape RLP, with one encoding per message.

Hybrid consensus has two chains. The slow proof-of-work *snail chain* elects a committee for each *day* (term of
office), which orders the blocks of the *log*, the chain of transactions, with an *inner* BFT engine such as PBFT.
An *election* is the hash of the electing snail block. The kinds of message are:

- DAILY: an inner engine's message, wrapped with its day and election.
- SIGNED: one member's signature on an *entry*, the statement that a block has its place in the log.
- LOGGED: a log block with its *proof* (or certificate): an entry signed by at least a third of the seats (votes).
- UNPROVEN: a request for the proof of a log block.
- SNAIL_BLOCK: a new snail block. SNAIL_QUESTION asks for missing ones, and SNAIL_BLOCKS answers with a page of them.
- COMPLAINT: a member's report that its committee has stalled.
- FRUIT: an easier proof of work, which snail blocks include and which can earn its miner a seat.

Decoding verifies no signatures: it lists them as `Claim`s (author, digest, signature) for the node to verify.
`expect(items, n)` requires n items, `as_bytes(item, n)` n bytes, and `u64` a 64-bit integer; all raise DecodeError.
HYB-n are rules of spec/hybrid.md.
"""

from collections.abc import Callable
from typing import NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Engine
from raclette.engine.message import Message, carries_block
from raclette.primitives.errors import DecodeError, InvalidCertificate, Misuse
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.rlp import Item, as_bytes, as_list, bytes_to_int, int_to_bytes
from raclette.primitives.signing import NODE_ID_BYTES, SIGNATURE_BYTES, Claim
from raclette.protocols.certified import read_decided
from raclette.protocols.committee import VALIDATORS_MAX
from raclette.protocols.hybrid.committee_schedule import Day
from raclette.protocols.hybrid.fruits import FRUIT_BYTES_MAX, FRUITS_MAX, Fruit
from raclette.protocols.hybrid.messages import (
    Complaint,
    Daily,
    DailyBlock,
    FreshFruit,
    Logged,
    Signed,
    SnailBlock,
    SnailBlocks,
    SnailQuestion,
    Unproven,
    complaint_digest,
    entry_digest,
    wrap,
)
from raclette.protocols.hybrid.records import (
    COMPLAINTS_MAX,
    claims_of,
    decode_entry,
    decode_proof,
    decode_records,
    encode_entry,
)
from raclette.protocols.hybrid.snail import ANSWER_BLOCKS_MAX, ANSWER_BYTES_MAX
from raclette.protocols.wire import expect, frame, read, u64

(DAILY, SIGNED, LOGGED, UNPROVEN, SNAIL_BLOCK, SNAIL_QUESTION, SNAIL_BLOCKS, COMPLAINT, FRUIT) = range(1, 10)
# The limits below add a few bytes to each item and list for RLP prefixes and small fields.
HEADER_BYTES_MAX = 1_024
# Largest single signed statement: its content, author and signature.
STATEMENT_BYTES_MAX = 256
PROOF_BYTES_MAX = VALIDATORS_MAX * (NODE_ID_BYTES + SIGNATURE_BYTES + 8) + 128
# A snail block's body has no transactions, but *records*: at most one proof of a log block, complaints and fruits.
SNAIL_BLOCK_BYTES_MAX = (
    HEADER_BYTES_MAX + PROOF_BYTES_MAX + COMPLAINTS_MAX * STATEMENT_BYTES_MAX + FRUITS_MAX * (FRUIT_BYTES_MAX + 8)
)
# Most hashes in a locator, which samples the requester's branch. Their distances double, so this covers any chain.
LOCATOR_MAX = 64
# The largest message of an inner engine: PBFT's NEW-VIEW with a certificate from each of 128 replicas.
DAILY_BYTES_MAX = 4 * 1024 * 1024


class Running(NamedTuple):
    """The inner engine that runs here, and its day."""

    day: Day
    engine: Engine


class Codec:
    """Hybrid codec for one chain. Thread-safe."""

    def __init__(self, chain_id: int, seats: int, inner: Callable[[], Running | None]) -> None:
        """Create the codec. `seats`, the size of the largest committee, bounds the signers of a proof.

        `inner()` returns the engine that this node runs at the moment, or None. Only that engine can decode its day's
        messages, which takes the committee. So the same DAILY bytes may decode differently at different times.
        """
        self._chain_id = chain_id
        self._seats = seats
        self._inner = inner
        # Kind -> (largest payload in bytes, decoder) (HYB-50).
        self._kinds: dict[int, tuple[int, Callable[[list[Item]], Message]]] = {
            DAILY: (DAILY_BYTES_MAX, self._daily),
            SIGNED: (STATEMENT_BYTES_MAX, self._signed),
            LOGGED: (HEADER_BYTES_MAX + PROOF_BYTES_MAX, self._logged),
            UNPROVEN: (STATEMENT_BYTES_MAX, self._unproven),
            SNAIL_BLOCK: (SNAIL_BLOCK_BYTES_MAX, self._snail_block),
            SNAIL_QUESTION: (LOCATOR_MAX * (HASH_BYTES + 1) + 64, self._snail_question),
            SNAIL_BLOCKS: (ANSWER_BYTES_MAX + SNAIL_BLOCK_BYTES_MAX, self._snail_blocks),
            COMPLAINT: (STATEMENT_BYTES_MAX, self._complaint),
            FRUIT: (FRUIT_BYTES_MAX + 16, self._fruit),
        }

    # --- to bytes -------------------------------------------------------------------------------------------------

    def encode(self, message: Message) -> bytes:
        """Encode a message; a log block's body travels separately. Raises Misuse for another protocol's message."""
        match message:
            case Daily() | DailyBlock():
                return frame(DAILY, [int_to_bytes(message.day), message.election, message.payload])
            case Signed(entry, claim):
                return frame(SIGNED, [*encode_entry(entry), claim.author, claim.signature])
            case Logged(header, certificate):
                return frame(LOGGED, [header.encoded, certificate])
            case Unproven(number):
                return frame(UNPROVEN, [int_to_bytes(number)])
            case SnailBlock(block):
                return frame(SNAIL_BLOCK, [block.encoded])
            case SnailQuestion(locator, target):
                return frame(SNAIL_QUESTION, [list(locator), target])
            case SnailBlocks(blocks, more):
                return frame(SNAIL_BLOCKS, [[block.encoded for block in blocks], int_to_bytes(int(more))])
            case Complaint(election, claim):
                return frame(COMPLAINT, [election, claim.author, claim.signature])
            case FreshFruit(fruit):
                return frame(FRUIT, [fruit.encode()])
        raise Misuse(f"cannot encode the message: the protocol hybrid has no message of kind {message.kind!r}")

    # --- from bytes -----------------------------------------------------------------------------------------------

    def decode(self, payload: bytes) -> Message:
        """Decode a message. Raises DecodeError."""
        # `read` checks the size limit of the kind, and passes the RLP items to its decoder.
        return read("hybrid", self._kinds, payload)

    def _daily(self, items: list[Item]) -> Message:
        day_item, election_item, payload_item = expect(items, 3)
        day, election, payload = u64(day_item), as_bytes(election_item, HASH_BYTES), as_bytes(payload_item)
        running = self._inner()
        if running is None or (running.day.number, running.day.snail_hash) != (day, election):  # HYB-38
            # That day does not run here. The message stays undecoded and unverified: a mere hint that the day exists.
            return Daily(day, election, payload, inner=None)
        inner = running.engine.decode(payload)
        if carries_block(inner) and inner.header.number < 1:
            raise DecodeError("daily-block", "block 0 cannot be proposed")
        # `wrap` returns a `DailyBlock` if the inner message carries a block, else a `Daily`.
        return wrap(running.day, payload, inner)

    def _signed(self, items: list[Item]) -> Signed:
        # An entry has five items: day, election, block number, block hash, and whether the block ends the day.
        *entry_items, signer, signature = expect(items, 7)
        entry = decode_entry(entry_items)
        digest = entry_digest(self._chain_id, entry)
        return Signed(entry, _claim(signer, digest, signature))

    def _logged(self, items: list[Item]) -> Logged:
        # `read_decided` returns the header, the encoded proof, and the result of `finality_claims` for the two.
        return Logged(*read_decided(items, self.finality_claims))

    def finality_claims(self, header: Header, certificate: bytes) -> tuple[Claim, ...]:
        """Return the members' signatures over this block (HYB-22). Raises InvalidCertificate.

        The hybrid engine checks later that the signers hold enough seats, since that needs the snail chain.
        """
        if len(certificate) > PROOF_BYTES_MAX:
            raise InvalidCertificate("certificate-size", f"{len(certificate)} bytes, at most {PROOF_BYTES_MAX}")
        try:
            proof = decode_proof(certificate)
        except DecodeError as error:
            raise InvalidCertificate(error.reason, error.detail) from error
        if (proof.entry.number, proof.entry.block_hash) != (header.number, header.hash):
            raise InvalidCertificate("certificate-block", f"it is not for block {header.number}")
        if len(proof.signers) > self._seats:
            raise InvalidCertificate("certificate-signers", f"{len(proof.signers)} signers of {self._seats} seats")
        return claims_of(self._chain_id, proof)

    def _unproven(self, items: list[Item]) -> Unproven:
        (number,) = expect(items, 1)
        return Unproven(u64(number))

    def _snail_block(self, items: list[Item]) -> SnailBlock:
        (data,) = expect(items, 1)
        block = Block.decode(as_bytes(data))
        return SnailBlock(block, self._signatures_in(block))

    def _signatures_in(self, block: Block) -> tuple[Claim, ...]:
        """Return the signatures in a snail block's body, whose records are in its `transactions` field."""
        body = decode_records(self._chain_id, block.transactions)
        if body.proof is not None and len(body.proof.signers) > self._seats:
            raise DecodeError("snail-records", f"{len(body.proof.signers)} signers of {self._seats} seats")
        return body.signatures

    def _snail_question(self, items: list[Item]) -> SnailQuestion:
        locator_item, target = expect(items, 2)
        locator = as_list(locator_item)
        if not 1 <= len(locator) <= LOCATOR_MAX:
            raise DecodeError("locator", f"{len(locator)} hashes, 1 to {LOCATOR_MAX} belong")
        wanted = as_bytes(target)  # An empty target asks for all blocks up to the peer's head.
        return SnailQuestion(tuple(as_bytes(item, 32) for item in locator), as_bytes(target, 32) if wanted else b"")

    def _snail_blocks(self, items: list[Item]) -> SnailBlocks:
        blocks_item, more_item = expect(items, 2)
        encoded = as_list(blocks_item)
        more = bytes_to_int(more_item, size_max=1)  # 1 if further blocks follow this page, else 0
        if len(encoded) > ANSWER_BLOCKS_MAX or more > 1:
            raise DecodeError("snail-blocks", f"{len(encoded)} blocks, at most {ANSWER_BLOCKS_MAX}; flag {more}")
        blocks = tuple(Block.decode(as_bytes(item)) for item in encoded)
        signatures = tuple(claim for block in blocks for claim in self._signatures_in(block))
        return SnailBlocks(blocks, bool(more), signatures)

    def _complaint(self, items: list[Item]) -> Complaint:
        election_item, author, signature = expect(items, 3)
        election = as_bytes(election_item, HASH_BYTES)
        return Complaint(election, _claim(author, complaint_digest(self._chain_id, election), signature))

    def _fruit(self, items: list[Item]) -> FreshFruit:
        (data,) = expect(items, 1)
        return FreshFruit(Fruit.decode(as_bytes(data)))


def _claim(author: Item, digest: bytes, signature: Item) -> Claim:
    return Claim(as_bytes(author, NODE_ID_BYTES), digest, as_bytes(signature, SIGNATURE_BYTES))
