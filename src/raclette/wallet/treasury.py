"""The client side of `spec/treasury.md`: queries, and the submission of actions.

The *treasury* is the part of the ledger that manages a community's own currency and its members. The commands in
`cli/treasury` read it here with the RPC method `raclette_query(name, arguments, block)`. They change it with *actions*:
transactions of value 0 to the address RESERVE, whose data says what to do.

A member who has lost the key of address A can *recover* the account: a new address B sends the action `Claim(old=A)`.
B is then A's *successor*, and A is B's *predecessor*. B may be recovered in turn, so successors form a chain.
"""

from collections.abc import Collection, Sequence
from typing import Any, NamedTuple

from raclette.chain.transaction import sign_transaction
from raclette.ledgers.community.treasury.actions import (
    RESERVE,
    Action,
    Claim,
    Issue,
    encode_action,
    parse_action,
    words_of,
)
from raclette.ledgers.community.treasury.queries import PAGE
from raclette.ledgers.traits import TREASURY
from raclette.primitives.currency import Currency
from raclette.primitives.errors import Refused
from raclette.primitives.keys import AccountKey, checksum_address, parse_address
from raclette.wallet import operations
from raclette.wallet.account_transactions import Earlier
from raclette.wallet.chain_facts import height_of
from raclette.wallet.client import RpcClient
from raclette.wallet.currency import currency_in
from raclette.wallet.pending_transactions import Sent, equal_request
from raclette.wallet.rpc_errors import FalseAnswer, RpcError, Unreachable
from raclette.wallet.rpc_retries import REFUSAL, SEND, is_refusal
from raclette.wallet.sending import StepRecorder

# Queries in one request. Twenty pages of members are about 300 kB.
_BATCH = 20
# Maximum recoveries of one account that a client follows. A malicious node could report an endless series.
# At the limit, the last address reached is used, without an error.
RECOVERIES_MAX = 100


class Treasury(NamedTuple):
    """A community's settings and totals after `block`. Amounts are in wei; `answer` is the raw query result."""

    block: int
    name: str
    currency: Currency
    circulation: int  # the money that members hold
    reserve: int  # the balance of RESERVE: the money that is not in circulation
    recovery_seconds: int | None  # the waiting time of a recovery; None if the chain has no recovery
    answer: dict[str, Any]


async def read_treasury(client: RpcClient) -> Treasury:
    """Read the treasury at the node's head. Raises Refused on a chain without one."""
    if TREASURY not in await operations.capabilities_of(client):
        raise Refused("no-treasury", "this chain was founded without --currency; see `raclette docs treasury-commands`")
    block = await height_of(client)
    answer = await client.call("raclette_query", "treasury", [], hex(block))
    return Treasury(
        block=block,
        currency=currency_in(answer),
        name=answer["name"],
        circulation=int(answer["circulation"]),
        reserve=int(answer["reserve"]),
        recovery_seconds=answer.get("recoverySeconds"),
        answer=answer,
    )


async def query_each(client: RpcClient, query: str, arguments: Sequence[Any], block: str = "latest") -> list[Any]:
    """Run a query once for each list of arguments. Raises RpcError."""
    return await client.call_each("raclette_query", [(query, one, block) for one in arguments], _BATCH)


async def read_member(client: RpcClient, account: bytes) -> dict[str, Any]:
    """Query a member. Raises FalseAnswer if the answer has another address, which a command might then sign."""
    address = checksum_address(account)
    member = await client.call("raclette_query", "member", [address])
    if not isinstance(member, dict) or member.get("address") != address:
        raise FalseAnswer("the query member", f"it does not describe {address}")
    return member


async def successors_of(client: RpcClient, account: bytes) -> list[bytes]:
    """Return the addresses to which recoveries have moved an account, in order."""
    lineage = [account]
    while len(lineage) <= RECOVERIES_MAX:
        successor = (await read_member(client, lineage[-1]))["successor"]
        if not successor:
            break
        lineage.append(parse_address(successor))
    return lineage[1:]


async def present_addresses(client: RpcClient, accounts: Collection[bytes]) -> dict[bytes, bytes]:
    """Map addresses to those that their accounts have after all recoveries."""
    present, moving = {account: account for account in accounts}, list(accounts)
    for _ in range(RECOVERIES_MAX):
        members = await query_each(client, "member", [[checksum_address(present[account])] for account in moving])
        successors = zip(moving, (member["successor"] for member in members), strict=True)
        moved = {account: parse_address(successor) for account, successor in successors if successor}
        present, moving = present | moved, list(moved)
    return present


