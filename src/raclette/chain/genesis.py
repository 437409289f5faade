"""Parsing and hashing of the genesis file, a geth-style JSON document that all nodes of a chain share.

    {"config": {"chainId": 21057,
                "protocol": {"name": "<protocol>", ...},
                "ledger": {"name": "<ledger>", ...}},
     "timestamp": "0x0", "gasLimit": 30000000, "difficulty": 1, "baseFeePerGas": 0,
     "extraData": "0x5261636c65747465", "coinbase": "0x...", "nonce": "0x0000000000000000",
     "alloc": {"0x<address>": {"balance": "100000000000000000000"}}}

The *protocol* is the consensus protocol, the *ledger* the application that executes transactions, and `alloc` its
initial accounts. Numbers may be JSON integers, decimal strings or 0x strings. `Genesis.from_json` parses the file, and
`make_genesis_block` turns the result into block 0. Ledgers parse `alloc` themselves, with `quantity`, `address` and
`owners_of`. An argument `path`, such as "config.chainId", only names the value in error messages.

Nodes become peers only if their block 0 has the same hash, so that hash must cover the chain's rules. Ethereum's header
has no field for them, so we put a hash of the document (`Genesis.digest`) into the field `mixHash`. The optional
top-level key "spelling" says whether this hash includes `alloc`:

- "fixed": it does, so the balances `100` and `"0x64"` give two different chains. This is the default, because all
  versions must compute the same hash from an existing file.
- "free": it does not. Only the state root covers the accounts, so their notation does not matter.
"""

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property, partial
from itertools import islice
from typing import Any

import orjson

from raclette.chain import foreign_genesis
from raclette.chain.block import Block
from raclette.chain.canonical_json import check_plain, plain_accounts
from raclette.chain.header import ADDRESS_BYTES, EXTRA_DATA_BYTES_MAX, NONCE_BYTES, ZERO_ADDRESS, ZERO_NONCE, Header
from raclette.chain.ledger import Ledger, optional_members
from raclette.chain.presets import PRESETS, even_alloc, preset_alloc, sample_key, sample_name
from raclette.chain.transaction import CHAIN_ID_MAX
from raclette.primitives.error_collector import ErrorCollector
from raclette.primitives.errors import ConfigError, DecodeError
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import parse_address, parse_addresses
from raclette.primitives.spelling import did_you_mean
from raclette.primitives.text import decode, parse_json, repeated_key

CHAIN_ID_DEFAULT = 21057  # "RA" in ASCII; unassigned in the public registries
GAS_LIMIT_DEFAULT = 30_000_000  # as Ethereum after London: 1,428 transfers a block
EXTRA_DATA_DEFAULT = b"RacletteCheese"
GAS_LIMIT_MIN = 21_000  # a block must have room for a transfer
# Deepest nesting of the text. The deepest genesis we write has 4 levels; parameters may have 8 (`canonical_json`).
JSON_DEPTH_MAX = 16
# Addresses of `alloc` that are parsed in one call: enough for speed, without copying a huge `alloc` as a whole.
ADDRESSES_AT_ONCE = 10_000
UINT64_MAX = 2**64 - 1
UINT256_MAX = 2**256 - 1

_CANONICAL_OPTIONS: Any = {"sort_keys": True, "separators": (",", ":"), "ensure_ascii": True, "allow_nan": False}
_CONFIG_KEYS = ("chainId", "protocol", "ledger")
# Whether the genesis hash covers the accounts' exact text ("fixed", the default) or only their state ("free").
SPELLINGS = ("fixed", "free")


