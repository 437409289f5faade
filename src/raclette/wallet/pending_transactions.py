"""Pending transactions: waiting for inclusion, diagnosing delays and detecting duplicates.

A user whose payment seems to hang may send it again, and pay twice. Commands guard against that at two points:

- Before sending, `refuse_stuck_duplicate` searches the node's mempool for an *equal* transaction: one that makes the
  same request, such as the same amount to the same receiver, whatever its nonce and fee.
- After sending, `included` polls for the receipt. If that takes long, it looks for the cause: the node has lost the
  transaction or is stalled, the fee is too low, or an earlier nonce is missing.

A node is *stalled* if it sees no new blocks, perhaps because it is cut off. The chain is *halted* if none are made.
"""

import asyncio
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple, Protocol

from raclette.ledgers.coins.script import lock_to
from raclette.ledgers.coins.transaction import Output, decode_spend
from raclette.primitives.errors import RacletteError, Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.wallet.chain_facts import base_fee_of, health_of
from raclette.wallet.client import RpcClient
from raclette.wallet.nonce_gaps import gap_before
from raclette.wallet.pruned_nodes import first_block
from raclette.wallet.rpc_errors import RpcError, Unreachable
from raclette.wallet.rpc_retries import SEND

# Predicate: whether a pending transaction, in JSON-RPC's format, makes the same request.
type Equal = Callable[[Mapping[str, Any]], bool]

# How long a command waits for its transaction to be in a block.
INCLUSION_TIMEOUT_S = 60.0
# Seconds after which a command asks the node why its transaction is delayed, and seconds between such questions.
PATIENCE_S, STALL_CHECK_S = 3.0, 1.0
POLL_S = 0.1  # seconds between two requests for the receipt or the mempool
# Time that an equal transaction may take to be included before it counts as stuck.
STUCK_AFTER_S = 2.0
# Conditions of a node (`node/health/condition_rules.py`) during which it sees no new blocks.
_STALLED_STATES = (
    "damaged",
    "failed",
    "wrong-genesis",
    "other-version",
    "isolated",
    "no-stake",
    "no-quorum",
    "forked",
    "too-far-behind",
)


# Advice for a transaction whose outcome is unknown.
CHECK_BALANCE_ADVICE = "before you send it again, see `raclette balance`: it may be paid"


class Sent(dict[str, Any]):
    """A signed transaction as a JSON result with `hash` and `nonce` (None on the ledger `coins`, which has no nonces).

    Its bytes `raw`, for resending to a node that lost it, are an attribute and so stay out of the JSON.
    """

    def __init__(self, raw: bytes, nonce: int | None) -> None:
        super().__init__(hash="0x" + keccak256(raw).hex(), nonce=nonce)
        self.raw = raw


class Stall(NamedTuple):
    """Why a node sees no new blocks. Unless it knows that the chain `is_halted`, other nodes may be making them."""

    cause: str
    is_halted: bool

    def __str__(self) -> str:
        return f"{self.cause}. {explain_stall(is_halted=self.is_halted)}"


class Keep(Protocol):
    """Saves a transaction on disk, so that an interrupted command can resume. `wallet.submission` calls it."""

    def signer(self, key: AccountKey) -> AccountKey:
        """Return the key with which to sign a payment, so that equal payments get different hashes."""

    async def vet(self, sent: Sent) -> None:
        """Raise an error if a signed transaction must not be sent."""

    def keep(self, sent: Sent) -> None:
        """Record a signed transaction before a node gets it. Raises RpcError if it is another command's."""

    def drop(self) -> None:
        """Give up the transaction, which no node is known to have taken."""


class NotIncluded(RacletteError):
    """An accepted transaction is in no block yet. `is_unanswered`: the node stopped answering, so it may be in one."""

    def __init__(self, reason: str, *, is_unanswered: bool = False) -> None:
        super().__init__(reason)
        self.is_unanswered = is_unanswered


class AlreadyPending(RacletteError):
    """An equal transaction of the same account waits for a block."""

    def __init__(self, transaction_hash: str) -> None:
        super().__init__(f"the same transaction was sent before and waits for a block: {transaction_hash}")
        self.hash = transaction_hash


async def included(
    client: RpcClient, transaction_hash: str, patience_s: float | None = None, raw: bytes = b""
) -> dict[str, Any]:
    """Wait until a block includes the transaction, and return its receipt.

    If the node drops the transaction, its bytes `raw` are sent again; Refused is raised if they are empty or rejected.
    Raises NotIncluded after INCLUSION_TIMEOUT_S, or already after `patience_s` (default: PATIENCE_S) if the node knows
    a reason for the delay, or as soon as a query fails.
    """
    now = asyncio.get_running_loop().time
    start = now()
    next_diagnosis = start + (PATIENCE_S if patience_s is None else patience_s)
    while True:
        try:
            receipt: dict[str, Any] | None = await client.call("eth_getTransactionReceipt", transaction_hash)
            if receipt is not None:
                return receipt
            if now() >= next_diagnosis:
                next_diagnosis = now() + STALL_CHECK_S
                if reason := await _diagnose_delay(client, transaction_hash, raw):
                    raise NotIncluded(reason)
        except Unreachable:
            message = f"{client.url} accepted the transaction, but no longer answers"
            raise NotIncluded(message, is_unanswered=True) from None
        except RpcError as error:
            message = f"{client.url} accepted the transaction, but does not report its status: {error}"
            raise NotIncluded(message, is_unanswered=True) from None
        if now() - start > INCLUSION_TIMEOUT_S:
            raise NotIncluded(f"no block has contained it for {INCLUSION_TIMEOUT_S:.0f} s")
        await asyncio.sleep(POLL_S)


