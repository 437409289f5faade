"""Wire encoding of PBFT messages: one kind byte, then fixed-shape RLP.

Signed content needs exactly one encoding, which protobuf does not guarantee. The size limit of each kind follows from
the committee and the window. Replicas are encoded as numbers, and signers as a bit field, which excludes duplicates.

    PREPARE, COMMIT   [view, height, block hash, sender, signature]
    PRE_PREPARE       [view, header, signature]
    CHECKPOINT        [height, block hash, sender, signature]
    VIEW_CHANGE       [view, checkpoint certificate, prepared certificate, sender, signature]
    NEW_VIEW          [view, [VIEW_CHANGE, ...], signature]
    COMMITTED         [header, commit certificate]
    STATUS            [view, active, final, tip, low]

A *statement* is the (view, height, block hash) that a vote signs: ITEMS RLP items. Beside a header, its *short* form
omits height and hash: SHORT_ITEMS items. A quorum's `votes`, pairs of (replica number, signature), come in two forms:

- A `Certificate` in a VIEW_CHANGE is [view, height, block hash, signers, signatures], or [] if there is none.
- A *commit certificate* is [view, signers, signatures, descendants' headers], and proves a block final. It is stored
  and passed around as bytes, which the methods named `finality` encode and parse.

The codec verifies no signature: it attaches a `Claim` (author, digest, signature) for each, which the node verifies.
`window` is the number of heights open to votes. PBFT-n are rules of spec/pbft.md.
"""

from collections.abc import Callable
from functools import lru_cache
from operator import attrgetter
from typing import Any, NamedTuple

from raclette.chain.header import Header
from raclette.engine.message import Message
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, InvalidCertificate, Misuse
from raclette.primitives.immutable import Immutable
from raclette.primitives.rlp import (
    Encodable,
    Item,
    as_bytes,
    as_list,
    encode_bytes,
    encode_length,
    int_to_bytes,
    list_prefix,
)
from raclette.primitives.signing import SIGNATURE_BYTES, Claim
from raclette.protocols.certified import last_descendant, read_decided, read_header
from raclette.protocols.committee import OWN_BYTES, decode_sender, decode_votes, encode_signed, encode_votes
from raclette.protocols.pbft.messages import (
    CheckpointVote,
    Commit,
    Committed,
    NewView,
    Prepare,
    PrePrepare,
    Status,
    ViewChange,
    Vote,
)
from raclette.protocols.pbft.quorum import Certificate, Committee
from raclette.protocols.pbft.statement import ITEMS, SHORT_ITEMS, STATEMENT_BYTES_MAX, Statement, joined_items
from raclette.protocols.wire import expect, frame, read, u64

# A header with a node id in extra_data has about 620 bytes; the rest is room for large integers.
HEADER_BYTES_MAX = 1_024
# Besides its statement a vote has kind, number, signature and RLP prefixes. They take about 70 bytes; the rest is
# spare.
VOTE_BYTES_MAX = STATEMENT_BYTES_MAX + 109
# A certificate without the part that grows with the committee; 29 bytes are left for RLP prefixes.
CERTIFICATE_BASE_BYTES = STATEMENT_BYTES_MAX + 29

# The RLP prefix of a signature. 0x80 is RLP's offset for the length of a string.
SIGNATURE_PREFIX = encode_length(SIGNATURE_BYTES, 0x80)
# The size at which `Codec._vote_cache` is emptied: enough for the blocks in flight.
ALIKE_MAX = 256
# The most signatures in `Codec._proof_cache`, counting a quorum per proof. With four validators, this covers all blocks
# that sync (the download of missed blocks) can queue for import.
AWAITED_VOTES_MAX = 16_384

# The kind bytes. `frame(kind, items)` puts one before the RLP of a message's fields. `read` checks kind and size, and
# calls the kind's decoder, in which `expect(items, n)` raises DecodeError unless there are exactly n items.
PRE_PREPARE, PREPARE, COMMIT, CHECKPOINT, VIEW_CHANGE, NEW_VIEW, COMMITTED, STATUS = range(1, 9)

# A vote's statement as a plain tuple: a cache key that is several times faster to build than `Vote.statement`.
_signed_fields = attrgetter(*Statement._fields)


