"""Notes for reports about defaults that a scenario does not set and that can change its result."""

from raclette.lab.scenario.instant import PROTOCOL as MINED
from raclette.lab.scenario.model import Network, Scenario

_NOTES = {
    "ports": 'Bandwidth limits receiving as well as sending; network.ports = "sender" restores the earlier model.',
    "delays": 'A link keeps its random delay for a short period; network.delays = "per-message" restores the earlier '
    "model.",
    "relay": 'Blocks are pushed, one message a hop; network.relay = "announced" restores the earlier model.',
}


def network_notes(scenario: Scenario) -> list[str]:
    """Return one line for each default of `[network]` that can change the result and that the file does not set."""
    network = scenario.network
    if scenario.fidelity == "instant" or scenario.nodes < 2:
        return []
    relays_blocks = scenario.fidelity == "engine" and scenario.protocol.name == MINED
    matters = {
        "ports": network.model != "constant" or network.bandwidth > 0,
        "delays": _has_random_delays(network) and not relays_blocks,
        "relay": relays_blocks,
    }
    return [note for key, note in _NOTES.items() if matters[key] and key not in network.model_fields_set]


def _has_random_delays(network: Network) -> bool:
    if network.model == "constant":
        return network.jitter > 0
    if network.model == "regions":
        return network.spread == "pareto"
    return network.model != "lan"
