"""Verification of a snapshot from an untrusted source, for `raclette join` and the simulator.

A snapshot is the state after one certified block, with the proof from genesis to that block; `snapshot.py` describes
its tables. No row is copied into a database: each is verified here, and `snapshot_install.py` makes the database's rows
from the result.

Trust passes from genesis to the state in three steps:

1. A *term* is the period of one validator set, and begins above its *base* block. A *border* is a term's last block
   with the proof of the next set. So the borders prove each term's validators, from genesis on.
2. The validators' certificate proves the snapshot's newest header, the *top*. Parent hashes prove the older ones.
3. The headers' Merkle roots prove the transactions, the receipts and the state.

Former validators could still sign another history, so `_check_past` compares the snapshot with what the receiver knows.
That includes a *trusted block*, which its operator knows to be final, and *resets*: borders that operators imposed
without a proof.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from raclette.chain.archive import FirstKept
from raclette.chain.block import Block
from raclette.chain.header import ADDRESS_BYTES, EMPTY_ROOT, Header
from raclette.chain.limits import RETENTION, Retention
from raclette.chain.receipt import Receipt
from raclette.chain.roots import ordered_root
from raclette.chain.storage_keys import code_key, has_stub_root, is_account, is_code, is_slot, with_root
from raclette.chain.trie.bulk import nodes_of_state, root_of_nodes
from raclette.chain.verify import verify_beyond_root
from raclette.node.host import FRAME_BYTES_MAX
from raclette.node.snapshot import FORMAT
from raclette.node.trusted_block import TrustedBlock
from raclette.primitives.errors import PeerFault
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.signing import Ed25519Verifier, Verifier
from raclette.primitives.units import MEBIBYTE
from raclette.protocols.terms import Border, Terms
from raclette.protocols.terms.record import BORDER
from raclette.store.contract import Table
from raclette.store.row_file import Row, RowReader

# The bytes of memory that a row is assumed to need beyond its key and value, for its objects and dictionary entry.
ROW_OVERHEAD = 160
# The tables in the order in which a snapshot has them. CONSENSUS holds the borders.
_ORDER = (Table.CONSENSUS, Table.HEADERS, Table.CERTIFICATES, Table.BODIES, Table.RECEIPTS, Table.STATE)
_BLOCK_TABLES = _ORDER[2:5]  # certificates, bodies and receipts, each keyed by block hash
_VERIFIER = Ed25519Verifier()


class Known(NamedTuple):
    """What the receiver knows already: its terms, its last final block, and its operator's resets and trusted block."""

    terms: Terms
    final: Header
    resets: Collection[Border] = ()
    trusted: TrustedBlock | None = None


class Snapshot(NamedTuple):
    """The verified content of a snapshot. `headers` and `blocks` are newest first."""

    terms: Terms
    headers: list[Header]
    certificates: dict[bytes, bytes]  # by block hash; only the top block is sure to have one
    blocks: list[tuple[Block, list[Receipt]]]
    state: dict[bytes, bytes]
    # The nodes of the state's trie, computed from `state`.
    nodes: list[tuple[bytes, bytes]]

    @property
    def kept(self) -> FirstKept:
        """The heights from which the receiver will have all blocks and all headers."""
        # Every node has block 0, so a run down to block 1 leaves no gap. `FirstKept` expresses that as 0.
        lowest_block, _ = self.blocks[-1]
        return FirstKept(*(first.number if first.number > 1 else 0 for first in (lowest_block, self.headers[-1])))


def check_manifest(manifest: dict[str, Any], genesis_hash: bytes) -> None:
    """Raise PeerFault if the snapshot has an unknown format or names another chain."""
    if (value := manifest.get("snapshot_format")) != FORMAT:
        raise PeerFault("format", f"it has snapshot format {value!r:.20}; this version reads {FORMAT}")
    if (value := manifest.get("genesis")) != f"0x{genesis_hash.hex()}":
        raise PeerFault("foreign", f"it is of a chain with block 0 {value!r:.68}; expected 0x{genesis_hash.hex()}")


