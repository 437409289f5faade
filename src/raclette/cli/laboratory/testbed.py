"""Command `raclette lab testbed`: a scenario on real processes, compared with its simulation.

A *scenario* is a file that defines a network, its workload and its faults. The command has two modes:

- A single run starts a process for each node, and then simulates the same `SimConfig`, to show how well the two match.
  The processes give a `RunResult` and the simulator a `Run`. Both have a JSON `report`, and a `record` for the charts.
- With --over or --repeat, `_run_series` runs a *grid*, without simulations. `--over nodes=4,7 --repeat 3` has one
  *axis* (nodes) and six *cells*, each of which is one run with one value and one seed.

`Wires` connect the processes: Linux network namespaces with emulated delays, plain loopback, or remote hosts. In a
report, "agreed" means that no checked property was violated, and "skipped" lists the parts of the scenario that
processes could not reproduce. `fail` and `interrupted` print a message and exit.
"""

import asyncio
import tempfile
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal

import typer
from rich.console import Console

from raclette.cli.commands import examples
from raclette.cli.extras import DRAWING, need
from raclette.cli.laboratory.grid import read_grid, run_grid
from raclette.cli.laboratory.scenarios import Beyond, FanOut, ScenarioRequest, Set, check_report_folder, fan_out_keys
from raclette.cli.laboratory.violations import show_violations
from raclette.cli.options import given, refuse
from raclette.cli.output import (
    USAGE,
    VERDICT_FAILED,
    Json,
    console,
    errors,
    fail,
    interrupted,
    one_line_errors,
    print_json,
    remark,
)
from raclette.cli.results import PAGE, folder_for, write_report
from raclette.cli.tables import print_table
from raclette.primitives.errors import ConfigError

if TYPE_CHECKING:
    from raclette.deploy.links import Wires
    from raclette.lab.report import Run
    from raclette.lab.scenario import Scenario
    from raclette.lab.testbed.run import RunResult
    from raclette.sim.config import SimConfig

type Progress = Callable[[str], None]  # replaces the text of the status line


