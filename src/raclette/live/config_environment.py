"""Environment variables that override keys of a node's or tracker's configuration: `RACLETTE_<SECTION>__<KEY>`.

Many variables with this prefix name no key, and are ignored: those of other commands (`RACLETTE_RPC`), those of the
other program's sections, and those that container systems set (`RACLETTE_NODE_SERVICE_HOST`). But a variable that names
a key with the wrong underscores is an error: if it were ignored, the node would start with unintended settings.
A *tracker* is the directory server of peers. A `model` is the pydantic class of a whole configuration file.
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
    """Yield (key path, variable name) for each variable that overrides a key of `model`. Raises ConfigError.

    A key path is (section, key) or (section, table, key). `sections` has the section names of both node and tracker, so
    that the other program's section is not taken for a typo.
    """
    spellings = dict(_spellings(model))
    for name in sorted(os.environ):
        if not name.upper().startswith(ENV_PREFIX):
            continue
        section, separator, key = name.upper().removeprefix(ENV_PREFIX).lower().partition("__")
        # A name that does not begin with one of our sections and `__` may still be a key with the wrong underscores.
        if section not in model.model_fields or not separator:
            correct = spellings.get(_without_underscores(name))
            if correct is not None:
                raise ConfigError(f"environment: {name}: rename it to {correct}, with `__` after the section")
        if not separator:
            continue
        if section in model.model_fields:
            # A further `__` selects a key of a nested table, as in RACLETTE_STORAGE__BODIES__CACHE_MIB.
            table, _, inner = key.partition("__")
            is_table = inner and isinstance(getattr(model.model_fields[section].default, table, None), BaseModel)
            yield ((section, table, inner) if is_table else (section, key)), name
        elif section not in sections and (hint := did_you_mean(section, sections)):
            raise ConfigError(f"environment: {name}: unknown section; {hint}accepted: {', '.join(sorted(sections))}")


def _spellings(model: type[BaseModel], path: str = ENV_PREFIX) -> Iterator[tuple[str, str]]:
    """Yield (name without underscores, correct name) for the variable of each key of `model`."""
    for name, field in model.model_fields.items():
        if isinstance(field.default, BaseModel):
            yield from _spellings(type(field.default), f"{path}{name.upper()}__")
        else:
            variable = f"{path}{name.upper()}"
            yield _without_underscores(variable), variable


def _without_underscores(name: str) -> str:
    return name.upper().replace("_", "")


def read_variable(name: str, file_value: Any = "", where: str = "") -> str:
    """Return the value of the variable `name`, which overrides `file_value` from the configuration file.

    `where` names the key in error messages. Raises ConfigError if the value is not valid text, and EmptyVariable if it
    is empty but `file_value` is not. An explicit `[]` may clear a list.
    """
    text = os.environ[name]
    try:
        check_typed(text)  # rejects a value that was not valid UTF-8
    except TextError as error:
        raise ConfigError(f"environment: {name}: {error}") from None
    # `is_empty` also holds for a text of only white space, quotes, brackets and list separators.
    if is_empty(text) and "".join(text.split()) != "[]" and not is_empty(file_value):
        raise EmptyVariable(
            f"environment: {name} is empty ({text!r}) and would replace {where}; give it a value ([] clears a list), "
            "unset it, or delete the key"
        )
    return text
