"""Whether a node's database has every vote of its key. A node without that voting record does not sign (TERM-50).

A validator that has forgotten its votes, as after a restore from a backup, could contradict them. Votes count only
within a *term*, the period of one validator set, so it can safely sign again in a term that begins after the loss:

1. The database is marked as *lost* with a fresh random string, the *salt*. The node stops signing.
2. The node shows its operator a *code*: the salt and the start of the node id.
3. The validators begin a term that lists the code in `term.record.codes` (a *renewal*; `term.record` is the term's
   definition, not a voting record). No term from before the loss can know the salt, so the node signs again.

The salt stays stored; `silence_of` works out from the terms whether it still applies. A database can also be:

- *replaced*: a renewal has given the key's *seat*, its place among the validators, to a database with another salt.
  This one must not sign (TERM-55).
- *new*: created empty, so its key may have signed elsewhere. It signs, but notes its first signatures; any other
  signature of its key makes it lost (TERM-53).
- *waived*: the operator has ordered it to sign without a renewal, by `raclette db sign-again`.

The host, which runs the deterministic node, marks a database when it creates or restores it. It also draws the random
bytes, since the node's seeded generator would repeat. All marks are rows of the table `meta`, which backups omit and
the installation of a snapshot keeps. An unmarked database is taken to have all its votes. TERM-n: see spec/terms.md.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import NamedTuple

from raclette.engine.contract import Engine, shows_unknown_vote
from raclette.engine.events import BlockReceived, Event, Received
from raclette.engine.message import CarriesBlock, carries_block
from raclette.node import wire
from raclette.node.outbound import Outbound
from raclette.primitives.errors import PeerFault
from raclette.primitives.signing import SIGNATURE_BYTES, Claim, Signer, digest_of
from raclette.protocols import Protocol
from raclette.protocols.certified import Synced
from raclette.protocols.terms import Approvals, Terms
from raclette.protocols.terms.messages import Handover
from raclette.protocols.terms.record import BORDER
from raclette.protocols.terms.renewals import SALT_BYTES, Code
from raclette.store.contract import Batch, Reader, Store, Table

# The salt of a lost database. The node signs again only once a term lists a code with it.
LOST_KEY = b"node/record-lost"
# The salts of the last `draw_code`, which the operator may have seen, separated by spaces. They count only while they
# include the salt in LOST_KEY; a later `mark_lost` thus voids them.
SHOWN_KEY = b"node/record-shown"
# Marks a new database. It holds RANDOM_BYTES for a later salt, then the first PREFIX_BYTES of each signed digest.
NEW_KEY = b"node/record-new"
# After `db sign-again`: the salts whose codes must not make this database count as replaced, separated by spaces.
WAIVED_KEY = b"node/record-waived"
# The time of the first start after `db sign-again`, in seconds. The waiver covers the votes for blocks until then.
WAIVED_AT_KEY = b"node/record-waived-at"
RANDOM_BYTES, PREFIX_BYTES = SALT_BYTES, 8
# TERM-53: a database stops being new after so many signatures. This bounds the row NEW_KEY and its extra flushes.
NEW_SIGNATURES_MAX = 256


class Silence(NamedTuple):
    """Why a database must not sign: it awaits a renewal with its `salt`, or another database has its seat.

    At most one field is set. `Silence()`, with neither, means that it may sign; `any(silence)` tests the two fields.
    """

    salt: str = ""
    is_replaced: bool = False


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
    """Return random bytes as a salt. The "r" keeps a code from being read as a number."""
    return "r" + random[:RANDOM_BYTES].hex()


def mark_lost(store: Store, random: bytes) -> None:
    """Mark a stopped node's record as lost, with bytes drawn after the loss. The caller syncs the store to disk.

    A stopped database may be copied, and two copies must not share a salt. So the node's next start draws another one.
    A running node calls `draw_code` instead.
    """
    salt = salt_of(random).encode()
    # The value None deletes a row.
    store.write(Batch((Table.META, LOST_KEY, salt), (Table.META, NEW_KEY, None), (Table.META, WAIVED_KEY, None)))


def draw_code(store: Store, random: bytes, earlier: str = "") -> None:
    """Mark the record as lost, with a salt that the node shows its operator and keeps on restart. The caller syncs.

    `earlier` is a previous salt that the operator may have seen. A renewal with either salt lets the node sign again.
    """
    salt = salt_of(random)
    rows = {LOST_KEY: salt.encode(), SHOWN_KEY: f"{salt} {earlier}".encode(), NEW_KEY: None, WAIVED_KEY: None}
    store.write(Batch(*((Table.META, key, value) for key, value in rows.items())))


def is_drawn_by_node(store: Reader) -> bool:
    """Return whether the database's salt is from `draw_code`, and not from a command or a release before 0.18."""
    return bool(_salts(store, LOST_KEY) & _salts(store, SHOWN_KEY))