@examples(
    "raclette lab testbed quiet-pbft",
    "raclette lab testbed pbft-partition --out report",
    "raclette lab testbed mine.toml --wires loopback --json",
    "raclette lab testbed pbft-wan-seven --hosts inventory.toml --out report",
    "raclette lab testbed quiet-pbft --profile profiles",
    "raclette lab testbed quiet-pbft --over nodes=4,7 --over workload.rate=10,100 --repeat 3 --out series",
)
@one_line_errors
def run_testbed(
    context: typer.Context,
    file: Annotated[str, typer.Argument(help="A scenario file, or the name of one: see `raclette scenarios`.")],
    put: Set = None,
    seed: Annotated[int | None, typer.Option(min=0, help="Random seed (default: the scenario's first).")] = None,
    beyond: Beyond = False,
    wires: Annotated[
        Literal["auto", "namespaces", "loopback"],
        typer.Option(
            help="`namespaces`: a network namespace for each process, with the scenario's delays. `loopback`: no "
            "delays. `auto`: namespaces if available.",
            metavar="MODE",
        ),
    ] = "auto",
    hosts: Annotated[
        Path | None, typer.Option(help="Run over SSH on the hosts of this inventory file: see `raclette docs testbed`.")
    ] = None,
    neighbours: Annotated[
        str,
        typer.Option(
            help="Peers that the tracker gives a new node: all, third (at random), or fanout:N. Default: all, unless "
            "the scenario's topology is fanout.",
            show_default=False,
        ),
    ] = "",
    over: Annotated[
        list[str] | None,
        typer.Option(metavar="KEY=VALUES", help="Run once for each value, as in `raclette sweep`; repeatable."),
    ] = None,
    repeat: Annotated[int | None, typer.Option(min=1, help="Runs per combination, each with its own seed.")] = None,
    simulate: Annotated[
        bool, typer.Option("--sim/--no-sim", help="Run the same scenario in the simulator, for comparison.")
    ] = True,
    profile: Annotated[
        Path | None,
        typer.Option(help="Write a profile of each node into this folder, for pstats and snakeviz.", metavar="DIR"),
    ] = None,
    out: Annotated[
        Path | None, typer.Option(help="Write the report into this folder; with --over the default is testbed-NAME.")
    ] = None,
    keep: Annotated[Path | None, typer.Option(help="Keep keys, databases and logs in this folder.")] = None,
    json: bool = Json,
    fan_out: FanOut = None,
) -> None:
    """Run a scenario on real processes, on this machine or over SSH. Exit code 0 only if every property held.

    Kills and pauses are injected, and with namespaces also partitions, delay and loss. Faults that cannot be injected
    (Byzantine nodes, broken clocks and disks) are listed in the result.

    With --over or --repeat, several runs execute in sequence, each a row of a table. After an interruption the same
    command resumes.
    """
    from raclette.lab.scenario import resolve, to_config
    from raclette.lab.scenario.idle_settings import seed_notes
    from raclette.lab.scenario.notes import mining_notes
    from raclette.sim.measured_code import measured_code

    # `put` has the overrides of --set, and `beyond` allows more Byzantine nodes than the protocol tolerates. `seeds=0`
    # keeps the file's seeds unless --seed is given.
    overrides = [*fan_out_keys(fan_out), *(put or [])]  # --fan-out is short for a --set of the topology
    request = ScenarioRequest(file, put=overrides, beyond=beyond, seed=seed, seeds=0)
    request.print_table_summaries()  # of the scenario's files of latencies and links
    _check_fidelity(request.scenario)
    if hosts is not None and wires == "namespaces":
        raise ConfigError("--wires namespaces: cannot be used with --hosts")
    keep, profile = folder_for(keep, "--keep"), folder_for(profile, "--profile")  # checks that they are writable
    if over or repeat is not None:
        # --sim is the default, so it is an error only if the user has typed it. `refuse((), ...)` does nothing.
        useless_options = given(context) & {"simulate"} if simulate else ()
        refuse(useless_options, "has no effect with --over and --repeat; `raclette sweep` simulates them")
        seeds = range(request.scenario.seeds[0], request.scenario.seeds[0] + (repeat or 1))
        placement = _Placement(wires, hosts, neighbours)
        _run_series(request, over or [], seeds, placement, keep=keep, profile=profile, out=out, json=json)
        return
    out = check_report_folder(request, out)
    first_seed = request.scenario.seeds[0]
    resolved = resolve(request.scenario, first_seed)  # makes the random choices, such as which nodes fail
    config = to_config(resolved, request.file.folder)
    # `measured_code` imports any custom protocol or ledger. `send_to` sends nothing: it warns if that code depends on
    # Python objects of this process, since the nodes load only files. "real nodes" is their name in the warning.
    measured_code([config.protocol], [config.ledger]).send_to("real nodes")
    status_console = errors if json else console
    with ExitStack() as stack:
        folder = keep or Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="raclette-testbed-")))
        placement = _Placement(wires, hosts, neighbours)
        real = _run_with_status(lambda progress: placement.run(config, folder, profile, progress), status_console)
    simulated, has_finished = _simulated(config, status_console) if simulate else (None, True)
    result = _combine_reports(real.report, simulated)
    write_error = ""  # like an interrupted simulation, it ends the command only after the result has been printed
    result["notes"] = seed_notes(request.scenario, [real.report]) + mining_notes(request.scenario)
    if simulated is not None and result["skipped"]:
        result["notes"].append(
            "The simulator ran the whole scenario, including what was not done on processes, "
            "so the ratios compare different conditions."
        )
    if profile is not None:
        result["profiles"] = str(profile)
    if out is not None:
        replay = request.replay_command(
            first_seed, "lab testbed", placement.options() + ([] if simulate else ["--no-sim"])
        )
        write_error = write_report(out, partial(_write, request, real, simulated, out, replay, notes=result["notes"]))
        if not write_error:
            result["written"] = str(out / PAGE)
    if json:
        print_json(result)
    else:
        _show(result, simulated)
    if write_error:
        fail(write_error, USAGE)
    if not has_finished:
        interrupted("the run on processes had ended, the simulator's had not")
    if not real.report["agreed"]:  # the simulator's verdict does not affect the exit code
        raise typer.Exit(VERDICT_FAILED)


