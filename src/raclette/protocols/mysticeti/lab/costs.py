"""Published costs of a Mysticeti decision among n replicas, with which experiments compare their measurements.

A decision commits one leader's *vertex*, a signed proposal that is sent to all others. A *hop* is one message delay.
"""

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
        delays=3,  # hops from submission to finality, without faults
        signatures=lambda n: 1,
        # Parameters of the runs without faults, where every vertex is a leader's, and of those with crashed leaders.
        fault_free=lambda n: {"leaders": n},
        timeouts=lambda timeout: {"patience_ms": timeout, "leaders": 1},
        # The hops that `dead` crashed leaders in a row add: each costs its `timeout`, given in hops, and one more.
        lost=lambda dead, timeout: dead * (timeout + 1),
        # The first round carries no transactions (MYS-38 in spec/mysticeti.md), and is not measured.
        empty_rounds=1,
    ),
)
