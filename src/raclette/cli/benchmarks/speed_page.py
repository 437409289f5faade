"""Generator of the benchmarks' table and the comparison with etcd in docs/reference/performance.md; see `make speed`.

Reads the output of `raclette lab bench all --json` on standard input. Replaces both tables in the page that the
argument names, or prints the first if there is no argument.
"""

import json
import sys
from pathlib import Path
from typing import Any

from raclette.cli.benchmarks.all import format_row, two_digits
from raclette.lab.compare.docs_page import replace_block
from raclette.primitives.errors import ConfigError

# Rows of the comparison with etcd: title, key in the output of `lab bench live`, and unit.
_COMPARED = (
    ("writes a second, with {outstanding:,} in flight", "committed_per_s", ""),
    ("CPU time of each of these writes", "cpu_us_per_transaction", " µs"),
    ("latency of a single write (median)", "single_p50_ms", " ms"),
    ("CPU time of a single write", "single_cpu_ms", " ms"),
)


def benchmark_table(document: dict[str, Any]) -> str:
    """Return the machine and the table as Markdown. Raises ConfigError if a benchmark failed."""
    lines = [
        f"Machine: {', '.join(document['machine'].values())}.",
        "",
        "| benchmark | result | command |",
        "|---|---|---|",
    ]
    for row in document["rows"]:
        if "error" in row:
            raise ConfigError(f"`{row['command']}` failed: {row['error']}; expected a result for every benchmark")
        work, result, _, _, reference_note = format_row(row)
        lines.append(f"| {work} | {result}{f' ({reference_note})' if reference_note else ''} | `{row['command']}` |")
    return "\n".join(lines)


def etcd_table(document: dict[str, Any]) -> str:
    """Return Markdown that compares the benchmark `live` with etcd, and with its own run under RPC read load.

    Raises ConfigError if etcd was not measured.
    """
    # Only the row of the benchmark `live` has the key "output".
    live: dict[str, Any] = next((row["output"] for row in document["rows"] if "output" in row), {})
    if "etcd" not in live:
        raise ConfigError(
            "the benchmark run has no figures of etcd; put etcd on the PATH and repeat the benchmarks, so that one "
            "run fills both tables"
        )
    lines = [
        "These figures are from the same runs as the four validators above. A ratio is the median of the runs' ratios.",
        "",
        "| | four `pbft` validators | etcd | etcd is better by |",
        "|---|---:|---:|---:|",
    ]
    for title, key, unit in _COMPARED:
        if ratio := live["ratio_to_etcd"][key]:  # None on a system that reports no CPU times
            etcd_advantage = 1 / ratio if key == "committed_per_s" else ratio
            figures = (two_digits(output[key]) + unit for output in (live, live["etcd"]))
            cells = (title.format_map(live), *figures, f"{two_digits(etcd_advantage)} times")
            lines.append(f"| {' | '.join(cells)} |")
    readers = live["with_rpc_load"]
    lines += [
        "",
        f"With {readers['readers']} clients that read full blocks, receipts, fee history and the pool, the validators "
        f"keep {two_digits(readers['committed_per_s'] / live['committed_per_s'])} of their",
        f"throughput, and give {two_digits(readers['rpc_calls_per_s'])} answers a second.",
    ]
    return "\n".join(lines)


def renew(path: Path, document: dict[str, Any]) -> None:
    """Replace both tables in the page at `path`, or neither, and keep the rest. Raises ConfigError and OSError."""
    text = replace_block(path.read_text(encoding="utf-8"), "bench", benchmark_table(document))
    path.write_text(replace_block(text, "etcd", etcd_table(document)), encoding="utf-8", newline="\n")


if __name__ == "__main__":
    try:
        if sys.argv[1:]:
            renew(Path(sys.argv[1]), json.loads(sys.stdin.read()))
        else:
            sys.stdout.write(benchmark_table(json.loads(sys.stdin.read())) + "\n")
    except (ConfigError, OSError) as error:
        sys.exit(str(error))
