"""Replacement of a stopped node's blocks by a verified snapshot, for `raclette join` and the simulator.

A snapshot is a recent state with its proof from genesis. The caller runs `read_known` on the old database, verifies the
snapshot against the result (`verify_snapshot`), and builds a new database with `install_snapshot`. Only
protocols with *terms*, periods of one validator set that each prove the next, have snapshots.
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

# Key prefixes of the rows in table META that describe the replaced blocks, and so are not copied. The last three are
# those of the block tree, the progress of the address index, and the head's total weight.
_CHAIN_KEYS = (b"chain/", TREE_PREFIX, REACHED_KEY, WEIGHT_KEY)


def read_known(
    store: Store, genesis: Genesis, first_block: Block, resets: Collection[Border], trusted: TrustedBlock | None
) -> Known:
    """Read what a stopped node knows, without writing. Raises ConfigError, StoreRefused, StoreDamaged.

    `first_block` is block 0. `resets` are the changes of validators that the operator has imposed without a vote.
    `trusted` is a block that the operator knows to be final; the result omits it if the node has reached it.
    """
    # `open_subject` loads the chain and the consensus engine from the database, and discards their writes.
    chain, _, engine, _ = open_subject(store, genesis, first_block)
    if not isinstance(engine, TermsEngine):
        raise ConfigError(f"protocol {genesis.protocol} has no snapshots")
    is_reached = trusted is None or trusted.is_reached(chain)
    return Known(engine.terms, chain.finalized, resets, None if is_reached else trusted)


def install_snapshot(old: Reader, new: Store, snapshot: Snapshot, known: Known) -> None:
    """Fill the empty store `new` with the snapshot's chain, and with all of `old` that is not its chain.

    That is the node's identity, its stored votes, its clients' pending transactions, its peers, and evidence of
    misbehaviour. Raises StoreRefused if the last final block of `old` has changed since `known` was read.
    """
    if old.get(Table.META, FINALIZED_KEY) != known.final.hash:
        raise StoreRefused("the node has run meanwhile, so nothing was changed; stop the node and try again")
    for table in (Table.META, Table.CONSENSUS, Table.OUTBOX, Table.PEERS, Table.EVIDENCE):
        batch = Batch()
        rows = (
            (key, value) for key, value in old.scan(table) if table is not Table.META or not key.startswith(_CHAIN_KEYS)
        )
        batch.put_all(table, rows)
        new.write(batch)
    write_chain(new, snapshot)


def write_chain(store: Store, snapshot: Snapshot) -> None:
    """Fill a store that has no chain yet, as pruning would have left it (`chain/pruning.py`)."""
    terms, top = snapshot.terms, snapshot.headers[0]  # the headers are newest first
    # This writes the state and its trie nodes in batches, and returns the last batch unwritten.
    batch = write_state(store, snapshot.state, snapshot.nodes)
    # The `base` of term 0 is the genesis header, and its `domain` is the chain id.
    put_genesis(batch, Block(terms.all[0].base), terms.all[0].domain)
    # A border is a term's last block. All borders are kept, since they prove the validator sets from genesis on.
    for header in (*(border.header for border in terms.borders), *snapshot.headers):
        batch.put(Table.HEADERS, header.hash, header.encoded)
        batch.put(Table.CANONICAL, number_key(header.number), header.hash)
    batch.put_all(Table.CERTIFICATES, snapshot.certificates.items())
    for border in terms.borders:
        batch.put(Table.CONSENSUS, TERMS_BEGUN, b"\x01")  # flag: the chain has left term 0
        if border.is_reset:  # a reset has no certificate, so it is stored whole, under the new term's number
            batch.put(Table.CONSENSUS, RESETS + border.record.number.to_bytes(4), border.encode())
        else:
            batch.put(Table.CERTIFICATES, border.header.hash, border.certificate)
    for block, receipts in snapshot.blocks:
        batch.put(Table.BODIES, block.hash, block.encoded_body)
        batch.put(Table.RECEIPTS, block.hash, archive.encode_receipts(receipts))
        # Transaction hash -> its block's hash and its position there.
        locations = ((key, block.hash + index.to_bytes(4)) for index, key in enumerate(block.transaction_hashes))
        batch.put_all(Table.INDEX, locations)
    # The top block is the head, the last final block, and the block whose state is on disk (BASE_KEY). No block up to
    # it has an undo record, so none can be reverted.
    for key in (archive.HEAD_KEY, archive.FINALIZED_KEY, archive.BASE_KEY):
        batch.put(Table.META, key, top.hash)
    batch.put(Table.META, archive.UNDO_FROM_KEY, number_key(top.number + 1))
    archive.put_kept(batch, store, snapshot.kept)  # the heights below which blocks and headers count as pruned
    store.write(batch)
