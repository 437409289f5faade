"""Encoding of snail block bodies: the miner's claim, at most one log entry, complaints, and fruits.

Snail blocks form the proof-of-work chain that elects a committee for each *day* (term of office). A body is a list of
*records*:

- The miner's *claim* (`MinerRecord`) names the miner. It is unrelated to the class `Claim`, a signature to verify.
- An *entry* names a block of the *log*, the chain that committees order. With the members' signatures it is a *proof*.
- A *complaint* is a member's signed report that its committee orders nothing.
- A *fruit* is an easier proof of work that competes for a committee seat.

Each record is one kind byte followed by RLP, except the claim, which comes first and has no kind byte. An *election* is
the hash of the snail block that elected a day. HYB-n are rules of spec/hybrid.md.

Decoding checks only the form. It verifies no signature or work, and `committee_schedule` checks that an entry's signers
are members with enough seats. `chain_id` is in no record: it enters the signed digests, to bind them to one chain.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.rlp import Item, as_bytes, as_list, bytes_to_int, int_to_bytes
from raclette.primitives.signing import NODE_ID_BYTES, SIGNATURE_BYTES, Claim
from raclette.protocols.committee import VALIDATORS_MAX
from raclette.protocols.hybrid import fruits
from raclette.protocols.hybrid.committee_schedule import Entry, ScheduleRecords
from raclette.protocols.hybrid.fruits import FRUITS_MAX, Fruit
from raclette.protocols.hybrid.messages import Complaint, complaint_digest, entry_digest
from raclette.protocols.wire import expect, frame, u64

ENTRY, COMPLAINT, FRUIT = range(1, 4)
# Complaints in one snail block: a third of the largest committee fits into a few blocks.
COMPLAINTS_MAX = 16
# The 2 are the miner's claim and the entry.
RECORDS_MAX = 2 + COMPLAINTS_MAX + FRUITS_MAX
# (node id, signature) of each member that signed an entry, in ascending order of ids.
Signers = tuple[tuple[bytes, bytes], ...]


class Proof(NamedTuple):
    """A log entry with its signatures: stored with the block and recorded in the snail chain."""

    entry: Entry
    signers: Signers

    @property
    def nodes(self) -> tuple[bytes, ...]:
        """The signers' node ids."""
        return tuple(node_id for node_id, _ in self.signers)


class Body(NamedTuple):
    """A snail block's body, decoded. `signatures` are those of the proof and the complaints, not verified here."""

    claim: fruits.MinerRecord
    proof: Proof | None
    complaints: tuple[Complaint, ...]
    fruits: tuple[Fruit, ...]
    signatures: tuple[Claim, ...]

    @property
    def schedule_records(self) -> ScheduleRecords:
        """The entry, its signers and the complaints, without signatures: what the committee schedule reads."""
        complaints = tuple((complaint.election, complaint.author) for complaint in self.complaints)
        if self.proof is None:
            return ScheduleRecords(complaints=complaints)
        return ScheduleRecords(self.proof.entry, self.proof.nodes, complaints)


def encode_entry(entry: Entry) -> list[bytes]:
    """Return [day, election, number, hash, ends]: number and hash are the log block's; `ends` is 1 for a day's last."""
    day, number = int_to_bytes(entry.day), int_to_bytes(entry.number)
    return [day, entry.election, number, entry.block_hash, int_to_bytes(int(entry.ends))]


def decode_entry(items: list[Item]) -> Entry:
    """Invert `encode_entry`. Raises DecodeError."""
    day, election, number, block_hash, ends = expect(items, 5)
    flag = bytes_to_int(ends, size_max=1)
    if flag > 1:
        raise DecodeError("entry-flag", str(flag))
    log_hash, election_hash = as_bytes(block_hash, HASH_BYTES), as_bytes(election, HASH_BYTES)
    return Entry(u64(day), u64(number), log_hash, ends=bool(flag), election=election_hash)


def encode_proof(proof: Proof) -> bytes:
    """Return the RLP of [day, election, number, hash, ends, [[node, signature]...]], without a record's kind byte."""
    return rlp.encode(_proof_items(proof))


