"""The sides into which partitions, possibly overlapping ones, have split a filmed network."""

from collections.abc import Sequence

from raclette.sim.log import Entry


def sides_by_time(news: Sequence[Entry]) -> dict[int, list[list[int]]]:
    """Return the groups of connected nodes after each change (ns); no groups means that the network is whole.

    Each node logs the members of its side when a partition begins, and again when that one heals. A scenario's
    partition `stacks` on those in force. That of a hunt replaces them, and its "heal" ends all.
    """
    sides_of: dict[int, list[list[int]]] = {}  # by node: its side in each partition that is in force
    result = {}
    for entry in news:
        if entry.what not in ("partition", "heal"):
            continue
        sides, side = sides_of.setdefault(entry.node, []), list(entry.detail.get("with", ()))
        if not entry.detail.get("stacks"):
            sides.clear()
        if entry.what == "partition":
            sides.append(side)
        elif side in sides:
            sides.remove(side)
        groups = (tuple(sorted(set(each[0]).intersection(*each))) for each in sides_of.values() if each)
        result[entry.time] = [list(group) for group in dict.fromkeys(groups)]
    return result
