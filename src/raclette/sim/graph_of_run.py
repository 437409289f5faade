"""The links of a simulated run, which may depend on who votes in it.

This connects a `SimConfig` to the graph generators of `topology.py`. In the topology `FANOUT`, all validators are
linked to each other, so that graph needs to know every node that will ever vote.
"""

from raclette.protocols import declaration_of, find_protocol
from raclette.sim.config import SimConfig, planned_terms
from raclette.sim.models import internet_2019
from raclette.sim.topology import FANOUT, Graph, fanned_out, make_topology
from raclette.sim.voting_power import voting_power

# Nodes in a full mesh above which flooded votes take most of a run's time.
FLOODING_NODES_MAX = 20


def size_notes(config: SimConfig) -> list[str]:
    """Return advice for a run whose messages grow with the cube of its nodes, since every vote goes by gossip."""
    protocol = find_protocol(config.protocol)
    # The advice is only for protocols with both proof of work (`seals`) and stake-weighted votes (`enrolls`).
    if not (protocol.seals and protocol.enrolls and config.topology in ("full", FANOUT)):
        return []
    if config.nodes - config.observers <= FLOODING_NODES_MAX:
        return []
    return [
        f"{config.protocol} floods every vote, so in a full mesh its messages grow with the cube of the "
        f"{config.nodes} nodes; with a scenario and `--set topology.kind=regular` they grow with the square"
    ]


def graph_of(config: SimConfig) -> Graph:
    """Return the graph that `config.topology` names. Raises ConfigError."""
    if config.topology == FANOUT:
        return fanned_out(config.nodes, config.degree, config.seed, _validators(config))
    return make_topology(config.topology, config.nodes, config.seed, config.degree, internet_2019().degree_per_1000)


def _validators(config: SimConfig) -> set[int]:
    """Return the nodes that have a vote in genesis or after a planned change."""
    # Pure proof of work has no votes.
    if declaration_of(config.protocol).final_by_work:
        return set()
    genesis_voters = {node for node, amount in enumerate(voting_power(config).amounts) if amount}
    # A term is the period of one validator set; the keys of `seats` are its validators.
    return genesis_voters.union(*(term.seats for term in planned_terms(config)))
