"""Report that compares a scenario in the simulator and on real processes.

Each `Run` has a `report` with its totals, in which "agreed" means that no check failed, and a `record` of its events
with times in ns. The *wires* are the network between the processes, such as loopback. A wait is *censored* if it had
not ended when the run did. The simulated run may be missing.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from raclette.lab.figures import Axis, Bars, Figure, Layer, Line, Spans
from raclette.lab.figures.amounts import say, say_time
from raclette.lab.report.chain_figures import cumulative, height_axis
from raclette.lab.report.document import Document
from raclette.lab.report.fault_texts import fault_label
from raclette.lab.report.names import capital, name_and_unit
from raclette.lab.report.run import Run
from raclette.primitives.units import SECOND
from raclette.sim import measures
from raclette.sim.censored_waits import Waits
from raclette.sim.record import NEVER, RunRecord

# Kinds of messages that one picture shows, the most frequent first.
KINDS_MAX = 16
SIMULATED, REAL = "simulator", "processes"
_METRICS = ("agreed", "height", "transactions", "submitted", "p50_ms", "p99_ms", "crashes", "virtual_ms")


def compare(simulated: Mapping[str, Any], real: Mapping[str, Any]) -> list[tuple[str, Any, Any, float | str]]:
    """Return the name, simulated value, real value and their ratio for each quantity that both runs have.

    The ratio is real / simulated, or "" for a Boolean or a simulated value of 0.
    """
    rows: list[tuple[str, Any, Any, float | str]] = []
    for name in _METRICS:
        if simulated.get(name) is not None and real.get(name) is not None:
            left, right = simulated[name], real[name]
            rows.append((name, left, right, "" if isinstance(left, bool) or not left else right / left))
    return rows


def write_side_by_side(
    simulated: Run | None,
    real: Run,
    directory: Path,
    *,
    title: str,
    scenario: str = "",
    replay: str = "",
    notes: Sequence[str] = (),
) -> Path:
    """Write `report.html`, `figures/` and `runs.json` into `directory`; return the page's path. Raises OSError.

    `scenario` is the scenario's text, and `replay` the command that runs it again.
    """
    report = real.report
    document = Document(title)
    runs = [run for run in (simulated, real) if run is not None]
    document.answer(
        [
            f"On {report['nodes']} {REAL} {_outcome_text(real)}.",
            *([f"In the {SIMULATED} {_outcome_text(simulated)}."] if simulated is not None else []),
        ]
    )
    for note in notes:
        document.text(note)
    if simulated is not None:
        document.table(("", SIMULATED, REAL, "ratio"), [_row(*row) for row in compare(simulated.report, report)])
    for figure in figures(simulated.record if simulated is not None else None, real.record):
        document.figure(figure)
    if report["skipped"]:
        document.section("Not supported on real processes")
        document.table(("what", "why"), [(each["what"], each["why"]) for each in report["skipped"]])
    with document.folded("Settings, and how to run it again"):
        document.pairs({"Protocol": report["protocol"], "Wires": report["wires"]})
        for text in (replay, scenario):
            if text:
                document.code(text)
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "runs.json").write_text(
        json.dumps([dict(run.report) for run in runs], indent=1) + "\n", encoding="utf-8", newline="\n"
    )
    return document.write(directory)


def _row(name: str, simulated: Any, real: Any, ratio: float | str) -> tuple[Any, ...]:
    label, unit = name_and_unit(name)
    if isinstance(simulated, bool):
        return capital(label), simulated, real, ratio
    return capital(label), say(simulated, unit), say(real, unit), ratio


def _outcome_text(run: Run) -> str:
    report = run.report
    if not report["agreed"]:
        return _violation_text(report["violations"][0])
    done, sent = report["transactions"], report.get("submitted", 0)
    count, whose = (f"{done:,} of {sent:,}", "all") if done < sent else (f"{done:,}", "them")
    waited = f", half of {whose} within {say_time(report['p50_ms'])}" if report.get("p50_ms") else ""
    return f"everything held, and {count} transactions were executed{waited}"


def _violation_text(violation: Mapping[str, Any]) -> str:
    node = violation["node"]
    where = f" at node {node}" if node >= 0 else ""
    return f"a check failed{where}: {violation['detail']}"


def figures(simulated: RunRecord | None, real: RunRecord) -> list[Figure]:
    """Draw growth, waits and messages of both runs."""
    pairs = [(SIMULATED, simulated)] if simulated is not None else []
    labelled_records = [*pairs, (REAL, real)]
    found = [
        _growth_figure(labelled_records, real),
        *_wait_figures(labelled_records),
        _messages_figure(labelled_records),
    ]
    return [figure for figure in found if figure is not None]


def _growth_figure(labelled_records: Sequence[tuple[str, RunRecord]], real: RunRecord) -> Figure:
    layers: list[Layer] = []
    if real.faults:
        ends = [(real.end if f.end == NEVER else f.end) / SECOND for f in real.faults]
        starts, names = [f.start / SECOND for f in real.faults], [fault_label(f.what, f.detail) for f in real.faults]
        layers.append(Spans("troubles", starts, ends, names))
    for series, (name, record) in enumerate(labelled_records):
        # Samples of (time, lowest head, highest head, highest final height).
        curve = record.heights()
        times = [time / SECOND for time, *_ in curve]
        layers.append(
            Line(
                f"{name}: the node that was ahead", times, [high for _, _, high, _ in curve], steps=True, series=series
            )
        )
        lowest = [low for _, low, _, _ in curve]
        layers.append(Line(f"{name}: the node that was behind", times, lowest, steps=True, dashed=True, series=series))
    caption = "The newest block of the nodes, in both." + (" Shaded: faults of the processes." if real.faults else "")
    return Figure("growth", "How the chain grew", Axis("time (s)"), height_axis(layers), layers, caption, wide=True)


def _wait_figures(labelled_records: Sequence[tuple[str, RunRecord]]) -> list[Figure | None]:
    """Draw the distributions of latency and finality, leaving out the same warm-up in both runs."""
    warm_up = max(record.warm_up for _, record in labelled_records)  # only the simulator's record has one
    labelled_records = [(name, replace(record, warm_up=warm_up)) for name, record in labelled_records]
    latencies = {name: measures.latencies(record) for name, record in labelled_records}
    finalities = {name: measures.finalities(record) for name, record in labelled_records}
    return [
        _distributions_figure("latency", "How long transactions waited", latencies),
        _distributions_figure("finality", "How long blocks took to be final", finalities),
    ]


def _distributions_figure(name: str, title: str, waits: Mapping[str, Waits]) -> Figure | None:
    layers = [_distribution(label, each) for label, each in waits.items() if each.ended]
    counts = "; ".join(f"{label}: {_sample_size_text(each)}" for label, each in waits.items())
    caption = f"The share that is done after each time ({counts})."
    y = Axis("share (%)", limits=(0, 101))
    return Figure(name, title, Axis("time (ms)"), y, layers, caption) if layers else None


def _distribution(name: str, waits: Waits) -> Line:
    """Return the share (%) of waits that ended within each time (ms). Censored waits keep it below 100."""
    if not waits.censored:
        return cumulative(name, waits.ended)
    points = [(time, percent) for percent in range(100) if (time := waits.percentile_ms(percent)) is not None]
    return Line(name, [time for time, _ in points], [percent for _, percent in points], steps=True)


def _sample_size_text(waits: Waits) -> str:
    if waits.censored:
        return f"{len(waits.ended):,}, and {len(waits.censored):,} unfinished"
    return f"{len(waits.ended):,}" if waits.ended else "not measured"


def _messages_figure(labelled_records: Sequence[tuple[str, RunRecord]]) -> Figure | None:
    # A row of `sent` has one count per node.
    totals = [(name, {kind: sum(row) for kind, row in record.sent.items()}) for name, record in labelled_records]
    kinds = sorted(
        {kind for _, total in totals for kind in total}, key=lambda k: (-max(t.get(k, 0) for _, t in totals), k)
    )
    if not kinds:
        return None
    bars = [Bars(name, kinds[:KINDS_MAX], [total.get(kind, 0) for kind in kinds[:KINDS_MAX]]) for name, total in totals]
    caption = "Frames that all nodes put on the wire; those of a process that was killed count from its restart."
    return Figure("messages", "Messages by kind", Axis("kind"), Axis("messages"), bars, caption, wide=True)
