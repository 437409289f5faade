"""The Byzantine weight that `ballot` tolerates under its parameters `quorum` and `faults` (spec/ballot.md)."""

from collections.abc import Collection, Sequence
from fractions import Fraction

from raclette.protocols.ballot.parameters import Parameters
from raclette.protocols.declaration import FaultTolerance, Values
from raclette.protocols.parameters import parse_parameters


def _check(liars: Collection[int], voters: int, power: Sequence[int], parameters: Values) -> str:
    """Return why the liars can fork or halt the chain; empty if they cannot. Raises ConfigError."""
    settings = parse_parameters(Parameters, Parameters.written_out(parameters))
    weights = power[:voters] or (1,) * voters
    faulty = [weights[node] for node in liars if node < len(weights)]
    share, bound = Fraction(sum(faulty), max(1, sum(weights))), Fraction(*settings.fault_bound)
    subject = f"{len(faulty)} of {voters} voters are Byzantine, with {100 * float(share):.4g}% of the votes"
    if share > bound:
        return f"{subject}; with quorum {settings.quorum}, {f'at most {bound}' if bound else 'none'} may be"
    if 1 - share <= Fraction(*settings.quorum_fraction):
        return f"{subject}, so the others do not exceed the quorum {settings.quorum}"
    return ""


CLAIM = FaultTolerance(
    "the part `faults` of the weight, by default (2 quorum - 1) / 3, if the rest exceeds the quorum: a ninth with a "
    "quorum of 2/3, and none with 1/2 or less (raclette docs ballot)",
    _check,
)
