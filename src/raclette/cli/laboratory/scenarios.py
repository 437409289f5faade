"""Command group `raclette scenarios`, and the execution of `raclette sim FILE`.

A *scenario* is a TOML file that defines a simulated network, its workload and its faults; the *library* is the set that
comes with Raclette. Its *fidelity* says what is simulated: "full" nodes, only each consensus "engine", or an "instant"
mining race without a network. `resolve` picks the concrete nodes, faults and *liars* (Byzantine nodes) for one seed.

`run_request` runs a `ScenarioRequest` once for each seed. Each run gives an `Outcome`, with a `report` (its results as
JSON) and optionally a `record` (its blocks, for the HTML report). `build_verdict` merges the outcomes into the
*verdict*: the dict that --json prints, passed around as `summary`. Its main keys are:

- "agreed": no run violated any checked property. Otherwise the command fails, even if the violation was expected.
- "as_expected": the result is what the file's `expect` says.
- "beyond", "beyond_why": whether and why there are more liars than the protocol tolerates.
- "answer": the conclusion, as sentences.
- "runs", "metrics": the report of each run, and statistics over the runs.

Throughout, `put` holds the KEY=VALUE texts of --set.
"""

import json as jsonlib
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer
from rich.text import Text

from raclette.cli.commands import examples
from raclette.cli.extras import DRAWING, need
from raclette.cli.laboratory.playback import PlaybackFile
from raclette.cli.laboratory.run_progress import run_progress
from raclette.cli.laboratory.violations import show_blame, show_violations
from raclette.cli.output import (
    USAGE,
    VERDICT_FAILED,
    Json,
    console,
    errors,
    fail,
    interrupted,
    non_empty,
    one_line_errors,
    print_json,
    print_pairs,
    remark,
)
from raclette.cli.progress_bars import progress_bar
from raclette.cli.results import SCENARIO, report_for, write_report
from raclette.cli.summaries import print_notes
from raclette.cli.tables import print_table
from raclette.cli.values import read_values
from raclette.primitives.gc_tuning import importing
from raclette.system.shell import command_line

if TYPE_CHECKING:
    from raclette.lab.report.committees import Table
    from raclette.lab.scenario import Outcome, Scenario, ScenarioFile

# Width in characters of the tables that list a run's voters (its *committees*), also when the output is piped.
COMMITTEE_TABLE_WIDTH = 100
SHOWN_FAILURES_MAX = 20
# Rows below a run's results: the verdict, the path of a page or report, and the shell's prompt.
CLOSING_ROWS = 4


Beyond = Annotated[
    bool, typer.Option("--beyond", help="Allow more Byzantine nodes than the protocol tolerates; the report notes it.")
]
Set = Annotated[
    list[str] | None,
    typer.Option(
        "--set", metavar="KEY=VALUE", help="A parameter of the protocol, or a scenario's key or variable; repeatable."
    ),
]
FanOut = Annotated[
    int | None,
    typer.Option(
        min=2, metavar="N", help="Link a scenario's validators with each other, and each other node with N nodes."
    ),
]


def fan_out_keys(fan_out: int | None) -> list[str]:
    """Return the values of `--set` that `--fan-out` stands for."""
    return [] if fan_out is None else [f"topology={{kind='fanout', fan_out={fan_out}}}"]


@examples("raclette scenarios list", "raclette scenarios list --json")
@one_line_errors
def list_(json: bool = Json) -> None:
    """List the scenarios that come with Raclette."""
    _list(json)


def _list(json: bool) -> None:
    from raclette.lab.scenario import library

    entries = library()
    if json:
        print_json([entry._asdict() for entry in entries])
        return
    columns = ("name", "what it shows", "protocol", "nodes", "expected")
    print_table(
        "", columns, ((e.name, e.title, e.protocol, f"{e.nodes:,}", e.expect) for e in entries), numbers=["nodes"]
    )
    console.print("Run one: raclette sim NAME. Read it: raclette scenarios show NAME.", markup=False)


