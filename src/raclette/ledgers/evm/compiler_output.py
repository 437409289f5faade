"""Parsers for the output of contract compilers: JSON in several shapes, solc's and Vyper's text, or bare code.

Supports solc (all versions), Vyper, Foundry, Hardhat, Truffle, Brownie, Ape, Remix and Etherscan's responses.

A ConfigError raised here has a message without a subject ("is empty: ..."); the caller prepends the file's name.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import PurePath
from typing import Any, NamedTuple

from raclette.primitives.errors import ConfigError
from raclette.primitives.text import STEERING, TextError, parse_json

# Deepest nesting of a contract in a file: Hardhat's build info has `output`, `contracts`, source and name.
_DEPTH_MAX = 4
# JSON paths of the creation code, most reliable first.
_CREATION_PATHS = (
    ("bytecode", "object"),
    ("bytecode", "bytecode"),
    ("bytecode",),
    ("bin",),
    ("evm", "bytecode", "object"),
    ("data", "bytecode", "object"),
    ("deploymentBytecode", "bytecode"),
    ("deploymentBytecode",),
    ("code",),
)
# JSON paths of the runtime code.
_RUNTIME_PATHS = (
    ("deployedBytecode", "object"),
    ("deployedBytecode",),
    ("bin-runtime",),
    ("bytecode_runtime",),
    ("evm", "deployedBytecode", "object"),
    ("data", "deployedBytecode", "object"),
    ("runtimeBytecode", "bytecode"),
)
# solc's text has the heading "======= a.sol:Token =======" for each contract. Each part below it is a line with a label
# and a line with the value.
_SOLC_HEADING = re.compile(r"^=======\s*(.*?)\s*=======\s*$", re.MULTILINE)
_SOLC_PART = re.compile(r"^(Binary|Contract JSON ABI):?\s*\n(.*)$", re.MULTILINE)
# Hex code. It may contain placeholders (__…__) of 40 characters, which linking replaces by libraries' addresses.
_HEX = re.compile(r"(0x)?([0-9a-fA-F\s]|__.{36}__)*+", re.DOTALL)
# Line beginnings that identify source code.
_SOURCE = re.compile(
    r"^\s*(// SPDX|pragma |import |from |(abstract )?contract \w|interface \w|library \w|@external|@deploy|def )",
    re.MULTILINE,
)
_QUOTED_CHARACTERS_MAX = 400


class ParsedContract(NamedTuple):
    """A contract in a file. `code` is hex, maybe with library placeholders, or empty; `source` is its source file."""

    name: str
    source: str
    code: str
    abi: list[Any]
    # The contract's whole JSON object, if the file has one.
    entry: Mapping[str, Any] = {}

    @property
    def full_name(self) -> str:
        """Name with its source, which tells two contracts of one name apart."""
        return f"{self.source}:{self.name}" if self.source else self.name

    @property
    def runtime_code(self) -> str:
        """Runtime code in the form of `code`; empty if the file has none."""
        return _find_code(self.entry, _RUNTIME_PATHS)


def read_contracts(text: str, name: str) -> list[ParsedContract]:
    """List the contracts and interfaces in a file's text; unnamed ones get `name`. Raises ConfigError."""
    stripped = text.strip()
    if not stripped:
        raise ConfigError("is empty; check that the build succeeded and that the contract is not just an interface")
    if stripped[0] in "[{":
        return _parse_json_text(stripped, name)
    if _SOLC_HEADING.search(stripped):
        return list(_parse_solc_text(stripped))
    if _HEX.fullmatch(stripped):
        return [ParsedContract(name, source="", code=stripped, abi=[])]
    if _SOURCE.search(stripped):
        raise ConfigError("is a source file: compile it first, and give the file that the compiler wrote")
    raise ConfigError("has no contract; use the output of solc, Vyper, Foundry or Hardhat, or bytecode in hex")


def _parse_json_text(text: str, name: str) -> list[ParsedContract]:
    try:
        parsed = parse_json(text)
    except TextError:
        # The text may be Vyper's output, with the ABI on the first line and the hex code on the second.
        abi, _, code = text.partition("\n")
        if text[0] == "[" and _HEX.fullmatch(code.strip()):
            return [ParsedContract(name, source="", code=code.strip(), abi=_parse_abi(parse_json(abi)))]
        raise
    return contracts_of(parsed, name)


