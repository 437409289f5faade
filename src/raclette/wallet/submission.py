"""Submission of one transaction, and the decision whether another may be signed in its place.

If two programs use one account, a node may refuse our transaction because of a *rival*: another one with the same nonce
or coins (UTXOs). The cure is to sign a new one. But a proxy may deliver a request twice and return the second answer.
"Nonce too low" can then be caused by our own first copy, and signing again would pay twice. So a new transaction is
signed only once a rival has demonstrably won.

`send_next` picks the nonce, `send_in_turn` retries, and `hand_over` makes one attempt. Its RpcError is of three kinds:

- `is_refusal(error)`: the node definitely did not accept the transaction.
- `error.is_of_repetition`: the error may answer a second copy, so the first may still be executed.
- neither, as for a timeout: the error alone does not tell what has become of it.

`Sent` is a dict with the "hash" and "nonce" of a signed transaction, submitted or not; its bytes are in `raw`. A `Keep`
lets an interrupted command resume: `keep.keep` saves the transaction on disk, and `keep.drop` gives it up.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from weakref import WeakValueDictionary

from raclette.primitives.keys import checksum_address
from raclette.wallet.chain_facts import mines_on_request
from raclette.wallet.client import RpcClient
from raclette.wallet.pending_transactions import (
    CHECK_BALANCE_ADVICE,
    INCLUSION_TIMEOUT_S,
    PATIENCE_S,
    POLL_S,
    Equal,
    Keep,
    Sent,
    refuse_stuck_duplicate,
    why_halted,
)
from raclette.wallet.rpc_errors import RpcError, Unreachable
from raclette.wallet.rpc_retries import REFUSAL, SEND, is_refusal
from raclette.wallet.sending import is_known, is_nonce_superseded, is_superseded

# Most signing attempts while other programs use the same account.
NONCE_TRIES = 20
# The error messages (for nonces) and reason codes (for coins) that indicate a rival.
_NONCE_USED = ("nonce too low", "already known", "replacement transaction underpriced")
_COIN_USED = ("conflict", "unknown-output")

# Tasks take turns with an account, so that they do not compete for a nonce or coin.
# The key is (event loop, address), since a lock works in only one loop. An entry vanishes once no task uses it.
_account_locks: WeakValueDictionary[tuple[asyncio.AbstractEventLoop, bytes], asyncio.Lock] = WeakValueDictionary()


async def next_nonce(client: RpcClient, address: bytes) -> int:
    """Return the account's next nonce, counting pending transactions."""
    return int(await client.call("eth_getTransactionCount", checksum_address(address), "pending"), 16)


def is_nonce_used(error: RpcError) -> bool:
    """Return whether a node has refused a transaction because it already has one with that nonce."""
    return any(words in str(error) for words in _NONCE_USED)


def has_rival(error: RpcError) -> bool:
    """Return whether a refusal says that a transaction has used the same nonce or coins."""
    return is_nonce_used(error) or (isinstance(error.data, dict) and error.data.get("reason") in _COIN_USED)


async def send_next(
    client: RpcClient,
    address: bytes,
    sign: Callable[[int], bytes],
    equal: Equal | None = None,
    keep: Keep | None = None,
) -> Sent:
    """Sign with the account's next nonce and submit; sign again only if a rival is proven to have that nonce.

    Returns and raises as `hand_over` does. `sign(nonce)` returns the raw transaction. `equal` tests whether a pending
    transaction makes the same request; if such a duplicate is stuck in the mempool, AlreadyPending is raised.
    """

    async def sign_next() -> Sent:
        nonce = await next_nonce(client, address)
        if equal is not None:  # check after reading the nonce, so that any later duplicate competes for it
            await refuse_stuck_duplicate(client, address, equal)
        return Sent(sign(nonce), nonce)

    return await send_in_turn(client, address, sign_next, keep)


async def send_in_turn(
    client: RpcClient, address: bytes, sign_next: Callable[[], Awaitable[Sent]], keep: Keep | None
) -> Sent:
    """Sign and submit, and repeat both while other transactions win the nonce or the coins. Raises as `hand_over`."""
    async with _account_locks.setdefault((asyncio.get_running_loop(), address), asyncio.Lock()):
        for tries_left in reversed(range(NONCE_TRIES)):
            sent = await sign_next()
            try:
                return await hand_over(client, sent.raw, sent["nonce"], keep, sender=address)
            except RpcError as error:
                # `submit` has marked the refusal as `is_of_repetition` if it could not confirm the rival's win.
                has_rival_won = not error.is_of_repetition and has_rival(error)
                if not tries_left or not has_rival_won:
                    raise
    raise AssertionError("unreachable: the last try returns or raises")