def waive(store: Store, terms: Terms | None = None) -> None:
    """Let the node sign again, regardless of its key's earlier votes, on its operator's order (TERM-52).

    Afterwards, no code that `terms` already list makes the database count as replaced. Nor does the database's own
    code, which a renewal that is under way may still list.
    """
    known = {code.salt for term in terms.all for code in term.record.codes} if terms else set()
    salts = " ".join(sorted(known | _own_salts(store))).encode()
    rows = {LOST_KEY: None, NEW_KEY: None, WAIVED_KEY: salts, WAIVED_AT_KEY: None}
    store.write(Batch(*((Table.META, key, value) for key, value in rows.items())))
    store.sync()


def _salts(store: Reader, key: bytes) -> set[str]:
    return set((store.get(Table.META, key) or b"").decode().split())


def _own_salts(store: Reader) -> set[str]:
    """Return the salts with which a renewal lets this database sign again."""
    return _salts(store, SHOWN_KEY if is_drawn_by_node(store) else LOST_KEY)


def silence_of(store: Reader, node_id: bytes, terms: Terms | None = None) -> Silence:
    """Return why the database must not sign in the last of `terms` (TERM-51, TERM-55); `Silence()` if it may."""
    salt = (store.get(Table.META, LOST_KEY) or b"").decode()
    own_salts = _own_salts(store)
    known_salts = own_salts | _salts(store, WAIVED_KEY)
    # Replay the renewals, oldest first. One for another database of this key takes the seat away; one for this database
    # gives it back.
    is_lost, is_replaced = bool(salt), False
    for term in terms.all if terms else ():
        codes = term.record.codes
        if any(replaces(code, node_id, known_salts) for code in codes):
            is_replaced = True
        # `Code.of` names salt and node. The older form `Code(salt)` names no node, so it does not silence another
        # database with this key. It therefore counts only while this one is lost: if it revived a replaced database,
        # two would sign.
        elif any(Code.of(own, node_id) in codes or (is_lost and Code(own) in codes) for own in own_salts):
            is_lost = is_replaced = False
    # Lost outranks replaced: such a database cannot tell whether the other code is older than its loss.
    return Silence(salt) if is_lost else Silence(is_replaced=is_replaced)


def replaces(code: Code, node_id: bytes, known_salts: set[str]) -> bool:
    """Return whether the code gives this node's seat to a database that has none of the `known_salts`."""
    return code.names(node_id) and code.salt not in known_salts


def claims_in(content: object, engine: Engine) -> Iterator[Claim]:
    """Yield the signatures, as (author, digest, signature), in a peer's verified message for `notice_loss`.

    Approvals of a validator change are skipped: operators' commands sign them too, so an unknown one proves no loss.
    So are the certificate of a *border* (a term's last block) and its announcement, `Handover`, which contain them.
    """
    if isinstance(content, wire.ConsensusMessage) and not isinstance(content.message, Approvals | Handover):
        yield from content.message.claims()
    elif isinstance(content, wire.Headers):
        for header, certificate in content.items:
            if certificate and header.nonce != BORDER:  # this special nonce marks a border
                with suppress(PeerFault):  # a term may have ended since the frame was verified
                    yield from engine.check_certificate(header, certificate)


def _block_in(event: Event) -> CarriesBlock | None:
    """Return the event's message if it carries a block. A downloaded, certified block is wrapped as a message."""
    if type(event) is Received:
        return event.message if carries_block(event.message) else None
    if type(event) is BlockReceived and event.certificate:
        return Synced(event.block.header, event.certificate, proof=())
    return None


