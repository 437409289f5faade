"""Command group `raclette scenarios`, and the execution of `raclette sim FILE`."""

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
    print_table,
    remark,
)
from raclette.cli.progress_bars import progress_bar
from raclette.cli.results import SCENARIO, report_for, write_report
from raclette.cli.summaries import print_notes
from raclette.cli.values import read_values
from raclette.primitives.gc_tuning import importing
from raclette.system.shell import command_line

if TYPE_CHECKING:
    from raclette.lab.report.committees import Table
    from raclette.lab.scenario import Outcome, Scenario, ScenarioFile

# The width of the committees' tables, also in a pipe.
POINT_COLUMNS = 100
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
    _tell_tables(opened, put or [])
    resolved = resolve(scenario, scenario.seeds[0])
    check_start(resolved, opened.folder)
    found = {
        "valid": True,
        "scenario": opened.name,
        "protocol": scenario.protocol.name,
        "nodes": len(resolved.power),
        "fidelity": scenario.fidelity,
        "seeds": len(scenario.seeds),
        "liars": {f"n{node:02d}": str(spec) for node, spec in resolved.liars.items()},
        "faults": len(resolved.faults),
        "on_processes": scenario.fidelity == "full"
        and not (resolved.liars or scenario.changes or scenario.workload.mischief)
        and all(plan.fault.on_processes for plan in resolved.faults),
        "beyond": resolved.beyond,
    }
    if json:
        print_json(found)
    else:
        print_pairs("", {name.replace("_", " "): value for name, value in found.items() if value not in ("", {})})


def _tell_tables(file: "ScenarioFile", put: Sequence[str]) -> None:
    from raclette.lab.scenario import with_values
    from raclette.lab.scenario.load import table_summaries

    print_notes(table_summaries(with_values(file.raw, read_values(put)), file.folder))


class ScenarioRequest:
    """The scenario and options of a `raclette sim FILE` invocation."""

    def __init__(self, source: str, *, put: Sequence[str], beyond: bool, seed: int | None, seeds: int) -> None:
        """Read the scenario. `seeds` 0 means the file's count, or one if `seed` is given. Raises ConfigError."""
        with importing():
            from raclette.lab.scenario import open_scenario, read_scenario

        self.source, self.put, self.wants_beyond = source, list(put), beyond
        values = read_values(put)
        self.file: ScenarioFile = open_scenario(source)
        self.scenario: Scenario = read_scenario(self.file, values, beyond=beyond)
        self.heading = self.file.heading(self.scenario.title, values)
        self._seeds: list[str] = []
        if seed is not None or seeds:
            first = self.scenario.seeds[0] if seed is None else seed
            values["seeds"] = {"first": first, "count": max(1, seeds)}
            self._seeds = ["--seed", str(first), *(["--seeds", str(seeds)] if seeds > 1 else [])]
            self.scenario = read_scenario(self.file, values, beyond=beyond)

    def tell_tables(self) -> None:
        """Print what is read from the scenario's files of latencies and links."""
        _tell_tables(self.file, self.put)

    def first(self) -> "ScenarioRequest":
        """Return the order for the first seed only."""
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
        """Return how a slow run of many whole nodes becomes faster."""
        from raclette.lab.scenario import resolve, to_config
        from raclette.sim.graph_of_run import size_notes

        if self.scenario.fidelity != "full":
            return []
        return size_notes(to_config(resolve(self.scenario, self.scenario.seeds[0]), self.file.folder))

    def replay(self, seed: int, command: str = "sim", options: Sequence[str] = ()) -> str:
        """Return the command that runs only this seed, with extra `options`."""
        return self._command(["--seed", str(seed), *options], command)

    def replay_all(self) -> str:
        """Return the command that runs every seed again."""
        return self._command(self._seeds)

    def _command(self, options: list[str], command: str = "sim") -> str:
        words = ["raclette", *command.split(), self.source, *options]
        for pair in self.put:
            words += ["--set", pair]
        return command_line([*words, *(["--beyond"] if self.wants_beyond else [])])


def run_order(order: ScenarioRequest, *, json: bool, out: Path | None, jobs: int) -> None:
    """Run every seed, then print and write the results. Exits with VERDICT_FAILED on a violation."""
    folder = place_for_report(order, out)
    if not json:
        tell(order.size_notes())
    outcomes, whole = _run_seeds(order, jobs, record=folder is not None)
    tell_outcomes(order, outcomes, json=json, folder=folder, whole=whole)


