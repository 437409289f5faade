"""Storage of a sweep's results: a journal while it runs, Parquet and CSV at the end.

A sweep runs a scenario for many values of some settings (the *swept* values), and can resume after an interruption.
A *cell* is one run, named by a hash of its inputs. Its *row* has that name, its swept values and its results.

- `JOURNAL` has a JSON line for each row, synced before the run counts as finished. A torn last line is dropped, and
  that run is repeated. Of several lines for one cell, the last counts.
- `PLAN` describes the sweep. Its key "plan" identifies it, by a hash of all cells' names. "software", "sources" and
  "files" record the code and data behind the rows, so that the caller can detect a change before it resumes.
- `TABLE` and `SHEET` get the rows at the end, from `write_parquet` and `write_csv`.
"""

import csv
import json
from collections.abc import Iterable, Mapping
from pathlib import Path
from types import TracebackType
from typing import Any

from raclette.primitives.errors import ConfigError
from raclette.primitives.text import TextError, decode, parse_json
from raclette.store.files import write_file
from raclette.store.text_files import read_bytes, read_json
from raclette.system.files import rename, sync_file
from raclette.version import UNIDENTIFIED, software

Row = dict[str, Any]
JOURNAL, TABLE, SHEET, PLAN = "rows.jsonl", "results.parquet", "results.csv", "sweep.json"
# Prefix for a result's column if a swept key has the same name.
RESULT_PREFIX = "result."


class Journal:
    """The rows of one sweep in `directory`; use it as a context.

    `rows` maps cells' names to their rows. `software` lists the versions of Raclette that added rows.
    """

    def __init__(self, directory: Path, plan: Mapping[str, Any]) -> None:
        """Open the journal, and write `plan` to `PLAN` if that is absent. Raises ConfigError for another sweep."""
        software()  # caches Raclette's version now, since it may be upgraded during the runs
        self.directory = directory
        directory.mkdir(parents=True, exist_ok=True)
        stored_name = stored_plan(directory)
        if stored_name is None:
            (directory / PLAN).write_text(json.dumps(plan, indent=1) + "\n", encoding="utf-8", newline="\n")
        elif stored_name != plan["plan"]:
            raise ConfigError(f"--out {directory}: holds another sweep; give an empty directory or the same arguments")
        path = directory / JOURNAL
        self.rows: dict[str, Row] = {row["cell"]: row for row in _read_and_repair_journal(path)}
        self._plan = read_json(directory / PLAN)  # unlike `plan`, it has what `_save` added earlier
        # With no rows, stored versions are void. Rows without versions come from the release `UNIDENTIFIED`.
        stored_versions = self._plan.get("software")
        self.software: list[str] = (
            [*map(str, stored_versions if isinstance(stored_versions, list) else [UNIDENTIFIED])] if self.rows else []
        )
        self._file = path.open("ab")

    def add(self, row: Row) -> None:
        """Keep the row of cell `row["cell"]`; it is on disk when this returns."""
        if software() not in self.software:
            self.software.append(software())
            self._save("software", self.software)
        self._file.write(json.dumps(row).encode() + b"\n")
        self._file.flush()
        sync_file(self._file.fileno())
        self.rows[row["cell"]] = row

    @property
    def sources(self) -> Mapping[str, str]:
        """The hash of each of the user's source files that made the rows; empty if none were used or none recorded."""
        digests = self._plan.get("sources")
        return digests if isinstance(digests, dict) else {}

    def set_sources(self, digests: Mapping[str, str]) -> None:
        """Record the user's source files. Call it only while there are no rows."""
        self._save("sources", dict(digests))

    @property
    def files(self) -> Mapping[str, str] | None:
        """The hash of each data file that made the rows, by path; empty if none were used, None if not recorded."""
        digests = self._plan.get("files")
        return digests if isinstance(digests, dict) else None

    def set_files(self, digests: Mapping[str, str]) -> None:
        """Record the data files that the scenario names. Call it only while there are no rows."""
        self._save("files", dict(digests))

    def _save(self, key: str, value: object) -> None:
        self._plan[key] = value
        write_file(self.directory / PLAN, (json.dumps(self._plan, indent=1) + "\n").encode())

    def forget_failures(self) -> None:
        """Drop the runs that did not finish from `rows`, so that they are run again. The file keeps their lines.

        The cause may have passed: a killed worker, a lack of memory, a full disk. A row is dropped if:
        - it has an "error", a failure outside the simulation; or
        - the simulation raised an exception, which "violated" ("checker: detail; ...") lists as the checker
          "exception", and the scenario does not expect that ("as_expected" is false).
        """
        self.rows = {
            name: row
            for name, row in self.rows.items()
            if not row.get("error") and (row.get("as_expected") or not row.get("violated", "").startswith("exception:"))
        }
        if not self.rows:
            self.software = []

    def __enter__(self) -> Journal:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self._file.close()


