"""Wire encoding of senate messages: one kind byte, then fixed-shape RLP, with one encoding per message.

Each height has a *senate*, a committee whose seats are drawn by stake. An *owner* is a node with one or more seats, and
quorums count seats. The messages of a height (SENATE-n are rules of spec/senate.md):

- ENTRY is a ticket in a lottery. The winners (*directors*) each build a block and send it as a CANDIDATE.
- A round's leader sends one as its PROPOSAL, and owners vote PREPARE, then COMMIT. A quorum of PREPAREs is a *lock*.
- TIMEOUT gives up a round and shows the sender's highest lock. A lock's *rank* is its round plus 1, or 0 for no lock.
- A *justification* starts the next round. It has a quorum of TIMEOUTs and their highest lock; each TIMEOUT is shortened
  to an `Excuse`, with only its lock's rank and block hash. ROUND_CHANGE brings one to a lagging node.
- COMMITTED announces a final block with its *certificate*, a quorum of COMMITs. INQUIRY asks for a final block.

Decoding verifies no signature. It attaches *claims* (author, digest, signature) and *lots* (claims for outputs of a
verifiable random function), which the node verifies afterwards. `Statements` computes the digests, and a message's
`proof` is the tuple of all its claims.

The codec has no chain state, so it checks a quorum only in a certificate, which lists its own senate. The quorums of
locks and justifications are left to the engine.
"""

from collections.abc import Callable, Mapping
from itertools import pairwise
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.engine.message import Message
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, InvalidCertificate, Misuse
from raclette.primitives.hashing import sha256
from raclette.primitives.immutable import Immutable
from raclette.primitives.rlp import Encodable, Item, as_bytes, as_list, bytes_to_int, int_to_bytes
from raclette.primitives.signing import LOT_BYTES, NODE_ID_BYTES, SIGNATURE_BYTES, Claim, Lot
from raclette.protocols.certified import read_decided
from raclette.protocols.senate.messages import (
    Candidate,
    Commit,
    Committed,
    Entry,
    Excuse,
    Inquiry,
    Justification,
    Lock,
    Prepare,
    Proposal,
    RoundChange,
    Timeout,
    Vote,
    Votes,
)
from raclette.protocols.senate.statements import Statements, read_extra
from raclette.protocols.wire import expect, frame, read, u64

# A header with its lots has about 960 bytes; the rest is room for large integers.
HEADER_BYTES_MAX = 1_280
# The parts of a message that do not grow with the senate, and RLP prefixes.
FIXED_BYTES_MAX = 512
# A vote in a list has a node id, a signature and RLP prefixes. An excuse adds its lock's rank and hash.
VOTE_BYTES_MAX = NODE_ID_BYTES + SIGNATURE_BYTES + 8
EXCUSE_BYTES_MAX = VOTE_BYTES_MAX + 48
# An owner in a certificate has a node id, a number of seats and RLP prefixes.
OWNER_BYTES_MAX = NODE_ID_BYTES + 8
HASH_BYTES = 32
ROUND_MAX = 2**64 - 1

# The kind bytes. `frame(kind, items)` puts one before the RLP of a message's fields.
ENTRY, CANDIDATE, PROPOSAL, PREPARE, COMMIT, TIMEOUT, ROUND_CHANGE, COMMITTED, INQUIRY = range(1, 10)


class DecodedCertificate(NamedTuple):
    """A decoded certificate: the senate as (node id, seats) pairs, and a quorum of its COMMITs in `round`."""

    round: int
    owners: tuple[tuple[bytes, int], ...]
    votes: Votes  # (node id, signature) pairs, ascending by node id
    claims: tuple[Claim, ...]  # the header's two lots, then the COMMITs


