"""The send path of every command that signs: a command that is repeated until it succeeds pays once.

A command is a list of steps, each of which submits one transaction. A repeated command runs only the steps that have no
recorded transaction, or one that no block can contain any more; the others' are submitted again if the node lacks them.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, TypeAlias

from raclette.ledgers.coins.execution import coinbase_hash, genesis_hash
from raclette.ledgers.coins.transaction import Coin, decode_spend
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.keys import checksum_address
from raclette.wallet.chain_facts import genesis_of, height_of, status_of
from raclette.wallet.client import RpcClient
from raclette.wallet.pending_transactions import AlreadyPending, Sent, condition_in
from raclette.wallet.pruned_nodes import first_block, first_in, unless_pruned
from raclette.wallet.rpc_errors import RpcError, Unreachable
from raclette.wallet.rpc_retries import REFUSAL, SEND
from raclette.wallet.send_records import Record, Request
from raclette.wallet.unique_signing import without_signature

# Blocks below the final one whose states every node keeps.
RECENT_BLOCKS = 128
_STATUS: tuple[str, list[Any]] = ("raclette_status", [])


@dataclass
class Keeper:
    """The place of one step in its command's record. A step passes it to the function that submits, as `keep`."""

    record: Record
    step: int
    # Whether to send even if an equal transaction is pending.
    again: bool
    # JSON fields of the result that a repeated command needs, too. Set them before submitting.
    details: dict[str, Any] = field(default_factory=dict)
    # What an earlier attempt has signed and a node has refused. A proxy may have given it to another node.
    refused: Sent | None = None

    def keep(self, sent: Sent) -> None:
        """Record a signed transaction. Raises RpcError, as a node that had it would, if it is another command's.

        A node that is behind leads equal payments to the same nonce or coins, where only one could be executed.
        If `sent` is a new signing of the `refused` transaction, it becomes that one, which may still win.
        """
        chain_id, earlier = self.record.request.chain_id, self.refused
        if earlier is not None and without_signature(earlier, chain_id) == without_signature(sent, chain_id):
            sent.raw, sent["hash"] = earlier.raw, earlier["hash"]
        sent.update(self.details)
        if other := self.record.keep(self.step, sent):
            said = (
                f"already known: another command has sent the same transaction. If this node lacks it, let it catch up "
                f"or finish that command first; if all nodes have lost it or the chain was reset, delete {other}"
            )
            raise RpcError(REFUSAL, said)
        self.record.forget_refused(self.step)

    def drop(self) -> None:
        """Give up the transaction, which no node is known to have taken. A repeated command still looks it up."""
        self.record.set_aside(self.step)


# Signs and submits one transaction and returns its hash and nonce, or None if nothing is left to do.
Step: TypeAlias = Callable[[Keeper], Awaitable[dict[str, Any] | None]]
# Adds `block` and `succeeded`, or `waits`, to a submitted transaction; or nothing, if the command does not wait.
Outcome: TypeAlias = Callable[[dict[str, Any]], Awaitable[dict[str, Any]]]


async def request_of(client: RpcClient, account: bytes, command: str, contents: Sequence[object]) -> Request:
    """Bind a command's contents to the node's chain."""
    genesis = await genesis_of(client)
    chain_id = int(await client.call("eth_chainId"), 16)
    return Request(genesis, chain_id, account, command, tuple(contents))


