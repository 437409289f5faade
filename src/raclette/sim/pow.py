"""Proof-of-work network simulation in one call: the block tree and each block's arrival times.

    run = run_pow(nodes=1_000, interval_ms=12_420, blocks=200, seed=1)
    run.stale_percent, run.quantile_ms(50), run.region_medians_ms()

Two settings say how a run is computed:

- `fidelity`: "engine" runs the real `nakamoto` state machine at every node. "model" replaces them by one compiled loop
  (`fast.model`) without timestamps, difficulty changes or finality. Where these do not matter, both give equal results.
- `kernel`: the network's implementation, "reference" (Python) or "fast" (compiled, with numpy). The model needs "fast".

A *wiring* (`RelayNetwork`) describes the graph and its delays. Defaults follow SimBlock (Aoki et al. 2019).
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from hashlib import blake2b
from typing import Any

from raclette.primitives.errors import ConfigError
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.fast import choose_kernel, why_not
from raclette.sim.hash_rates import packed_search
from raclette.sim.miners import difficulty_for, draw_power, make_miners
from raclette.sim.models import Regions, assign_regions, internet_2019
from raclette.sim.relay import Relayed, search_work
from raclette.sim.relay_network import NODE_MASK, RelayNetwork, regional, uniform
from raclette.sim.topology import make_topology

# Full blocks of 2019 (SimBlock).
BLOCK_BYTES = 535_000


@dataclass(frozen=True)
class PowRun:
    """A finished run. Blocks are numbered in order of their making; block 0 is genesis. Times in ns.

    - By block: `parents`, `miners` (node numbers) and `sealed_at` (when it was mined). Genesis has 0 in each.
    - By node: `heads` (its block at the end), `places` (its index into the names in `regions`), and `arrivals(i)` (when
      it had block i; -1: never).
    - `events` counts all events, including the `skipped` announcements, which were redundant and so never queued.
      `lost` counts messages sent and not received. `digest` is a hash of the events, by which runs are compared.
    """

    kernel: str
    fidelity: str
    seed: int
    parents: list[int]
    miners: list[int]
    sealed_at: list[int]
    heads: list[int]
    places: Sequence[int]
    regions: tuple[str, ...]
    events: int
    skipped: int
    lost: int
    digest: str
    arrivals: Callable[[int], Sequence[int]]

    @property
    def blocks(self) -> int:
        """The number of blocks mined."""
        return len(self.parents) - 1

    @cached_property
    def heights(self) -> list[int]:
        """The height of each block."""
        heights = [0]
        for parent in self.parents[1:]:
            heights.append(heights[parent] + 1)
        return heights

    @property
    def head(self) -> int:
        """The block that most nodes follow at the end. In a tie, the lowest node number decides."""
        return Counter(self.heads).most_common(1)[0][0]

    @cached_property
    def main_chain(self) -> list[int]:
        """The branch of `head`, from genesis."""
        chain = [self.head]
        while chain[-1]:
            chain.append(self.parents[chain[-1]])
        return chain[::-1]

    @property
    def stale(self) -> list[int]:
        """Blocks that are not on the main chain."""
        main = set(self.main_chain)
        return [block for block in range(1, self.blocks + 1) if block not in main]

    @property
    def stale_percent(self) -> float:
        """The percentage of stale blocks."""
        return 100 * len(self.stale) / self.blocks if self.blocks else 0.0

    def delays(self, block: int) -> list[int]:
        """Return the sorted delays (ns) until each node had the block; the miner's is 0."""
        start = self.sealed_at[block]
        return sorted(time - start for time in self.arrivals(block) if time >= 0)

    def quantile_ms(self, percent: int) -> float:
        """Return the mean time (ms) until `percent` of the nodes had a block, over blocks that reached all nodes."""
        return self.quantiles_ms(percent)[0]

    def quantiles_ms(self, *percents: int) -> list[float]:
        """Return several `quantile_ms` values in one pass."""
        sums, count = [0] * len(percents), 0
        for block in range(1, self.blocks + 1):
            delays = self.delays(block)
            if len(delays) == len(self.heads):  # the block reached every node
                count += 1
                for index, percent in enumerate(percents):
                    sums[index] += delays[(len(delays) - 1) * percent // 100]
        return [total / max(1, count) / MILLISECOND for total in sums]

    def region_medians_ms(self) -> dict[str, float]:
        """Return each region's median block delay (ms) over all its nodes and all blocks."""
        by_region: list[list[int]] = [[] for _ in self.regions]
        for block in range(1, self.blocks + 1):
            start = self.sealed_at[block]
            for time, region in zip(self.arrivals(block), self.places, strict=True):
                if time >= 0:
                    by_region[region].append(time - start)
        medians = {}
        for name, delays in zip(self.regions, by_region, strict=True):
            if delays:
                delays.sort()
                medians[name] = delays[(len(delays) - 1) // 2] / MILLISECOND
        return medians


def make_wiring(
    nodes: int,
    *,
    seed: int = 1,
    block_bytes: int = BLOCK_BYTES,
    topology: str = "bitcoin",
    degree: int = 8,
    delay_ms: float | None = None,
    bits_per_s: int = 0,
    **changes: Any,
) -> RelayNetwork:
    """Build a `RelayNetwork`; `changes` set its fields. Raises ConfigError.

    - By default, nodes are spread over SimBlock's six world regions, with the latencies and bandwidths of 2019. A node
      sends a block only when its previous one has arrived (with `stop_and_wait=False`, when that has left).
    - With `delay_ms`, all links have that latency. Only then does `bits_per_s` apply, as bandwidth (0: unlimited).
    - A node announces a block and sends it on request; with `relay="pushed"` it sends it unasked.
    - `topology` is "bitcoin", "regular" (`degree` neighbours each), "full" or a file.
    """
    if not 1 <= nodes <= NODE_MASK:
        raise ConfigError(f"nodes: {nodes:,}; accepted are 1 to {NODE_MASK:,}")
    table = internet_2019()
    graph = make_topology(topology, nodes, seed, degree, table.degree_per_1000)
    if block_bytes < 0 or bits_per_s < 0:
        raise ConfigError(f"block_bytes: {block_bytes}, bits_per_s: {bits_per_s}: neither may be negative")
    if delay_ms is None:
        return regional(graph, Regions(assign_regions(nodes, table.share, seed), table), block_bytes, seed, **changes)
    transmit = block_bytes * 8 * SECOND // bits_per_s if bits_per_s else 0
    return uniform(graph, round(delay_ms * MILLISECOND), seed, transmit=transmit, **changes)


def run_pow(
    *,
    nodes: int = 1_000,
    interval_ms: int = 600_000,
    blocks: int = 100,
    seed: int = 1,
    power: Sequence[int] | None = None,
    fidelity: str = "auto",
    kernel: str = "auto",
    parameters: Mapping[str, Any] | None = None,
    wiring: RelayNetwork | None = None,
    **network: Any,
) -> PowRun:
    """Mine `blocks` blocks, one every `interval_ms` in the mean, and let them spread.

    `power` is each node's hash rate (by default SimBlock's normal distribution). `fidelity` is "model", "engine" or
    "auto" (the model where it works and no engine `parameters` are given). `nodes`, `seed` and `network` go to
    `make_wiring`, and are ignored if a `wiring` is given. Raises ConfigError.
    """
    if fidelity not in ("auto", "model", "engine"):
        raise ConfigError(f"fidelity: {fidelity!r} is unknown; accepted are auto, model, engine")
    if blocks < 1:
        raise ConfigError(f"blocks: {blocks}; at least 1 is accepted")
    if wiring is None:
        wiring = make_wiring(nodes, seed=seed, **network)
    chosen = choose_kernel(kernel)  # resolves "auto" to "fast" or "reference"
    if fidelity == "model" and (chosen != "fast" or parameters):
        why = f"; {reason}" if (reason := why_not()) else ""  # why the fast kernel is unavailable
        raise ConfigError(
            f"fidelity: 'model' runs on the fast kernel only, and takes no engine parameters{why}; set fidelity to "
            "'engine' or 'auto'"
        )
    rates = draw_power(wiring.nodes, wiring.seed) if power is None else power
    if fidelity == "engine" or parameters or chosen != "fast":
        relay = make_miners(wiring, rates, interval_ms, kernel=chosen, parameters=parameters)
        relay.run(blocks)
        return engine_run(relay, wiring)
    return run_model(wiring, rates, interval_ms, blocks)


def engine_run(relay: Relayed, wiring: RelayNetwork) -> PowRun:
    """Return the result of a finished simulation of engines, whose `register` has all blocks; `wires` is its kernel."""
    register, slots = relay.register, relay.register.slots  # `slots` has each block's number by its hash
    blocks = register.blocks
    return PowRun(
        kernel=relay.wires.name,
        fidelity="engine",
        seed=wiring.seed,
        parents=[0, *(slots[block.parent_hash] for block in blocks[1:])],
        miners=relay.miners,
        sealed_at=relay.sealed_at,
        heads=[slots[head.hash] for head in relay.heads()],
        arrivals=relay.wires.arrivals,
        events=relay.events,
        skipped=relay.wires.skipped,
        lost=relay.wires.lost,
        digest=relay.digest(),
        **_region_fields(wiring),
    )


def run_model(
    wiring: RelayNetwork,
    power: Sequence[int],
    interval_ms: int,
    blocks: int,
    heard: Callable[[int], object] | None = None,
) -> PowRun:
    """Run the compiled model. `heard` periodically gets the number of block arrivals so far. Raises ConfigError."""
    from raclette.sim.fast import model

    if len(power) != wiring.nodes:
        raise ConfigError(f"power: {len(power)} hash rates for {wiring.nodes} nodes; give one for each node")
    # Convert the difficulty to a hash target. `work` is the mean time (ns) to meet it at one hash per second, and
    # `packed_search` divides that by a miner's rate.
    work = search_work((1 << 256) // difficulty_for(power, interval_ms) - 1)
    mined = model.Model(wiring, [packed_search(work, rate) for rate in power], blocks)
    mined.run(heard)
    # The first part covers the network's messages, and the second the timers and mined blocks.
    digest = blake2b((mined.rows.digest() + mined.trace_digest()).encode(), digest_size=32).hexdigest()
    return PowRun(
        kernel="fast",
        fidelity="model",
        seed=wiring.seed,
        parents=mined.column(model.PARENT),
        miners=mined.column(model.MINER),
        sealed_at=mined.column(model.TIME),
        heads=mined.heads(),
        arrivals=mined.arrivals,
        events=mined.events,
        skipped=mined.skipped,
        lost=mined.lost,
        digest=digest,
        **_region_fields(wiring),
    )


def _region_fields(wiring: RelayNetwork) -> dict[str, Any]:
    """Return the fields `places` and `regions` of a `PowRun`. Any six regions get the names of those of 2019."""
    names = internet_2019().names  # `wiring.delays` has a row for each region
    regions = names if len(wiring.delays) == len(names) else tuple(f"place {i}" for i in range(len(wiring.delays)))
    return {"places": wiring.places, "regions": regions}
