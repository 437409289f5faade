"""Measurements of a recorded run: the same definitions for every protocol and fidelity.

Times are virtual nanoseconds. Each function returns None, or nothing, where the record has no measurement. The warm-up
(`RunRecord.warm_up`) is excluded. A wait that had not ended with the run is censored: it is known only to be longer.
"""

from collections import Counter

from raclette.primitives.units import SECOND
from raclette.sim.censored_waits import Waits
from raclette.sim.record import NEVER, UNKNOWN, BlockRecord, RunRecord


def decided_blocks(record: RunRecord) -> list[BlockRecord]:
    """Return the blocks made after the warm-up whose fate is known: those above the chain's tip are still undecided."""
    tip = max((block.height for block in record.blocks if block.canonical), default=0)
    return [block for block in record.blocks[1:] if block.born >= record.warm_up and block.height <= tip]


def chain_blocks(record: RunRecord) -> list[BlockRecord]:
    """Return the blocks of the chain that were made after the warm-up."""
    return [block for block in record.blocks[1:] if block.canonical and block.born >= record.warm_up]


def block_interval(record: RunRecord) -> float | None:
    """Return the mean time between the chain's blocks, from the first to the last."""
    born = [block.born for block in chain_blocks(record)]
    return (max(born) - min(born)) / (len(born) - 1) if len(born) > 1 else None


def latencies(record: RunRecord) -> Waits:
    """Return the times from submission to execution of the transactions submitted after the warm-up."""
    return Waits.of((order for order in record.orders if order.submitted >= record.warm_up), record.end)


def throughput(record: RunRecord) -> float | None:
    """Return transactions executed per second, until the last one; until the end of the run if some never were."""
    sent = [order for order in record.orders if order.submitted != NEVER]
    if not sent:
        return None
    start = max(record.warm_up, min(order.submitted for order in sent))
    times = [order.executed for order in sent if order.executed != NEVER]
    end = max(times) if len(times) == len(sent) else max([record.end, *times])
    return sum(time >= start for time in times) * SECOND / (end - start) if end > start else None


def finalities(record: RunRecord) -> Waits:
    """Return the times from proposal to finality: one for each block and each observing node."""
    ended: list[int] = []
    reached = dict.fromkeys(_observers(record), 0)
    for time, node, block in record.finalisations():
        if node in reached:
            reached[node] = max(reached[node], block.height)
            if _is_timed(block, record):
                ended.append(time - block.born)
    wanted = [block for block in record.blocks[1:] if (block.canonical or block.final) and _is_timed(block, record)]
    heights = Counter(reached.values())
    waiting = [
        record.end - block.born
        for block in (wanted if ended else ())
        for height, nodes in heights.items()
        if height < block.height
        for _ in range(nodes)
    ]
    return Waits(sorted(ended), sorted(waiting))


def propagation(record: RunRecord, percent: int) -> float | None:
    """Return the mean time until more than `percent` of the observing nodes had a block of the chain.

    Blocks with a rival at their height are left out: a node that follows the rival adopts them only with their
    successor, which measures the block interval. So are blocks of Byzantine nodes, which may be withheld. The result is
    None if a block never reached that many nodes.
    """
    observers, made = _observers(record), Counter(block.height for block in record.blocks)
    place, times = min(len(observers) - 1, len(observers) * percent // 100), []
    for block, reached in zip(record.blocks[1:], record.reached[1:], strict=True):
        is_honest = block.miner == UNKNOWN or record.honest[block.miner]
        if observers and block.canonical and is_honest and made[block.height] == 1 and _is_timed(block, record):
            arrivals = sorted(reached[node] for node in observers if reached[node] != NEVER)
            if place >= len(arrivals):
                return None
            times.append(arrivals[place] - block.born)
    return sum(times) / len(times) if times else None


def _observers(record: RunRecord) -> list[int]:
    """Return the honest nodes that run at the end."""
    return [node for node, is_honest in enumerate(record.honest) if is_honest and node not in record.down]


def _is_timed(block: BlockRecord, record: RunRecord) -> bool:
    return block.timed and block.born >= record.warm_up
