"""Published cost of a PBFT decision, with which experiments compare their measurements.

Among n replicas it takes n - 1 PRE-PREPAREs, (n - 1)^2 PREPAREs and n (n - 1) COMMITs (Castro and Liskov 1999, 4.2).
"""

from raclette.lab.experiments.costs import Costs

COSTS = Costs(
    title="PBFT", kinds=("pre-prepare", "prepare", "commit"), messages=lambda n: 2 * n * (n - 1), formula="2 n (n - 1)"
)
