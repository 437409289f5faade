"""Makes signing commands idempotent: a command that is repeated until it succeeds pays only once.

After a crash or timeout, the user cannot know whether a payment went out. So a command is a list of *steps* with one
transaction each, which is saved in a `Record` on disk before it is submitted. A repeated command finds that record, by
its contents or its --id (an idempotency key), and treats each step by the state of its transaction:

- In a block or pending: use it.
- Unknown to the node: resend the same bytes, which cannot execute twice.
- Not in the record, or *superseded* (another final transaction has used its nonce or its UTXO coins): sign a new one.
  With an --id, it is sent only if the chain has no transaction of that id from another wallet (`account_past`).

A refused transaction is set aside, not forgotten: a proxy may also have given it to another node, which accepted it.

`Sent` is a dict with `hash` and `nonce` (None on ledgers without nonces), and has the signed bytes in `.raw`. A step's
result adds `block` and `succeeded` once it is in a block, or `waits` with a reason if the command gave up waiting.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from raclette.ledgers.coins.execution import coinbase_hash, genesis_hash
from raclette.ledgers.coins.transaction import Coin, Spend, decode_spend
from raclette.primitives.amounts import format_amount
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.primitives.units import ETHER
from raclette.store.unique_signer import UniqueSigner
from raclette.wallet.account_past import AccountPast, SentBefore
from raclette.wallet.account_transactions import fields_of
from raclette.wallet.chain_facts import genesis_of, height_of, status_of
from raclette.wallet.client import RpcClient
from raclette.wallet.payment_ids import command_id, mark_of
from raclette.wallet.pending_transactions import AlreadyPending, Sent, condition_in
from raclette.wallet.pruned_nodes import first_block, first_in, pruning_note
from raclette.wallet.rpc_errors import RpcError, Unreachable
from raclette.wallet.rpc_retries import REFUSAL, SEND
from raclette.wallet.send_records import RETRIES_S, Record, Request
from raclette.wallet.unique_signing import without_signature

# Blocks below the final one whose states every node keeps.
RECENT_BLOCKS = 128
# The default limit of a transaction's fee, which is also geth's.
FEE_MAX = ETHER
_STATUS_CALL: tuple[str, list[Any]] = ("raclette_status", [])


class Guards(NamedTuple):
    """The checks of a command's signed transactions.

    `fee_max` limits the fee of each, in wei. `past` is searched for the command's --id, and `again` says that equal
    payments there were for something else.
    """

    fee_max: int = FEE_MAX
    past: AccountPast | None = None
    again: bool = False


def fee_bid(sent: Sent, chain_id: int) -> int:
    """Return the most that a transaction can pay as its fee, in wei."""
    if (fields := fields_of(sent, chain_id)) is None:  # an entry or a vote, which has no fee
        return 0
    return fields.fee if isinstance(fields, Spend) else fields.gas * fields.max_fee


def refuse_high_fee(fee: int, fee_max: int) -> None:
    """Raise Refused if a fee is above the limit."""
    if fee > fee_max:
        raise Refused(
            "fee-too-high",
            f"the fee would be up to {format_amount(fee)}, above the limit of {format_amount(fee_max)}. Nothing was "
            "sent. --fee is a price for each unit of gas: lower it, or allow this fee with --max-fee",
        )


@dataclass
class StepRecorder:
    """Writes one step's transaction into the command's record. `wallet.submission` takes it as `keep`."""

    record: Record
    step: int
    # Whether to send even if an equal transaction is pending.
    again: bool
    # JSON fields of the result that a repeated command needs, too. Set them before submitting.
    details: dict[str, Any] = field(default_factory=dict)
    # What an earlier attempt has signed and a node has refused. A proxy may have given it to another node.
    refused: Sent | None = None
    guards: Guards = field(default_factory=Guards)
    _id: str | None = None  # of the command's --id and this step, once the step signs with its mark

    def signer(self, key: AccountKey) -> AccountKey:
        """Return the key with which to sign a payment: with the mark of the command's --id, or else fresh entropy."""
        self._id = None if self.record.name is None else command_id(self.record.name, self.step)
        return UniqueSigner(key, None if self._id is None else mark_of(self._id))

    async def vet(self, sent: Sent) -> None:
        """Raise Refused or SentBefore if the guards stop a signed transaction."""
        if self._id is not None and self.guards.past is not None:
            await self.guards.past.check(sent, self._id, again=self.guards.again)
        refuse_high_fee(fee_bid(sent, self.record.request.chain_id), self.guards.fee_max)

    def keep(self, sent: Sent) -> None:
        """Record a signed transaction. Raises RpcError ("already known") if another command has recorded it.

        That happens when a lagging node gives two equal payments the same nonce or coins; only one could be executed.
        If `sent` differs from the `refused` transaction only in its signature, it is overwritten with that transaction,
        which another node may still include.
        """
        chain_id, earlier = self.record.request.chain_id, self.refused
        if earlier is not None and without_signature(earlier, chain_id) == without_signature(sent, chain_id):
            sent.raw, sent["hash"] = earlier.raw, earlier["hash"]
        sent.update(self.details)
        if other_record := self.record.keep(self.step, sent):
            message = (
                f"already known: another command has sent the same transaction. If this node lacks it, let it catch up "
                f"or finish that command first; if all nodes have lost it or the chain was reset, delete {other_record}"
            )
            raise RpcError(REFUSAL, message)
        self.record.forget_refused(self.step)

    def drop(self) -> None:
        """Give up the transaction, which no node is known to have taken. A repeated command still looks it up."""
        self.record.set_aside(self.step)


