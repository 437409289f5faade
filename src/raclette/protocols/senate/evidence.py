"""Senate equivocation evidence: two signatures that no honest node makes together.

RLP of [kind, height, round, author, first, signature, second, signature]:

- PREPARE, COMMIT: `first` and `second` are two block hashes in one round;
- PROPOSAL: `first` and `second` are [hash, reason] of two blocks in one round, `reason` as the leader signed it;
- CANDIDATE: two block hashes of one director at one height (round 0);
- AMNESIA: `first` is [round, hash] of a COMMIT, `second` [lock rank, lock hash] of a TIMEOUT for `round`, which is not
  below the COMMIT's round but omits its lock.

A *director* is a lottery winner that builds a candidate block. A proposal's `reason` is the hash of the TIMEOUT quorum
that justifies its round, and empty in round 0. A node that sends COMMIT is *locked* on that block, so its later
TIMEOUTs must name that lock or a higher one. A *lock rank* is the lock's round plus 1, or 0 for no lock. A `Claim` is
(author, digest, signature), and `Statements` computes the digests. SENATE-n are rules of spec/senate.md.

The encoders check nothing: the caller passes two conflicting messages of one author and height. `check_evidence` takes
untrusted bytes, and checks the conflict but no signature. It recomputes both digests from the stated fields, so a false
kind, height or round makes the signatures fail.
"""

from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.rlp import Encodable, as_bytes, as_list, bytes_to_int, int_to_bytes
from raclette.primitives.signing import NODE_ID_BYTES, SIGNATURE_BYTES, Claim
from raclette.protocols.senate.codec import HASH_BYTES, hash_justification
from raclette.protocols.senate.messages import Candidate, Commit, Prepare, Proposal, Timeout, Vote
from raclette.protocols.senate.statements import Statements

PREPARE, COMMIT, PROPOSAL, CANDIDATE, AMNESIA = range(1, 6)


def two_votes(first: Vote, second: Vote) -> bytes:
    """Encode evidence of two votes of one senator in one phase and round (SENATE-5)."""
    kind = PREPARE if isinstance(first, Prepare) else COMMIT
    return _encode(kind, first.height, first.round, first.claim, first.block_hash, second.claim, second.block_hash)


def two_proposals(first: Proposal, second: Proposal) -> bytes:
    """Encode evidence of two proposals in one round by its leader, the voter that picks among the candidates."""
    signed: list[Encodable] = [
        [message.header.hash, hash_justification(message.justification)] for message in (first, second)
    ]
    return _encode(PROPOSAL, first.header.number, first.round, first.claim, signed[0], second.claim, signed[1])


def two_candidates(first: Candidate, second: Candidate) -> bytes:
    """Encode evidence of two blocks of one director at one height."""
    a, b = first.header, second.header
    return _encode(CANDIDATE, a.number, 0, first.claim, a.hash, second.claim, b.hash)  # candidates always use round 0


def shows_amnesia(commit: Commit, timeout: Timeout) -> bool:
    """Return whether a TIMEOUT of the COMMIT's round or later omits the COMMIT's lock (SENATE-26)."""
    # `timeout.excuse` is the TIMEOUT's short form, which names its lock by rank and block hash.
    return _omits_lock(
        commit.round, commit.block_hash, timeout.round, timeout.excuse.lock_rank, timeout.excuse.lock_hash
    )


def _omits_lock(commit_round: int, block_hash: bytes, timeout_round: int, lock_rank: int, lock_hash: bytes) -> bool:
    # After a COMMIT in round 2, an honest TIMEOUT has rank 3 and that block, or a higher rank and any block.
    is_older = lock_rank < commit_round + 1
    is_other_block = lock_rank == commit_round + 1 and lock_hash != block_hash
    # A TIMEOUT of an earlier round proves nothing, since it may have been signed before the COMMIT.
    return timeout_round >= commit_round and (is_older or is_other_block)


def amnesia(commit: Commit, timeout: Timeout) -> bytes:
    """Encode evidence of a TIMEOUT that omits its author's lock. Valid only if `shows_amnesia` holds."""
    excuse = timeout.excuse
    first = [int_to_bytes(commit.round), commit.block_hash]
    second = [int_to_bytes(excuse.lock_rank), excuse.lock_hash]
    return _encode(AMNESIA, commit.height, timeout.round, commit.claim, first, timeout.claim, second)