@dataclass(frozen=True)
class Genesis:
    """A parsed genesis. `base_fee` is in wei per gas, `timestamp` in seconds.

    `protocol` and `ledger` are names; each validates its own parameters, and the ledger validates `alloc`.
    """

    protocol: str
    ledger: str
    chain_id: int = CHAIN_ID_DEFAULT
    protocol_parameters: Mapping[str, Any] = field(default_factory=dict)
    ledger_parameters: Mapping[str, Any] = field(default_factory=dict)
    alloc: Mapping[str, Any] = field(default_factory=dict)
    timestamp: int = 0
    extra_data: bytes = EXTRA_DATA_DEFAULT
    gas_limit: int = GAS_LIMIT_DEFAULT
    difficulty: int = 1
    coinbase: bytes = ZERO_ADDRESS
    base_fee: int = 0
    nonce: bytes = ZERO_NONCE
    spelling: str = SPELLINGS[0]
    # The file's keys that were ignored, such as geth's "config.ethash". Reported to the user, but not hashed.
    unused: tuple[str, ...] = field(default=(), compare=False)

    @classmethod
    def from_json(cls, source: str | bytes | Mapping[str, Any]) -> Genesis:
        """Parse text or loaded JSON. Raises ConfigError with the path and accepted values of every mistake."""
        mistakes = ErrorCollector()
        genesis = cls.examine(source, mistakes)
        mistakes.raise_if_any()
        return genesis

    @classmethod
    def examine(cls, source: str | bytes | Mapping[str, Any], mistakes: ErrorCollector) -> Genesis:
        """Parse like `from_json`, but collect errors in `mistakes` and substitute defaults.

        An invalid protocol or ledger becomes "". Raises ConfigError if `source` is not a JSON object.
        """
        loaded = source if isinstance(source, Mapping) else _load(source)
        # Remove the keys that only the Ethereum clients geth and Besu use. This also corrects the letter case of known
        # keys, and moves fork settings into the parameters of the ledger "evm". `_KEYS` is at the end of this file.
        data, unused = foreign_genesis.strip_ignored_keys(loaded, _KEYS, _CONFIG_KEYS)
        _check_keys(data, _KEYS, "", mistakes)
        fields: dict[str, Any] = {"protocol": "", "ledger": "", "unused": unused}
        # `attempt(function, *arguments)` returns the call's result, or records its ConfigError and returns None.
        config = mistakes.attempt(_section, data.get("config", {}), "config")
        if config is not None:
            _check_keys(config, _CONFIG_KEYS, "config.", mistakes)
            # The file is meant for Raclette if it names a protocol or a ledger, or if it literally has `"config": {}`
            # and no ignored key. Any other is taken for geth's or Besu's, and gets one error that says what to add.
            if config.keys() & {"protocol", "ledger"} or (not unused and not config and "config" in data):
                fields |= _protocol_and_ledger(config, mistakes)
            else:
                mistakes.add(foreign_genesis.missing_config_message(unused, _KEYS[1:]))  # all keys but "config"
            fields["chain_id"] = mistakes.attempt(_chain_id, config)
        for key, (name, parse) in _PARSERS.items():
            if key in data:
                fields[name] = mistakes.attempt(parse, data[key], key)
        # Drop and report the accounts with values that are not *plain*: floats, non-JSON types, or too deep nesting.
        fields["alloc"] = plain_accounts(fields.get("alloc") or {}, mistakes)
        # None marks a value that failed to parse; its field keeps the default.
        return cls(**{name: value for name, value in fields.items() if value is not None})

    def to_json(self) -> dict[str, Any]:
        """Return JSON data from which `from_json` builds an equal Genesis. Quantities are 0x strings."""
        return self._json_without_alloc() | {"alloc": dict(self.alloc)}

    def _json_without_alloc(self) -> dict[str, Any]:
        """Return `to_json` without `alloc`, which sorts before all other keys."""
        # The default must stay implicit: a further key would change the `digest` of existing chains.
        spelling = {} if self.spelling == SPELLINGS[0] else {"spelling": self.spelling}
        return spelling | {
            "config": {
                "chainId": self.chain_id,
                "protocol": {"name": self.protocol, **self.protocol_parameters},
                "ledger": {"name": self.ledger, **self.ledger_parameters},
            },
            "timestamp": hex(self.timestamp),
            "extraData": "0x" + self.extra_data.hex(),
            "gasLimit": hex(self.gas_limit),
            "difficulty": hex(self.difficulty),
            "coinbase": "0x" + self.coinbase.hex(),
            "baseFeePerGas": hex(self.base_fee),
            "nonce": "0x" + self.nonce.hex(),
        }

    @cached_property
    def digest(self) -> bytes:
        """Block 0's `mixHash`: keccak256 of the canonical JSON (sorted keys, no spaces, ASCII).

        Header numbers are normalised. Parameters and `alloc` are hashed as written; free spelling omits `alloc`. Raises
        ConfigError with the path of any non-JSON value.
        """
        try:
            without_alloc = json.dumps(self._json_without_alloc(), **_CANONICAL_OPTIONS).encode()
            if self.spelling == "free":
                return keccak256(without_alloc)
            # `alloc` can be huge, so it has a faster encoder. Splice it in as the first key; [1:] drops the "{".
            return keccak256(b'{"alloc":' + _canonical_alloc(self.alloc) + b"," + without_alloc[1:])
        except TypeError, ValueError:
            # Find the offending value: `check_plain` raises ConfigError with its path.
            check_plain(self.protocol_parameters, "config.protocol")
            check_plain(self.ledger_parameters, "config.ledger")
            check_plain(self.alloc, "alloc")
            raise


def _canonical_alloc(alloc: Mapping[str, Any]) -> bytes:
    """Return the canonical JSON of `alloc`, exactly as the module `json` writes it.

    orjson is faster, but escapes characters differently, writes NaN as null, and raises TypeError for integers beyond
    64 bits. Its output is used only if none of these cases can have occurred.
    """
    try:
        text = orjson.dumps(alloc if type(alloc) is dict else dict(alloc), option=orjson.OPT_SORT_KEYS)
        # The markers: any escape, DEL (which only `json` escapes), and a null that could have been a NaN.
        if text.isascii() and not any(marker in text for marker in (b"\\", b"\x7f", b"null")):
            return text
    except TypeError:
        pass
    return json.dumps(dict(alloc), **_CANONICAL_OPTIONS).encode()


