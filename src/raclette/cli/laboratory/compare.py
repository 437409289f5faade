"""Command `raclette lab compare`: all protocols on one workload and network, with and without faults.

This module turns the options into a `Comparison` and prints the results; `lab.compare` does the simulating. One *run*
simulates one protocol with one seed in one *case* (no fault, a crashed leader, ...), and yields one `Row`. With
--which, `recommend` runs and prints its own experiments instead, and with --liars, `compare_liars` does.

A protocol makes blocks final either by votes or *by depth*: once --depth further blocks are on top, as in Bitcoin.
The laboratory is imported inside the functions, so that showing the help does not load it.
"""

from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from raclette.cli.commands import examples
from raclette.cli.extras import DRAWING, need
from raclette.cli.laboratory.liar_costs import compare_liars
from raclette.cli.laboratory.recommendations import network_settings, recommend, refuse_which_options
from raclette.cli.options import given, refuse, typed
from raclette.cli.output import USAGE, Json, console, fail, interrupted, one_line_errors, print_json
from raclette.cli.progress_bars import progress_bar
from raclette.cli.results import PAGE, report_for, write_report
from raclette.cli.tables import print_table
from raclette.cli.values import read_value
from raclette.ledgers import DEFAULT_LEDGER
from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.errors import ConfigError
from raclette.system.shell import command_line
from raclette.system.usage import usable_cores

if TYPE_CHECKING:
    from raclette.lab.compare import Comparison, Row


@examples(
    "raclette lab compare",
    "raclette lab compare --which --out chosen",
    "raclette lab compare --which --nodes 7 --distance 30 --uplink 20 --rate 500",
    "raclette lab compare --liars all --uplink 10 --out liars",
    "raclette lab compare --liars delay,my_liar --protocols simplex",
    f"raclette lab compare --protocols {DEFAULT_PROTOCOL},simplex --nodes 7 --network internet-2019 --seeds 10",
    "raclette lab compare --protocols hotstuff,simplex,nakamoto --set simplex.delta_ms=500 --out compared",
)
@one_line_errors
def compare(
    context: typer.Context,
    protocols: Annotated[str, typer.Option(help="Comma-separated names (default: all).")] = "",
    nodes: Annotated[int, typer.Option("--nodes", "-n", min=4, help="Number of nodes.")] = 10,
    network: Annotated[str, typer.Option(help="Network model: lan, wan, internet-2019.")] = "wan",
    seeds: Annotated[int, typer.Option(min=1, help="Runs of each protocol in each case.")] = 3,
    seed: Annotated[int, typer.Option(min=0, help="The first seed.")] = 1,
    seconds: Annotated[int, typer.Option(min=3, help="Virtual seconds of load; faults fill the middle third.")] = 60,
    warm_up: Annotated[
        int | None,
        typer.Option(
            min=0, help="Initial seconds of load that latency, throughput and traffic exclude (default: a tenth)."
        ),
    ] = None,
    rate: Annotated[int, typer.Option(min=1, help="Transactions per virtual second.")] = 2,
    ledger: Annotated[str, typer.Option(help="Ledger: see `raclette ledger list`. It decides what is sent.")] = "bank",
    depth: Annotated[
        int, typer.Option(min=1, help="Blocks below the head at which proof of work counts as final.")
    ] = 6,
    put: Annotated[
        list[str] | None,
        typer.Option("--set", metavar="PROTOCOL.KEY=VALUE", help="A parameter of one protocol; repeatable."),
    ] = None,
    out: Annotated[Path | None, typer.Option(help="Write report, figures and numbers into this folder.")] = None,
    which: Annotated[
        bool,
        typer.Option("--which", help="Recommend a protocol: latency against load in several networks, and faults."),
    ] = False,
    liars: Annotated[
        str | None,
        typer.Option(
            metavar="KINDS",
            help="Measure what one faulty validator costs: `all`, or comma-separated kinds and modules of liars. "
            "Defaults are then 4 nodes, 50 ms, 1 Mbit/s, 50 transactions a second and one rotation of leaders.",
        ),
    ] = None,
    full: Annotated[
        bool, typer.Option("--full", help="With --which: also 50 and 100 replicas; prints a time estimate first.")
    ] = False,
    distance: Annotated[
        int, typer.Option(min=1, max=10_000, help="With --which or --liars: one-way latency of your network in ms.")
    ] = 20,
    uplink: Annotated[
        int, typer.Option(min=1, max=100_000, help="With --which or --liars: Mbit/s of each of your nodes.")
    ] = 100,
    jobs: Annotated[int, typer.Option(min=0, help="Processes; 0: one for each core.")] = 0,
    json: bool = Json,
) -> None:
    """Compare protocols on one workload and network: latency to finality, throughput, messages and bytes.

    Also measures the effect of a crashed leader, an equivocator and a partition. The findings do not affect the exit
    code, except with --liars: it is then 1 if a run had a violation, or if no liar lied under some protocol.
    """
    from raclette.lab.compare import Comparison, is_by_depth, jobs_of
    from raclette.lab.compare.page import to_json, write_numbers, write_page
    from raclette.protocols import PROTOCOLS

    overrides = put or []  # the values of --set
    explicit_options = given(context)  # the names of the parameters that are on the command line
    folder = report_for(out)  # None without --out; writes no report yet, but refuses a bad folder before the runs
    if folder is not None:
        need(*DRAWING)  # raises unless the plotting libraries are installed
    comparison = Comparison(
        protocols=tuple(name.strip() for name in protocols.split(",")) if protocols else tuple(PROTOCOLS),
        nodes=nodes,
        network=network,
        seeds=seeds,
        first_seed=seed,
        seconds=seconds,
        rate=rate,
        depth=depth,
        parameters=_parse_parameters(overrides),
        ledger=ledger,
        warm_up=warm_up,
    )
    if liars is not None:
        compare_liars(context, comparison, liars, folder, jobs=jobs or usable_cores(), json=json)
        return
    if which:
        if warm_up is not None:
            raise ConfigError("--warm-up has no effect with --which, which extends each run until latency is steady")
        recommend(
            comparison,
            network_settings(explicit_options, nodes, distance, uplink, full=full),
            folder,
            command=typed(context),  # the user's command line
            rate=rate if "rate" in explicit_options else 0,  # the required throughput; 0 for none
            jobs=jobs or usable_cores(),
            json=json,
        )
        return
    # Both `refuse` functions raise ConfigError, so that an option without effect is not silently ignored.
    refuse_which_options(explicit_options)  # those that need --which or --liars
    if "depth" in explicit_options and not is_by_depth(comparison):
        refuse({"depth"}, "has no effect here: these protocols finalise blocks by votes, not by depth; remove it")
    rows, all_finished = _run(comparison, processes=jobs or usable_cores())
    write_error = ""  # why saving the report failed; reported last, so that the results are still printed
    if folder is not None and rows:
        has_depth = any("depth" in row.finality for row in rows)  # a text such as "certificate" or "depth 6"
        command = _command(comparison, overrides, has_depth=has_depth)
        # After Ctrl-C, save the numbers of the finished runs, without the report's page.
        write = partial(write_page, command=command) if all_finished else write_numbers
        write_error = write_report(folder, lambda: write(comparison, rows, folder))
        if all_finished and not write_error and not json:
            console.print(f"report: {folder / PAGE}", markup=False, soft_wrap=True)
    if json and rows:
        print_json(to_json(comparison, rows))
    elif rows:
        _show(comparison, rows)
    if write_error:
        fail(write_error, USAGE)  # exits with the code of a usage error
    if not all_finished:
        interrupted(f"{len(rows)} of {len(list(jobs_of(comparison)))} runs had ended")  # exits