def _encode(
    kind: int,
    height: int,
    round_number: int,
    first_claim: Claim,
    first: Encodable,
    second_claim: Claim,
    second: Encodable,
) -> bytes:
    # `first_claim` and `second_claim` are the author's signatures over the statements `first` and `second`.
    prefix: list[Encodable] = [int_to_bytes(kind), int_to_bytes(height), int_to_bytes(round_number), first_claim.author]
    return rlp.encode([*prefix, first, first_claim.signature, second, second_claim.signature])


def check_evidence(statements: Statements, evidence: bytes) -> tuple[Claim, Claim]:
    """Return the two signatures that prove the equivocation if they verify. Raises DecodeError if none is shown."""
    kind_item, height_item, round_item, author_item, first, first_signature, second, second_signature = rlp.decode_list(
        evidence, 8
    )
    kind, height = bytes_to_int(kind_item, size_max=1), bytes_to_int(height_item, size_max=8)
    round_number, author = bytes_to_int(round_item, size_max=8), as_bytes(author_item, NODE_ID_BYTES)
    if kind == AMNESIA:
        digests = _amnesia_digests(statements, height, round_number, as_list(first), as_list(second))
    elif kind == PROPOSAL:
        digests = _proposal_digests(statements, height, round_number, as_list(first), as_list(second))
    else:  # `_digest` rejects unknown kinds
        first_hash, second_hash = as_bytes(first, HASH_BYTES), as_bytes(second, HASH_BYTES)
        if first_hash == second_hash:
            raise DecodeError("evidence", "does not show a contradiction")
        digests = (
            _digest(statements, kind, height, round_number, first_hash),
            _digest(statements, kind, height, round_number, second_hash),
        )
    return (
        Claim(author, digests[0], as_bytes(first_signature, SIGNATURE_BYTES)),
        Claim(author, digests[1], as_bytes(second_signature, SIGNATURE_BYTES)),
    )


def _digest(statements: Statements, kind: int, height: int, round_number: int, block_hash: bytes) -> bytes:
    """Return the digest that a CANDIDATE, PREPARE or COMMIT signs for this block. Raises DecodeError otherwise."""
    if kind == CANDIDATE and round_number == 0:
        return statements.candidate_digest(height, block_hash)
    if kind in (PREPARE, COMMIT):
        phase = Prepare.kind if kind == PREPARE else Commit.kind
        return statements.vote_digest(phase, height, round_number, block_hash)
    raise DecodeError("evidence", f"kind {kind}")


def _proposal_digests(
    statements: Statements, height: int, round_number: int, first: list[rlp.Item], second: list[rlp.Item]
) -> tuple[bytes, bytes]:
    """Return the digests of two proposals. The blocks must differ: one block with two reasons is no conflict."""
    if len(first) != 2 or len(second) != 2:
        raise DecodeError("evidence", "a proposal is a hash and a reason")
    first_hash, second_hash = as_bytes(first[0], HASH_BYTES), as_bytes(second[0], HASH_BYTES)
    if first_hash == second_hash:
        raise DecodeError("evidence", "does not show a contradiction")
    reason_bytes = HASH_BYTES if round_number else 0
    return (
        statements.proposal_digest(height, round_number, first_hash, as_bytes(first[1], reason_bytes)),
        statements.proposal_digest(height, round_number, second_hash, as_bytes(second[1], reason_bytes)),
    )


def _amnesia_digests(
    statements: Statements, height: int, round_number: int, first: list[rlp.Item], second: list[rlp.Item]
) -> tuple[bytes, bytes]:
    """Return the digests of the COMMIT and of the TIMEOUT, whose round is `round_number`. Raises DecodeError."""
    if len(first) != 2 or len(second) != 2:
        raise DecodeError("evidence", "a lock is a round and a hash")
    commit_round, rank = bytes_to_int(first[0], size_max=8), bytes_to_int(second[0], size_max=8)
    # `as_bytes` demands exactly this length: without a lock (rank 0), the hash must be empty.
    block_hash, lock_hash = as_bytes(first[1], HASH_BYTES), as_bytes(second[1], HASH_BYTES if rank else 0)
    if not _omits_lock(commit_round, block_hash, round_number, rank, lock_hash):
        raise DecodeError("evidence", "the timeout shows the lock")
    return (
        statements.vote_digest(Commit.kind, height, commit_round, block_hash),
        statements.timeout_digest(height, round_number, rank, lock_hash),
    )
