"""Command `raclette lab bench all`: all headline benchmarks and their goals in one table.

Each entry of `ROWS` names a `raclette` command, which runs as a subprocess, and the figure to take from its JSON
output. `run` executes a command, repeatedly if its timing is noisy; rows with the same command share that output.
`measure_row` turns it into the row's JSON *entry*, and `format_row` an entry into table cells. A missed goal is shown,
but does not change the exit code. The module `speed_page` turns the entries into a page of the manual.
"""

import json as plain_json
import os
import platform
import subprocess
import sys
import sysconfig
import tempfile
from collections.abc import Callable
from decimal import Decimal
from functools import cache
from pathlib import Path
from statistics import median_low
from typing import Annotated, Any, NamedTuple

import typer

from raclette.cli.commands import examples
from raclette.cli.output import VERDICT_FAILED, Json, errors, one_line_errors, print_json
from raclette.cli.tables import print_table
from raclette.primitives.errors import ConfigError
from raclette.system.interpreters import python_command
from raclette.system.usage import cpu_seconds_of_children


class Row(NamedTuple):
    """One benchmark figure and its goal, which is an upper bound if `at_most` and otherwise a lower bound."""

    work: str  # what is measured, as the table shows it
    words: str  # the command line after `raclette`, optionally prefixed with COLD_CACHE or BEST_OF
    key: str  # the figure's key in the command's JSON output
    unit: str  # of the figure and the goal; "" for a fraction
    goal: float
    # The output's key for the speed-up over a reference implementation, which `REFERENCES` must name; "" if none.
    beside: str = ""
    at_most: bool = False


# "Live" nodes are real processes, not simulated ones. `--join` adds a measurement while a new node catches up.
LIVE = "lab bench live --join"
# `--fidelity model` replaces each node's engine (its consensus state machine) with a much smaller compiled model.
MILLION = "lab bench sim --nodes 1000000 --blocks 20 --fidelity model"
# The `Row.key` of commands without JSON output, whose figure is the CPU time of the whole process.
CPU_S = "cpu seconds"
# Prefix of `Row.words`: run the command with an empty cache of machine code, so that it must compile.
COLD_CACHE = "fresh:"
# Short commands run this often and the minimum counts, since other work on the machine slows them down.
SHORT_RUNS = 3
# Prefix of `Row.words`: run the command SHORT_RUNS times, and keep the output with the lowest "cpu_s".
BEST_OF = "again:"
# Benchmarks of live nodes run this often and the median counts, since their wall time can double between runs.
LIVE_RUNS = 3
# The "signature limit" is the throughput that the validators would reach if they only checked signatures.
ROWS = {
    "live": Row("throughput of 4 live validators, as a share of the signature limit", LIVE, "share_of_limit", "", 0.55),
    "single": Row("latency of one transfer, 4 idle validators", LIVE, "single_p50_ms", "ms", 5, at_most=True),
    "live7": Row("the same share with 7 validators", "lab bench live --nodes 7 --no-etcd", "share_of_limit", "", 0.55),
    "live16": Row(
        "the same share with 16 validators", "lab bench live --nodes 16 --no-etcd", "share_of_limit", "", 0.4
    ),
    "votes": Row(
        "simulator: all-to-all votes of 100 validators", "lab bench votes", "messages_per_s", "/s", 2e6, "ratio"
    ),
    "sim": Row(
        "simulator: 10,000 engines without ledgers, 100 blocks",
        f"{BEST_OF}lab bench sim --nodes 10000 --blocks 100",
        "cpu_s",
        "s",
        1.2,
        "ratio",
        at_most=True,
    ),
    "million": Row(
        "simulator: memory of 1,000,000 modelled nodes", MILLION, "rss_mb", "MiB", 4096, "ratio", at_most=True
    ),
    "trie": Row("state trie updates", "lab bench trie", "updates_per_s", "/s", 1e5, "times_py_trie"),
    "mine": Row("mining: double hashes on one core", "lab bench mine", "hashes_per_s", "/s", 25e6, "ratio"),
    "version": Row("printing the version", "--version", CPU_S, "s", 0.3, at_most=True),
    "help": Row("printing the help", "--help", CPU_S, "s", 0.3, at_most=True),
    "send": Row("printing a command's help", "send --help", CPU_S, "s", 0.3, at_most=True),
    "compile": Row(
        "compiling the simulator's kernel, once",
        f"{COLD_CACHE}lab bench sim --nodes 100 --blocks 2",
        "compile_s",
        "s",
        3,
        at_most=True,
    ),
}
# Options of CPython's `configure` that make the interpreter faster.
_OPTIMISATIONS = ("--enable-optimizations", "--with-lto")
# Row name -> the reference implementation that its ratio compares with. The "bare loop" is a minimal `heapq` event
# loop in Python.
REFERENCES = {"votes": "bare loop", "sim": "bare loop", "million": "bare loop", "trie": "py-trie", "mine": "hashlib"}

