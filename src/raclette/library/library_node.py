"""Opens the node of a `Peer` or `Blockchain`: the ordinary node, with hooks (an `Extension`) that update `Fates`.

`Fates` tracks whether each of the program's values is pending, mined or lost. A *contest* is its wait to see whether a
peer still mines a value that was dropped here. An *entry* is a transaction of the ledger `data`, the *rule* is the
program's validation function, and a *turn* is the node's handling of one event.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from raclette.chain.chain import Reorganisation
from raclette.engine.contract import optional_members
from raclette.ledgers.data import Data
from raclette.library.entry_handler import EntryHandler
from raclette.library.entry_pool import EntryPool
from raclette.library.fates import Fates
from raclette.node import wire
from raclette.node.config import NodeConfig
from raclette.node.extension import OWNER, Extension
from raclette.node.host import Fired, HostEffect, Lane
from raclette.node.node import Node
from raclette.primitives.errors import InvalidBlock, StoreDamaged, StoreRefused
from raclette.primitives.randomness import Random
from raclette.store.contract import Store

_RECHECK_TIMER = "check"


class FollowsFates(Extension[Node]):
    """The extension for any ledger: it reports this node's and the peers' heads to `Fates`."""

    def __init__(self, fates: Fates) -> None:
        self.fates = fates

    def head_moved(self, moved: Reorganisation) -> None:
        """Tell the fates of a new head."""
        self.fates.head_moved(moved)

    def status_heard(self, peer: bytes, said: wire.Status, *, is_first: bool) -> None:
        """Tell the fates which blocks a peer has."""
        self.fates.note_peer_head(peer, said.head_hash, is_first=is_first)
        node = self.fates.node
        if is_first and optional_members(node.engine).breaks_ties:
            node.sync.fetch_rivals()  # fetch branches of equal weight, since `connect` waits for the tie to end


class KeepsEntries(FollowsFates):
    """The extension for the ledger `data`, whose entries depend on the pending ones."""

    def make_mempool(self, node: Node, random: Random) -> EntryPool:
        """Return a pool that keeps its entries in a valid order."""
        self._pool = EntryPool(node, random, lambda transaction, refusal: self._handler.give_up(transaction, refusal))
        return self._pool

    def make_handler(self, node: Node) -> EntryHandler:
        """Return a handler that gives up invalid entries."""
        self._handler = EntryHandler(node, self._pool, self.fates)
        return self._handler

    def fired(self, name: str) -> None:
        """Run the rule on the pending entries again, if asked to. A contest's timer only causes a turn."""
        if name == _RECHECK_TIMER:
            self._pool.check_again()

    def end_turn(self) -> bool:
        """Drop the invalid entries and resolve contests. Return whether a dropped value is pending again."""
        if self.fates.node.sync.wants_blocks():  # the missing blocks may contain an entry, or make it valid
            return False
        self._handler.end_turn()
        return self.fates.resolve_contests()


def open_library_node(config: NodeConfig, store: Store, fates: Fates) -> Node:
    """Open a node, and replay its newest blocks. Raises ConfigError, StoreRefused, StoreDamaged."""
    node = Node(config, store, (KeepsEntries if config.genesis.ledger == Data.name else FollowsFates)(fates))
    fates.attach(node)
    node.chain.state(node.chain.head.hash)  # reading the state causes the replay
    return node


def report_head(node: Node, now: int) -> tuple[HostEffect, ...]:
    """Send the status at once. Before a link is closed, it tells the peer which of its values have arrived."""
    node.out.begin(now)
    node.out.transmit(node.links.all(), Lane.CONSENSUS, wire.encode_status(node.sync.own_status()), "status")
    return node.out.take()


def check_again(node: Node, now: int) -> tuple[HostEffect, ...]:
    """Run the rule on the pending entries again; nothing on other ledgers."""
    return node.handle(Fired(now, f"{OWNER}/{_RECHECK_TIMER}"))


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
