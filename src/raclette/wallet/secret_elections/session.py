"""The connection to one secret election on a node, which the modules for organiser, voter and trustee use.

A `Session` runs the election's queries, submits its actions, and waits until they are in a final block.
"""

import asyncio
from collections.abc import Callable
from typing import Any

from raclette.ledgers.poll.actions import sign_action
from raclette.ledgers.poll.secret.actions import SecretAction, check_secret
from raclette.primitives.errors import Refused
from raclette.primitives.keys import AccountKey
from raclette.wallet import operations
from raclette.wallet.client import RpcClient
from raclette.wallet.pending_transactions import STALL_CHECK_S, stall_of
from raclette.wallet.proven_client import ProvenClient
from raclette.wallet.rpc_errors import RpcError

LATEST, FINAL = "latest", "finalized"
# Seconds after which a wait ends if the node knows why no block comes. This leaves a validator time to restart.
STALL_PATIENCE_S = 15.0


class Session:
    """The election `name` on one node. `patience` is the longest wait for a final block, in seconds.

    `interval` is the pause between two polls, in seconds. With a `ProvenClient`, the session can only read, and each
    answer is proven against the block that the client's `anchor` has selected.
    """

    def __init__(self, client: RpcClient, name: str, *, patience: float = 120.0, interval: float = 0.2) -> None:
        self.client, self.name, self.patience, self.interval = client, name, patience, interval

    async def ask(self, path: str, *arguments: Any, block: str = LATEST) -> Any:
        """Run the query `secret_PATH` of this election. Raises Refused if the chain has no secret ballots."""
        block_argument = () if isinstance(self.client, ProvenClient) else (block,)
        try:
            return await self.client.call("raclette_query", f"secret_{path}", [self.name, *arguments], *block_argument)
        except RpcError as error:
            if not error.is_unknown_query:
                raise
            message = "this chain has no secret ballots: they need a genesis of poll or community with secretBallots"
            raise Refused("no-secret-ballots", message) from None

    async def has_corrections(self) -> bool | None:
        """Return whether the genesis lets organisers remove voters, extend and cancel; None if the node is too old."""
        try:
            return bool(await self.client.call("raclette_query", "corrections", []))
        except RpcError as error:
            if not error.is_unknown_query:
                raise
            return None

    async def unproven(self, method: str, *parameters: Any) -> Any:
        """Call a method whose answer the caller checks against the election's state."""
        call = self.client.unverified if isinstance(self.client, ProvenClient) else self.client.call
        return await call(method, *parameters)

    async def status(self, block: str = LATEST) -> dict[str, Any]:
        """Return the query `secret_election`. Raises Refused if there is no such election."""
        found: dict[str, Any] | None = await self.ask("election", block=block)
        if found is None:
            where = "" if block == LATEST else " in a final block"
            raise Refused("unknown-election", f"there is no election {self.name!r} with secret ballots{where}")
        return found

    async def pages(self, path: str, block: str = LATEST) -> list[Any]:
        """Return the entries of all pages of a query. Give a block's number for a consistent list."""
        entries: list[Any] = []
        while True:
            page = await self.ask(path, len(entries), block=block)
            entries += page["entries"]
            if page["next"] is None or not page["entries"]:
                return entries

    async def wait_for(self, is_reached: Callable[[dict[str, Any]], object], what: str) -> dict[str, Any]:
        """Return the final status once it passes the test. Raises as `BlockWait.pause`, with `what` in the message."""
        wait = BlockWait(self)
        while (status := await self.ask("election", block=FINAL)) is None or not is_reached(status):
            await wait.pause(what)
        return dict(status)

    async def submit(self, key: AccountKey, make: Callable[[int], SecretAction]) -> str:
        """Send the action that `make` returns for the account's next nonce. Return the transaction's hash."""
        chain = await operations.chain_id(self.client)

        def sign(nonce: int) -> bytes:
            return sign_action(key, chain_id=chain, nonce=nonce, action=check_secret(make(nonce)))

        return str((await operations.send_next(self.client, key.address, sign))["hash"])

    async def _final_height(self) -> int:
        """Return the last final block's number. Try the election first: a node's web port has no `raclette_status`."""
        if (status := await self.ask("election", block=FINAL)) is not None:
            return int(status["height"])
        return int((await self.client.call("raclette_status"))["finalized"]["number"])

    async def confirm(self, transaction: str) -> int:
        """Wait until a transaction has succeeded in a final block, and return its height. Raises Refused."""
        wait = BlockWait(self)
        while True:
            # In this order, a reorganisation between the answers cannot make a receipt look final.
            final = await self._final_height()
            receipt = await self.client.call("eth_getTransactionReceipt", transaction)
            if receipt is not None and (height := int(receipt["blockNumber"], 16)) <= final:
                if receipt["status"] != "0x1":
                    raise Refused(
                        "failed",
                        f"{transaction} failed in block {height}: the election has changed since this transaction was "
                        "made; check the election's status before you try again",
                    )
                return height
            if receipt is None and await self.client.call("eth_getTransactionByHash", transaction) is None:
                raise Refused("dropped", f"the node has dropped {transaction}: the election has changed or closed")
            await wait.pause(transaction)

    async def send(self, key: AccountKey, action: SecretAction) -> int:
        """Submit an action and `confirm` it."""
        return await self.confirm(await self.submit(key, lambda _: action))


class BlockWait:
    """The timing of one polling loop that waits for a final block. Its timeout starts when it is created."""

    def __init__(self, session: Session) -> None:
        self._session, self._now = session, asyncio.get_running_loop().time
        self._deadline = self._now() + session.patience
        self._next_look = self._now() + STALL_PATIENCE_S  # when to ask the node whether it has stalled

    async def pause(self, what: str, reason: str = "not-final") -> None:
        """Sleep between two polls for `what`. Raises Refused after the session's patience, or if the node stalls."""
        session = self._session
        if self._now() >= self._next_look:
            self._next_look = self._now() + STALL_CHECK_S
            if stall := await stall_of(session.client):
                raise Refused(
                    reason,
                    f"{what} is not yet in a final block on this node, and may still be included or dropped: {stall}",
                )
        if self._now() > self._deadline:
            raise Refused(
                reason,
                f"{what} is not yet in a final block after {session.patience:g} s; it may still be included, so check "
                "again later",
            )
        await asyncio.sleep(session.interval)