def _run(comparison: Comparison, processes: int) -> tuple[list[Row], bool]:
    """Run with a progress bar. Return the finished rows, and whether all runs finished (False after Ctrl-C)."""
    from raclette.lab.compare import jobs_of, run_comparison

    planned = list(jobs_of(comparison))  # one `Job` for each run; unrelated to --jobs, the number of processes
    finished: list[Row] = []
    with progress_bar() as progress:
        bar = progress.add_task("runs", total=len(planned))

        def on_row(row: Row) -> None:
            finished.append(row)
            progress.advance(bar)

        try:
            return run_comparison(comparison, jobs=processes, progress=on_row), True
        except KeyboardInterrupt:
            # Runs finish in any order, so restore the planned one.
            positions = {(job.protocol, job.case, job.seed): position for position, job in enumerate(planned)}
            return sorted(finished, key=lambda row: positions[row.protocol, row.case, row.seed]), False


def _show(comparison: Comparison, rows: Sequence[Row]) -> None:
    """Print the table of the runs without faults, the table of those with faults, and the conclusions."""
    from raclette.lab.compare import summarise
    from raclette.lab.compare.page import COSTS_HEAD, TROUBLE_HEAD, answer, caveats, costs, method, trouble

    summaries = summarise(rows)  # one for each protocol and case, over all seeds
    # A `_HEAD` has a table's column titles; `costs` and `trouble` give its cells. `numbers` names the right-aligned
    # columns: the slices leave out the labels, such as protocol and case, and the closing remarks.
    print_table("while nothing goes wrong", COSTS_HEAD, costs(summaries), numbers=COSTS_HEAD[2:])
    print_table("in trouble", TROUBLE_HEAD, trouble(summaries), numbers=TROUBLE_HEAD[3:-1])
    # The protocols' rankings, warnings about unreliable numbers, and how the numbers were measured.
    for line in (*answer(summaries), *caveats(rows), method(comparison)):
        console.print(line, markup=False)


def _parse_parameters(overrides: Sequence[str]) -> dict[str, dict[str, Any]]:
    """Parse `PROTOCOL.KEY=VALUE` texts into {protocol: {key: value}}. Raises ConfigError."""
    by_protocol: dict[str, dict[str, Any]] = {}
    for text in overrides:
        path, equals, value = text.partition("=")
        protocol, dot, key = path.partition(".")
        if not equals or not dot or not key:
            raise ConfigError(f"--set {text!r}: write PROTOCOL.KEY=VALUE, such as simplex.delta_ms=500")
        if key in by_protocol.get(protocol, {}):
            raise ConfigError(f"--set {path}: is given twice")
        by_protocol.setdefault(protocol, {})[key] = read_value(value)
    return by_protocol


def _command(comparison: Comparison, overrides: Sequence[str], *, has_depth: bool) -> str:
    """Return the command that reproduces the rows. `has_depth`: some protocol's finality depends on --depth."""
    words = ["raclette", "lab", "compare"]
    words += ["--protocols", ",".join(comparison.protocols), "--nodes", str(comparison.nodes)]
    words += ["--network", str(comparison.network)]
    words += ["--seeds", str(comparison.seeds), "--seed", str(comparison.first_seed)]
    words += ["--seconds", str(comparison.seconds), "--rate", str(comparison.rate)]
    words += ["--warm-up", str(comparison.warm_up_s)]  # `warm_up`, or its default if that is None
    words += ["--ledger", comparison.ledger] if comparison.ledger != DEFAULT_LEDGER else []
    words += ["--depth", str(comparison.depth)] if has_depth else []
    for text in overrides:
        words += ["--set", text]
    return command_line(words)
