"""Replacement of a stopped node's blocks by a verified snapshot, for `raclette join` and the simulator.

A snapshot is a recent state with its proof from genesis. The caller runs `read_known` on the old database, verifies the
snapshot against the result (`snapshot.verify_snapshot`), and builds a new database with `install_snapshot`. Only
protocols with *terms*, periods of one validator set that each prove the next, have snapshots.
"""

from collections.abc import Collection

from raclette.chain.archive import FINALIZED_KEY, TREE_PREFIX
from raclette.chain.block import Block
from raclette.chain.genesis import Genesis
from raclette.chain.indexing import REACHED_KEY
from raclette.node.database_check import open_subject
from raclette.node.snapshot import Known, Snapshot, write_chain
from raclette.node.sync_handler import WEIGHT_KEY
from raclette.node.trusted_block import TrustedBlock
from raclette.primitives.errors import ConfigError, StoreRefused
from raclette.protocols.terms import Border, TermsEngine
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
    # This opens the database in a node that ignores writes.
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
        batch.put_all(
            table, (row for row in old.scan(table) if table is not Table.META or not row[0].startswith(_CHAIN_KEYS))
        )
        new.write(batch)
    write_chain(new, snapshot)
