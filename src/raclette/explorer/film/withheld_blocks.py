"""Correction of a film's heads for miners that withhold blocks and mine on a private branch."""

from bisect import bisect
from collections import defaultdict
from collections.abc import Iterable

from raclette.explorer.film.scenes import ChainPosition, Scenes


def reveal(scenes: Scenes, actor: int, found: Iterable[tuple[int, int]]) -> None:
    """Replace the public heads of `actor` with its private ones. `found` lists its (time, block), ascending.

    A withheld block is its head until it is published or, if it never is, until the public chain is longer. Public
    heads during that time are dropped.
    """
    known = scenes.known_to(actor)
    public = [stand for stand in scenes.heads if stand.actor == actor]
    times = [stand.time for stand in public]
    secrets: list[tuple[int, int, int]] = []
    for time, block in found:
        height = scenes.blocks[block].height
        if block in known:
            end = known[block]
        else:
            later = public[bisect(times, time) :]
            end = next((stand.time for stand in later if scenes.blocks[stand.block].height > height), scenes.end)
        if end > time:
            secrets.append((time, end, block))
    if not secrets:
        return

    shown: dict[int, list[int]] = defaultdict(list)
    for _, end, block in secrets:
        if block in known:
            shown[end].append(block)
    kept: set[int] = set()
    place = until = 0
    for number, stand in enumerate(public):
        while place < len(secrets) and secrets[place][0] < stand.time:
            until = max(until, secrets[place][1])
            place += 1
        is_behind = any(not scenes.is_ancestor(block, stand.block) for block in shown.get(stand.time, ()))
        if stand.time >= until and not is_behind:
            kept.add(number)
    others = [stand for stand in scenes.heads if stand.actor != actor]
    mine = [stand for number, stand in enumerate(public) if number in kept]
    mine += [ChainPosition(time, actor, block) for time, _, block in secrets]
    scenes.heads = sorted([*others, *mine], key=lambda stand: stand.time)
