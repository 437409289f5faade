"""Opens the node of a `Peer` or `Blockchain`: the ordinary node, with hooks (an `Extension`) that update `Fates`.

With these two classes, a user's program stores *values* on a chain, and asks whether each is pending, mined or lost.
`Fates` keeps those answers, and learns what happens in the node through the hooks here.

On the ledger `data`, each value travels in a transaction called an *entry* (a "record" in messages). The program's
*rule*, a function, validates it against the entries before it. So a new block can invalidate a pending entry, say a
second booking of one seat, and the node drops it. A peer that has the entries in another order may still mine it, so
`Fates` waits before it calls the value lost. That wait is a *contest*.

The node is a state machine. In one *turn* it handles one event at the time `now`, and returns *effects*, such as
messages to send, which the caller must carry out.
"""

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
from raclette.primitives.randomness import Random
from raclette.store.contract import Store

_RECHECK_TIMER = "check"  # never scheduled: `check_again` fakes its expiry, to run the check within a turn


class FollowsFates(Extension[Node]):
    """The extension for any ledger: it reports this node's and the peers' heads to `Fates`."""

    def __init__(self, fates: Fates) -> None:
        self.fates = fates

    def head_moved(self, moved: Reorganisation) -> None:
        """Tell `Fates` of a new head."""
        self.fates.head_moved(moved)

    def status_heard(self, peer: bytes, said: wire.Status, *, is_first: bool) -> None:
        """Tell `Fates` the head in a peer's status message. `is_first` marks the first on a connection."""
        self.fates.note_peer_head(peer, said.head_hash, is_first=is_first)
        node = self.fates.node  # set by `fates.attach` in `open_library_node`
        # A new peer may be on another branch of the same weight as ours. If the consensus engine has a rule for such
        # ties, fetch that branch so that it can choose: `Peer.connect` waits until the tie has ended.
        if is_first and optional_members(node.engine).breaks_ties:
            node.sync.fetch_rivals()


class KeepsEntries(FollowsFates):
    """The extension for the ledger `data`, where an entry's validity can depend on the pending entries before it.

    The node's constructor calls `make_mempool`, which sets `_pool`, and then `make_handler`, which sets `_handler`.
    """

    def make_mempool(self, node: Node, random: Random) -> EntryPool:
        """Return a pool that keeps its entries in a valid order."""
        # The pool calls back for an entry that has become invalid; `give_up` discards it and tells `Fates`. The lambda
        # is needed because `_handler` does not exist yet.
        self._pool = EntryPool(node, random, lambda transaction, refusal: self._handler.give_up(transaction, refusal))
        return self._pool

    def make_handler(self, node: Node) -> EntryHandler:
        """Return the node's handler of transactions, which drops invalid entries."""
        self._handler = EntryHandler(node, self._pool, self.fates)
        return self._handler

    def fired(self, name: str) -> None:
        """Handle a timer. The one that `Fates` sets for a contest only has to cause a turn, and so `end_turn`."""
        if name == _RECHECK_TIMER:
            self._pool.check_again()

    def end_turn(self) -> bool:
        """Drop invalid entries and resolve contests. True means that a value is pending again, so the turn goes on."""
        if self.fates.node.sync.wants_blocks():  # the missing blocks may contain an entry, or make it valid
            return False
        self._handler.end_turn()
        return self.fates.resolve_contests()


def open_library_node(config: NodeConfig, store: Store, fates: Fates) -> Node:
    """Open a node, with the state at its head ready. Raises ConfigError, StoreRefused, StoreDamaged."""
    extension_class = KeepsEntries if config.genesis.ledger == Data.name else FollowsFates
    node = Node(config, store, extension_class(fates))
    fates.attach(node)
    # The stored state may lag behind the head. Reading it restores the remaining blocks, so a failure is raised here.
    node.chain.state(node.chain.head.hash)
    return node


def report_head(node: Node, now: int) -> tuple[HostEffect, ...]:
    """Return effects that send our head to all peers before leaving, so they see which of their values we have."""
    node.out.begin(now)  # `out` collects the effects of a turn until `take`
    # The lane is the message's priority class, and "status" labels its kind.
    node.out.transmit(node.links.all(), Lane.CONSENSUS, wire.encode_status(node.sync.own_status()), "status")
    return node.out.take()


def check_again(node: Node, now: int) -> tuple[HostEffect, ...]:
    """Run the rule on the pending entries again. This has no effect on ledgers other than `data`."""
    # Simulate the expiry of a timer. The prefix OWNER routes it to the extension's `fired`.
    return node.handle(Fired(now, f"{OWNER}/{_RECHECK_TIMER}"))