@examples("raclette scenarios show flaky-network", "raclette scenarios show churn --json")
@one_line_errors
def show(
    name: Annotated[str, typer.Argument(help="A library scenario or a file.")],
    json: bool = Json,
) -> None:
    """Print a scenario file with its comments; with --json, its parsed values."""
    from raclette.lab.scenario import open_scenario, read_scenario

    file = open_scenario(name)
    if json:
        scenario = read_scenario(file, beyond=True)
        print_json({"name": file.name, **scenario.model_dump(mode="json", by_alias=True, exclude={"variables"})})
    else:
        console.print(file.text, end="", markup=False, soft_wrap=True)


@examples("raclette scenarios check mine.toml", "raclette scenarios check flaky-network --set nodes=7")
@one_line_errors
def check(
    file: Annotated[str, typer.Argument(help="A scenario file, or a name of the library.")],
    put: Set = None,
    beyond: Beyond = False,
    json: bool = Json,
) -> None:
    """Validate a scenario file without running it. Errors name the line, the key and the accepted values."""
    from raclette.lab.scenario import open_scenario, read_scenario, resolve
    from raclette.lab.scenario.run import check_start

    opened = open_scenario(file)
    scenario = read_scenario(opened, read_values(put or []), beyond=beyond)
    _print_table_summaries(opened, put or [])
    resolved = resolve(scenario, scenario.seeds[0])
    check_start(resolved, opened.folder)
    # `raclette lab testbed` uses real processes, so it cannot run every scenario. `mischief` is attacks by clients.
    runs_on_processes = (
        scenario.fidelity == "full"
        and not (resolved.liars or scenario.changes or scenario.workload.mischief)
        and all(plan.fault.on_processes for plan in resolved.faults)
    )
    facts = {
        "valid": True,
        "scenario": opened.name,
        "protocol": scenario.protocol.name,
        "nodes": len(resolved.power),  # `power` has one entry for each node
        "fidelity": scenario.fidelity,
        "seeds": len(scenario.seeds),
        "liars": {f"n{node:02d}": str(spec) for node, spec in resolved.liars.items()},
        "faults": len(resolved.faults),
        "on_processes": runs_on_processes,
        "beyond": resolved.beyond,
    }
    if json:
        print_json(facts)
    else:
        print_pairs("", {name.replace("_", " "): value for name, value in facts.items() if value not in ("", {})})


def _print_table_summaries(file: ScenarioFile, put: Sequence[str]) -> None:
    """Print what was read from the files of latencies and links that the scenario names."""
    from raclette.lab.scenario import with_values
    from raclette.lab.scenario.load import table_summaries

    print_notes(table_summaries(with_values(file.raw, read_values(put)), file.folder))


class ScenarioRequest:
    """A `raclette sim` invocation: `source` as typed, its `file`, and the `scenario` parsed with the options."""

    def __init__(self, source: str, *, put: Sequence[str], beyond: bool, seed: int | None, seeds: int) -> None:
        """Read the scenario. `seeds` 0 means the file's count, or one if `seed` is given. Raises ConfigError."""
        with importing():  # pauses garbage collection, to speed up the import
            from raclette.lab.scenario import open_scenario, read_scenario

        self.source, self.put, self.wants_beyond = source, list(put), beyond
        values = read_values(put)
        self.file: ScenarioFile = open_scenario(source)
        self.scenario: Scenario = read_scenario(self.file, values, beyond=beyond)
        self.heading = self.file.heading(self.scenario.title, values)
        self._seed_options: list[str] = []  # --seed and --seeds, for `replay_all_command`
        if seed is not None or seeds:
            # The override may need the file's first seed, so the scenario is parsed a second time.
            first = self.scenario.seeds[0] if seed is None else seed
            values["seeds"] = {"first": first, "count": max(1, seeds)}
            self._seed_options = ["--seed", str(first), *(["--seeds", str(seeds)] if seeds > 1 else [])]
            self.scenario = read_scenario(self.file, values, beyond=beyond)

    def print_table_summaries(self) -> None:
        """Print what is read from the scenario's files of latencies and links."""
        _print_table_summaries(self.file, self.put)

    def with_first_seed(self) -> ScenarioRequest:
        """Return the same request for the first seed only."""
        seeds = self.scenario.seeds
        if len(seeds) == 1:
            return self
        return ScenarioRequest(self.source, put=self.put, beyond=self.wants_beyond, seed=seeds[0], seeds=0)

    def cautions(self) -> list[str]:
        """Return warnings about a user file's parameters; library scenarios choose theirs on purpose."""
        from raclette.lab.scenario import resolve, to_config
        from raclette.sim.config import cautions

        if self.scenario.fidelity == "instant" or not Path(self.source).is_file():
            return []
        return cautions(to_config(resolve(self.scenario, self.scenario.seeds[0]), self.file.folder))

    def size_notes(self) -> list[str]:
        """Return advice on how to speed up a slow simulation of many full nodes."""
        from raclette.lab.scenario import resolve, to_config
        from raclette.sim.graph_of_run import size_notes

        if self.scenario.fidelity != "full":
            return []
        return size_notes(to_config(resolve(self.scenario, self.scenario.seeds[0]), self.file.folder))

    def replay_command(self, seed: int, command: str = "sim", options: Sequence[str] = ()) -> str:
        """Return the command that runs only this seed, with extra `options`."""
        return self._command(["--seed", str(seed), *options], command)

    def replay_all_command(self) -> str:
        """Return the command that runs every seed again."""
        return self._command(self._seed_options)

    def _command(self, options: list[str], command: str = "sim") -> str:
        words = ["raclette", *command.split(), self.source, *options]
        for pair in self.put:
            words += ["--set", pair]
        return command_line([*words, *(["--beyond"] if self.wants_beyond else [])])