# Signs and submits one transaction and returns its hash and nonce, or None if nothing is left to do.
type Step = Callable[[StepRecorder], Awaitable[dict[str, Any] | None]]
# Adds `block` and `succeeded`, or `waits`, to a submitted transaction; or nothing, if the command does not wait.
type Outcome = Callable[[dict[str, Any]], Awaitable[dict[str, Any]]]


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
    guards: Guards | None = None,
) -> list[dict[str, Any]]:
    """Run or resume a command, and return its steps' results.

    A result has `sent_before` if an earlier attempt's transaction was found in a block.

    - `again`: ignore earlier attempts. A command with an --id continues its record despite all three flags.
    - `may_be_new`: raise Refused for an attempt older than `send_records.RETRIES_S` that has all its transactions in
      blocks. This command may repeat it, or be the next one of a regular job.
    - `refuses_pending`: raise AlreadyPending instead of waiting for an earlier attempt's pending transaction.

    Raises Refused if the node refuses an earlier transaction that a block may still include. Errors of `Record.open`
    and of the steps pass through.
    """
    guards = guards or Guards()
    record.open(is_new=again)
    # Take over a transaction that an earlier release has recorded in its format.
    if not again and not record.transactions and (legacy := record.read_legacy_transaction()) is not None:
        record.migrate(legacy, is_of_this_chain=await is_known(client, legacy))
    # A transaction that was refused earlier may have arrived all the same. If so, it returns to the record.
    refused = {} if again else {step: record.refused(step) for step in range(len(steps))}
    for step, earlier in refused.items():
        if earlier is not None and await is_known(client, earlier):
            StepRecorder(record, step, again).keep(earlier)
    has_id = record.name is not None
    # By recorded step: its result if it is in a block, else None.
    included = {step: await in_block(client, sent) for step, sent in record.transactions.items()}
    is_complete = len(included) == len(steps) and all(included.values())
    if may_be_new and record.is_old and not has_id and is_complete:
        first = next(one for one in included.values() if one)
        raise Refused(
            "repeated-late",
            f"an equal command was sent over {RETRIES_S // 3_600} hours ago, and ended before its transaction "
            f"{first['hash']} was in block {first['block']:,}. Nothing was sent now. If this command is a retry, "
            "nothing is left to do; if it is a new payment, add --again once, and give future payments an --id",
        )
    # For each step, use the transaction that is in a block, or else resume the recorded one, or else sign a new one.
    submitted: dict[int, dict[str, Any]] = {}
    for step, submit in enumerate(steps):
        sent = included.get(step)
        if sent is None and step in record.transactions:
            sent = await _resume(client, record, step, refuses_pending and not has_id, guards.past)
        if sent is None:
            # An --id already tells equal payments apart, so an equal pending transaction does not stop the step.
            recorder = StepRecorder(record, step, again or has_id, refused=refused.get(step), guards=guards)
            async with record.lock_account():
                sent = await _submit(client, submit, recorder)
        if sent is not None:
            submitted[step] = sent
            if "waits" in sent:  # its fate is open, so leave the later steps to a repeated command
                break
    results = {
        step: sent if "block" in sent or "waits" in sent else await outcome(sent) for step, sent in submitted.items()
    }
    await _update_record(client, record, results)
    return list(results.values())


