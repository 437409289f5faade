"""Figures of the block tree, chain growth, latency and finality.

They are drawn from a run's `RunRecord`, whose times are in ns. A block is referred to by its index in `record.blocks`
(0 is genesis), and is `born` when it is proposed. `record.orders` are the clients' transactions, a *liar* is a
Byzantine node, and a wait is *censored* if it had not ended when the run did.
"""

from collections.abc import Iterator, Sequence

from raclette.lab.figures import Axis, Figure, Graph, Layer, Line, Points, Spans
from raclette.lab.report.fault_texts import fault_label
from raclette.lab.report.statistics import quantile
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim import measures
from raclette.sim.censored_waits import Waits
from raclette.sim.record import NEVER, RunRecord

# More blocks are unreadable in one picture.
TREE_BLOCKS_MAX = 120
# With more transactions than this, the run is cut into this many time slots, and only the slowest of each is drawn.
DOTS_MAX = 600
# A figure of waits is omitted if the shortest and the longest differ by at most this fraction of the longest.
_ALIKE = 0.3


def block_tree(record: RunRecord) -> Figure | None:
    """Draw the main chain in the first row and stale blocks below it; return None without stale blocks."""
    stale_count = len(record.stale())
    if not stale_count:
        return None
    chosen = _most_forked_window(record)
    lanes = _assign_lanes(record, chosen)
    index = {block: i for i, block in enumerate(chosen)}
    edges = [(index[record.blocks[b].parent], index[b]) for b in chosen if record.blocks[b].parent in index]
    groups, notes = [], []
    for number in chosen:
        block = record.blocks[number]
        state = "on the chain" if block.canonical else "lost"
        is_by_liar = str(block.miner) in record.liars and number != 0  # nobody mined genesis
        groups.append(f"{state}, by a liar" if is_by_liar else state)
        notes.append(f"block {block.height} by node {block.miner}, {block.transactions} transactions")
    made = len(record.blocks) - 1
    caption = f"Each square is a block. The first row is the main chain; {stale_count:,} of {made:,} blocks are stale."
    if len(chosen) < len(record.blocks):
        caption += f" Shown are the {len(chosen)} blocks with the most forks."
    graph = Graph(
        "blocks", [record.blocks[b].height for b in chosen], [-lanes[b] for b in chosen], edges, groups, notes
    )
    x_axis = Axis("height", limits=(min(graph.x) - 0.6, max(graph.x) + 0.6), whole=True)
    y_axis = Axis("", limits=(-max(lanes.values()) - 0.6, 0.6), ticks=False)
    return Figure("block-tree", "Main chain and stale blocks", x_axis, y_axis, [graph], caption, wide=True)


def _most_forked_window(record: RunRecord) -> list[int]:
    """Return the `TREE_BLOCKS_MAX` consecutive blocks with the most forks."""
    order = sorted(range(len(record.blocks)), key=lambda b: (record.blocks[b].born, b))
    if len(order) <= TREE_BLOCKS_MAX:
        return order
    is_stale = [not record.blocks[b].canonical for b in order]
    stale_in_window = sum(is_stale[:TREE_BLOCKS_MAX])
    best, start = stale_in_window, 0
    for first in range(1, len(order) - TREE_BLOCKS_MAX + 1):
        stale_in_window += is_stale[first + TREE_BLOCKS_MAX - 1] - is_stale[first - 1]
        if stale_in_window > best:
            best, start = stale_in_window, first
    return order[start : start + TREE_BLOCKS_MAX]


def _assign_lanes(record: RunRecord, chosen: Sequence[int]) -> dict[int, int]:
    """Assign rows: 0 for the main chain; a stale block continues its parent's row or takes the first free one."""
    lanes: dict[int, int] = {}
    # By row: the height of its last block. A new branch reuses a row only after a gap of at least one height.
    busy_until: dict[int, int] = {}
    # Blocks that already have a stale child. Further children need another row.
    continued: set[int] = set()
    for number in sorted(chosen, key=lambda b: (record.blocks[b].height, record.blocks[b].born, b)):
        block = record.blocks[number]
        if block.canonical:
            lanes[number] = 0
            continue
        lane = lanes.get(block.parent, 0)
        if lane == 0 or block.parent in continued:
            lane = next(i for i in range(1, len(chosen) + 2) if busy_until.get(i, -1) < block.height - 1)
        continued.add(block.parent)
        lanes[number] = lane
        busy_until[lane] = block.height
    return lanes


def _fault_spans(record: RunRecord) -> Iterator[Spans]:
    """Yield the faults as shaded spans, in seconds."""
    if record.faults:
        starts = [fault.start / SECOND for fault in record.faults]
        ends = [(record.end if fault.end == NEVER else fault.end) / SECOND for fault in record.faults]
        yield Spans("troubles", starts, ends, [fault_label(fault.what, fault.detail) for fault in record.faults])


