"""The actions of a *trustee*, who holds a share of a secret election's key.

The trustees generate the key in the rounds of the *ceremony*. After voting, each decrypts the sum of the ballots
partially, and `threshold` such decryptions give the result. The organiser invites each trustee with a `link`, a URL
that holds an account's key. The trustee sends round 1 from that account, and everything later from an account derived
from the trustee's own `secret`. The organiser can restart an unfinished ceremony, which begins a new *attempt*.

Trustees and rounds are numbered from 1. `ceremony.round` is the current round, or 0 when the ceremony is complete.
`ceremony.messages[round - 1][trustee - 1]` is empty until that message is sent. A `status` is the answer to the query
`secret_election`, at the head or in the last `FINAL` block. Its "election" is None until the key exists.
Its "phase" goes from CEREMONY through voting to CLOSED and COUNTED; a VOID election has ended without a count.
"""

import asyncio
import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

from raclette.ledgers.poll.belenios import ceremony as keys
from raclette.ledgers.poll.belenios import tally
from raclette.ledgers.poll.belenios.ballots import parameters_of
from raclette.ledgers.poll.limits import WEIGHT_MAX
from raclette.ledgers.poll.secret.actions import Contribute, Decrypt, Publish
from raclette.ledgers.poll.secret.records import CEREMONY, CLOSED, COUNTED, VOID
from raclette.primitives.errors import Refused
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.wallet.rpc_errors import RpcError
from raclette.wallet.secret_elections.board import mismatch, read_setup, read_tally, refuse_cancelled
from raclette.wallet.secret_elections.decrypted_sums import claim_sum
from raclette.wallet.secret_elections.links import Link, key_from, read_secret
from raclette.wallet.secret_elections.session import FINAL, Session
from raclette.wallet.secret_elections.verification import Audit, verify


def account_key(secret: str) -> AccountKey:
    """Return the key that sends a trustee's actions after round 1."""
    return key_from("trustee", secret)


async def advance(session: Session, link: Link, secret: str) -> dict[str, Any]:
    """Send the trustee's next message if all earlier rounds are final; return the status from before sending.

    Raises Refused if the link was used with another secret, or if another trustee sent a false message.
    """
    secret, status = read_secret(secret, "the trustee's secret"), await session.status(FINAL)
    refuse_cancelled(status)
    link_accounts = [one["link"] for one in status["trustees"]]
    if checksum_address(link.key.address) not in link_accounts:
        raise Refused(
            "no-trustee", f"this link is not a trustee's link in attempt {status['attempt']} of {session.name}"
        )
    trustee = link_accounts.index(checksum_address(link.key.address)) + 1
    ceremony, own_key = await read_setup(session, status), account_key(secret)  # reads and verifies the messages
    # If round 1 was already sent for this trustee, both its message and its account must stem from `secret`. The
    # organiser knows the link, and could send a copy of the trustee's message with another account.
    has_account = status["trustees"][trustee - 1]["account"] == checksum_address(own_key.address)
    if ceremony.messages[0][trustee - 1] and not (has_account and keys.trustee_with(ceremony, secret) == trustee):
        remedy = "a restart" if ceremony.round else "a new election"
        raise Refused("link-used", f"this link was used with another secret; if that is not yours, ask for {remedy}")
    if ceremony.round and status["phase"] != CEREMONY:
        raise Refused("election-void", f"{session.name} has ended before its key was made")
    if ceremony.round and not ceremony.messages[ceremony.round - 1][trustee - 1]:
        message = keys.make_message(ceremony, trustee, secret, os.urandom)
        action = Contribute(session.name.encode(), status["attempt"], trustee, ceremony.round, message, own_key.address)
        await session.send(link.key if ceremony.round == 1 else own_key, action)
    return status