Only = Annotated[
    list[str] | None, typer.Option("--only", help=f"Measure only this row; repeatable: {', '.join(ROWS)}.")
]


@examples("raclette lab bench all --json", "raclette lab bench all --only mine --only trie")
@one_line_errors
def everything(only: Only = None, json: bool = Json) -> None:
    """Run all benchmarks and compare each with its goal; takes 20 minutes on an idle machine.

    A ratio is the speed relative to a reference measured in the same run. A figure of live nodes is the median of
    three runs. Exit code 1 if a command failed.
    """
    chosen = only or list(ROWS)
    if unknown := [name for name in chosen if name not in ROWS]:
        raise ConfigError(f"--only: {unknown[0]!r} is not the name of a benchmark; accepted are {', '.join(ROWS)}")
    machine_info, measure = machine(), cache(run)  # the cache lets rows share a command's measurement
    rows = [measure_row(name, measure) for name in ROWS if name in chosen]
    if json:
        print_json({"machine": machine_info, "rows": rows})
    else:
        columns = ("work", "measured", "goal", "reached", "beside its reference")
        print_table(", ".join(machine_info.values()), columns, map(format_row, rows), numbers=columns[1:3])
    if any("error" in row for row in rows):
        raise typer.Exit(VERDICT_FAILED)


def machine() -> dict[str, str]:
    """Describe this machine and its current load."""
    text = Path("/proc/cpuinfo").read_text(encoding="utf-8") if Path("/proc/cpuinfo").exists() else ""
    names = [line.partition(": ")[2] for line in text.splitlines() if line.startswith("model name")]
    processor = names[0] if names else platform.processor() or platform.machine()
    return {
        "processor": processor,
        "cores": f"{os.cpu_count()} cores",
        "load": f"load average {os.getloadavg()[0]:.0f}",
        "python": f"Python {platform.python_version()} ({_describe_python_build()})",
    }


def _describe_python_build() -> str:
    """Describe the interpreter's build: its compiler, and its distributor or optimisations if they are known."""
    parts = [platform.python_compiler().strip()]
    if "conda-forge" in sys.version:
        parts.append("conda-forge's build")
    elif sys.base_prefix == "/usr":  # Debian's optimised build does not report its options
        parts.append("the system's build")
    else:
        options = sysconfig.get_config_var("CONFIG_ARGS") or ""
        parts += [option for option in _OPTIMISATIONS if option in options] or ["without PGO or LTO"]
    return ", ".join(parts)


def measure_row(name: str, measure: Callable[[str], dict[str, Any]]) -> dict[str, Any]:
    """Return the JSON entry of `ROWS[name]`, with either the figure or an error. `measure` is a cached `run`."""
    row = ROWS[name]
    command = row.words.removeprefix(COLD_CACHE).removeprefix(BEST_OF)
    entry: dict[str, Any] = {"name": name, "work": row.work, "command": f"raclette {command}"}
    output = measure(row.words)
    if "error" in output:
        return entry | {"error": output["error"]}
    figure = output[row.key]
    reached = figure <= row.goal if row.at_most else figure >= row.goal
    entry |= {"figure": figure, "unit": row.unit, "goal": row.goal, "at_most": row.at_most, "reached": reached}
    if row.key == "share_of_limit" and "committed_per_s" in output:
        entry["committed_per_s"] = output["committed_per_s"]  # the absolute throughput behind the share
    if name == "live":
        # This benchmark also measures etcd, if that is on the PATH. `speed_page` compares the two from the full output.
        entry["output"] = output
    if row.beside in output:
        entry |= {"reference": REFERENCES[name], "ratio": output[row.beside]}
    return entry