async def hand_over(
    client: RpcClient, raw: bytes, nonce: int | None, keep: Keep | None = None, *, sender: bytes | None = None
) -> Sent:
    """Record a signed transaction in `keep` and submit it. `nonce` is None for formats without nonces.

    Without the `sender`'s address, it cannot confirm that a rival has won. The result may have further keys:

    - "already_known": the node answered with a refusal, but has the transaction.
    - "unanswered", and "waits" with a text for the user: the node may have received it, but has stopped answering.

    Raises RpcError, and Unreachable if the node has not received it so far. A CancelledError gets a note with the hash.
    """
    sent = Sent(raw, nonce)
    if keep is not None:
        await keep.vet(sent)
    await _refuse_earlier_copy(client, sent)
    if keep is not None:
        keep.keep(sent)
    try:
        await submit(client, sent, sender)
    except asyncio.CancelledError as interrupt:
        interrupt.add_note(f"{sent['hash']} may be sent: {CHECK_BALANCE_ADVICE}")
        raise
    except RpcError as error:
        if keep is not None and is_refusal(error):
            keep.drop()
        raise
    except Unreachable as lost:
        if not lost.may_have_arrived:
            if keep is not None:
                keep.drop()
            raise
        try:
            has_arrived = await is_known(client, sent)  # in the node's mempool or chain
        except RpcError, Unreachable:
            sent |= {"waits": f"{client.url} may have taken it, and does not answer", "unanswered": True}
            return sent
        if not has_arrived:
            raise  # the request may still arrive, so the transaction stays in `keep`
    return sent


async def _refuse_earlier_copy(client: RpcClient, sent: Sent) -> None:
    """Raise RpcError if the node has these bytes before they are submitted: they are another command's transaction.

    Two commands that make the same payment at once sign identical bytes. Both would otherwise report it as their own.
    """
    try:
        if not await is_known(client, sent):
            return
    except RpcError, Unreachable:
        return  # the check is best effort
    if sent["nonce"] is None:
        # Prefer the ledger's own error for a duplicate. Sending is harmless, since the node has these bytes.
        await client.call(SEND, "0x" + sent.raw.hex())
    # "already known" satisfies `has_rival`, so `send_in_turn` signs a new transaction.
    raise RpcError(REFUSAL, f"already known: another command has sent {sent['hash']}", {"reason": "already-known"})


async def submit(client: RpcClient, sent: Sent, sender: bytes | None) -> None:
    """Submit a transaction, and check whether a refusal answers a second copy. Raises RpcError, Unreachable."""
    try:
        await client.call(SEND, "0x" + sent.raw.hex())
    except RpcError as error:
        # Check the errors on which a caller would give up or sign again. The others already leave the outcome open.
        if error.is_of_repetition or not (is_refusal(error) or is_nonce_used(error)):
            raise
        has_arrived = await _has_arrived(client, sent, sender, error)
        if has_arrived is None:
            message = (
                f"{error}; if a proxy has repeated the request, the transaction may still be executed: "
                f"look up {sent['hash']} before you send a new one"
            )
            data = error.data if isinstance(error.data, dict) else {}
            raise RpcError(error.code, message, data | {"repeated": True}) from None  # sets `is_of_repetition`
        if not has_arrived:
            raise
        sent["already_known"] = True


async def _has_arrived(client: RpcClient, sent: Sent, sender: bytes | None, refusal: RpcError) -> bool | None:
    """Return True if the node has a transaction that it refused, False if the refusal holds, None if undecided.

    If there is a rival, a lookup that finds nothing is no proof: a lagging node may have answered, and a pending rival
    may still lose. So wait for a final block with the rival. After PATIENCE_S any block suffices, since finality may be
    slow or absent, and the refused transaction can have reached other nodes only if a proxy has repeated it.
    """
    now = asyncio.get_running_loop().time
    finality_deadline = now() + PATIENCE_S
    give_up_at = now() + INCLUSION_TIMEOUT_S
    with suppress(RpcError, Unreachable):
        while not await is_known(client, sent):
            if not has_rival(refusal):
                return False
            if sender is not None and await is_superseded(client, sender, sent, needs_final=now() < finality_deadline):
                return False  # the rival has won
            # If the node mines only on command, no block will decide, so a rival in its mempool counts as the winner.
            if now() >= finality_deadline and await mines_on_request(client):
                if sender is None or sent["nonce"] is None:
                    return None
                is_rival_pending = await is_nonce_superseded(client, sender, sent, "pending")
                return False if is_rival_pending else None
            if now() >= give_up_at or await why_halted(client):  # a halted chain will not decide
                return None
            await asyncio.sleep(POLL_S)
        return True
    return None  # a query has failed