def stored_plan(directory: Path) -> Any:
    """Return the stored sweep's identifying hash: None without `PLAN`, "" if that lacks it. Raises ConfigError."""
    if not (directory / PLAN).exists():
        return None
    description = read_json(directory / PLAN)
    return (isinstance(description, dict) and description.get("plan")) or ""


def _read_and_repair_journal(path: Path) -> list[Row]:
    """Read the rows without a torn last line, and rewrite the file if it differs from them. Raises ConfigError."""
    if not path.exists():
        return []
    data = read_bytes(path)
    text = decode(data.rstrip(b"\0"))  # a power cut leaves zeros for what was not yet written
    rows: list[Row] = []
    lines = text.split("\n")
    for number, line in enumerate(lines, 1):
        if not line.strip(" \t,"):  # blank lines, and commas around a row, are tolerated
            continue
        try:
            row = parse_json(line.strip(" \t,"))
        except TextError as error:
            if number == len(lines):  # no newline follows, so the write was torn
                break
            raise TextError(error.said, number, str(path)) from None  # the same message, with line and file
        if not isinstance(row, dict) or not isinstance(row.get("cell"), str):
            raise TextError("not a row of a sweep: the key 'cell' is missing", number, str(path))
        rows.append(row)
    normalised = "".join(json.dumps(row) + "\n" for row in rows).encode()
    if normalised != data:  # else `add` could append to an unfinished line
        write_file(path, normalised)
    return rows


def write_parquet(rows: Iterable[Row], path: Path) -> None:
    """Write the rows atomically. Missing values become null, and columns of mixed types become text."""
    import pyarrow as pa
    import pyarrow.parquet as pq

    all_rows = list(rows)
    names = list(dict.fromkeys(name for row in all_rows for name in row))  # in order of first appearance
    columns = {}
    for name in names:
        values = [row.get(name) for row in all_rows]
        kinds = {type(value) for value in values if value is not None}
        if len(kinds) > 1 and kinds != {int, float}:  # Arrow turns mixed numbers into floats itself
            values = [None if value is None else str(value) for value in values]
        columns[name] = values
    temporary = path.with_suffix(".part")
    pq.write_table(pa.table(columns), temporary, compression="zstd")
    rename(temporary, path)


def write_csv(rows: Iterable[Row], path: Path) -> None:
    """Write the rows atomically; missing values are empty."""
    all_rows = list(rows)
    temporary = path.with_suffix(".part")
    with temporary.open("w", encoding="utf-8", newline="") as file:
        writer = csv.DictWriter(file, dict.fromkeys(name for row in all_rows for name in row), lineterminator="\n")
        writer.writeheader()
        writer.writerows(all_rows)
    rename(temporary, path)


def read_rows(path: Path) -> list[Row]:
    """Read a Parquet table. Raises OSError."""
    import pyarrow.parquet as pq

    rows: list[Row] = pq.read_table(path).to_pylist()
    return rows


def join_values_and_results(values: Mapping[str, Any], results: Mapping[str, Any]) -> Row:
    """Join a run's swept values and its results. A result with the name of such a value becomes `result.NAME`."""
    return {**values, **{RESULT_PREFIX + name if name in values else name: value for name, value in results.items()}}


def results_of(row: Mapping[str, Any]) -> Row:
    """Return the row with each `result.NAME` also under `NAME`, where it replaces the swept value of that name."""
    displaced = {
        name.removeprefix(RESULT_PREFIX): value for name, value in row.items() if name.startswith(RESULT_PREFIX)
    }
    return {**row, **displaced}


def flat(report: Mapping[str, Any], prefix: str = "") -> Row:
    """Flatten a run's report into a row. Lists become their lengths: `{"a": {"b": [7, 8]}}` gives `{"a.b": 2}`."""
    row: Row = {}
    for key, value in report.items():
        name = f"{prefix}{key}"
        if isinstance(value, Mapping):
            row |= flat(value, f"{name}.")
        elif isinstance(value, (list, tuple)):
            row[name] = len(value)
        else:
            row[name] = value
    return row
