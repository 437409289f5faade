"""Compare all benchmarks with an earlier installation. Exit code 1: a loss of more than a fifth, or a failed run."""

import argparse
import json
import sys
import tempfile
import time
from pathlib import Path
from statistics import median
from typing import Any

from raclette.cli.benchmarks.all import machine
from raclette.cli.tables import print_table
from speed.comparison import ERROR, FAILURES, LOSS, compare
from speed.installation import Installation
from speed.jobs import JOBS, Job

HEAD = ("row", "unit", "FROM", "now", "speed", "range", "best", "by calls", "pairs", "verdict")
METHOD = """\
`make speed FROM=COMMIT` takes ONLY and PAIRS. The rows are in `tools/speed/jobs.py`; `single` selects `single-cpu`
and `single-latency`.

`build/speed-from.json` has every run. Both commits' nodes get the present load generator; other rows run each
commit's own command. With `anvil` on the PATH, the contract suite runs on it too. `lab bench hostile` is not
compared: `make nightly` checks it against its own limits.

`up-warm` and `up-cold` add up the CPU time of `up`, its descendants and one `send`, with a full and an empty cache
of machine code. `up-memory` is the network's proportional set size after that payment. For a new row, add a job to
`JOBS`: `whole` measures a command that exits, and `tools/speed/starts.py` has those that keep running.

Equal runs can differ by a factor of two, so no loss is declared from fewer than five pairs, and a row is repeated,
up to nine pairs, while its pairs lie on both sides of 0.8; with fewer than three pairs it passes only above 0.92.
Commands with a fixed amount of work also have their function calls counted, which other load does not change. If
nine pairs still disagree, the row fails if the ratio of the calls is below 0.8, or the geometric mean of the median
and the best ratio is.
"""
LEGEND = """FROM, now: medians. speed: the median pair's ratio; above 1 is faster. range: of all pairs.
best: the ratio of each side's best run. by calls: FROM's function calls over today's."""


def chosen_jobs(only: str, pairs: int | None) -> list[Job]:
    """Return the jobs with the rows that `only` names, whole or up to a hyphen. Raises ValueError."""
    names = [row.name for job in JOBS for row in job.rows]
    chosen = set()
    for word in only.replace(",", " ").split() or names:
        if not (found := {name for name in names if f"{name}-".startswith(f"{word}-")}):
            raise ValueError(f"{word!r} is not a row; accepted are {', '.join(names)}")
        chosen |= found
    jobs = (
        job._replace(rows=[row for row in job.rows if row.name in chosen], pairs=pairs or job.pairs) for job in JOBS
    )
    return [job for job in jobs if job.rows]


def cells(row: dict[str, Any]) -> list[Any]:
    if "ratio" not in row:
        return [row["name"], *[""] * (len(HEAD) - 2), row["verdict"]]
    old, new = (f"{value:,.0f}" if value >= 100 else f"{value:.3g}" for value in map(median, (row["old"], row["new"])))
    ratio, low, high, best, calls = (
        f"{row[key]:.2f}" if row[key] else "" for key in ("ratio", "lowest", "highest", "best", "by_calls")
    )
    return [row["name"], row["unit"], old, new, ratio, f"{low}-{high}", best, calls, len(row["new"]), row["verdict"]]


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(
        prog="speed", description=__doc__, epilog=METHOD, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("venv", type=Path, help="environment of the earlier commit")
    parser.add_argument("--only", default="", help='rows, such as "single hunt" (default: all)')
    parser.add_argument("--pairs", type=int, choices=range(1, 100), metavar="N", help="least pairs (default: 1 to 3)")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write every run's figures there, after each job")
    options, start, rows = parser.parse_args(arguments), time.monotonic(), []
    with tempfile.TemporaryDirectory(prefix="raclette-speed-") as caches:
        try:
            jobs = chosen_jobs(options.only, options.pairs)
            old = Installation(str(options.venv.absolute() / "bin/python"), Path(caches, "old"))
            new = Installation(sys.executable, Path(caches, "new"))
        except FAILURES as error:
            parser.error(str(error))
        if old.interpreter != new.interpreter:
            parser.error(f"{options.venv} has Python {old.interpreter}; expected is {new.interpreter}")
        about = {"machine": machine(), "from": old.version, "now": new.version}
        for number, job in enumerate(jobs, 1):
            title = f"job {number} of {len(jobs)}, {job.rows[0].name}"

            def progress(step: str, title: str = title) -> None:
                print(f"{(time.monotonic() - start) / 60:4.1f} min  {title}: {step}", file=sys.stderr, flush=True)

            rows += (found := compare(job, old, new, progress))
            progress("; ".join(f"{row['name']} {cells(row)[HEAD.index('speed')]} {row['verdict']}" for row in found))
            if options.json:
                options.json.write_text(json.dumps(about | {"rows": rows}, indent=1), "utf-8")
    print(f"{new.version} against {old.version}; {', '.join(about['machine'].values())}", flush=True)
    print_table("", HEAD, map(cells, rows), numbers=HEAD[2:-1])
    print(LEGEND, *(f"{row['name']}: {row['note']}" for row in rows if "note" in row), sep="\n")
    if failed := [row["name"] for row in rows if row["verdict"] in (LOSS, ERROR)]:
        print(f"error: slower by more than a fifth, or failed: {', '.join(failed)}", file=sys.stderr)
    return int(bool(failed))


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
