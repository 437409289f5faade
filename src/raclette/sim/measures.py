"""Measurements of a recorded run: one definition of each, for every protocol, fidelity and command.

The input is a `RunRecord` (`record.py`), which refers to blocks by their index in `record.blocks`; 0 is genesis. *The
chain* is the canonical branch at the end of the run, and a block is `born` when it is proposed. An *order* is a
client's transaction. The *observing* nodes are the honest ones that run at the end.

Times are virtual nanoseconds. A function returns None or an empty result where the record has no measurement. Rates and
latencies exclude the time before `RunRecord.warm_up`; `standstills`, `confirmations` and `reverted_blocks` include it.
Throughput and traffic are measured in a *window* from the warm-up until `RunRecord.rates_until`, if that is set.
A wait that had not ended with the run is censored: it is known only to be longer.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from raclette.primitives.units import SECOND
from raclette.sim.censored_waits import Waits
from raclette.sim.record import NEVER, UNKNOWN, BlockRecord, Finality, RunRecord, TransactionTimes


def decided_blocks(record: RunRecord) -> list[BlockRecord]:
    """Return the blocks made after the warm-up whose fate is known: those above the chain's tip are still undecided."""
    tip = max((block.height for block in record.blocks if block.canonical), default=0)
    return [block for block in record.blocks[1:] if block.born >= record.warm_up and block.height <= tip]


def stale_blocks(record: RunRecord) -> list[BlockRecord]:
    """Return those of `decided_blocks` that are not on the chain."""
    return [block for block in decided_blocks(record) if not block.canonical]


def chain_blocks(record: RunRecord) -> list[BlockRecord]:
    """Return the blocks of the chain that were made after the warm-up."""
    return [block for block in record.blocks[1:] if block.canonical and block.born >= record.warm_up]


def window_blocks(record: RunRecord) -> list[BlockRecord]:
    """Return those of `chain_blocks` that were made before `rates_until`, if the record has that."""
    return [block for block in chain_blocks(record) if _is_in_window(block.born, record)]


def block_interval(record: RunRecord) -> float | None:
    """Return the mean time between the chain's blocks, from the first to the last."""
    born = [block.born for block in chain_blocks(record)]
    return (max(born) - min(born)) / (len(born) - 1) if len(born) > 1 else None


def latencies(record: RunRecord, orders: Iterable[TransactionTimes] | None = None) -> Waits:
    """Return the times from submission to execution of the transactions submitted after the warm-up.

    Pass `orders`, such as the result of `confirmations`, to measure up to other end times.
    """
    orders = record.orders if orders is None else orders
    return Waits.of((order for order in orders if order.submitted >= record.warm_up), record.end)


def standstills(orders: Iterable[TransactionTimes], end: int) -> list[tuple[int, int]]:
    """Return each (begin, end) in which a transaction waited and none was executed; unfinished ones wait to `end`."""
    waits = sorted(
        (end if executed_at == NEVER else executed_at, submitted_at)
        for submitted_at, executed_at in orders
        if submitted_at != NEVER
    )
    # By time of execution: the earliest submission among the transactions executed then or later.
    begins: dict[int, int] = {}
    earliest = end
    for executed_at, submitted_at in reversed(waits):
        begins[executed_at] = earliest = min(earliest, submitted_at)
    # A standstill ends at an execution. It begins at that submission or at the previous execution, whichever is later.
    periods, previous_done = [], 0
    for executed_at, begin in sorted(begins.items()):
        periods.append((max(previous_done, begin), executed_at))
        previous_done = executed_at
    return periods


def longest_pause(orders: Iterable[TransactionTimes], end: int) -> int:
    """Return the length of the longest of the `standstills`, also in the warm-up; 0 without one."""
    return max((done - begin for begin, done in standstills(orders, end)), default=0)


def throughput(record: RunRecord) -> float | None:
    """Return transactions executed per second, until the last one; until the end of the run if some never were.

    A record with `rates_until` is measured up to that time.
    """
    sent = [order for order in record.orders if order.submitted != NEVER]
    if not sent:
        return None
    start = max(record.warm_up, min(order.submitted for order in sent))
    times = [order.executed for order in sent if order.executed != NEVER]
    end = max(times) if len(times) == len(sent) else max([record.end, *times])
    end = end if record.rates_until == NEVER else record.rates_until
    return sum(start <= time <= end for time in times) * SECOND / (end - start) if end > start else None


def traffic_per_block(record: RunRecord) -> list[float] | None:
    """Return the messages and bytes of `record.traffic` for each block of the chain made in the same period."""
    return _traffic_per(record, len(window_blocks(record)))


def traffic_per_transaction(record: RunRecord) -> list[float] | None:
    """Return the messages and bytes of `record.traffic` for each transaction submitted in the same period."""
    return _traffic_per(record, sum(_is_in_window(order.submitted, record) for order in record.orders))


def _traffic_per(record: RunRecord, count: int) -> list[float] | None:
    return [total / count for total in record.traffic] if count and record.traffic else None


def finalities(record: RunRecord) -> Waits:
    """Return the times from proposal to finality: one for each height and each observing node.

    A height that a node has not finalised gives a censored wait, from the proposal of the chain's block there. Above
    the chain's tip, it counts from the first honest proposal.
    """
    ended: list[int] = []
    final_heights = dict.fromkeys(_observing_nodes(record), 0)
    for time, node, block in record.finalisations():
        if node in final_heights:
            final_heights[node] = max(final_heights[node], block.height)
            if _is_timed(block, record):
                ended.append(time - block.born)
    # Choose one block for each height: the chain's if there is one, and otherwise the earliest.
    awaited_by_height: dict[int, BlockRecord] = {}
    for block in sorted(record.blocks[1:], key=lambda block: (not block.canonical, block.born)):
        if block.canonical or block.final or _is_honest(block, record):
            awaited_by_height.setdefault(block.height, block)
    # If no measured block became final at all, as in a protocol without finality, no wait counts as censored.
    nodes_by_height = Counter(final_heights.values())
    censored = [
        record.end - block.born
        for block in (awaited_by_height.values() if ended else ())
        for height, nodes in nodes_by_height.items()
        if height < block.height and _is_timed(block, record)
        for _ in range(nodes)
    ]
    return Waits(sorted(ended), sorted(censored))


