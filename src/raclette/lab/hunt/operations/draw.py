"""Schedules of the tactic `operations`: a small run of whole nodes with a random subset of uses.

A *schedule* is the data that determines one randomised test of the hunt. A *use* adds one activity of operators or
clients, such as pruning, to the run's config (`use.py`).
"""

from raclette.lab.hunt.nodes.draw import draw_network, fitted_to_slots
from raclette.lab.hunt.nodes.schedule import NodeSchedule
from raclette.lab.hunt.operations.catching_up import CATCHING_UP
from raclette.lab.hunt.operations.ledgers import BALLOTS, PERMISSIONS
from raclette.lab.hunt.operations.liveness import CORE, LOST_FRAMES, OUTAGES
from raclette.lab.hunt.operations.load import BATCHING, LOAD
from raclette.lab.hunt.operations.resets import RESETS
from raclette.lab.hunt.operations.settings import SETTINGS
from raclette.lab.hunt.operations.storage import MINED_PRUNING, PRUNING, SHORT_WINDOWS, SNAPSHOTS, TRUST
from raclette.lab.hunt.operations.use import Use, with_uses
from raclette.lab.hunt.operations.validators import CHANGES, FEW_VALIDATORS, IDLE_TERM
from raclette.lab.hunt.operations.waiting_change import WAITING_CHANGE
from raclette.lab.hunt.operations.weights import WEIGHTS

# In the order in which they are added; each must fit itself to those before it.
USES: tuple[Use, ...] = (
    # The length of the chain.
    SHORT_WINDOWS,
    # The validators.
    FEW_VALIDATORS,
    CHANGES,
    WEIGHTS,
    WAITING_CHANGE,
    RESETS,
    # The ledger and its clients.
    BALLOTS,
    PERMISSIONS,
    LOAD,
    BATCHING,
    # What nodes store and fetch.
    CATCHING_UP,
    PRUNING,
    SNAPSHOTS,
    TRUST,
    # Settings, and faults that are timed by all of the above.
    LOST_FRAMES,
    OUTAGES,
    CORE,
    SETTINGS,
    # What only suits a run with few faults.
    MINED_PRUNING,
    IDLE_TERM,
)


def draw_operations(protocol: str, seed: int) -> NodeSchedule:
    """Draw the run of this seed. If the protocol's rounds follow the clock, adapt the run's timing to those slots."""
    return NodeSchedule(fitted_to_slots(with_uses(draw_network(protocol, seed, small=True), USES)))
