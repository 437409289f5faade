"""The actions of a *trustee*, who holds a share of a secret election's key.

Ballots are encrypted and added up while encrypted, as in the Belenios protocol, and only their sum is decrypted. The
trustees communicate through transactions. A `Session` sends those to a node, and queries one election there.

1. `hold_ceremony`: they generate the key together, in three rounds, or in one if all are needed to decrypt. The
   organiser can restart an unfinished *ceremony*, which begins a new *attempt*.
2. `review` and `decrypt`: after voting, each verifies the election and sends a partial decryption of the sum.
3. `publish`: any `threshold` partial decryptions are combined into the result.

A trustee has two accounts. The invitation `link` holds the key of the first, which the organiser knows too. It sends
only round 1, and thereby registers the second, which is derived from the trustee's own `secret`.

A `status` is the election's JSON, at the chain's head or, with `FINAL`, in the last final block:

- "phase" goes from CEREMONY through voting to CLOSED and COUNTED; a VOID election has ended without a count.
- "election" has the public parameters, including the key. It is None until the ceremony is complete.
- "trustees" has each one's two addresses ("link", "account") and progress. Trustees and rounds are numbered from 1.

SEC-24 is a rule in spec/: a trustee decrypts only one sum, since two would reveal the ballots in which they differ.
"""

import asyncio
import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

from raclette.ledgers.poll.belenios import ceremony as keys  # the cryptography of key generation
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
    secret = read_secret(secret, "the trustee's secret")  # validates and normalises the typed text
    status = await session.status(FINAL)
    refuse_cancelled(status)
    link_accounts = [one["link"] for one in status["trustees"]]
    if checksum_address(link.key.address) not in link_accounts:
        raise Refused(
            "no-trustee",
            f"this invitation link is not a trustee's link in attempt {status['attempt']} to make the key of "
            f"{session.name}; ask the organiser for your current link",
        )
    trustee = link_accounts.index(checksum_address(link.key.address)) + 1
    # Read and verify the messages so far. `messages` is indexed by round and trustee, and is empty where none was sent.
    # `round` is the current round, or 0 when the ceremony is complete.
    ceremony = await read_setup(session, status)
    own_key = account_key(secret)
    # If round 1 was already sent for this trustee, both its message and its account must stem from `secret`. The
    # organiser knows the link, and could send a copy of the trustee's message with another account.
    has_account = status["trustees"][trustee - 1]["account"] == checksum_address(own_key.address)
    if ceremony.messages[0][trustee - 1] and not (has_account and keys.trustee_with(ceremony, secret) == trustee):
        remedy = "a restart" if ceremony.round else "a new election"
        raise Refused(
            "link-used",
            "this invitation link was used with another secret; give the secret that you used first, or, if you never "
            f"used this link, ask the organiser for {remedy}",
        )
    if ceremony.round and status["phase"] != CEREMONY:
        raise Refused(
            "election-void",
            f"{session.name} has ended before its key was made by the trustees, so nobody could vote; ask the "
            "organiser for a new election",
        )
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
        seen = _ceremony_progress(status)
        # `advance` verifies all messages, so poll the status alone until something changes.
        while seen == _ceremony_progress(await session.status(FINAL)):
            await asyncio.sleep(session.interval)
    return status


def _ceremony_progress(status: dict[str, Any]) -> tuple[object, ...]:
    return status["attempt"], status["phase"], status["trustees"]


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

    `audit` is the result of `review`, which runs here if it is None. The sum is recorded in the folder `wallet` before
    anything is sent; another sum of this election then raises Refused. Without `wallet`, the caller must ensure SEC-24.
    """
    secret = read_secret(secret, "the trustee's secret")
    board = (audit or await review(session)).board  # the election's verified public data
    if board.status["phase"] not in (CLOSED, COUNTED):
        raise Refused(
            "not-closed",
            f"{session.name} cannot be decrypted: it was not closed at the block that was verified; try again when it "
            "has closed",
        )
    trustee = keys.trustee_with(board.ceremony, secret)
    if trustee is None:
        raise Refused("no-trustee", f"this secret belongs to no trustee of {session.name}")
    own_key = account_key(secret)
    status = await session.status()  # at the head, to see what has happened since the verified `board.status`
    refuse_cancelled(status)
    if wallet is not None:
        claim_sum(wallet, own_key.address, board)
    if status["phase"] != COUNTED and not status["trustees"][trustee - 1]["decrypted"]:
        share = keys.decryption_key(board.ceremony, trustee, secret)
        decryption = tally.decrypt(parameters_of(board.status["election"]), board.sum, share, os.urandom)
        await _send_unless_counted(session, own_key, Decrypt(session.name.encode(), trustee, decryption))
    return await publish(session, own_key)


async def publish(session: Session, key: AccountKey) -> dict[str, Any]:
    """Publish the result, as a trustee or the organiser, if enough trustees have decrypted. Return the FINAL status."""
    status = await session.status(FINAL)
    ciphertexts, decryptions = await read_tally(session, status)  # the encrypted sum; partial decryptions by trustee
    threshold = status["threshold"]
    if status["phase"] != CLOSED or len(decryptions) < threshold:
        return status
    # No count exceeds the total weight of the ballots. That bounds the search below, so a node must not inflate it.
    if status["voted_weight"] > WEIGHT_MAX:
        raise mismatch(f"the node states the weight {status['voted_weight']}; accepted: at most {WEIGHT_MAX}")
    # Combining any `threshold` partial decryptions (`factors`) gives each count only as count * G, for the curve's
    # generator G, so the count must be searched for. The key is Shamir-shared unless all trustees are needed.
    factors = {trustee: one.factors for trustee, one in list(decryptions.items())[:threshold]}
    points = tally.plain_points(ciphertexts, factors, is_shared=threshold < len(status["trustees"]))
    counts = tally.find_counts(points, status["voted_weight"])
    await _send_unless_counted(session, key, Publish(session.name.encode(), tuple(counts)))
    return await session.wait_for(lambda found: found["phase"] == COUNTED, "the result")


async def _send_unless_counted(session: Session, key: AccountKey, action: Decrypt | Publish) -> None:
    """Send an action. Ignore its failure if the result has been published meanwhile."""
    try:
        await session.send(key, action)
    except Refused, RpcError:
        if (await session.status())["phase"] != COUNTED:
            raise
