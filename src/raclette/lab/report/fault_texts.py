"""Sentences that describe faults and their effects."""

import re
from ast import literal_eval
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from typing import Any

from raclette.lab.figures.amounts import say_time
from raclette.lab.report.names import capital, listed
from raclette.lab.report.run_analysis import FaultEffect, RunAnalysis
from raclette.primitives.units import MILLISECOND

# Nodes that a sentence names one by one.
NAMED_MAX = 4
# More faults of one kind are summarised in one sentence.
_TOLD_MAX = 3
# A standstill of this many times the usual one counts as a pause.
_NOTABLE = 2.5
_NUMBERS = {2: "two", 3: "three", 4: "four"}
_DETAIL = re.compile(r"(\w+)=(.*?)(?= \w+=|$)")
# Predicates for faults of single nodes, after "node 2".
_BEFALLS = {
    "crash": "lost power",
    "join": "stayed away",
    "restore": "lost its database",
    "sign-again": "was stopped to sign again",
    "move": "moved to another machine",
    "old-machine": "ran on its old machine",
    "pause": "paused",
    "standstill": "paused",
    "slow-processor": "had a slow processor",
    "lose-frames": "received nothing",
    "slow-disk": "had a slow disk",
    "full-disk": "had a full disk",
    "skew-clock": "had a wrong clock",
    "drift-clock": "had a wrong clock",
}
# Faults that slow the network without stopping it.
_SLOWING = frozenset({"slow-disk", "slow-processor", "slow-link", "impair", "churn", "skew-clock", "drift-clock"})


def them(nodes: Iterable[int]) -> str:
    """Format as "node 3", "nodes 0 and 4" or "7 nodes"."""
    found = sorted(nodes)
    if len(found) == 1:
        return f"node {found[0]}"
    if len(found) <= NAMED_MAX:
        return f"nodes {listed([str(node) for node in found])}"
    if found == list(range(found[0], found[-1] + 1)):
        return f"nodes {found[0]} to {found[-1]}"
    return f"{len(found)} nodes"


def details(text: str) -> dict[str, Any]:
    """Parse the `key=value` details of a recorded fault."""
    found = {}
    for name, value in _DETAIL.findall(text):
        try:
            found[name] = literal_eval(value)
        except (ValueError, SyntaxError):
            found[name] = value
    return found


def what_happened(what: str, parts: Sequence[dict[str, Any]]) -> str:
    """Describe simultaneous faults of one kind in a clause: "node 2 lost power"."""
    first = parts[0]
    if what in _BEFALLS:
        return f"{them({part['node'] for part in parts})} {_BEFALLS[what]}"
    if what == "partition":
        number = _NUMBERS.get(len(first["groups"]), str(len(first["groups"])))
        return f"the network was in {number} parts ({' | '.join(them(side) for side in first['groups'])})"
    if what in ("cut-link", "slow-link"):
        return f"nodes {first['a']} and {first['b']} {'had a slow link' if what == 'slow-link' else 'lost their link'}"
    if what == "skip-time":
        return f"the clocks jumped ahead, with {them(first['nodes']) if first['nodes'] else 'all nodes'} down"
    return {"impair": "messages were lost, delayed or duplicated", "churn": "nodes went offline in turn"}.get(
        what, what
    )


def short_name(what: str, detail: str) -> str:
    """Return a fault's label for a figure."""
    found = details(detail)
    return " | ".join(them(side) for side in found["groups"]) if what == "partition" else what_happened(what, [found])


def say_troubles(courses: Sequence[RunAnalysis], *, mined: bool) -> Iterator[str]:
    """Describe the faults of the worst run. Stalls are omitted for `mined` chains, where each partition continues."""
    if not courses or not courses[0].troubles:
        return
    worst = max(courses, key=lambda course: max(trouble.still for trouble in course.troubles))
    for slow, some in groupby(
        worst.troubles, key=lambda each: each.what in _SLOWING and _BEFALLS.get(each.what, each.what)
    ):
        together = list(some)
        at_once = groupby(together, key=lambda each: (each.what, each.start, each.end))
        groups = [together] if slow else [list(group) for _, group in at_once]
        if len(groups) > _TOLD_MAX:
            longest = max((group[0] for group in groups), key=lambda each: each.still)
            happened = _BEFALLS.get(longest.what, "was affected by a fault")
            yield f"{len(groups)} times a node {happened}{'' if mined else _effect(longest, worst, 'at most ')}."
            continue
        for group in groups:
            said = capital(what_happened(group[0].what, [details(each.detail) for each in group]))
            lasted = say_time(max(each.end - each.start for each in group) / MILLISECOND)
            yield f"{said} for {lasted}{'' if mined else _effect(group[0], worst)}."


def _effect(trouble: FaultEffect, course: RunAnalysis, most: str = "") -> str:
    """Describe the fault's effect, or return "" if no transaction waited. `most` prefixes the stall's length."""
    wait, usual, still = (say_time(each / MILLISECOND) for each in (trouble.wait, course.usual, trouble.still))
    if not trouble.still:
        return ""
    if trouble.what in _SLOWING:
        if not course.usual:
            return f"; half of the transactions took more than {wait}"
        return f": transactions took {wait} instead of {usual}" if trouble.wait > 1.5 * course.usual else ""
    others = "payments" if trouble.what == "partition" else "the others"
    if trouble.still < _NOTABLE * course.pace:
        return f", and {others} went on without a pause"
    if trouble.went_on:
        return f", and after {most}{still} {others} went on"
    if 0.8 * (trouble.end - trouble.start) < trouble.still < 1.2 * (trouble.end - trouble.start):
        return ", and nothing was decided until it was over"
    return f", and for {most}{still} nothing was decided"
