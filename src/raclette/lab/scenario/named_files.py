"""The files that a scenario names: latencies, links, mining policies and contracts.

Callers hash these files, to detect an edit between the runs of one measurement.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from raclette.lab.scenario.model import Scenario
from raclette.lab.scenario.text import substitute_variables
from raclette.ledgers.evm.compiled import file_of
from raclette.store.paths import parse_path


def named_files(raw: Mapping[str, Any], scenario: Scenario, folder: Path) -> set[Path]:
    """Return the absolute paths of the regular files that `scenario`, which was read from `raw`, depends on.

    `raw` is the parsed TOML. It is needed because validation replaces the name of a latency file with its contents.
    Relative names start at `folder`.
    """
    filled, folder = substitute_variables(raw), folder.resolve()
    # (table, key in it that may name a file). A "liars" table describes Byzantine nodes, and may name a mining policy.
    file_keys = [
        (filled.get("network"), "latencies"),
        (filled.get("topology"), "file"),
        (filled.get("attacker"), "policy"),
        *((liar, "file") for liar in filled.get("liars", ())),
    ]
    names = [table.get(key) for table, key in file_keys if isinstance(table, Mapping)]
    paths = [folder / parse_path(name, folder) for name in names if name and isinstance(name, str)]
    paths += [file_of(contract.code, folder) for contract in scenario.workload.contracts.values()]
    return {path for path in paths if path.is_file()}