def run(words: str) -> dict[str, Any]:
    """Measure the command of a `Row.words`; return its JSON output, {CPU_S: seconds}, or {"error": message}."""
    if words.startswith(BEST_OF):
        # A failed run has no "cpu_s", so it counts as the minimum and its error is returned.
        return min(
            (run(words.removeprefix(BEST_OF)) for _ in range(SHORT_RUNS)), key=lambda output: output.get("cpu_s", 0.0)
        )
    if words.startswith("lab bench live"):
        outputs = [_run_once(words) for _ in range(LIVE_RUNS)]
        return next((output for output in outputs if "error" in output), None) or medians(outputs)
    return _run_once(words)


def medians(outputs: list[dict[str, Any]]) -> dict[str, Any]:
    """Merge the JSON outputs of several runs: each number is the median, and any other value is the first run's."""
    merged = dict(outputs[0])
    for key in merged:
        values: list[Any] = [output.get(key) for output in outputs]
        if all(isinstance(value, dict) for value in values):
            merged[key] = medians(values)
        elif all(isinstance(value, int | float) for value in values):
            merged[key] = median_low(values)
    return merged


def _run_once(words: str) -> dict[str, Any]:
    """Take one measurement for `run`, which has removed any BEST_OF prefix."""
    errors.print(f"measuring: raclette {words.removeprefix(COLD_CACHE)}", highlight=False)
    if "bench" not in words:  # such as `--help`, which does not time itself
        return _time_command(words)
    with tempfile.TemporaryDirectory() as folder:
        environment = {"XDG_CACHE_HOME": folder} if words.startswith(COLD_CACHE) else {}
        process = _run_raclette(f"{words.removeprefix(COLD_CACHE)} --json", environment)
    if process.returncode:
        return _failure_of(process)
    output: dict[str, Any] = plain_json.loads(process.stdout)
    return output


def _time_command(words: str) -> dict[str, Any]:
    """Return the least CPU time of several runs of a command, or `error` if one of them failed."""
    times = []
    for _ in range(SHORT_RUNS):
        before = cpu_seconds_of_children()
        process = _run_raclette(words, {})
        if process.returncode:
            return _failure_of(process)
        times.append(cpu_seconds_of_children() - before)
    return {CPU_S: min(times)}


def _failure_of(process: subprocess.CompletedProcess[str]) -> dict[str, Any]:
    return {"error": (process.stderr.strip().splitlines() or [f"exit code {process.returncode}"])[-1]}


def _run_raclette(words: str, environment: dict[str, str]) -> subprocess.CompletedProcess[str]:
    command = python_command("-m", "raclette", *words.split())
    return subprocess.run(command, env=os.environ | environment, capture_output=True, text=True, check=False)


def two_digits(value: float) -> str:
    """Format a measurement with two significant digits, such as "5,400" or "0.60"; further digits would be noise."""
    return f"{Decimal(f'{value:.1e}'):,f}"


def format_row(row: dict[str, Any]) -> tuple[str, ...]:
    """Format an entry of `measure_row` as cells: workload, figure, goal, whether it is reached, and a remark.

    The remark is the error, the absolute throughput, the speed-up over the reference, or empty.
    """
    if "error" in row:
        return row["work"], "-", "-", "no", row["error"]
    figure, goal = two_digits(row["figure"]), f"{row['goal']:,.10g}"
    bound = f"{'at most ' if row['at_most'] else ''}{goal} {row['unit']}".rstrip()
    is_timed = row["unit"] != "MiB"  # a speed-up would mislead beside a figure of memory
    remark = f"{two_digits(row['ratio'])} times as fast as {row['reference']}" if is_timed and "ratio" in row else ""
    if "committed_per_s" in row:
        remark = f"{two_digits(row['committed_per_s'])} transfers/s"
    return row["work"], f"{figure} {row['unit']}".rstrip(), bound, "yes" if row["reached"] else "no", remark
