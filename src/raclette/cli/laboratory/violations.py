"""Text output of the invariant violations that the checkers of a simulation or testbed run have reported."""

from collections.abc import Mapping, Sequence
from typing import Any

from raclette.cli.output import console, remark
from raclette.cli.tables import print_table


def show_violations(violations: Sequence[Mapping[str, Any]]) -> None:
    """Print a table of violations, if any, with seeds if there are several runs."""
    if not violations:
        return
    from raclette.lab.report.violations import first_violations_per_checker

    shown, omitted_counts = first_violations_per_checker(violations)
    rows: list[list[Any]] = []
    with_seed = any("seed" in violation for violation in violations)
    for violation in shown:
        # A negative node or time means that the violation has none, as with a lack of progress.
        where = "-" if violation["node"] < 0 else f"n{violation['node']:02}"
        when = "-" if violation["time_ms"] < 0 else f"{violation['time_ms']:,}"
        seed = [violation.get("seed", "-")] if with_seed else []
        rows.append([*seed, violation["checker"], when, where, violation["detail"]])
    columns = [*(["seed"] if with_seed else []), "violation", "at (ms)", "node", "what"]
    print_table("", columns, rows, numbers=("seed", "at (ms)"))
    for checker, count in omitted_counts.items():
        console.print(f"  and {count} more of {checker} (--json has all)", markup=False)


def show_blame(verdict: str) -> None:
    """Print the nodes responsible for a fork, if there was one."""
    if verdict:
        remark("blame", verdict, "yellow")
