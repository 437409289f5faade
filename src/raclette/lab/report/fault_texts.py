"""Sentences that describe faults and their effects.

A `RunAnalysis` summarises one run, and its `troubles` are its faults with their effects. A fault has a kind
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
# The predicates that differ after several nodes.
_PLURALS = {
    "restore": "lost their databases",
    "sign-again": "were stopped to sign again",
    "old-machine": "ran on their old machines",
    "lose-frames": "were set to lose incoming frames",
}
# Faults that slow the network without stopping it.
_SLOWING = frozenset({"slow-disk", "slow-processor", "slow-link", "impair", "churn", "skew-clock", "drift-clock"})


def format_nodes(nodes: Iterable[int]) -> str:
    """Format as "node 3", "nodes 0 and 4" or "7 nodes"."""
    ordered = sorted(nodes)
    if len(ordered) == 1:
        return f"node {ordered[0]}"
    if len(ordered) <= NAMED_MAX:
        return f"nodes {listed([str(node) for node in ordered])}"
    if ordered == list(range(ordered[0], ordered[-1] + 1)):
        return f"nodes {ordered[0]} to {ordered[-1]}"
    return f"{len(ordered)} nodes"


def parse_details(text: str) -> dict[str, Any]:
    """Parse the `key=value` details of a recorded fault."""
    parameters = {}
    for name, value in _DETAIL.findall(text):
        try:
            parameters[name] = literal_eval(value)
        except ValueError, SyntaxError:
            parameters[name] = value
    return parameters


def what_happened(kind: str, faults: Sequence[dict[str, Any]]) -> str:
    """Describe simultaneous faults of one kind in a clause: "node 2 lost power".

    `faults` has each fault's parameters, from `parse_details`.
    """
    first = faults[0]
    if kind in _NODE_FAULTS:
        nodes = {fault["node"] for fault in faults}
        predicate = _NODE_FAULTS[kind] if len(nodes) == 1 else _PLURALS.get(kind, _NODE_FAULTS[kind])
        return f"{format_nodes(nodes)} {predicate}"
    if kind == "partition":
        number = _NUMBERS.get(len(first["groups"]), str(len(first["groups"])))
        way = " in one direction" if first.get("one_way") else ""
        return f"the network was in {number} parts{way} ({' | '.join(format_nodes(side) for side in first['groups'])})"
    if kind in ("cut-link", "slow-link"):
        if len(faults) > 1:
            return f"{len(faults)} links were {'slow' if kind == 'slow-link' else 'cut'}"
        return f"nodes {first['a']} and {first['b']} {'had a slow link' if kind == 'slow-link' else 'lost their link'}"
    if kind == "skip-time":
        return f"the clocks jumped ahead, with {format_nodes(first['nodes']) if first['nodes'] else 'all nodes'} down"
    return {"impair": "links were impaired", "churn": "nodes went offline in turn"}.get(kind, kind)


def fault_label(kind: str, detail: str) -> str:
    """Return a fault's label for a figure."""
    parameters = parse_details(detail)
    return (
        " | ".join(format_nodes(side) for side in parameters["groups"])
        if kind == "partition"
        else what_happened(kind, [parameters])
    )


def prefix_seed(sentence: str, analysis: RunAnalysis, analyses: Sequence[RunAnalysis]) -> str:
    """Prefix a sentence about one run with its seed if there are several runs; otherwise only capitalise it."""
    return f"With seed {analysis.seed}, {sentence}" if len(analyses) > 1 else capital(sentence)


def describe_faults(analyses: Sequence[RunAnalysis], *, mined: bool) -> Iterator[str]:
    """Describe the faults of the run with the longest standstill at a fault.

    The effects are omitted for `mined` (proof-of-work) chains, where each side of a partition continues.
    """
    if not any(analysis.troubles for analysis in analyses):
        return
    worst = max(analyses, key=lambda analysis: max((fault.still for fault in analysis.troubles), default=-1))
    simultaneous: dict[tuple[str, int, int], list[FaultEffect]] = {}
    for fault in worst.troubles:
        # Kinds with the same wording, such as clock skew and drift, share a sentence.
        kind = _NODE_FAULTS.get(fault.what, fault.what)
        simultaneous.setdefault((kind, fault.start, fault.end), []).append(fault)
    if len(simultaneous) > _DESCRIBED_MAX:
        yield prefix_seed(_summarise_faults(worst, mined=mined), worst, analyses)
        return
    for (_, start, end), group in simultaneous.items():
        details = [parse_details(each.detail) for each in group]
        if group[0].has_ended:
            period = f"for {say_time((end - start) / MILLISECOND)}"
            if wiped := {each["node"] for each in details if each.get("wipe")}:
                period += f" ({format_nodes(wiped)} returned with an empty disk)"
        else:
            period = f"from {say_time(start / MILLISECOND) if start else 'the start'} to the end of the run"
        effect = "" if mined else _describe_effect(group[0], worst)
        yield prefix_seed(f"{what_happened(group[0].what, details)} {period}{effect}.", worst, analyses)


def _summarise_faults(analysis: RunAnalysis, *, mined: bool) -> str:
    """Count the faults by kind, and state the longest standstill that overlaps one."""
    kinds = ", ".join(f"{kind}: {count}" for kind, count in Counter(each.what for each in analysis.troubles).items())
    standstill = 0 if mined else max(each.still for each in analysis.troubles)
    effect = (
        f", at which transactions stood still for at most {say_time(standstill / MILLISECOND)}" if standstill else ""
    )
    return f"there were {len(analysis.troubles)} faults ({kinds}){effect}."


def _describe_effect(fault: FaultEffect, analysis: RunAnalysis) -> str:
    """Describe what became of the workload during the fault, or return "" if no transaction waited."""
    wait, baseline, standstill = (say_time(each / MILLISECOND) for each in (fault.wait, analysis.usual, fault.still))
    if not fault.still:
        return ""
    if fault.what in _SLOWING:
        # Compare the median latency during the fault with that outside all faults.
        if fault.wait <= 1.5 * analysis.usual:
            return ""
        instead = f" instead of {baseline}" if analysis.usual else ""
        return f"; half of the transactions sent in that time waited at least {wait}{instead}"
    if not fault.executed:
        return ", and none of the workload was executed in that time"
    subject = "the others" if fault.what in _NODE_FAULTS else "transactions"
    # `went_on`: the longest standstill ended before the fault did. `pace` is the run's median standstill.
    if fault.went_on or fault.still < _STALL_FACTOR * analysis.pace:
        return f", and {subject} went on with pauses of at most {standstill}"
    return f", and for {standstill} none of the workload was executed"