def _run_with_status(run: Callable[[Progress], Coroutine[Any, Any, RunResult]], status_console: Console) -> RunResult:
    """Run with a status line and return the result. Ctrl-C prints the last status and exits."""
    last_status, result = "", None
    with status_console.status("") as status:

        def progress(text: str) -> None:
            nonlocal last_status
            last_status = text.strip()
            status.update(text)

        with suppress(KeyboardInterrupt):
            result = asyncio.run(run(progress))
    if result is None:
        interrupted(last_status)
    return result


@dataclass(frozen=True)
class _Placement:
    """The options that say where processes run."""

    wires: str  # "auto", "namespaces" or "loopback"; `_open` ignores it if there are `hosts`
    hosts: Path | None  # the inventory, a file that lists remote machines; None to run on this one
    neighbours: str  # the peers that a new node is told of; "" lets the scenario's topology decide

    async def run(
        self, config: SimConfig, folder: Path, profiles: Path | None, progress: Progress = lambda text: None
    ) -> RunResult:
        """Open the network, execute one run and close the network."""
        from raclette.lab.testbed.run import run_on_processes

        wires = await _open(config, self.wires, self.hosts, progress)
        try:
            return await run_on_processes(
                config, folder, wires, progress, neighbours=self.neighbours, profiles=profiles
            )
        finally:
            await wires.close()

    def options(self) -> list[str]:
        """Return the non-default options as command-line words."""
        words = ["--wires", self.wires] if self.wires != "auto" else []
        words += ["--hosts", str(self.hosts)] if self.hosts is not None else []
        return words + (["--neighbours", self.neighbours] if self.neighbours else [])


def _run_series(
    request: ScenarioRequest,
    over: Sequence[str],
    seeds: Sequence[int],
    placement: _Placement,
    *,
    keep: Path | None,
    profile: Path | None,
    out: Path | None,
    json: bool,
) -> None:
    """Run every combination of values and seed, after validating all of them."""
    from raclette.cli.laboratory.testbed_series import Series, refuse_skipped_axes, skipped_axis
    from raclette.deploy.inventory import place_nodes, read_inventory
    from raclette.lab.testbed.namespaces import why_not

    need("pyarrow", *DRAWING)  # raises unless these optional packages are installed
    inventory = read_inventory(placement.hosts) if placement.hosts is not None else None
    # The placement affects the results, so it is part of what identifies the series when it is resumed.
    where = {"testbed": [placement.wires, str(inventory), placement.neighbours]}
    grid = read_grid(request.source, over, request.put, seeds, beyond=request.wants_beyond, where=where)
    for values in {cell.values: None for cell in grid.plan.cells}:  # each combination once, whatever its seeds
        scenario = grid.scenario(dict(values))
        _check_fidelity(scenario)
        if inventory is not None:
            place_nodes(inventory.hosts, scenario.nodes)  # only to raise now if the hosts have too few slots
    # Only namespaces emulate delays and loss. `why_not` returns why they are unavailable, or "".
    emulates = placement.wires == "namespaces" or (
        placement.wires == "auto" and placement.hosts is None and not why_not()
    )
    refuse_skipped_axes(grid, placement.neighbours, emulates=emulates)  # raises if an axis would have no effect
    # If --over varies something that only namespaces emulate, the runs must not fall back to loopback.
    effective_placement = replace(placement, wires="namespaces") if skipped_axis(grid, emulates=False) else placement
    grid.plan.code.send_to("real nodes")  # sends nothing; it only warns, as in `run_testbed`
    series = Series(grid, effective_placement.run, keep=keep, profiles=profile)
    options = ["--repeat", str(len(seeds)), "--seed", str(seeds[0]), *placement.options()]
    command = grid.command("lab testbed", request.put, options)  # the command line that repeats this series
    directory = out or Path(f"testbed-{request.file.name}")
    run_grid(
        grid, directory, series.work, command=command, json=json, skipped=partial(series.skipped, placement.neighbours)
    )


def _check_fidelity(scenario: Scenario) -> None:
    """Raise ConfigError if validators change, or if `fidelity` (the simulation's level of detail) is not "full"."""
    from raclette.lab.scenario.support import PROCESSES, refuse_unsupported

    if scenario.fidelity != "full":
        why = "has no nodes that could be processes" if scenario.fidelity == "instant" else "runs only consensus code"
        raise ConfigError(f'fidelity: "{scenario.fidelity}" {why}; a testbed needs fidelity "full"')
    refuse_unsupported(scenario, PROCESSES)


