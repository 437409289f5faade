"""The generator of the measured parts of docs/study/compare-protocols.md and faulty-validator.md.

`python -m raclette.lab.compare.docs_page FOLDER...`, run in the repository, reads folders that `raclette lab compare
--out` wrote. These are of three kinds.

`comparison.json` has a `Row` for each protocol, seed and *case*: "calm" (no fault), "crash", "liar" (a Byzantine node)
or "partition". It updates the table of results.

`choice.json`, from `--which`, has the best protocols for each simulated network (*place*). It updates the table of
networks, the sentences below it and the picture.

`liars.json`, from `--liars`, updates the table of docs/study/faulty-validator.md.
"""

import sys
from collections.abc import Sequence
from pathlib import Path

import orjson

from raclette.lab.compare import liar_costs_report, timeouts
from raclette.lab.compare.choice import MORE_PLACES, PLACES
from raclette.lab.compare.choice_report import BEST_HEAD
from raclette.lab.compare.plan import CASES
from raclette.lab.compare.ranking import format_mean
from raclette.lab.compare.run import Row, summarise
from raclette.lab.report.names import capital, counted
from raclette.primitives.errors import ConfigError
from raclette.version import VERSION

PAGE, PICTURE = "docs/study/compare-protocols.md", "docs/img/choice.svg"
LIARS_PAGE = "docs/study/faulty-validator.md"
_HEAD = (
    "| protocol | final by | p50 | p99 | messages per block | bytes per block | timeout | longest pause, calm | crash "
    "| liar | partition | p50, liar |"
)


def _version_note() -> str:
    return f"Simulated with Raclette {VERSION}."


def replace_block(page: str, name: str, text: str) -> str:
    """Replace the text between `<!-- name -->` and `<!-- /name -->`. Raises ConfigError if a mark is missing."""
    begin, end = f"<!-- {name} -->\n", f"<!-- /{name} -->"
    before, _, rest = page.partition(begin)
    if end not in rest:
        raise ConfigError(f"the manual's page has no block {name!r}; expected the lines {begin.strip()} and {end}")
    return f"{before}{begin}{text}\n\n{rest[rest.index(end) :]}"


def renew_block(path: Path, name: str, text: str) -> None:
    """Apply `replace_block` to the page at `path`. Raises ConfigError and OSError."""
    path.write_text(replace_block(path.read_text(encoding="utf-8"), name, text), encoding="utf-8", newline="\n")


def table(rows: Sequence[Row]) -> str:
    """Return the totals of the runs, and a Markdown table with the fastest protocol first."""
    summaries = {(summary.protocol, summary.case): summary for summary in summarise(rows)}
    calm = [summary for summary in summaries.values() if summary.case == "calm"]
    # An estimate is (value, low, high). A protocol without a measured latency comes last.
    calm.sort(key=lambda summary: summary.estimates.get("latency_p50_ms", (float("inf"),))[0])
    lines = [
        f"{_version_note()} {sum(row.held for row in rows)} of {counted(len(rows), 'run')} had no violation, and in "
        f"{sum(row.recovered for row in rows)} all transactions became final.",
        "",
        _HEAD,
        "|---|---|" + "---:|" * 10,
    ]
    for summary in calm:
        cells = [
            f"`{summary.protocol}`",
            summary.finality,  # how blocks become final, such as "certificate"
            format_mean(summary, "latency_p50_ms", interval=True),
            *(format_mean(summary, name) for name in ("latency_p99_ms", "messages_per_block", "bytes_per_block")),
            timeouts.cell(summary.timeout_ms, summary.timeout_parameter),
            *(format_mean(summaries[summary.protocol, case], "pause_s") for case in CASES),
            format_mean(summaries[summary.protocol, "liar"], "latency_p50_ms"),
        ]
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines)


def choice(best: Sequence[Sequence[str]], advice: Sequence[str]) -> str:
    """Return the table of the best protocols by network, and the advice that the table does not repeat."""
    # Advice that begins with a network's name repeats a row of the table.
    name_prefixes = tuple(f"{capital(place.name)}:" for place in MORE_PLACES)
    rows = [f"| {' | '.join(row)} |" for row in (BEST_HEAD, ["---"] * len(BEST_HEAD), *best)]
    return "\n".join(
        [*rows, "", *(f"- {line}" for line in advice if not line.startswith(name_prefixes)), "", _version_note()]
    )


def liars(results: liar_costs_report.Results) -> str:
    """Return the worst cells, the table of all cells, and the method."""
    head = results.head()
    rows = [head, ["---", *["---:"] * (len(head) - 1)], *([f"`{case}`", *cells] for case, *cells in results.rows())]
    paragraphs = (
        "\n".join(f"- {sentence}" for sentence in results.answer()),
        f"Each cell has the {liar_costs_report.LEGEND}.",
        "\n".join(f"| {' | '.join(row)} |" for row in rows),
        " ".join(("**Method.**", *results.method(), _version_note())),
    )
    return "\n\n".join(paragraphs)


def renew(root: Path, folder: Path) -> None:
    """Rewrite the parts below `root` that the results in `folder` measure. Raises ConfigError and OSError."""
    if (saved := folder / liar_costs_report.FILE).exists():
        measured = liar_costs_report.Results.from_json(orjson.loads(saved.read_bytes()))
        renew_block(root / LIARS_PAGE, "liars", liars(measured))
        return
    page = (root / PAGE).read_text(encoding="utf-8")
    if (folder / "comparison.json").exists():
        runs = orjson.loads((folder / "comparison.json").read_bytes())["runs"]
        # "recovered" is in the JSON, but is a property of `Row` and not a field.
        rows = [Row(**{key: value for key, value in run.items() if key != "recovered"}) for run in runs]
        page = replace_block(page, "table", table(rows))
    elif (folder / "choice.json").exists():
        results = orjson.loads((folder / "choice.json").read_bytes())
        if "best" not in results:
            raise ConfigError(f"{folder}: choice.json has no key 'best'; repeat `raclette lab compare --which`")
        page = replace_block(page, "which", choice(results["best"], results["advice"]))
        if len(results["best"]) <= len(PLACES):  # a run with `--full` has more networks than the picture is to show
            (root / PICTURE).write_bytes((folder / "choice.svg").read_bytes())
    else:
        raise ConfigError(f"{folder}: no results; expected a folder of `raclette lab compare --out`")
    (root / PAGE).write_text(page, encoding="utf-8", newline="\n")


if __name__ == "__main__":
    if not sys.argv[1:]:
        sys.exit("no folder given; name one or more folders that `raclette lab compare --out` has written")
    try:
        for argument in sys.argv[1:]:
            renew(Path(), Path(argument))
    except (ConfigError, OSError) as error:
        sys.exit(str(error))