@lru_cache(maxsize=256)
def _vote_template(fields: tuple[Any, ...], signature_size: int) -> tuple[bytes, bytes]:
    """Return the bytes of an encoded vote between kind and sender, and those between sender and signature.

    Both are the same for all votes with the statement `fields`. The sender's number always takes one byte, since a
    committee has at most 128 replicas.
    """
    statement = joined_items(Statement(*fields))  # the RLP of its fields, without a list prefix
    signature_prefix = encode_length(signature_size, 0x80)
    return list_prefix(len(statement) + 1 + len(signature_prefix) + signature_size) + statement, signature_prefix


@lru_cache(maxsize=256)
def _encode_number(number: int) -> bytes:
    return encode_bytes(int_to_bytes(number))


class FinalityProof(NamedTuple):
    """Parsed commit certificate. The COMMITs are for `top`: the last of `descendants`, or the block itself."""

    statement: Statement
    votes: tuple[tuple[int, bytes], ...]
    descendants: tuple[Header, ...]
    top: Header
    claims: tuple[Claim, ...]

    @property
    def view(self) -> int:
        """The view of the COMMITs."""
        return self.statement.view


class Codec(Immutable):
    """PBFT codec for one committee, shared by threads and, through `Immutable`, by copies of an engine.

    Only its two caches change, and no result depends on them. A race can at worst lose an entry.
    """

    def __init__(self, committee: Committee, window: int) -> None:
        self.committee = committee
        self.window = window
        # A vote's bytes before the sender -> (Prepare or Commit, statement, signed digest); see `decode`.
        self._vote_cache: dict[bytes, tuple[type[Vote], Statement, bytes]] = {}
        # (Block hash, commit certificate) -> proof. `finality_claims` adds it when the block arrives, and
        # `take_finality` removes it at the block's import. None turns the cache off: at first, and after an overflow.
        # Each import turns it on, so a codec whose engine imports no blocks does not accumulate proofs.
        self._proof_cache: dict[tuple[bytes, bytes], FinalityProof] | None = None
        # One-byte RLP encoding -> replica number. RLP encodes 0 as 0x80, and 1 to 127 as themselves.
        self._senders = {int_to_bytes(number) or b"\x80": number for number in range(min(committee.size, 128))}
        # The limits are upper bounds, not exact sizes. Each signer is allowed a signature and a whole byte of the bit
        # field. For RLP prefixes, each nested VIEW-CHANGE is allowed 8 more bytes, and each header 4.
        certificate_max = committee.size * (SIGNATURE_BYTES + 1) + CERTIFICATE_BASE_BYTES
        # A VIEW-CHANGE has two certificates: of a checkpoint, and of a prepared block.
        view_change_max = 2 * certificate_max + VOTE_BYTES_MAX
        # PBFT-52: kind byte -> (largest payload in bytes, decoder of its RLP items).
        self._kinds: dict[int, tuple[int, Callable[[list[Item]], Message]]] = {
            PRE_PREPARE: (HEADER_BYTES_MAX + VOTE_BYTES_MAX, self._decode_pre_prepare),
            PREPARE: (VOTE_BYTES_MAX, self._decode_prepare),
            COMMIT: (VOTE_BYTES_MAX, self._decode_commit),
            CHECKPOINT: (VOTE_BYTES_MAX, self._decode_checkpoint),
            VIEW_CHANGE: (view_change_max, self._view_change),
            NEW_VIEW: (committee.size * (view_change_max + 8) + VOTE_BYTES_MAX, self._decode_new_view),
            # The decided block's header, and room for the `window + 1` headers that `_parse_finality` allows for.
            COMMITTED: ((window + 2) * (HEADER_BYTES_MAX + 4) + certificate_max, self._decode_committed),
            STATUS: (VOTE_BYTES_MAX, self._decode_status),
        }

    # --- to bytes -------------------------------------------------------------------------------------------------

    def encode(self, message: Message) -> bytes:
        """Encode a message without its block body. Raises Misuse for a message of another protocol."""
        if isinstance(message, Vote):
            kind = PREPARE if isinstance(message, Prepare) else COMMIT
            sender, signature = message.signed
            before_sender, after_sender = _vote_template(_signed_fields(message), len(signature))
            return bytes((kind,)) + before_sender + _encode_number(sender) + after_sender + signature
        if isinstance(message, PrePrepare):
            # A PRE-PREPARE doubles as the primary's PREPARE, which is `message.vote`.
            short = message.vote.statement.encode_short()
            return frame(PRE_PREPARE, [*short, message.header.encoded, message.claim.signature])
        if isinstance(message, CheckpointVote):
            return frame(
                CHECKPOINT,
                [
                    int_to_bytes(message.height),
                    message.block_hash,
                    int_to_bytes(message.sender),
                    message.claim.signature,
                ],
            )
        if isinstance(message, ViewChange):
            return bytes((VIEW_CHANGE,)) + rlp.encode(self._view_change_item(message))
        if isinstance(message, NewView):
            changes: list[Encodable] = [self._view_change_item(change) for change in message.view_changes]
            return frame(NEW_VIEW, [int_to_bytes(message.view), changes, message.claim.signature])
        if isinstance(message, Committed):
            return frame(COMMITTED, [message.header.encoded, message.certificate])
        if isinstance(message, Status):
            # `active` is False during a view change. Then come the heights of the last final block, of the last
            # accepted block, and of the low watermark.
            numbers = (message.view, int(message.active), message.final, message.tip, message.low)
            return frame(STATUS, [int_to_bytes(number) for number in numbers])
        raise Misuse(f"not a message of pbft: {type(message).__name__}")

    def encode_certificate(self, certificate: Certificate | None) -> list[Encodable]:
        """Return the statement's items, signers and signatures, or [] for None."""
        if certificate is None:
            return []
        return [*certificate.statement.encode(), *encode_votes(certificate.votes)]

    def encode_finality(
        self, statement: Statement, votes: tuple[tuple[int, bytes], ...], descendants: tuple[Header, ...]
    ) -> bytes:
        """Encode a block's stored certificate: a quorum of COMMITs for it or for its last given descendant."""
        headers = rlp.encode([header.encoded for header in descendants]) if descendants else list_prefix(0)
        # `encode_signed` makes one list of the encoded view, the votes' signers and signatures, and the headers.
        return encode_signed(joined_items(statement, short=True), votes, headers)

    def view_change_content(self, view: int, checkpoint: Certificate | None, prepared: Certificate | None) -> bytes:
        """Return the bytes that a VIEW-CHANGE signs."""
        return rlp.encode([int_to_bytes(view), self.encode_certificate(checkpoint), self.encode_certificate(prepared)])

    def _view_change_item(self, change: ViewChange) -> list[Encodable]:
        return [
            int_to_bytes(change.view),
            self.encode_certificate(change.checkpoint),
            self.encode_certificate(change.prepared),
            int_to_bytes(change.sender),
            change.claim.signature,
        ]

    # --- from bytes -----------------------------------------------------------------------------------------------

    def decode(self, payload: bytes) -> Message:
        """Decode a message. Raises DecodeError."""
        # Fast path: equal votes differ only in their last `OWN_BYTES`, which hold the sender (1 byte), the signature's
        # RLP prefix (2 bytes) and the signature.
        prefix, suffix = payload[:-OWN_BYTES], payload[-OWN_BYTES:]
        cached, sender = self._vote_cache.get(prefix), self._senders.get(suffix[:1])
        if cached is not None and sender is not None and suffix[1:3] == SIGNATURE_PREFIX:
            vote_class, statement, digest = cached
            return vote_class(*statement, sender, Claim(self.committee.ids[sender], digest, suffix[3:]))
        message = read("pbft", self._kinds, payload)
        # Cache the prefix only if the full decoder found the same sender, which confirms the split at OWN_BYTES.
        if isinstance(message, Vote) and sender == message.sender:
            if len(self._vote_cache) >= ALIKE_MAX:
                self._vote_cache.clear()
            # Cache both phases: the COMMITs that follow the PREPAREs have the same prefix, except for the kind byte.
            statement, committee = message.statement, self.committee
            self._vote_cache[bytes((PREPARE,)) + prefix[1:]] = Prepare, statement, committee.prepare_digest(statement)
            self._vote_cache[bytes((COMMIT,)) + prefix[1:]] = Commit, statement, committee.commit_digest(statement)
        return message

    def decode_certificate(self, item: Item) -> Certificate | None:
        """Invert `encode_certificate`. Raises DecodeError unless the signers are a quorum."""
        items = as_list(item)
        if not items:
            return None
        *statement_items, signers, signatures = expect(items, ITEMS + 2)
        votes = self._votes(signers, signatures)
        return Certificate(Statement.decode(statement_items), votes)

    def finality_claims(self, header: Header, certificate: bytes) -> tuple[Claim, ...]:
        """Return the signatures to verify for `header` to be final. Raises InvalidCertificate."""
        proofs, key = self._proof_cache, (header.hash, certificate)
        if proofs is not None and (proof := proofs.get(key)) is not None:
            return proof.claims
        proof = self.decode_finality(header, certificate)
        # `take_finality` could not reuse a proof with descendants, whose `top` is another header.
        if proofs is not None and not proof.descendants:
            proofs[key] = proof
            if len(proofs) * self.committee.quorum > AWAITED_VOTES_MAX:
                self._proof_cache = None
        return proof.claims

    def take_finality(self, header: Header, certificate: bytes) -> FinalityProof:
        """Return `decode_finality` for a block's import, and drop it from the cache. Raises InvalidCertificate."""
        proofs = self._proof_cache = self._proof_cache or {}  # enables the cache if it is disabled
        proof = proofs.pop((header.hash, certificate), None)
        # The engine tests `proof.top is header`, so a proof cached for an equal but distinct header object is unusable.
        return proof if proof is not None and proof.top is header else self.decode_finality(header, certificate)

    def decode_finality(self, header: Header, certificate: bytes) -> FinalityProof:
        """Decode a commit certificate for `header`. Raises InvalidCertificate."""
        proof = self._parse_finality(header, certificate)
        # PBFT-25: an ancestor of a committed block is committed; the headers between are the proof.
        last_descendant(header, proof.descendants, self.window)  # raises unless they form a chain within the limit
        return proof

    def _parse_finality(self, header: Header, certificate: bytes) -> FinalityProof:
        """Decode a commit certificate without checking that its headers form a chain. Raises InvalidCertificate."""
        signers_max = self.committee.size * (SIGNATURE_BYTES + 1)
        # This only bounds the work of parsing, with a header to spare. `decode_finality` limits their number.
        size_max = (self.window + 1) * (HEADER_BYTES_MAX + 4) + signers_max + CERTIFICATE_BASE_BYTES
        if len(certificate) > size_max:
            raise InvalidCertificate("certificate-size", f"{len(certificate)} bytes, at most {size_max}")
        try:
            *short_statement, signers, signatures, header_items = rlp.decode_list(certificate, SHORT_ITEMS + 3)
            votes = self._votes(signers, signatures)
            descendants = tuple(Header.decode(as_bytes(item)) for item in as_list(header_items))
            top = descendants[-1] if descendants else header
            statement = Statement.decode_short(short_statement, top)
        except DecodeError as error:
            raise InvalidCertificate(error.reason, error.detail) from error
        claims = self.committee.claims(self.committee.commit_digest(statement), votes)
        return FinalityProof(statement, votes, descendants, top, claims)

    def finality_view(self, certificate: bytes) -> int:
        """Return a certificate's view without decoding the rest. Raises InvalidCertificate."""
        try:
            # `header_at` reads one RLP prefix, and returns whether the item is a list and where its content lies.
            is_list, start, end = rlp.header_at(certificate, 0, len(certificate))
            is_nested, view_start, view_end = rlp.header_at(certificate, start, end)
        except DecodeError as error:
            raise InvalidCertificate(error.reason, error.detail) from error
        if not is_list or is_nested or view_end - view_start > 8:  # a view has at most 64 bits
            raise InvalidCertificate("certificate-view", "does not begin with a view")
        return int.from_bytes(certificate[view_start:view_end], "big")

    def _votes(self, signers: Item, signatures: Item) -> tuple[tuple[int, bytes], ...]:
        # PBFT-4: this raises DecodeError unless the signers are a quorum of distinct replicas.
        return decode_votes(self.committee, signers, signatures)

    def _sender(self, item: Item) -> int:
        return decode_sender(self.committee, item)

    def _claim(self, sender: int, digest: bytes, signature: Item) -> Claim:
        return Claim(self.committee.ids[sender], digest, as_bytes(signature, SIGNATURE_BYTES))

    def _decode_prepare(self, items: list[Item]) -> Prepare:
        statement, sender, signature = self._decode_vote_fields(items)
        return Prepare(*statement, sender, self._claim(sender, self.committee.prepare_digest(statement), signature))

    def _decode_commit(self, items: list[Item]) -> Commit:
        statement, sender, signature = self._decode_vote_fields(items)
        return Commit(*statement, sender, self._claim(sender, self.committee.commit_digest(statement), signature))

    def _decode_vote_fields(self, items: list[Item]) -> tuple[Statement, int, Item]:
        """Return the statement, the sender's number and the signature item of a PREPARE or COMMIT."""
        *statement_items, sender, signature = expect(items, ITEMS + 2)
        return Statement.decode(statement_items), self._sender(sender), signature

    def _decode_pre_prepare(self, items: list[Item]) -> PrePrepare:
        *short, header_item, signature = expect(items, SHORT_ITEMS + 2)
        header = read_header(as_bytes(header_item))
        statement = Statement.decode_short(short, header)
        # PBFT-3: the message names no sender. Its signature is the PREPARE of the view's primary.
        sender = self.committee.primary(statement.view)
        claim = self._claim(sender, self.committee.prepare_digest(statement), signature)
        return PrePrepare.of(Prepare(*statement, sender, claim), header)

    def _decode_checkpoint(self, items: list[Item]) -> CheckpointVote:
        height_item, hash_item, sender_item, signature = expect(items, 4)
        height, block_hash, sender = u64(height_item), as_bytes(hash_item, 32), self._sender(sender_item)
        digest = self.committee.checkpoint_digest(height, block_hash)
        return CheckpointVote(height, block_hash, sender, self._claim(sender, digest, signature))

    def _view_change(self, items: list[Item]) -> ViewChange:
        """Decode a VIEW-CHANGE, on its own or inside a NEW-VIEW."""
        view_item, checkpoint_item, prepared_item, sender_item, signature = expect(items, 5)
        return self.make_view_change(
            u64(view_item),
            self.decode_certificate(checkpoint_item),
            self.decode_certificate(prepared_item),
            self._sender(sender_item),
            as_bytes(signature, SIGNATURE_BYTES),
        )

    def make_view_change(
        self,
        view: int,
        checkpoint: Certificate | None,
        prepared: Certificate | None,
        sender: int,
        signature: bytes,
    ) -> ViewChange:
        """Assemble a VIEW-CHANGE. Its last field, `proof`, lists its own claim and those of its certificates."""
        committee = self.committee
        digest = committee.view_change_digest(self.view_change_content(view, checkpoint, prepared))
        claim = Claim(committee.ids[sender], digest, signature)
        claims = [claim]
        if checkpoint is not None:
            claims += committee.claims(
                committee.checkpoint_digest(checkpoint.height, checkpoint.block_hash), checkpoint.votes
            )
        if prepared is not None:
            claims += committee.claims(committee.prepare_digest(prepared.statement), prepared.votes)
        return ViewChange(view, checkpoint, prepared, sender, claim, tuple(claims))

    def _decode_new_view(self, items: list[Item]) -> NewView:
        view_item, changes_item, signature = expect(items, 3)
        changes = tuple(self._view_change(as_list(item)) for item in as_list(changes_item))
        return self.make_new_view(u64(view_item), changes, as_bytes(signature, SIGNATURE_BYTES))

    def make_new_view(self, view: int, changes: tuple[ViewChange, ...], signature: bytes) -> NewView:
        """Assemble a NEW-VIEW with all its claims, without duplicates.

        The primary signs the VIEW-CHANGEs' signatures, which in turn cover their contents.
        """
        sender = self.committee.primary(view)
        digest = self.committee.new_view_digest(view, b"".join(change.claim.signature for change in changes))
        claim = Claim(self.committee.ids[sender], digest, signature)
        claims = dict.fromkeys((claim, *(inner for change in changes for inner in change.proof)))
        return NewView(view, changes, sender, claim, tuple(claims))

    def _decode_committed(self, items: list[Item]) -> Committed:
        """Decode the announcement of a final block into its header, certificate and claims."""
        return Committed(*read_decided(items, self.finality_claims))

    def _decode_status(self, items: list[Item]) -> Status:
        view, active, final, tip, low = (u64(item) for item in expect(items, 5))
        if active > 1:
            raise DecodeError("pbft-status", f"active is {active}")
        return Status(view, bool(active), final, tip, low)
