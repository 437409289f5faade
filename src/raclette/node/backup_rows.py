"""Selection of the database rows that go into a backup, for `raclette db backup` and the simulator.

A backup has the chain, but not what is particular to one node: its votes, the transactions that it holds for clients
(table OUTBOX), and its peers.
"""

import re

from raclette.chain.archive import BORROWED_KEY, TREE_PREFIX
from raclette.chain.indexing import REACHED_KEY
from raclette.node.sync_handler import WEIGHT_KEY
from raclette.store.contract import Table

# The keys under which a real node records its genesis (`live/open_database.py`).
_GENESIS_KEYS = b"live/genesis-file", b"live/genesis-header"
# The key prefix of the faucet's record of its payouts (`live/faucet/grants.py`). Those payments are in the chain.
GRANTS = b"faucet/"
# Table -> the key prefixes to back up; an empty tuple excludes the table. Unlisted tables are copied whole, except
# CONSENSUS. The imported keys hold the block tree, the progress of the address index, and the head's total weight.
_BACKED_UP_PREFIXES: dict[Table, tuple[bytes, ...]] = {
    Table.META: (b"store/", b"chain/", TREE_PREFIX, *_GENESIS_KEYS, REACHED_KEY, WEIGHT_KEY, GRANTS),
    Table.OUTBOX: (),
    Table.PEERS: (),
}
# Matches the keys of those records of the consensus engine that describe the chain and hold no vote of this node.
# "~archive/" has records that grow with the chain, and "~terms/" those on changes of the validator set. The protocol
# `hybrid` keeps its recent mined blocks under "snail/". Under "day/" it keeps the last certificate of each committee's
# period of office, which a view change needs.
_CHAIN_RECORD = re.compile(rb"~archive/|~terms/(reset/|begun)|snail/|day/.{16}certified\Z", re.DOTALL)


def belongs(table: Table, key: bytes) -> bool:
    """Return whether a backup has this row."""
    if table is Table.CONSENSUS:
        return _CHAIN_RECORD.match(key) is not None
    # BORROWED_KEY exists only in a development chain that was forked from another chain. It must be excluded by name,
    # since the prefix "chain/" matches it. The default prefix b"" matches every key.
    return key.startswith(_BACKED_UP_PREFIXES.get(table, b"")) and (table, key) != (Table.META, BORROWED_KEY)
