"""Generator of `docs/study/published-results.md`.

`python -m raclette.lab.experiments.reference FILE [FOLDER]` runs all experiments (about 15 minutes), and writes the
page to FILE and a full report to FOLDER.

An experiment simulates a paper's claim. Each `Row` of its result compares one `simulated` value with a *reference*,
and arrives here already judged: PASS, FAIL, or neither if it has no reference. `Row.published` is the source's value
(or None), and `Row.origin` its kind. The page has three tables, each under one of the `HEAD` texts: the pass counts
of every experiment, `bft_table` and `mining_table`. The results quoted in those texts must be updated by hand.
"""

import sys
from collections.abc import Callable, Sequence
from pathlib import Path

from raclette.lab.experiments.contract import FAIL, PASS, Experiment, Result, Row, Value, no_progress
from raclette.lab.experiments.hops import TIMEOUT_DELAYS
from raclette.lab.experiments.registry import experiments
from raclette.version import VERSION

SEED = 1
_HEAD = """# Reproduce published results

```console
$ raclette lab list                         # list the experiments
$ raclette lab list selfish                 # its parameters, papers and bounds
$ raclette lab run selfish --out figures    # about 20 seconds: simulated, published, tolerance, verdict
$ raclette lab run double-spend --set q=0.2 --set z=5    # about 3 seconds
```

Each row compares a simulated value with a reference ([terms](../concepts/glossary.md#mining)). Exit code 1 \
means that a row
failed. `--out` writes each figure as a page, a picture and a table.

- **Published values** are numbers from a paper. `lab/experiments/data/published.json` in the package says where each
  was read; that is a third party's copy or quotation. A row whose source we could not open is marked `unchecked`, and
  is not counted here.
- **Theory** is a formula or a bound, which Raclette evaluates. A bound is checked on one side.
- **Own references** come from our run of another program or search, so they only show that two computations agree.
- **Tolerances** are fixed in advance. Unless a row says otherwise, chance exceeds them once in 16,000 comparisons: four
  standard errors if theory gives the variance, else Student's quantile (4.4 for 50 batches, 8.5 for 8 runs, 33 for 4).
  The mean wait in `responsiveness` is skewed, so its tolerance is larger above the formula than below it.
- **Unjudged rows** have no reference, or settings at which it says nothing: the sample is too small, or an assumption
  of the theory does not hold. For such settings, a note below the table gives the reason (`why_unjudged` in JSON).
- **Intervals** are 95 %, by Student's t or batch means. Exact values, maxima and single runs have none.
- **Seeds** give the same rows on every [tested system](../start/versions.md#where-seeds-are-tested).
  Each grid point has its own draws, the same in any grid. Rows at one
  point may share a run; `propagation` uses the same networks for all curves.

`make experiments` runs all of them with their defaults and seed {seed}, writes the verdicts below, and a report with
every row and figure into `build/experiments/`. A cell counts the rows that pass. Measured with Raclette {version}.

| experiment | claim | published values | theory | own references | sources |
|---|---|---:|---:|---:|---|
"""


# Experiments whose rows all appear on the page, beside their papers' figures.
_BFT_EXPERIMENTS = ("hops", "uplinks")
_BFT_HEAD = """
## HotStuff-2 and Mysticeti beside their papers

A row's figures are for its numbers of replicas, in this order; a single figure applies to all. Times are in message
delays. Delta and Mysticeti's leader timeout are {patience} delays. A slope of -1 means that doubling the replicas
halves the throughput. Delays, messages and signatures leave out Mysticeti's first round, which is empty here (MYS-38).
HotStuff's bound on throughput counts only the copies to a quorum, since the next leader then begins to send.
Here proposals carry the transactions. Whole nodes gossip them and propose short ids, so Mysticeti gains little there.

| quantity | replicas | paper | Raclette | tolerance |
|---|---|---|---|---|
"""


# Experiments of which the page shows only the rows that compare with a number printed in a paper.
_MINING_EXPERIMENTS = ("stubborn-map", "uniform-tie-breaking", "publish-or-perish", "uncle-rewards")
_MINING_HEAD = """
## Mining attacks beside their papers

**The best attack on `publish-or-perish` earns more than the paper says**: 0.652 instead of 0.64 at a share of 0.48,
which is outside the tolerance, as are the shares 0.4 and 0.45. When honest miners extend the attacker's branch, the
authors' process drops the uncle of a withheld block, and counts an uncle for the honest block even if none exists. The
rows "in the authors' model" adopt both simplifications to explain that difference, so they are no blind test.
`raclette lab attack` makes neither simplification, and the rule's engines pay what it computes.

**With `--set k=1` or `k=2`, rows at large shares are unjudged.** An overflow in the authors' code raises their figures
there; without it, they agree with Raclette's within 0.0001.

**Sapirshtein et al.** give seven revenues for gamma 0 and races of up to 95 blocks. At a share of 0.475,
`raclette lab attack` finds 0.80184, which misses their 0.80172 by more than the tolerance of 0.0001.
Where a race is cut off, its attacker may still override. If it must adopt, all seven agree within 0.00001:
`raclette lab run optimal-selfish --set top=95 --set gamma=0 --set alpha=1/3,0.35,0.375,0.4,0.425,0.45,0.475`.

| experiment | quantity | at | published | Raclette | tolerance | verdict |
|---|---|---|---|---|---|---|
"""


def page(results: Sequence[tuple[Experiment, Result]]) -> str:
    """Return the page in Markdown."""
    lines = "".join(
        f"{row_start(experiment)} | {_pass_count_cells(result.rows)} | {sources(experiment)} |\n"
        for experiment, result in results
    )
    return _HEAD.format(seed=SEED, version=VERSION) + lines + bft_table(results) + mining_table(results)