def make_genesis_block(
    genesis: Genesis, ledger: Ledger, root_of: Callable[[dict[bytes, bytes]], bytes]
) -> tuple[Block, dict[bytes, bytes]]:
    """Return block 0 and its state; `root_of` computes a state root. Raises ConfigError with all errors."""
    state = _initial_state(ledger, genesis.alloc)
    header = Header(
        parent_hash=bytes(32),
        number=0,
        timestamp=genesis.timestamp,
        beneficiary=genesis.coinbase,
        state_root=root_of(state),
        difficulty=genesis.difficulty,
        gas_limit=genesis.gas_limit,
        extra_data=genesis.extra_data,
        mix_hash=genesis.digest,
        nonce=genesis.nonce,
        base_fee=genesis.base_fee,
        # How many of the fields that Ethereum added after London this header has. The ledger decides, by number (0)
        # and time; `optional_members` supplies a default for a ledger without this method.
        later=optional_members(ledger).later_fields(0, genesis.timestamp),
    )
    return Block(header), state


def _initial_state(ledger: Ledger, alloc: Mapping[str, Any]) -> dict[bytes, bytes]:
    """Return the ledger's initial state. If that fails, try each account alone, so as to report all errors."""
    try:
        return ledger.genesis(alloc)
    except ConfigError as combined_error:
        mistakes = ErrorCollector()
        for account, entry in sorted(alloc.items()):
            mistakes.attempt(ledger.genesis, {account: entry})
        mistakes.add(str(combined_error))  # may concern several accounts together; ignored if already recorded
        raise mistakes.error() from None


def quantity(value: Any, path: str, *, low: int = 0, high: int = UINT256_MAX) -> int:
    """Parse a JSON integer, or a decimal or 0x string. Raises ConfigError with `path` and the range."""
    number: int | None = None
    # The limit of 80 characters bounds the cost of parsing; a 256-bit number has at most 78 digits.
    if type(value) is str and value.isdecimal() and value.isascii() and len(value) <= 80:
        number = int(value)  # fast path: nearly every balance is a decimal string
    elif isinstance(value, int) and not isinstance(value, bool):
        number = value
    elif isinstance(value, str) and len(value) <= 80 and value.isascii():
        digits, base = (value[2:], 16) if value[:2] in ("0x", "0X") else (value, 10)
        # int() also takes signs, spaces and underscores; a number in a genesis has none.
        if digits.isalnum():
            try:
                number = int(digits, base)
            except ValueError:
                number = None
    if number is None or not low <= number <= high:
        raise ConfigError(f"{path} is {_short_repr(value)}; accepted: an integer (decimal or 0x) from {low} to {high}")
    return number


def address(value: Any, path: str) -> bytes:
    """Parse a 20-byte address from JSON. Raises ConfigError with `path`."""
    if not isinstance(value, str):
        raise ConfigError(f"{path} is {_short_repr(value)}; accepted: an address of {2 * ADDRESS_BYTES} hex digits")
    try:
        return parse_address(value)
    except DecodeError as error:
        raise ConfigError(f"{path}: {error.detail}") from None


def owners_of(alloc: Mapping[str, Any]) -> list[bytes]:
    """Return the address of every account, in order. Raises ConfigError for invalid or duplicate ones."""
    owners: list[bytes] = []
    texts = iter(alloc)
    while chunk := list(islice(texts, ADDRESSES_AT_ONCE)):
        # The fast parser returns None for anything unusual; the slow one then accepts it or names the error.
        owners += parse_addresses(chunk) or [address(text, f"alloc.{text}") for text in chunk]
    if len(set(owners)) < len(owners):
        # Two keys spell the same address, for example in different letter case. Name the earlier one.
        last_text = dict(zip(owners, alloc, strict=True))
        duplicate = next(text for owner, text in zip(owners, alloc, strict=True) if last_text[owner] != text)
        raise ConfigError(f"alloc.{duplicate}: duplicate address in alloc")
    return owners


def _load(source: str | bytes) -> Mapping[str, Any]:
    data = parse_json(source if isinstance(source, str) else decode(source), _no_duplicates, JSON_DEPTH_MAX)
    if not isinstance(data, dict):
        raise ConfigError("genesis is not a JSON object; the genesis file must begin with { and end with }")
    return data


def _no_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    mapping = dict(pairs)
    if len(mapping) < len(pairs):
        raise ConfigError(f"{_short_repr(repeated_key(pairs))} appears twice in one object of the genesis file")
    return mapping


