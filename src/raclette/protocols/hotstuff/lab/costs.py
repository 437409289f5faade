"""Published costs of a HotStuff-2 decision among n replicas, with which experiments compare their measurements.

A *hop* is one message delay, and *Delta* the protocol's assumed bound on it. HS-n are rules of spec/hotstuff.md.
"""

from raclette.lab.experiments.contract import Paper
from raclette.lab.experiments.costs import Costs, Hops

COSTS = Costs(
    title="HotStuff-2",
    kinds=("proposal", "again", "vote"),  # "again" proposes the certified block in the second view
    # HS-6: two views, each with a broadcast and votes to two leaders.
    messages=lambda n: 2 * (n - 1) + 2 * 2 * (n - 1),
    formula="6 (n - 1)",
    rotates=True,
    hops=Hops(
        paper=Paper("Malkhi and Nayak 2023, HotStuff-2", "section 4"),
        delays=5,  # hops from submission to finality, without faults
        signatures=lambda n: 2 * (n + 1),  # a proposal and n votes in each view
        timeouts=lambda delta: {"delta_ms": delta, "delta_cap_ms": delta},  # for runs with crashed leaders
        # The hops that `dead` crashed leaders in a row add, with `delta` in hops (HS-20, HS-30). Each costs four Delta
        # and a hop for the TIMEOUTs; the next leader then waits one Delta.
        lost=lambda dead, delta: dead * (4 * delta + 1) + delta,
    ),
)
