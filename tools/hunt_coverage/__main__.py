"""Report which branches of `node`, `chain` and `terms` hunts take. Exit code 1: a seed fails, or the list is wrong."""

import argparse
import json
import sys
import tempfile
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from dataclasses import asdict
from pathlib import Path

from hunt_coverage.measure import PACKAGES, Function, functions_in, hunt
from hunt_coverage.unreachable import FILE, covers, read_unreachable, wrong_entries
from raclette import PROTOCOLS
from raclette.cli.tables import print_table

# Functions with the most missed branches that are printed.
WORST = 20


def share(functions: Sequence[Function]) -> str:
    """Format the taken branches of these functions."""
    taken, branches = sum(one.taken for one in functions), sum(one.branches for one in functions)
    return f"{taken:,} of {branches:,} ({taken / branches:.1%})"


def print_report(functions: Sequence[Function], unreachable: dict[str, str]) -> None:
    """Print the coverage by package, the functions that miss most, and what no seed can reach."""
    reachable = [one for one in functions if not any(covers(entry, one) for entry in unreachable)]
    rows = []
    for package in (*PACKAGES, ""):
        parts = ([one for one in group if one.module.startswith(package)] for group in (functions, reachable))
        rows.append([package or "all", *map(share, parts)])
    print_table("", ("package", "branches taken", "without unreachable code"), rows)
    worst = sorted(reachable, key=lambda one: -len(one.missed))[:WORST]
    print()
    print_table("", ("function", "missed branches"), [[f"{one.module}::{one.name}", len(one.missed)] for one in worst])
    for reason in dict.fromkeys(unreachable.values()):
        print(f"\nUnreachable: {reason}\n  " + "\n  ".join(key for key in unreachable if unreachable[key] == reason))


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="hunt_coverage", description=__doc__)
    parser.add_argument("--seeds", type=int, default=1_000, help="seeds of each protocol (default: 1000)")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the missed branches of every function there")
    options, problems = parser.parse_args(arguments), []
    with tempfile.TemporaryDirectory(prefix="raclette-coverage-") as folder, ProcessPoolExecutor() as pool:
        data = {name: Path(folder, name) for name in PROTOCOLS}
        hunts = {name: pool.submit(hunt, name, range(options.seeds), data[name]) for name in PROTOCOLS}
        for name, running in hunts.items():
            problems += [f"`raclette hunt {name} --replay {seed}` fails" for seed in running.result()]
            print(f"{name}: {options.seeds} seeds have run", file=sys.stderr)
        functions = list(functions_in(data.values()))
    unreachable = read_unreachable()
    print_report(functions, unreachable)
    if options.json:
        options.json.parent.mkdir(parents=True, exist_ok=True)
        options.json.write_text(json.dumps([asdict(one) for one in functions if one.missed or not one.entered]))
    problems += [f"{FILE.name}: {wrong}; remove it" for wrong in wrong_entries(list(unreachable), functions)]
    for problem in problems:
        print(f"error: {problem}", file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
