"""Queries that count a member as one voter across its recoveries.

Elections enrol addresses, and the queries `tally` and `ballot` report those. They stay as they are, since a client that
verifies an answer must read the same state entries as the node, whatever their releases.
"""

from collections.abc import Callable
from typing import Any

from raclette.chain.ledger import StateReader
from raclette.ledgers.community.treasury import records
from raclette.primitives.keys import ADDRESS_BYTES, checksum_address

# Returns the answer of the query `ballot` for an address, in one election.
type BallotOf = Callable[[bytes], dict[str, Any] | None]
VOID = "void"
_WITHOUT_VOTE = ("enrolled", VOID)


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


def _standings(keys: list[bytes], ballot_of: BallotOf) -> dict[bytes, str]:
    """Return the standing of each enrolled key of a member. `keys` are from `keys_of`: all but the first are retired.

    A retired key can never reveal (TRE-17), so its sealed vote is `VOID`.
    """
    standings = {key: ballot["standing"] for key in keys if (ballot := ballot_of(key))}
    return {
        key: VOID if standing == "committed" and key != keys[0] else standing for key, standing in standings.items()
    }


def earlier_ballot(account: bytes, ballot_of: BallotOf, state: StateReader) -> dict[str, Any] | None:
    """Name an enrolled earlier key of the account: one that has voted, else one whose vote is `void`, else any."""
    earlier = _standings(keys_of(account, state), lambda key: None if key == account else ballot_of(key))
    key = min(earlier, key=lambda each: (earlier[each] in _WITHOUT_VOTE, earlier[each] != VOID), default=None)
    if key is None:
        return None
    answer = {"address": checksum_address(key), "voted": earlier[key] not in _WITHOUT_VOTE}
    return answer | {"void": True} if earlier[key] == VOID else answer


def member_tally(tally: dict[str, Any], ballot_of: BallotOf, state: StateReader) -> dict[str, Any]:
    """Return the tally without the unused enrolments and void votes of members who have another one."""
    recovered_from, spare, repeated = _recovered_from(state), 0, 0
    for account in recovered_from.keys() - recovered_from.values():
        if standings := list(_standings(keys_of(account, state), ballot_of).values()):
            votes = max(1, sum(standing not in _WITHOUT_VOTE for standing in standings))
            spare += len(standings) - votes
            # A member's only ballot stays, even if void, so that a later recovery changes no closed result.
            repeated += max(0, len(standings) - standings.count("enrolled") - votes)
    removed = {"enrolled": spare, "cast": repeated, "unrevealed": repeated}
    return tally | {name: tally[name] - count for name, count in removed.items()}
