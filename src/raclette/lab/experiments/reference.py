"""`docs/experiments.md`, written from runs of the experiments themselves, so that it cannot lie.

`python -m raclette.lab.experiments.reference FILE [FOLDER]` runs all of them with their defaults (about 20 minutes) and
writes it: claims, sources and verdicts. Rows, figures and notes go into a report in FOLDER.
"""

import sys
from collections.abc import Callable, Sequence
from pathlib import Path

from raclette.lab.experiments.contract import FAIL, PASS, Experiment, Result, Row, Value, no_progress
from raclette.lab.experiments.hops import PATIENCE
from raclette.lab.experiments.registry import experiments
from raclette.lab.provenance import source_version

SEED = 1
_HEAD = """# Experiments that reproduce papers

```console
$ raclette lab                              # what there is
$ raclette lab list selfish                 # its parameters, papers and bounds
$ raclette lab run selfish --out figures    # about 20 seconds: simulated, published, tolerance, verdict
$ raclette lab run double-spend --set q=0.2 --set z=5    # about 3 seconds
```

Each row of an experiment compares what was simulated with what a source says, by a tolerance stated beforehand.
Unless the row says otherwise, chance exceeds it about once in 16,000 comparisons: it is four standard errors where
theory gives the variance, and Student's quantile where the runs estimate it (4.4 standard errors for 50 batches, 8.5
for 8 runs, 33 for 4). Intervals are 95 % intervals, by Student's t for few runs and by batches for dependent blocks. A
row whose interval equals its value has none: it is exact, a maximum, or from one run. Each point of a grid has its own
draws, the same in any grid; rows at one point may share a run, and `propagation` compares its curves on the same
networks.

What is called published is a formula of the source evaluated at that point, a printed figure, a measurement by others,
or a proven bound (then one side only is judged). Nothing is fitted: no simulation reads a reference figure. The same
seed gives the same rows on any machine; exit code 1 means that a row failed. `--out` writes each figure as a page, a
picture and a table. [Words](words.md#mining): gamma, stale, selfish mining...

`make experiments` runs all of them with their defaults and seed {seed}, writes the verdicts below, and a report with
every row and figure into `build/experiments/`. Measured with {version}.

| experiment | claim | rows that hold | sources |
|---|---|---:|---|
"""


# Whose rows stand on the page itself: what today's protocols promise.
_BESIDE = ("hops", "uplinks")
_BESIDE_HEAD = """
## HotStuff-2 and Mysticeti beside their papers

Figures are for {n} replicas, in this order; one alone holds for all. Times are counted in message delays: Delta, and
Mysticeti's patience with a dead leader, last {patience} of them there. A slope of -1 says that twice as many replicas
order half as much.

| what is counted | paper | here | tolerance |
|---|---|---|---|
"""


def page(results: Sequence[tuple[Experiment, Result]]) -> str:
    """The whole document."""
    lines = "".join(
        f"{told(experiment)} | {verdict(result.rows)} | {sources(experiment)} |\n" for experiment, result in results
    )
    return _HEAD.format(seed=SEED, version=source_version()) + lines + beside(results)


def beside(results: Sequence[tuple[Experiment, Result]]) -> str:
    """The papers' figures and ours, if those experiments were run."""
    rows = [row for experiment, result in results if experiment.id in _BESIDE for row in result.rows]
    groups: dict[str, list[Row]] = {}
    for row in rows:
        dead = row.parameters.get("dead")
        groups.setdefault(f"{row.quantity}{f', {dead} dead' if dead else ''}", []).append(row)
    sizes = sorted({int(row.parameters["n"]) for row in rows if "dead" in row.parameters})
    head = _BESIDE_HEAD.format(n=", ".join(map(str, sizes)), patience=PATIENCE)
    return head + "".join(map(_beside, groups, groups.values())) if rows else ""


def _beside(name: str, rows: Sequence[Row]) -> str:
    limit = "at most " if rows[0].origin == "bound" and rows[0].parameters else ""
    columns = ([row.published or 0.0 for row in rows], [row.simulated for row in rows], [row.tolerance for row in rows])
    paper, here, tolerance = (", ".join(dict.fromkeys(map(_digits, column))) for column in columns)
    return f"| {name} | {limit}{paper} | {here} | {tolerance} |\n"


def _digits(value: float) -> str:
    """Four of them."""
    return f"{float(f'{value:.4g}'):,.10g}"


def told(experiment: Experiment) -> str:
    """How the experiment's line begins."""
    return f"| `{experiment.id}` | {experiment.claim}"


def sources(experiment: Experiment) -> str:
    """The papers; `raclette lab list NAME` adds the sections."""
    return "; ".join(dict.fromkeys(paper.source for paper in experiment.papers))


def verdict(rows: Sequence[Row]) -> str:
    """How many of those that can be judged hold."""
    judged = [row.verdict for row in rows if row.verdict in (PASS, FAIL)]
    return f"{judged.count(PASS)} of {len(judged)}"


def text_of(value: Value) -> str:
    """A parameter's value as it is typed on the command line."""
    return ",".join(f"{entry:.10g}" for entry in (value if isinstance(value, tuple) else (value,)))


def write_report(results: Sequence[tuple[Experiment, Result]], folder: Path) -> Path:
    """Every row, figure and note on one page. Raises OSError."""
    from raclette.lab.report.document import Document

    document = Document("Experiments that reproduce papers")
    rows = [row for _, result in results for row in result.rows]
    document.answer([f"{verdict(rows)} values that were simulated are where the papers say."])
    for experiment, result in results:
        document.section(experiment.title)
        document.text(experiment.claim)
        document.verdict(result.verdict != FAIL, f"{verdict(result.rows)} values are where the papers say.")
        for figure in result.figures:
            document.figure(figure)
        with document.folded("All values, sources, and how to run it again"):
            document.table(_COLUMNS, [_cells(row) for row in result.rows])
            document.text("; ".join(map(str, experiment.papers)))
            document.code(f"raclette lab run {experiment.id} --seed {SEED}")
            for note in result.notes:
                document.text(note)
    return document.write(folder)


_COLUMNS = ("quantity", "at", "simulated", "95 % interval", "published", "tolerance", "verdict")


def _cells(row: Row) -> tuple[str, ...]:
    at = ", ".join(f"{name} {value:g}" for name, value in row.parameters.items())
    published = "" if row.published is None else f"{row.published:.6g} ({row.origin})"
    interval = f"{row.low:.6g} to {row.high:.6g}"
    return row.quantity, at, f"{row.simulated:.6g}", interval, published, f"{row.tolerance:.2g}", row.verdict


def run_all(say: Callable[[str], None]) -> list[tuple[Experiment, Result]]:
    """Every experiment with its defaults."""
    results = []
    for experiment in experiments():
        say(experiment.id)
        results.append((experiment, experiment.run(experiment.settings({}, seed=SEED), no_progress)))
    return results


def main() -> None:
    """Write the file and the folder named on the command line."""
    file, *folder = sys.argv[1:]
    results = run_all(lambda name: print(name, file=sys.stderr))
    Path(file).write_text(page(results), encoding="utf-8")
    if folder:
        print(f"wrote {write_report(results, Path(folder[0]))}", file=sys.stderr)


if __name__ == "__main__":
    main()