def verify_snapshot(
    reader: RowReader, known: Known, bytes_max: int, verifier: Verifier = _VERIFIER, windows: Retention = RETENTION
) -> Snapshot:
    """Read a snapshot that takes at most `bytes_max` in memory, and verify all of it; the state is read last.

    `windows` says how many ancestors' headers the snapshot must have, and how many whole blocks it may have.
    Raises PeerFault if the snapshot is unacceptable, and passes on the reader's StoreRefused or OSError.
    """
    genesis = known.terms.all[0].base  # term 0 begins above block 0
    check_manifest(reader.manifest, genesis.hash)
    tables = _TableReader(reader, bytes_max)
    borders = (Border.decode(value) for _, value in tables.rows(Table.CONSENSUS))
    # Verify each border in turn, from term 0 on. A reset passes only if the receiver knows it.
    terms = Terms(known.terms.all[:1]).verified(borders, verifier, {*known.resets, *known.terms.borders})
    headers = _decode_header_chain(tables.rows(Table.HEADERS, windows.snapshot_headers + 1), genesis)  # + 1: the top
    _check_past(terms, headers, known)
    certificates, bodies, receipts = (dict(tables.rows(table, windows.snapshot_blocks)) for table in _BLOCK_TABLES)
    recent = headers[: len(bodies)]  # the headers that come with whole blocks
    recent_hashes = [header.hash for header in recent]
    is_top_certified = headers[0].hash in certificates
    blocks_match_headers = list(bodies) == list(receipts) == recent_hashes
    stray_certificates = set(certificates) - set(recent_hashes)
    if not is_top_certified or not blocks_match_headers or stray_certificates:
        raise _forged("its certificates, bodies and receipts are not those of its last blocks")
    if headers[-1].number > max(1, headers[0].number - windows.snapshot_headers):
        raise _forged(f"it lacks the headers below {headers[-1].number}")
    for header in recent:
        if header.hash in certificates:
            terms.verify(header, certificates[header.hash], verifier)  # raises unless the certificate is valid
    blocks = [_decode_block(header, bodies[header.hash], receipts[header.hash]) for header in recent]
    state = dict(tables.rows(Table.STATE))
    tables.check_end()
    # Check what a correct state root would not reveal: faults in contract code, storage slots and empty values.
    if problem := next(verify_beyond_root(state), None):
        raise _forged(problem)
    _drop_unproven(state)
    nodes = nodes_of_state(state)
    if root_of_nodes(nodes) != headers[0].state_root:
        raise _forged(f"its state does not have the root of block {headers[0].number}")
    return Snapshot(terms, headers, certificates, blocks, state, nodes)


def _forged(what: str) -> PeerFault:
    return PeerFault("forged", what)


class _TableReader:
    """A file's rows, table by table, within a limit on their memory."""

    def __init__(self, rows: Iterable[Row], bytes_max: int) -> None:
        self._rows = iter(rows)
        self._bytes_max = bytes_max
        self._bytes = 0  # the estimated memory of the rows read so far, in all tables
        self._next = next(self._rows, None)  # the first unread (table, key, value); None at the end of the file

    def rows(self, table: Table, count_max: int | None = None) -> Iterator[tuple[bytes, bytes]]:
        """Yield (key, value) up to the first row of another table. Exhaust this before reading the next table."""
        count = 0
        while self._next is not None and self._next[0] is table:
            _, key, value = self._next
            count += 1
            self._bytes += len(key) + len(value) + ROW_OVERHEAD
            if self._bytes > self._bytes_max:
                raise PeerFault("too-large", f"its rows need more than {self._bytes_max // MEBIBYTE:,} MiB")
            if count_max is not None and count > count_max:
                raise _forged(f"it has more than {count_max:,} {table.value}")
            # Borders, headers and certificates are decoded before anything proves them, so their size is bounded.
            if table in (Table.CONSENSUS, Table.HEADERS, Table.CERTIFICATES) and len(value) > FRAME_BYTES_MAX:
                raise _forged(f"table {table.value} has a row of {len(value):,} bytes")
            yield key, value
            self._next = next(self._rows, None)

    def check_end(self) -> None:
        if self._next is not None:
            raise _forged(f"it has rows of table {self._next[0].value} where no snapshot has")


def _decode_header_chain(rows: Iterable[tuple[bytes, bytes]], genesis: Header) -> list[Header]:
    """Decode headers of which each is the parent of the one before."""
    headers = [Header.decode(value) for _, value in rows]
    if not headers or headers[-1].number < 1:
        raise _forged("it has no headers above block 0")
    for child, parent in zip(headers, [*headers[1:], genesis], strict=True):
        is_linked = (child.parent_hash, child.number) == (parent.hash, parent.number + 1)
        # The lowest header must link to genesis only if it is block 1.
        if not is_linked and (parent is not genesis or child.number == 1):
            raise _forged(f"header {child.number} does not follow the header below it")
    return headers


