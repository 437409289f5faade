"""Command `raclette lab audit`: each node's balance before and after a simulation with double spenders."""

from pathlib import Path
from typing import Annotated

import typer

from raclette.cli.commands import examples
from raclette.cli.extras import DRAWING, need
from raclette.cli.laboratory.violations import show_violations
from raclette.cli.options import typed
from raclette.cli.output import USAGE, VERDICT_FAILED, Json, console, fail, one_line_errors, print_json, remark
from raclette.cli.progress_bars import progress_bar
from raclette.cli.results import PAGE, report_for, write_report
from raclette.cli.tables import print_table
from raclette.cli.values import read_values
from raclette.primitives.defaults import DEFAULT_PROTOCOL


@examples(
    "raclette lab audit",
    "raclette lab audit --set quorum=2/3 --spenders 1",
    "raclette lab audit --protocol nakamoto --ledger coins --out balances",
    f"raclette lab audit --protocol {DEFAULT_PROTOCOL} --nodes 20 --spenders 6 --json",
)
@one_line_errors
def audit(
    context: typer.Context,
    protocol: Annotated[str, typer.Option(help="Consensus protocol: see `raclette protocols`.")] = "ballot",
    ledger: Annotated[str, typer.Option(help="Ledger with payments: bank, coins, evm, community.")] = "bank",
    nodes: Annotated[int, typer.Option("--nodes", "-n", help="Number of nodes; initial balances differ.")] = 6,
    spenders: Annotated[int, typer.Option(help="Number of double spenders among them.")] = 2,
    blocks: Annotated[int, typer.Option(help="Send payments up to this block height.")] = 101,
    seed: Annotated[int, typer.Option(min=0, help="The same seed gives the same run within a release.")] = 1,
    network: Annotated[str, typer.Option(help="Network model: lan, wan, internet-2019.")] = "wan",
    put: Annotated[
        list[str] | None, typer.Option("--set", metavar="KEY=VALUE", help="A parameter of the protocol; repeatable.")
    ] = None,
    out: Annotated[Path | None, typer.Option(help="Write a report with a figure into this folder.")] = None,
    json: bool = Json,
) -> None:
    """Simulate a network with double spenders and audit every node's balance.

    Prints a row per node: initial and final balance, double-spend attempts, and whether the balance is legal. Balances
    are recomputed from the payments on the final chain, without the ledger's code. Exit code 0 only if all are legal.
    """
    from raclette.lab.audit.page import HEAD, reasons_of, rows_of, verdict_of, write_page
    from raclette.lab.audit.run import AuditRun, Plan
    from raclette.sim.measured_code import measured_code

    # Load any custom protocol or ledger; this raises if the loaded code differs from its file.
    measured_code([protocol], [ledger])
    run = AuditRun(Plan(protocol, ledger, nodes, spenders, blocks, seed, network, read_values(put or [])))
    folder = report_for(out)
    if folder is not None:
        need(*DRAWING)  # raises before the run if the plotting packages are missing
    with progress_bar() as bar:
        task = bar.add_task("blocks", total=blocks)
        audited = run.audit(lambda height: bar.update(task, completed=min(height, blocks)))
    write_error = ""
    if folder is not None:
        # The page shows the command line, which `typed` reconstructs.
        write_error = write_report(folder, lambda: write_page(audited, folder, typed(context)))
    if json:
        print_json(audited.to_json())
    else:
        # `HEAD` has the column titles. All but the first (the node) and the last (the verdict) hold numbers.
        print_table(f"{protocol}, {ledger}; amounts in coins", HEAD, rows_of(audited), numbers=HEAD[1:-1])
        for reason in reasons_of(audited):
            remark("not legal", reason, "red")
        show_violations(audited.report.violations)
        if folder is not None and not write_error:
            console.print(f"report: {folder / PAGE}", markup=False, soft_wrap=True)
        console.print(verdict_of(audited), style="green" if audited.legal else "red")
    if write_error:
        fail(write_error, USAGE)
    if not audited.legal:
        raise typer.Exit(VERDICT_FAILED)
