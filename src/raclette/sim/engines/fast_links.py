"""Compiled form of `links.LinkModel`: handles a whole broadcast in one loop, with identical results.

The simulator must decide when each *frame* (one message to one receiver) arrives, or whether it is lost: its *fate*.
`compiled.launch` does so in machine code, which works only on integers and given arrays. This module packs the network
model and the planned faults into those arrays. It also steps in when the loop stops for one of two reasons:

- It needs a delay that only the Python model can compute (see `_delay_arrays`).
- A receiver's *calendar* is full. That is its row of `edges`: the begin and end of each span of time in which its
  download bandwidth is booked.

Times are in ns, and rates in bits per second. A link has one direction, and the index sender * nodes + receiver.
"""

from typing import Any

import numpy as np
import numpy.typing as npt

from raclette.sim.engines import compiled
from raclette.sim.engines.fault_plan import FaultPlan, LinkNoise
from raclette.sim.engines.links import BITS_TO_NS, network_key
from raclette.sim.models import QUANTILE_BITS, Lan, NetworkModel, Regions, delay_period, pareto_quantiles, port_rates

IntArray = npt.NDArray[Any]

# Edges that each receiving port's calendar holds at first; it doubles when it is full.
INITIAL_EDGES = 32
# Indices of the result of `compiled.launch`: the position reached among the receivers and, only if it stopped early,
# the reason. A complete result has the number of arrivals there instead.
_POSITION, _STOP_REASON = range(2)


class FastLinkModel:
    """A `LinkModel` whose `launch` overwrites the array `fates` instead of returning tuples.

    Column i of `fates` belongs to `receivers[i]` of the latest call. Its three rows are:

    0. The arrival time, or the cause of a loss: -1 for random loss (*noise*), -2 for a blocked link, -3 for a crash.
    1. The arrival time of a duplicate, positive only if there is one.
    2. The frame's sequence number on its link.
    """

    def __init__(self, model: NetworkModel, nodes: int, seed: int, plan: FaultPlan) -> None:
        self.model = model
        self.nodes = nodes
        self.fates = np.zeros((3, nodes), dtype=np.int64)
        # For each link: the next frame's number, the last arrival, the rate, and the length of its current burst.
        state = np.zeros((nodes * nodes, 4), dtype=np.int64)
        state[:, compiled.RATE] = _link_rates(model, nodes)
        keys = np.zeros(nodes * nodes, dtype=np.uint64)
        compiled.link_keys(np.uint64(network_key(seed)), nodes, keys)  # fills in the seed of each link's draws
        delay_parameters, quantiles, node_regions = _delay_arrays(model, nodes)
        # `plan.shut` lists the periods in which links are blocked. Each gets a matrix of senders and receivers.
        matrix_size = nodes if plan.shut else 1  # without periods the array is empty, whatever this size
        is_blocked = np.zeros((len(plan.shut), matrix_size, matrix_size), dtype=np.bool_)
        for index, blocked in enumerate(plan.shut):
            for sender, receiver in blocked.pairs:
                is_blocked[index, sender, receiver] = True
        self._arrays = compiled.LinkArrays(
            state=state,
            keys=keys,
            free=np.zeros(nodes, dtype=np.int64),  # when each node's uplink is next idle
            # The delay period is how long a link keeps one draw of its delay; 0 gives each frame its own.
            figures=np.append(delay_parameters, delay_period(model)),
            quantiles=quantiles,
            places=node_regions,
            # Rows of (begin, end, and the chances per million of loss, duplication and reordering).
            noise=np.array(plan.noise, dtype=np.int64).reshape(-1, len(LinkNoise._fields)),
            spans=np.array([(blocked.begin, blocked.end) for blocked in plan.shut], dtype=np.int64).reshape(-1, 2),
            pairs=is_blocked,
            down=np.array([(d.node, d.begin, d.end) for d in plan.down], dtype=np.int64).reshape(-1, 3),
            fates=self.fates,
            # Rows of (upload rate, download rate, calendar edges in use). A rate of 0 sets no limit.
            ports=np.array([(*port_rates(model, node), 0) for node in range(nodes)], dtype=np.int64),
            edges=np.zeros((nodes, INITIAL_EDGES), dtype=np.int64),
        )

    def launch(self, now: int, sender: int, receivers: IntArray, size: int) -> tuple[int, ...]:
        """Send `size` bytes to each receiver (int64 numbers) in order, and fill `fates`.

        Returns the numbers of receivers, of arrivals (with duplicates), and of frames lost to noise, to blocked links
        and to crashes; then the last arrival time, and the number of duplicates.
        """
        position = 0  # the index in `receivers` at which the loop starts or resumes
        delay_ns = 0  # the model's delay for that receiver; 0 if none is supplied
        scaled_size = size * BITS_TO_NS  # divided by a rate, this gives the transmission time
        # The compiled loop stops when it needs a larger calendar or a delay from the model, and is then resumed.
        while True:
            summary = compiled.launch(self._arrays, now, sender, position, delay_ns, scaled_size, receivers)
            position = summary[_POSITION]
            if position == len(receivers):
                return summary
            if summary[_STOP_REASON] == compiled.CALENDAR_FULL:
                edges = self._arrays.edges
                self._arrays = self._arrays._replace(edges=np.concatenate((edges, np.zeros_like(edges)), axis=1))
                delay_ns = 0
                continue
            # The loop needs this receiver's delay. The model computes it from the link's random draw.
            receiver = int(receivers[position])
            link = sender * self.nodes + receiver
            departure = int(self._arrays.free[sender])
            uniform = int(compiled.delay_draw(self._arrays, link, departure))  # 64 random bits
            delay_ns = max(1, self.model.delay(sender, receiver, uniform))  # never 0, which would mean "none"

    def clear_uplink(self, node: int) -> None:
        """Make a restarting node's uplink idle, so that new frames do not queue behind those from before its crash."""
        self._arrays.free[node] = 0


