"""Messages of a PBFT decision (Castro and Liskov 1999, section 4.2)."""

from raclette.lab.experiments.costs import Costs

COSTS = Costs(
    title="PBFT", kinds=("pre-prepare", "prepare", "commit"), messages=lambda n: 2 * n * (n - 1), formula="2 n (n - 1)"
)
