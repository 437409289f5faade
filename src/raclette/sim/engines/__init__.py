"""Engine fidelity: runs any protocol's engines over a modelled network, without whole nodes (`run_engines`)."""

from raclette.sim.engines.run import Decision, EnginesReport, EnginesRun, run_engines

__all__ = ["Decision", "EnginesReport", "EnginesRun", "run_engines"]
