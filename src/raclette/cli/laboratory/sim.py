"""Command `raclette sim`: runs of the node code in the simulator."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, TypeAlias

import typer

from raclette.cli.commands import examples
from raclette.cli.extras import need
from raclette.cli.laboratory.playback import Explore, Page, PlaybackFile, filming, screen_for
from raclette.cli.laboratory.run_progress import run_progress
from raclette.cli.laboratory.scenarios import (
    Beyond,
    FanOut,
    ScenarioRequest,
    Set,
    fan_out_keys,
    place_for_report,
    run_order,
    tell,
    tell_outcomes,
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
    print_table,
)
from raclette.cli.results import file_for
from raclette.cli.values import read_parameters
from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.errors import ConfigError, Misuse
from raclette.primitives.units import ETHER, MILLISECOND, SECOND

if TYPE_CHECKING:
    from raclette.explorer.film import Film
    from raclette.sim.config import SimConfig
    from raclette.sim.log import Entry
    from raclette.sim.simulate import SimReport, Simulation


# As in a scenario: virtual time has 63 bits of nanoseconds, with room to add.
SECONDS_MAX = 3_600_000_000
# Virtual times (ns) between which a diagram is drawn; the second None: to the end. None: where something happens.
Window: TypeAlias = tuple[int, int | None] | None


@dataclass(frozen=True)
class RunOutputs:
    """Outputs requested from a single run in addition to its report."""

    log: Path | None
    diagram: Path | None
    window: Window
    screen: PlaybackFile | None
    trace: TraceFile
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
    put: Set = None,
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
    seed: Annotated[int, typer.Option(min=0, help="The same seed gives the same run, on any machine.")] = 1,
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
    said = given(context)
    if diagram is None:
        refuse(said & {"start", "stop", "messages"}, "has no effect without --diagram")
    if watch:
        need("textual")
        refuse(said & {"out", "explore", "page"}, "has no effect with --watch; accepted is one of them")
    window = (int(start * SECOND), None if stop is None else int(stop * SECOND)) if said & {"start", "stop"} else None
    kinds = [kind.strip() for kind in messages.split(",")] if messages else []
    log, diagram = file_for(log, "--log"), file_for(diagram, "--diagram")
    if trace is not None and trace.resolve() in [
        Path(other).resolve() for other in (file, log, diagram, page) if other
    ]:
        raise ConfigError(f"--trace {trace}: is also the scenario or another output; accepted is a file of its own")
    traced = TraceFile(file_for(trace, "--trace"))
    context.call_on_close(traced.close)
    if file is not None:
        refuse(said & _WITHOUT_FILE, "cannot be used with a scenario file; use --set")
        if kernel is not None:
            put = [*(put or []), f"kernel={kernel!r}"]
        if chain is not None:
            put = [*_preset_keys(chain), *(put or [])]
        put = [*fan_out_keys(fan_out), *(put or [])]
        order = ScenarioRequest(file, put=put, beyond=beyond, seed=seed if "seed" in said else None, seeds=seeds)
        order.tell_tables()
        if (explore or page) and not said & {"seed", "seeds"}:
            order = order.first()
        if log or trace or diagram or watch or explore or page:
            screen = screen_for(f"{order.file.name}-{order.scenario.seeds[0]}", page, explore=explore)
            _scenario_once(
                order, RunOutputs(log, diagram, window, screen, traced, kinds), out=out, json=json, watch=watch
            )
        else:
            run_order(order, json=json, out=out, jobs=jobs)
        return
    refuse(said & _WITH_FILE, "needs a scenario file: see `raclette scenarios`")

    from raclette.sim.config import cautions
    from raclette.sim.graph_of_run import size_notes

    config = _plain(protocol, ledger, nodes, seed, network, seconds, transactions, faults, put or [])
    if not json:
        tell([*cautions(config), *size_notes(config)])
    screen = screen_for(f"{protocol}-{seed}", page, explore=explore)
    _single(
        config, RunOutputs(log, diagram, window, screen, traced, kinds), command=typed(context), json=json, watch=watch
    )


# Options that make sense only without, or only with, a scenario file.
_WITHOUT_FILE = frozenset({"protocol", "ledger", "nodes", "network", "seconds", "transactions", "faults"})
_WITH_FILE = frozenset({"seeds", "beyond", "out", "jobs", "kernel", "chain", "fan_out"})


def _preset_keys(name: str) -> list[str]:
    """Return the scenario's keys that divide the money as this preset of `up` does. Raises ConfigError."""
    from raclette.chain.presets import preset_alloc

    balances = [int(entry["balance"]) // ETHER for entry in preset_alloc(name).values()]
    stake = 'kind="equal"' if len(set(balances)) == 1 else f'kind="list", values={balances}'
    return [f"workload.accounts={len(balances)}", f"stake={{{stake}}}"]


def _plain(
    protocol: str,
    ledger: str,
    nodes: int,
    seed: int,
    network: str,
    seconds: float,
    transactions: int,
    faults: bool,
    put: list[str],
) -> "SimConfig":
    """Build the run without a scenario file: transfers over four fifths of the time, and random faults if asked."""
    from raclette.sim.config import SimConfig, Workload

    interval = int(seconds * SECOND * 8 // 10) // max(1, transactions)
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


def _scenario_once(order: ScenarioRequest, kept: RunOutputs, *, out: Path | None, json: bool, watch: bool) -> None:
    """Run one seed of a scenario with its log, trace, diagram, playback page or live view."""
    from raclette.lab.scenario import resolve, run_seed, to_config

    scenario = order.scenario
    if len(scenario.seeds) != 1:
        raise ConfigError(
            f"seeds: {len(scenario.seeds)} runs; accepted with --log, --trace, --diagram, --explore and --watch is "
            "one (--seed)"
        )
    if scenario.fidelity != "full" and (kept.needs_entries or watch):
        raise ConfigError(
            f'fidelity: "{scenario.fidelity}"; accepted with --log, --diagram and --watch is "full", whole nodes'
        )
    kept.trace.check(scenario)
    seed, title = scenario.seeds[0], f"{order.file.name}, seed {scenario.seeds[0]}"
    config = to_config(resolve(scenario, seed), order.file.folder)
    if watch:
        _single(config, kept, title, json=json, watch=True)
        return
    folder = place_for_report(order, out)
    entries: list[Entry] = []
    ended: list[Simulation] = []
    with (
        filming(entries.append if kept.needs_entries else None, blocks=scenario.stop.blocks) as recorder,
        run_progress(title) as follow,
    ):
        sink = recorder if kept.screen else entries.append if kept.needs_entries else None
        outcome = run_seed(
            scenario,
            seed,
            order.file.folder,
            record=True,
            log=sink,
            before=lambda simulation: follow(kept.trace.follow(simulation)),
            after=ended.append,
        )
    kept.trace.finish(outcome.report, outcome.record)
    unwritten = _write_entries(entries, config, title, outcome.violations, kept)

    def film() -> "Film":
        from raclette.explorer.film import film_run

        if outcome.record is None:
            raise Misuse(f"the run did not end: {outcome.violations[0]['detail']}")
        return film_run(
            outcome.report,
            outcome.record,
            recorder,
            ended[0] if ended else None,
            title=order.heading,
            intro=scenario.about or order.file.introduction,
            command=order.replay(seed, options=["--explore"]),
        )

    unwritten += _show_film(kept.screen, film)
    tell_outcomes(order, [outcome], json=json, folder=folder, screen=kept.screen, unwritten=unwritten)


def _show_film(screen: PlaybackFile | None, make: "Callable[[], Film]") -> str:
    """Write the playback page; return an error message, empty on success."""
    if screen is None:
        return ""
    try:
        screen.show(make())
    except OSError as error:
        return describe_os_error(error)
    except Misuse as error:
        return f"--page {screen.path}: not written: {error}"
    return ""


def _report(report: "SimReport", config: "SimConfig", screen: PlaybackFile | None, json: bool, unwritten: str) -> None:
    from raclette.sim.config import cautions

    if json:
        page = {"page": str(screen.path)} if screen is not None and not unwritten else {}
        print_json(report.to_json() | {"cautions": cautions(config)} | page)
    else:
        _show(report.to_json())
        if screen is not None and not unwritten:
            screen.tell()
    if unwritten:
        fail(unwritten, USAGE)
    if not report.agreed:
        raise typer.Exit(VERDICT_FAILED)


def _write_entries(
    entries: Sequence["Entry"],
    config: "SimConfig",
    title: str,
    violations: Sequence[Mapping[str, Any]],
    kept: RunOutputs,
) -> str:
    """Write the log and the diagram; return an error message, empty on success."""
    try:
        if kept.log:
            kept.log.write_text("".join(entry.line() + "\n" for entry in entries), encoding="utf-8", newline="\n")
            errors.print(f"log: {kept.log}", markup=False, soft_wrap=True)
        if kept.diagram:
            kept.diagram.write_text(_picture(entries, config, title, violations, kept), encoding="utf-8", newline="\n")
            errors.print(f"diagram: {kept.diagram}", markup=False, soft_wrap=True)
    except OSError as error:
        return describe_os_error(error)
    return ""


def _picture(
    entries: Sequence["Entry"],
    config: "SimConfig",
    title: str,
    violations: Sequence[Mapping[str, Any]],
    kept: RunOutputs,
) -> str:
    from raclette.sim.diagram import Broken, Diagram, around, select

    # A violation without a node, such as a lack of progress, has no time either.
    found = [each for each in violations if each["node"] >= 0]
    broken = Broken(found[0]["checker"], _moment_of(entries, found[0]), found[0]["node"]) if found else None
    entries, window = select(entries, kept.kinds), kept.window
    if window is None and broken is not None:
        window = around(entries, broken.time)
    elif window is None:
        window = around(entries, _first_of_note(entries, config), led_to=0.25 if config.faults else 0.75)
    begin, end = window
    liars = {node: spec.name for node, spec in config.liars.items()}
    return Diagram(entries, config.nodes, start=begin, end=end, title=title, liars=liars, broken=broken).svg()


def _moment_of(entries: Sequence["Entry"], violation: Mapping[str, Any]) -> int:
    """Return a violation's exact time: that of its node's last entry within its millisecond."""
    millisecond, node = violation["time_ms"], violation["node"]
    times = [entry.time for entry in entries if entry.node == node and entry.time // MILLISECOND == millisecond]
    return times[-1] if times else millisecond * MILLISECOND


def _first_of_note(entries: Sequence["Entry"], config: "SimConfig") -> int:
    """Return the time of the first border or fault, else of the first block."""
    faults = [entry.time for entry in entries if entry.what == "term-started"] or [fault.at for fault in config.faults]
    heads = [entry.time for entry in entries if entry.what == "head"]
    return min(faults or heads[:1], default=0)


def _single(
    config: "SimConfig", kept: RunOutputs, title: str = "", *, command: str = "", json: bool, watch: bool
) -> None:
    from raclette.sim.measured_code import measured_code
    from raclette.sim.simulate import Simulation

    measured_code([config.protocol], [config.ledger])
    title = title or f"{config.protocol}, seed {config.seed}"
    entries: list[Entry] = []
    remember = entries.append if kept.needs_entries else None
    if watch:
        from raclette.cli.laboratory.watch import watch as show

        simulation = kept.trace.follow(Simulation(config, remember, record=True))
        report = show(simulation, title)
        if report is None:
            return
    elif kept.screen is not None:
        with filming(remember) as recorder, run_progress(title) as follow:
            simulation = kept.trace.follow(Simulation(config, recorder, record=True))
            report = follow(simulation).run()
    else:
        with run_progress(title) as follow:
            report = follow(kept.trace.follow(Simulation(config, remember))).run()
    kept.trace.finish(report.to_json())
    unwritten = _write_entries(entries, config, title, report.violations, kept)

    def film() -> "Film":
        from raclette.explorer.film import film_run

        assert simulation.record is not None
        return film_run(report.to_json(), simulation.record, recorder, simulation, title=title, command=command)

    unwritten += _show_film(kept.screen, film)
    _report(report, config, kept.screen, json, unwritten)


def _show(result: dict[str, Any]) -> None:
    from raclette.lab.report.names import named
    from raclette.lab.report.run_summary import answer, attack_result

    for sentence in answer([result]):
        console.print(sentence, markup=False)
    console.print()
    # These are said in words.
    apart = {"messages", "bytes", "violations", "verdict", "agreed", "sometimes", "ledger_error", "double_spends"}
    pairs = {named(key): value for key, value in non_empty(result).items() if key not in apart}
    print_pairs("", pairs)
    kinds = sorted(result["messages"].items(), key=lambda item: -item[1])
    print_table(
        "messages",
        ("kind", "count", "bytes"),
        ((k, f"{n:,}", f"{result['bytes'].get(k, 0):,}") for k, n in kinds),
        numbers=("count", "bytes"),
    )
    show_violations(result["violations"])
    show_blame(result["verdict"])
    word, colour = ("everything held", "green") if result["agreed"] else ("a property was broken", "red")
    if result["agreed"] and (achieved := attack_result([result])):
        word, colour = achieved, "yellow"
    console.print(word, style=colour, markup=False)
