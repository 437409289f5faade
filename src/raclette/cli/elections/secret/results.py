"""The state and result of an election with secret ballots, as commands print them.

`status` is the ledger's JSON for the election. Its phases are CEREMONY (trustees make the encryption key), VOTING and
CLOSED (trustees decrypt the sum). It ends counted, VOID or CANCELLED. A *weight* is a voter's number of votes.
"""

from collections.abc import Awaitable, Callable, Iterable
from typing import Annotated, Any
from urllib.parse import urlsplit

import typer

from raclette.chain.presets import is_sample
from raclette.cli.output import console, print_json, print_pairs, readable
from raclette.cli.progress_bars import progress_bar
from raclette.cli.tables import print_table
from raclette.cli.verified import warn
from raclette.ledgers.poll.results import Result, results_of
from raclette.ledgers.poll.secret.electorate import electorate_lines
from raclette.ledgers.poll.secret.records import CANCELLED, CEREMONY, CLOSED, VOID, VOTING
from raclette.primitives.keys import parse_address
from raclette.store.spreadsheets import secret_counts
from raclette.store.times import format_time
from raclette.wallet.secret_elections import verification
from raclette.wallet.secret_elections.session import Session
from raclette.wallet.secret_elections.verification import Audit

Named = Annotated[str, typer.Argument(metavar="ELECTION", help="Name of an election with secret ballots.")]
# A verification, which reports its progress through a callback (done, total).
Check = Callable[[Session, Callable[[int, int], None]], Awaitable[Audit]]


def warn_if_sample(status: dict[str, Any]) -> None:
    """Warn if the election's organiser is a sample account."""
    if "organiser" in status and is_sample(parse_address(status["organiser"])):
        warn("not for real elections: the organiser is a sample account, whose key is public")


def warn_if_local(page: str) -> None:
    """Warn if voters on other machines cannot open links to this address."""
    if urlsplit(page).hostname in ("localhost", "127.0.0.1", "::1"):
        warn(f"links to {page} work only on this machine, so voters on other machines cannot open their invitations")


def report(result: dict[str, Any], lines: Iterable[str], json: bool) -> None:
    """Print `result` as JSON, or else the non-empty `lines`. Warn if `result` names a sample account as organiser."""
    warn_if_sample(result)
    if json:
        print_json(result)
        return
    for line in filter(None, lines):
        console.print(readable(line), markup=False, soft_wrap=True)


def describe_turnout(status: dict[str, Any]) -> str:
    """Describe how many have voted."""
    is_weighted = status["weight"] != status["voters"]
    weights = f", with weight {status['voted_weight']} of {status['weight']}" if is_weighted else ""
    return f"{status['voted']} of {status['voters']} voters have voted{weights}"


def describe_next_step(status: dict[str, Any]) -> str:
    """Describe what the election waits for; empty once it is counted."""
    still_needed = status["threshold"] - sum(one["decrypted"] for one in status["trustees"])
    closes = f"closes at {format_time(status['closes_at'])}"
    # The field "election" is set once the key is made.
    void_reason = (
        f"below its minimum of {status['minimum']} ballots" if status["election"] else "before its key was made"
    )
    return {
        CEREMONY: f"voting begins when the trustees have made the key, and {closes}",
        VOTING: f"voting {closes}",
        CLOSED: f"{max(1, still_needed)} more of the trustees must run: raclette election decrypt {status['id']}",
        VOID: f"the election is void, and there is no count: it ended {void_reason}",
        CANCELLED: "the organiser has cancelled the election, and there is no count",
    }.get(status["phase"], "")


def changes_of(status: dict[str, Any]) -> dict[str, Any]:
    """Return the organiser's changes since the announcement, by label. `status` needs the key "electorate"."""
    changes = {
        "late voters": status["late"],
        "replaced links": status["replaced"],
        "closed early": status["closed_early"],
    }
    extension = {"extended from": format_time(status["extended_from"])} if "extended_from" in status else {}
    return electorate_lines(status) | changes | {"removed voters": status.get("removed", 0)} | extension


def print_trustees(status: dict[str, Any]) -> None:
    """Print the trustees with their fingerprints and their progress in the key ceremony's rounds and in decrypting."""
    rows = (
        (one["name"], one["fingerprint"], f"{one['rounds']} of {status['rounds']}", one["decrypted"])
        for one in status["trustees"]
    )
    title = f"{status['threshold']} of {len(status['trustees'])} trustees can decrypt"
    print_table(title, ("trustee", "fingerprint", "rounds", "decrypted"), rows)


def print_result(result: Result) -> None:
    """Print a question's counts and shares, its verdict, and what the numbers count."""
    numbers = ["weight" if result.unit == "weights" else "votes", "share"]
    numbers += ["without abstentions"] * result.has_abstentions
    # Each line has the choice and then its numbers; drop the column that is not shown.
    rows = (line[: 1 + len(numbers)] for line in result.lines)
    print_table(result.question, ("choice", *numbers), rows, numbers=numbers)
    report({}, [*result.verdict, *result.notes], json=False)


def print_status(status: dict[str, Any]) -> None:
    """Print questions, counts, trustees, turnout and the organiser's changes."""
    for result in results_of(status):
        print_result(result)
    # Before the count, list the choices without numbers.
    for text, rows in () if status["result"] else secret_counts(status):
        print_table(text, ("choice", "votes"), rows, numbers=("votes",))
    print_trustees(status)
    pairs = {"phase": status["phase"], "turnout": describe_turnout(status), "minimum": status["minimum"]}
    print_pairs("", pairs | changes_of(status) | {"fingerprint": status["fingerprint"]})
    report(status, [describe_next_step(status)], json=False)


async def run_audit(session: Session, check: Check = verification.verify) -> Audit:
    """Run a verification with a progress bar, and warn of what it could not check. Raises Refused."""
    with progress_bar() as bar:
        task = bar.add_task("verifying ballots", total=None)
        audit = await check(session, lambda done, count: bar.update(task, completed=done, total=count))
    if audit.lacks:
        warn(audit.lacks)
    return audit
