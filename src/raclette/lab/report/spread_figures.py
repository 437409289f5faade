"""Figures of block propagation, over time and by region.

A block's *delays* are the sorted times (ns) from its creation until each honest node had it. Blocks are indexes into
`record.blocks`, where 0 is genesis. *Liars* are Byzantine nodes. `quantile` takes per mille, so 500 is the median.
"""

from collections.abc import Sequence

from raclette.lab.figures import Axis, Bars, Figure, Layer, Line
from raclette.lab.report.statistics import quantile
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.record import RunRecord

SHOW_SECONDS_FROM_NS = 3 * SECOND
# Points of a propagation curve, in per mille of the nodes.
_PERMILLE_STEPS = range(0, 1001, 10)


def propagation_figure(records: Sequence[RunRecord]) -> Figure | None:
    """Draw the share of nodes that have a block by its age; return None if no block reached a second node."""
    per_block = [delays for record in records for delays in _complete_delays(record)]
    if not per_block:
        return None
    shares = [step / 10 for step in _PERMILLE_STEPS]
    # For each share of the nodes: the sorted times that the blocks took to reach it.
    columns = [sorted(quantile(delays, step) for delays in per_block) for step in _PERMILLE_STEPS]
    longest_delay = columns[-1][-1]
    unit, unit_ns = ("s", SECOND) if longest_delay >= SHOW_SECONDS_FROM_NS else ("ms", MILLISECOND)
    means = [sum(column) / len(column) / unit_ns for column in columns]
    low, high = ([quantile(column, permille) / unit_ns for column in columns] for permille in (100, 900))
    layers: list[Layer] = [  # the same `series` gives them one colour
        Line("an average block", means, shares, steps=True, series=0),
        Line("10th percentile", low, shares, dotted=True, series=0),
        Line("90th percentile", high, shares, dashed=True, series=0),
    ]
    caption = f"Share of honest nodes that have a block, by the time since its creation ({len(per_block)} blocks)."
    return Figure(
        "propagation",
        "How blocks spread",
        Axis(f"time ({unit})"),
        Axis("nodes that have it (%)", limits=(0, 101)),
        layers,
        caption,
    )


def _ms(nanoseconds: float) -> float:
    return nanoseconds / MILLISECOND


def _complete_delays(record: RunRecord) -> list[list[int]]:
    """Return the delays of honest blocks that reached all honest nodes; liars may withhold theirs."""
    # Without `by_node` the record does not say which node had which delay, so the delays cover all nodes.
    honest_count = sum(record.honest) if record.by_node else record.nodes
    per_block = [record.delays(block) for block in _honest_blocks(record)]
    return [delays for delays in per_block if len(delays) == honest_count > 1]


def _honest_blocks(record: RunRecord) -> list[int]:
    """Return the indexes of the blocks that no liar made, without genesis."""
    return [n for n, block in enumerate(record.blocks) if n and str(block.miner) not in record.liars]


def _by_region(records: Sequence[RunRecord]) -> dict[str, list[list[int]]]:
    """Return each region's sorted delays, one list per block."""
    by_region: dict[str, list[list[int]]] = {}
    for record in records:
        for block in _honest_blocks(record):
            for region, delays in record.delays_by_region(block).items():
                if delays:
                    by_region.setdefault(region, []).append(delays)
    return by_region


def delay_by_region_figure(records: Sequence[RunRecord]) -> Figure | None:
    """Draw each region's median block delay; return None with fewer than two regions."""
    regions = _by_region(records)
    if len(regions) < 2:
        return None
    medians = {name: _ms(sum(quantile(d, 500) for d in blocks) / len(blocks)) for name, blocks in regions.items()}
    order = sorted(medians, key=lambda name: medians[name])
    sizes = {name: sum(record.regions.count(name) for record in records) // len(records) for name in order}
    labels = [f"{_title(name)} ({sizes[name]:,})" for name in order]
    bars = Bars("median time", labels, [medians[name] for name in order])
    caption = "Half of the nodes of a region have a new block after this time. In brackets: how many nodes there are."
    title, y = "Where blocks arrive first", Axis("median time", unit="ms")
    return Figure("region-map", title, Axis("region"), y, [bars], caption, wide=True)


def _title(region: str) -> str:
    return region.replace("-", " ").title()
