"""Validation of edited schedules, so that a typing error is not reported as a protocol bug or as a clean run.

A *schedule* is the input of one run of the hunt; users may edit it in a replay file. This module checks what depends on
the protocol, whose *adapter* lists its message kinds, *lies* (forgeries of outgoing messages) and *retorts* (forged
answers). `path` is the schedule's location in the file, for error messages.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from raclette.lab.hunt.engines.run_schedule import replica_id
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.parameters import WithDefaults
from raclette.lab.hunt.tactic import Schedule
from raclette.lab.hunt.terms.schedule import KINDS, TermSchedule
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.protocols import find_protocol
from raclette.protocols.parameters import parse_parameters
from raclette.sim.harness.adapter import Adapter, find_adapter


def check_schedule(schedule: Schedule, path: str) -> Schedule:
    """Return the schedule, with the protocol's defaults for the parameters that it omits.

    Raises ConfigError for a parameter, message kind or lie that the protocol does not have.
    """
    # A schedule of whole nodes has its parameters in `config`; some schedules have none.
    parameters = getattr(getattr(schedule, "config", schedule), "parameters", {})
    if isinstance(schedule, EngineSchedule):
        adapter = find_adapter(schedule.protocol)
        parameters = _complete_parameters(adapter, schedule, path)
        _check_steps(adapter, schedule, path)
    model = find_protocol(schedule.protocol).parameters
    unknown = [name for name in parameters if name not in model.model_fields]
    if unknown:
        raise ConfigError(f"{path}.parameters.{unknown[0]}: unknown; {accepted_are(unknown[0], model.model_fields)}")
    try:
        parse_parameters(model, _with_validators(parameters) if "validators" in model.model_fields else parameters)
    except ConfigError as error:
        raise ConfigError(f"{path}.parameters: {error}") from None
    if isinstance(schedule, EngineSchedule):
        # `WithDefaults` supplies defaults only on lookup, so the schedule is written back as it was read.
        return replace(schedule, parameters=WithDefaults(schedule.parameters, schedule.protocol, parameters))
    return schedule


def _with_validators(parameters: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the parameters with ids for the validators, if these are omitted or given as a number."""
    count = parameters.get("validators", len(parameters.get("weights") or (1,)))
    if not isinstance(count, int):
        return parameters
    return {**parameters, "validators": [f"0x{replica_id(number).hex()}" for number in range(count)]}


def _complete_parameters(adapter: Adapter, schedule: EngineSchedule, path: str) -> Mapping[str, Any]:
    """Return the parameters, completed with those derived from the committee."""
    ids = [replica_id(number) for number in range(schedule.nodes)]
    try:
        completed = adapter.parameters(schedule.parameters, ids)
        # These two calls only reveal parameters that the adapter needs and the schedule lacks.
        adapter.unit_ms(schedule.parameters)
        adapter.power(completed, schedule.nodes)
    except KeyError as missing:
        raise ConfigError(f"{path}.parameters.{missing.args[0]}: missing") from None
    except TypeError, ValueError:
        return schedule.parameters  # the protocol's model reports the error
    return completed


def _check_steps(adapter: Adapter, schedule: EngineSchedule, path: str) -> None:
    """Raise ConfigError if a step names a message kind or a lie that the protocol does not have."""
    kinds = dict.fromkeys(
        [*adapter.kinds, *adapter.phases, *(kind for lie_kinds in adapter.lies.values() for kind in lie_kinds)]
    )
    kinds |= dict.fromkeys(KINDS if isinstance(schedule, TermSchedule) else ())  # the messages of validator changes
    lies = dict.fromkeys([*adapter.lies, *adapter.retorts])
    for number, step in enumerate(schedule.steps):
        message = getattr(step, "message", None)
        for key, names, known in (
            ("kinds", getattr(step, "kinds", ()), kinds),
            ("message", () if message is None else (message,), kinds),
            ("lie", (step.lie,) if hasattr(step, "lie") else (), lies),
        ):
            for name in names:
                if name not in known:
                    raise ConfigError(f"{path}.steps.{number}.{key}: {name!r} is unknown; {accepted_are(name, known)}")