async def _open(config: SimConfig, wanted: str, hosts: Path | None, progress: Progress) -> Wires:
    """Open the requested kind of network, or the best that this machine supports."""
    from raclette.deploy.links import Loopback
    from raclette.deploy.remote_hosts import open_hosts
    from raclette.lab.testbed.namespaces import WiresFailed, open_namespaces, why_not
    from raclette.sim.models import NetworkSpec

    if hosts is not None:
        return await open_hosts(hosts, config.nodes)
    why_no_namespaces = why_not()
    if wanted == "loopback" or (wanted == "auto" and why_no_namespaces):
        return Loopback()
    if why_no_namespaces:
        raise ConfigError(f"--wires namespaces: {why_no_namespaces}")
    # `config.network` may be only the name of a network model, such as "lan".
    network = config.network if isinstance(config.network, NetworkSpec) else NetworkSpec(config.network)
    try:
        return await open_namespaces(config.nodes, network, config.seed)
    except WiresFailed as failure:
        if wanted == "namespaces":
            raise
        progress(f"loopback, because {failure}")
        return Loopback()


def _simulated(config: SimConfig, status_console: Console) -> tuple[Run | None, bool]:
    """Simulate; return the result (None if interrupted) and whether it finished."""
    from raclette.lab.report import Run
    from raclette.sim.simulate import Simulation

    simulation = Simulation(config, record=True)
    try:
        with status_console.status("the same in the simulator"):
            report = simulation.run().to_json()
    except KeyboardInterrupt:
        return None, False
    if simulation.record is None:
        raise ConfigError(
            "the simulation did not record its events, although it was asked to; this is a bug in Raclette"
        )
    return Run(report, simulation.record), True


def _combine_reports(real: Mapping[str, Any], simulated: Run | None) -> dict[str, Any]:
    """Return a copy of the processes' report, plus the comparison with the simulation if there is one."""
    if simulated is None:
        return dict(real)
    from raclette.lab.report.side_by_side import compare

    rows = compare(simulated.report, real)
    table = {name: {"simulator": left, "processes": right, "ratio": ratio} for name, left, right, ratio in rows}
    return {**real, "side_by_side": table, "simulator_agreed": simulated.report["agreed"]}


def _write(
    request: ScenarioRequest,
    real: RunResult,
    simulated: Run | None,
    out: Path,
    replay: str,
    *,
    notes: Sequence[str],
) -> None:
    """Write the report's files into `out`. `replay` is the command line that repeats the run."""
    from raclette.lab.report import Run
    from raclette.lab.report.side_by_side import write_side_by_side

    write_side_by_side(
        simulated,
        Run(real.report, real.record),
        out,
        title=request.heading,
        scenario=request.file.text,
        replay=replay,
        notes=notes,
    )


def _show(result: Mapping[str, Any], simulated: Run | None) -> None:
    """Print the result of `_combine_reports`, with the keys that `run_testbed` has added."""
    from raclette.lab.report.names import named
    from raclette.lab.report.run_summary import describe_liveness_exceptions

    if simulated is not None:
        rows = result["side_by_side"].items()
        columns = ("quantity", "simulator", "processes", "ratio")
        cells = ((named(name), row["simulator"], row["processes"], _format_ratio(row["ratio"])) for name, row in rows)
        print_table(f"{result['protocol']} on {result['wires']}", columns, cells, numbers=columns[1:])
    for each in result["skipped"]:
        remark("not done", f"{each['what']}: {each['why']}", "yellow")
    for note in (*result["notes"], *describe_liveness_exceptions([result])):
        remark("note", note, "yellow")
    show_violations(result["violations"])
    if "profiles" in result:
        console.print(f"profiles: {result['profiles']}, for python -m pstats and snakeviz", markup=False)
    if "written" in result:
        console.print(f"report: {result['written']}", markup=False)
    verdict = "[green]every property held[/green]" if result["agreed"] else "[red]a property was broken[/red]"
    console.print(f"{verdict} on {result['nodes']} processes")


def _format_ratio(ratio: Any) -> str:
    return f"{ratio:.3g}" if isinstance(ratio, float) else str(ratio)
