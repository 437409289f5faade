"""Rendering of the panels of `raclette sim --watch`, which `screen` calls for each frame. Never changes a run.

The `World` holds the simulated nodes. The `RunRecord` is the history so far: `heads` and `finals` list changes of the
nodes' heads and final blocks, `orders` the transactions, and `liars` the Byzantine nodes. A block is identified by its
index in `record.blocks`. The block tree has a column per height, and its rows are called *lanes*.
"""

from collections import Counter
from collections.abc import Sequence
from re import sub
from typing import Any

from rich.text import Text

from raclette.node.node import Node
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim import measures
from raclette.sim.host import Host
from raclette.sim.record import NEVER, RunRecord
from raclette.sim.world import World

# Lanes of the tree that are drawn; deeper forks at one moment are counted instead.
LANES_MAX = 6
_COLUMN_WIDTH = 6
_FINAL_STYLE, _MAIN_STYLE, _STALE_STYLE, _BYZANTINE_STYLE = "bold green", "white", "red", "magenta"


def tree(record: RunRecord, width: int) -> Text:
    """Draw the newest heights that fit into `width`, with the branch of most honest heads on top."""
    heads = _heads(record)
    # The most common head wins; in a tie, the block that was recorded first.
    best = max(heads, key=lambda block: (heads[block], -block)) if heads else 0
    main = _branch(record, best)
    # Only the latest entries are searched for the highest final block.
    final = {block for _, node, block in record.finals[-4 * record.nodes :] if record.honest[node]}
    final_height = max((record.blocks[block].height for block in final), default=0)
    top = max(block.height for block in record.blocks)
    columns = max(2, (width - 2) // _COLUMN_WIDTH)
    lowest = max(0, top - columns + 1)
    text = Text("".join(f"{height:>{_COLUMN_WIDTH}}" for height in range(lowest, top + 1)) + "\n", style="dim")
    lanes = _lanes(record, main, lowest)
    for lane, blocks in enumerate(lanes[:LANES_MAX]):
        text.append(_draw_lane(record, blocks, lane == 0, lowest, top, final_height))
        text.append("\n")
    if len(lanes) > LANES_MAX:
        text.append(f"  and {len(lanes) - LANES_MAX} more branches\n", style=_STALE_STYLE)
    counts = Counter(record.blocks[block].height for block in heads.elements())
    text.append(
        "".join(f"{counts[h]:>{_COLUMN_WIDTH}}" if counts[h] else " " * _COLUMN_WIDTH for h in range(lowest, top + 1))
    )
    text.append("\nnodes whose head is here", style="dim")
    return text


def _heads(record: RunRecord) -> Counter[int]:
    """Count the honest nodes whose head is each block."""
    newest = {change.node: change.block for change in record.heads if record.honest[change.node]}
    return Counter(newest.values())


def _branch(record: RunRecord, block: int) -> set[int]:
    """Return the block and all its ancestors."""
    branch = set()
    while block >= 0:
        branch.add(block)
        block = record.blocks[block].parent
    return branch


def _lanes(record: RunRecord, main: set[int], lowest: int) -> list[dict[int, int]]:
    """Return the lanes, each a mapping from height to block. The first lane is the main branch.

    Any other block continues its parent's side lane if it can. Otherwise it takes the first side lane that is free at
    its height and on both sides, or a new one.
    """
    lanes: list[dict[int, int]] = [{record.blocks[b].height: b for b in main if record.blocks[b].height >= lowest}]
    for number, block in enumerate(record.blocks):
        if number in main or block.height < lowest:
            continue
        parent_lanes = (
            lane for lane in lanes[1:] if lane.get(block.height - 1) == block.parent and block.height not in lane
        )
        free_lanes = (
            lane for lane in lanes[1:] if not any(block.height - 1 <= height <= block.height + 1 for height in lane)
        )
        lane = next(parent_lanes, None) or next(free_lanes, None)
        if lane is None:
            lane = {}
            lanes.append(lane)
        lane[block.height] = number
    return lanes


def _draw_lane(
    record: RunRecord, blocks: dict[int, int], is_main: bool, lowest: int, top: int, final_height: int
) -> Text:
    text = Text()
    for height in range(lowest, top + 1):
        number = blocks.get(height)
        if number is None:
            text.append(" " * _COLUMN_WIDTH)
            continue
        block = record.blocks[number]
        style = _FINAL_STYLE if is_main and height <= final_height else _MAIN_STYLE if is_main else _STALE_STYLE
        if str(block.miner) in record.liars:
            style = _BYZANTINE_STYLE
        continues = blocks.get(height - 1) == block.parent
        text.append("─────" if continues else "     " if is_main else "  └──", style="dim")
        text.append("■" if is_main else "□", style=style)
    return text


def nodes(world: World, record: RunRecord) -> list[tuple[str, ...]]:
    """Return a row per node: number, state, head, final height and engine status."""
    return [_node_row(world, host, record.liars.get(str(host.index), "")) for host in world.hosts]


def _node_row(world: World, host: Host, byzantine_kind: str) -> tuple[str, ...]:
    paused = host.ready_at > world.kernel.now + MILLISECOND
    state = "down" if not host.alive else byzantine_kind if byzantine_kind else "paused" if paused else "up"
    if not isinstance(host.node, Node):
        return (str(host.index), state, "", "", "")
    view = host.node.view
    return (
        str(host.index),
        state,
        str(view.head.number),
        str(view.finalized.number),
        _format_status(host.node.engine.status()),
    )


def _format_status(status: dict[str, Any]) -> str:
    """Format the first integer of an engine's status, such as its view or difficulty."""
    name, value = next(((key, value) for key, value in status.items() if type(value) is int), ("", 0))
    return f"{name} {value:,}" if value < 1_000_000 else f"{name} {value / 1_000_000:,.1f}M"


def traffic(record: RunRecord, width: int, kinds_max: int) -> Text:
    """Draw a bar chart of the messages so far by kind, most frequent first."""
    sent = {kind: sum(by_node) for kind, by_node in record.sent.items()}
    shown = sorted(sent, key=lambda kind: (-sent[kind], kind))[:kinds_max]
    if not shown:
        return Text()
    name_width, top_count = max(map(len, shown)), sent[shown[0]]
    count_width = len(f"{top_count:,}")
    bar_width = max(0, width - name_width - count_width - 2)
    text = Text(no_wrap=True)
    for kind in shown:
        text.append(f"{kind:<{name_width}} {sent[kind]:>{count_width},} ")
        text.append("█" * round(bar_width * sent[kind] / max(1, top_count)) + "\n", style="cyan")
    return text


def status_line(record: RunRecord, now: int, events: int) -> Text:
    """Return a line with time, forks and finality."""
    executed = sum(1 for transaction in record.orders if transaction.executed != NEVER)
    height = max((record.blocks[change.block].height for change in record.heads[-record.nodes :]), default=0)
    stale_blocks = len(record.blocks) - 1 - height  # the 1 is the genesis block
    median_finality_ns = measures.finalities(record).percentile(50)
    parts = [f"{now / SECOND:,.2f} s", f"{events:,} events", f"height {height:,}"]
    if stale_blocks > 0:
        parts.append(f"{stale_blocks:,} blocks beside it")
    if median_finality_ns is not None:
        parts.append(f"final after {median_finality_ns / MILLISECOND:,.0f} ms")
    if executed:
        parts.append(f"{executed:,} executed")
    return Text("   ".join(parts), style="bold")


def news(record: RunRecord, now: int, before: int) -> Sequence[str]:
    """Return the events after `before` (ns): faults that began or ended, and reorganisations."""
    lines = [(f.start, f"{f.what} {_shorten(f.detail)}") for f in record.faults if before < f.start <= now]
    lines += [(f.end, f"{f.what} is over") for f in record.faults if before < f.end <= now]
    for change in reversed(record.heads):
        if change.time <= before:
            break
        if change.removed:
            height = record.blocks[change.block].height
            lines.append((change.time, f"node {change.node} gave up {change.removed} block(s) for height {height}"))
    return [f"{time / SECOND:.2f} s  {line}" for time, line in sorted(lines)]


def _shorten(detail: str) -> str:
    """Shorten a fault's description by dropping its unset parameters, and separate its groups with "|"."""
    text = sub(r"\w+=(False|None|0|\(\))(?= |$)", "", detail).replace("), (", " | ")
    return sub(r"[(),]", "", text.replace("=", " ")).strip()
