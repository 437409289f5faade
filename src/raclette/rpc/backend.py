"""Interface between the RPC server and its host process."""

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
    """Notices from the moment it was made, until it is closed."""

    def __aiter__(self) -> AsyncIterator[Notice]: ...

    def close(self) -> None:
        """Close the stream. Idempotent."""


class Backend(Protocol):
    """A running host. Everything is called from the host's own event loop."""

    @property
    def view(self) -> NodeView:
        """The node's read side."""

    async def submit(self, raw: bytes) -> bytes:
        """Take a transaction into the mempool; returns its hash (32 bytes). Raises Refused."""

    async def submit_many(self, raws: list[bytes]) -> list[bytes | Refused]:
        """Submit transactions in order, decoding them in threads; return a hash or Refused for each."""

    async def find_peer(self, name: str) -> dict[str, Any] | None:
        """Look up a peer at the tracker; the result has `account` and `account_key` (0x text or None)."""

    async def fund(self, address: bytes, amount: int, *, name: str, request: str, client: str) -> dict[str, Any]:
        """Pay from the host's faucet; return `hash`, `amount` and `again`. Raises Refused."""

    async def request_block(self, *, client: str) -> Header:
        """Start mining a block; return its parent. Raises Refused, also for an unauthorised `client`."""

    async def submit_approvals(self, approvals: "Approvals") -> None:
        """Give the node signed approvals of the next term; return once they are durable. Raises Refused."""

    def subscribe(self, *kinds: type) -> NoticeStream:
        """Return a stream of future notices of these types."""

    def host_info(self) -> dict[str, Any]:
        """Return the host's addresses, uptime and so on as JSON data."""

    def shared_genesis(self) -> Path | None:
        """Return the genesis file, if the host sends it to anyone who asks."""

    def storage(self) -> dict[str, Any]:
        """Return `describe_storage` of the host's store."""
