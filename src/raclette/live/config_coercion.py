"""Coercion of configuration values to their keys' types, where the meaning is unambiguous.

Accepts a list as comma-separated text, a quoted number or an unquoted amount; environment variables are always text.
Other values are left to the key's own validation.
"""

import math
import re
from decimal import Decimal
from pathlib import Path
from types import UnionType
from typing import Any, Literal, get_args, get_origin

from pydantic import BaseModel, ConfigDict, ValidationInfo, field_validator

from raclette.primitives.spelling import bare, parse_number
from raclette.primitives.text import TextError, parse_json
from raclette.store.paths import parse_path

# TOML's largest integer. A larger number is an address or a key that was written without quotes.
INTEGER_MAX = 2**63 - 1
_TRUE, _FALSE = ("true", "yes", "on", "1"), ("false", "no", "off", "0")
_QUOTES = ('""', "''")


# The base class of the sections in `config.py`. It coerces every value before pydantic validates it.
class Section(BaseModel):
    """A table of the file: unknown keys are errors."""

    model_config = ConfigDict(extra="forbid", frozen=True)

    @field_validator("*", mode="before")
    @classmethod
    def _coerce_field(cls, value: Any, info: ValidationInfo) -> Any:
        field = cls.model_fields[info.field_name or ""]
        # The validation context is the folder of the configuration file.
        coerced = coerce_value(value, field.annotation, info.context or Path())
        # A script that expands an unset shell variable passes empty text. That must not clear a list whose default has
        # entries; only an explicit `[]` may.
        if coerced == () and field.default and isinstance(value, str) and "[" not in value:
            raise ValueError("the value is empty; give a list of entries, or [] for an empty list")
        return coerced


def coerce_value(value: Any, target_type: Any, base: Path) -> Any:
    """Coerce `value` to the type `target_type`; paths are relative to `base`. Raises ValueError."""
    if isinstance(value, int) and abs(value) > INTEGER_MAX:
        raise ValueError("this number is too large; if it is an address or a key, put it in quotes")
    if get_origin(target_type) is tuple:
        return _to_entries(value)
    if isinstance(value, (list, tuple)) and len(value) == 1:  # a single value is wanted, so `[x]` means `x`
        value = value[0]
    if isinstance(value, str):
        value = _unquoted(value)
    if get_origin(target_type) is UnionType:  # an optional value, `X | None`
        if value == "":
            return None
        target_type = next(part for part in get_args(target_type) if part is not type(None))
    if get_origin(target_type) is Literal:
        return _to_choice(value, get_args(target_type))
    if target_type is bool:
        return _to_bool(value)
    if target_type is int and isinstance(value, str) and re.fullmatch(r"[1-9]\d{0,2}\.\d{3}", value):
        raise ValueError("the point may separate decimals or thousands; write the number without it")
    if target_type in (int, float):
        return _to_number(value)
    # Text or a path is wanted from here on, so a number is written out in digits, without an exponent.
    if isinstance(value, (int, float)) and not isinstance(value, bool):
        if not math.isfinite(value):
            raise ValueError("accepted: a finite number, or text in quotes")
        value = format(Decimal(repr(value)), "f")
    # `parse_path` expands `~` and the like. It looks for existing files in `base`, but does not prepend that folder.
    return parse_path(value, base) if target_type is Path and isinstance(value, str) else value


def is_empty(value: Any) -> bool:
    """Return whether a value has nothing but white space, quotes, brackets and the separators of a list."""
    return bool(_to_entries(_unquoted(value) if isinstance(value, str) else value) == ())


def _unquoted(text: str) -> str:
    """Strip quotes, which `docker --env-file` keeps."""
    text = bare(text)  # strips white space and invisible characters
    return bare(text[1:-1]) if len(text) > 1 and text[0] + text[-1] in _QUOTES else text


def _to_entries(value: Any) -> Any:
    """Split a value into a tuple of entries. No entry of any list setting contains a comma or a space."""
    if isinstance(value, str):
        value = _from_json(value) or value.strip().removeprefix("[").removesuffix("]")
    if isinstance(value, (list, tuple)) and all(isinstance(entry, str) for entry in value):
        value = ",".join(value)
    if not isinstance(value, str):
        return value
    entries = (_unquoted(entry) for entry in value.replace(",", " ").replace(";", " ").split())
    return tuple(entry for entry in entries if entry)


def _from_json(text: str) -> list[Any] | None:
    try:
        parsed = parse_json(text)
    except TextError:
        return None
    return parsed if isinstance(parsed, list) else None


def _to_choice(value: Any, choices: tuple[Any, ...]) -> Any:
    """Match a choice by unique prefix, ignoring case, so that WARN works."""
    prefix = value.lower() if isinstance(value, str) else ""
    if prefix in choices:
        return prefix
    matches = [choice for choice in choices if prefix and choice.startswith(prefix)]
    return matches[0] if len(matches) == 1 else value


def _to_bool(value: Any) -> Any:
    word = str(value).lower()
    return True if word in _TRUE else False if word in _FALSE else value


def _to_number(value: Any) -> Any:
    if isinstance(value, bool):
        raise ValueError("accepted: a number")
    number = parse_number(value) if isinstance(value, str) else None
    return value if number is None else number