def growth_figure(record: RunRecord) -> Figure | None:
    """Draw honest heads, finality and faults over time; return None without blocks."""
    if len(record.blocks) < 2:
        return None
    # Samples of (time, lowest honest head, highest honest head, highest final height).
    curve = record.heights()
    times = [time / SECOND for time, *_ in curve]
    lowest, highest = [low for _, low, _, _ in curve], [high for _, _, high, _ in curve]
    layers: list[Layer] = [*_fault_spans(record), Line("the node that was ahead", times, highest, steps=True)]
    if lowest != highest:
        layers.append(Line("the node that was behind", times, lowest, steps=True, dashed=True))
    caption = "The newest block of the honest nodes."
    if any(0 < final < high for _, _, high, final in curve):
        layers.append(Line("final", times, [final for *_, final in curve], steps=True))
    caption += " A gap between the lines means that a node lagged."
    title = "How the chain grew"
    return Figure("growth", title, Axis("time (s)"), height_axis(layers), layers, caption, wide=True)


def height_axis(layers: Sequence[Layer]) -> Axis:
    """Return a height axis that starts at 0."""
    top = max((max(layer.y, default=0) for layer in layers if isinstance(layer, Line)), default=0)
    return Axis("blocks", limits=(0, max(1, top * 1.15)), whole=True)


def latency_scatter_figure(record: RunRecord) -> Figure | None:
    """Draw each transaction's latency by submission time; return None if all are similar."""
    samples = [(each.submitted, each.executed - each.submitted) for each in record.orders if each.executed != NEVER]
    if not samples or _are_alike(sorted(wait for _, wait in samples)):
        return None
    if len(samples) > DOTS_MAX:
        slowest: dict[int, tuple[int, int]] = {}
        for sent, wait in samples:
            slot = sent * DOTS_MAX // max(1, record.end)
            slowest[slot] = max(slowest.get(slot, (0, 0)), (wait, sent))
        samples = [(sent, wait) for wait, sent in slowest.values()]
    unit, unit_ns = ("s", SECOND) if max(wait for _, wait in samples) >= SECOND else ("ms", MILLISECOND)
    dots = Points("transactions", [sent / SECOND for sent, _ in samples], [wait / unit_ns for _, wait in samples])
    caption = "Each dot is a transaction: when it was sent, and how long it took until it was executed."
    unfinished = sum(each.executed == NEVER != each.submitted for each in record.orders)  # submitted, never executed
    caption += f" {unfinished:,} were never executed and have no dot." if unfinished else ""
    caption += " Shaded: faults." if record.faults else ""
    title = "How long transactions waited"
    layers: list[Layer] = [*_fault_spans(record), dots]
    return Figure("waits", title, Axis("sent at (s)"), Axis(f"waited ({unit})"), layers, caption, wide=True)


def wait_distributions_figure(records: Sequence[RunRecord]) -> Figure | None:
    """Draw the distributions of finality and latency, or return None if nothing ended or all waits were alike.

    A curve stays below 100 % if some of its waits are censored.
    """
    measured = {"blocks final": measures.finalities, "transactions executed": measures.latencies}
    by_name = {name: _joined([measure(record) for record in records]) for name, measure in measured.items()}
    by_name = {name: each for name, each in by_name.items() if each.ended}
    if all(_are_alike(each.ended) and not each.censored for each in by_name.values()):
        return None
    samples = {"blocks final": "times that a node made a block final", "transactions executed": "transactions executed"}
    layers, counts = [], []
    for name, each in by_name.items():
        # `percentile(p)` is the time by which more than p % have ended, so it is drawn at p + 1.
        points = [(time, percent) for percent in range(100) if (time := each.percentile(percent)) is not None]
        layers.append(Line(name, [t / MILLISECOND for t, _ in points], [p + 1 for _, p in points], steps=True))
        unfinished = f" ({len(each.censored):,} unfinished)" if each.censored else ""
        counts.append(f"{len(each.ended):,} {samples[name]}{unfinished}")
    caption = f"The share that is done after each time, without the warm-up: {' and '.join(counts)}."
    title = "Distribution of latency and finality"
    return Figure("waiting", title, Axis("time (ms)"), Axis("share (%)", limits=(0, 101)), layers, caption)


def _joined(parts: Sequence[Waits]) -> Waits:
    return Waits(
        sorted(time for part in parts for time in part.ended), sorted(time for part in parts for time in part.censored)
    )


def _are_alike(ordered: Sequence[int]) -> bool:
    return not ordered or ordered[-1] - ordered[0] <= _ALIKE * ordered[-1]


def cumulative(name: str, ordered: Sequence[int]) -> Line:
    """Return the cumulative distribution (% over ms) of sorted times in ns."""
    steps = range(0, 1001, 5)  # per mille
    return Line(name, [quantile(ordered, s) / MILLISECOND for s in steps], [s / 10 for s in steps], steps=True)
