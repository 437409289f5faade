"""Messages, delays and signatures of a HotStuff-2 decision."""

from raclette.lab.experiments.contract import Paper
from raclette.lab.experiments.costs import Costs, Hops

COSTS = Costs(
    title="HotStuff-2",
    kinds=("proposal", "again", "vote"),
    # HS-6: two views, each with a broadcast and votes to two leaders.
    messages=lambda n: 2 * (n - 1) + 2 * 2 * (n - 1),
    formula="6 (n - 1)",
    hops=Hops(
        paper=Paper("Malkhi and Nayak 2023, HotStuff-2", "section 4"),
        delays=5,
        signatures=lambda n: 2 * (n + 1),
        timeouts=lambda delta: {"delta_ms": delta, "delta_cap_ms": delta},
        # HS-20, HS-30: each crashed leader costs four Delta and a hop for the timeouts; the next one waits one Delta.
        lost=lambda dead, delta: dead * (4 * delta + 1) + delta,
    ),
)
