"""Whether a node's database has every vote of its key. A node without that voting record does not sign (TERM-50).

The host marks a database when it creates or restores it, and draws the randomness, since the node's own would repeat.
Both rows are in `meta`, so backups omit them and snapshots keep them. A database with neither has a whole record.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress

from raclette.engine.contract import Engine
from raclette.node import wire
from raclette.node.outbound import Outbound
from raclette.primitives.errors import PeerFault
from raclette.primitives.signing import SIGNATURE_BYTES, Claim, Signer, digest_of
from raclette.protocols import Protocol
from raclette.protocols.terms import Approvals, Terms
from raclette.protocols.terms.messages import Handover
from raclette.protocols.terms.record import BORDER
from raclette.store.contract import Batch, Reader, Store, Table

# The salt that a term must have before the node signs in it.
LOST_KEY = b"node/record-lost"
# Of a new database: random bytes, then the start of each digest that it has signed.
NEW_KEY = b"node/record-new"
RANDOM_BYTES, PREFIX_BYTES = 16, 8
# TERM-53: a database stops being new after so many signatures.
NEW_SIGNATURES_MAX = 256
# The letter keeps a salt from being read as a number.
SALT_PATTERN = f"r[0-9a-f]{{{2 * RANDOM_BYTES}}}"


def keeps_votes(protocol: Protocol) -> bool:
    """Return whether the protocol's nodes have a voting record; those that only mine have none."""
    return not (protocol.declared.final_by_work or protocol.has_mining_rule)


def is_marked(store: Reader) -> bool:
    """Return whether the database is marked as new, or its record as lost."""
    return any(store.get_many(Table.META, [LOST_KEY, NEW_KEY]))


def is_new(store: Reader) -> bool:
    """Return whether the database is marked as new."""
    return store.get(Table.META, NEW_KEY) is not None


def mark_new(store: Store, random: bytes) -> None:
    """Mark an empty database whose key may have signed on another machine. The caller syncs."""
    store.write(Batch((Table.META, NEW_KEY, random[:RANDOM_BYTES])))


def salt_of(random: bytes) -> str:
    """Return random bytes as a salt, which operators know as the code of a renewal."""
    return "r" + random[:RANDOM_BYTES].hex()


def mark_lost(store: Store, random: bytes) -> None:
    """Mark the record as lost, with bytes that were drawn after the loss. The caller syncs."""
    store.write(Batch((Table.META, LOST_KEY, salt_of(random).encode()), (Table.META, NEW_KEY, None)))


def waive(store: Store) -> None:
    """Let the node sign whatever its key has signed before, on its operator's order (TERM-52)."""
    store.write(Batch((Table.META, LOST_KEY, None), (Table.META, NEW_KEY, None)))
    store.sync()


def awaited_salt(store: Reader, terms: Terms | None = None) -> str:
    """Return the salt of a lost record; empty if the record is whole, or one of `terms` has renewed it (TERM-51)."""
    salt = store.get(Table.META, LOST_KEY) or b""
    is_renewed = terms is not None and any(salt in term.record.settings for term in terms.all)
    return "" if is_renewed else salt.decode()


def claims_in(content: object, engine: Engine) -> Iterator[Claim]:
    """Yield the verified signatures of a frame that only engines make: commands sign the approvals of borders."""
    if isinstance(content, wire.ConsensusMessage) and not isinstance(content.message, Approvals | Handover):
        yield from content.message.claims()
    elif isinstance(content, wire.Headers):
        for header, certificate in content.items:
            if certificate and header.nonce != BORDER:
                with suppress(PeerFault):  # a term may have ended since the gate read the frame
                    yield from engine.check_certificate(header, certificate)


class VotingRecord:
    """One node's state of its record, and the `Signer` that notes a new database's signatures.

    `salt` is not empty while the node must not sign.
    """

    def __init__(self, store: Store, out: Outbound, signer: Signer, protocol: Protocol) -> None:
        self._store, self._out, self._signer = store, out, signer
        self.public_key = signer.public_key
        self.salt = awaited_salt(store) if keeps_votes(protocol) else ""
        row = store.get(Table.META, NEW_KEY) or b""
        self.is_new = bool(row) and keeps_votes(protocol)
        self._random = row[:RANDOM_BYTES]
        self._signed = [row[at : at + PREFIX_BYTES] for at in range(RANDOM_BYTES, len(row), PREFIX_BYTES)]
        # The terms that were last searched for the salt.
        self._searched: Terms | None = None

    def sign(self, digest: bytes) -> bytes:
        """Sign. A new database notes that on disk before any frame leaves."""
        if self.is_new and digest[:PREFIX_BYTES] not in self._signed:
            self._signed.append(digest[:PREFIX_BYTES])
            self.is_new = len(self._signed) < NEW_SIGNATURES_MAX
            row = self._random + b"".join(self._signed) if self.is_new else None
            self._store.write(Batch((Table.META, NEW_KEY, row)))
            self._out.promise()
        return self._signer.sign(digest)

    def draw(self, alpha: bytes) -> bytes:
        """Return the key's lot, which promises nothing."""
        return self._signer.draw(alpha)

    def notice_loss(self, claims: Iterable[Claim]) -> bool:
        """Mark the record as lost and return True if a verified claim is of this key but not of this new database."""
        own = (one for one in claims if one.author == self.public_key and len(one.signature) == SIGNATURE_BYTES)
        if not self.is_new or all(one.digest[:PREFIX_BYTES] in self._signed for one in own):
            return False
        # The time tells apart two copies of one unstarted database.
        mark_lost(self._store, digest_of("raclette/record/salt", self._random, self._out.now))
        self._out.barrier()
        self.is_new, self.salt = False, awaited_salt(self._store)
        return True

    def notice_renewal(self, terms: Terms) -> bool:
        """Clear `salt` and return True if one of these terms has it."""
        if not self.salt or terms is self._searched:
            return False
        self._searched, self.salt = terms, awaited_salt(self._store, terms)
        return not self.salt
