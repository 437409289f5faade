"""Replacement of a stopped node's blocks by a verified snapshot, for `raclette join` and the simulator.

A *snapshot* spares a node the execution of the whole chain. It has a recent state, the latest blocks and headers, and
a proof from genesis. That proof needs a protocol with *terms*, periods of one validator set: each term's last block,
its *border*, names the next set and has a *certificate*, the signatures of the outgoing set.

1. `read_known` reads from the old database what the snapshot must agree with (`Known`).
2. The caller checks the snapshot against that, with `verify_snapshot`.
3. `install_snapshot` fills a second database, which the caller then uses in place of the unchanged old one.
"""

from collections.abc import Collection

from raclette.chain import archive
from raclette.chain.archive import FINALIZED_KEY, TREE_PREFIX, number_key
from raclette.chain.block import Block
from raclette.chain.genesis import Genesis
from raclette.chain.indexing import REACHED_KEY
from raclette.chain.opening import put_genesis, write_state
from raclette.node.database_check import open_subject
from raclette.node.snapshot_verification import Known, Snapshot
from raclette.node.sync_handler import WEIGHT_KEY
from raclette.node.trusted_block import TrustedBlock
from raclette.primitives.errors import ConfigError, StoreRefused
from raclette.protocols.terms import Border, TermsEngine
from raclette.protocols.terms.engine import RESETS, TERMS_BEGUN
from raclette.store.contract import Batch, Reader, Store, Table

# Key prefixes of the rows in table META that describe the replaced blocks, and so are not copied: the chain's own
# markers such as its head, the tree of recent blocks, the address index's progress, and the head's fork-choice weight.
_CHAIN_KEYS = (b"chain/", TREE_PREFIX, REACHED_KEY, WEIGHT_KEY)


def read_known(
    store: Store, genesis: Genesis, first_block: Block, resets: Collection[Border], trusted: TrustedBlock | None
) -> Known:
    """Read what a stopped node knows, without writing. Raises ConfigError, StoreRefused, StoreDamaged.

    `genesis` is the chain's configuration, and `first_block` its block 0. `resets` are borders that the operator has
    imposed without a vote.
    `trusted` is a block that the operator knows to be final; the result omits it if the node has reached it.
    """
    # `open_subject` loads the chain and the consensus engine from the database, and discards their writes.
    chain, _, engine, _ = open_subject(store, genesis, first_block)
    if not isinstance(engine, TermsEngine):
        raise ConfigError(f"protocol {genesis.protocol} has no snapshots")
    unreached = None if trusted is None or trusted.is_reached(chain) else trusted
    return Known(terms=engine.terms, final=chain.finalized, resets=resets, trusted=unreached)


def install_snapshot(old: Reader, new: Store, snapshot: Snapshot, known: Known) -> None:
    """Fill the empty store `new` with the snapshot's chain, and with all of `old` that is not its chain.

    That is the node's identity (META), the votes that it must never contradict (CONSENSUS), its clients' pending
    transactions (OUTBOX), its peers, and evidence of misbehaviour.
    Raises StoreRefused if the last final block of `old` has changed since `known` was read.
    """
    if old.get(Table.META, FINALIZED_KEY) != known.final.hash:
        raise StoreRefused("the snapshot was not installed, as the node has run meanwhile; stop it and try again")
    for table in (Table.META, Table.CONSENSUS, Table.OUTBOX, Table.PEERS, Table.EVIDENCE):
        batch = Batch()
        rows = (
            (key, value) for key, value in old.scan(table) if table is not Table.META or not key.startswith(_CHAIN_KEYS)
        )
        batch.put_all(table, rows)
        new.write(batch)
    write_chain(new, snapshot)


def write_chain(store: Store, snapshot: Snapshot) -> None:
    """Fill a store that has no chain yet, so that it looks like that of a node that has pruned its old blocks."""
    terms = snapshot.terms
    top = snapshot.headers[0]  # the newest block, whose state the snapshot holds
    # A large state and its Merkle trie nodes take several writes. The last batch is returned unwritten and gets all the
    # rows below, so the store has no head before its state is complete.
    batch = write_state(store, snapshot.state, snapshot.nodes)
    first_term = terms.all[0]
    genesis_header, chain_id = first_term.base, first_term.domain
    put_genesis(batch, Block(genesis_header), chain_id)
    # The headers of all borders are kept, however old, since they prove the validator sets from genesis on.
    for header in (*(border.header for border in terms.borders), *snapshot.headers):
        batch.put(Table.HEADERS, header.hash, header.encoded)
        batch.put(Table.CANONICAL, number_key(header.number), header.hash)
    batch.put_all(Table.CERTIFICATES, snapshot.certificates.items())
    for border in terms.borders:
        batch.put(Table.CONSENSUS, TERMS_BEGUN, b"\x01")  # one flag, set by any border: the first term is over
        if border.is_reset:  # no validators have certified it, so the border itself is stored
            new_term_number = border.record.number
            batch.put(Table.CONSENSUS, RESETS + new_term_number.to_bytes(4), border.encode())
        else:
            batch.put(Table.CERTIFICATES, border.header.hash, border.certificate)
    for block, receipts in snapshot.blocks:
        batch.put(Table.BODIES, block.hash, block.encoded_body)
        batch.put(Table.RECEIPTS, block.hash, archive.encode_receipts(receipts))
        # Transaction hash -> its block's hash and its position there.
        locations = ((key, block.hash + index.to_bytes(4)) for index, key in enumerate(block.transaction_hashes))
        batch.put_all(Table.INDEX, locations)
    # The top block is the head, the last final block, and the block whose state is on disk (BASE_KEY).
    for key in (archive.HEAD_KEY, archive.FINALIZED_KEY, archive.BASE_KEY):
        batch.put(Table.META, key, top.hash)
    # Undo records, from which earlier states are rebuilt, will exist only for the blocks that this node executes.
    batch.put(Table.META, archive.UNDO_FROM_KEY, number_key(top.number + 1))
    archive.put_kept(batch, store, snapshot.kept)  # the heights below which blocks and headers count as pruned
    store.write(batch)