def mining_table(results: Sequence[tuple[Experiment, Result]]) -> str:
    """Return the table of `_MINING_EXPERIMENTS`, or "" if they were not run."""
    lines = []
    for experiment, result in results:
        for row in result.rows if experiment.id in _MINING_EXPERIMENTS else ():
            if row.origin == "printed":  # the reference is a number from a paper's table or text
                quantity, at, *_, tolerance, judged = _cells(row)  # in the order of `_COLUMNS`
                figures = f"{row.published:.4g} | {row.simulated:.5f} | {tolerance}"
                lines.append(f"| {experiment.id} | {quantity} | {at} | {figures} | {judged} |\n")
    return _MINING_HEAD + "".join(lines) if lines else ""


def bft_table(results: Sequence[tuple[Experiment, Result]]) -> str:
    """Return the table of `_BFT_EXPERIMENTS`, or "" if they were not run."""
    rows = [row for experiment, result in results if experiment.id in _BFT_EXPERIMENTS for row in result.rows]
    groups: dict[str, list[Row]] = {}  # by the name of their table line; a line covers all numbers of replicas
    for row in rows:
        dead = row.parameters.get("dead")  # the number of crashed leaders
        groups.setdefault(f"{row.quantity}{f', {dead} dead' if dead else ''}", []).append(row)
    head = _BFT_HEAD.format(patience=TIMEOUT_DELAYS)  # the protocols' timeout, in message delays
    return head + "".join(map(_bft_table_line, groups, groups.values(), strict=True)) if rows else ""


def _bft_table_line(name: str, rows: Sequence[Row]) -> str:
    """Return one table line for a quantity. Each cell lists its rows' distinct values; a missing reference is 0.

    The parameter "n" is the number of replicas. A quantity without it, such as a slope, is shown for "all".
    """
    relation = rows[0].relation and f"{rows[0].relation} "  # "at least ", "at most " or ""
    columns = ([row.published or 0.0 for row in rows], [row.simulated for row in rows], [row.tolerance for row in rows])
    paper, simulated, tolerance = (", ".join(dict.fromkeys(map(_digits, column))) for column in columns)
    sizes = ", ".join(f"{row.parameters['n']:g}" for row in rows if "n" in row.parameters) or "all"
    return f"| {name} | {sizes} | {relation}{paper} | {simulated} | {tolerance} |\n"


def _digits(value: float) -> str:
    """Format with four significant digits, writing 12345.6 as "12,350" rather than with an exponent."""
    return f"{float(f'{value:.4g}'):,.10g}"


def row_start(experiment: Experiment) -> str:
    """Return the first two cells of the experiment's line in the first table."""
    return f"| `{experiment.id}` | {experiment.claim}"


def sources(experiment: Experiment) -> str:
    """Return the citations of the experiment's papers, each once and without section numbers."""
    return "; ".join(dict.fromkeys(paper.source for paper in experiment.papers))


def pass_count_text(rows: Sequence[Row]) -> str:
    """Return a text such as "7 of 8": the rows that pass, of those that have a reference."""
    judged = [row.verdict for row in rows if row.verdict in (PASS, FAIL)]
    return f"{judged.count(PASS)} of {len(judged)}"


def _pass_count_cells(rows: Sequence[Row]) -> str:
    """Return the cells for published values, theory and own references."""
    # `Row.origin` by cell: a paper's number or measurement; its formula or bound; our own computation ("" if there is
    # no published value). The remaining origin, "unchecked", counts nowhere.
    kinds = ("printed", "measured"), ("formula", "bound"), ("own", "")
    cells = (pass_count_text([row for row in rows if row.origin in origins]) for origins in kinds)
    return " | ".join("-" if cell == "0 of 0" else cell for cell in cells)


def text_of(value: Value) -> str:
    """Format a parameter's number, or tuple of numbers, as `--set` takes it. `raclette lab` uses this."""
    return ",".join(f"{entry:.10g}" for entry in (value if isinstance(value, tuple) else (value,)))


def write_report(results: Sequence[tuple[Experiment, Result]], folder: Path) -> Path:
    """Write all rows, figures and notes as one report in `folder`, and return its path. Raises OSError."""
    from raclette.lab.report.document import Document

    document = Document("Experiments that reproduce papers")
    rows = [row for _, result in results for row in result.rows]
    document.answer([f"{pass_count_text(rows)} simulated values agree with their references."])
    for experiment, result in results:
        document.section(experiment.title)
        document.text(experiment.claim)
        document.verdict(result.verdict != FAIL, f"{pass_count_text(result.rows)} values agree with their references.")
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
    """Format a row for `_COLUMNS`; "at" lists the parameters at which it was measured."""
    at = ", ".join(f"{name} {value:g}" for name, value in row.parameters.items())
    published = "" if row.published is None else f"{row.relation} {row.published:.6g} ({row.origin})".lstrip()
    interval = f"{row.low:.6g} to {row.high:.6g}"
    return row.quantity, at, f"{row.simulated:.6g}", interval, published, f"{row.tolerance:.2g}", row.verdict


def run_all(say: Callable[[str], None]) -> list[tuple[Experiment, Result]]:
    """Run every experiment with its defaults."""
    results = []
    for experiment in experiments():
        say(experiment.id)
        results.append((experiment, experiment.result(experiment.settings({}, seed=SEED), no_progress)))
    return results


def main() -> None:
    """Write the file and the folder named on the command line."""
    file, *folder = sys.argv[1:]
    results = run_all(lambda name: print(name, file=sys.stderr))
    Path(file).write_text(page(results), encoding="utf-8", newline="\n")
    if folder:
        print(f"wrote {write_report(results, Path(folder[0]))}", file=sys.stderr)


if __name__ == "__main__":
    main()
