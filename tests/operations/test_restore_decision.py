"""Tests of the decision whether a fetched snapshot may be restored."""

import pytest

from raclette.chain.chain import Chain, ChainCallbacks
from raclette.chain.genesis import Genesis, make_genesis_block
from raclette.chain.trie.bulk import root_of_state
from raclette.deploy.server.restic import Snapshot, TransactionBlock
from raclette.deploy.server.restore import RestoreDecision, decide_restore
from raclette.ledgers import ledger_of
from raclette.store.memory import MemoryStore

GENESIS = Genesis.from_json({"config": {"chainId": 7, "protocol": "pbft", "ledger": "data"}})
BLOCK, STATE = make_genesis_block(GENESIS, ledger_of(GENESIS), root_of_state)
HASH, KEY = BLOCK.hash.hex(), "01"
CHOSEN = Snapshot(20, "chosen", HASH, "first", 0, KEY, 0, HASH, last_transaction=TransactionBlock(0, HASH, 0))
IDLE = CHOSEN._replace(time=30, id="idle", height=5, final=5, final_hash="aa")
PAID = IDLE._replace(time=25, id="paid", final_hash="bb", last_transaction=TransactionBlock(5, "bb", 0))
UNKNOWN = Snapshot(40, "unknown", HASH, "first")
OTHER_KEY = CHOSEN._replace(id="other", key="02")
FORKED = "backups of two histories ({} has final blocks that chosen lacks)"


@pytest.mark.parametrize(
    ("others", "expected"),
    [
        ([CHOSEN._replace(time=10, id="earlier")], RestoreDecision([])),
        ([PAID, CHOSEN._replace(id="successor", gives_up=(PAID.mark,))], RestoreDecision([])),
        ([OTHER_KEY, IDLE], RestoreDecision([IDLE], "backups of several nodes' keys")),
        ([IDLE], RestoreDecision([IDLE], FORKED.format("idle"), lacks_only_empty_blocks=True)),
        ([PAID, IDLE], RestoreDecision([PAID, IDLE], FORKED.format("paid"))),
        ([IDLE, UNKNOWN], RestoreDecision([IDLE, UNKNOWN], "a later backup that cannot be compared with the highest")),
    ],
)
def test_restore_doubts_a_snapshot_unless_the_operator_names_it(others, expected):
    store, snapshots = MemoryStore(), sorted([CHOSEN, *others])
    Chain.open(store, BLOCK, STATE, ledger_of(GENESIS), chain_id=7, callbacks=ChainCallbacks(lambda number: 0))
    assert decide_restore(CHOSEN, snapshots, store, KEY, is_named=False) == expected
    assert decide_restore(CHOSEN, snapshots, store, KEY, is_named=True) == RestoreDecision(expected.later)