def place_for_report(order: ScenarioRequest, out: Path | None) -> Path | None:
    """Return the report's folder after checking that it can be drawn and written. Raises ConfigError."""
    folder = report_for(out, scenario=order.file.text)
    if folder is not None:
        need(*DRAWING)
    return folder


def tell_outcomes(
    order: ScenarioRequest,
    outcomes: "Sequence[Outcome]",
    *,
    json: bool,
    folder: Path | None,
    whole: bool = True,
    screen: PlaybackFile | None = None,
    unwritten: str = "",
) -> None:
    """Print the verdict, write a report if there is a `folder`, and exit with the verdict's code.

    After an interruption (not `whole`) only numbers are written. `unwritten` describes earlier write errors.
    """
    ended = f"{len(outcomes)} of {len(order.scenario.seeds)} runs had ended"
    if not outcomes:
        interrupted(ended)
    found = judged(order, outcomes)
    if folder is not None:
        write = _write if whole else _write_verdict
        unwritten += write_report(folder, lambda: write(order, found, outcomes, folder))
    if json:
        print_json(found | ({"page": str(screen.path)} if screen is not None and not unwritten else {}))
    else:
        show_verdict(found | {"title": order.heading}, order.scenario, folder if whole and not unwritten else None)
        if screen is None and found["failures"]:
            console.print("see it happen: the replay with --explore", markup=False)
        elif screen is not None and not unwritten:
            screen.tell()
    if unwritten:
        fail(unwritten, USAGE)
    if not whole:
        interrupted(ended)
    if not found["agreed"]:
        raise typer.Exit(VERDICT_FAILED)


def _run_seeds(order: ScenarioRequest, jobs: int, *, record: bool) -> "tuple[list[Outcome], bool]":
    """Return the finished outcomes in seed order, and whether all finished."""
    from raclette.lab.scenario import run_scenario, run_seed
    from raclette.system.usage import usable_cores

    scenario, ended = order.scenario, list["Outcome"]()
    if len(scenario.seeds) == 1:
        with suppress(KeyboardInterrupt), run_progress(order.file.name) as follow:
            ended.append(run_seed(scenario, scenario.seeds[0], order.file.folder, record=record, before=follow))
        return ended, bool(ended)
    with progress_bar() as progress:
        bar = progress.add_task(order.file.name, total=len(scenario.seeds))

        def heard(outcome: "Outcome") -> None:
            ended.append(outcome)
            progress.advance(bar)

        try:
            jobs = jobs or usable_cores()
            return run_scenario(scenario, order.file.folder, jobs=jobs, record=record, progress=heard), True
        except KeyboardInterrupt:
            return sorted(ended, key=lambda outcome: scenario.seeds.index(outcome.seed)), False


def judged(order: ScenarioRequest, outcomes: "Sequence[Outcome]") -> dict[str, Any]:
    """Return the verdict, with a replay command for every failed seed."""
    from raclette.lab.scenario import verdict

    found = verdict(order.file.name, order.scenario, outcomes)
    found["cautions"] = order.cautions()
    found["failures"] = [
        {
            "seed": outcome.seed,
            "violations": outcome.violations,
            "blame": outcome.report.get("verdict", ""),
            "replay": order.replay(outcome.seed),
        }
        for outcome in outcomes
        if not outcome.agreed
    ]
    return found


def tell(cautions: Sequence[str]) -> None:
    """Print warnings about the chosen parameters."""
    for caution in cautions:
        errors.print(f"note: {caution}", markup=False, soft_wrap=True)


def show_verdict(found: Mapping[str, Any], scenario: "Scenario", out: Path | None) -> None:
    """Print the verdict as text, conclusion first."""
    from raclette.lab.report.names import counted
    from raclette.lab.report.run_summary import attack_result

    tell(found["cautions"])
    _show_results(found)
    if found["beyond"]:
        remark("beyond:", found["beyond_why"], "yellow")
    show_violations(found["violations"])
    for failure in found["failures"][:SHOWN_FAILURES_MAX]:
        show_blame(failure["blame"])
        console.print(f"  replay: {failure['replay']}", markup=False, soft_wrap=True)
    word = "everything held" if found["agreed"] else f"{counted(len(found['failures']), 'run')} broke a property"
    expected = "as expected" if found["as_expected"] else f"the file expects {scenario.expect!r}"
    if found["agreed"] and not found["as_expected"]:
        expected = f"but {expected}"
    if found["as_expected"] and not found["agreed"]:
        expected += f": the file expects {scenario.expect!r}. Every violation gives exit code 1"
    if found["agreed"] and found["as_expected"] and (achieved := attack_result(found["runs"])):
        remark("result:", achieved, "yellow")
    else:
        remark(f"{word},", expected, "green" if found["agreed"] else "red")
    if out is not None:
        console.print(f"report: {out / 'report.html'}", markup=False, soft_wrap=True)