def _proof_items(proof: Proof) -> list[rlp.Encodable]:
    signers: list[rlp.Encodable] = [[node_id, signature] for node_id, signature in proof.signers]
    return [*encode_entry(proof.entry), signers]


def decode_proof(data: bytes) -> Proof:
    """Invert `encode_proof`. Raises DecodeError."""
    *entry_items, signer_items = rlp.decode_list(data, 6)
    entry = decode_entry(entry_items)
    pairs = as_list(signer_items)
    if not 1 <= len(pairs) <= VALIDATORS_MAX:
        raise DecodeError("proof-shape", f"{len(pairs)} signers")
    signers = []
    for item in pairs:
        node_id, signature = expect(as_list(item), 2)
        signers.append((as_bytes(node_id, NODE_ID_BYTES), as_bytes(signature, SIGNATURE_BYTES)))
    # HYB-23: the strictly ascending order rules out a repeated signer.
    if any(first_id >= second_id for (first_id, _), (second_id, _) in pairwise(signers)):
        raise DecodeError("proof-signers", "not in ascending order of node ids")
    return Proof(entry, tuple(signers))


def claims_of(chain_id: int, proof: Proof) -> tuple[Claim, ...]:
    """Return the proof's signatures to verify."""
    digest = entry_digest(chain_id, proof.entry)
    return tuple(Claim(node_id, digest, signature) for node_id, signature in proof.signers)


def encode_records(
    claim: fruits.MinerRecord, proof: Proof | None, complaints: Sequence[Complaint], block_fruits: Sequence[Fruit]
) -> tuple[bytes, ...]:
    """Encode a snail block's body. The caller keeps to the limits and the order of signers, which decoding checks."""
    records = [claim.encode()]
    if proof is not None:
        records.append(frame(ENTRY, _proof_items(proof)))  # `frame` gives the kind byte, then the RLP
    records += [
        frame(COMPLAINT, [complaint.election, complaint.author, complaint.claim.signature]) for complaint in complaints
    ]
    records += [bytes((FRUIT,)) + fruit.encode() for fruit in block_fruits]
    return tuple(records)


def decode_records(chain_id: int, records: Sequence[bytes]) -> Body:
    """Decode a body; check shapes, counts and order (entry, complaints, fruits). Raises DecodeError."""
    if not 1 <= len(records) <= RECORDS_MAX:
        raise DecodeError("snail-records", f"{len(records)} records, 1 to {RECORDS_MAX} belong")
    claim = fruits.MinerRecord.decode(records[0])
    proof: Proof | None = None
    complaints: list[Complaint] = []
    block_fruits: list[Fruit] = []
    # An empty record gets the unused kind 0, so it is refused as out of order or as unknown.
    kinds = [record[0] if record else 0 for record in records[1:]]
    if kinds != sorted(kinds) or kinds.count(ENTRY) > 1:
        raise DecodeError("snail-records", "out of order, or two entries")
    for kind, record in zip(kinds, records[1:], strict=True):
        if kind == ENTRY:
            proof = decode_proof(record[1:])
        elif kind == COMPLAINT:
            complaints.append(_decode_complaint(chain_id, rlp.decode_list(record[1:], 3)))
        elif kind == FRUIT:
            block_fruits.append(Fruit.decode(record[1:]))
        else:
            raise DecodeError("snail-records", f"kind {kind}")
    # These limits can be checked last, since RECORDS_MAX has already bounded the work of the loop.
    if len(complaints) > COMPLAINTS_MAX or len(block_fruits) > FRUITS_MAX:
        raise DecodeError("snail-records", f"{len(complaints)} complaints, {len(block_fruits)} fruits")
    signatures = claims_of(chain_id, proof) if proof is not None else ()
    signatures += tuple(complaint.claim for complaint in complaints)
    return Body(claim, proof, tuple(complaints), tuple(block_fruits), signatures)


def _decode_complaint(chain_id: int, items: list[Item]) -> Complaint:
    # The caller's `decode_list` has checked that there are three items.
    election_item, node_id, signature = items
    election = as_bytes(election_item, HASH_BYTES)
    author, signed = as_bytes(node_id, NODE_ID_BYTES), as_bytes(signature, SIGNATURE_BYTES)
    return Complaint(election, Claim(author, complaint_digest(chain_id, election), signed))