async def send_once(
    client: RpcClient,
    record: Record,
    steps: Sequence[Step],
    outcome: Outcome,
    *,
    again: bool = False,
    may_be_new: bool = False,
    refuses_pending: bool = False,
) -> list[dict[str, Any]]:
    """Run or resume a command and return its transactions' outcomes. `sent_before` marks those found in a block.

    `again` ignores earlier attempts; `may_be_new` ignores a completed one after a long pause. If an earlier attempt's
    transaction is pending, `refuses_pending` raises AlreadyPending instead of waiting for it. Raises Refused if the
    node refuses an earlier transaction that a block may still contain, and what `Record.open` and the steps raise.
    """
    record.open(is_new=again)
    if not again and not record.transactions and (former := record.former()) is not None:
        record.migrate(former, is_of_this_chain=await is_known(client, former))
    refused = {} if again else {step: record.refused(step) for step in range(len(steps))}
    for step, earlier in refused.items():
        if earlier is not None and await is_known(client, earlier):
            Keeper(record, step, again).keep(earlier)
    is_named = record.name is not None
    found = {step: await in_block(client, sent) for step, sent in record.transactions.items()}
    if may_be_new and record.is_old and not is_named and len(found) == len(steps) and all(found.values()):
        record.drop(*found)
        found = {}
    submitted: dict[int, dict[str, Any]] = {}
    for step, submit in enumerate(steps):
        sent = found.get(step)
        if sent is None and step in record.transactions:
            sent = await _resume(client, record, step, refuses_pending and not is_named)
        if sent is None:
            async with record.turn():
                sent = await submit(Keeper(record, step, again or is_named, refused=refused.get(step)))
        if sent is not None:
            submitted[step] = sent
            if "waits" in sent:
                break
    results = {
        step: sent if "block" in sent or "waits" in sent else await outcome(sent) for step, sent in submitted.items()
    }
    await _settle(client, record, results)
    return list(results.values())


async def is_known(client: RpcClient, sent: Sent) -> bool:
    """Return whether the node has a transaction in its mempool or its chain."""
    return await client.call("eth_getTransactionByHash", sent["hash"]) is not None


async def in_block(client: RpcClient, sent: dict[str, Any]) -> dict[str, Any] | None:
    """Return the outcome of an earlier attempt's transaction, or None if the node's chain does not contain it."""
    receipt = await client.call("eth_getTransactionReceipt", sent["hash"])
    if receipt is None:
        return None
    block, succeeded = int(receipt["blockNumber"], 16), receipt["status"] == "0x1"
    return {**sent, "block": block, "succeeded": succeeded, "sent_before": True}


async def _resume(client: RpcClient, record: Record, step: int, refuses_pending: bool) -> dict[str, Any] | None:
    """Return a step's recorded transaction, which the node has afterwards; None if no block can ever contain it."""
    sent = record.transactions[step]
    if not await is_known(client, sent):
        if await is_superseded(client, record.request.account, sent):
            record.drop(step)
            return None
        try:
            await client.call(SEND, "0x" + sent.raw.hex())
        except RpcError as error:
            if not await is_known(client, sent):
                why = str(error).partition(":")[0]
                advice = "it may be paid: repeat the command when the node has caught up"
                advice += unless_pruned(await first_block(client))
                if await is_superseded(client, record.request.account, sent, needs_final=False):
                    advice = (
                        "a block that is not final has given its nonce or coins to another transaction, "
                        "so only a fork can still pay it: repeat the command once that block is final"
                    )
                if record.name is None:  # the record would refuse every later equal command, too
                    advice += f", or delete {record.path} if you know the outcome"
                second = "--again" if record.name is None else "another --id"
                said = (
                    f"the same was sent before as {sent['hash']}, which this node lacks and refuses for now ({why}); "
                    f"{advice}; {second} sends a second one"
                )
                raise Refused("outcome-unknown", said) from None
        else:
            return sent
    found = await in_block(client, sent)
    if found is None and refuses_pending:
        raise AlreadyPending(sent["hash"])
    return found or sent


