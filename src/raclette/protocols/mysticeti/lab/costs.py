"""Messages, delays and signatures of a Mysticeti decision."""

from raclette.lab.experiments.contract import Paper
from raclette.lab.experiments.costs import Costs, Hops

COSTS = Costs(
    title="Mysticeti",
    kinds=("vertex",),
    messages=lambda n: n - 1,
    formula="n - 1",
    all_propose=True,
    hops=Hops(
        paper=Paper("Babel et al. 2024, Mysticeti", "sections 1 and 3"),
        delays=3,
        signatures=lambda n: 1,
        fault_free=lambda n: {"leaders": n},
        timeouts=lambda timeout: {"patience_ms": timeout, "leaders": 1},
        # Each crashed leader costs its timeout and a hop.
        lost=lambda dead, timeout: dead * (timeout + 1),
        # MYS-38
        empty_rounds=1,
    ),
)
