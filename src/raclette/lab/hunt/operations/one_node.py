"""Schedules of the tactic `one-node`: the uses that need no peer, on a network of one node.

Such a run costs a fraction of one with peers, so nearly each can prune, have permissions and offer snapshots.

A *schedule* is the data that determines one randomised test of the hunt. A *use* adds one activity of operators or
clients to it, in one run of `one_in` (`use.py`).
"""

from dataclasses import replace

from raclette.lab.hunt.nodes.draw import draw_network
from raclette.lab.hunt.nodes.faults import CRASH_MODES
from raclette.lab.hunt.nodes.schedule import NodeSchedule
from raclette.lab.hunt.operations.ledgers import BALLOTS, PERMISSIONS
from raclette.lab.hunt.operations.load import LOAD
from raclette.lab.hunt.operations.resets import RESETS
from raclette.lab.hunt.operations.settings import SETTINGS
from raclette.lab.hunt.operations.storage import MINED_PRUNING, PRUNING, SHORT_WINDOWS
from raclette.lab.hunt.operations.use import with_uses
from raclette.lab.hunt.operations.validators import CHANGES
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND
from raclette.protocols import find_protocol
from raclette.protocols.terms import has_terms
from raclette.sim.faults import Crash
from raclette.sim.harness.adapter import find_adapter

_STREAM = 764  # selects this module's random sequence of a seed
USES = (
    replace(SHORT_WINDOWS, one_in=1),
    CHANGES,
    RESETS,
    replace(BALLOTS, one_in=4),
    replace(PERMISSIONS, one_in=1),
    replace(LOAD, one_in=2),
    PRUNING,
    replace(MINED_PRUNING, one_in=1),
    SETTINGS,
)


def draw_one_node(protocol: str, seed: int) -> NodeSchedule:
    """Draw the run of this seed: the clients of a small network, and a node that crashes once."""
    config, random = draw_network(protocol, seed, small=True), Random(seed, _STREAM)
    crash = Crash(random.below(config.duration), node=0, mode=random.choice(CRASH_MODES), lasting=SECOND // 10)
    config = replace(config, nodes=1, observers=0, topology="full", liars={}, hash_shares=(), balances=())
    # `plain` draws only the protocol parameters that keep the run short.
    parameters = find_adapter(protocol).draw_node_parameters(random, plain=True)
    # `rejoins` lets operators use snapshots, which need a protocol with terms (changeable validator sets).
    config = replace(config, parameters=parameters, faults=(crash,), rejoins=has_terms(find_protocol(protocol)))
    return NodeSchedule(with_uses(config, USES))