class VotingRecord:
    """The state of one node's voting record, and a wrapper of its `Signer` that notes a new database's signatures.

    It detects a loss in two ways. `notice_loss` compares peers' messages with the signatures noted while `is_new`.
    `notice_unknown_vote` has the engine compare them with its stored votes, and also works for older databases.

    `sign` itself never refuses: the node must ask `may_sign`. `silence` caches `silence_of`, and ignores renewals until
    `look` has been given the terms. `out` supplies the time, and takes requests to flush the store.
    """

    def __init__(self, store: Store, out: Outbound, signer: Signer, protocol: Protocol) -> None:
        self._store, self._out, self._signer = store, out, signer
        self.public_key = signer.public_key
        self.silence = silence_of(store, self.public_key) if keeps_votes(protocol) else Silence()
        row = store.get(Table.META, NEW_KEY) or b""
        self.is_new = bool(row) and keeps_votes(protocol)
        self._random = row[:RANDOM_BYTES]  # for the salt, should the record turn out to be lost
        # The first bytes of each digest that this new database has signed.
        self._signed = [row[at : at + PREFIX_BYTES] for at in range(RANDOM_BYTES, len(row), PREFIX_BYTES)]

    @property
    def salt(self) -> str:
        """The salt that awaits its renewal; empty if the record is not lost."""
        return self.silence.salt

    def may_sign(self, terms: Terms) -> bool:
        """Return whether this database may sign in the last of these terms."""
        return not any(silence_of(self._store, self.public_key, terms))

    def look(self, terms: Terms) -> bool:
        """Update `silence` for these terms; return whether it has changed."""
        before, self.silence = self.silence, silence_of(self._store, self.public_key, terms)
        return self.silence != before

    def sign(self, digest: bytes) -> bytes:
        """Sign the digest. A new database notes it on disk before the signature can reach the network."""
        if self.is_new and digest[:PREFIX_BYTES] not in self._signed:
            self._signed.append(digest[:PREFIX_BYTES])
            self.is_new = len(self._signed) < NEW_SIGNATURES_MAX
            row = self._random + b"".join(self._signed) if self.is_new else None  # None deletes the mark
            self._store.write(Batch((Table.META, NEW_KEY, row)))
            self._out.promise()  # makes the host flush the store before it sends the next frame
        return self._signer.sign(digest)

    def draw(self, alpha: bytes) -> bytes:
        """Return the key's verifiable random draw (VRF) for the input `alpha`. It is not a vote, so it is not noted."""
        return self._signer.draw(alpha)

    def notice_loss(self, claims: Iterable[Claim]) -> bool:
        """Mark the record as lost and return True if this key has made a signature that this new database lacks."""
        # The test of the length leaves out claims that are not signatures, such as VRF proofs.
        own = (one for one in claims if one.author == self.public_key and len(one.signature) == SIGNATURE_BYTES)
        # A replaced database sees the signatures of the one that took its seat. They do not show a loss.
        if not self.is_new or self.silence.is_replaced or all(one.digest[:PREFIX_BYTES] in self._signed for one in own):
            return False
        self._mark_lost()
        return True

    def start(self, seconds: int) -> None:
        """At the first start after a waiver, store the time up to which unknown votes of this key are tolerated.

        `seconds` is the later of the clock and the last final block's timestamp.
        """
        waived, waived_at = self._store.get_many(Table.META, [WAIVED_KEY, WAIVED_AT_KEY])
        if waived is not None and waived_at is None:
            self._store.write(Batch((Table.META, WAIVED_AT_KEY, b"%d" % seconds)))

    def notice_unknown_vote(self, event: Event, engine: Engine) -> bool:
        """Mark the record as lost and return True if the event has an unrecorded vote of this key (TERM-58)."""
        message = _block_in(event)
        if message is None or any(self.silence) or not shows_unknown_vote(engine, message, self.public_key):
            return False
        waived, waived_at = self._store.get_many(Table.META, [WAIVED_KEY, WAIVED_AT_KEY])
        # The operator's waiver excuses votes for blocks up to its time, or all votes until `start` has set that time.
        if waived is not None and (waived_at is None or message.header.timestamp <= int(waived_at)):
            return False
        self._mark_lost()
        return True

    def _mark_lost(self) -> None:
        """Mark the record as lost, and have the mark flushed to disk before any later effect."""
        # The salt depends on the time, so that two copies of one database get different salts.
        draw_code(self._store, digest_of("raclette/record/salt", self.public_key, self._random, self._out.now))
        self._out.barrier()
        self.is_new, self.silence = False, silence_of(self._store, self.public_key)
