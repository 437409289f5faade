"""Command `raclette lab bench evm`: contract execution speed, and operations that are slow for their gas cost.

The *native* EVM is Raclette's interpreter compiled to machine code, and the *plain* one runs as Python. The third-party
package py-evm is the reference.
"""

from typing import Annotated, Any

import typer

from raclette.cli.benchmarks.commands import Seconds
from raclette.cli.commands import examples
from raclette.cli.output import Json, errors, one_line_errors, print_json
from raclette.cli.tables import print_table

# Number of slowest operations in the text output; JSON has all.
SLOWEST_SHOWN = 12
# Each operation is timed over GAS_PER_TRANSACTION times --transactions gas, but over at least GAS_MIN.
GAS_PER_TRANSACTION, GAS_MIN = 2_500, 200_000
NO_PY_EVM_NOTE = "py-evm is not installed, so nothing is compared with it: pip install py-evm"
COLUMNS = ("", "native /s", "Mgas/s", "plain /s", "py-evm /s", "times py-evm", "should be")


@examples("raclette lab bench evm", "raclette lab bench evm --seconds 30 --json")
@one_line_errors
def evm(
    seconds: Seconds = 10.0,
    transactions: Annotated[
        int, typer.Option(min=1, help="Transactions per block; also scales the length of programs.")
    ] = 400,
    json: bool = Json,
) -> None:
    """Measure contracts on one core: the compiled EVM, the plain EVM and py-evm, on the same state and calls.

    Also lists the compiled EVM's slowest operations in Mgas/s: a block full of one must not stall a node.
    """
    from raclette.lab.ethereum.slowest import FLOOR, measure_slowest
    from raclette.lab.ethereum.speed import GOALS, measure_workloads

    workloads: dict[str, dict[str, Any]] = {}
    for name, speeds in measure_workloads(transactions, seconds).items():
        figures: dict[str, Any] = {}
        for machine, speed in speeds.items():
            key = machine.replace("-", "_")
            figures |= {f"{key}_per_s": speed.transactions, f"{key}_mgas_per_s": speed.gas / 1e6}
        if "py-evm" in speeds:
            figures["times_py_evm"] = speeds["native"].gas / speeds["py-evm"].gas
        workloads[name] = figures | {"target": GOALS.get(name)}
    slowest = measure_slowest(max(GAS_MIN, GAS_PER_TRANSACTION * transactions))
    if not all("times_py_evm" in figures for figures in workloads.values()):
        errors.print(f"note: {NO_PY_EVM_NOTE}", markup=False, soft_wrap=True)
    if json:
        print_json({"works": workloads, "slowest_mgas_per_s": slowest, "slowest_target_mgas_per_s": FLOOR})
        return
    rows = [(name.replace("_", " "), *_row(figures)) for name, figures in workloads.items()]
    print_table("contracts on one core", COLUMNS, rows, numbers=COLUMNS[1:])
    slowest_rows = [(name, f"{rate:,.0f}") for name, rate in list(slowest.items())[:SLOWEST_SHOWN]]
    print_table(
        f"slowest of the compiled machine; none should be below {FLOOR}",
        ("", "Mgas/s"),
        slowest_rows,
        numbers=("Mgas/s",),
    )


def _row(figures: dict[str, Any]) -> list[str]:
    names = ("native_per_s", "native_mgas_per_s", "plain_per_s", "py_evm_per_s", "times_py_evm", "target")
    values = [figures.get(name) for name in names]
    return ["" if value is None else f"{value:,.0f}" if value >= 10 else f"{value:.1f}" for value in values]