async def _submit(client: RpcClient, submit: Step, recorder: StepRecorder) -> dict[str, Any] | None:
    """Run a step, or take over the transaction that another wallet has sent for it."""
    try:
        return await submit(recorder)
    except SentBefore as found:
        recorder.refused = None  # which would take the place of an equal transaction
        recorder.keep(found.earlier.sent)
        if found.earlier.block is None:  # it may be a table's row that no node has got
            resumed = await _resume(client, recorder.record, recorder.step, refuses_pending=False, past=None)
            return resumed or await _submit(client, submit, recorder)
        return await in_block(client, found.earlier.sent) or found.earlier.outcome


async def close_late_attempt(client: RpcClient, record: Record) -> None:
    """Delete the record for which `may_be_new` refuses, once the user has said that the command is a new one."""
    record.open(is_new=False)
    outcomes = [await in_block(client, sent) for sent in record.transactions.values()]
    if record.is_old and all(outcomes):
        record.drop(*record.transactions)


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


async def _resume(
    client: RpcClient, record: Record, step: int, refuses_pending: bool, past: AccountPast | None
) -> dict[str, Any] | None:
    """Resend a step's recorded transaction if the node lacks it, and return it; None if it is superseded or done."""
    sent = record.transactions[step]
    if not await is_known(client, sent):
        if await is_superseded(client, record.request.account, sent) or await _is_done_elsewhere(record, step, past):
            record.drop(step)
            return None
        try:
            await client.call(SEND, "0x" + sent.raw.hex())
        except RpcError as error:
            if not await is_known(client, sent):  # neither accepted nor superseded: a new one could pay twice
                why = str(error).partition(":")[0]
                advice = "it may be paid: repeat the command when the node has caught up"
                advice += pruning_note(await first_block(client))
                if await is_superseded(client, record.request.account, sent, needs_final=False):
                    advice = (
                        "a block that is not final has given its nonce or coins to another transaction, "
                        "so only a fork can still pay it: repeat the command once that block is final"
                    )
                if record.name is None:  # the record would refuse every later equal command, too
                    advice += f", or delete {record.path} if you know the outcome"
                resend_option = "--again" if record.name is None else "another --id"
                message = (
                    f"the same transaction was sent before as {sent['hash']}, "
                    f"which this node lacks and refuses for now ({why}); "
                    f"{advice}; {resend_option} sends a second one"
                )
                raise Refused("outcome-unknown", message) from None
        else:
            return sent
    # The node already had the transaction, in a block or pending.
    included = await in_block(client, sent)
    if included is None and refuses_pending:
        raise AlreadyPending(sent["hash"])
    return included or sent


async def _is_done_elsewhere(record: Record, step: int, past: AccountPast | None) -> bool:
    """Return whether another wallet has sent a recorded step of this --id, with another nonce or other coins."""
    sent = record.transactions[step]
    if record.name is None or past is None or fields_of(sent, record.request.chain_id) is None:
        return False
    return (await past.look_up(sent, command_id(record.name, step))).state == "paid"


async def is_superseded(client: RpcClient, account: bytes, sent: Sent, *, needs_final: bool = True) -> bool:
    """Return whether another transaction in a final block has used the nonce or a coin of `sent`.

    Returns False if that is not certain. Without `needs_final`, any block of the node's chain counts.

    The queries go in one batch, so that a single node answers them even behind a load balancer. The lookup of `sent`
    follows the state queries: if `sent` itself has used the nonce or coin, the node knows it by then. A node that
    prunes forgets old transactions, so the nonce or coin must have been used in a block that the node still has.
    """
    if sent["nonce"] is not None:
        return await is_nonce_superseded(client, account, sent, "finalized" if needs_final else "latest")
    try:
        coins = decode_spend(sent.raw, int(await client.call("eth_chainId"), 16), names=True).coins
    except DecodeError, Refused:  # a data entry has neither nonce nor coins, so nothing supersedes it
        return False
    height = await _final_height(client) if needs_final else await height_of(client)
    for coin in coins:
        if await _is_spent_by_another(client, account, sent, coin, height):
            return True
    return False


