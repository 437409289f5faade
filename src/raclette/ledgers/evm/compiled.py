"""Loading of compiled contracts (creation code and ABI) from files or from the bundled set.

A `reference` is the text with which a user names a contract: FILE, FILE:NAME, or the name of a *bundled* contract,
which is an example that comes with Raclette (`contracts`). Hex code that contains "__" is *unlinked*: it still has a
placeholder for a library's address.
"""

from collections.abc import Mapping
from pathlib import Path, PurePath
from types import MappingProxyType
from typing import Any, NamedTuple

from raclette.ledgers.evm.abi import Interface
from raclette.ledgers.evm.compiler_output import ParsedContract, contracts_of, read_contracts
from raclette.ledgers.evm.contracts import NAMES, contract_called
from raclette.ledgers.evm.runtime_code import RuntimePattern, parse_unlinked
from raclette.primitives.errors import ConfigError, Misuse
from raclette.primitives.spelling import did_you_mean, parse_hex
from raclette.primitives.text import TextError, parse_json
from raclette.primitives.units import MEBIBYTE
from raclette.store.text_files import read_text

# Enough for solc's complete output of a whole project.
FILE_BYTES_MAX = 64 * MEBIBYTE
_CURRENT_FOLDER = Path()


class Compiled(NamedTuple):
    """A contract's creation `code` and interface, with the compiler's `metadata` and `sources` if available.

    `code` is empty if the file has none, or lacks a library's address. `metadata` is solc's JSON about the build,
    and `sources` maps file names to source texts. `runtime` tests whether code on the chain belongs to this contract.
    """

    name: str
    code: bytes
    interface: Interface
    metadata: str = ""
    sources: Mapping[str, str] = MappingProxyType({})
    runtime: RuntimePattern = RuntimePattern()


def load_contract(reference: str, folder: Path = _CURRENT_FOLDER) -> Compiled:
    """Return the contract in a file (FILE:NAME if it has several), or a bundled one. Raises ConfigError.

    A relative path starts at `folder`.
    """
    file, name = _split_reference(reference, folder)
    if not (folder / file).exists():
        return _load_bundled(reference, file)
    contracts = _read_file(folder, file)
    with_code = [contract for contract in contracts if contract.code]
    if contracts and not with_code:
        names = ", ".join(contract.name for contract in contracts)
        raise ConfigError(f"{file}: {names} has no code: it is an interface, an abstract contract, or a failed build")
    chosen = _select_contract(with_code, name, file)
    if "__" in chosen.code:
        raise ConfigError(f"{file}: the code lacks the address of a library: link it first (solc --libraries)")
    return _to_compiled(chosen, file)


def load_interface(reference: str, folder: Path = _CURRENT_FOLDER) -> Compiled:
    """Return the contract in a file as `load_contract` does. An ABI alone will do; `code` is empty then."""
    file, name = _split_reference(reference, folder)
    if not (folder / file).exists():
        return _load_bundled(reference, file)
    return _to_compiled(_select_contract(_read_file(folder, file), name, file), file)


def _to_compiled(parsed: ParsedContract, file: str) -> Compiled:
    code = b"" if "__" in parsed.code else _parse_code(parsed.code, file)
    # Unlinked code cannot be deployed, but can still be recognised: each placeholder matches any address.
    runtime = RuntimePattern.of(parse_unlinked(parsed.code), parse_unlinked(parsed.runtime_code))
    return Compiled(parsed.name, code, _parse_interface(parsed, file), runtime=runtime)


def bundled(name: str) -> Compiled:
    """Return a bundled contract with its source. Raises Misuse for an unknown name."""
    contract = contract_called(name)
    sources = {f"{name}.sol": contract.source}
    return Compiled(name, contract.code, contract.interface, sources=sources, runtime=RuntimePattern.of(contract.code))


def file_of(reference: str, folder: Path) -> Path:
    """Return the file that `load_contract` reads; it does not exist for a bundled contract."""
    return folder / _split_reference(reference, folder)[0]


def _split_reference(reference: str, folder: Path) -> tuple[str, str]:
    """Return the file, and the contract's name, which may have colons itself: FILE:src/a.sol:Token."""
    parts = reference.split(":")
    # A path may contain colons too, so take the longest prefix that names an existing file.
    for end in range(len(parts), 0, -1):
        file = ":".join(parts[:end])
        if (folder / file).is_file():
            return file, ":".join(parts[end:])
    return reference, ""


def _load_bundled(reference: str, file: str) -> Compiled:
    if reference in NAMES:
        return bundled(reference)
    hint = did_you_mean(reference, NAMES)
    raise ConfigError(f"there is no file {file}; {hint}contracts that come with Raclette: {', '.join(NAMES)}")


def _read_file(folder: Path, file: str) -> list[ParsedContract]:
    text = read_text(folder / file, size_max=FILE_BYTES_MAX)
    try:
        return read_contracts(text, PurePath(file).stem)
    except TextError as error:
        raise error.within(file) from None  # the same syntax error, with the file's name added
    except ConfigError as error:
        raise ConfigError(f"{file} {error}") from None


def _select_contract(contracts: list[ParsedContract], name: str, file: str) -> ParsedContract:
    """Return the only contract that `name` matches; an empty name matches all. Raises ConfigError."""
    # `full_name` includes the source file, as in src/a.sol:Token.
    chosen = [entry for entry in contracts if name in ("", entry.name, entry.full_name)]
    if len(chosen) == 1:
        return chosen[0]
    names = [entry.name for entry in contracts]
    labels = [entry.full_name if names.count(entry.name) > 1 else entry.name for entry in contracts]
    hint = f"; say which: {file}:{labels[0]}" if contracts else ""
    raise ConfigError(f"{file} has {len(contracts)} contracts with code: {', '.join(labels) or 'none'}{hint}")


def _parse_interface(contract: ParsedContract, file: str) -> Interface:
    try:
        return Interface(contract.abi)
    except Misuse as error:
        raise ConfigError(f"{file}: {error}") from None


def parse_contracts(text: str, file: str) -> list[Compiled]:
    """Return every contract with code in a JSON file, linked or not, with its metadata. Raises ConfigError."""
    try:
        parsed = parse_json(text)
    except TextError as error:
        raise error.within(file) from None
    sources = _sources(parsed)
    contracts = []
    for contract in contracts_of(parsed, PurePath(file).stem):
        if contract.code:
            # `entry` is the contract's JSON object. Only metadata in text form is kept, since the code embeds a hash of
            # that exact text.
            metadata = contract.entry.get("rawMetadata") or contract.entry.get("metadata") or ""
            metadata = metadata if isinstance(metadata, str) else ""
            contracts.append(_to_compiled(contract, file)._replace(metadata=metadata, sources=sources))
    return contracts


def _sources(parsed: Any) -> Mapping[str, str]:
    """Return the source texts by name from the compiler input, which Hardhat stores beside the output."""
    compiler_input = parsed.get("input", parsed) if isinstance(parsed, dict) else {}
    sources = compiler_input.get("sources") if isinstance(compiler_input, dict) else None
    if not isinstance(sources, dict):
        return {}
    texts = {name: entry.get("content") for name, entry in sources.items() if isinstance(entry, dict)}
    return {name: text for name, text in texts.items() if isinstance(text, str)}


def _parse_code(text: str, file: str) -> bytes:
    try:
        return parse_hex("".join(text.split()))
    except ValueError as error:
        raise ConfigError(f"{file}: {error}; use the output of solc, Foundry or Hardhat, or bytecode in hex") from None
