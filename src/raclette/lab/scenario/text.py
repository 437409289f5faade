"""Line numbers of a scenario's keys, and substitution of variables and `--set` values before validation.

A scenario is a TOML file that describes a simulation. Before the pydantic model `Scenario` validates it:

1. `parse` turns the text into nested dicts and lists, called `raw`.
2. `with_values` applies overrides, such as `--set stop.seconds=60` on the command line.
3. `substitute_variables` replaces each value "$name" by that entry of the table `[variables]`, of whatever type.

A *path* names a key, such as "faults[2].node"; `join_path(prefix, parts)` builds one. `ScenarioError(path, message)`
reports a mistake there ("" for the whole file). Since `raw` has no positions, `find_lines` and `line_of` locate it.
"""

import re
from collections.abc import Container, Mapping
from copy import deepcopy
from typing import Any

from raclette.lab.scenario.model import Scenario
from raclette.lab.scenario.section import ScenarioError, Section, join_path
from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.spelling import did_you_mean, quoted
from raclette.primitives.text import TextError, parse_toml
from raclette.protocols import known_protocol

# Maximum size of a scenario file. The largest built-in scenario has about 3 KB.
FILE_BYTES_MAX = 1_048_576
# One part of a path: a key (group 1), or an index in brackets (group 2).
_PATH_PART = re.compile(r"([^.\[\]]+)|\[(\d+)\]")
# A line "[table]" or "[[table]]". Group 1 is the second opening bracket, if any, and group 2 the name.
_HEADER = re.compile(r"\s*\[(\[?)([^\[\]]+)\]\]?\s*(?:#.*)?")
_KEY = re.compile(r"\s*([A-Za-z0-9_.-]+|\"[^\"]*\")\s*=")  # a line's "key ="; group 1 is the bare or quoted key
# The top-level keys, as a file spells them.
KEYS = tuple(field.alias or name for name, field in Scenario.model_fields.items())
# Keys that exist only with fidelity = "instant" (mining races). Other scenarios may use these names for variables.
_INSTANT_KEYS = frozenset({"attacker"})


def parse(text: str, file: str) -> dict[str, Any]:
    """Parse TOML. Raises ScenarioError with the line."""
    try:
        return parse_toml(text)
    except TextError as error:
        raise ScenarioError("", error.said, file, error.line) from None  # `said` is the bare message


def find_lines(text: str) -> dict[str, int]:
    """Map the path of each table and key to its line, from 1. Matches line by line, so misses keys of inline tables."""
    lines: dict[str, int] = {}
    last_indices: dict[str, int] = {}  # for each list of tables, the index of its latest entry
    table = ""
    for number, line in enumerate(text.splitlines(), 1):
        header = _HEADER.fullmatch(line)
        key = _KEY.match(line)
        if header:
            name = ".".join(part.strip().strip('"') for part in header[2].split("."))
            table = name
            if header[1]:  # "[[name]]" starts the next entry of a list
                last_indices[name] = last_indices.get(name, -1) + 1
                table = f"{name}[{last_indices[name]}]"
            lines.setdefault(table, number)
        elif key:
            lines.setdefault(join_path(table, [key[1].strip('"')]), number)
    return lines


def line_of(lines: Mapping[str, int], path: str) -> int:
    """Return the line of `path` or of the nearest enclosing table, or 0."""
    while path:
        for key in (path, f"{path}[0]"):  # a list of tables begins at its first entry
            if key in lines:
                return lines[key]
        path = path[: max(path.rfind("."), path.rfind("["), 0)]  # drop the last key or index
    return 0


def split_path(path: str) -> list[str | int]:
    """Split "faults[2].node" or "faults.2.node" into ["faults", 2, "node"]. Raises ScenarioError."""
    parts: list[str | int] = []
    for match in _PATH_PART.finditer(path):
        key, index = match.groups()
        # Digits after a dot are an index too, but digits at the start are a key.
        parts.append(int(index) if index else int(key) if key.isdigit() and parts else key)
    # `finditer` skips malformed text, so check that the parts give the path again, with ".2" written as "[2]".
    if not parts or join_path("", parts) != re.sub(r"\.(\d+)(?=\.|\[|$)", r"[\1]", path):
        raise ScenarioError(path, "is not a valid key path; write it like stop.seconds or faults[2].node")
    return parts


def _top_level_keys(fidelity: Any) -> tuple[str, ...]:
    return KEYS if fidelity == "instant" else tuple(key for key in KEYS if key not in _INSTANT_KEYS)


