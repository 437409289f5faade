"""Scenarios: TOML files that describe a simulation. See `raclette docs scenario-keys`.

`load` validates a file into a `Scenario`, `resolve` makes its random choices for one seed, `translate` builds the
simulator's configuration, and `run` executes it.

The *fidelity* says how much is simulated: "full" runs whole nodes, "engine" only their consensus state machines, and
"instant" a mining *race* without a network. A *liar* is a Byzantine node, and its *lie* is its behaviour. A run is
*beyond* if its liars exceed what the protocol tolerates. A run yields a *report* of totals and violations, and a
*record* with the timeline from which metrics are computed.
"""

from raclette.lab.scenario.library import library, scenario_names
from raclette.lab.scenario.load import ScenarioFile, open_scenario, read_scenario, scenario_from
from raclette.lab.scenario.model import Scenario
from raclette.lab.scenario.resolve import Resolved, resolve
from raclette.lab.scenario.run import Outcome, run_scenario, run_seed, verdict
from raclette.lab.scenario.section import ScenarioError
from raclette.lab.scenario.text import with_values
from raclette.lab.scenario.translate import to_config

__all__ = [
    "Outcome",
    "Resolved",
    "Scenario",
    "ScenarioError",
    "ScenarioFile",
    "library",
    "open_scenario",
    "read_scenario",
    "resolve",
    "run_scenario",
    "run_seed",
    "scenario_from",
    "scenario_names",
    "to_config",
    "verdict",
    "with_values",
]
