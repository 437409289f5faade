"""Interface between the RPC server and its host process.

The *host* is the program that runs the chain, such as a node or a development chain. RPC handlers reach it through
`Backend`. A *notice* is an event that the host publishes, such as a new head or an accepted transaction.
"""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

from raclette.chain.header import Header
from raclette.node.host import Notice
from raclette.node.view import NodeView
from raclette.primitives.errors import Refused

if TYPE_CHECKING:  # a development chain loads no protocol
    from raclette.protocols.terms import Approvals


class NoticeStream(Protocol):
    """A stream of the notices that the host publishes between the stream's creation and `close`.

    A stream that can drop notices counts them in an attribute `lost`.
    """

    def __aiter__(self) -> AsyncIterator[Notice]: ...

    def close(self) -> None:
        """Close the stream. Idempotent."""


class Backend(Protocol):
    """A running host. Everything is called from the host's own event loop."""

    @property
    def view(self) -> NodeView:
        """Read-only access to the node's chain, mempool and status."""

    async def submit(self, raw: bytes) -> bytes:
        """Take a transaction into the mempool; returns its hash (32 bytes). Raises Refused."""

    async def submit_many(self, raws: list[bytes]) -> list[bytes | Refused]:
        """Submit transactions in order, decoding them in threads; return a hash or Refused for each."""

    async def find_peer(self, name: str) -> dict[str, Any] | None:
        """Look up a peer's name at the tracker, the server that lists a network's nodes.

        The result has `account` and `account_key`, each as 0x-prefixed hex or None.
        """

    async def fund(self, address: bytes, amount: int, *, name: str, request: str, client: str) -> dict[str, Any]:
        """Pay from the host's faucet; return `hash`, `amount` and `again`. Raises Refused."""

    async def request_block(self, *, client: str) -> Header:
        """Start mining a block; return its parent. Raises Refused, also for an unauthorised `client`."""

    async def submit_approvals(self, approvals: Approvals) -> None:
        """Give the node signed approvals of the next term; return once they are durable. Raises Refused.

        A term is the period of one validator set, so these approvals authorise a change of validators.
        """

    async def final_blocks_synced(self) -> None:
        """Return once a power cut can no longer replace the final blocks that `view` has shown so far."""

    def subscribe(self, *kinds: type) -> NoticeStream:
        """Return a stream of future notices of these types."""

    def host_info(self) -> dict[str, Any]:
        """Return the host's addresses, uptime and so on as JSON data."""

    def shared_genesis(self) -> Path | None:
        """Return the genesis file, if the host sends it to anyone who asks."""

    def storage(self) -> dict[str, Any]:
        """Return a report on the host's database as JSON data, in the format of `describe_storage`."""