def _check_keys(data: Mapping[str, Any], accepted: Sequence[str], path: str, mistakes: ErrorCollector) -> None:
    unknown = [key for key in data if key not in accepted]
    for key in filter(lambda key: key.lower() == "mixhash", unknown):
        mistakes.add(f"{path}{key} cannot be chosen, since it is computed from this file; remove it")
        unknown.remove(key)
    if unknown:
        names = ", ".join(f"{path}{key}" for key in unknown)
        questions = "".join(did_you_mean(key, accepted) for key in unknown)
        are = "is" if len(unknown) == 1 else "are"
        mistakes.add(f"{names} {are} unknown; {questions}accepted: {', '.join(accepted)}")


def _section(value: Any, path: str) -> Mapping[str, Any]:
    if not isinstance(value, Mapping):
        raise ConfigError(f"{path} is {_short_repr(value)}; accepted: an object")
    return value


def _protocol_and_ledger(config: Mapping[str, Any], mistakes: ErrorCollector) -> dict[str, Any]:
    """Return the fields of `Genesis` that hold the names and parameters of the protocol and the ledger."""
    fields: dict[str, Any] = {}
    for key in ("protocol", "ledger"):
        named = mistakes.attempt(_named, config, key)
        if named is not None:
            fields[key], fields[f"{key}_parameters"] = named
    return fields


def _chain_id(config: Mapping[str, Any]) -> int:
    if "chainId" not in config:
        raise ConfigError(f"config.chainId is missing; set it in the genesis file, from 1 to {CHAIN_ID_MAX}")
    return quantity(config["chainId"], "config.chainId", low=1, high=CHAIN_ID_MAX)


def _named(config: Mapping[str, Any], key: str) -> tuple[str, dict[str, Any]]:
    """Return the name and parameters of the protocol or ledger; a bare string is a name."""
    section = config.get(key)
    if isinstance(section, str):
        section = {"name": section}
    if not isinstance(section, Mapping) or not isinstance(section.get("name"), str) or not section["name"]:
        raise ConfigError(f'config.{key} is {_short_repr(section)}; accepted: a name, or {{"name": ..., parameters}}')
    parameters = {name: value for name, value in section.items() if name != "name"}
    check_plain(parameters, f"config.{key}")
    return section["name"], parameters


def _extra_data(value: Any, path: str) -> bytes:
    """Parse 0x text as hex and any other text as UTF-8."""
    data = None
    if isinstance(value, str):
        try:
            data = bytes.fromhex(value[2:]) if value[:2] in ("0x", "0X") else value.encode()
        except ValueError:
            data = None
    if data is None or len(data) > EXTRA_DATA_BYTES_MAX:
        raise ConfigError(f"{path} is {_short_repr(value)}; use text or 0x hex of at most {EXTRA_DATA_BYTES_MAX} bytes")
    return data


def _difficulty(value: Any, path: str) -> int:
    """Parse the difficulty; 0, common without proof of work, becomes 1."""
    return quantity(value, path, high=UINT256_MAX) or 1


def _nonce(value: Any, path: str) -> bytes:
    return quantity(value, path, high=UINT64_MAX).to_bytes(NONCE_BYTES)


def _spelling(value: Any, path: str) -> str:
    if value not in SPELLINGS:
        raise ConfigError(f"{path} is {_short_repr(value)}; accepted: {', '.join(SPELLINGS)}")
    return str(value)


# JSON key: field of `Genesis`, and its parser, which takes value and path.
_PARSERS: Mapping[str, tuple[str, Callable[[Any, str], Any]]] = {
    "timestamp": ("timestamp", partial(quantity, high=UINT64_MAX)),
    "extraData": ("extra_data", _extra_data),
    "gasLimit": ("gas_limit", partial(quantity, low=GAS_LIMIT_MIN, high=UINT64_MAX)),
    "difficulty": ("difficulty", _difficulty),
    "coinbase": ("coinbase", address),
    "baseFeePerGas": ("base_fee", partial(quantity, high=UINT64_MAX)),
    "nonce": ("nonce", _nonce),
    "alloc": ("alloc", _section),
    "spelling": ("spelling", _spelling),
}
_KEYS = ("config", *_PARSERS)


def _short_repr(value: Any) -> str:
    text = repr(value)
    return text if len(text) <= 60 else text[:57] + "..."


# Includes the names imported from `chain.presets`, which are only re-exported.
__all__ = [
    "CHAIN_ID_DEFAULT",
    "EXTRA_DATA_DEFAULT",
    "GAS_LIMIT_DEFAULT",
    "PRESETS",
    "Genesis",
    "address",
    "even_alloc",
    "make_genesis_block",
    "owners_of",
    "preset_alloc",
    "quantity",
    "sample_key",
    "sample_name",
]