async def is_superseded(client: RpcClient, account: bytes, sent: Sent, *, needs_final: bool = True) -> bool:
    """Return whether another transaction in a final block has used the nonce or one of the coins. False without proof.

    The questions go in one batch, so that one node answers them behind a load balancer, too. The last asks for the
    transaction itself: if it has used its nonce or coins, the node knows it by then. A node that prunes
    forgets old transactions, so there the nonce or coin must have been used in a block that it keeps.
    Without `needs_final`, any block of the node's chain counts.
    """
    if sent["nonce"] is not None:
        return await is_nonce_superseded(client, account, sent, "finalized" if needs_final else "latest")
    try:
        coins = decode_spend(sent.raw, int(await client.call("eth_chainId"), 16), names=True).coins
    except (DecodeError, Refused):  # an entry, which nothing supersedes
        return False
    height = await _final_height(client) if needs_final else await height_of(client)
    for coin in coins:
        if await _is_spent_by_another(client, account, sent, coin, height):
            return True
    return False


async def _is_spent_by_another(client: RpcClient, account: bytes, sent: Sent, coin: Coin, height: int) -> bool:
    """Return whether one node lacks both `sent` and its coin at `height`, and keeps the block that has spent that."""
    recent, outpoint = max(0, height - RECENT_BLOCKS), "0x" + coin.outpoint.hex()
    creation = ("eth_getTransactionReceipt", ["0x" + coin.hash.hex()])
    before = ("raclette_query", ["output", [outpoint], hex(recent)])
    after = ("raclette_query", ["output", [outpoint], hex(height)])
    itself = ("eth_getTransactionByHash", [sent["hash"]])
    receipt, held, unspent, known, status = await client.batch([creation, before, after, itself, _STATUS])
    if unspent is not None or known is not None or not isinstance(status, dict):
        return False
    if isinstance(held, dict):  # the node has the blocks above any state that it shows
        return True
    if isinstance(receipt, dict):
        return first_in(status) <= int(receipt["blockNumber"], 16) <= height
    # Rewards and genesis balances have no receipt.
    rewards = {coinbase_hash(number, account) for number in range(max(recent, first_in(status)), height + 1)}
    return coin.hash in rewards or (_has_all(status) and coin.hash == genesis_hash(account))


async def is_nonce_superseded(client: RpcClient, account: bytes, sent: Sent, block: str = "finalized") -> bool:
    """Return whether one node shows that another transaction up to this block has used the nonce of `sent`."""
    recent = max(0, await _final_height(client) - RECENT_BLOCKS)
    before = ("eth_getTransactionCount", [checksum_address(account), hex(recent)])
    count = ("eth_getTransactionCount", [checksum_address(account), block])
    itself = ("eth_getTransactionByHash", [sent["hash"]])
    unused, used, known, status = await client.batch([before, count, itself, _STATUS])
    # The node has the blocks above any state that it shows.
    is_kept = _has_all(status) or (isinstance(unused, str) and int(unused, 16) <= sent["nonce"])
    return is_kept and known is None and isinstance(used, str) and int(used, 16) > sent["nonce"]


def _has_all(status: object) -> bool:
    return isinstance(status, dict) and not first_in(status)


async def _final_height(client: RpcClient) -> int:
    return int((await status_of(client))["finalized"]["number"])


async def _settle(client: RpcClient, record: Record, results: dict[int, dict[str, Any]]) -> None:
    """Update the record. A transaction that failed in a final block moved nothing, so its step may run again."""
    if any("waits" in result for result in results.values()):
        return
    try:
        status = await status_of(client)
        if hung := condition_in(status, ("disk-hung",)):
            # A sole validator shows blocks whose votes are not on its disk yet. The record stays open.
            for step, result in results.items():
                unconfirmed = {key: value for key, value in result.items() if key not in ("block", "succeeded")}
                results[step] = unconfirmed | {"waits": hung, "unanswered": True}
            return
        height = int(status["finalized"]["number"])
        seen = {step: one if "block" in one else await in_block(client, one) for step, one in results.items()}
    except (RpcError, Unreachable):
        height, seen = 0, {}
    final = {step for step, one in seen.items() if one is not None and one["block"] <= height}
    failed = {step for step, result in results.items() if not result.get("succeeded", True)}
    if failed:
        record.drop(*(failed & final & set(record.transactions)))
    else:
        record.succeed(is_final=final == set(results))
