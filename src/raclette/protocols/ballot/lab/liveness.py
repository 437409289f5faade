"""What the simulator's judge of liveness (`sim.liveness`) must know of `ballot`, whose quorum is a parameter."""

from collections.abc import Collection, Sequence
from fractions import Fraction

from raclette.protocols.declaration import Values


def is_quorum(parameters: Values, weights: Sequence[int], group: Collection[int]) -> bool:
    """Return whether the nodes of `group` can elect a block; `weights` are by node number (BAL-22, BAL-24, BAL-46)."""
    quorum = Fraction(parameters["quorum"])
    has_weight = sum(weights[node] for node in group) > quorum * sum(weights)
    if parameters["voting_version"] == 2:
        return has_weight
    has_turnout = sum(1 for node in group if weights[node]) > quorum * sum(1 for weight in weights if weight)
    return has_turnout and (has_weight or quorum < Fraction(1, 2))


def finalises(parameters: Values) -> bool:
    """Return whether an elected block is final (BAL-30)."""
    return Fraction(parameters["quorum"]) >= Fraction(2, 3)
