"""One-line notes for a scenario's report: defaults that affect the results, and warnings about weak measurements.

Which notes apply depends on the *fidelity*: "full" simulates whole nodes, "engine" only their consensus state machines,
and "instant" a mining race without a network. A protocol that `seals` uses proof of work. The *warm-up* is the
beginning of a run, which metrics leave out.
"""

from collections.abc import Mapping
from typing import Any

from raclette.lab.scenario.engine import default_difficulty_rule
from raclette.lab.scenario.model import Scenario
from raclette.lab.scenario.nodes import power_notes
from raclette.lab.scenario.stake import stake_notes
from raclette.lab.scenario.support import has_random_delays
from raclette.lab.scenario.values import show_duration
from raclette.protocols import declaration_of, find_protocol

# Below this stale rate (%), an adaptive difficulty moves too little to change the metrics.
NOTICEABLE_STALE_PERCENT = 5
_NETWORK_NOTES = {
    "ports": 'Bandwidth limits receiving and sending; network.ports = "sender" limits only sending.',
    "delays": 'A link keeps its random delay briefly; network.delays = "per-message" draws one for each message.',
    "relay": 'A block takes one message per hop; with network.relay = "announced" it takes three.',
}


def network_notes(scenario: Scenario) -> list[str]:
    """Return one line for each default of `[network]` that can change the result and that the file does not set."""
    network = scenario.network
    if scenario.fidelity == "instant" or scenario.nodes < 2:
        return []
    relays_blocks = scenario.fidelity == "engine" and declaration_of(scenario.protocol.name).seals
    matters = {
        "ports": network.model != "constant" or network.bandwidth > 0,  # 0 is unlimited
        "delays": has_random_delays(network) and not relays_blocks,
        "relay": relays_blocks,
    }
    return [note for key, note in _NETWORK_NOTES.items() if matters[key] and key not in network.model_fields_set]


def default_notes(scenario: Scenario) -> list[str]:
    """Return a line for each default that can change this scenario's results, with the setting that undoes it."""
    # The other two sources cover how hash power and stake are distributed over the nodes.
    lines = [*network_notes(scenario), *power_notes(scenario), *stake_notes(scenario)]
    # `stop.warm_up` is what the file sets, and `scenario.warm_up` the value in effect.
    if scenario.stop.warm_up is None and scenario.warm_up.time:
        lines.append(
            f"Metrics leave out a warm-up of {show_duration(scenario.warm_up.time)}; stop.warm_up = 0 includes it."
        )
    if (
        scenario.fidelity == "engine"
        and "difficulty_rule" not in scenario.protocol.parameters
        and _difficulty_rule(scenario) == "fixed"
    ):
        lines.append('The difficulty is fixed; protocol.difficulty_rule = "ema" (or "asert") adapts it.')
    return lines


def process_notes(scenario: Scenario) -> list[str]:
    """Return what replaces `default_notes` for runs on real processes."""
    warm_up = "Metrics of processes cover the whole run; stop.warm_up has no effect on them."
    return [*power_notes(scenario), *stake_notes(scenario), warm_up, *mining_notes(scenario)]


def mining_notes(scenario: Scenario) -> list[str]:
    """Return a warning for real miners: unlike simulated ones, their hash power need not match the difficulty."""
    pace = "Processes mine at their machine's speed, so their blocks may come at another pace than simulated ones."
    return [pace] if declaration_of(scenario.protocol.name).seals else []


def notes(scenario: Scenario, metrics: Mapping[str, Mapping[str, Any]], runs: int) -> list[str]:
    """Return `default_notes`, and warnings about the `metrics` that `summarise` made of `runs` runs.

    Each entry of `metrics` has the "mean", and the number of "runs" that measured the metric.
    """
    lines = default_notes(scenario)
    has_many_stale = metrics.get("stale-rate", {}).get("mean", 0) > NOTICEABLE_STALE_PERCENT
    if (
        has_many_stale
        and scenario.fidelity != "instant"
        and scenario.stop.warm_up is None
        and _difficulty_rule(scenario) not in ("", "fixed")
    ):
        lines.append(
            "The difficulty adapts to the stale blocks for several half-lives, and the stale rate with it; set "
            'stop.warm_up, or protocol.difficulty_rule = "fixed".'
        )
    if partial := [f"{name} ({entry['runs']})" for name, entry in metrics.items() if entry["runs"] < runs]:
        lines.append(f"Measured in only some of {runs} runs, so possibly too favourable: {', '.join(partial)}.")
    if missing := [name for name in scenario.metrics if name not in metrics]:
        lines.append(f"Censored or not measured in every run: {', '.join(missing)}.")
    # An empty `scenario.metrics` asks for all metrics. A warm-up is a tuple of time and blocks, so `any` means not 0.
    has_no_interval = "block-interval" in missing if scenario.metrics else "block-interval" not in metrics
    if has_no_interval and scenario.stop.warm_up is not None and any(scenario.stop.warm_up):
        lines.append("Fewer than two blocks follow the warm-up; shorten stop.warm_up or lengthen the run.")
    return lines


def _difficulty_rule(scenario: Scenario) -> str:
    """Return the difficulty rule in effect; empty if the protocol has none."""
    parameters, model = scenario.protocol.parameters, find_protocol(scenario.protocol.name).parameters
    if "difficulty_rule" not in model.model_fields:
        return ""
    default = (
        default_difficulty_rule(parameters)
        if scenario.fidelity == "engine"
        else model.model_fields["difficulty_rule"].default
    )
    return str(parameters.get("difficulty_rule", default))
