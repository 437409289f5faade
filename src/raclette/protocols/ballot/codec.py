"""Wire encoding of ballot messages: one kind byte, then fixed-shape RLP, with one encoding per message.

Decoding checks form and size, but no signature. It attaches a *claim* (signer, digest, signature) for each vote, which
the node verifies before the engine sees the message. A *certificate* is the set of votes that elected a block.
Whether they suffice for that block is left to the engine. The kinds of message:

- `Candidate`: a mined block that stands for election, with its parent's certificate (empty if that is genesis).
- `Vote`: one vote. `Ballots`: several votes, retransmitted together.
- `Question`: a request for a block's certificate. `Elected`: a block's own certificate, never empty.

`height` and `number` both mean a block's position; a *round* is one attempt to elect it. BAL-n: see spec/ballot.md.
"""

from collections.abc import Callable

from raclette.chain.header import EXTRA_DATA_BYTES_MAX, Header
from raclette.chain.validator_registry import MEMBERS_MAX
from raclette.engine.message import Message
from raclette.primitives.errors import DecodeError, InvalidCertificate, Misuse
from raclette.primitives.immutable import Immutable
from raclette.primitives.rlp import Encodable, Item, as_bytes, as_list, int_to_bytes
from raclette.primitives.signing import NODE_ID_BYTES, SIGNATURE_BYTES, Claim
from raclette.protocols.ballot.certificate import CERTIFICATE_BYTES_MAX, Certificate, claims_of, decode_certificate
from raclette.protocols.ballot.messages import Ballots, Candidate, Elected, Question, Vote, vote_digest
from raclette.protocols.ballot.vote_store import ROUNDS_MAX
from raclette.protocols.wire import expect, frame, read, u64

CANDIDATE, VOTE, BALLOTS, ELECTED, QUESTION = range(1, 6)
# Limit on an encoded vote: the kind, two 8-byte integers, hash, voter and signature, with their RLP prefixes.
VOTE_BYTES_MAX = 160
# Votes in one `Ballots` message: two rounds of the largest possible electorate.
BALLOTS_MAX = 2 * MEMBERS_MAX
# The constant terms here and in `Codec._kinds` leave room for the other fields and the RLP prefixes.
HEADER_BYTES_MAX = EXTRA_DATA_BYTES_MAX + 1_024


class Codec(Immutable):
    """Ballot codec for one chain. Pure and thread-safe."""

    def __init__(self, chain_id: int, rounds_max: int = ROUNDS_MAX) -> None:
        self._chain_id = chain_id
        self._rounds_max = rounds_max  # the highest round that a certificate may name
        # Kind byte -> (largest payload in bytes, decoder) (BAL-40).
        self._kinds: dict[int, tuple[int, Callable[[list[Item]], Message]]] = {
            CANDIDATE: (HEADER_BYTES_MAX + CERTIFICATE_BYTES_MAX + 16, self._candidate),
            VOTE: (VOTE_BYTES_MAX, self._vote),
            BALLOTS: (BALLOTS_MAX * VOTE_BYTES_MAX, self._ballots),
            ELECTED: (CERTIFICATE_BYTES_MAX + 64, self._elected),
            QUESTION: (VOTE_BYTES_MAX, self._question),
        }

    def encode(self, message: Message) -> bytes:
        """Encode a message without its block body. Raises Misuse for a message of another protocol."""
        if isinstance(message, Vote):
            return frame(VOTE, _vote_items(message))
        if isinstance(message, Ballots):
            return frame(BALLOTS, [_vote_items(vote) for vote in message.votes])
        if isinstance(message, Candidate):
            return frame(CANDIDATE, [message.header.encoded, message.certificate])
        if isinstance(message, Elected):
            return frame(ELECTED, [int_to_bytes(message.number), message.block_hash, message.certificate])
        if isinstance(message, Question):
            return frame(QUESTION, [int_to_bytes(message.number), message.block_hash])
        raise Misuse(f"cannot encode the message: the protocol ballot has no message of kind {message.kind!r}")

    def decode(self, payload: bytes) -> Message:
        """Decode a message. Raises DecodeError."""
        # `read` checks the size limit of the kind, and passes the RLP items to its decoder.
        return read("ballot", self._kinds, payload)

    def make_vote(self, height: int, round_number: int, block_hash: bytes, voter: bytes, signature: bytes) -> Vote:
        """Assemble a vote with its claim."""
        digest = vote_digest(self._chain_id, height, round_number, block_hash)
        return Vote(height, round_number, block_hash, Claim(voter, digest, signature))

    def make_candidate(self, header: Header, certificate: bytes) -> Candidate:
        """Assemble a candidate with the claims of its parent's certificate, which may be empty. Raises DecodeError."""
        return Candidate(header, certificate, self._certificate_claims(header.number - 1, certificate))

    def make_elected(self, number: int, block_hash: bytes, certificate: bytes) -> Elected:
        """Assemble an election result with the claims of its certificate. Raises DecodeError."""
        return Elected(number, block_hash, certificate, self._certificate_claims(number, certificate))

    def read_certificate(self, height: int, data: bytes) -> Certificate:
        """Decode a certificate of this chain. Raises InvalidCertificate."""
        # The encoding omits chain and height. Both enter the digests, so with a wrong height the signatures fail.
        return decode_certificate(self._chain_id, height, data, self._rounds_max)

    def _certificate_claims(self, height: int, certificate: bytes) -> tuple[Claim, ...]:
        """Return the claims of an encoded certificate; none if it is empty. Raises DecodeError."""
        if not certificate:
            return ()
        try:
            return claims_of(self.read_certificate(height, certificate))
        except InvalidCertificate as error:
            raise DecodeError(error.reason, error.detail) from error

    def _candidate(self, items: list[Item]) -> Candidate:
        # `expect` demands exactly that many items, and `as_bytes(item, n)` exactly n bytes. Both raise DecodeError.
        header_item, certificate = expect(items, 2)
        header = Header.decode(as_bytes(header_item))
        # `make_candidate` needs a parent's height, which must not be negative.
        if header.number < 1:
            raise DecodeError("ballot-height", "block 0 is no candidate")
        return self.make_candidate(header, as_bytes(certificate))

    def _vote(self, items: list[Item]) -> Vote:
        # `_rounds_max` does not apply here: `polls` checks the round of a single vote.
        height, round_item, block_hash, voter, signature = expect(items, 5)
        return self.make_vote(
            u64(height),
            u64(round_item),
            as_bytes(block_hash, 32),
            as_bytes(voter, NODE_ID_BYTES),
            as_bytes(signature, SIGNATURE_BYTES),
        )

    def _ballots(self, items: list[Item]) -> Ballots:
        if not 1 <= len(items) <= BALLOTS_MAX:
            raise DecodeError("ballots-count", f"{len(items)} votes, 1 to {BALLOTS_MAX} belong")
        return Ballots(tuple(self._vote(as_list(item)) for item in items))

    def _elected(self, items: list[Item]) -> Elected:
        number, block_hash, certificate_item = expect(items, 3)
        certificate = as_bytes(certificate_item)
        if not certificate:
            raise DecodeError("certificate-empty", "nothing proves it")
        return self.make_elected(u64(number), as_bytes(block_hash, 32), certificate)

    def _question(self, items: list[Item]) -> Question:
        number, block_hash = expect(items, 2)
        return Question(u64(number), as_bytes(block_hash, 32))


def _vote_items(vote: Vote) -> list[Encodable]:
    return [int_to_bytes(vote.height), int_to_bytes(vote.round), vote.block_hash, vote.voter, vote.claim.signature]