def _show_results(found: Mapping[str, Any]) -> None:
    """Print conclusion and committees, then metrics and settings. Repeat the former if they leave the terminal."""
    from raclette.lab.report.committees import committee_tables
    from raclette.lab.report.names import counted

    tables = list(committee_tables(found["runs"][0], found["runs"][0]["seed"]))
    conclusion = Text("".join(f"{sentence}\n" for sentence in found["answer"]))
    with console.capture() as results:
        console.print(Text(found["title"] or found["scenario"], style="bold"))
        console.print(conclusion, width=POINT_COLUMNS if tables else None)
        _show_committees(tables)
        _show_metrics(found, counted(len(found["seeds"]), "run"))
        for note in found["notes"]:
            console.print(Text(note, style="dim"), soft_wrap=not console.is_terminal)
        shown = ("scenario", "protocol", "ledger", "nodes", "network", "fidelity", "liars", "digest")
        print_pairs("", non_empty({key: found[key] for key in shown if key in found}))
    print(results.get(), end="", file=console.file, flush=True)
    if console.is_terminal and results.get().count("\n") + CLOSING_ROWS > console.height:
        console.print()
        console.print(conclusion, end="\n" if tables else "")
        _show_committees(tables)


def _show_committees(tables: "Sequence[Table]") -> None:
    """Print a run's committees, where stake draws or mining elects them."""
    from raclette.lab.report.committees import NUMBERS

    for table in tables:
        print_table(table.title, table.head, table.rows, numbers=NUMBERS, width_max=POINT_COLUMNS)
        console.print(Text(table.note, style="dim"), width=POINT_COLUMNS)
        console.print()


def _show_metrics(found: Mapping[str, Any], title: str) -> None:
    """Print the metrics with display names, units and their scenario keys."""
    from raclette.lab.figures.amounts import say
    from raclette.lab.report.names import capital
    from raclette.lab.scenario.metrics import METRICS

    # One run has a value, several have a spread.
    several = {"mean": "mean", "low": "95 % from", "high": "to", "min": "least", "max": "most"}
    values = several if len(found["seeds"]) > 1 else {"mean": "value"}
    theory = ["theory"] if any("published" in entry for entry in found["metrics"].values()) else []
    rows = []
    for name, entry in found["metrics"].items():
        cells = ["" if entry[key] is None else say(entry[key], entry["unit"]) for key in values]
        said = [say(entry["published"], entry["unit"]) if "published" in entry else "" for _ in theory]
        rows.append([capital(METRICS[name].called), *cells, *said, name])
    columns = ["", *values.values(), *theory, "metric"]
    print_table(title, columns, rows, numbers=(*values.values(), "theory"))


def _write(order: ScenarioRequest, found: Mapping[str, Any], outcomes: "Sequence[Outcome]", out: Path) -> None:
    """Write report, verdict, scenario and the record of each run."""
    from raclette.lab.report.run import Run, write_run_report

    notes = [f"More liars than claimed: {found['beyond_why']}."] if found["beyond"] else []
    if not found["agreed"] and found["as_expected"]:
        notes.append("This is what the scenario wants to show.")
    if order.put:
        notes.append("Changed: " + ", ".join(order.put) + ".")
    notes += found["notes"]
    runs = [Run(outcome.report, outcome.record) for outcome in outcomes if outcome.record is not None]
    out.mkdir(parents=True, exist_ok=True)
    if runs:
        write_run_report(
            runs,
            out,
            title=order.heading,
            scenario=order.file.text,
            replay=order.replay_all(),
            notes=notes,
            replay_of=order.replay,
            answer=found["answer"],
            metrics=order.scenario.metrics,
        )
    (out / SCENARIO).write_text(order.file.text, encoding="utf-8", newline="\n")
    _write_verdict(order, found, outcomes, out)
    records = out / "records"
    records.mkdir(exist_ok=True)
    for run in runs:
        (records / f"seed-{run.seed}.json").write_text(
            jsonlib.dumps(run.record.to_json()), encoding="utf-8", newline="\n"
        )


def _write_verdict(order: ScenarioRequest, found: Mapping[str, Any], outcomes: "Sequence[Outcome]", out: Path) -> None:
    """Write only verdict.json."""
    out.mkdir(parents=True, exist_ok=True)
    (out / "verdict.json").write_text(jsonlib.dumps(found, indent=1) + "\n", encoding="utf-8", newline="\n")
