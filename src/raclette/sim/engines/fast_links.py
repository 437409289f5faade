"""Compiled form of `links.LinkModel`: handles a whole broadcast in one loop, with identical results.

This module packs the network model and the fault plan into `compiled.LinkArrays`, which documents each array, and
drives `compiled.launch`. A *frame* is one message to one receiver; its *fate* is its arrival time (ns) or its loss. A
node's *calendar* holds the spans of time in which its download bandwidth is booked, as *edges*: each span's begin and
end. A *law* says how delays are drawn.
"""

from typing import Any

import numpy as np
import numpy.typing as npt

from raclette.sim.engines import compiled
from raclette.sim.engines.fault_plan import LATE_NS, FaultPlan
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

    `fates` has a column for each receiver, and three rows: the arrival, a duplicate's arrival, and the frame's number.
    """

    def __init__(self, model: NetworkModel, nodes: int, seed: int, plan: FaultPlan) -> None:
        self.model = model
        self.nodes = nodes
        self.fates = np.zeros((3, nodes), dtype=np.int64)
        state = np.zeros((nodes * nodes, 4), dtype=np.int64)  # a row for each link; `compiled` names the columns
        state[:, compiled.RATE] = _link_rates(model, nodes)
        keys = np.zeros(nodes * nodes, dtype=np.uint64)
        compiled.link_keys(np.uint64(network_key(seed)), nodes, keys)  # fills in each link's random key
        delay_parameters, quantiles, node_regions = _delay_arrays(model, nodes)
        # `plan.shut` lists the periods in which links are blocked. Each gets a matrix of senders and receivers.
        matrix_size = nodes if plan.shut else 1
        is_blocked = np.zeros((len(plan.shut), matrix_size, matrix_size), dtype=np.bool_)
        for index, blocked in enumerate(plan.shut):
            for sender, receiver in blocked.pairs:
                is_blocked[index, sender, receiver] = True
        self._arrays = compiled.LinkArrays(
            state=state,
            keys=keys,
            free=np.zeros(nodes, dtype=np.int64),  # when each node's uplink is next idle
            figures=np.append(delay_parameters, delay_period(model)),
            quantiles=quantiles,
            places=node_regions,
            # Rows of (begin, end, and the chances per million of loss, duplication and reordering).
            noise=np.array(plan.noise, dtype=np.int64).reshape(-1, 5),
            spans=np.array([(blocked.begin, blocked.end) for blocked in plan.shut], dtype=np.int64).reshape(-1, 2),
            pairs=is_blocked,
            down=np.array([(d.node, d.begin, d.end) for d in plan.down], dtype=np.int64).reshape(-1, 3),
            fates=self.fates,
            # Rows of (upload rate, download rate, calendar edges in use).
            ports=np.array([(*port_rates(model, node), 0) for node in range(nodes)], dtype=np.int64),
            edges=np.zeros((nodes, INITIAL_EDGES), dtype=np.int64),
        )

    def launch(self, now: int, sender: int, receivers: IntArray, size: int) -> tuple[int, ...]:
        """Send `size` bytes to each receiver (int64 numbers) in order, and fill `fates`.

        Returns (receivers, arrivals, lost to noise, to blocked links, to crashes, last arrival time, duplicates).
        """
        position = delay_ns = 0  # a delay of 0 tells the loop that none is supplied
        # The compiled loop stops when it needs a larger calendar or a delay from the model, and is then resumed.
        while True:
            summary = compiled.launch(self._arrays, now, sender, position, delay_ns, size * BITS_TO_NS, receivers)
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
            uniform = int(compiled.delay_draw(self._arrays, link, int(self._arrays.free[sender])))
            delay_ns = max(1, self.model.delay(sender, receiver, uniform))

    def clear_uplink(self, node: int) -> None:
        """Drop the unsent frames of a restarting node."""
        self._arrays.free[node] = 0


def _delay_arrays(model: NetworkModel, nodes: int) -> tuple[IntArray, IntArray, IntArray]:
    """Return the law's parameters, the delays' quantiles for each pair of regions, and each node's region.

    Only `Lan`, and `Regions` with random delays, are compiled. Any other model is called in Python for each delay.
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
    `base` is a delay's constant part. With `has_tail`, the model computes the delays of the tail's quantile exactly.
    """
    return np.array([law, base, jitter, has_tail, LATE_NS, 64 - QUANTILE_BITS], dtype=np.int64)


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
