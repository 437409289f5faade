"""Command `raclette sim`: runs of the node code in the simulator.

`sim` checks the options and takes one of three paths:

- A scenario file normally goes to `scenarios.run_request`, which runs all its seeds.
- With --watch or one of the `RunOutputs`, it goes to `_run_scenario_once`, which runs a single seed.
- Without a file, the options make a `SimConfig` for `_run_config`. A watched scenario ends up there too.

A run yields up to three kinds of data:

- The *report* has totals and violated properties; `agreed` means that there are no violations.
- Log *entries* are passed to a callback as they happen. The log file and the diagram are made from them.
- The *record* (`record=True`) is the run's history. `film_run` joins it with the entries that a `recorder` has
  received into a *film*, the data of the HTML playback page.

If the log, diagram or page cannot be written, the report is still printed; then the command fails with `write_error`.
Only at the *fidelity* "full" does a scenario run whole nodes; at "engine" it runs just their consensus engines.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from raclette.cli.commands import examples
from raclette.cli.extras import need
from raclette.cli.laboratory.playback import Explore, Page, PlaybackFile, filming, playback_file_for
from raclette.cli.laboratory.run_progress import run_progress
from raclette.cli.laboratory.scenarios import (
    Beyond,
    FanOut,
    ScenarioRequest,
    Set,
    build_verdict,
    check_report_folder,
    fan_out_keys,
    print_cautions,
    report_outcomes,
    run_request,
)
from raclette.cli.laboratory.trace_file import TraceFile
from raclette.cli.laboratory.violations import show_blame, show_violations
from raclette.cli.options import given, refuse, typed
from raclette.cli.output import (
    USAGE,
    VERDICT_FAILED,
    Json,
    console,
    describe_os_error,
    errors,
    fail,
    non_empty,
    one_line_errors,
    print_json,
    print_pairs,
)
from raclette.cli.results import file_for
from raclette.cli.tables import print_table
from raclette.cli.values import read_parameters
from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.errors import ConfigError, Misuse
from raclette.primitives.units import ETHER, MILLISECOND, SECOND

if TYPE_CHECKING:
    from raclette.explorer.film import Film
    from raclette.sim.config import SimConfig
    from raclette.sim.log import Entry
    from raclette.sim.simulate import SimReport, Simulation


# The same limit as in scenario files. Virtual time must fit into 63 bits of nanoseconds, with a margin for sums.
SECONDS_MAX = 3_600_000_000
# A diagram's (start, end) in virtual ns; an end of None is the end of the run. Without a window, `_draw_diagram`
# chooses one.
Window = tuple[int, int | None] | None


@dataclass(frozen=True)
class RunOutputs:
    """Outputs requested from a single run in addition to its report."""

    log: Path | None  # one line of text per entry
    diagram: Path | None
    window: Window
    screen: PlaybackFile | None  # the playback page of --explore or --page
    trace: TraceFile  # events as lines of JSON; does nothing without --trace
    # Kinds of messages in the diagram; empty for the default.
    kinds: Sequence[str] = ()

    @property
    def needs_entries(self) -> bool:
        """Whether all log entries must be kept in memory."""
        return self.log is not None or self.diagram is not None


@examples(
    "raclette sim simplex-partition",
    "raclette sim nakamoto-selfish --explore",
    "raclette sim mine.toml --seeds 20 --out report",
    "raclette sim nakamoto-selfish --set attacker.share=0.4 --seed 3 --json",
    "raclette sim selfish-race --set attacker.share=0.3 --set gamma=0 --seeds 20",
    "raclette sim simplex-partition --watch",
    f"raclette sim --protocol {DEFAULT_PROTOCOL} --nodes 4 --seed 7",
    "raclette sim --protocol nakamoto --nodes 20 --network internet-2019 --json",
    "raclette sim --seed 3 --faults --log run.log --diagram run.svg",
    "raclette sim simplex-partition --trace run.jsonl",
    "raclette sim --diagram commit.svg --from 0.999 --to 1.004 --messages prepare,commit",
)
@one_line_errors
def sim(
    context: typer.Context,
    file: Annotated[
        str | None, typer.Argument(help="A scenario file, or the name of one: see `raclette scenarios`.")
    ] = None,
    put: Set = None,  # the KEY=VALUE texts of --set
    seeds: Annotated[int, typer.Option(min=0, help="With FILE: number of seeds, over all cores.")] = 0,
    beyond: Beyond = False,
    out: Annotated[Path | None, typer.Option(help="With FILE: write report and records into this folder.")] = None,
    explore: Explore = False,
    page: Page = None,
    watch: Annotated[bool, typer.Option("--watch", help="Show the run in the terminal as it happens.")] = False,
    jobs: Annotated[int, typer.Option(min=0, help="With FILE: processes; 0: one for each core.")] = 0,
    kernel: Annotated[
        str | None,
        typer.Option(
            help="With FILE at engine fidelity: auto, reference (plain Python) or fast (compiled). All give the same"
            " run."
        ),
    ] = None,
    protocol: Annotated[str, typer.Option(help="Consensus protocol: see `raclette protocols`.")] = DEFAULT_PROTOCOL,
    ledger: Annotated[str, typer.Option(help="Ledger: see `raclette ledger list`.")] = "bank",
    nodes: Annotated[int, typer.Option("--nodes", "-n", min=1, help="Number of nodes.")] = 4,
    seed: Annotated[int, typer.Option(min=0, help="The same seed gives the same run within a release.")] = 1,
    network: Annotated[str, typer.Option(help="Network model: lan, wan, internet-2019.")] = "lan",
    seconds: Annotated[
        float, typer.Option(min=0.1, max=SECONDS_MAX, help="Minimum duration in virtual seconds.")
    ] = 10.0,
    transactions: Annotated[int, typer.Option(min=0, help="Signed transfers to submit.")] = 100,
    faults: Annotated[
        bool,
        typer.Option(
            "--faults", help="Add crashes, message loss, partitions and Byzantine nodes, drawn from the seed."
        ),
    ] = False,
    log: Annotated[Path | None, typer.Option(help="Write the event log, one line per event.")] = None,
    trace: Annotated[
        Path | None, typer.Option(help="Write every event as a line of JSON: see `raclette docs traces`.")
    ] = None,
    diagram: Annotated[
        Path | None,
        typer.Option(help="Write a space-time diagram (SVG) of the violation, else of the first fault or block."),
    ] = None,
    start: Annotated[
        float,
        typer.Option(
            "--from", min=0, max=SECONDS_MAX, help="Virtual second at which the diagram begins.", metavar="SECONDS"
        ),
    ] = 0.0,
    stop: Annotated[
        float | None,
        typer.Option(
            "--to", min=0, max=SECONDS_MAX, help="Virtual second at which the diagram ends.", metavar="SECONDS"
        ),
    ] = None,
    messages: Annotated[
        str,
        typer.Option(
            metavar="KINDS",
            help="Kinds of messages in the diagram, such as prepare,commit, or all. "
            "Default: all but transaction gossip and status messages.",
        ),
    ] = "",
    json: bool = Json,
    chain: Annotated[
        str | None,
        typer.Option(
            metavar="PRESET",
            help="Divide a scenario's money as `up --start` does: `genic`, `10_rich_man`, `100_rich_man`, `unequal`.",
        ),
    ] = None,
    fan_out: FanOut = None,
) -> None:
    """Simulate a network reproducibly in virtual time.

    FILE gives the scenario; without it, the options do. Exit code 0 only if the nodes agreed and no checker failed.
    """
    # `given` returns the parameters that the user has typed. `refuse` raises if its set of them is not empty.
    given_options = given(context)
    if diagram is None:
        refuse(given_options & {"start", "stop", "messages"}, "has no effect without --diagram")
    if watch:
        need("textual")  # raises unless this optional package is installed
        refuse(given_options & {"out", "explore", "page"}, "has no effect with --watch; use only one of the two")
    window: Window = None
    if given_options & {"start", "stop"}:
        window = int(start * SECOND), None if stop is None else int(stop * SECOND)
    kinds = [kind.strip() for kind in messages.split(",")] if messages else []
    log, diagram = file_for(log, "--log"), file_for(diagram, "--diagram")  # raises unless they are writable
    if trace is not None and trace.resolve() in [
        Path(other).resolve() for other in (file, log, diagram, page) if other
    ]:
        raise ConfigError(f"--trace {trace}: is also the scenario or another output; choose a different file")
    trace_file = TraceFile(file_for(trace, "--trace"))
    context.call_on_close(trace_file.close)
    if file is not None:
        refuse(given_options & _WITHOUT_FILE, "cannot be used with a scenario file; use --set")
        # --kernel, --chain and --fan-out are shorthands for --set. A key that is given twice is refused.
        if kernel is not None:
            put = [*(put or []), f"kernel={kernel!r}"]
        if chain is not None:
            put = [*_preset_keys(chain), *(put or [])]
        put = [*fan_out_keys(fan_out), *(put or [])]
        request = ScenarioRequest(
            file, put=put, beyond=beyond, seed=seed if "seed" in given_options else None, seeds=seeds
        )
        request.print_table_summaries()  # of the files of latencies and links that the scenario names
        if (explore or page) and not given_options & {"seed", "seeds"}:  # a page shows only one run
            request = request.with_first_seed()
        if log or trace or diagram or watch or explore or page:
            playback = playback_file_for(f"{request.file.name}-{request.scenario.seeds[0]}", page, explore=explore)
            _run_scenario_once(
                request, RunOutputs(log, diagram, window, playback, trace_file, kinds), out=out, json=json, watch=watch
            )
        else:
            run_request(request, json=json, out=out, jobs=jobs)
        return
    refuse(given_options & _WITH_FILE, "needs a scenario file: see `raclette scenarios`")

    from raclette.sim.config import cautions
    from raclette.sim.graph_of_run import size_notes

    config = _config_from_options(protocol, ledger, nodes, seed, network, seconds, transactions, faults, put or [])
    if not json:
        print_cautions([*cautions(config), *size_notes(config)])
    playback = playback_file_for(f"{protocol}-{seed}", page, explore=explore)
    _run_config(
        config,
        RunOutputs(log, diagram, window, playback, trace_file, kinds),
        command=typed(context),  # the command line, for the playback page
        json=json,
        watch=watch,
    )


# Options that make sense only without, or only with, a scenario file.
_WITHOUT_FILE = frozenset({"protocol", "ledger", "nodes", "network", "seconds", "transactions", "faults"})
_WITH_FILE = frozenset({"seeds", "beyond", "out", "jobs", "kernel", "chain", "fan_out"})


def _preset_keys(name: str) -> list[str]:
    """Return the scenario's keys that divide the money as this preset of `up` does. Raises ConfigError."""
    from raclette.chain.presets import preset_alloc

    balances = [int(entry["balance"]) // ETHER for entry in preset_alloc(name).values()]
    # The values of --set are TOML, as in: stake={kind="list", values=[5, 3]}
    stake = 'kind="equal"' if len(set(balances)) == 1 else f'kind="list", values={balances}'
    return [f"workload.accounts={len(balances)}", f"stake={{{stake}}}"]


def _config_from_options(
    protocol: str,
    ledger: str,
    nodes: int,
    seed: int,
    network: str,
    seconds: float,
    transactions: int,
    faults: bool,
    put: list[str],
) -> SimConfig:
    """Build the run without a scenario file: transfers over four fifths of the time, and random faults if asked."""
    from raclette.sim.config import SimConfig, Workload

    sending_time = int(seconds * SECOND * 8 // 10)
    interval = sending_time // max(1, transactions)
    config = SimConfig(
        protocol=protocol,
        ledger=ledger,
        nodes=nodes,
        seed=seed,
        network=network,
        parameters=read_parameters(put),
        duration=int(seconds * SECOND),
        workload=Workload(count=transactions, interval=max(MILLISECOND, interval), start=SECOND),
    )
    if not faults:
        return config
    from raclette.lab.hunt.nodes import with_faults

    config.validate()
    return with_faults(config)


def _run_scenario_once(
    request: ScenarioRequest, outputs: RunOutputs, *, out: Path | None, json: bool, watch: bool
) -> None:
    """Run one seed of a scenario with its log, trace, diagram, playback page or live view."""
    from raclette.lab.scenario import resolve, run_seed, to_config

    scenario = request.scenario
    if len(scenario.seeds) != 1:
        raise ConfigError(
            f"seeds: {len(scenario.seeds)} runs, but --log, --trace, --diagram, --explore and --watch need a single "
            "run; choose one with --seed"
        )
    if scenario.fidelity != "full" and (outputs.needs_entries or watch):
        raise ConfigError(
            f'fidelity: "{scenario.fidelity}" does not support --log, --diagram or --watch; they need fidelity "full"'
        )
    outputs.trace.check(scenario)  # raises if the scenario cannot be traced
    seed = scenario.seeds[0]
    title = f"{request.file.name}, seed {seed}"
    config = to_config(resolve(scenario, seed), request.file.folder)  # `resolve` draws the scenario's random parts
    folder = check_report_folder(request, out)
    entries: list[Entry] = []
    finished: list[Simulation] = []  # receives the simulation after a run at full fidelity
    log_sink = entries.append if outputs.needs_entries else None

    def run(simulation: Simulation) -> SimReport:
        outputs.trace.follow(simulation)
        if watch:
            return _watch(simulation, title)
        with run_progress(title) as with_progress:
            return with_progress(simulation).run()

    with filming(log_sink, blocks=scenario.stop.blocks) as recorder:
        # Only a playback page needs the recorder, which passes each entry on to `log_sink`.
        sink = recorder if outputs.screen else log_sink
        try:
            outcome = run_seed(
                scenario, seed, request.file.folder, record=True, log=sink, after=finished.append, run=run
            )
        except _UserQuit:
            return
    outputs.trace.finish(outcome.report, outcome.record)
    write_error = _write_entries(entries, config, title, outcome.violations, outputs)

    def film() -> Film:
        from raclette.explorer.film import film_run
        from raclette.lab.report.committees import committee_tables

        if outcome.record is None:  # `_write_playback_page` turns this error into its message
            raise Misuse(f"the run did not end: {outcome.violations[0]['detail']}")
        summary = build_verdict(request, [outcome])
        return film_run(
            outcome.report,
            outcome.record,
            recorder,
            finished[0] if finished else None,
            title=request.heading,
            intro=scenario.about or request.file.introduction,
            command=request.replay_command(seed, options=["--explore"]),
            answer=summary["answer"],
            tables=list(committee_tables(summary["runs"][0], seed)),
        )

    write_error += _write_playback_page(outputs.screen, film)
    report_outcomes(request, [outcome], json=json, folder=folder, playback=outputs.screen, write_error=write_error)


class _UserQuit(BaseException):
    """The user has left the live view before the run's end. It is no `Exception`, which would count as a violation."""


def _watch(simulation: Simulation, title: str) -> SimReport:
    """Run a simulation in the live view. Raises _UserQuit."""
    from raclette.cli.laboratory.watch import watch

    if (report := watch(simulation, title)) is None:
        raise _UserQuit
    return report


def _write_playback_page(playback: PlaybackFile | None, make: Callable[[], Film]) -> str:
    """If a page is wanted, call `make` for its film and write it. Return an error message, or "" if there is none."""
    if playback is None:
        return ""
    try:
        playback.show(make())
    except OSError as error:
        return describe_os_error(error)
    except Misuse as error:
        return f"--page {playback.path}: not written: {error}"
    return ""


def _report(report: SimReport, config: SimConfig, playback: PlaybackFile | None, json: bool, write_error: str) -> None:
    """Print a run's report. Exit with an error if an output was not written or a property was violated."""
    from raclette.sim.config import cautions

    if json:
        page = {"page": str(playback.path)} if playback is not None and not write_error else {}
        print_json(report.to_json() | {"cautions": cautions(config)} | page)
    else:
        _show(report.to_json())
        if playback is not None and not write_error:
            playback.print_path()
    if write_error:
        fail(write_error, USAGE)
    if not report.agreed:
        raise typer.Exit(VERDICT_FAILED)


def _write_entries(
    entries: Sequence[Entry],
    config: SimConfig,
    title: str,
    violations: Sequence[Mapping[str, Any]],
    outputs: RunOutputs,
) -> str:
    """Write the log and the diagram; return an error message, empty on success."""
    try:
        if outputs.log:
            outputs.log.write_text("".join(entry.line() + "\n" for entry in entries), encoding="utf-8", newline="\n")
            errors.print(f"log: {outputs.log}", markup=False, soft_wrap=True)
        if outputs.diagram:
            outputs.diagram.write_text(
                _draw_diagram(entries, config, title, violations, outputs), encoding="utf-8", newline="\n"
            )
            errors.print(f"diagram: {outputs.diagram}", markup=False, soft_wrap=True)
    except OSError as error:
        return describe_os_error(error)
    return ""


def _draw_diagram(
    entries: Sequence[Entry],
    config: SimConfig,
    title: str,
    violations: Sequence[Mapping[str, Any]],
    outputs: RunOutputs,
) -> str:
    """Return the space-time diagram as SVG, by default around the first violation or other notable event."""
    from raclette.sim.diagram import Broken, Diagram, around, select

    # A violation with node -1, such as a lack of progress, has no place or time that the diagram could mark.
    located = [each for each in violations if each["node"] >= 0]
    broken = None
    if located:
        first = located[0]
        broken = Broken(what=first["checker"], time=_violation_time(entries, first), node=first["node"])
    entries = select(entries, outputs.kinds)  # filters the messages by kind
    window = outputs.window
    if window is None and broken is not None:
        window = around(entries, broken.time)
    elif window is None:
        # `led_to` is the fraction of messages before the event: show what follows a fault, or what leads to a block.
        window = around(entries, _first_notable_time(entries, config), led_to=0.25 if config.faults else 0.75)
    begin, end = window
    liars = {node: spec.name for node, spec in config.liars.items()}  # each Byzantine node's behaviour
    return Diagram(entries, config.nodes, start=begin, end=end, title=title, liars=liars, broken=broken).svg()


def _violation_time(entries: Sequence[Entry], violation: Mapping[str, Any]) -> int:
    """Return a violation's exact time: that of its node's last entry within its millisecond."""
    millisecond, node = violation["time_ms"], violation["node"]
    times = [entry.time for entry in entries if entry.node == node and entry.time // MILLISECOND == millisecond]
    return times[-1] if times else millisecond * MILLISECOND


def _first_notable_time(entries: Sequence[Entry], config: SimConfig) -> int:
    """Return the time of the first change of validators, else of the first fault, else of the first block."""
    validator_changes = [entry.time for entry in entries if entry.what == "term-started"]
    fault_times = [fault.at for fault in config.faults]
    block_times = [entry.time for entry in entries if entry.what == "head"]
    return min(validator_changes or fault_times or block_times[:1], default=0)


def _run_config(
    config: SimConfig, outputs: RunOutputs, title: str = "", *, command: str = "", json: bool, watch: bool
) -> None:
    """Run one simulation, write the requested outputs and print its report."""
    from raclette.sim.measured_code import measured_code
    from raclette.sim.simulate import Simulation

    measured_code([config.protocol], [config.ledger])  # raises if loaded custom code differs from its files
    title = title or f"{config.protocol}, seed {config.seed}"
    entries: list[Entry] = []
    log_sink = entries.append if outputs.needs_entries else None
    # `trace.follow` and `with_progress` each attach an observer to the simulation, and return it.
    if watch:
        from raclette.cli.laboratory.watch import watch as show

        simulation = outputs.trace.follow(Simulation(config, log_sink, record=True))
        report = show(simulation, title)
        if report is None:  # the user quit before the end
            return
    elif outputs.screen is not None:
        with filming(log_sink) as recorder, run_progress(title) as with_progress:
            simulation = outputs.trace.follow(Simulation(config, recorder, record=True))
            report = with_progress(simulation).run()
    else:
        with run_progress(title) as with_progress:
            report = with_progress(outputs.trace.follow(Simulation(config, log_sink))).run()
    outputs.trace.finish(report.to_json())
    write_error = _write_entries(entries, config, title, report.violations, outputs)

    def film() -> Film:
        from raclette.explorer.film import film_run
        from raclette.lab.report.committees import committee_tables, committees_of
        from raclette.lab.report.run_summary import summarise_runs

        # Called only with `outputs.screen`. `sim` refuses that with --watch, so `simulation` and `recorder` are set.
        assert simulation.record is not None
        result, record = report.to_json(), simulation.record
        tables = list(committee_tables(committees_of(record), config.seed))
        answer = summarise_runs([result])
        return film_run(
            result, record, recorder, simulation, title=title, command=command, answer=answer, tables=tables
        )

    write_error += _write_playback_page(outputs.screen, film)
    _report(report, config, outputs.screen, json, write_error)


def _show(result: dict[str, Any]) -> None:
    """Print a report, given in its JSON form, as sentences, tables and a coloured last line."""
    from raclette.lab.report.names import named
    from raclette.lab.report.run_summary import attack_result, summarise_runs

    for sentence in summarise_runs([result]):
        console.print(sentence, markup=False)
    console.print()
    # Keys that are left out of the list, because sentences or tables report them.
    shown_elsewhere = {
        "messages",
        "bytes",
        "violations",
        "verdict",
        "agreed",
        "sometimes",
        "ledger_error",
        "double_spends",
    }
    pairs = {named(key): value for key, value in non_empty(result).items() if key not in shown_elsewhere}
    print_pairs("", pairs)
    kinds = sorted(result["messages"].items(), key=lambda item: -item[1])
    print_table(
        "messages",
        ("kind", "count", "bytes"),
        ((kind, f"{count:,}", f"{result['bytes'].get(kind, 0):,}") for kind, count in kinds),
        numbers=("count", "bytes"),
    )
    show_violations(result["violations"])
    show_blame(result["verdict"])  # the nodes that are responsible for a fork
    verdict, colour = ("everything held", "green") if result["agreed"] else ("a property was broken", "red")
    if result["agreed"] and (achieved := attack_result([result])):  # an attack can succeed without a violation
        verdict, colour = achieved, "yellow"
    console.print(verdict, style=colour, markup=False)
