"""Quorum arithmetic for checkers, independent of the engines, so that a faulty engine cannot confirm itself.

A *seat* is a unit of voting weight. A replica usually owns one, but may own several (`protocols.committee`). Of n
seats, f = floor((n - 1) / 3) may be Byzantine; a quorum has ceil((n + f + 1) / 2), so that two quorums share f + 1. The
flags `lies` and `bears_liars` are False for a protocol that tolerates only crashes.
"""

from collections.abc import Iterable, Mapping

from raclette.protocols.committee import Committee
from raclette.protocols.parameters import ProtocolParameters


def faults_of(seats: int, *, lies: bool = True) -> int:
    """Return f, the number of seats that may be Byzantine, or without `lies` may crash."""
    return (seats - 1) // (3 if lies else 2)


def quorum_of(seats: int, *, lies: bool = True) -> int:
    """Return the smallest size at which two sets share f + 1 seats, or without `lies` one seat."""
    return -(-(seats + (faults_of(seats) if lies else 0) + 1) // 2)  # halves, rounding up


def faults_under(model: type[ProtocolParameters], seats: int) -> int:
    """Return f as the protocol's parameter class `model` declares it, or else by the usual formula."""
    stated = model.faults_and_quorum(seats)
    return faults_of(seats, lies=model.bears_liars) if stated is None else stated[0]


def quorum_under(model: type[ProtocolParameters], seats: int) -> int:
    """Return the quorum as the protocol's parameter class `model` declares it, or else by the usual formula."""
    stated = model.faults_and_quorum(seats)
    return quorum_of(seats, lies=model.bears_liars) if stated is None else stated[1]


def seats_of(committee: Committee) -> dict[bytes, int]:
    """Return the seats by node id."""
    return dict(zip(committee.ids, committee.weights, strict=True))


def weigh(seats: Mapping[bytes, int], nodes: Iterable[bytes]) -> int:
    """Sum the seats of these nodes, counting each node once."""
    return sum(seats.get(node_id, 0) for node_id in dict.fromkeys(nodes))


def too_few(committee: Committee, guilty: Iterable[bytes]) -> str:
    """Check that the nodes which are proved `guilty` of a fork own more than f seats.

    Return "" if they do. Otherwise return the end of the message "expected proof ...", such as "against 2".
    """
    seats = seats_of(committee)
    faults = faults_of(sum(seats.values()))
    if weigh(seats, guilty) > faults:
        return ""
    equal = all(count == 1 for count in seats.values())
    return f"against {faults + 1}" if equal else f"against the owners of {faults + 1} seats"
