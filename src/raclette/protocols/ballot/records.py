"""Persistent records of a ballot voter: its votes, and the candidate blocks that it voted for.

A vote is written before it is sent, so that a restarted voter cannot contradict it (BAL-16 in spec/ballot.md). The
candidate is written too, because the chain stores only adopted blocks: if all voters crashed before the election, they
would be bound to a block that none of them has.

To vote, the voter checks `may_vote`, calls `remember`, writes the candidate and then `encode_votes` of that height, and
only then sends. `may_vote` refuses every height and round whose vote may have been forgotten.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial

from raclette.chain.block import Block
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.rlp import as_bytes, as_list, bytes_to_int, int_to_bytes
from raclette.protocols.ballot.vote_store import ROUNDS_BEHIND, ROUNDS_MAX
from raclette.protocols.records import BODY, read_records

VOTE = b"vote/"
# Heights whose votes are stored: record keys are reused modulo this number. A height that is this far or more below the
# node's highest vote is followed, but not voted on, so a record never overwrites that of a higher height.
RING = 64

# Most rounds of one height whose votes are stored. That covers every round of voting version 1, in which a vote may be
# justified by any earlier round.
ROUNDS_WRITTEN = ROUNDS_MAX + 1

# This node's votes: height -> round -> hash voted for.
OwnVotes = dict[int, dict[int, bytes]]


@dataclass
class Restored:
    """This node's stored votes, and the recent candidates that it voted for, sorted by height."""

    votes: OwnVotes = field(default_factory=dict)
    blocks: list[Block] = field(default_factory=list)


def body_key(block: Block) -> bytes:
    """Return the record key of a candidate's body."""
    return BODY + block.hash


def vote_key(height: int) -> bytes:
    """Return the record key of own votes at `height`."""
    return VOTE + bytes((height % RING,))


def encode_votes(height: int, hash_by_round: Mapping[int, bytes]) -> bytes:
    """Encode this node's votes at a height, without signatures. `hash_by_round` maps each round to the hash voted for.

    Earlier rounds stay in the record, since they justify the later ones. Signatures are deterministic, so a restarted
    voter can make the same ones again.
    """
    rounds: list[rlp.Encodable] = [
        [int_to_bytes(number), block_hash] for number, block_hash in sorted(hash_by_round.items())
    ]
    return rlp.encode([int_to_bytes(height), rounds])


def restore(records: Mapping[bytes, bytes]) -> Restored:
    """Decode all stored records after a restart. Raises StoreDamaged naming the record."""
    restored = Restored()
    read_records(records, partial(_read_record, restored))
    # Parents come before their children; the hash only breaks ties.
    restored.blocks.sort(key=lambda block: (block.number, block.hash))
    return restored


def _read_record(restored: Restored, key: bytes, value: bytes) -> None:
    if key.startswith(VOTE):
        height_item, rounds = rlp.decode_list(value, 2)
        by_round = restored.votes.setdefault(bytes_to_int(height_item, size_max=8), {})
        for item in as_list(rounds):
            round_item, block_hash = as_list(item)
            by_round[bytes_to_int(round_item, size_max=8)] = as_bytes(block_hash, 32)
    elif key.startswith(BODY):
        restored.blocks.append(Block.decode(value))
    else:
        raise DecodeError("record-key", "not a record of ballot")


def may_vote(own: OwnVotes, height: int, round_number: int) -> bool:
    """Return whether the records show that there is no own vote in this round, and it is recent enough (BAL-16)."""
    # The record of so low a height may have been overwritten, so an earlier vote cannot be ruled out.
    if height <= max(own, default=0) - RING:
        return False
    by_round = own.get(height, {})
    # A voter may go back to a round that it skipped, but by at most `ROUNDS_BEHIND` rounds.
    return round_number not in by_round and round_number >= max(by_round, default=0) - ROUNDS_BEHIND


def remember(own: OwnVotes, height: int, round_number: int, block_hash: bytes) -> None:
    """Add a vote that `may_vote` allowed to `own`, and drop old rounds and heights. Writes nothing to disk."""
    by_round = own.setdefault(height, {})
    by_round[round_number] = block_hash
    # Only two-phase voting has more than ROUNDS_WRITTEN rounds. Dropping the lowest is safe: they are more than
    # ROUNDS_BEHIND below the highest, so `may_vote` refuses them.
    for old in sorted(by_round)[:-ROUNDS_WRITTEN]:
        del by_round[old]
    for old in [voted_height for voted_height in own if voted_height <= height - RING]:
        del own[old]
