"""The pauses of a filmed run: times in which a transaction waited unusually long for the next final block."""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from statistics import median_low

from raclette.explorer.film.narration import STALL_FACTOR, Narrator, Step, Weight
from raclette.explorer.film.partitions import sides_by_time
from raclette.explorer.film.scenes import Scenes
from raclette.explorer.film.texts import LEADER_CHANGE, format_duration, kind_of
from raclette.primitives.units import SECOND
from raclette.sim.record import RunRecord


def narrate_pauses(record: RunRecord, scenes: Scenes, slow_mining: Sequence[int]) -> Iterator[Step]:
    """Narrate each pause of over a second. `slow_mining` has the times at which most nodes reported that."""
    orders = sorted(order for order in record.orders if order.submitted >= 0)
    waits, oldest = [], 0
    for last, following in pairwise(sorted(set(scenes.finalised_at().values()))):
        while oldest < len(orders) and 0 <= orders[oldest].executed <= last:
            oldest += 1
        if oldest < len(orders) and orders[oldest].submitted < following:
            waits.append((max(last, orders[oldest].submitted), following))
    usual = median_low([end - start for start, end in waits] or [0])
    for start, end in waits:
        if end - start > max(SECOND, STALL_FACTOR * usual):
            reasons = "; ".join(_reasons(scenes, slow_mining, start, end)) or "the record shows no reason"
            text = f"Transactions now wait {format_duration(end - start)} for the next final block: {reasons}."
            yield Step(start, text, Weight.TURN)


def _reasons(scenes: Scenes, slow_mining: Sequence[int], start: int, end: int) -> Iterator[str]:
    """Yield what the record shows of this period."""
    if any(start <= time <= end for time in slow_mining):
        yield "too few blocks are mined to tell which committee is in charge, so its members sign nothing"
    sides = sides_by_time(scenes.news)
    in_force = [sides[time] for time in sides if time <= start][-1:] + [sides[t] for t in sides if start < t < end]
    if any(len(groups) > 1 for groups in in_force):
        yield "the network is partitioned"
    states = {each.node: each.what for each in scenes.news if each.what in ("crash", "restart") and each.time <= start}
    crashing = {each.node for each in scenes.news if each.what == "crash" and start < each.time < end}
    if down := crashing | {node for node, what in states.items() if what == "crash"}:
        yield f"{Narrator(scenes, quorum=0).name_actors(down)} {'is' if len(down) == 1 else 'are'} down"
    if any(start <= each.sent <= end and kind_of(each.kind).role is LEADER_CHANGE for each in scenes.said):
        yield "nodes ask for another leader"
