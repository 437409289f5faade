"""The page that `raclette lab mutants --page` writes: planted bugs, their results, and unplanted bugs.

A *planted* bug (a mutant) is patched into the running code, to test whether the *hunt*, Raclette's randomised fault
testing, finds it. The Markdown page is also the store of results: an update parses it and merges new rows in.
"""

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from raclette.lab.mutants.catalogue import ID_LETTERS, NOT_COVERED
from raclette.lab.mutants.registry import built_in_mutants

HEAD = f"""# Planted bugs

These are results of `raclette lab mutants`; `raclette docs planted-bugs` explains the method.
{ID_LETTERS}

## Planted

*Invariant* is the checker that fired first. *Seed* is a schedule that fails with the bug and passes without it (replay
it with `--replay SEED`); it is usually the lowest such seed, and may change with the tactics. "-" means not measured.
*test* means that no schedule shows the bug within the time of a hunt, and that the unit test in the last column fails
with it. *no effect* means that no run can show the bug, for the reason in the last column.
`raclette lab mutants` hunts these two kinds only if `--only` names them.

"""
COLUMNS = ("protocol", "id", "bug", "published", "invariant", "seed")
# What a run measures; the other columns follow from the registry.
MEASURED = ("invariant", "seed")
NOT_CAUGHT = "not caught"
NOT_MEASURED = "-"
# The invariant of a bug that only a unit test shows.
BY_TEST = "test"
# The invariant of a bug that no run can show.
NO_EFFECT = "no effect"


def measured_in(page: str) -> dict[tuple[str, str], dict[str, str]]:
    """Parse the results in a page, by (protocol, id)."""
    results: dict[tuple[str, str], dict[str, str]] = {}
    columns: list[str] = []
    for line in page.splitlines():
        cells = [cell.strip() for cell in line.strip().strip("|").split("|")]
        if cells[0] == COLUMNS[0]:  # the table's heading
            columns = cells
        elif line.startswith("| ") and len(cells) == len(columns):
            row = dict(zip(columns, cells, strict=True))
            results[row["protocol"], row["id"]] = {key: row[key] for key in MEASURED}
    return results


def render(measured: Mapping[tuple[str, str], Mapping[str, str]]) -> str:
    """Return the text of the page."""
    return f"{HEAD}{_table(COLUMNS, _planted_rows(measured))}\n{not_covered()}"


def not_covered() -> str:
    """Return the section on the published bugs that cannot be planted."""
    items = "".join(f"- {', '.join(ids)}: {feature}.\n" for ids, feature in NOT_COVERED.items())
    return f"## Not covered\n\nThese published bugs need a feature that Raclette does not have:\n\n{items}"


def _planted_rows(measured: Mapping[tuple[str, str], Mapping[str, str]]) -> Iterable[list[str]]:
    """Yield a row of `COLUMNS` for each mutant. A bug that several protocols share is described only once."""
    first_protocols: dict[tuple[str, str], str] = {}
    # Rows keep their order in the page; new ones come last.
    order = {key: index for index, key in enumerate(measured)}
    for mutant in sorted(built_in_mutants(), key=lambda listed: order.get((listed.protocol, listed.id), len(order))):
        result = measured.get((mutant.protocol, mutant.id), {})
        first_protocol = first_protocols.setdefault((mutant.id, mutant.title), mutant.protocol)
        bug = [mutant.title, mutant.source] if first_protocol == mutant.protocol else [f"as for {first_protocol}", ""]
        cells = [result.get(key, NOT_MEASURED) for key in MEASURED]
        if mutant.no_effect:
            cells = [NO_EFFECT, mutant.no_effect]
        elif mutant.test and not cells[MEASURED.index("seed")].isdecimal():  # no seed is known to show the bug
            cells = [BY_TEST, mutant.test]
        yield [mutant.protocol, mutant.id, *bug, *cells]


def _table(columns: Iterable[str], rows: Iterable[list[str]]) -> str:
    names = list(columns)
    lines = [names, ["---"] * len(names), *rows]
    return "".join("| " + " | ".join(cell.replace("|", "/") for cell in line) + " |\n" for line in lines)


def update(path: Path, rows: Iterable[Mapping[str, Any]]) -> None:
    """Write the page with these results of `hunt_all`; mutants not among them keep what the page says of them."""
    measured = measured_in(path.read_text(encoding="utf-8")) if path.is_file() else {}
    for row in rows:
        caught = bool(row["caught"])
        measured[row["protocol"], row["id"]] = {
            "invariant": str(row["invariant"]) if caught else f"{NOT_CAUGHT} in {row['seeds']} seeds",
            "seed": str(row["seed"]) if caught else NOT_MEASURED,
        }
    path.write_text(render(measured), encoding="utf-8", newline="\n")
