"""The transactions that one address has sent, from the wallet's log, the node's mempool and its index.

The log has what this wallet has signed, so the index is searched only for the nonces that remain. On a ledger without
nonces, it is read whole.
"""

import asyncio
from collections.abc import Container, Mapping
from typing import Any, NamedTuple

from raclette.chain.address_index import Place
from raclette.chain.transaction import EthereumTransaction, decode_authored, encode_transaction
from raclette.ledgers.coins.script import owner_of
from raclette.ledgers.coins.transaction import Spend, decode_spend
from raclette.ledgers.traits import OUTPUTS
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.keys import checksum_address, parse_address
from raclette.primitives.sealed_memos import is_sealed
from raclette.wallet.client import RpcClient
from raclette.wallet.pending_transactions import INCLUSION_TIMEOUT_S, Sent
from raclette.wallet.pruned_nodes import first_in
from raclette.wallet.reconciliation import Purpose
from raclette.wallet.rpc_errors import RpcError, refusing_malformed
from raclette.wallet.signing_log import SigningLog
from raclette.wallet.verification import parse_signed_fields, read_bytes

_METHOD, _PAGE = "raclette_transactionsOf", 100
_INDEX_BEHIND = "the index is still being built"


class Earlier(NamedTuple):
    """A signed transaction, with a purpose for each of its outputs. `fields` is None for a ledger's own format."""

    sent: Sent
    fields: EthereumTransaction | Spend | None
    purposes: tuple[Purpose, ...]
    block: int | None = None
    succeeded: bool = True

    @property
    def outcome(self) -> dict[str, Any]:
        """The result of a command that finds it."""
        if self.block is None:
            return self.sent
        return {**self.sent, "block": self.block, "succeeded": self.succeeded, "sent_before": True}

    @property
    def age(self) -> tuple[bool, int, int]:
        """A key that sorts the oldest transaction first."""
        return self.block is None, self.block or 0, self.sent["nonce"] or 0


def fields_of(sent: Sent, chain_id: int) -> EthereumTransaction | Spend | None:
    """Decode a payment or call; None for an entry or a vote in its ledger's own format."""
    try:
        if sent["nonce"] is None:
            return decode_spend(sent.raw, chain_id, names=True)
        return decode_authored(sent.raw, chain_id).detail
    except DecodeError, Refused:
        return None


def described(sent: Sent, fields: EthereumTransaction | Spend | None) -> Earlier:
    """Return a transaction that is in no block, with what it asks for."""
    if isinstance(fields, EthereumTransaction):
        data = b"" if is_sealed(fields.data) else fields.data
        return Earlier(sent, fields, (Purpose(fields.to or b"", fields.value, data),))
    outputs = () if fields is None else fields.outputs
    return Earlier(sent, fields, tuple(Purpose(owner_of(one.lock), one.amount) for one in outputs))


