"""Opens a node that is not running, for commands that read or change its data."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from raclette.live.open_database import open_database
from raclette.live.resets import follow_resets
from raclette.node.node import Node, NodeConfig, open_node
from raclette.primitives.signing import Signer
from raclette.store.tables import BUILT_IN, StoreOptions


@contextmanager
def stopped_node(
    genesis: Path,
    data_dir: Path,
    signer: Signer,
    history: int,
    options: StoreOptions = BUILT_IN,
    *,
    allows_gap: bool = False,
) -> Iterator[Node]:
    """Open a node without starting it, and call `follow_resets`. `history` is the number of past states to keep.

    Raises ConfigError, StoreDamaged, and StoreRefused if the node is running.
    """
    opened = open_database(genesis, data_dir, with_chain=True, options=options)  # `with_chain` stores block 0
    try:
        # The zero address is the beneficiary of block rewards, which a stopped node does not need.
        config = NodeConfig(opened.genesis, signer, bytes(20), first_block=opened.first_block(), history=history)
        node = open_node(config, opened.store)
        follow_resets(node, data_dir, allows_gap=allows_gap)
        yield node
        opened.store.sync()
    finally:
        opened.store.close()