def _check_past(terms: Terms, headers: Sequence[Header], known: Known) -> None:
    """Check that borders and headers are of one chain, which continues the known one and has the trusted block."""
    top, lowest = headers[0].number, headers[-1].number
    bases = {term.base.number: term.base.hash for term in terms.all}
    # The snapshot's block hashes by number. Below its lowest header, it has only the bases.
    hashes = bases | {header.number: header.hash for header in headers}

    def has_rival_of(block: Header | TrustedBlock) -> bool:
        return block.number in hashes and hashes[block.number] != block.hash

    border_hashes = {border.header.hash for border in terms.borders if not border.is_reset}
    # The nonce BORDER marks a term's last block. The snapshot must list each such header among its borders.
    all_listed = all(header.hash in border_hashes for header in headers if header.nonce == BORDER)
    # Also, no term's base may lie above the top block, or differ from the header at its height.
    if not all_listed or max(bases) > top or any(has_rival_of(term.base) for term in terms.all):
        raise _forged("its borders and its headers are not of one chain")
    if top <= known.final.number:
        raise PeerFault("old", f"it ends at block {top:,}, and the node has {known.final.number:,} already")
    # Removed validators can certify another past, so the terms that the node has seen must all be there.
    term_ids = {term.id for term in terms.all}
    if known.terms.current.id not in term_ids or has_rival_of(known.final):
        raise PeerFault("other-past", f"it does not continue the node's block {known.final.number:,}")
    for reset in known.resets:
        if reset.header.number < top and reset not in terms.borders:
            raise PeerFault("other-past", f"it lacks the reset of term {reset.record.number}")
    trusted = known.trusted
    if trusted is None or trusted.number <= known.final.number:
        return
    if has_rival_of(trusted):
        raise PeerFault("other-past", f"its block {trusted.number} is not the trusted {trusted}")
    # A forger could include the trusted header but omit a border below it, and so keep removed validators in office.
    # So the trusted block must be a term's base, or the snapshot must have every header from just above its term's base
    # up to it. A border among those would have failed `all_listed`.
    if trusted.number in bases:
        return
    first_of_term = terms.at(trusted.number).base.number + 1
    if not lowest <= first_of_term <= trusted.number <= top:
        raise PeerFault(
            "not-trusted",
            f"it cannot be checked against the trusted block {trusted.number}; trust a block at which the validators "
            "changed, such as the one that `raclette validators` prints for a long chain",
        )


def _decode_block(header: Header, body: bytes, receipts: bytes) -> tuple[Block, list[Receipt]]:
    """Return a block with its receipts, which are decoded only after their Merkle root has matched the header's."""
    # Receipts are stored like a body, as a list of encoded items.
    transactions, encoded = Block.decode_body(body), Block.decode_body(receipts)
    if ordered_root(transactions) != header.transactions_root or ordered_root(encoded) != header.receipts_root:
        raise _forged(f"block {header.number} has other transactions or receipts than its header names")
    return Block(header, transactions), list(map(Receipt.decode, encoded))


def _drop_unproven(state: dict[bytes, bytes]) -> None:
    """Remove what the state root does not cover, though an honest state may have it.

    A sender could forge two things without changing the root: code that no account uses, and the *stub root* of an
    account without storage slots. The stub root is a placeholder for the storage root, and means "has storage".

    An account's key is its address, and its value ends with its code hash. A slot's key has the address after one byte.
    """
    owners = {key[1 : 1 + ADDRESS_BYTES] for key in state if is_slot(key)}  # the accounts that have slots
    unused = set(filter(is_code, state))
    for key, value in state.items():
        if len(key) == ADDRESS_BYTES:
            if has_stub_root(value) and key not in owners:
                state[key] = with_root(value, EMPTY_ROOT)  # replaces the placeholder
            # The key's length alone does not prove that the value is an account.
            if unused and (code := code_key(value[-HASH_BYTES:])) in unused and is_account(value):
                unused.remove(code)
    for key in unused:
        del state[key]
