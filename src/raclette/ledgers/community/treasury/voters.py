"""Queries that count a member as one voter across its recoveries.

Elections enrol addresses, and the queries `tally` and `ballot` report those. They stay as they are, since a client that
verifies an answer must read the same state entries as the node, whatever their releases.
"""

from collections.abc import Callable
from typing import Any, TypeAlias

from raclette.chain.ledger import StateReader
from raclette.ledgers.community.treasury import records
from raclette.primitives.keys import ADDRESS_BYTES, checksum_address

# Returns the answer of the query `ballot` for an address, in one election.
BallotOf: TypeAlias = Callable[[bytes], dict[str, Any] | None]


def keys_of(account: bytes, state: StateReader) -> list[bytes]:
    """Return the account, and then the keys from which it was recovered, newest first."""
    keys = [account]
    while (old := state.get(records.PREDECESSOR + keys[-1])) is not None:
        # That record names the last proposal for this key, which need not be the one that it has claimed.
        if state.get(records.SUCCESSOR + old) != keys[-1] and (old := _recovered_from(state).get(keys[-1])) is None:
            break
        keys.append(old)
    return keys


def _recovered_from(state: StateReader) -> dict[bytes, bytes]:
    """Return the old key of every completed recovery, by its new key."""
    retired = (key.removeprefix(records.SUCCESSOR) for key in state.keys(records.SUCCESSOR))
    return {
        state.get(records.SUCCESSOR + old) or b"": old
        for old in retired
        if len(old) == ADDRESS_BYTES and state.get(records.TICKET + old) is None
    }


def _have_voted(keys: list[bytes], ballot_of: BallotOf) -> dict[bytes, bool]:
    """Return for each enrolled key whether it has voted. A sealed vote counts even if it is not revealed."""
    return {key: ballot["standing"] != "enrolled" for key in keys if (ballot := ballot_of(key))}


def earlier_ballot(account: bytes, ballot_of: BallotOf, state: StateReader) -> dict[str, Any] | None:
    """Name an enrolled earlier key of the account, if possible one that has voted."""
    have_voted = _have_voted(keys_of(account, state)[1:], ballot_of)
    key = max(have_voted, key=have_voted.__getitem__, default=None)
    return None if key is None else {"address": checksum_address(key), "voted": have_voted[key]}


def member_tally(tally: dict[str, Any], ballot_of: BallotOf, state: StateReader) -> dict[str, Any]:
    """Return the tally without the unused enrolments of members who are enrolled with another key too."""
    recovered_from, spare = _recovered_from(state), 0
    for account in recovered_from.keys() - recovered_from.values():
        if have_voted := _have_voted(keys_of(account, state), ballot_of):
            spare += len(have_voted) - max(1, sum(have_voted.values()))
    return tally | {"enrolled": tally["enrolled"] - spare}