async def hold_ceremony(
    session: Session, link: Link, secret: str, progress: Callable[[dict[str, Any]], None] = lambda status: None
) -> dict[str, Any]:
    """Take part in all rounds, however long the others take, and return the status with the election's key."""
    while (status := await advance(session, link, secret))["election"] is None:
        progress(status)
        last_state = status["attempt"], status["phase"], status["trustees"]
        # `advance` verifies all messages, so poll the status alone until something changes.
        while last_state == ((status := await session.status(FINAL))["attempt"], status["phase"], status["trustees"]):
            await asyncio.sleep(session.interval)
    return status


async def review(session: Session, progress: Callable[[int, int], None] = lambda done, count: None) -> Audit:
    """Verify the election for its decryption. Raises Refused unless it is closed in a final block (SEC-24)."""
    status = await session.status(FINAL)
    refuse_cancelled(status)
    if status["phase"] == VOID:
        problem = f"{session.name} has {status['voted']} ballots, below its minimum of {status['minimum']}"
        raise Refused("election-void", f"{problem}, and is not counted")
    if status["phase"] not in (CLOSED, COUNTED):
        is_closed = (await session.status())["phase"] in (CLOSED, COUNTED, VOID)
        problem = "the block that closed it is not final yet" if is_closed else "it has not closed"
        raise Refused("not-closed", f"{session.name} cannot be decrypted: {problem}")
    return await verify(session, progress)


async def decrypt(
    session: Session, secret: str, audit: Audit | None = None, *, wallet: Path | None = None
) -> dict[str, Any]:
    """Decrypt the sum that `review` has checked, publish the result if enough trustees have, and return the status.

    The folder `wallet` records the sum before anything is sent; another sum of this election then raises Refused.
    Without it, the caller must ensure that the secret decrypts only one sum (SEC-24).
    """
    secret = read_secret(secret, "the trustee's secret")
    board = (audit or await review(session)).board  # the election's verified public data
    if board.status["phase"] not in (CLOSED, COUNTED):
        raise Refused("not-closed", f"{session.name} was not closed in the verified block")
    trustee = keys.trustee_with(board.ceremony, secret)
    if trustee is None:
        raise Refused("no-trustee", f"this secret belongs to no trustee of {session.name}")
    own_key, status = account_key(secret), await session.status()
    refuse_cancelled(status)
    if wallet is not None:
        claim_sum(wallet, own_key.address, board)
    if status["phase"] != COUNTED and not status["trustees"][trustee - 1]["decrypted"]:
        share = keys.decryption_key(board.ceremony, trustee, secret)
        decryption = tally.decrypt(parameters_of(board.status["election"]), board.sum, share, os.urandom)
        await _send_unless_counted(session, own_key, Decrypt(session.name.encode(), trustee, decryption))
    return await publish(session, own_key)


async def publish(session: Session, key: AccountKey) -> dict[str, Any]:
    """Publish the result, as a trustee or the organiser, if enough trustees have decrypted. Return the final status."""
    status = await session.status(FINAL)
    ciphertexts, decryptions = await read_tally(session, status)
    threshold = status["threshold"]
    if status["phase"] != CLOSED or len(decryptions) < threshold:
        return status
    if status["voted_weight"] > WEIGHT_MAX:  # the weight bounds the search in `find_counts`
        raise mismatch(f"the node states the weight {status['voted_weight']}; accepted: at most {WEIGHT_MAX}")
    # Combine `threshold` partial decryptions (`factors`) into the curve points count * G, then search for each count.
    # The key is Shamir-shared (`is_shared`) unless all trustees are needed.
    factors = {trustee: one.factors for trustee, one in list(decryptions.items())[:threshold]}
    points = tally.plain_points(ciphertexts, factors, is_shared=threshold < len(status["trustees"]))
    counts = tally.find_counts(points, status["voted_weight"])
    await _send_unless_counted(session, key, Publish(session.name.encode(), tuple(counts)))
    return await session.wait_for(lambda found: found["phase"] == COUNTED, "the result")


async def _send_unless_counted(session: Session, key: AccountKey, action: Decrypt | Publish) -> None:
    """Send an action. Ignore its failure if the result has been published meanwhile."""
    try:
        await session.send(key, action)
    except (Refused, RpcError):
        if (await session.status())["phase"] != COUNTED:
            raise
