"""Check of a scenario's Byzantine nodes (*liars*, given by node number) against what the protocol tolerates.

A protocol may declare a `claim`: a bound on the liars' stake or hash power, for example. Without one, its function
`liars(n)` gives how many of n voters may be Byzantine.
"""

from collections.abc import Collection, Mapping, Sequence
from types import MappingProxyType
from typing import Any

from raclette.protocols import find_protocol, known_protocol


def too_many(
    protocol: str,
    liars: Collection[int],
    voters: int,
    power: Sequence[int],
    parameters: Mapping[str, Any] = MappingProxyType({}),
    *,
    lenient: bool = False,
) -> str:
    """Describe how `liars` exceed the protocol's bound, or return "" if they do not.

    Nodes 0 to `voters` - 1 vote or mine; the rest only observe. `power` is each node's relative stake, hash power or
    voting weight. `parameters` override the protocol's defaults. With `lenient`, the protocol's `lenient_check`
    applies, if it has one. Raises ConfigError for invalid parameters.
    """
    if not liars:
        return ""
    definition = known_protocol(protocol)
    if definition is None:
        return f"{protocol} declares no tolerance of Byzantine nodes, so all nodes must be honest"
    claim = definition.declared.claim
    if claim is None:
        byzantine_voters, tolerated = sum(1 for node in liars if node < voters), definition.liars(voters)
        return (
            f"{byzantine_voters} of {voters} nodes lie; {protocol} tolerates {tolerated}"
            if byzantine_voters > tolerated
            else ""
        )
    check = (definition.declared.lenient_check if lenient else None) or claim.check
    excess = check(liars, voters, power, parameters)
    return f"{excess}: {protocol} tolerates {claim.text}" if excess else ""


def too_many_in_terms(
    protocol: str,
    liars: Collection[int],
    terms: Sequence[Mapping[int, int]],
    parameters: Mapping[str, Any] | None = None,
) -> str:
    """Describe the first term in which the liars have more seats than the protocol tolerates, or return "".

    A *term* is the period of one validator set. Each entry of `terms` maps node numbers to *seats* (voting weight).
    Given the run's `parameters`, the protocol's claim applies too, with each seat as a voter.
    """
    for term, seats in enumerate(terms):
        lying, total = sum(seats.get(node, 0) for node in liars), sum(seats.values())
        if lying > (tolerated := find_protocol(protocol).liars(total)):
            return f"liars have {lying} of the {total} seats of term {term}; {protocol} tolerates {tolerated}"
        if parameters is not None:
            of_seats = {key: value for key, value in parameters.items() if key not in ("validators", "weights")}
            if excess := too_many(protocol, range(lying), total, (1,) * total, of_seats):
                return f"by the seats of term {term}, {excess}"
    return ""
