"""Handlers of the read-only queries of the `poll` ledger. `Poll.query` calls them and documents their results.

Each takes the client's arguments and the state, and returns JSON data. `name_argument` and `address_argument` parse an
argument. A *sealed* election uses commit and reveal; its JSON calls that "secret". A *timed* election ends its phases
at times instead of block heights. A ballot's *standing* is its status, and `held` its choice's index or commitment.

The *chain's time* is the greatest block timestamp so far, in seconds since 1970. Voting lasts from an election's
`opens` to its `closes`, and revealing until `reveals`.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

from raclette.chain.ledger import StateReader
from raclette.ledgers.accounts import address_argument, balance, name_argument, nonce, public_key, whois
from raclette.ledgers.poll.election import CLOSED, Election, winners
from raclette.ledgers.poll.limits import NEVER
from raclette.ledgers.poll.records import (
    CAST,
    COMMITTED,
    ENROLLED,
    REVEALED,
    is_election_record,
    read_ballot,
    read_election,
    read_height,
    read_names,
    read_position,
    read_tally,
    read_time,
)
from raclette.primitives.keys import checksum_address

QueryHandler = Callable[[Sequence[Any], StateReader], Any]
# The voter has not voted yet, has voted publicly, has sent a commitment, or has revealed its committed choice.
_STANDINGS = {ENROLLED: "enrolled", CAST: "cast", COMMITTED: "committed", REVEALED: "revealed"}


def _account_query(
    read: Callable[[Sequence[Any], StateReader], int], arguments: Sequence[Any], state: StateReader
) -> int:
    """Return an account's balance or nonce; 0 if the address is the state key of an election or tally.

    Such a key is one byte and the name, so with a name of 19 bytes it is as long as an address.
    """
    key = address_argument(arguments[0])
    return 0 if is_election_record(key, state.get(key) or b"") else read(arguments, state)


def _elections(arguments: Sequence[Any], state: StateReader) -> list[str]:
    return [name.decode() for name in read_names(state)]


def _summary(election: Election, state: StateReader) -> dict[str, Any]:
    """Return the fields that the queries "election" and "tally" share."""
    height = read_height(state)
    return {
        "id": election.name.decode(),
        "question": election.question.decode(),
        "choices": [choice.decode() for choice in election.choices],
        "secret": election.is_sealed,
        "height": height,
        # The phase that a ballot sent now would meet. `read_position` gives the next block's height or, for a timed
        # election, the chain's time, since the next block's timestamp is not known yet.
        "phase": election.phase(read_position(height + 1, state, is_timed=election.is_timed)),
    }


def _election(arguments: Sequence[Any], state: StateReader) -> dict[str, Any] | None:
    election = read_election(name_argument(arguments[0]), state)
    if election is None:
        return None
    result = {
        **_summary(election, state),
        "opens": election.opens,
        "closes": None if election.closes == NEVER else election.closes,
        "reveals": election.reveals or None,  # 0 means that the election is not sealed
        "organiser": checksum_address(election.organiser) if election.organiser else None,
    }
    if election.is_timed:
        # So far "closes" and "reveals" hold times, but clients that know no timed elections read them as heights.
        # Report the times as "closes_at" and "reveals_at", and put estimated heights into the original fields.
        time = result["time"] = read_time(state)
        for field in ("closes", "reveals"):
            end = result[f"{field}_at"] = result[field]
            # The estimate is the next height plus one block for each remaining second. An absent end stays None.
            result[field] = end and result["height"] + 1 + max(0, end - time)
    return result


def _tally(arguments: Sequence[Any], state: StateReader) -> dict[str, Any] | None:
    name = name_argument(arguments[0])
    election, tally = read_election(name, state), read_tally(name, state)
    if election is None or tally is None:
        return None
    summary = _summary(election, state)
    is_final = summary["phase"] == CLOSED  # no later block can add votes; this is not the finality of consensus
    return {
        **summary,
        "counts": {choice.decode(): count for choice, count in zip(election.choices, tally.counts, strict=True)},
        "enrolled": tally.enrolled,
        "cast": tally.cast,
        # `cast` includes commitments, but `counts` includes a committed vote only once it is revealed.
        "unrevealed": tally.cast - sum(tally.counts),
        "final": is_final,
        "winners": winners(election.choices, tally.counts) if is_final else [],
    }


def _ballot(arguments: Sequence[Any], state: StateReader) -> dict[str, Any] | None:
    name, voter = name_argument(arguments[0]), address_argument(arguments[1])
    election, ballot = read_election(name, state), read_ballot(name, voter, state)
    if election is None or ballot is None:
        return None
    is_choice_public = ballot.standing in (CAST, REVEALED)
    return {
        "standing": _STANDINGS[ballot.standing],
        "choice": election.choices[int.from_bytes(ballot.held)].decode() if is_choice_public else None,
        "commitment": "0x" + ballot.held.hex() if ballot.standing == COMMITTED else None,
    }


# Query name -> (handler, number of arguments).
QUERIES: Mapping[str, tuple[QueryHandler, int]] = {
    "elections": (_elections, 0),
    "election": (_election, 1),
    "tally": (_tally, 1),
    "ballot": (_ballot, 2),
    "balance": (partial(_account_query, balance), 1),
    "nonce": (partial(_account_query, nonce), 1),
    "public_key": (public_key, 1),
    "whois": (whois, 1),  # the account that owns a name
}