async def _diagnose_delay(client: RpcClient, transaction_hash: str, raw: bytes = b"") -> str | None:
    """Return why the transaction cannot be included now, or None if the caller should keep waiting.

    If the node has lost it, for example in a restart, send the same bytes `raw` again. Signing a new transaction could
    pay twice, since other nodes may still have the old one. Raises Refused if it cannot be sent again.
    """
    transaction = await client.call("eth_getTransactionByHash", transaction_hash)
    if transaction is None:
        why = "the node has dropped it"
        if raw:
            try:
                await client.call(SEND, "0x" + raw.hex())
                return None
            except RpcError as error:
                why = f"the node has dropped it, and does not take it again: {error}"
            if await client.call("eth_getTransactionByHash", transaction_hash) is not None:
                return None  # the node has it after all, in a block or in its mempool
        if first := await first_block(client):  # 0 unless the node has pruned blocks
            message = f"no block from {first:,} on contains {transaction_hash}, and {why}; older ones are pruned"
            raise Refused("dropped", f"{message}, so {CHECK_BALANCE_ADVICE}")
        message = f"no block contains {transaction_hash}, and {why}; another node may have it"
        raise Refused("dropped", f"{message}, so {CHECK_BALANCE_ADVICE}")
    if transaction["blockNumber"] is not None:  # included since the receipt was asked for
        return None
    if halted := await why_halted(client):
        return halted
    base_fee = await base_fee_of(client)
    offered = transaction.get("maxFeePerGas") or transaction["gasPrice"]
    if int(offered, 16) < base_fee:
        return f"its fee is {int(offered, 16)} wei per gas, but blocks now require at least {base_fee}"
    # The last known cause is that an earlier nonce of the sender is missing.
    return await gap_before(client, transaction)


async def why_halted(client: RpcClient) -> str | None:
    """Return the cause of any stall, even if the chain is not known to be halted; None without a stall."""
    stall = await stall_of(client)
    return None if stall is None else stall.cause


async def stall_of(client: RpcClient) -> Stall | None:
    """Ask the node whether it knows why it sees no new blocks."""
    return stall_in(await health_of(client))


def stall_in(status: Mapping[str, Any]) -> Stall | None:
    """Read the stall from an answer to `raclette_status`. Nodes before Raclette 0.24 lack its key "halted"."""
    is_halted = bool(status.get("halted"))
    cause = condition_in(status, _STALLED_STATES) or ("the node finds no quorum" if is_halted else None)
    return None if cause is None else Stall(cause, is_halted)


def explain_stall(*, is_halted: bool) -> str:
    """Return the sentence that says what a node without new blocks knows of its chain, and names the manual's page."""
    known = "The chain has halted" if is_halted else "The chain may be going on without this node"
    return f"{known}: see `raclette docs troubleshooting#the-chain-makes-no-blocks`."


def condition_in(status: Mapping[str, Any], names: tuple[str, ...]) -> str | None:
    """Return the explanation of the first condition in a node's status that is one of `names`, or None."""
    return next((str(one["detail"]) for one in status.get("conditions", ()) if one["name"] in names), None)


async def find_stuck_duplicate(client: RpcClient, sender: bytes, is_equal: Equal) -> str | None:
    """Return the hash of a stuck transaction of `sender` that matches `is_equal`, or None.

    It is stuck if it is still in the mempool after this function has waited STUCK_AFTER_S. One that leaves the mempool
    sooner is not reported, so equal payments in a row remain possible.
    """
    from raclette.rpc.errors import METHOD_NOT_FOUND  # imported late, to keep --help fast

    deadline = asyncio.get_running_loop().time() + STUCK_AFTER_S
    while True:
        try:
            pool = await client.call("txpool_contentFrom", checksum_address(sender))
        except RpcError as error:
            if error.code != METHOD_NOT_FOUND:
                raise
            return None  # an older node
        # Both sections map nonces to transactions. The "queued" ones cannot be executed yet.
        waiting = [each for section in ("pending", "queued") for each in pool.get(section, {}).values()]
        matching_hash = next((str(each["hash"]) for each in waiting if is_equal(each)), None)
        if matching_hash is None or asyncio.get_running_loop().time() > deadline:
            return matching_hash
        await asyncio.sleep(POLL_S)


async def refuse_stuck_duplicate(client: RpcClient, sender: bytes, is_equal: Equal) -> None:
    """Raise AlreadyPending if `find_stuck_duplicate` finds a transaction."""
    if found := await find_stuck_duplicate(client, sender, is_equal):
        raise AlreadyPending(found)


def equal_request(to: bytes | None, value: int, data: bytes | Callable[[int], bytes]) -> Equal:
    """Match by receiver (None for a creation), value and data. `data` may be a function of the nonce, as for memos."""

    def is_equal(pending: Mapping[str, Any]) -> bool:
        if "input" not in pending or int(pending["value"], 16) != value:
            return False
        receiver = None if pending["to"] is None else bytes.fromhex(pending["to"][2:])
        expected = data(int(pending["nonce"], 16)) if callable(data) else data
        return receiver == to and pending["input"] == "0x" + expected.hex()

    return is_equal


def equal_spend(chain_id: int, to: bytes, value: int) -> Equal:
    """Match a payment on the UTXO ledger `coins` by one of its outputs, whichever coins it spends."""
    wanted = Output(value, lock_to(to))  # `lock_to` gives the script that lets `to` spend the output
    # With `names`, the decoder also accepts transactions that register a name.
    return lambda found: wanted in decode_spend(bytes.fromhex(found["raw"][2:]), chain_id, names=True).outputs