def run_request(request: ScenarioRequest, *, json: bool, out: Path | None, jobs: int) -> None:
    """Run every seed in `jobs` processes (0: one for each core), then report and exit as `report_outcomes` does."""
    folder = check_report_folder(request, out)
    if not json:
        print_cautions(request.size_notes())
    outcomes, all_finished = _run_seeds(request, jobs, record=folder is not None)
    report_outcomes(request, outcomes, json=json, folder=folder, all_finished=all_finished)


def check_report_folder(request: ScenarioRequest, out: Path | None) -> Path | None:
    """Return the folder for the HTML report, or None without --out. Raises ConfigError if it is unusable."""
    folder = report_for(out, scenario=request.file.text)
    if folder is not None:
        need(*DRAWING)  # the optional packages for charts must be installed
    return folder


def report_outcomes(
    request: ScenarioRequest,
    outcomes: Sequence[Outcome],
    *,
    json: bool,
    folder: Path | None,
    all_finished: bool = True,
    playback: PlaybackFile | None = None,
    write_error: str = "",
) -> None:
    """Print the verdict, write a report if there is a `folder`, and exit with the verdict's code.

    After an interruption (not `all_finished`), only verdict.json is written. `playback` is the page that replays the
    run, if the user has asked for one. `write_error` is the message of a write that failed in the caller, or "".
    For the exit code, a failed write outranks an interruption, which outranks a violation.
    """
    progress_text = f"{len(outcomes)} of {len(request.scenario.seeds)} runs had ended"
    if not outcomes:
        interrupted(progress_text)  # exits
    summary = build_verdict(request, outcomes)
    if folder is not None:
        write = _write_report_files if all_finished else _write_verdict
        # `write_report` deletes the old report first, and returns an error message or "".
        write_error += write_report(folder, lambda: write(request, summary, outcomes, folder))
    if json:
        print_json(summary | ({"page": str(playback.path)} if playback is not None and not write_error else {}))
    else:
        report_folder = folder if all_finished and not write_error else None
        show_verdict(summary | {"title": request.heading}, request.scenario, report_folder)
        if playback is None and summary["failures"]:
            console.print("see it happen: the replay with --explore", markup=False)
        elif playback is not None and not write_error:
            playback.print_path()
    if write_error:
        fail(write_error, USAGE)
    if not all_finished:
        interrupted(progress_text)
    if not summary["agreed"]:
        raise typer.Exit(VERDICT_FAILED)


