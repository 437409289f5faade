"""Opening a stored development chain for inspection."""

from pathlib import Path

from raclette.chain.block import Block
from raclette.chain.chain import Chain, ChainCallbacks, no_reward
from raclette.chain.genesis import Genesis, make_genesis_block
from raclette.chain.trie.bulk import root_of_state
from raclette.dev.fork.disk_cache import Memory
from raclette.dev.fork.fork_block import place_in
from raclette.dev.fork.ledger import ForkLedger
from raclette.dev.fork.remote_state import Origin
from raclette.dev.ledger import DevLedger
from raclette.dev.records import recall
from raclette.store.contract import Store


def open_chain(store: Store, genesis: Genesis, folder: Path) -> Chain:
    """Open the chain with the direct edits that its blocks depend on. Raises StoreRefused, StoreDamaged."""
    place = place_in(genesis)
    ledger = DevLedger(genesis) if place is None else ForkLedger(genesis, Origin(place, _memory(folder), None))
    block, state = make_genesis_block(genesis, ledger, root_of_state)
    if place is not None:
        block = Block(place.header(block.header))
    recall(ledger, store)
    return Chain.open(store, block, state, ledger, chain_id=genesis.chain_id, callbacks=ChainCallbacks(no_reward))


def _memory(folder: Path) -> Memory:
    file = folder / "fork.db"
    return Memory(file if file.exists() else None)
