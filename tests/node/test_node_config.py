"""Tests that every running node gets its settings from `node_config`."""

import ast
from pathlib import Path

import raclette
from raclette.node.config import GATHER, LISTEN_FIRST
from raclette.sim.config import SimConfig, Workload
from raclette.sim.simulate import Simulation

SOURCE = Path(raclette.__file__).parent
# The modules that may call `NodeConfig`, with the reason.
CALLERS = {
    "node/config.py": "it has `node_config`",
    "node/database_check.py": "its node only reads, and is never started",
    "live/stopped_node.py": "its node is stopped, and only applies a reset",
}


def calls_node_config(text: str) -> bool:
    """Return whether the module uses the class as more than a type: calls it, or passes it on, as to `partial`."""
    calls = [node for node in ast.walk(ast.parse(text)) if isinstance(node, ast.Call)]
    used = [ast.unparse(part) for call in calls for part in (call.func, *call.args)]
    return any(name.rpartition(".")[2] == "NodeConfig" for name in used)


def test_source_makes_the_settings_of_running_nodes_with_one_function() -> None:
    texts = {path.relative_to(SOURCE).as_posix(): path.read_text(encoding="utf-8") for path in SOURCE.rglob("*.py")}
    assert {name for name, text in texts.items() if "NodeConfig" in text and calls_node_config(text)} == set(CALLERS)


def test_simulated_node_has_the_deployed_settings() -> None:
    config = Simulation(SimConfig(accounts=1, workload=Workload(count=0))).world.hosts[0].node.config
    assert (config.gather, config.listen_first, config.restarts_engine) == (GATHER, LISTEN_FIRST, True)
    assert config.verifier is not None
