"""Engine fidelity: runs any protocol's engines over a modelled network, without whole nodes (`run_engines`).

An *engine* is a consensus protocol's state machine, and a *fidelity* is how much of a node is simulated. `run` builds
the event loop (`world`), a synthetic `chain` and a *kernel*, which carries the messages. The reference kernel is plain
Python: `delivery`, `links` and `tally`. The fast kernel gives the same results with machine code: `fast_delivery`,
`fast_links`, `rows` and `compiled`.
"""

from raclette.sim.engines.run import Decision, EnginesReport, EnginesRun, run_engines

__all__ = ["Decision", "EnginesReport", "EnginesRun", "run_engines"]