class Codec(Immutable):
    """Codec for senates of `seats` seats. Pure and thread-safe."""

    def __init__(self, statements: Statements, seats: int) -> None:
        self.statements = statements
        self.seats = seats
        self.quorum = seats - (seats - 1) // 3  # n - f
        lock_max = seats * VOTE_BYTES_MAX + FIXED_BYTES_MAX
        justification_max = seats * EXCUSE_BYTES_MAX + lock_max
        certificate_max = seats * (VOTE_BYTES_MAX + OWNER_BYTES_MAX) + FIXED_BYTES_MAX
        self._certificate_max = certificate_max
        # SENATE-51: kind byte -> (maximum payload in bytes, decoder).
        self._kinds: dict[int, tuple[int, Callable[[list[Item]], Message]]] = {
            ENTRY: (FIXED_BYTES_MAX, self._decode_entry),
            CANDIDATE: (HEADER_BYTES_MAX + FIXED_BYTES_MAX, self._decode_candidate),
            PROPOSAL: (HEADER_BYTES_MAX + FIXED_BYTES_MAX + justification_max, self._decode_proposal),
            PREPARE: (FIXED_BYTES_MAX, self._decode_prepare),
            COMMIT: (FIXED_BYTES_MAX, self._decode_commit),
            TIMEOUT: (FIXED_BYTES_MAX + lock_max, self._decode_timeout),
            ROUND_CHANGE: (FIXED_BYTES_MAX + justification_max, self._decode_round_change),
            COMMITTED: (HEADER_BYTES_MAX + FIXED_BYTES_MAX + certificate_max, self._decode_committed),
            INQUIRY: (FIXED_BYTES_MAX, self._decode_inquiry),
        }

    # --- to bytes -------------------------------------------------------------------------------------------------

    def encode(self, message: Message) -> bytes:
        """Encode a message without its block body. Raises Misuse for a message of another protocol."""
        match message:
            case Vote():
                kind = PREPARE if isinstance(message, Prepare) else COMMIT
                fields = [_uint(message.height), _uint(message.round), message.block_hash, message.sender]
                return frame(kind, [*fields, message.claim.signature])
            case Entry():
                fields = [_uint(message.height), message.seed, message.sender]
                return frame(ENTRY, [*fields, message.ticket.signature])
            case Candidate():
                return frame(CANDIDATE, [message.header.encoded, message.claim.signature])
            case Proposal():
                return frame(PROPOSAL, self._proposal_items(message))
            case Timeout():
                fields = [_uint(message.height), _uint(message.round), message.sender]
                return frame(TIMEOUT, [*fields, lock_items(message.lock), message.claim.signature])
            case RoundChange():
                return frame(ROUND_CHANGE, [_uint(message.height), _justification_items(message.justification)])
            case Committed():
                return frame(COMMITTED, [message.header.encoded, message.certificate])
            case Inquiry():
                return frame(INQUIRY, [_uint(message.height)])
        raise Misuse(f"not a message of senate: {type(message).__name__}")

    def _proposal_items(self, message: Proposal) -> list[Encodable]:
        justification = _justification_items(message.justification) if message.justification is not None else []
        return [
            _uint(message.round),
            message.header.encoded,
            justification,
            message.director_signature,
            message.sender,
            message.claim.signature,
        ]

    def encode_finality(self, round_number: int, owners: tuple[tuple[bytes, int], ...], votes: Votes) -> bytes:
        """Encode a block's stored certificate: the senate and a quorum of its COMMITs (SENATE-40)."""
        owner_items: list[Encodable] = [[node, _uint(count)] for node, count in owners]
        return rlp.encode([_uint(round_number), owner_items, _votes_items(votes)])

    # --- from bytes -----------------------------------------------------------------------------------------------

    def decode(self, payload: bytes) -> Message:
        """Check the size limit of the message's kind, and pass its RLP fields to its decoder. Raises DecodeError."""
        return read("senate", self._kinds, payload)

    def finality_claims(self, header: Header, certificate: bytes) -> tuple[Claim, ...]:
        """Return the signatures to verify for `header` to be final. Raises InvalidCertificate."""
        return self.decode_finality(header, certificate).claims

    def decode_finality(self, header: Header, certificate: bytes) -> DecodedCertificate:
        """Decode a certificate and check it against the header alone (SENATE-41). Raises InvalidCertificate."""
        if len(certificate) > self._certificate_max:
            raise InvalidCertificate("certificate-size", f"{len(certificate)} bytes, at most {self._certificate_max}")
        try:
            round_item, owner_items, vote_items = rlp.decode_list(certificate, 3)
            round_number, votes = u64(round_item), self._decode_votes(vote_items)
            owners = self._decode_owners(owner_items)
            # The header has the director's two lots (its lottery ticket and the next seed), and a hash of the senate.
            lots = self.statements.lots(header)
            root = read_extra(header).senate_root
        except DecodeError as error:
            raise InvalidCertificate(error.reason, error.detail) from error
        if self.statements.senate_root(owners) != root:
            raise InvalidCertificate("certificate-senate", "not the senate that the header names")
        self._require_quorum(dict(owners), votes)
        digest = self.statements.vote_digest(Commit.kind, header.number, round_number, header.hash)
        return DecodedCertificate(round_number, owners, votes, (*lots, *self.statements.claims(digest, votes)))

    def _require_quorum(self, weights: Mapping[bytes, int], votes: Votes) -> None:
        non_members = [node for node, _ in votes if node not in weights]
        if non_members:
            raise InvalidCertificate("certificate-stranger", f"{non_members[0].hex()[:16]} owns no seat")
        # SENATE-2: count seats, not nodes.
        weight = sum(weights[node] for node, _ in votes)
        if weight < self.quorum:
            raise InvalidCertificate("certificate-quorum", f"{weight} seats where {self.quorum} are needed")

    def _decode_owners(self, items: Item) -> tuple[tuple[bytes, int], ...]:
        """Decode (node id, seats) pairs, which must add up to a whole senate. Raises DecodeError."""
        owners: list[tuple[bytes, int]] = []
        for item in as_list(items):
            node, count = expect(as_list(item), 2)
            owners.append((as_bytes(node, NODE_ID_BYTES), bytes_to_int(count, size_max=2)))
        _check_order([node for node, _ in owners], "certificate-owner")
        if sum(count for _, count in owners) != self.seats or not all(count for _, count in owners):
            raise DecodeError("certificate-seats", f"not a senate of {self.seats} seats")
        return tuple(owners)

    def _decode_votes(self, items: Item) -> Votes:
        votes: list[tuple[bytes, bytes]] = []
        for item in as_list(items):
            node, signature = expect(as_list(item), 2)
            votes.append((as_bytes(node, NODE_ID_BYTES), as_bytes(signature, SIGNATURE_BYTES)))
        # SENATE-4: the strict order ensures that each signer appears only once.
        _check_order([node for node, _ in votes], "repeated-signer")
        if not 1 <= len(votes) <= self.seats:
            raise DecodeError("senate-votes", f"{len(votes)} signers in a senate of {self.seats} seats")
        return tuple(votes)

    def decode_lock(self, item: Item) -> Lock | None:
        """Invert `lock_items`, without checking that the signers are a quorum. Raises DecodeError."""
        items = as_list(item)
        if not items:
            return None
        round_item, block_hash, votes = expect(items, 3)
        return Lock(
            _decode_round_with_successor(round_item), as_bytes(block_hash, HASH_BYTES), self._decode_votes(votes)
        )

    def decode_justification(self, item: Item) -> Justification:
        """Decode a justification and check that it shows its highest lock. Raises DecodeError."""
        round_item, excuse_items, lock_item = expect(as_list(item), 3)
        round_number, excuses = u64(round_item), []
        for excuse_item in as_list(excuse_items):
            sender, rank, lock_hash, signature = expect(as_list(excuse_item), 4)
            rank_number = u64(rank)
            # `as_bytes` enforces the given length, so an excuse without a lock must have an empty hash.
            hash_bytes = as_bytes(lock_hash, HASH_BYTES if rank_number else 0)
            excuses.append(
                Excuse(as_bytes(sender, NODE_ID_BYTES), rank_number, hash_bytes, as_bytes(signature, SIGNATURE_BYTES))
            )
        _check_order([excuse.sender for excuse in excuses], "repeated-signer")
        if not 1 <= len(excuses) <= self.seats or round_number < 1:
            raise DecodeError("senate-justification", f"{len(excuses)} timeouts for round {round_number}")
        lock = self.decode_lock(lock_item)
        highest = max(excuse.lock_rank for excuse in excuses)
        # SENATE-25: the attached lock must be the highest that the TIMEOUTs name, and of an earlier round.
        if (lock.round + 1 if lock is not None else 0) != highest or highest > round_number:
            raise DecodeError("senate-justification", "does not show the highest lock that its timeouts name")
        if lock is not None and not any(e.lock_rank == highest and e.lock_hash == lock.block_hash for e in excuses):
            raise DecodeError("senate-justification", "shows a lock that none of its timeouts names")
        return Justification(round_number, tuple(excuses), lock)

    # --- messages put together with their claims ------------------------------------------------------------------

    def lock_claims(self, height: int, lock: Lock | None) -> tuple[Claim, ...]:
        """Return the signatures of a lock's PREPAREs."""
        if lock is None:
            return ()
        digest = self.statements.vote_digest(Prepare.kind, height, lock.round, lock.block_hash)
        return self.statements.claims(digest, lock.votes)

    def justification_claims(self, height: int, justification: Justification | None) -> tuple[Claim, ...]:
        """Return all signatures in a justification."""
        if justification is None:
            return ()
        digest_of = self.statements.timeout_digest
        # The TIMEOUTs that start a round were signed in the round before.
        excuses = tuple(
            Claim(e.sender, digest_of(height, justification.round - 1, e.lock_rank, e.lock_hash), e.signature)
            for e in justification.excuses
        )
        return excuses + self.lock_claims(height, justification.lock)

    def make_timeout(
        self, height: int, round_number: int, lock: Lock | None, sender: bytes, signature: bytes
    ) -> Timeout:
        """Assemble a TIMEOUT with all its claims."""
        rank, lock_hash = (lock.round + 1, lock.block_hash) if lock is not None else (0, b"")
        claim = Claim(sender, self.statements.timeout_digest(height, round_number, rank, lock_hash), signature)
        return Timeout(height, round_number, lock, sender, claim, (claim, *self.lock_claims(height, lock)))

    def make_proposal(
        self,
        round_number: int,
        header: Header,
        justification: Justification | None,
        director_signature: bytes,
        sender: bytes,
        signature: bytes,
    ) -> Proposal:
        """Assemble a proposal with all its claims. Raises DecodeError for bad extra data."""
        height = header.number
        lots = self.statements.lots(header)
        digest = self.statements.candidate_digest(height, header.hash)
        # The author of a header's lots is its director; `sender` is the round's leader. `director_signature` is empty
        # if the block is that of the justification's lock.
        director_claims = (Claim(lots[0].author, digest, director_signature),) if director_signature else ()
        justification_hash = hash_justification(justification)
        claim = Claim(
            sender, self.statements.proposal_digest(height, round_number, header.hash, justification_hash), signature
        )
        proof = (claim, *director_claims, *lots, *self.justification_claims(height, justification))
        return Proposal(round_number, header, justification, director_signature, sender, claim, proof)

    def make_round_change(self, height: int, justification: Justification) -> RoundChange:
        """Assemble a round change with all its claims."""
        return RoundChange(height, justification, self.justification_claims(height, justification))

    # --- decoders by kind; `expect(items, n)` returns the items if there are exactly n -------------------------------

    def _decode_entry(self, items: list[Item]) -> Entry:
        height_item, seed_item, sender_item, ticket = expect(items, 4)
        height, seed = u64(height_item), as_bytes(seed_item, HASH_BYTES)
        sender = as_bytes(sender_item, NODE_ID_BYTES)
        # `ticket_alpha` is the random function's input, which is the same for all tickets of this height.
        lot = Lot(sender, self.statements.ticket_alpha(height, seed), as_bytes(ticket, LOT_BYTES))
        return Entry(height, seed, sender, lot)

    def _decode_candidate(self, items: list[Item]) -> Candidate:
        header_item, signature = expect(items, 2)
        header = Header.decode(as_bytes(header_item))
        lots = self.statements.lots(header)
        digest = self.statements.candidate_digest(header.number, header.hash)
        claim = Claim(lots[0].author, digest, as_bytes(signature, SIGNATURE_BYTES))
        return Candidate(header, claim.author, claim, lots)

    def _decode_proposal(self, items: list[Item]) -> Proposal:
        round_item, header_item, justification_item, director_signature, sender, signature = expect(items, 6)
        round_number = u64(round_item)
        justification = self.decode_justification(justification_item) if justification_item else None
        # SENATE-24: a proposal carries a justification of its own round, except in round 0, where it has none.
        if (justification.round if justification is not None else 0) != round_number:
            raise DecodeError("senate-justification", f"not one for round {round_number}")
        # A locked block comes without its director's signature. A quorum has already checked that signature, and no
        # node need have stored it.
        is_locked = justification is not None and justification.lock is not None
        return self.make_proposal(
            round_number,
            Header.decode(as_bytes(header_item)),
            justification,
            as_bytes(director_signature, 0 if is_locked else SIGNATURE_BYTES),
            as_bytes(sender, NODE_ID_BYTES),
            as_bytes(signature, SIGNATURE_BYTES),
        )

    def _decode_vote_fields(self, kind: str, items: list[Item]) -> tuple[int, int, bytes, bytes, Claim]:
        """Decode the fields of a `Vote`: height, round, block hash, sender and claim."""
        height_item, round_item, hash_item, sender_item, signature = expect(items, 5)
        height, round_number = u64(height_item), u64(round_item)
        block_hash, sender = as_bytes(hash_item, HASH_BYTES), as_bytes(sender_item, NODE_ID_BYTES)
        digest = self.statements.vote_digest(kind, height, round_number, block_hash)
        return height, round_number, block_hash, sender, Claim(sender, digest, as_bytes(signature, SIGNATURE_BYTES))

    def _decode_prepare(self, items: list[Item]) -> Prepare:
        return Prepare(*self._decode_vote_fields(Prepare.kind, items))

    def _decode_commit(self, items: list[Item]) -> Commit:
        return Commit(*self._decode_vote_fields(Commit.kind, items))

    def _decode_timeout(self, items: list[Item]) -> Timeout:
        height, round_item, sender, lock_item, signature = expect(items, 5)
        round_number, lock = _decode_round_with_successor(round_item), self.decode_lock(lock_item)
        if lock is not None and lock.round > round_number:
            raise DecodeError("senate-timeout", f"round {round_number} cannot know a lock of round {lock.round}")
        author, signed = as_bytes(sender, NODE_ID_BYTES), as_bytes(signature, SIGNATURE_BYTES)
        return self.make_timeout(u64(height), round_number, lock, author, signed)

    def _decode_round_change(self, items: list[Item]) -> RoundChange:
        height, justification = expect(items, 2)
        return self.make_round_change(u64(height), self.decode_justification(justification))

    def _decode_committed(self, items: list[Item]) -> Committed:
        return Committed(*read_decided(items, self.finality_claims))

    def _decode_inquiry(self, items: list[Item]) -> Inquiry:
        return Inquiry(u64(expect(items, 1)[0]))


