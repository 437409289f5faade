"""Opening a stored development chain as a plain `Chain`, for the `raclette db` commands."""

from pathlib import Path

from raclette.chain.block import Block
from raclette.chain.chain import Chain, ChainCallbacks, no_reward
from raclette.chain.genesis import Genesis, make_genesis_block
from raclette.chain.trie.bulk import root_of_state
from raclette.dev.fork.disk_cache import DiskCache
from raclette.dev.fork.fork_block import fork_block_of
from raclette.dev.fork.ledger import ForkLedger
from raclette.dev.fork.remote_state import Origin
from raclette.dev.ledger import DevLedger
from raclette.dev.records import load_block_inputs
from raclette.store.contract import Store


def open_chain(store: Store, genesis: Genesis, folder: Path) -> Chain:
    """Open the chain. Raises StoreRefused, StoreDamaged.

    Its blocks may depend on state edits made by RPC, so those are loaded too. A fork of a remote chain uses only the
    remote state that is cached in `folder`.
    """
    fork_block = fork_block_of(genesis)
    ledger = (
        DevLedger(genesis)
        if fork_block is None
        else ForkLedger(genesis, Origin(fork_block, _open_fork_cache(folder), node=None))
    )
    block, state = make_genesis_block(genesis, ledger, root_of_state)
    if fork_block is not None:
        block = Block(fork_block.header(block.header))
    load_block_inputs(ledger, store)
    return Chain.open(store, block, state, ledger, chain_id=genesis.chain_id, callbacks=ChainCallbacks(no_reward))


def _open_fork_cache(folder: Path) -> DiskCache:
    file = folder / "fork.db"
    return DiskCache(file if file.exists() else None)
