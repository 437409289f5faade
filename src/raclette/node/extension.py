"""Hooks by which `raclette.library`, the API for small programs, customises a node.

The library passes a subclass of `Extension` to `Node`. These hooks and subclasses of `Mempool` and `TransactionHandler`
are its only ways to change the node's behaviour.
"""

from raclette.chain.chain import Reorganisation
from raclette.chain.mempool import Mempool
from raclette.node.pool.transactions import TransactionHandler
from raclette.node.wire import Status
from raclette.primitives.randomness import Random

# The node routes a timer that is set with `node.out.set_timer(OWNER, name, delay)` to `Extension.fired`.
OWNER = "extension"


class Extension[N]:
    """Hooks that a node calls; by default they do nothing. An extension uses only the node's public members.

    `N` stands for the class `Node`, which cannot be imported here because it imports this module.
    """

    def make_mempool(self, node: N, random: Random) -> Mempool | None:
        """Return a custom mempool, or None for the default. The node has only its ledger and settings so far."""

    def make_handler(self, node: N) -> TransactionHandler | None:
        """Return a custom transaction handler, or None for the default."""

    def head_moved(self, moved: Reorganisation) -> None:
        """React to a new head; `moved` has the removed and added blocks. The node's components have handled it."""

    def status_heard(self, peer: bytes, said: Status, *, is_first: bool) -> None:
        """React to the status `said`, in which a peer reports its head. `is_first` marks a connection's first one."""

    def fired(self, name: str) -> None:
        """Handle a timer of `OWNER`."""

    def end_turn(self) -> bool:
        """Act at the end of the node's handling of one input, when the consensus engine has no more events.

        Return True if this may have added a transaction. The node then runs the engine and calls this hook again.
        """
        return False
