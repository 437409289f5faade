"""Simulation of four PBFT replicas, one of which equivocates: it sends different messages to each half.

PBFT tolerates one Byzantine replica of four. The honest ones agree and keep the conflicting signatures as evidence.
"""

from raclette import LiarSpec, SimConfig, simulate

for seed in range(3):
    report = simulate(SimConfig(protocol="pbft", nodes=4, seed=seed, liars={1: LiarSpec("twins")}))
    print(f"seed {seed}: honest nodes agree: {report.agreed}, height {report.height}, violations {report.violations}")
