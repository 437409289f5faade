"""Collection of all errors of a scenario in one pass.

Each invalid value is removed and the rest is validated again. This stops at a key that others depend on, so that `nodes
= 0` causes no errors about missing nodes.
"""

import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from copy import deepcopy
from typing import Any

from raclette.lab.scenario.model import Scenario
from raclette.lab.scenario.section import ScenarioError, Section
from raclette.lab.scenario.text import fill_in
from raclette.primitives.error_collector import TOLD_MAX

# Keys on which the validity of others depends.
_ROOTS = re.compile(r"(nodes|observers|groups|fidelity|protocol\.name|ledger|variables|liars)\b")
_PLACE = re.compile(r"(\w+)\[(\d+)\]")


def all_mistakes(raw: Mapping[str, Any], read: Callable[[Mapping[str, Any]], object]) -> list[ScenarioError]:
    """Return the errors that `read` raises, in order."""
    rest: dict[str, Any] = dict(raw)
    with suppress(ScenarioError):  # so that removing a value does not make its variable unused
        rest = fill_in(raw) | {"variables": {}}
    rest = deepcopy(rest)
    places: dict[str, list[int]] = {key: list(range(len(v))) for key, v in rest.items() if isinstance(v, list)}
    found: dict[str, ScenarioError] = {}
    while len(found) < TOLD_MAX:
        try:
            read(rest)
        except ScenarioError as error:
            here = [error, *error.more]
        else:
            break
        fresh = {told.path: told for each in here if (told := _as_written(each, places)).path not in found}
        follow = [path for path in fresh if any(known.startswith((f"{path}[", f"{path}.")) for known in found)]
        found |= {path: told for path, told in fresh.items() if path not in follow}  # skip errors caused by a removal
        taken = [_take_out(rest, each.path, places) for each in sorted(here, key=_from_behind, reverse=True)]
        if not fresh or not all(taken) or any(_ROOTS.match(path) for path in fresh):
            break
    return list(found.values())


def _from_behind(error: ScenarioError) -> int:
    """Return the error's list index; removing from the end keeps the other indices valid."""
    match = _PLACE.match(error.path)
    return int(match[2]) if match else 0


def _as_written(error: ScenarioError, places: Mapping[str, list[int]]) -> ScenarioError:
    """Return the error with the list index that it has in the file."""
    match = _PLACE.match(error.path)
    if match is None or match[1] not in places or int(match[2]) >= len(places[match[1]]):
        return ScenarioError(error.path, error.said)
    return ScenarioError(f"{match[1]}[{places[match[1]][int(match[2])]}]{error.path[match.end() :]}", error.said)


def _take_out(raw: dict[str, Any], path: str, places: dict[str, list[int]]) -> bool:
    """Remove the value at `path`, or the table that depends on it. Return whether it existed."""
    match = _PLACE.match(path)
    if match and match[1] in places:
        place = int(match[2])
        if place < len(raw[match[1]]):  # not yet taken out for another mistake
            del raw[match[1]][place], places[match[1]][place]
        return True
    name, _, rest = path.partition(".")
    table = raw.get(name)
    if isinstance(table, dict) and rest and rest != _choice(name) and (key := re.split(r"[.\[]", rest)[0]) in table:
        del table[key]
        return True
    return raw.pop(name, None) is not None


def _choice(name: str) -> str:
    """Return the table's selecting key."""
    for key, field in Scenario.model_fields.items():
        kind = field.annotation
        if (field.alias or key) == name and isinstance(kind, type) and issubclass(kind, Section):
            return kind.choice
    return ""
