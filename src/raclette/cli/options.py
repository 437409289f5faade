"""Detection of explicitly given options, so that an inapplicable one is rejected instead of ignored."""

from collections.abc import Collection
from typing import Any

import typer

from raclette.primitives.errors import ConfigError
from raclette.system.shell import command_line

# Option spellings that differ from their parameter names.
_OPTION_BY_PARAMETER = {"put": "set", "start": "from", "stop": "to", "simulate": "sim"}


def given(context: typer.Context) -> set[str]:
    """Return the names of the parameters set on the command line."""
    return {
        name
        for name in context.params
        if (source := context.get_parameter_source(name)) is not None and source.name == "COMMANDLINE"
    }


def typed(context: typer.Context) -> str:
    """Reconstruct the command line with the given options."""
    names, words = given(context), context.command_path.split()
    for parameter in context.command.params:
        if parameter.name in names:
            value = context.params[parameter.name]
            for one in value if isinstance(value, list | tuple) else [value]:
                words += _as_words(parameter, one)
    return command_line(words)


def _as_words(parameter: Any, value: Any) -> list[str]:
    """Format a value as on the command line: arguments without a name, flags without a value."""
    if parameter.param_type_name == "argument":
        return [str(value)]
    if value is False:
        return [parameter.secondary_opts[0]]
    return [parameter.opts[0], *([] if value is True else [str(value)])]


def refuse(names: Collection[str], why: str) -> None:
    """Raise ConfigError "--OPTION why" for the alphabetically first of the parameters `names`, if there is any."""
    if names:
        name = min(names)
        raise ConfigError(f"--{_OPTION_BY_PARAMETER.get(name, name).replace('_', '-')} {why}")
