"""Command `raclette lab bench rpc`: requests per CPU second of the development chain, against Anvil.

Anvil is Foundry's development chain. The measurement itself is in `request_rate`.
"""

import shutil
from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.cli.commands import examples
from raclette.cli.extras import need
from raclette.cli.output import Json, errors, one_line_errors, print_json
from raclette.cli.tables import print_table
from raclette.primitives.errors import ConfigError

# The goal: at least this fraction of Anvil's transfers per CPU second.
TARGET_RATIO = 0.5
NO_ANVIL_NOTE = (
    "anvil is not installed, so nothing is compared with it: npm install -g @foundry-rs/anvil, or --anvil FILE"
)
COLUMNS = ("", "a CPU second", "Anvil's a CPU second", "ratio", "a second", "Anvil's a second")


@examples("raclette lab bench rpc", "raclette lab bench rpc --anvil ~/.foundry/bin/anvil --json")
@one_line_errors
def rpc(
    count: Annotated[
        int, typer.Option(min=1, max=100_000, help="Transactions of each kind, after a quarter as many to warm up.")
    ] = 1_000,
    anvil: Annotated[
        Path | None, typer.Option(help="The program to compare with (default: anvil on the PATH).")
    ] = None,
    json: bool = Json,
) -> None:
    """Measure transfers, token transfers and balance queries per CPU second of `raclette dev` and Anvil.

    Requests are sent one after another on one connection, and in batches of 100.
    """
    need("psutil")
    from raclette.cli.benchmarks.request_rate import measure

    if anvil is not None and shutil.which(anvil) is None:
        raise ConfigError(f"{anvil}: no program found there; give --anvil the path of Anvil's executable")
    anvil_program = shutil.which(anvil or "anvil")
    if anvil_program is None:
        errors.print(f"note: {NO_ANVIL_NOTE}", markup=False, soft_wrap=True)
    workloads = measure(count, anvil_program)
    if json:
        print_json({"works": workloads, "count": count, "warm_up": count // 4, "target_ratio": TARGET_RATIO})
        return
    rows = [(name.replace("_", " "), *_row(figures)) for name, figures in workloads.items()]
    print_table("requests answered", COLUMNS, rows, numbers=COLUMNS[1:])


def _row(figures: dict[str, Any]) -> list[str]:
    names = ("per_cpu_s", "anvil_per_cpu_s", "ratio", "per_s", "anvil_per_s")
    values = [figures.get(name) for name in names]
    return ["" if value is None else f"{value:,.0f}" if value >= 10 else f"{value:.2f}" for value in values]
