"""The actions of a secret election's organiser, who opens it and decides who may vote.

Each voter and trustee gets a `Link`, whose secret yields an account. *Trustees* generate the election's key together,
in the *ceremony*. The caller creates and saves the links first, so that an interrupted call can be repeated.
"""

from collections.abc import Callable, Sequence

from raclette.ledgers.poll.belenios.ballots import VERSION
from raclette.ledgers.poll.belenios.ballots import Question as Question
from raclette.ledgers.poll.limits import VOTERS_PER_ACTION_MAX
from raclette.ledgers.poll.secret.actions import Announce, Cancel, Close, Extend, Invite, Remove, Replace, Restart
from raclette.primitives.keys import AccountKey, parse_address
from raclette.wallet.secret_elections.links import Link
from raclette.wallet.secret_elections.session import Session


def yes_no_abstain(text: str) -> Question:
    """Return a question with the answers Yes, No and Abstain."""
    return Question(text, ("Yes", "No", "Abstain"))


def _accounts(trustees: Sequence[tuple[str, Link]]) -> tuple[tuple[str, bytes], ...]:
    return tuple((name, link.key.address) for name, link in trustees)


async def announce(
    session: Session,
    key: AccountKey,
    *,
    title: str,
    questions: Sequence[Question],
    closes: int,
    trustees: Sequence[tuple[str, Link]],
    threshold: int,
    minimum: int,
    description: str = "",
) -> None:
    """Open an election that ends at `closes` (seconds since 1970). Voting begins when the trustees have made the key.

    `threshold` trustees can decrypt, and only if `minimum` voters have voted.
    """
    head = session.name.encode(), VERSION, title, description, tuple(questions)
    await session.send(key, Announce(*head, closes, minimum, threshold, _accounts(trustees)))


async def invite(
    session: Session,
    key: AccountKey,
    voters: Sequence[tuple[Link, int]],
    progress: Callable[[int], None] = lambda count: None,
) -> int:
    """Enrol the links that the election never had, with their weights, and return their number.

    They are sorted by account, so the chain does not show the order of the list. `progress` gets each part's size.
    """
    status = await session.status()
    known = {parse_address(voter["account"]) for voter in await session.pages("voters")}
    accounts = ((link.key.address, weight) for link, weight in voters)
    new = sorted((account, weight) for account, weight in accounts if account not in known)
    # The list of voters omits removed links, so those must be looked up one by one.
    if status.get("removed"):
        new = [(account, weight) for account, weight in new if not await session.ask("voter", f"0x{account.hex()}")]
    for start in range(0, len(new), VOTERS_PER_ACTION_MAX):
        part = tuple(new[start : start + VOTERS_PER_ACTION_MAX])
        await session.send(key, Invite(session.name.encode(), part))
        progress(len(part))
    return len(new)


async def replace(session: Session, key: AccountKey, links: Sequence[tuple[Link, Link]]) -> None:
    """Replace unused links, given as (old, new). The weights stay."""
    pairs = [(old.key.address, new.key.address) for old, new in links]
    for start in range(0, len(pairs), VOTERS_PER_ACTION_MAX):
        await session.send(key, Replace(session.name.encode(), tuple(pairs[start : start + VOTERS_PER_ACTION_MAX])))


async def restart(session: Session, key: AccountKey, trustees: Sequence[tuple[str, Link]], threshold: int) -> None:
    """Begin the ceremony again, which is possible until it is complete."""
    await session.send(key, Restart(session.name.encode(), threshold, _accounts(trustees)))


async def close(session: Session, key: AccountKey) -> None:
    """End the voting now."""
    await session.send(key, Close(session.name.encode()))


async def remove(session: Session, key: AccountKey, links: Sequence[Link]) -> None:
    """Remove unused links. Like `extend` and `cancel`, it needs a chain whose genesis enables `corrections`."""
    accounts = sorted(link.key.address for link in links)
    for start in range(0, len(accounts), VOTERS_PER_ACTION_MAX):
        await session.send(key, Remove(session.name.encode(), tuple(accounts[start : start + VOTERS_PER_ACTION_MAX])))


async def extend(session: Session, key: AccountKey, closes: int) -> None:
    """Move the end of voting, before it has come, to a later time in seconds since 1970."""
    await session.send(key, Extend(session.name.encode(), closes))


async def cancel(session: Session, key: AccountKey) -> None:
    """End the election without a count, which is possible until a trustee has decrypted."""
    await session.send(key, Cancel(session.name.encode()))