def with_values(raw: Mapping[str, Any], values: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy with `values` set by key path or variable name. The values are not validated here.

    Raises one ScenarioError for all invalid paths: the first, with the others in its `more`.
    """
    changed = deepcopy(dict(raw))
    keys = _top_level_keys(values.get("fidelity", raw.get("fidelity")))
    mistakes = []
    for path, value in values.items():
        try:
            _set_at_path(changed, _resolve_path(path, keys, changed), value, path)
        except ScenarioError as error:
            mistakes.append(error)
    if mistakes:
        first, *others = mistakes
        raise ScenarioError(first.path, first.said, more=others)
    return changed


def _resolve_path(path: str, keys: tuple[str, ...], raw: Mapping[str, Any]) -> list[str | int]:
    """Return the full path of an override, which may name a key, a variable or a protocol parameter, in that order."""
    parts, variables = split_path(path), raw.get("variables", {})
    if parts[0] in keys:
        return parts
    if _has_path(variables, parts):
        return ["variables", *parts]
    if path in _parameters_of(raw):
        return ["protocol", path]
    # Nothing matches. The best hint is a table that has this key, such as "stop.seconds" for "seconds".
    names = _flatten_variables(variables)
    nested_matches = [f"{key}.{path}" for key in keys if isinstance(raw.get(key), Mapping) and path in raw[key]]
    suggestion = f'did you mean "{nested_matches[0]}"? ' if nested_matches else ""
    suggestion = suggestion or did_you_mean(path, names) or did_you_mean(str(parts[0]), keys)
    defined = f"variables are {', '.join(names)}" if names else "no variable is defined in [variables]"
    raise ScenarioError(path, f"is neither a key nor a variable; {suggestion}keys are {', '.join(keys)}; {defined}")


def _parameters_of(raw: Mapping[str, Any]) -> Container[str]:
    """Return the names of the parameters of the scenario's protocol; none if that is unknown."""
    section = raw.get("protocol", {})  # a table, or just the name: `protocol = "pbft"`
    protocol = known_protocol(str(section.get("name", DEFAULT_PROTOCOL) if isinstance(section, Mapping) else section))
    return () if protocol is None else protocol.parameters.model_fields


def _has_path(tree: Any, parts: list[str | int]) -> bool:
    for part in parts:
        if not isinstance(tree, Mapping) or part not in tree:
            return False
        tree = tree[part]
    return True


def _set_at_path(tree: dict[str, Any], parts: list[str | int], value: Any, path: str) -> None:
    """Set the value, creating missing tables; list indices must exist. `path` serves only for error messages."""
    container: Any = tree
    for depth, part in enumerate(parts):
        is_last = depth == len(parts) - 1
        if isinstance(container, list):
            if not isinstance(part, int) or part >= len(container):
                accepted = f"[0] to [{len(container) - 1}]" if container else "none: the list is empty"
                raise ScenarioError(path, f"{join_path('', parts[:depth])} is a list; its indices are {accepted}")
        elif not isinstance(container, dict) or isinstance(part, int):
            raise ScenarioError(
                path, f"{join_path('', parts[:depth])} is not a {'list' if isinstance(part, int) else 'table'}"
            )
        elif not is_last and not isinstance(container.get(part), (dict, list)):
            # The path continues through a missing key or a scalar, which becomes an empty table. Only a top-level
            # shorthand keeps its value: `network = "wan"` becomes `{ model = "wan" }`.
            selecting_key = _variant_key(part) if depth == 0 else ""
            container[part] = {selecting_key: container[part]} if selecting_key and part in container else {}
        if is_last:
            container[part] = value
        else:
            container = container[part]


def _variant_key(key: str) -> str:
    """Return the key that the shorthand for this top-level table sets ("model" for "network"); "" if it has none."""
    field = next(field for name, field in Scenario.model_fields.items() if (field.alias or name) == key)
    kind = field.annotation
    return kind.choice if isinstance(kind, type) and issubclass(kind, Section) else ""


def substitute_variables(raw: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy with each "$name" substituted. Raises ScenarioError for undefined and unused variables."""
    variables = raw.get("variables", {})
    if not isinstance(variables, Mapping):
        raise ScenarioError("variables", f"{variables!r}; accepted is a table of names and values")
    for name in variables:
        if name in _top_level_keys(raw.get("fidelity")):
            raise ScenarioError(f"variables.{name}", "has the name of a scenario key; rename the variable")
    used: set[str] = set()
    filled = {
        key: value if key == "variables" else _substitute(value, key, variables, used) for key, value in raw.items()
    }
    for name in _flatten_variables(variables):
        if name not in used:
            raise ScenarioError(f"variables.{name}", f'is never used; write "${name}" as a value, or remove it')
    return filled


def _substitute(value: Any, path: str, variables: Mapping[str, Any], used: set[str]) -> Any:
    """Substitute the variables in `value` recursively, and add their names to `used`."""
    if isinstance(value, Mapping):
        return {key: _substitute(part, join_path(path, [key]), variables, used) for key, part in value.items()}
    if isinstance(value, list):
        return [_substitute(part, join_path(path, [index]), variables, used) for index, part in enumerate(value)]
    if not isinstance(value, str) or not value.startswith("$"):
        return value
    known = _flatten_variables(variables)
    if value[1:] not in known:
        raise ScenarioError(
            path, f"{quoted(value)} is not defined; accepted are {', '.join(f'${name}' for name in known)}"
        )
    used.add(value[1:])
    return known[value[1:]]  # replaces the whole string; a "$" in the result is not expanded again


def _flatten_variables(variables: Any, prefix: str = "") -> dict[str, Any]:
    """Return the variables by dotted name: {"a": {"b": 1}} gives {"a.b": 1}. A non-table gives none."""
    flattened: dict[str, Any] = {}
    for name, value in variables.items() if isinstance(variables, Mapping) else ():
        if isinstance(value, Mapping):
            flattened |= _flatten_variables(value, f"{prefix}{name}.")
        else:
            flattened[f"{prefix}{name}"] = value
    return flattened
