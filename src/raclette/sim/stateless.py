"""Base classes for chain views without accounts or state.

A consensus engine reads its chain through `engine.contract.ChainView`, which documents these methods. Large simulations
run engines without a ledger, on *light* chains such as `light.LightChain`. These classes give such chains the empty
answers. An engine that needs state must run in a whole node (*full fidelity*).
"""

from collections.abc import Callable, Container

from raclette.chain.header import Header
from raclette.chain.ledger import StateReader
from raclette.chain.validator_registry import Member
from raclette.primitives.errors import Misuse


class NoAccounts:
    """The queries of `ChainView` about accounts: no validator has stake, and no account has transactions."""

    __slots__ = ()

    def members(self, block_hash: bytes) -> tuple[Member, ...]:
        return ()

    def waiting(self, without: Container[bytes], of: Callable[[bytes], bool]) -> tuple[bytes, ...]:
        return ()

    def pending_from(self, account: bytes) -> bool:
        return False

    def sends(self, block_hash: bytes, account: bytes) -> bool:
        return False


class Stateless(NoAccounts):
    """Chain view with headers only: no certificates, state or pending transactions."""

    __slots__ = ()

    head: Header
    # The subclass provides `head`, and this lookup of a stored header by hash.
    header: Callable[[bytes], Header | None]

    def canonical(self, number: int) -> Header | None:
        """Return the header at this height of the head's branch, if it is still stored."""
        header: Header | None = self.head
        while header is not None and header.number > number:
            header = self.header(header.parent_hash)
        return header if header is not None and header.number == number else None

    def certificate(self, block_hash: bytes) -> bytes:
        return b""

    def state(self, block_hash: bytes) -> StateReader:
        raise Misuse(
            "the engine reads the ledger's state, but this simplified chain has no state; run the engine with "
            'fidelity = "full", which simulates complete nodes'
        )

    def has_pending(self, parent: Header) -> bool:
        return False
