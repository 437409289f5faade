"""Variables of the environment that override keys of a configuration: `RACLETTE_<SECTION>__<KEY>`.

Other commands have variables of their own, such as `RACLETTE_RPC`, a node's address, and a tracker has sections that a
node has not. Container systems set further ones, such as `RACLETTE_NODE_SERVICE_HOST`, which name no key. A variable
that does name one, but is spelt with other underscores, is an error: ignored, it would start another node than meant.
"""

import os
from collections.abc import Iterator
from typing import Any

from pydantic import BaseModel

from raclette.live.config_coercion import is_empty
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import did_you_mean
from raclette.primitives.text import TextError, check_typed

ENV_PREFIX = "RACLETTE_"


class EmptyVariable(ConfigError):
    """An empty variable would replace a value of the file, and so could turn off a restriction."""


def variables_for(model: type[BaseModel], sections: set[str]) -> Iterator[tuple[tuple[str, ...], str]]:
    """Yield (section, [table,] key) and the name of each variable that sets one.

    Raises ConfigError. `sections` are those of all programs.
    """
    spellings = dict(_spellings(model))
    for name in sorted(os.environ):
        if not name.upper().startswith(ENV_PREFIX):
            continue
        section, apart, key = name.upper().removeprefix(ENV_PREFIX).lower().partition("__")
        if section not in model.model_fields or not apart:
            meant = spellings.get(_without_underscores(name))
            if meant is not None:
                raise ConfigError(f"environment: {name}: accepted: {meant}, with two underscores after the section")
        if not apart:
            continue
        if section in model.model_fields:
            table, _, inner = key.partition("__")
            is_table = inner and isinstance(getattr(model.model_fields[section].default, table, None), BaseModel)
            yield ((section, table, inner) if is_table else (section, key)), name
        elif section not in sections and (hint := did_you_mean(section, sections)):
            raise ConfigError(f"environment: {name}: unknown section; {hint}accepted: {', '.join(sorted(sections))}")


def _spellings(model: type[BaseModel], path: str = ENV_PREFIX) -> Iterator[tuple[str, str]]:
    """Yield each variable of `model` without its underscores, and as it is spelt."""
    for name, field in model.model_fields.items():
        if isinstance(field.default, BaseModel):
            yield from _spellings(type(field.default), f"{path}{name.upper()}__")
        else:
            variable = f"{path}{name.upper()}"
            yield _without_underscores(variable), variable


def _without_underscores(name: str) -> str:
    return name.upper().replace("_", "")


def read_variable(name: str, replaced: Any = "", where: str = "") -> str:
    """Return the value of a variable that overrides `replaced`, the value of the key `where`.

    Raises ConfigError if it is no text, and EmptyVariable if it is empty but `replaced` is not.
    """
    text = os.environ[name]
    try:
        check_typed(text)
    except TextError as error:
        raise ConfigError(f"environment: {name}: {error}") from None
    if is_empty(text) and "".join(text.split()) != "[]" and not is_empty(replaced):
        raise EmptyVariable(
            f"environment: {name} is empty ({text!r}) and would replace {where}; give it a value ([] clears a list), "
            "unset it, or delete the key"
        )
    return text
