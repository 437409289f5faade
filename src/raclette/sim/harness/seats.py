"""Seats of a committee, counted here and not asked of the engine, so that a wrong one cannot vouch for itself.

A replica owns one seat as a rule; where it owns several its word weighs as many (`protocols.committee`). Of n seats
f = floor((n - 1) / 3) may be liars'; a quorum has ceil((n + f + 1) / 2), so that two of them share f + 1.
"""

from collections.abc import Iterable, Mapping

from raclette.protocols.committee import Committee
from raclette.protocols.parameters import ProtocolParameters


def faults_of(seats: int, *, lies: bool = True) -> int:
    """Return f, the number of seats that may be Byzantine, or without `lies` may crash."""
    return (seats - 1) // (3 if lies else 2)


def quorum_of(seats: int, *, lies: bool = True) -> int:
    """Return the smallest size at which two sets share f + 1 seats, or without `lies` one seat."""
    return -(-(seats + (faults_of(seats) if lies else 0) + 1) // 2)


def faults_under(model: type[ProtocolParameters], seats: int) -> int:
    """Return f for a protocol with these parameters: as it states, or else the usual one."""
    stated = model.faults_and_quorum(seats)
    return faults_of(seats, lies=model.bears_liars) if stated is None else stated[0]


def quorum_under(model: type[ProtocolParameters], seats: int) -> int:
    """Return the quorum of a protocol with these parameters: as it states, or else the usual one."""
    stated = model.faults_and_quorum(seats)
    return quorum_of(seats, lies=model.bears_liars) if stated is None else stated[1]


def seats_of(committee: Committee) -> dict[bytes, int]:
    """Return the seats by node id."""
    return dict(zip(committee.ids, committee.weights, strict=True))


def weigh(seats: Mapping[bytes, int], nodes: Iterable[bytes]) -> int:
    """Sum the seats of these nodes, counting each node once."""
    return sum(seats.get(node_id, 0) for node_id in dict.fromkeys(nodes))


def too_few(committee: Committee, guilty: Iterable[bytes]) -> str:
    """Return the expected culprits ("against 2"); empty if the guilty own more than f seats."""
    seats = seats_of(committee)
    faults = faults_of(sum(seats.values()))
    if weigh(seats, guilty) > faults:
        return ""
    equal = all(count == 1 for count in seats.values())
    return f"against {faults + 1}" if equal else f"against the owners of {faults + 1} seats"