def claimed_by(transaction: Earlier) -> bytes | None:
    """Return the address that a transaction has recovered; None if it is no successful `Claim`."""
    payee, _, data = transaction.purposes[0]
    if payee != RESERVE or not data or transaction.block is None or not transaction.succeeded:
        return None
    return action.old if isinstance(action := parse_action(data), Claim) else None


async def present_names(client: RpcClient, accounts: Collection[str]) -> dict[str, str | None]:
    """Map hex addresses to member names, or None if nameless. A recovered account gets its last successor's name."""
    names: dict[str, str | None] = dict.fromkeys(accounts)
    # Each pass follows one recovery of every account that has moved. Once none is left, the passes send no requests.
    latest_address = {account: account for account in accounts}  # requested address -> the one to query next
    for _ in range(RECOVERIES_MAX):
        answers = await query_each(client, "member", [[address] for address in latest_address.values()])
        members = dict(zip(latest_address, answers, strict=True))
        names |= {account: member["name"] for account, member in members.items()}
        latest_address = {account: member["successor"] for account, member in members.items() if member["successor"]}
    return names


async def predecessor_in(client: RpcClient, entries: Sequence[dict[str, Any]]) -> bytes | None:
    """Return the address from which an account was recovered, or None.

    `entries` are the JSON rows of the account's history, newest first. A successor's first successful action is its
    `Claim`, so only the oldest one is examined. The rows lack its data, which is fetched by the transaction's hash.
    """
    outgoing = (one for one in reversed(entries) if one["succeeded"] and one["direction"] == "out")
    # An action carries no money, unlike a payment to the reserve.
    first_action = next(
        (one for one in outgoing if one["to"] == checksum_address(RESERVE) and not int(one["amount"])), None
    )
    if not first_action:
        return None
    transaction = await client.call("eth_getTransactionByHash", first_action["transaction"])
    data = bytes.fromhex(transaction["input"].removeprefix("0x")) if transaction else b""
    action = parse_action(data) if data else None
    return action.old if isinstance(action, Claim) else None


async def read_members(client: RpcClient, treasury: Treasury) -> list[dict[str, Any]]:
    """Return all members. Every page is read at `treasury.block`, so the balances add up to its `circulation`."""
    starts = [[start] for start in range(0, treasury.answer["members"], PAGE)]  # "members" is a count
    pages = await query_each(client, "members", starts, hex(treasury.block))
    return [member for page in pages for member in page["members"]]


async def submit_action(client: RpcClient, key: AccountKey, action: Action, keep: StepRecorder) -> Sent:
    """Submit an action, and return its hash and nonce without waiting for a block. Raises as `operations.send_next`.

    `keep` records the signed transaction, so that an interrupted command can continue. With `keep.again`, the action
    is sent even if an equal one is pending.
    """
    data = encode_action(*words_of(action))  # `words_of` splits the action into its verb and arguments
    chain_id = await operations.chain_id(client)
    # Omit `from`: a node refuses the estimate for an account that lacks the permission `send`. Some actions come from
    # such accounts: an invited person's, a successor's or a suspended member's.
    gas = int(await client.call("eth_estimateGas", {"to": checksum_address(RESERVE), "data": "0x" + data.hex()}), 16)

    def sign(nonce: int) -> bytes:
        return sign_transaction(keep.signer(key), chain_id=chain_id, nonce=nonce, to=RESERVE, data=data, gas=gas)

    # Check for a pending duplicate only when issuing money: no other action has a second effect if it is repeated.
    # `equal_request` returns a predicate, which `send_next` applies to the sender's pending transactions.
    duplicate_test = (
        equal_request(RESERVE, value=0, data=data) if isinstance(action, Issue) and not keep.again else None
    )
    return await operations.send_next(client, key.address, sign, duplicate_test, keep)


async def why_failed(client: RpcClient, transaction_hash: str) -> str:
    """Return why an action failed in its block (TRE-9).

    Receipts have no reason, so this sends the same transaction again. Its nonce is used, so it can have no effect, and
    the node's refusal names the treasury rule that it breaks (REP-8). If it breaks none now, the result is a guess.
    """
    fallback = "another transaction of that block has changed its conditions, or it came too early or too late"
    try:
        await client.call(SEND, await client.call("eth_getRawTransactionByHash", transaction_hash))
    except RpcError as error:
        # REFUSAL is a general error code, and `is_refusal` also accepts requests that were not processed. Together they
        # mean that the node has judged the transaction. A used nonce is expected here, and explains nothing.
        if error.code == REFUSAL and is_refusal(error) and not operations.is_nonce_used(error):
            return str(error)
    except Unreachable:
        pass
    return fallback
