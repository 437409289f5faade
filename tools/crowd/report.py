"""The table of a scene's runs, and their verdict."""

from typing import Any

from raclette.cli.tables import print_table

ROWS = {
    "dead_pages": "dead pages",
    "refusals": "refused or unanswered requests",
    "planned": "ballots or payments: planned",
    "acknowledged": "  acknowledged by the node",
    "lost": "  acknowledged, but not on the chain",
    "shown": "  shown to the voter or payee",
    "shown_p50_s": "seconds until shown: median",
    "shown_p95_s": "  95 %",
    "shown_max_s": "  longest",
    "browser_s": "  in Chromium, with encryption",
    "load_p95_s": "seconds until the first screen: 95 %",
    "gets": "GET requests",
    "posts": "POST requests",
    "megabytes": "megabytes of answers",
    "node_cpu_s": "CPU seconds: node",
    "node_cpu_planned_s": "  node, until the planned end",
    "caddy_cpu_s": "  Caddy",
    "generator_cpu_s": "  generator",
    "generator_lag_p99_s": "generator's lag in seconds: 99 %",
    "duration_s": "duration in seconds",
}


def has_passed(run: dict[str, Any]) -> bool:
    """Return whether all pages have worked, and all ballots or payments were shown and are on the chain."""
    is_complete = run["planned"] == run["shown"] and not run["lost"]
    return is_complete and not run["problems"] and "browser_problem" not in run


def print_report(runs: list[dict[str, Any]]) -> None:
    """Print a column for each run, the ratio if there are two, and their problems."""
    head = ["", *(run["code"] for run in runs)]
    if len(runs) == 2:
        head.append("ratio")
    rows = []
    for key, label in ROWS.items():
        values = [run.get(key) for run in runs]
        if len(runs) == 2:
            old, new = values
            values.append(new / old if old and new is not None else None)
        if any(key in run for run in runs):
            rows.append([label, *map(_cell, values)])
    print_table("", head, rows, numbers=head[1:])
    for run in runs:
        for text, count in (run["refusals_by_cause"] | run["warnings"] | run["problems"]).items():
            print(f"{run['code']}: {count} × {text}")
        if "browser_problem" in run:
            print(f"{run['code']}: Chromium: {run['browser_problem']}")


def _cell(value: float | None) -> str:
    if value is None:
        return "-"
    return f"{value:,}" if isinstance(value, int) else f"{value:,.2f}"
