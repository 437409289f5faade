"""The node of `Peer` and `Blockchain`: the ordinary one, which also keeps the program's `Fates` up to date."""

from collections.abc import Iterator
from contextlib import contextmanager

from raclette.chain.chain import Reorganisation
from raclette.engine.contract import optional_members
from raclette.ledgers.data import Data
from raclette.library.entry_handler import EntryHandler
from raclette.library.entry_pool import EntryPool
from raclette.library.fates import TIMER_OWNER, Fates
from raclette.node import wire
from raclette.node.config import NodeConfig
from raclette.node.host import HostEffect, Lane
from raclette.node.node import Node
from raclette.primitives.errors import InvalidBlock, StoreDamaged, StoreRefused
from raclette.primitives.randomness import Random
from raclette.store.contract import Store


class LibraryNode(Node):
    """A node with any ledger."""

    def __init__(self, config: NodeConfig, store: Store, fates: Fates) -> None:
        super().__init__(config, store)
        self.fates, fates.node = fates, self
        self.has_linked = False

    def report_head(self, now: int) -> tuple[HostEffect, ...]:
        """Send the status at once. Before a link is closed, it tells the peer which of its values have arrived."""
        self.out.begin(now)
        self.out.transmit(self.links.all(), Lane.CONSENSUS, wire.encode_status(self.sync.own_status()), "status")
        return self.out.take()

    def _adopted(self, moved: Reorganisation) -> None:
        super()._adopted(moved)
        self.fates.head_moved(moved)

    def _status(self, peer: bytes, said: wire.Status) -> None:
        is_first = self.links.status(peer) is None
        super()._status(peer, said)
        self.has_linked = True
        self.fates.peer_has(said.head_hash)
        if is_first and optional_members(self.engine).breaks_ties:
            self.sync.fetch_rivals()  # `connect` waits for the end of a tie


class EntryNode(LibraryNode):
    """A node with the ledger `data`."""

    mempool: EntryPool
    transactions: EntryHandler
    _handler_type = EntryHandler

    def __init__(self, config: NodeConfig, store: Store, fates: Fates) -> None:
        super().__init__(config, store, fates)
        self.transactions.fates = fates
        self._timers[TIMER_OWNER] = lambda name: None  # the end of each turn judges the contests

    def check_again(self, now: int) -> tuple[HostEffect, ...]:
        """Run the rule on the pending entries again."""
        self.out.begin(now)
        self.mempool.check_again()
        return self._end_turn()

    def _make_mempool(self, random: Random) -> EntryPool:
        return EntryPool(self, random, lambda transaction, refusal: self.transactions.give_up(transaction, refusal))

    def _drain_inbox(self) -> None:
        super()._drain_inbox()
        # Blocks that are still to be fetched may hold an entry, or what it needs.
        if not self.sync.highest():
            self.transactions.end_turn()
            self.fates.judge()


def open_library_node(config: NodeConfig, store: Store, fates: Fates) -> LibraryNode:
    """Open a node, and replay its newest blocks. Raises ConfigError, StoreRefused, StoreDamaged."""
    node = (EntryNode if config.genesis.ledger == Data.name else LibraryNode)(config, store, fates)
    node.chain.state(node.chain.head.hash)
    return node


@contextmanager
def explaining_edited_rule() -> Iterator[None]:
    """Raise StoreRefused instead of StoreDamaged if the program's rule refuses a stored record."""
    try:
        yield
    except StoreDamaged as error:
        if not isinstance(cause := error.__cause__, InvalidBlock) or cause.reason != "rule":
            raise
        raise StoreRefused(
            f"the stored chain is intact, but its rule now refuses one of its records ({cause.detail}). The rule was "
            "edited, or depends on a clock or a variable: restore the former rule, or use a new folder"
        ) from None
