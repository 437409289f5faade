"""A voter's actions in a secret election: checking the invitation link, and casting a ballot.

The *link* comes from the organiser, and yields the account that sends the ballot. The *credential* is a secret that the
voter creates, and that signs the ballot. The first ballot registers it, so voting again needs the same credential. A
ballot's *receipt* is its public hash.
"""

import os
from collections.abc import Collection, Sequence
from typing import Any, NamedTuple

from raclette.ledgers.poll.belenios import ballots
from raclette.ledgers.poll.belenios.group import Entropy, base_times, text_of
from raclette.ledgers.poll.belenios.proofs import sign_message
from raclette.ledgers.poll.secret.actions import Cast
from raclette.ledgers.poll.secret.claims import binding_text, receipt_of
from raclette.ledgers.poll.secret.records import CEREMONY, VOTING
from raclette.primitives.errors import Refused
from raclette.primitives.keys import checksum_address
from raclette.wallet.secret_elections.board import read_setup, refuse_cancelled
from raclette.wallet.secret_elections.links import Link, read_secret
from raclette.wallet.secret_elections.session import Session


class Counted(NamedTuple):
    """A ballot in a final block. `receipt` is public."""

    receipt: str
    block: int
    transaction: str


def new_credential() -> str:
    """Draw a credential. Save it before `vote`: voting again needs it."""
    return ballots.new_credential(os.urandom)


def read_credential(text: str) -> str:
    """Normalise a typed credential. Raises Misuse."""
    return ballots.grouped(read_secret(text, "the credential"))


def make_cast(
    name: str,
    election: str,
    credential: str,
    account: bytes,
    nonce: int,
    selected: Sequence[Collection[int]],
    entropy: Entropy = os.urandom,
) -> Cast:
    """Encrypt a ballot, bound to an account and nonce. `election` is the election's definition. Raises Refused."""
    parameters = ballots.parameters_of(election)
    secret = ballots.credential_secret(parameters.uuid, credential)
    ballot = ballots.make_ballot(parameters, secret, selected, entropy)
    binding = sign_message(binding_text(parameters, ballot, account, nonce), secret, entropy)
    return Cast(name.encode(), nonce, ballot, binding)


async def check_link(session: Session, link: Link, credential: str | None = None) -> dict[str, Any]:
    """Return the election's status if the link can vote now. Raises Refused.

    A link that has voted before needs the same `credential`.
    The status's questions and fingerprints are checked against the text and key that a ballot is encrypted for.
    """
    status, voter = await session.status(), await session.ask("voter", checksum_address(link.key.address))
    refuse_cancelled(status)
    if voter is None:
        raise Refused(
            "not-enrolled", f"this link is not an invitation to vote in {session.name}; check that it is complete"
        )
    if voter.get("removed"):
        raise Refused(
            "link-removed",
            "the organiser has removed this invitation link; if you have the right to vote, report it to the trustees",
        )
    if voter["replaced"]:
        raise Refused(
            "link-replaced",
            "the organiser has replaced this invitation link; vote with your new link, or, if you did not ask for "
            "one, report it to the trustees",
        )
    if status["phase"] == CEREMONY:
        raise Refused(
            "election-pending",
            f"{session.name} has not begun: its trustees are making the key that encrypts the ballots; try again later",
        )
    if status["phase"] != VOTING:
        raise Refused("election-closed", f"{session.name} is closed")
    await read_setup(session, status)  # called only for its checks of the status
    secret = ballots.credential_secret(status["uuid"], credential or "")
    # The chain stores the credential's public key: the group's base point times the secret.
    if voter["credential"] not in (None, text_of(base_times(secret))):
        problem = "this link is already used; voting again needs the credential from its receipt"
        raise Refused("link-used", f"{problem}. If you did not vote, report it to the trustees")
    return status


async def vote(session: Session, link: Link, credential: str, selected: Sequence[Collection[int]]) -> Counted:
    """Cast a ballot and wait until it is final. Only a voter's last ballot counts.

    `selected` has the chosen answers of each question, numbered from 0. An empty selection is a blank vote.
    """
    credential, key = read_credential(credential), link.key
    election, receipts = (await check_link(session, link, credential))["election"], []

    def make(nonce: int) -> Cast:
        cast = make_cast(session.name, election, credential, key.address, nonce, selected)
        receipts.append(receipt_of(ballots.parameters_of(election), cast.ballot))
        return cast

    # `submit` calls `make` again if another transaction takes the nonce, so the last receipt is the one that counts.
    transaction = await session.submit(key, make)
    block = await session.confirm(transaction)
    # Look the ballot up, too. A session that verifies proofs can prove this answer, but not that of `confirm`.
    if await session.ask("receipt", receipts[-1]) is None:
        raise Refused(
            "not-recorded",
            f"the node reports your ballot in block {block}, but it is not among the election's ballots and may not "
            "be counted; tell the trustees",
        )
    return Counted(receipts[-1], block, transaction)
