"""Film scenes from a run record, which has block arrival times but no messages.

Large networks are grouped by region, with the number of nodes per head at sampled moments. This reduces 10,000 nodes
and 100 blocks (a million arrivals) to a few hundred kilobytes.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from statistics import median_low

from raclette.explorer.film.narration import Step, Weight, tell_broken
from raclette.explorer.film.scenes import NO_ACTOR, Actor, Block, Broken, ChainPosition, Scenes
from raclette.explorer.film.texts import lasting
from raclette.explorer.film.withheld_blocks import reveal
from raclette.sim.liars import LIARS
from raclette.sim.record import NEVER, RunRecord

# More nodes than this are shown in groups.
NODES_MAX = 400
# Display names of the three parties that instant fidelity has instead of nodes.
RACERS = {
    "attacker": "the attacker",
    "hears the attacker first": "the near group",
    "hears the honest first": "the far group",
}
# Percentiles of a block's arrival times at which heads are sampled.
_MARKS = (0, 2, 5, 10, 20, 30, 40, 50, 60, 70, 80, 90, 95, 98, 100)
# Film time units in which a new block reaches half of the network.
_HALF_UNITS = 4


def is_crowd(record: RunRecord) -> bool:
    """Return whether the record's nodes are shown in groups."""
    return record.nodes > NODES_MAX or not record.by_node


def actors_of(record: RunRecord) -> list[Actor]:
    """Return one actor per node, with its Byzantine behaviour, if any."""
    power = record.hash_power
    total = sum(power) or 1
    actors = []
    for node in range(record.nodes):
        lie = record.liars.get(str(node), "")
        known = LIARS.get(lie.split()[0]) if lie else None
        share = power[node] / total if power else 0.0
        region = record.regions[node] if record.regions else ""
        name = RACERS.get(region, f"node {node}")
        actors.append(
            Actor(name, 1, "" if region in RACERS else in_words(region), known.summary if known else lie, share)
        )
    return actors


def in_words(region: str) -> str:
    """Return a region's display name, such as "North America"."""
    return region.replace("-", " ").title()


