"""Correction of a film's heads for miners that withhold blocks and mine on a private branch.

A *film* is the HTML replay of a simulated run. The simulator records only a miner's public head, but the film
should show the block on which it really mines. Actors (nodes) and blocks are indices into the lists of `Scenes`.
"""

from bisect import bisect
from collections import defaultdict
from collections.abc import Iterable

from raclette.explorer.film.scenes import ChainPosition, Scenes


def insert_private_heads(scenes: Scenes, actor: int, mined: Iterable[tuple[int, int]]) -> None:
    """Replace the public heads of `actor` with its private ones. `mined` lists its (time, block), ascending.

    A withheld block is the miner's head until the block is published. If it is never published, it is the head
    until the public chain is longer.
    """
    published_at = scenes.known_to(actor)
    public = [head for head in scenes.heads if head.actor == actor]
    times = [head.time for head in public]
    # (start, end, block) of each period in which a block was withheld.
    periods: list[tuple[int, int, int]] = []
    for time, block in mined:
        height = scenes.blocks[block].height
        if block in published_at:
            end = published_at[block]
        else:
            later = public[bisect(times, time) :]
            end = next((head.time for head in later if scenes.blocks[head.block].height > height), scenes.end)
        if end > time:
            periods.append((time, end, block))
    if not periods:
        return

    published_by_time: dict[int, list[int]] = defaultdict(list)
    for _, end, block in periods:
        if block in published_at:
            published_by_time[end].append(block)
    # Keep a public head only if it lies outside these periods, and its branch includes all blocks that were
    # published at that moment.
    kept_indices: set[int] = set()
    next_period = withheld_until = 0
    for index, head in enumerate(public):
        while next_period < len(periods) and periods[next_period][0] < head.time:
            withheld_until = max(withheld_until, periods[next_period][1])
            next_period += 1
        is_behind = any(not scenes.is_ancestor(block, head.block) for block in published_by_time.get(head.time, ()))
        if head.time >= withheld_until and not is_behind:
            kept_indices.add(index)
    others = [head for head in scenes.heads if head.actor != actor]
    corrected = [head for index, head in enumerate(public) if index in kept_indices]
    corrected += [ChainPosition(time, actor, block) for time, _, block in periods]
    scenes.heads = sorted([*others, *corrected], key=lambda head: head.time)