def _delay_arrays(model: NetworkModel, nodes: int) -> tuple[IntArray, IntArray, IntArray]:
    """Return the delays' parameters, their quantiles for each pair of regions, and each node's region.

    The parameters name one of three *laws*, or ways to draw a delay:

    - CONSTANT, for `Lan`: a latency plus uniform jitter.
    - QUANTILES, for `Regions` unless its table has `fixed` delays: a lookup in a tabulated Pareto distribution. Only
      this law uses the other two arrays; otherwise they are placeholders.
    - FROM_MODEL: a call of `model.delay` in Python. Subclasses get this law too, since they may override that method.
    """
    node_regions = np.zeros(nodes, dtype=np.int64)
    quantiles = np.zeros((1, 1, 1), dtype=np.int64)
    if type(model) is Lan:
        return _pack_delay_parameters(compiled.CONSTANT, model.latency, jitter=model.jitter), quantiles, node_regions
    if type(model) is not Regions or getattr(model.table, "fixed", False):
        return _pack_delay_parameters(compiled.FROM_MODEL), quantiles, node_regions
    means = model.table.latency_ms
    regions = range(len(means))
    quantiles = np.zeros((len(means), len(means), 1 << QUANTILE_BITS), dtype=np.int64)
    for source in regions:
        for destination in regions:
            quantiles[source, destination] = pareto_quantiles(means[source][destination])
    node_regions[:] = model.places
    return _pack_delay_parameters(compiled.QUANTILES, model.overhead, has_tail=True), quantiles, node_regions


def _pack_delay_parameters(law: int, base: int = 0, *, jitter: int = 0, has_tail: bool = False) -> IntArray:
    """Pack constants as arguments, so that cached compiled code never holds a stale value.

    Their order is that of `compiled.LAW` to `compiled.QUANTILE_SHIFT`. `FastLinkModel` appends the delay period.
    `base` is a delay's constant part. With `has_tail`, a draw in the quantile of the longest delays goes to the model
    instead of the table.
    """
    quantile_shift = 64 - QUANTILE_BITS  # the top bits of a 64-bit draw select its quantile
    return np.array([law, base, jitter, has_tail, quantile_shift], dtype=np.int64)


def _link_rates(model: NetworkModel, nodes: int) -> IntArray:
    """Return the bits per second of every link, indexed by sender * nodes + receiver."""
    if type(model) is Lan:
        return np.full(nodes * nodes, model.bits_per_s, dtype=np.int64)
    if type(model) is Regions:
        upload = np.array(model.table.upload, dtype=np.int64)[model.places]
        download = np.array(model.table.download, dtype=np.int64)[model.places]
        return np.minimum(upload[:, None], download[None, :]).reshape(-1)
    rates = [model.bandwidth(sender, receiver) for sender in range(nodes) for receiver in range(nodes)]
    return np.array(rates, dtype=np.int64)


__all__ = ["FastLinkModel"]
