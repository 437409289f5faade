"""The factor by which checkers lengthen their allowances of time on a slow network or on slow machines."""

from raclette.primitives.units import MICROSECOND, MILLISECOND, SECOND
from raclette.sim.config import SimConfig
from raclette.sim.models import make_model

# The longest step of a protocol for which the checkers' constants are chosen: one hop of a global network.
ORDINARY_STEP_NS = 500 * MILLISECOND
# What a node sends to each peer in one step, and what each transaction can queue up before that.
_STEP_BYTES, _TRANSACTION_BYTES = 1_000, 250
_BLOCK_CPU_NS = 2 * MILLISECOND  # at a slowness of 1, for each of a block's three steps
_MEDIAN_DRAW = 1 << 63


def slowdown(config: SimConfig) -> int:
    """Return how many ordinary steps it takes a node to store a vote and get it to all others; at least 1."""
    model = make_model(config.network, config.nodes, config.seed)
    one_per_region = {model.region(node): node for node in range(config.nodes)}.values()
    links = [(sender, receiver) for sender in one_per_region for receiver in one_per_region]
    step_ns = max(model.delay(*link, _MEDIAN_DRAW) for link in links)
    step_ns += (config.fsync_us + config.nodes * config.cpu_us) * MICROSECOND
    step_ns += max(config.slowness, default=0) * _BLOCK_CPU_NS
    if bits_per_s := min(filter(None, (model.bandwidth(*link) for link in links)), default=0):
        load, bit_ns_per_byte = config.workload, 8 * SECOND * config.nodes
        backlog_ns = load.count * max(0, _TRANSACTION_BYTES * bit_ns_per_byte // bits_per_s - load.interval)
        step_ns += _STEP_BYTES * bit_ns_per_byte // bits_per_s + backlog_ns
    return 1 + step_ns // ORDINARY_STEP_NS