def contracts_of(parsed: Any, name: str) -> list[ParsedContract]:
    """List the contracts of parsed JSON, as `read_contracts` does. Raises ConfigError."""
    if isinstance(parsed, list):
        return [ParsedContract(name, source="", code="", abi=_parse_abi(parsed))]
    if not isinstance(parsed, dict):
        return []
    if parsed.keys() >= {"status", "result"}:
        return _parse_etherscan_response(parsed, name)
    contracts = list(_find_contracts(parsed, name, source=""))
    if not contracts:
        _raise_if_build_failed(parsed)
    return contracts


def _parse_etherscan_response(answer: Mapping[str, Any], name: str) -> list[ParsedContract]:
    """Parse Etherscan's `getabi` response, whose result is the ABI as text or an error message."""
    result = answer["result"]
    if isinstance(result, str) and not result.lstrip().startswith("["):
        raise ConfigError(f"contains a block explorer's error message instead of an ABI: {_printable(result)}")
    return [ParsedContract(name, source="", code="", abi=_parse_abi(result))]


def _find_contracts(node: Any, name: str, source: str, depth: int = 0) -> Iterator[ParsedContract]:
    """Yield each object with an "abi" at or below a JSON node. `name` and `source` come from the keys above it."""
    if not isinstance(node, dict) or depth > _DEPTH_MAX:
        return
    if "abi" in node:
        contract_name = node.get("contractName") or (PurePath(name).stem if _is_file_name(name) else name)
        yield ParsedContract(
            str(contract_name), source, _find_code(node, _CREATION_PATHS), _parse_abi(node["abi"]), node
        )
        return
    for key, inner in node.items():
        path, _, inner_name = key.rpartition(":")
        # A key is either "src/a.sol:Token", or the two are nested: {"src/a.sol": {"Token": ...}}.
        # In the nested form, `name` is the source file, except at depth 0, where it is only the default name.
        inner_source = path or (name if depth and _is_file_name(name) else source)
        yield from _find_contracts(inner, inner_name, inner_source, depth + 1)


def _is_file_name(name: str) -> bool:
    return name.endswith((".sol", ".vy", ".vyi", ".yul", ".json"))


def _find_code(entry: Mapping[str, Any], paths: Sequence[Sequence[str]]) -> str:
    """Return the hex code at the first JSON path that holds a string; empty if there is none or it is only "0x"."""
    for path in paths:
        value: Any = entry
        for key in path:
            value = value.get(key) if isinstance(value, dict) else None
        if isinstance(value, str):
            return value if value.strip().removeprefix("0x") else ""
    return ""


def _parse_abi(value: Any) -> list[Any]:
    """Return the ABI, which compilers before solc 0.8 and explorers write as a text within JSON. Raises ConfigError."""
    if isinstance(value, str):
        value = parse_json(value or "[]")
    if not isinstance(value, list):
        raise ConfigError(f"has an ABI of type {type(value).__name__}, but an ABI must be a JSON list")
    return value


def _raise_if_build_failed(parsed: Mapping[str, Any]) -> None:
    """Raise ConfigError with the compiler's message if the build failed."""
    errors = parsed.get("errors")
    for error in errors if isinstance(errors, list) else []:
        if isinstance(error, dict) and error.get("severity") == "error":
            message = error.get("formattedMessage") or error.get("message") or "no reason given"
            raise ConfigError(f"is from a build that failed: {_printable(str(message))}")


def _printable(text: str) -> str:
    """Shorten a file's text for an error message, with spaces in place of control characters (`STEERING`)."""
    return STEERING.sub(" ", text).strip()[:_QUOTED_CHARACTERS_MAX]


def _parse_solc_text(text: str) -> Iterator[ParsedContract]:
    """Read what `solc --bin --abi` prints."""
    headings = list(_SOLC_HEADING.finditer(text))
    for heading, following in zip(headings, [*headings[1:], None], strict=True):
        part = text[heading.end() : None if following is None else following.start()]
        values = dict(_SOLC_PART.findall(part))
        source, _, name = heading[1].rpartition(":")
        yield ParsedContract(
            name, source, values.get("Binary", "").strip(), _parse_abi(values.get("Contract JSON ABI", "").strip())
        )
