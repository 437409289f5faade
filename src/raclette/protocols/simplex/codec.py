"""Wire encoding of Simplex messages: one kind byte, then fixed-shape RLP, with one encoding per message.

Simplex is a BFT protocol that runs in *iterations*, each one leader's turn. The kinds of message are:

- PROPOSAL: the leader's block, as a header; the body travels separately.
- VOTE, DUMMY: one replica's vote for that block or, after a timeout, for the *dummy block*, which skips the iteration.
- NOTARIZED: a relayed `Certificate`, a quorum of equal votes. A quorum of VOTEs or DUMMYs ends the iteration.
- FINALIZE: the second vote of a replica that saw a quorum of VOTEs in time. A quorum of these makes the block final.
- FINALIZED: a final block's header with its *finality certificate*, the bytes that are stored with the block. These
  encode a `FinalityProof`, not a `Certificate`, since a block may be final only through a descendant's FINALIZEs.
- STATUS: a replica's progress, so that its peers can send what it lacks.

Decoding verifies no signature: it attaches *claims* (author, digest, signature), which the node verifies afterwards.
`expect(items, n)` requires n items, `as_bytes(item, n)` n bytes, and `u64` a 64-bit integer; all raise DecodeError.
A replica's *number* is its index in the committee. SIM-n are rules of spec/simplex.md.
"""

from collections.abc import Callable
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.engine.contract import DESCENDANTS_MAX
from raclette.engine.message import Message
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, InvalidCertificate, Misuse
from raclette.primitives.immutable import Immutable
from raclette.primitives.rlp import Encodable, Item, as_bytes, as_list, bytes_to_int, int_to_bytes
from raclette.primitives.signing import SIGNATURE_BYTES, Claim
from raclette.protocols.certified import last_descendant, read_decided
from raclette.protocols.committee import Votes, decode_sender, decode_votes, encode_votes
from raclette.protocols.simplex.messages import Finalized, Notarized, Proposal, Status, Vote, make_vote
from raclette.protocols.simplex.statements import DUMMY_HASH, EXTRA_BYTES, Certificate, Committee, Phase, iteration_of
from raclette.protocols.wire import expect, frame, read, u64

# A header has about 630 bytes, with 40 of extra data (proposer's node id, iteration); the rest is for large integers.
HEADER_BYTES_MAX = 1_024
# A vote: kind, iteration, hash, number, signature, RLP prefixes: 112 bytes at most.
VOTE_BYTES_MAX = 160
# The most certificates in one proposal, which carries its parent's and those of the skipped iterations since. Any more
# are sent separately before it. With 128 validators this makes half a megabyte, far below the network's message limit.
PROOFS_MAX = 64

# The kind bytes. `frame(kind, items)` puts one before the RLP of a message's fields, and `read` does the reverse.
PROPOSAL, VOTE, DUMMY, FINALIZE, NOTARIZED, FINALIZED, STATUS = range(1, 8)
# Despite the equal names, a `Phase` is no kind byte: it names what a quorum of such votes achieves.
_KIND_OF_PHASE = {Phase.NOTARIZED: VOTE, Phase.DUMMY: DUMMY, Phase.FINALIZED: FINALIZE}


class FinalityProof(NamedTuple):
    """Parsed finality certificate. The FINALIZEs are for `top`: the last of `descendants`, or the block itself.

    `descendants` are the headers above the block, oldest first. `votes` are (replica number, signature) pairs.
    """

    votes: Votes
    descendants: tuple[Header, ...]
    top: Header
    claims: tuple[Claim, ...]

    @property
    def certificate(self) -> Certificate:
        """The FINALIZEs for `top` as a `Certificate`."""
        return Certificate(Phase.FINALIZED, iteration_of(self.top), self.top.hash, self.votes)