async def _is_spent_by_another(client: RpcClient, account: bytes, sent: Sent, coin: Coin, height: int) -> bool:
    """Return whether a transaction other than `sent` has certainly spent `coin` by block `height`.

    The coin must be absent at `height`, and the node must not know `sent`. The coin must also have existed within the
    blocks that the node keeps; otherwise `sent` could have spent it in a pruned block.
    """
    recent = max(0, height - RECENT_BLOCKS)
    outpoint = "0x" + coin.outpoint.hex()  # the coin's id; `coin.hash` is that of the transaction that created it
    # The query "output" gives a dict if the coin is unspent at that block, else None. A failed call gives an RpcError.
    creation = ("eth_getTransactionReceipt", ["0x" + coin.hash.hex()])
    before = ("raclette_query", ["output", [outpoint], hex(recent)])
    after = ("raclette_query", ["output", [outpoint], hex(height)])
    lookup = ("eth_getTransactionByHash", [sent["hash"]])
    receipt, coin_before, coin_after, known, status = await client.batch(
        [creation, before, after, lookup, _STATUS_CALL]
    )
    if coin_after is not None or known is not None or not isinstance(status, dict):
        return False
    if isinstance(coin_before, dict):  # a node that has a block's state also has all later blocks
        return True
    # Otherwise the coin must have been created between the node's oldest block (`first_in`) and `height`.
    if isinstance(receipt, dict):
        return first_in(status) <= int(receipt["blockNumber"], 16) <= height
    # Rewards and genesis balances have no receipt, but their hashes can be computed.
    rewards = {coinbase_hash(number, account) for number in range(max(recent, first_in(status)), height + 1)}
    return coin.hash in rewards or (_has_all_blocks(status) and coin.hash == genesis_hash(account))


async def is_nonce_superseded(client: RpcClient, account: bytes, sent: Sent, block: str = "finalized") -> bool:
    """Return whether one node shows that another transaction up to this block has used the nonce of `sent`."""
    recent = max(0, await _final_height(client) - RECENT_BLOCKS)
    before = ("eth_getTransactionCount", [checksum_address(account), hex(recent)])
    after = ("eth_getTransactionCount", [checksum_address(account), block])
    lookup = ("eth_getTransactionByHash", [sent["hash"]])
    count_before, count_after, known, status = await client.batch([before, after, lookup, _STATUS_CALL])
    # Not knowing `sent` proves something only if the node still has the block that used the nonce. It does if the nonce
    # was unused at `recent`, since it has all blocks after a state that it keeps. A failed call gives an RpcError.
    has_spending_block = _has_all_blocks(status) or (
        isinstance(count_before, str) and int(count_before, 16) <= sent["nonce"]
    )
    if not has_spending_block or known is not None:
        return False
    return isinstance(count_after, str) and int(count_after, 16) > sent["nonce"]


def _has_all_blocks(status: object) -> bool:
    return isinstance(status, dict) and not first_in(status)


async def _final_height(client: RpcClient) -> int:
    return int((await status_of(client))["finalized"]["number"])


async def _update_record(client: RpcClient, record: Record, results: dict[int, dict[str, Any]]) -> None:
    """Mark the record as succeeded, unless a step waits or has failed. A step that was not awaited counts as a success.

    A transaction that failed in a final block is dropped, so that a repeated command runs its step again. If the node's
    disk hangs, this instead changes `results` in place, to report every step as still waiting.
    """
    if any("waits" in result for result in results.values()):
        return
    try:
        status = await status_of(client)
        if hung := condition_in(status, ("disk-hung",)):
            # A sole validator shows blocks before they are durable, so a crash could undo them. The record stays open.
            for step, result in results.items():
                unconfirmed = {key: value for key, value in result.items() if key not in ("block", "succeeded")}
                results[step] = unconfirmed | {"waits": hung, "unanswered": True}
            return
        height = int(status["finalized"]["number"])
        included = {step: one if "block" in one else await in_block(client, one) for step, one in results.items()}
    except RpcError, Unreachable:
        height, included = 0, {}  # without an answer, no step counts as final
    final_steps = {step for step, one in included.items() if one is not None and one["block"] <= height}
    failed_steps = {step for step, result in results.items() if not result.get("succeeded", True)}
    if failed_steps:
        record.drop(*(failed_steps & final_steps & set(record.transactions)))
    else:
        record.succeed(is_final=final_steps == set(results))
