"""The links of a simulated run, which may depend on who votes in it."""

from raclette.protocols import declaration_of
from raclette.sim.config import SimConfig, planned_terms
from raclette.sim.models import internet_2019
from raclette.sim.topology import FANOUT, Graph, fanned_out, make_topology
from raclette.sim.voting_power import voting_power


def graph_of(config: SimConfig) -> Graph:
    """Return the graph that `config.topology` names. Raises ConfigError."""
    if config.topology == FANOUT:
        return fanned_out(config.nodes, config.degree, config.seed, _validators(config))
    return make_topology(config.topology, config.nodes, config.seed, config.degree, internet_2019().degree_per_1000)


def _validators(config: SimConfig) -> set[int]:
    """Return the nodes that have a vote in genesis or after a planned change."""
    if declaration_of(config.protocol).final_by_work:
        return set()
    first = {node for node, amount in enumerate(voting_power(config).amounts) if amount}
    return first.union(*(term.seats for term in planned_terms(config)))