def develop(record: RunRecord) -> Scenes:
    """Build the scenes of a record, per node or per group."""
    groups = _group(record)
    actors = actors_of(record) if groups is None else _actors_of_groups(record, groups)
    blocks = [
        Block(bytes.fromhex(block.hash[2:]), block.height, block.miner, block.born, block.parent)
        for block in record.blocks
    ]
    if groups is not None:
        for block in blocks:
            block.maker = groups[block.maker] if block.maker != NO_ACTOR else NO_ACTOR
    halves = [delays[len(delays) // 2] for place in range(1, len(blocks)) if (delays := record.delays(place))]
    unit = max(1, median_low(halves) // _HALF_UNITS) if halves else 1
    scenes = Scenes(actors, record.end, unit, blocks, [])
    heights = [block.height for block in blocks]
    if groups is None:
        scenes.heads = [ChainPosition(change.time, change.node, change.block) for change in record.heads]
        scenes.heads = scenes.heads or sorted(
            ChainPosition(time, node, place)
            for node, reached in enumerate(zip(*record.reached, strict=True))
            for time, place in _heads(heights, reached)
        )
        scenes.finals = [ChainPosition(final.time, final.node, final.block) for final in record.finals]
        for node in sorted(int(liar) for liar in record.liars):
            reveal(scenes, node, [(block.born, place) for place, block in enumerate(blocks) if block.maker == node])
    else:
        scenes.heads = _heads_of_groups(record, groups, len(actors))
        scenes.finals = _finals_of_all(record)
    return scenes


def _group(record: RunRecord) -> Sequence[int] | None:
    """Return each node's group, or None if nodes are shown individually."""
    if not is_crowd(record):
        return None
    if not record.by_node:
        return [0] * record.nodes
    names = sorted(set(record.regions))
    return [names.index(region) for region in record.regions]


def _actors_of_groups(record: RunRecord, groups: Sequence[int]) -> list[Actor]:
    sizes = Counter(groups)
    if not record.by_node:
        return [Actor("the network", record.nodes)]
    names = sorted(set(record.regions))
    return [Actor(in_words(name), sizes[number], in_words(name)) for number, name in enumerate(names)]


def _heads(heights: Sequence[int], reached: Sequence[int]) -> Iterator[tuple[int, int]]:
    """Yield (time, block) for each head of a node: the first block to arrive at the greatest height so far."""
    top = 0
    for time, place in sorted(zip(reached, range(len(reached)), strict=True)):
        if heights[place] > top and time != NEVER:
            top = heights[place]
            yield time, place


def _heads_of_groups(record: RunRecord, groups: Sequence[int], count: int) -> list[ChainPosition]:
    marks = sorted({mark for place in range(1, len(record.blocks)) for mark in _marks(record, place)})
    # Per group and mark: the change in the number of nodes that have each block as head.
    changes: list[list[dict[int, int]]] = [[{} for _ in marks] for _ in range(count)]
    heights = [block.height for block in record.blocks]
    for group, reached in zip(groups, zip(*record.reached, strict=True), strict=True):
        before, mine = 0, changes[group]
        for time, place in _heads(heights, reached):
            change = mine[bisect_left(marks, time)]
            change[place] = change.get(place, 0) + 1
            change[before] = change.get(before, 0) - 1
            before = place
    stands = []
    for group, mine in enumerate(changes):
        counts = Counter({0: sum(1 for each in groups if each == group)})
        for time, change in zip(marks, mine, strict=True):
            if change:
                counts.update(change)
                now = tuple((block, number) for block, number in sorted(counts.items()) if number)
                stands.append(ChainPosition(time, group, max(now, key=lambda each: each[1])[0], now))
    return sorted(stands)


def _marks(record: RunRecord, place: int) -> Iterator[int]:
    """Yield the times at which a block's propagation is sampled, including its last arrival."""
    times = sorted(time for time in record.reached[place] if time != NEVER)
    if times:
        yield from (times[(len(times) - 1) * mark // 100] for mark in _MARKS)


def _finals_of_all(record: RunRecord) -> list[ChainPosition]:
    """Return the median time at which nodes finalised each block."""
    times: dict[int, list[int]] = {}
    for final in record.finals:
        times.setdefault(final.block, []).append(final.time)
    return sorted(ChainPosition(each[len(each) // 2], 0, block) for block, each in times.items())


# Narration


def tell_crowd(record: RunRecord, scenes: Scenes, broken: Iterable[Broken] = ()) -> list[Step]:
    """Narrate block propagation, forks and violations of a grouped run."""
    steps = [*tell_broken(scenes, broken)]
    steps += [Step(0, f"{record.nodes:,} nodes start from the genesis block.")]
    heights: dict[int, int] = {}
    for place, block in enumerate(record.blocks):
        if not place:
            continue
        rival = heights.setdefault(block.height, place)
        maker = scenes.blocks[place].maker
        where = f" in {scenes.actors[maker].name}" if maker != NO_ACTOR and scenes.actors[maker].region else ""
        text = f"A node{where} makes block {block.height}."
        if rival != place:
            text = (
                f"Block {block.height} is still propagating when a node{where} makes a rival: the chain forks, "
                "and each node builds on the block that it receives first."
            )
        steps.append(Step(block.born, text, Weight.TURN if rival != place else Weight.STEP, maker, place))
        steps += _spread(record, place, scenes.finals != [])
    return sorted(steps, key=lambda step: step.time)


def _spread(record: RunRecord, place: int, decided: bool) -> Iterator[Step]:
    """Yield the steps at which half, and all, of the nodes had a block."""
    block, times = record.blocks[place], sorted(time for time in record.reached[place] if time != NEVER)
    if not times:
        return
    has = f"knows that block {block.height} is final" if decided else f"has block {block.height}"
    half, last = times[len(times) // 2], times[-1]
    text = f"Half of the network {has}, after {lasting(half - block.born)}."
    yield Step(half, text, Weight.DETAIL, NO_ACTOR, place)
    if len(times) == record.nodes:
        text = f"Every node {has}, after {lasting(last - block.born)}."
        yield Step(last, text, Weight.STEP, NO_ACTOR, place)
