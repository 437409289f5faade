"""Opens the node of a `Peer` or `Blockchain`: the ordinary node, with hooks (an `Extension`) that update `Fates`.

`Peer` and `Blockchain` are the classes with which a user's program stores *values* on a chain. `Fates` tracks whether
each value is pending, mined or lost. If this node drops a value, a peer may still mine it; the wait for that outcome is
a *contest*. An *entry* is a transaction of the ledger `data`, the *rule* is the program's validation function, and a
*turn* is the node's handling of one event.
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
        """Tell `Fates` of a new head."""
        self.fates.head_moved(moved)

    def status_heard(self, peer: bytes, said: wire.Status, *, is_first: bool) -> None:
        """Tell `Fates` the head in a peer's status message. `is_first` marks the peer's first such message."""
        self.fates.note_peer_head(peer, said.head_hash, is_first=is_first)
        node = self.fates.node
        # The protocol chooses among branches of equal weight.
        if is_first and optional_members(node.engine).breaks_ties:
            node.sync.fetch_rivals()  # fetch branches of equal weight, since `Peer.connect` waits for the tie to end


class KeepsEntries(FollowsFates):
    """The extension for the ledger `data`, where an entry's validity can depend on the pending entries before it."""

    def make_mempool(self, node: Node, random: Random) -> EntryPool:
        """Return a pool that keeps its entries in a valid order."""
        # The lambda defers the lookup of `_handler`, which `make_handler` sets later.
        self._pool = EntryPool(node, random, lambda transaction, refusal: self._handler.give_up(transaction, refusal))
        return self._pool

    def make_handler(self, node: Node) -> EntryHandler:
        """Return the node's handler of transactions, which drops invalid entries."""
        self._handler = EntryHandler(node, self._pool, self.fates)
        return self._handler

    def fired(self, name: str) -> None:
        """Handle a timer. A contest's timer needs no action here, since `end_turn` follows every event."""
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
    extension_class = KeepsEntries if config.genesis.ledger == Data.name else FollowsFates
    node = Node(config, store, extension_class(fates))
    fates.attach(node)
    node.chain.state(node.chain.head.hash)  # reading the state causes the replay
    return node


def report_head(node: Node, now: int) -> tuple[HostEffect, ...]:
    """Return the effects that announce the head, so that peers learn before a disconnect which values have arrived."""
    node.out.begin(now)  # `out` collects the effects of a turn until `take`
    node.out.transmit(node.links.all(), Lane.CONSENSUS, wire.encode_status(node.sync.own_status()), "status")
    return node.out.take()


def check_again(node: Node, now: int) -> tuple[HostEffect, ...]:
    """Run the rule on the pending entries again. This has no effect on ledgers other than `data`."""
    # Simulate the expiry of a timer. The prefix OWNER routes it to the extension's `fired`.
    return node.handle(Fired(now, f"{OWNER}/{_RECHECK_TIMER}"))


@contextmanager
def explaining_edited_rule() -> Iterator[None]:
    """Raise StoreRefused instead of StoreDamaged if the program's rule refuses a stored entry."""
    try:
        yield
    except StoreDamaged as error:
        if not isinstance(cause := error.__cause__, InvalidBlock) or cause.reason != "rule":
            raise
        raise StoreRefused(
            f"the stored chain is intact, but its rule now refuses one of its records ({cause.detail}). The rule was "
            "edited, or depends on a clock or a variable: restore the former rule, or use a new folder"
        ) from None