class Codec(Immutable):
    """Simplex codec for one committee. Pure and thread-safe; `Immutable` makes copies of an engine share it.

    `start` is the number of the block on which the committee begins to build. `iteration_of(header, start)` reads the
    iteration from the extra data, but returns 0 for blocks up to `start` and for extra data of the wrong size.
    """

    def __init__(self, committee: Committee, start: int = 0) -> None:
        self.committee = committee
        self.start = start
        # The 60 bytes cover a certificate's phase, iteration, hash and RLP prefixes; the 4 cover a header's prefix.
        certificate_max = committee.votes_bytes_max + 60
        self._finality_max = (DESCENDANTS_MAX + 1) * (HEADER_BYTES_MAX + 4) + certificate_max
        proposal_max = HEADER_BYTES_MAX + VOTE_BYTES_MAX + PROOFS_MAX * certificate_max
        # SIM-52: kind byte -> (maximum payload in bytes, decoder).
        self._kinds: dict[int, tuple[int, Callable[[list[Item]], Message]]] = {
            PROPOSAL: (proposal_max, self._decode_proposal),
            VOTE: (VOTE_BYTES_MAX, lambda items: self._decode_vote(Phase.NOTARIZED, items)),
            DUMMY: (VOTE_BYTES_MAX, lambda items: self._decode_vote(Phase.DUMMY, items)),
            FINALIZE: (VOTE_BYTES_MAX, lambda items: self._decode_vote(Phase.FINALIZED, items)),
            NOTARIZED: (certificate_max, self._decode_notarized),
            FINALIZED: (HEADER_BYTES_MAX + self._finality_max, self._decode_finalized),
            STATUS: (VOTE_BYTES_MAX, self._decode_status),
        }

    # --- to bytes -------------------------------------------------------------------------------------------------

    def encode(self, message: Message) -> bytes:
        """Encode a message without its block body. Raises Misuse for a message of another protocol."""
        if isinstance(message, Vote):
            return frame(_KIND_OF_PHASE[message.phase], self._vote_items(message))
        if isinstance(message, Proposal):
            certificates = [self.encode_certificate(certificate) for certificate in message.certificates]
            return frame(PROPOSAL, [message.header.encoded, message.claim.signature, certificates])
        if isinstance(message, Notarized):
            return frame(NOTARIZED, self.encode_certificate(message.certificate))
        if isinstance(message, Finalized):
            return frame(FINALIZED, [message.header.encoded, message.certificate])
        if isinstance(message, Status):
            return frame(STATUS, [int_to_bytes(part) for part in (message.iteration, message.final, message.gap)])
        raise Misuse(f"not a message of simplex: {type(message).__name__}")

    def _vote_items(self, vote: Vote) -> list[Encodable]:
        items: list[Encodable] = [int_to_bytes(vote.iteration), int_to_bytes(vote.sender), vote.claim.signature]
        if vote.phase is not Phase.DUMMY:
            items.append(vote.block_hash)
        return items

    def encode_certificate(self, certificate: Certificate) -> list[Encodable]:
        """Return [phase, iteration, hash (empty for DUMMY), bit field of signers, their concatenated signatures]."""
        block_hash = b"" if certificate.phase is Phase.DUMMY else certificate.block_hash
        return [
            int_to_bytes(certificate.phase),
            int_to_bytes(certificate.iteration),
            block_hash,
            *encode_votes(certificate.votes),
        ]

    def encode_finality(self, votes: Votes, descendants: tuple[Header, ...]) -> bytes:
        """Encode a block's stored certificate: a quorum of FINALIZEs for it or for its last given descendant."""
        return rlp.encode([*encode_votes(votes), [header.encoded for header in descendants]])

    # --- from bytes -----------------------------------------------------------------------------------------------

    def decode(self, payload: bytes) -> Message:
        """Decode a message. Raises DecodeError."""
        return read("simplex", self._kinds, payload)

    def decode_certificate(self, item: Item) -> Certificate:
        """Invert `encode_certificate`. Raises DecodeError unless the signers are a quorum."""
        phase_item, iteration_item, hash_item, signers, signatures = expect(as_list(item), 5)
        number = bytes_to_int(phase_item, size_max=1)
        if number not in (Phase.NOTARIZED, Phase.DUMMY, Phase.FINALIZED):
            raise DecodeError("certificate-phase", str(number))
        phase, iteration = Phase(number), u64(iteration_item)
        block_hash = DUMMY_HASH if phase is Phase.DUMMY else _block_hash(hash_item)
        if phase is Phase.DUMMY:
            as_bytes(hash_item, 0)  # raises unless the hash is empty
        return Certificate(phase, iteration, block_hash, decode_votes(self.committee, signers, signatures))

    def claims_of(self, certificate: Certificate) -> tuple[Claim, ...]:
        """Return a certificate's signatures."""
        phase, iteration, block_hash, votes = certificate
        return self.committee.claims(self.committee.digest(phase, iteration, block_hash), votes)

    def finality_claims(self, header: Header, certificate: bytes) -> tuple[Claim, ...]:
        """Return the signatures to verify for `header` to be final. Raises InvalidCertificate."""
        return self.decode_finality(header, certificate).claims

    def decode_finality(self, header: Header, certificate: bytes) -> FinalityProof:
        """Decode a finality certificate for `header`. Raises InvalidCertificate."""
        if len(certificate) > self._finality_max:
            raise InvalidCertificate("certificate-size", f"{len(certificate)} bytes, at most {self._finality_max}")
        try:
            signers, signatures, header_items = rlp.decode_list(certificate, 3)
            votes = decode_votes(self.committee, signers, signatures)
            descendants = tuple(Header.decode(as_bytes(item)) for item in as_list(header_items))
        except DecodeError as error:
            raise InvalidCertificate(error.reason, error.detail) from error
        # SIM-25: an ancestor of a final block is final; the headers between are the proof.
        # `last_descendant` raises InvalidCertificate unless they form a chain on top of `header`.
        top = last_descendant(header, descendants, DESCENDANTS_MAX)
        digest = self.committee.digest(Phase.FINALIZED, iteration_of(top, self.start), top.hash)
        return FinalityProof(votes, descendants, top, self.committee.claims(digest, votes))

    def _claim(self, sender: int, digest: bytes, signature: Item) -> Claim:
        return Claim(self.committee.ids[sender], digest, as_bytes(signature, SIGNATURE_BYTES))

    def _decode_vote(self, phase: Phase, items: list[Item]) -> Vote:
        """Decode [iteration, sender's number, signature, block hash]; a DUMMY has no hash."""
        expect(items, 3 if phase is Phase.DUMMY else 4)
        iteration, sender = u64(items[0]), decode_sender(self.committee, items[1])
        block_hash = DUMMY_HASH if phase is Phase.DUMMY else _block_hash(items[3])
        claim = self._claim(sender, self.committee.digest(phase, iteration, block_hash), items[2])
        return make_vote(phase, iteration, block_hash, sender, claim)

    def _decode_proposal(self, items: list[Item]) -> Proposal:
        header_item, signature, certificates_item = expect(items, 3)
        header = Header.decode(as_bytes(header_item))
        # Iteration 0 belongs to the starting block, which nobody proposes.
        if len(header.extra_data) != EXTRA_BYTES or not iteration_of(header, self.start):
            raise DecodeError("proposal-extra", "extra data is not a node id and an iteration")
        encoded = as_list(certificates_item)
        if len(encoded) > PROOFS_MAX:
            raise DecodeError("proposal-proofs", f"{len(encoded)} certificates, at most {PROOFS_MAX}")
        return self.make_proposal(
            header, as_bytes(signature, SIGNATURE_BYTES), tuple(self.decode_certificate(item) for item in encoded)
        )

    def make_proposal(self, header: Header, signature: bytes, certificates: tuple[Certificate, ...]) -> Proposal:
        """Assemble a proposal with all its claims. Its author is the leader of the header's iteration."""
        iteration = iteration_of(header)
        sender = self.committee.leader(iteration)
        # SIM-3: the leader's signature on a proposal is its vote for the block.
        claim = self._claim(sender, self.committee.digest(Phase.NOTARIZED, iteration, header.hash), signature)
        claims = [claim]
        for certificate in certificates:
            claims += self.claims_of(certificate)
        return Proposal(header, sender, claim, certificates, tuple(claims))

    def _decode_notarized(self, items: list[Item]) -> Notarized:
        return self.make_notarized(self.decode_certificate(items))

    def make_notarized(self, certificate: Certificate) -> Notarized:
        """Wrap a certificate in a message with its claims."""
        return Notarized(certificate, self.claims_of(certificate))

    def _decode_finalized(self, items: list[Item]) -> Finalized:
        # `read_decided` returns the header, its encoded certificate, and that certificate's claims.
        return Finalized(*read_decided(items, self.finality_claims))

    def _decode_status(self, items: list[Item]) -> Status:
        # `final` is the iteration of the sender's last final block, `gap` the first later one without a certificate.
        iteration, final, gap = (u64(item) for item in expect(items, 3))
        return Status(iteration, final, gap)


def _block_hash(item: Item) -> bytes:
    """Decode the hash of a non-dummy block. Raises DecodeError."""
    block_hash = as_bytes(item, 32)
    if block_hash == DUMMY_HASH:
        raise DecodeError("simplex-hash", "the zero hash is reserved for the dummy block")
    return block_hash
