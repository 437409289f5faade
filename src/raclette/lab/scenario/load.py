"""Loading and validation of scenarios. Errors name file, line, key path and accepted values.

A *scenario* is a TOML file that describes a simulation. A *key path*, such as "stop.seconds", names a value in it:

    file = open_scenario("flaky-network")  # only reads the text
    scenario = read_scenario(file, {"stop.seconds": 30})

`read_scenario` applies the overrides and calls `scenario_from`, where pydantic validates the tables and `check` their
combination. Problems are raised together as one `ScenarioError(path, said, file, line, more)`: `path` is the key path
("" for the whole file), `said` the message, and `more` the further errors.

The *fidelity* selects what is simulated: whole nodes ("full"), consensus engines ("engine"), or a mining race
("instant"). *Liars* are Byzantine nodes, and `beyond` allows more of them than the protocol tolerates.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import takewhile
from pathlib import Path
from typing import Any, get_args

from pydantic import BaseModel, ValidationError
from pydantic_core import ErrorDetails

from raclette.lab.scenario.engine import check_engine_scenario
from raclette.lab.scenario.errors import collect_errors
from raclette.lab.scenario.instant import check_instant
from raclette.lab.scenario.latency_files import with_latencies
from raclette.lab.scenario.library import library_text, scenario_names
from raclette.lab.scenario.metrics import check_metrics
from raclette.lab.scenario.model import Scenario
from raclette.lab.scenario.policy_files import with_policies
from raclette.lab.scenario.resolve import refuse_excess_liars, resolve
from raclette.lab.scenario.section import KEYED, ScenarioError, join_path
from raclette.lab.scenario.support import refuse_unsupported, simulator_of
from raclette.lab.scenario.text import FILE_BYTES_MAX, find_lines, line_of, parse, substitute_variables, with_values
from raclette.lab.scenario.translate import check_run
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are, did_you_mean
from raclette.primitives.text import TextError
from raclette.protocols import unknown_protocol
from raclette.protocols.parameters import accepts
from raclette.sim.topology_files import read_edges
from raclette.store.files import visible
from raclette.store.paths import parse_path
from raclette.store.text_files import read_text

# Maximum number of files to suggest if the user names a folder.
SHOWN_MAX = 3


@dataclass(frozen=True)
class ScenarioFile:
    """A scenario's text. `name` is for reports, `file` for errors, and `folder` is the base of relative paths."""

    name: str
    file: str
    text: str
    folder: Path

    @cached_property
    def raw(self) -> dict[str, Any]:
        """The parsed TOML. Raises ScenarioError."""
        return parse(self.text, self.file)

    @property
    def introduction(self) -> str:
        """The first paragraph of the comment at its top, in one line."""
        lines = takewhile(lambda line: line.startswith("#") and line.strip("# "), self.text.splitlines())
        return " ".join(line.strip("# ") for line in lines).replace("`", "")

    def heading(self, title: str, values: Mapping[str, Any]) -> str:
        """Return a report's heading: `title`, or the scenario's name if that is empty.

        A title describes the unchanged file, so the overrides in `values` are appended to it. Those of the seeds and of
        the simulator's event loop (`kernel`) are left out: they do not change what is simulated.
        """
        changed = [
            f"{key}={value}" if isinstance(value, str | int | float) else key
            for key, value in values.items()
            if key.partition(".")[0] not in ("seeds", "kernel")
        ]
        if not title or not changed or "title" in values:
            return title or self.name
        return f"{title} (changed: {', '.join(changed)})"


def open_scenario(source: str | Path) -> ScenarioFile:
    """Open a file, or else the built-in scenario of that name. Raises ScenarioError if there is neither."""
    path = parse_path(str(source))  # expands ~ and environment variables
    if path.exists() and not path.is_dir():  # unlike `is_file`, this also accepts a pipe
        try:
            text = read_text(path, size_max=FILE_BYTES_MAX)
        except TextError as error:
            raise ScenarioError("", error.said, str(source)) from None
        if not any(line.partition("#")[0].strip() for line in text.splitlines()):
            raise ScenarioError("", "is empty; `raclette scenarios` lists examples to start from", str(source))
        return ScenarioFile(path.stem, str(source), text, path.parent)
    name = str(source)
    if name in scenario_names():
        return ScenarioFile(name, f"{name}.toml", library_text(name), Path())
    if path.is_dir():
        inside = ", ".join(f'"{each}"' for each in visible(path, "*.toml")[:SHOWN_MAX])  # no hidden files
        raise ScenarioError("", f"is a folder; {f'did you mean {inside}?' if inside else 'give a TOML file'}", name)
    siblings = [str(each) for each in visible(path.parent, "*.toml")]
    suffixed = f"{path}.toml"
    suggestion = (
        f'did you mean "{suffixed}"? ' if suffixed in siblings else did_you_mean(name, [*scenario_names(), *siblings])
    )
    raise ScenarioError("", f"no such file or built-in scenario; {suggestion}`raclette scenarios` lists them all", name)


