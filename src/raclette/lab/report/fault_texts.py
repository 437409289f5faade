"""Sentences that describe faults and their effects.

A *course* is the `RunAnalysis` of one run, and its `troubles` are its faults with their effects. A fault has a kind
(`what`) and parameters (`detail`). A *standstill* is a period in which a transaction waited and none was executed; a
fault's `still` is the longest one that overlaps it. Times are in ns.
"""

import re
from ast import literal_eval
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from raclette.lab.figures.amounts import say_time
from raclette.lab.report.names import capital, listed
from raclette.lab.report.run_analysis import FaultEffect, RunAnalysis
from raclette.primitives.units import MILLISECOND

# Nodes that a sentence names one by one.
NAMED_MAX = 4
# More faults are summarised in one sentence.
_DESCRIBED_MAX = 3
# A standstill that outlasts a fault is reported as a stall if it is at least this many times the median standstill.
_STALL_FACTOR = 2.5
_NUMBERS = {2: "two", 3: "three", 4: "four"}
_DETAIL = re.compile(r"(\w+)=(.*?)(?= \w+=|$)")
# Predicates for faults of single nodes, after "node 2".
_NODE_FAULTS = {
    "crash": "lost power",
    "join": "stayed away",
    "restore": "lost its database",
    "sign-again": "was stopped to sign again",
    "move": "moved to another machine",
    "old-machine": "ran on its old machine",
    "pause": "paused",
    "standstill": "paused",
    "slow-processor": "had a slow processor",
    "lose-frames": "was set to lose incoming frames",
    "slow-disk": "had a slow disk",
    "full-disk": "had a full disk",
    "skew-clock": "had a wrong clock",
    "drift-clock": "had a wrong clock",
}
# Faults that slow the network without stopping it.
_SLOWING = frozenset({"slow-disk", "slow-processor", "slow-link", "impair", "churn", "skew-clock", "drift-clock"})


def them(nodes: Iterable[int]) -> str:
    """Format as "node 3", "nodes 0 and 4" or "7 nodes"."""
    ordered = sorted(nodes)
    if len(ordered) == 1:
        return f"node {ordered[0]}"
    if len(ordered) <= NAMED_MAX:
        return f"nodes {listed([str(node) for node in ordered])}"
    if ordered == list(range(ordered[0], ordered[-1] + 1)):
        return f"nodes {ordered[0]} to {ordered[-1]}"
    return f"{len(ordered)} nodes"


def details(text: str) -> dict[str, Any]:
    """Parse the `key=value` details of a recorded fault."""
    parameters = {}
    for name, value in _DETAIL.findall(text):
        try:
            parameters[name] = literal_eval(value)
        except (ValueError, SyntaxError):
            parameters[name] = value
    return parameters


def what_happened(what: str, parts: Sequence[dict[str, Any]]) -> str:
    """Describe simultaneous faults of one kind in a clause: "node 2 lost power".

    `parts` has the parsed `details` of each fault.
    """
    first = parts[0]
    if what in _NODE_FAULTS:
        return f"{them({part['node'] for part in parts})} {_NODE_FAULTS[what]}"
    if what == "partition":
        number = _NUMBERS.get(len(first["groups"]), str(len(first["groups"])))
        way = " in one direction" if first.get("one_way") else ""
        return f"the network was in {number} parts{way} ({' | '.join(them(side) for side in first['groups'])})"
    if what in ("cut-link", "slow-link"):
        if len(parts) > 1:
            return f"{len(parts)} links were {'slow' if what == 'slow-link' else 'cut'}"
        return f"nodes {first['a']} and {first['b']} {'had a slow link' if what == 'slow-link' else 'lost their link'}"
    if what == "skip-time":
        return f"the clocks jumped ahead, with {them(first['nodes']) if first['nodes'] else 'all nodes'} down"
    return {"impair": "links were impaired", "churn": "nodes went offline in turn"}.get(what, what)


def short_name(what: str, detail: str) -> str:
    """Return a fault's label for a figure."""
    found = details(detail)
    return " | ".join(them(side) for side in found["groups"]) if what == "partition" else what_happened(what, [found])


def of_seed(sentence: str, course: RunAnalysis, courses: Sequence[RunAnalysis]) -> str:
    """Begin a sentence about one run, with its seed if there are several `courses`."""
    return f"With seed {course.seed}, {sentence}" if len(courses) > 1 else capital(sentence)


def say_troubles(courses: Sequence[RunAnalysis], *, mined: bool) -> Iterator[str]:
    """Describe the faults of the run with the longest standstill at a fault.

    The effects are omitted for `mined` (proof-of-work) chains, where each side of a partition continues.
    """
    if not any(course.troubles for course in courses):
        return
    worst = max(courses, key=lambda course: max((trouble.still for trouble in course.troubles), default=-1))
    simultaneous: dict[tuple[str, int, int], list[FaultEffect]] = {}
    for trouble in worst.troubles:
        kind = _NODE_FAULTS.get(trouble.what, trouble.what)
        simultaneous.setdefault((kind, trouble.start, trouble.end), []).append(trouble)
    if len(simultaneous) > _DESCRIBED_MAX:
        yield of_seed(_many_faults(worst, mined=mined), worst, courses)
        return
    for (_, start, end), group in simultaneous.items():
        clause = what_happened(group[0].what, [details(each.detail) for each in group])
        effect = "" if mined else _effect(group[0], worst)
        yield of_seed(f"{clause} for {say_time((end - start) / MILLISECOND)}{effect}.", worst, courses)


def _many_faults(course: RunAnalysis, *, mined: bool) -> str:
    """Count the faults by kind, and state the longest standstill that overlaps one."""
    kinds = ", ".join(f"{kind}: {count}" for kind, count in Counter(each.what for each in course.troubles).items())
    still = 0 if mined else max(each.still for each in course.troubles)
    effect = f", at which transactions stood still for at most {say_time(still / MILLISECOND)}" if still else ""
    return f"there were {len(course.troubles)} faults ({kinds}){effect}."


def _effect(trouble: FaultEffect, course: RunAnalysis) -> str:
    """Describe what became of the workload during the fault, or return "" if no transaction waited."""
    wait, usual, still = (say_time(each / MILLISECOND) for each in (trouble.wait, course.usual, trouble.still))
    if not trouble.still:
        return ""
    if trouble.what in _SLOWING:
        # Compare the median latency during the fault with that outside all faults.
        if trouble.wait <= 1.5 * course.usual:
            return ""
        instead = f" instead of {usual}" if course.usual else ""
        return f"; half of the transactions sent in that time waited at least {wait}{instead}"
    if not trouble.executed:
        return ", and none of the workload was executed in that time"
    others = "the others" if trouble.what in _NODE_FAULTS else "transactions"
    # `went_on`: the longest standstill ended before the fault did. `pace` is the run's median standstill.
    if trouble.went_on or trouble.still < _STALL_FACTOR * course.pace:
        return f", and {others} went on with pauses of at most {still}"
    return f", and for {still} none of the workload was executed"
