"""The invariants and the adversary of any protocol, for the simulator, which must not import the hunt itself."""

from raclette.sim.harness.adapter import find_adapter
from raclette.sim.harness.checker import Checker, Violation
from raclette.sim.harness.invariants import Agreement, FinalityKept, Validity

# The simulator checks these on the node's real chain and ledger, under the same names.
_CHECKED_ON_NODES = (Agreement, FinalityKept, Validity)


def make_invariants(protocol: str) -> list[Checker]:
    """Return new instances of the protocol's invariants that need only one node's engine. Raises ConfigError."""
    return [checker for checker in find_adapter(protocol).checkers() if not isinstance(checker, _CHECKED_ON_NODES)]


__all__ = ["Checker", "Violation", "find_adapter", "make_invariants"]
