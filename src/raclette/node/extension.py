"""The interface by which the library adds to a node. With `Mempool` and `TransactionHandler`, it is the whole joint."""

from typing import Generic, TypeVar

from raclette.chain.chain import Reorganisation
from raclette.chain.mempool import Mempool
from raclette.node.pool.transactions import TransactionHandler
from raclette.node.wire import Status
from raclette.primitives.randomness import Random

# The class `Node`, which imports this module.
N = TypeVar("N")

# The owner of an extension's timers.
OWNER = "extension"


class Extension(Generic[N]):
    """Calls from a node, which by default do nothing. An extension uses only the node's public members."""

    def make_mempool(self, node: N, random: Random) -> Mempool | None:
        """Return a mempool instead of the usual one. The node has only its ledger and settings so far."""

    def make_handler(self, node: N) -> TransactionHandler | None:
        """Return a handler of transactions instead of the usual one."""

    def head_moved(self, moved: Reorganisation) -> None:
        """Follow a new head, after the node's components have."""

    def status_heard(self, peer: bytes, said: Status, *, is_first: bool) -> None:
        """Follow a peer's status, which may be the first of its link."""

    def fired(self, name: str) -> None:
        """Handle a timer of `OWNER`."""

    def end_turn(self) -> bool:
        """Act once the engine has no more events. Return whether that may have given it a transaction."""
        return False
