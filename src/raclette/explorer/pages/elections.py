"""The election list and the election page of the ledgers `poll` and `community`.

These are polls among the chain's users, unrelated to consensus. An ordinary election has a public tally. A *secret*
election has encrypted ballots, whose sum its trustees decrypt, and separate ledger queries. An ordinary election's
deadlines are times if its record has the key "time", and otherwise block numbers.
"""

import time
from collections.abc import Mapping
from typing import Any

from raclette.chain.presets import is_sample
from raclette.explorer.reader import NotFound, Reader
from raclette.explorer.rendering import PageContent, count, format_duration, format_timestamp
from raclette.ledgers.poll.results import results_of
from raclette.ledgers.poll.secret.electorate import electorate_lines
from raclette.primitives.keys import parse_address
from raclette.store.spreadsheets import secret_counts

# Most ordinary elections listed.
ELECTIONS_MAX = 200
# Most secret elections listed. They cost more, since the questions and trustees of each are read.
SECRET_ELECTIONS_MAX = 50


async def show_many(reader: Reader) -> PageContent:
    """List elections, newest first."""
    names = reader.query_ledger("elections")
    if names is None:  # the ledger has no such query
        raise NotFound(f"This chain has no elections: its ledger is {reader.view.ledger.name}.")
    tallies = [reader.tally(name) for name in names[::-1][:ELECTIONS_MAX]]
    secret_names, start = [], 0
    while start is not None and (page := reader.query_ledger("secret_elections", start)):
        secret_names += page["entries"]
        start = page["next"]
    secret = [reader.query_ledger("secret_election", name) for name in secret_names[::-1][:SECRET_ELECTIONS_MAX]]
    omitted = len(names) - len(tallies) + len(secret_names) - len(secret)
    results = {one["id"]: results_of(one) for one in (*tallies, *secret)}
    values = {"tallies": tallies, "secret": secret, "results": results, "more": omitted}
    return PageContent("elections.html", "Elections", values)


async def show_one(reader: Reader, name: str) -> PageContent:
    """Show an election's question and tally."""
    if (status := await reader.secret_election(name)) is not None:
        secret_values = {
            "election": status,
            "questions": list(secret_counts(status)),
            "closes": format_timestamp(status["closes_at"]),
            "results": results_of(status),
            # Whether the organiser is a sample account, whose private key is public.
            "is_sample": is_sample(parse_address(status["organiser"])),
            "electorate": electorate_lines(status),
        }
        return PageContent("secret_election.html", status["title"], secret_values)
    tally = reader.tally(name)
    if tally is None:
        raise NotFound(f"There is no election {name[:80]!r} here.")
    election = reader.query_ledger("election", name)
    # "closes" ends the voting. In a commit-and-reveal election, "reveals" ends the revealing.
    deadlines = {key: _format_deadline(election, key) for key in ("closes", "reveals")}
    values = {"tally": tally, "election": election, "ends": deadlines, "time_left": _time_left(reader, election)}
    result = results_of(tally)[0]  # an ordinary election has one question
    return PageContent("election.html", tally["question"], values | {"result": result})


def _format_deadline(election: Mapping[str, Any], name: str) -> str:
    """Format the deadline `name` ("closes" or "reveals") as a time or a block; "" if it is not set."""
    if election[name] is None:
        return ""
    return (
        f"at {format_timestamp(election[f'{name}_at'])}"
        if "time" in election
        else f"with block {count(election[name])}"
    )


def _time_left(reader: Reader, election: Mapping[str, Any]) -> str:
    """Format the time until voting closes, as `raclette election tally` does; "" if closed or unknown."""
    if election["phase"] not in ("pending", "voting") or election["closes"] is None:
        return ""
    if "time" in election:
        seconds_left = election["closes_at"] - max(election["time"], int(time.time()))
        return f"in {format_duration(seconds_left)}" if seconds_left > 0 else "with the next block"
    is_mined = reader.view.head.difficulty > 1
    # While an election runs, even an idle chain makes a block every "idle_seconds", if that is set.
    block_interval_s = reader.block_interval() if is_mined else election["idle_seconds"]
    blocks_left = election["closes"] - 1 - election["height"]  # block "closes" itself takes no more votes
    return (
        f"{'in about' if is_mined else 'within'} {format_duration(blocks_left * block_interval_s)}"
        if block_interval_s
        else ""
    )
