"""The scenes of a run of which there is only a record: what each node had when, and no message.

Where there are many nodes, one sees them in groups, by region: how many of each stand on which block, at the moments in
which that changes. Ten thousand nodes and a hundred blocks are a million arrivals, and some hundred kilobytes of film.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from statistics import median_low

from raclette.explorer.film.hidden import reveal
from raclette.explorer.film.scenes import NOBODY, Actor, Block, Broken, Scenes, Stand
from raclette.explorer.film.telling import Step, Weight, tell_broken
from raclette.explorer.film.words import lasting
from raclette.sim.liars import LIARS
from raclette.sim.record import NEVER, RunRecord

# More nodes than this are shown in groups.
NODES_MAX = 400
# Instant fidelity has no nodes: an attacker, the honest who hear it first, and the others, as the record calls them.
RACERS = {
    "attacker": "the attacker",
    "hears the attacker first": "the near group",
    "hears the honest first": "the far group",
}
# Parts of a group, in per cent, that have a new block at the moments that are kept.
_MARKS = (0, 2, 5, 10, 20, 30, 40, 50, 60, 70, 80, 90, 95, 98, 100)
# Units in which half of a network hears of a new block.
_HALF_UNITS = 4


def is_crowd(record: RunRecord) -> bool:
    """Are its nodes shown in groups?"""
    return record.nodes > NODES_MAX or not record.by_node


def actors_of(record: RunRecord) -> list[Actor]:
    """Every node by its number, with how it lies."""
    power = sum(record.power) or 1
    actors = []
    for node in range(record.nodes):
        lie = record.liars.get(str(node), "")
        known = LIARS.get(lie.split()[0]) if lie else None
        share = record.power[node] / power if record.power else 0.0
        region = record.regions[node] if record.regions else ""
        name = RACERS.get(region, f"node {node}")
        actors.append(
            Actor(name, 1, "" if region in RACERS else in_words(region), known.summary if known else lie, share)
        )
    return actors


def in_words(region: str) -> str:
    """Its name, as people write it: "North America"."""
    return region.replace("-", " ").title()


def develop(record: RunRecord) -> Scenes:
    """The scenes: each node, or groups of them."""
    groups = _group(record)
    actors = actors_of(record) if groups is None else _actors_of_groups(record, groups)
    blocks = [
        Block(bytes.fromhex(block.hash[2:]), block.height, block.miner, block.born, block.parent)
        for block in record.blocks
    ]
    if groups is not None:
        for block in blocks:
            block.maker = groups[block.maker] if block.maker != NOBODY else NOBODY
    halves = [delays[len(delays) // 2] for place in range(1, len(blocks)) if (delays := record.delays(place))]
    unit = max(1, median_low(halves) // _HALF_UNITS) if halves else 1
    scenes = Scenes(actors, record.end, unit, blocks, [])
    heights = [block.height for block in blocks]
    if groups is None:
        scenes.heads = [Stand(change.time, change.node, change.block) for change in record.heads]
        scenes.heads = scenes.heads or sorted(
            Stand(time, node, place)
            for node, reached in enumerate(zip(*record.reached, strict=True))
            for time, place in _heads(heights, reached)
        )
        scenes.finals = [Stand(final.time, final.node, final.block) for final in record.finals]
        for node in sorted(int(liar) for liar in record.liars):
            reveal(scenes, node, [(block.born, place) for place, block in enumerate(blocks) if block.maker == node])
    else:
        scenes.heads = _heads_of_groups(record, groups, len(actors))
        scenes.finals = _finals_of_all(record)
    return scenes


def _group(record: RunRecord) -> Sequence[int] | None:
    """The group of each node; None if they are told apart."""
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
    """(when, block) for each head of a node of which only the arrivals are known, `reached` by block: it stands on the
    first that it had at the greatest height."""
    top = 0
    for time, place in sorted(zip(reached, range(len(reached)), strict=True)):
        if heights[place] > top and time != NEVER:
            top = heights[place]
            yield time, place


def _heads_of_groups(record: RunRecord, groups: Sequence[int], count: int) -> list[Stand]:
    marks = sorted({mark for place in range(1, len(record.blocks)) for mark in _marks(record, place)})
    # How many more (or fewer) of a group stand on a block after each mark.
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
                stands.append(Stand(time, group, max(now, key=lambda each: each[1])[0], now))
    return sorted(stands)


def _marks(record: RunRecord, place: int) -> Iterator[int]:
    """Moments at which it is worth looking where a block has got to. The last arrival is always among them."""
    times = sorted(time for time in record.reached[place] if time != NEVER)
    if times:
        yield from (times[(len(times) - 1) * mark // 100] for mark in _MARKS)


def _finals_of_all(record: RunRecord) -> list[Stand]:
    """When half of the nodes called a block final."""
    times: dict[int, list[int]] = {}
    for final in record.finals:
        times.setdefault(final.block, []).append(final.time)
    return sorted(Stand(each[len(each) // 2], 0, block) for block, each in times.items())


# In words


def tell_crowd(record: RunRecord, scenes: Scenes, broken: Iterable[Broken] = ()) -> list[Step]:
    """How blocks travel, where two of them met, and what broke."""
    steps = [*tell_broken(scenes, broken)]
    steps += [Step(0, f"{record.nodes:,} nodes start with the same first block, number 0.")]
    heights: dict[int, int] = {}
    for place, block in enumerate(record.blocks):
        if not place:
            continue
        rival = heights.setdefault(block.height, place)
        maker = scenes.blocks[place].maker
        where = f" in {scenes.actors[maker].name}" if maker != NOBODY and scenes.actors[maker].region else ""
        text = f"Somebody{where} makes block {block.height}."
        if rival != place:
            text = (
                f"Block {block.height} is on its way when somebody{where} makes another one: now there are two, "
                "and each node goes on from the one that it hears of first."
            )
        steps.append(Step(block.born, text, Weight.TURN if rival != place else Weight.STEP, maker, place))
        steps += _spread(record, place, scenes.finals != [])
    return sorted(steps, key=lambda step: step.time)


def _spread(record: RunRecord, place: int, decided: bool) -> Iterator[Step]:
    """When half and all had it."""
    block, times = record.blocks[place], sorted(time for time in record.reached[place] if time != NEVER)
    if not times:
        return
    has = f"knows that block {block.height} is final" if decided else f"has block {block.height}"
    half, last = times[len(times) // 2], times[-1]
    text = f"Half of the network {has}, after {lasting(half - block.born)}."
    yield Step(half, text, Weight.DETAIL, NOBODY, place)
    if len(times) == record.nodes:
        text = f"Everybody {has}, after {lasting(last - block.born)}."
        yield Step(last, text, Weight.STEP, NOBODY, place)