class AccountTransactions:
    """An address's pending and executed transactions, by hash, as of the last `refresh`."""

    def __init__(self, client: RpcClient, address: bytes, chain_id: int, log: SigningLog) -> None:
        self._client, self._address, self._chain_id, self._log = client, address, chain_id, log
        self.known: dict[str, Earlier] = {}
        self.next_nonce: int | None = None  # None on a ledger without nonces
        self.gap = ""  # why the node may have shown too little
        self._decoded: dict[str, Earlier] = {}
        self._indexed: dict[str, Earlier] = {}
        self._listed: set[str] = set()  # the hashes that the index has listed, of any sender

    def decoded(self, sent: Sent) -> Earlier:
        """Return a transaction of the wallet, as if it were in no block."""
        if sent["hash"] not in self._decoded:
            self._decoded[sent["hash"]] = described(sent, fields_of(sent, self._chain_id))
        return self._decoded[sent["hash"]]

    async def refresh(self, status: Mapping[str, Any], recorded: Mapping[str, Sent]) -> None:
        """Read what is new. `recorded` has further transactions of the wallet that the log may lack.

        The nonce comes first, so that a transaction which the search misses competes for it. The mempool comes before
        the blocks, so that a new block hides no transaction.
        """
        account, self.gap, pending = checksum_address(self._address), "", dict[str, Earlier]()
        if OUTPUTS not in status.get("capabilities", ()):
            self.next_nonce = int(await self._client.call("eth_getTransactionCount", account, "pending"), 16)
        try:
            pool = await self._client.call("txpool_contentFrom", account)
            waiting = (self._parsed(one) for section in pool.values() for one in section.values())
            pending = {one.sent["hash"]: one for one in waiting}
        except RpcError as error:
            self.gap = f"it answers the search with an error ({error})"
        own = await self._own_in_blocks(status, {**recorded, **self._log.signed}, pending)
        self.known = pending | self._indexed | own
        try:
            await self._read_index(account)
        except RpcError as error:
            self.gap = f"it answers the search with an error ({error})"

    async def _own_in_blocks(
        self, status: Mapping[str, Any], own: Mapping[str, Sent], pending: dict[str, Earlier]
    ) -> dict[str, Earlier]:
        """Return the wallet's executed transactions, and log those that have become final. Completes `pending`."""
        log, first, final_height = self._log, first_in(status), int(status["finalized"]["number"])
        # A development chain can be reverted, and a node may be behind. The newest entry vouches for the older ones.
        newest = max(log.final, key=log.final.__getitem__, default=None)
        vouching = {newest: log.final[newest]} if newest is not None and log.final[newest][0] >= first else {}
        if await self._places(list(vouching)) != vouching:
            log.append(unconfirmed_from=first)
            log.read()
        maybe_executed = [
            key
            for key, sent in own.items()
            if key not in log.final and key not in pending
            if sent["nonce"] is None or self.next_nonce is None or sent["nonce"] < self.next_nonce
        ]
        places = await self._places(maybe_executed)
        if self.gap:  # the node does not list its mempool
            absent = [key for key in maybe_executed if key not in places]
            found = await self._client.call_each("eth_getTransactionByHash", [[key] for key in absent])
            pending.update({key: self.decoded(own[key]) for key, one in zip(absent, found, strict=True) if one})
        if final := [[key, *place] for key, place in places.items() if place[0] <= final_height]:
            log.append(final=final)
            log.read()
        return {
            key: self.decoded(own[key])._replace(block=block, succeeded=succeeded)
            for key, (block, succeeded) in (log.final | places).items()
            if key in own
        }

    async def _places(self, hashes: list[str]) -> dict[str, tuple[int, bool]]:
        """Return the block of each executed transaction, and whether it has succeeded."""
        receipts = await self._client.call_each("eth_getTransactionReceipt", [[one] for one in hashes])
        found = ((key, receipt) for key, receipt in zip(hashes, receipts, strict=True) if receipt is not None)
        return {key: (int(receipt["blockNumber"], 16), receipt["status"] == "0x1") for key, receipt in found}

    async def _read_index(self, account: str) -> None:
        """Read pages, newest first, until no nonce is missing; without nonces, up to what an earlier call has read."""
        by_nonce = {one.sent["nonce"]: one for one in self.known.values()}
        covered_below = self.next_nonce or 0
        missing = _highest_missing(by_nonce, at_most=covered_below - 1)
        cursor, listed = None, set[str]()
        while missing is not None or self.next_nonce is None:
            if missing is not None and (above := by_nonce.get(missing + 1)) and above.block is not None:
                start = "0x" + Place(above.block + 1, 0).encode().hex()  # skips the wallet's own transactions
                cursor = min(cursor or start, start)
            page = await self._page(account, cursor)
            with refusing_malformed(_METHOD, ValueError, LookupError):
                for transaction, receipt in zip(page["transactions"], page["receipts"], strict=True):
                    listed.add(transaction["hash"])
                    if parse_address(transaction["from"]) == self._address:
                        block, succeeded = int(transaction["blockNumber"], 16), receipt["status"] == "0x1"
                        one = self._parsed(transaction)._replace(block=block, succeeded=succeeded)
                        self.known[one.sent["hash"]] = self._indexed[one.sent["hash"]] = one
                        by_nonce[one.sent["nonce"]] = one
                covered_below = min(covered_below, int(page.get("nonce", 0)))
            if missing is not None:
                missing = _highest_missing(by_nonce, at_most=missing)
            if first := page.get("first"):
                self.gap = f"it lacks the blocks before {first:,}"
            if (cursor := page["next"]) is None or (self.next_nonce is None and not self._listed.isdisjoint(listed)):
                break
        self._listed |= listed
        # A nonce that the index covers and lacks has no transaction, like those from before a move to this chain.
        if missing is not None and missing >= covered_below and not self.gap:
            self.gap = f"it does not list the account's transaction with the nonce {missing:,}"

    async def _page(self, account: str, cursor: str | None) -> Any:
        """Return a page of the index. A busy node indexes slowly by itself, but each request advances it."""
        now = asyncio.get_running_loop().time
        deadline = now() + INCLUSION_TIMEOUT_S
        while True:
            try:
                return await self._client.call(_METHOD, account, cursor, _PAGE)
            except RpcError as error:
                if _INDEX_BEHIND not in str(error):
                    raise
                if now() > deadline:
                    raise Refused("index-behind", f"{error}. Nothing was sent now; repeat the command later") from None

    def _parsed(self, transaction: Mapping[str, Any]) -> Earlier:
        if "input" not in transaction:
            return self.decoded(Sent(read_bytes(transaction["raw"]), nonce=None))
        fields = parse_signed_fields(transaction)
        return described(Sent(encode_transaction(fields), fields.nonce), fields)


def _highest_missing(nonces: Container[int | None], *, at_most: int) -> int | None:
    return next((nonce for nonce in range(at_most, -1, -1) if nonce not in nonces), None)