def lock_items(lock: Lock | None) -> list[Encodable]:
    """Return [round, hash, votes], or [] for None."""
    return [_uint(lock.round), lock.block_hash, _votes_items(lock.votes)] if lock is not None else []


def hash_justification(justification: Justification | None) -> bytes:
    """Return the justification's hash, which the proposal signs; empty in round 0."""
    return sha256(rlp.encode(_justification_items(justification))) if justification is not None else b""


def _justification_items(justification: Justification) -> list[Encodable]:
    excuses: list[Encodable] = [[e.sender, _uint(e.lock_rank), e.lock_hash, e.signature] for e in justification.excuses]
    return [_uint(justification.round), excuses, lock_items(justification.lock)]


def _votes_items(votes: Votes) -> list[Encodable]:
    return [list(vote) for vote in votes]


def _decode_round_with_successor(item: Item) -> int:
    """Decode a round such that round + 1, a rank or the next round, fits in 64 bits (SENATE-51). Raises DecodeError."""
    round_number = u64(item)
    if round_number >= ROUND_MAX:
        raise DecodeError("senate-round", f"no round follows round {round_number}")
    return round_number


def _uint(number: int) -> bytes:
    return int_to_bytes(number)


def _check_order(nodes: list[bytes], reason: str) -> None:
    """Raise DecodeError with `reason` unless the node ids are strictly ascending."""
    for before, after in pairwise(nodes):
        if before >= after:
            raise DecodeError(reason, f"{after.hex()[:16]} is repeated or out of order")