def _run_seeds(request: ScenarioRequest, jobs: int, *, record: bool) -> tuple[list[Outcome], bool]:
    """Return the finished outcomes in seed order, and whether all finished. `record` keeps data for a report."""
    from raclette.lab.scenario import run_scenario, run_seed
    from raclette.system.usage import usable_cores

    scenario = request.scenario
    finished: list[Outcome] = []
    if len(scenario.seeds) == 1:
        # Show the progress within the only run: `follow` hooks into the simulation before it starts.
        with suppress(KeyboardInterrupt), run_progress(request.file.name) as follow:
            finished.append(run_seed(scenario, scenario.seeds[0], request.file.folder, record=record, before=follow))
        return finished, bool(finished)
    with progress_bar() as progress:
        bar = progress.add_task(request.file.name, total=len(scenario.seeds))

        def on_outcome(outcome: Outcome) -> None:
            finished.append(outcome)
            progress.advance(bar)

        try:
            jobs = jobs or usable_cores()
            return run_scenario(scenario, request.file.folder, jobs=jobs, record=record, progress=on_outcome), True
        except KeyboardInterrupt:
            return sorted(finished, key=lambda outcome: scenario.seeds.index(outcome.seed)), False


def build_verdict(request: ScenarioRequest, outcomes: Sequence[Outcome]) -> dict[str, Any]:
    """Return the verdict, with a replay command for every failed seed."""
    from raclette.lab.scenario import verdict

    summary = verdict(request.file.name, request.scenario, outcomes)
    summary["cautions"] = request.cautions()
    summary["failures"] = [
        {
            "seed": outcome.seed,
            "violations": outcome.violations,
            "blame": outcome.report.get("verdict", ""),  # in a run's report, this key says who is at fault
            "replay": request.replay_command(outcome.seed),
        }
        for outcome in outcomes
        if not outcome.agreed
    ]
    return summary


def print_cautions(cautions: Sequence[str]) -> None:
    """Print warnings about the chosen parameters."""
    for caution in cautions:
        errors.print(f"note: {caution}", markup=False, soft_wrap=True)


def show_verdict(summary: Mapping[str, Any], scenario: Scenario, out: Path | None) -> None:
    """Print the verdict as text, conclusion first. `out` is the folder of the HTML report, if one was written."""
    from raclette.lab.report.names import counted
    from raclette.lab.report.run_summary import attack_result

    print_cautions(summary["cautions"])
    _show_results(summary)
    if summary["beyond"]:
        remark("beyond:", summary["beyond_why"], "yellow")
    show_violations(summary["violations"])
    for failure in summary["failures"][:SHOWN_FAILURES_MAX]:
        show_blame(failure["blame"])
        console.print(f"  replay: {failure['replay']}", markup=False, soft_wrap=True)
    headline = (
        "everything held" if summary["agreed"] else f"{counted(len(summary['failures']), 'run')} broke a property"
    )
    expected = "as expected" if summary["as_expected"] else f"the file expects {scenario.expect!r}"
    if summary["agreed"] and not summary["as_expected"]:
        expected = f"but {expected}"
    if summary["as_expected"] and not summary["agreed"]:
        expected += f": the file expects {scenario.expect!r}. Every violation gives exit code 1"
    # An attack within the protocol's rules violates no property, so "everything held" would hide its success.
    if summary["agreed"] and summary["as_expected"] and (achieved := attack_result(summary["runs"])):
        remark("result:", achieved, "yellow")
    else:
        remark(f"{headline},", expected, "green" if summary["agreed"] else "red")
    if out is not None:
        console.print(f"report: {out / 'report.html'}", markup=False, soft_wrap=True)


def _show_results(summary: Mapping[str, Any]) -> None:
    """Print the conclusion and committees, then metrics and settings.

    If the conclusion and committees have scrolled off the terminal by then, they are printed again.
    """
    from raclette.lab.report.committees import committee_tables
    from raclette.lab.report.names import counted

    tables = list(committee_tables(summary["runs"][0], summary["runs"][0]["seed"]))
    conclusion = Text("".join(f"{sentence}\n" for sentence in summary["answer"]))
    with console.capture() as results:  # captured, to count its lines
        console.print(Text(summary["title"] or summary["scenario"], style="bold"))
        console.print(conclusion, width=COMMITTEE_TABLE_WIDTH if tables else None)
        _show_committees(tables)
        _show_metrics(summary, counted(len(summary["seeds"]), "run"))
        for note in summary["notes"]:
            console.print(Text(note, style="dim"), soft_wrap=not console.is_terminal)
        shown = ("scenario", "protocol", "ledger", "nodes", "network", "fidelity", "liars", "digest")
        print_pairs("", non_empty({key: summary[key] for key in shown if key in summary}))
    print(results.get(), end="", file=console.file, flush=True)
    if console.is_terminal and results.get().count("\n") + CLOSING_ROWS > console.height:
        console.print()
        console.print(conclusion, end="\n" if tables else "")
        _show_committees(tables)


