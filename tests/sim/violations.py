"""Helper that collects the violations found by a run's checkers."""

from raclette.sim.simulate import Simulation


def found(simulation: Simulation) -> dict[str, list[str]]:
    """Run the simulation; return the violation details by checker."""
    simulation.run()
    out: dict[str, list[str]] = {}
    for checker in simulation.checkers:
        for violation in checker.violations:
            out.setdefault(checker.name, []).append(violation.detail)
    return out
