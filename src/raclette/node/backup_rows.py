"""The rows of a database that a backup has, for `raclette db backup` and the simulator."""

import re

from raclette.chain.archive import BORROWED_KEY, TREE_PREFIX
from raclette.chain.indexing import REACHED_KEY
from raclette.node.sync_handler import WEIGHT_KEY
from raclette.store.contract import Table

# The real host's rows on genesis (`live/open_database.py`).
_OF_GENESIS = b"live/genesis-file", b"live/genesis-header"
# The grants of the real host's faucet (`live/faucet/grants.py`), whose payments the chain has.
GRANTS = b"faucet/"
# The key prefixes that a backup has of these tables; see `belongs` for the others.
_PARTS: dict[Table, tuple[bytes, ...]] = {
    Table.META: (b"store/", b"chain/", TREE_PREFIX, *_OF_GENESIS, REACHED_KEY, WEIGHT_KEY, GRANTS),
    Table.OUTBOX: (),
    Table.PEERS: (),
}
# Matches the keys of the engine's records that belong to the chain and hold no promise of this node.
# `hybrid` has the last two: its recent snail blocks, and a day's last certificate, without which no view changes.
_CHAIN_RECORD = re.compile(rb"~archive/|~terms/(reset/|begun)|snail/|day/.{16}certified\Z", re.DOTALL)


def belongs(table: Table, key: bytes) -> bool:
    """Return whether a backup has this row."""
    if table is Table.CONSENSUS:
        return _CHAIN_RECORD.match(key) is not None
    return key.startswith(_PARTS.get(table, b"")) and (table, key) != (Table.META, BORROWED_KEY)