def _show_committees(tables: Sequence[Table]) -> None:
    """Print the tables of a run's voters, for protocols that choose them by stake or by mining."""
    from raclette.lab.report.committees import NUMBERS

    for table in tables:
        print_table(table.title, table.head, table.rows, numbers=NUMBERS, width_max=COMMITTEE_TABLE_WIDTH)
        console.print(Text(table.note, style="dim"), width=COMMITTEE_TABLE_WIDTH)
        console.print()


def _show_metrics(summary: Mapping[str, Any], title: str) -> None:
    """Print the metrics with display names, units and their scenario keys."""
    from raclette.lab.figures.amounts import say
    from raclette.lab.report.names import capital
    from raclette.lab.scenario.metrics import METRICS

    # Key of a statistic -> column heading. One run has only a value; several also have a confidence interval and range.
    statistics = {"mean": "mean", "low": "95 % from", "high": "to", "min": "least", "max": "most"}
    headings = statistics if len(summary["seeds"]) > 1 else {"mean": "value"}
    # "published" is the value that theory predicts. Its column appears only if some metric has one.
    has_theory = any("published" in entry for entry in summary["metrics"].values())
    rows = []
    for name, entry in summary["metrics"].items():
        # `say` formats a number with its unit.
        cells = ["" if entry[key] is None else say(entry[key], entry["unit"]) for key in headings]
        if has_theory:
            cells.append(say(entry["published"], entry["unit"]) if "published" in entry else "")
        rows.append([capital(METRICS[name].called), *cells, name])
    columns = ["", *headings.values(), *(["theory"] if has_theory else []), "metric"]
    print_table(title, columns, rows, numbers=(*headings.values(), "theory"))


def _write_report_files(
    request: ScenarioRequest, summary: Mapping[str, Any], outcomes: Sequence[Outcome], out: Path
) -> None:
    """Write report, verdict, scenario and the record of each run."""
    from raclette.lab.report.run import Run, write_run_report

    notes = [f"More liars than claimed: {summary['beyond_why']}."] if summary["beyond"] else []
    if not summary["agreed"] and summary["as_expected"]:
        notes.append("This is what the scenario wants to show.")
    if request.put:
        notes.append("Changed: " + ", ".join(request.put) + ".")
    notes += summary["notes"]
    runs = [Run(outcome.report, outcome.record) for outcome in outcomes if outcome.record is not None]
    out.mkdir(parents=True, exist_ok=True)
    if runs:
        write_run_report(
            runs,
            out,
            title=request.heading,
            scenario=request.file.text,
            replay=request.replay_all_command(),
            notes=notes,
            replay_of=request.replay_command,
            answer=summary["answer"],
            metrics=request.scenario.metrics,
        )
    (out / SCENARIO).write_text(request.file.text, encoding="utf-8", newline="\n")
    _write_verdict(request, summary, outcomes, out)
    records = out / "records"
    records.mkdir(exist_ok=True)
    for run in runs:
        (records / f"seed-{run.seed}.json").write_text(
            jsonlib.dumps(run.record.to_json()), encoding="utf-8", newline="\n"
        )


def _write_verdict(
    request: ScenarioRequest, summary: Mapping[str, Any], outcomes: Sequence[Outcome], out: Path
) -> None:
    """Write only verdict.json. The unused parameters make it interchangeable with `_write_report_files`."""
    out.mkdir(parents=True, exist_ok=True)
    (out / "verdict.json").write_text(jsonlib.dumps(summary, indent=1) + "\n", encoding="utf-8", newline="\n")