def read_scenario(file: ScenarioFile, values: Mapping[str, Any] | None = None, *, beyond: bool = False) -> Scenario:
    """Validate the scenario with `values` set at their paths. `beyond` allows excess liars. Raises ScenarioError."""
    overrides, raw = dict(values or {}), file.raw
    lines = find_lines(file.text)  # the line numbers of the key paths

    def with_location(error: ScenarioError) -> ScenarioError:
        """Add file and line. A value at or under an overridden path is not from the file: it gets line 0 (unknown)."""
        is_overridden = any(error.path == path or error.path.startswith((f"{path}.", f"{path}[")) for path in overrides)
        return error.within(file.file, 0 if is_overridden else line_of(lines, error.path))

    errors: list[ScenarioError] = []
    try:
        overridden = with_values(raw, overrides)
    except ScenarioError as error:
        errors = [error, *error.more]
        # Go on with the valid overrides, so that the file's own errors are reported too.
        invalid_paths = {each.path for each in errors}
        overridden = with_values(raw, {path: value for path, value in overrides.items() if path not in invalid_paths})
    try:
        scenario = scenario_from(overridden, file.folder, beyond=beyond)
    except ScenarioError:
        # Validation stops early. `collect_errors` finds this error again, then removes invalid values to find more.
        errors += collect_errors(overridden, lambda rest: scenario_from(rest, file.folder, beyond=beyond))
    if not errors:  # so validation succeeded, and `scenario` is set
        return scenario
    first, *others = sorted(map(with_location, errors), key=lambda error: error.line)
    raise ScenarioError(first.path, first.said, file.file, first.line, others)


def scenario_from(raw: Mapping[str, Any], folder: Path = Path(), *, beyond: bool = False) -> Scenario:
    """Validate a scenario given as a mapping. Raises ScenarioError without file and line."""
    try:
        # First substitute the "$name" variables, then read the files of latencies and mining policies.
        expanded, _summary = with_latencies(substitute_variables(raw), folder)
        scenario = Scenario.model_validate(with_policies(expanded, folder))
    except ValidationError as error:
        raise explain(Scenario, error) from None
    if beyond:
        scenario = scenario.model_copy(update={"beyond": True})
    check(scenario, folder)
    return scenario


def table_summaries(raw: Mapping[str, Any], folder: Path) -> list[str]:
    """Return lines that tell the user what was read from a valid scenario's files of latencies and links."""
    filled, summaries = with_latencies(substitute_variables(raw), folder)
    topology = filled.get("topology")
    if isinstance(topology, Mapping) and topology.get("file"):
        summaries += read_edges(folder / parse_path(topology["file"], folder)).summary
    return summaries


def check(scenario: Scenario, folder: Path = Path()) -> None:
    """Check names, references between tables and the simulator's limits. Raises ScenarioError.

    `resolve` makes a seed's random choices, such as liars and faults. Only the first seed is checked in full.
    """
    if not unknown_protocol(scenario.protocol.name):  # the host depends on the protocol, which is reported below
        refuse_unsupported(scenario, simulator_of(scenario))
    if scenario.fidelity == "instant":
        check_instant(scenario)
        refuse_excess_liars(resolve(scenario, scenario.seeds[0]))
        _check_metrics(scenario)
        return
    resolved = resolve(scenario, scenario.seeds[0])
    for seed in scenario.seeds if scenario.liars else ():
        refuse_excess_liars(resolve(scenario, seed))  # the liars may depend on the seed
    _check_metrics(scenario)
    try:
        check_run(resolved, folder)
        if scenario.fidelity == "engine":
            check_engine_scenario(resolved)
    except ScenarioError:  # a subclass of ConfigError that already has its key path
        raise
    except ConfigError as error:
        # The simulator's errors have the form "key: message", or are a bare message.
        path, _, message = str(error).partition(": ")
        raise ScenarioError(path if message else "", message or path) from None


def _check_metrics(scenario: Scenario) -> None:
    try:
        check_metrics(scenario.metrics, race=scenario.fidelity == "instant")
    except ConfigError as error:
        path, _, message = str(error).partition(": ")
        raise ScenarioError(path, message) from None


def explain(model: type[BaseModel], error: ValidationError) -> ScenarioError:
    """Convert pydantic's errors into a ScenarioError."""
    first, *others = (_path_and_message(model, detail) for detail in error.errors())
    return ScenarioError(*first, more=[ScenarioError(*each) for each in others])


def _path_and_message(model: type[BaseModel], detail: ErrorDetails) -> tuple[str, str]:
    """Return the key path and the message for one of pydantic's errors."""
    location = detail["loc"]
    path = join_path("", location)
    context = detail.get("ctx", {})
    if detail["type"] == KEYED:  # raised by a table's own validator through `section.key_error`
        return join_path(path, [context["key"]]), context["said"]
    if detail["type"] == "extra_forbidden":
        return path, f"unknown key; {accepted_are(str(location[-1]), _table_keys(model, location[:-1]))}"
    if detail["type"] == "missing":
        return path, "is missing"
    # `accepts` gives a validator's own message for a "value_error", and otherwise describes the accepted values.
    if detail["type"] == "value_error":
        return path, accepts(detail)
    return path, f"{_short_repr(detail['input'])}; {accepts(detail)}"


def _short_repr(value: Any) -> str:
    text = repr(value)
    return text if len(text) <= 60 else f"{text[:57]}..."


def _table_keys(model: type[BaseModel], location: Sequence[str | int]) -> list[str]:
    """Return the accepted keys of the table at `location`, such as ("faults", 0), by following the nested models."""
    current: Any = model
    for part in location:
        if isinstance(part, int):  # an index into a list, whose entries share one model
            continue
        field = next((f for n, f in current.model_fields.items() if part in (n, f.alias)), None)
        inner = _model_in(field.annotation) if field is not None else None
        if inner is None:
            break
        current = inner
    return [field.alias or name for name, field in current.model_fields.items()]


def _model_in(annotation: Any) -> type[BaseModel] | None:
    """Return the first pydantic model in a field's type, such as X in `tuple[X, ...] | None`, or None."""
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        return annotation
    return next((found for part in get_args(annotation) if (found := _model_in(part)) is not None), None)


__all__ = ["ScenarioFile", "check", "explain", "open_scenario", "read_scenario", "scenario_from", "table_summaries"]