def confirmations(record: RunRecord, depth: int) -> list[TransactionTimes]:
    """Return the orders with `executed` set to when their block was first confirmed at an honest node.

    A block is confirmed when the node finalises it or, unless `depth` is 0, has `depth` blocks on top of it.
    """
    confirmed = [final for final in record.finals if record.honest[final.node]] + list(_deep_blocks(record, depth))
    # Confirming a block confirms its ancestors. Each walk stops at genesis, an unknown parent or a block seen before.
    confirmed_at, visited = [NEVER] * len(record.orders), {0, UNKNOWN}
    for time, _, index in sorted(confirmed):
        while index not in visited:
            visited.add(index)
            for order in record.blocks[index].orders:
                confirmed_at[order] = time if confirmed_at[order] == NEVER else confirmed_at[order]
            index = record.blocks[index].parent
    return [TransactionTimes(order.submitted, end) for order, end in zip(record.orders, confirmed_at, strict=True)]


def reverted_blocks(record: RunRecord, depth: int) -> set[int]:
    """Return the blocks that an honest node had `depth` blocks deep, and then replaced. Each counts once."""
    blocks, last_deep, reverted = record.blocks, [0] * record.nodes, set[int]()
    for _, node, head, _ in record.heads if depth else ():  # every change of a node's head, in order of time
        if not record.honest[node]:
            continue
        # Compare the node's highest block that has been `depth` deep with its new branch. If they diverge, all blocks
        # down to the common ancestor are reverted.
        confirmed, adopted = last_deep[node], _ancestor(record, head, blocks[last_deep[node]].height)
        if _ancestor(record, confirmed, blocks[adopted].height) != adopted:
            while confirmed != _ancestor(record, adopted, blocks[confirmed].height):
                reverted.add(confirmed)
                confirmed = blocks[confirmed].parent
        deep = _ancestor(record, head, blocks[head].height - depth)
        last_deep[node] = max(confirmed, deep, key=lambda index: blocks[index].height)
    return reverted


def _deep_blocks(record: RunRecord, depth: int) -> Iterator[Finality]:
    """Yield the block that is `depth` below each new head of an honest node."""
    for time, node, head, _ in record.heads if depth else ():
        if record.honest[node]:
            yield Finality(time, node, _ancestor(record, head, record.blocks[head].height - depth))


def _ancestor(record: RunRecord, index: int, height: int) -> int:
    """Return the block at this height on the branch of `index`; `index` itself if it is lower."""
    while index > 0 and record.blocks[index].height > height:
        index = record.blocks[index].parent
    return max(index, 0)


def portion_waits(ends: Sequence[tuple[int, int]], items: int, pace: int) -> list[float]:
    """Return the mean wait of each portion of `items` transactions that became final; one arrives every `pace` ns.

    This is the latency in runs of engines without nodes, where transactions arrive in equal batches (portions), have no
    identity, and are taken to be included in order. `ends` has (time of finality since the first portion arrived,
    number of transactions) for each block.
    """
    waits: list[float] = []
    sum_of_ends = filled = 0
    for end, count in ends:
        unassigned = count
        while unassigned:
            taken = min(unassigned, items - filled)
            sum_of_ends, filled, unassigned = sum_of_ends + taken * end, filled + taken, unassigned - taken
            if filled == items:
                # Portion k arrived at the time k * pace.
                waits.append(sum_of_ends / items - len(waits) * pace)
                sum_of_ends = filled = 0
    return waits


def propagation(record: RunRecord, percent: int) -> float | None:
    """Return the mean time until more than `percent` of the observing nodes had a block of the chain.

    Blocks with a rival at their height are left out: a node that follows the rival adopts them only with their
    successor, which measures the block interval. So are blocks of Byzantine nodes, which may be withheld. The result is
    None if a block never reached that many nodes.
    """
    observers, blocks_at = _observing_nodes(record), Counter(block.height for block in record.blocks)
    rank, times = min(len(observers) - 1, len(observers) * percent // 100), []
    # `reached` has, by node, the time at which the block was first on that node's branch.
    for block, reached in zip(record.blocks[1:], record.reached[1:], strict=True):
        has_no_rival = block.canonical and blocks_at[block.height] == 1
        if observers and has_no_rival and _is_honest(block, record) and _is_timed(block, record):
            arrivals = sorted(reached[node] for node in observers if reached[node] != NEVER)
            if rank >= len(arrivals):
                return None
            times.append(arrivals[rank] - block.born)
    return sum(times) / len(times) if times else None


def _observing_nodes(record: RunRecord) -> list[int]:
    """Return the honest nodes that run at the end."""
    return [node for node, is_honest in enumerate(record.honest) if is_honest and node not in record.down]


def _is_honest(block: BlockRecord, record: RunRecord) -> bool:
    return block.miner == UNKNOWN or record.honest[block.miner]


def _is_in_window(time: int, record: RunRecord) -> bool:
    return time >= record.warm_up and (record.rates_until == NEVER or time < record.rates_until)


def _is_timed(block: BlockRecord, record: RunRecord) -> bool:
    """Return whether the block's time of proposal is known and not in the warm-up."""
    return block.timed and block.born >= record.warm_up
