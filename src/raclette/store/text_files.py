"""Locale-independent, size-limited reading of text, TOML and JSON files."""

from pathlib import Path
from typing import Any

from raclette.primitives.text import TextError, decode, parse_json, parse_toml

# Bounds the memory used if a device or database is named by mistake.
TEXT_BYTES_MAX = 1 << 28
# TOML has a lower limit: such files are written by hand, and parsing takes a second for every few megabytes.
TOML_BYTES_MAX = 1 << 24


def read_text(path: Path, *, size_max: int = TEXT_BYTES_MAX) -> str:
    """Read and decode a file (`primitives.text.decode`). Raises OSError, or TextError with the file name."""
    data = read_bytes(path, size_max=size_max)
    try:
        return decode(data)
    except TextError as error:
        raise error.within(str(path)) from None


def read_bytes(path: Path, *, size_max: int = TEXT_BYTES_MAX) -> bytes:
    """Read a whole file. Raises OSError, or TextError if it exceeds `size_max` bytes."""
    with path.open("rb") as file:
        data = file.read(size_max + 1)
    if len(data) > size_max:
        raise TextError(f"is larger than {size_max} bytes", file=str(path))
    return data


def read_toml(path: Path, *, size_max: int = TOML_BYTES_MAX) -> dict[str, Any]:
    """Read a TOML file. Raises OSError, or TextError with file and line."""
    text = read_text(path, size_max=size_max)
    try:
        return parse_toml(text)
    except TextError as error:
        raise error.within(str(path)) from None


def read_json(path: Path, *, size_max: int = TEXT_BYTES_MAX) -> Any:
    """Read a JSON file. Raises OSError, or TextError with file and line."""
    text = read_text(path, size_max=size_max)
    try:
        return parse_json(text)
    except TextError as error:
        raise error.within(str(path)) from None
