"""Check of a scenario's Byzantine nodes against what the protocol tolerates.

The bound is the `claim` of the protocol's declaration, or else its `liars(nodes)`.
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
) -> str:
    """Describe how `liars` exceed the protocol's bound, or return "". `parameters` override the defaults."""
    if not liars:
        return ""
    known = known_protocol(protocol)
    if known is None:
        return f"{protocol} declares no tolerance of Byzantine nodes; accepted are none"
    claim = known.declared.claim
    if claim is None:
        lying, borne = sum(1 for node in liars if node < voters), known.liars(voters)
        return f"{lying} of {voters} nodes lie; {protocol} tolerates {borne}" if lying > borne else ""
    found = claim.check(liars, voters, power, parameters)
    return f"{found}: {protocol} tolerates {claim.text}" if found else ""


def too_many_in_terms(protocol: str, liars: Collection[int], terms: Sequence[Mapping[int, int]]) -> str:
    """Describe the first term whose seats, by node, include more liars than the protocol tolerates, or return ""."""
    for number, seats in enumerate(terms):
        lying, total = sum(seats.get(node, 0) for node in liars), sum(seats.values())
        if lying > (tolerated := find_protocol(protocol).liars(total)):
            return f"liars have {lying} of the {total} seats of term {number}; {protocol} tolerates {tolerated}"
    return ""
