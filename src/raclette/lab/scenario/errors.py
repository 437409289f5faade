"""Collection of all errors of a scenario file, so that the user sees them at once.

Validation stops early, so each invalid value is removed and the rest is validated again. This ends at a key that others
depend on, so that `nodes = 0` causes no errors about missing nodes. A `ScenarioError` has the key's `path`, such as
"faults[2].node", the message in `said`, and further errors in `more`.
"""

import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from copy import deepcopy
from typing import Any

from raclette.lab.scenario.model import Scenario
from raclette.lab.scenario.section import ScenarioError, Section
from raclette.lab.scenario.text import substitute_variables
from raclette.primitives.error_collector import TOLD_MAX

# Keys on which the validity of others depends.
_PREREQUISITE_KEYS = re.compile(r"(nodes|observers|groups|fidelity|protocol\.name|ledger|variables|liars)\b")
# The start of a path into a top-level list, such as "faults[2]". The groups are the list's name and the index.
_LIST_ENTRY = re.compile(r"(\w+)\[(\d+)\]")


def collect_errors(raw: Mapping[str, Any], validate: Callable[[Mapping[str, Any]], object]) -> list[ScenarioError]:
    """Return the errors that `validate` raises for the parsed TOML `raw`. Stop at `TOLD_MAX` errors."""
    remaining: dict[str, Any] = dict(raw)
    # Substitute the "$name" variables first. Otherwise removing a value could cause an error about an unused variable.
    with suppress(ScenarioError):
        remaining = substitute_variables(raw) | {"variables": {}}
    remaining = deepcopy(remaining)
    # For each top-level list, the index that each remaining entry has in the file.
    file_indices: dict[str, list[int]] = {
        key: list(range(len(v))) for key, v in remaining.items() if isinstance(v, list)
    }
    errors: dict[str, ScenarioError] = {}
    while len(errors) < TOLD_MAX:
        try:
            validate(remaining)
        except ScenarioError as error:
            raised = [error, *error.more]
        else:
            break
        new_errors = {
            located.path: located
            for each in raised
            if (located := _with_file_index(each, file_indices)).path not in errors
        }
        # An error about a table or list from which an invalid value was removed counts as caused by that removal.
        follow_ups = [
            path for path in new_errors if any(known.startswith((f"{path}[", f"{path}.")) for known in errors)
        ]
        errors |= {path: located for path, located in new_errors.items() if path not in follow_ups}
        were_removed = [
            _remove_value(remaining, each.path, file_indices) for each in sorted(raised, key=_list_index, reverse=True)
        ]
        # Stop if another pass would repeat an error, or report mere consequences of a removed key.
        if not new_errors or not all(were_removed) or any(_PREREQUISITE_KEYS.match(path) for path in new_errors):
            break
    return list(errors.values())


def _list_index(error: ScenarioError) -> int:
    """Return the error's list index; removing from the end keeps the other indices valid."""
    match = _LIST_ENTRY.match(error.path)
    return int(match[2]) if match else 0


def _with_file_index(error: ScenarioError, file_indices: Mapping[str, list[int]]) -> ScenarioError:
    """Return the error with the list index that it has in the file."""
    match = _LIST_ENTRY.match(error.path)
    if match is None or match[1] not in file_indices or int(match[2]) >= len(file_indices[match[1]]):
        return ScenarioError(error.path, error.said)
    name, index, subpath = match[1], int(match[2]), error.path[match.end() :]
    return ScenarioError(f"{name}[{file_indices[name][index]}]{subpath}", error.said)


def _remove_value(raw: dict[str, Any], path: str, file_indices: dict[str, list[int]]) -> bool:
    """Remove the value at `path`, and return whether it existed.

    An entry of a top-level list is removed as a whole. So is a table, if the key is missing or selects its variant.
    """
    match = _LIST_ENTRY.match(path)
    if match and match[1] in file_indices:
        list_name, index = match[1], int(match[2])
        if index < len(raw[list_name]):  # another error may have removed the entry already
            del raw[list_name][index], file_indices[list_name][index]
        return True
    name, _, subpath = path.partition(".")
    table = raw.get(name)
    if (
        isinstance(table, dict)
        and subpath
        and subpath != _variant_key(name)
        and (key := re.split(r"[.\[]", subpath)[0]) in table
    ):
        del table[key]
        return True
    return raw.pop(name, None) is not None


def _variant_key(name: str) -> str:
    """Return the key that selects the variant of the top-level table `name`, such as "model" for "network"; or ""."""
    for key, field in Scenario.model_fields.items():
        kind = field.annotation
        if (field.alias or key) == name and isinstance(kind, type) and issubclass(kind, Section):
            return kind.choice
    return ""
