"""What the founder must be told about a genesis that its ledger accepts.

Chains may have begun with such a file, so its reading cannot change. Only a new chain is refused.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from raclette.chain.genesis import Genesis
from raclette.chain.presets import SAMPLE_MARK, sample_addresses
from raclette.ledgers import traits_of
from raclette.primitives.errors import ConfigError, DecodeError
from raclette.primitives.keys import ADDRESS_BYTES, parse_address

# geth's dumps write a word with all its digits and without 0x. Nobody means such a word as decimal.
_WORD_DIGITS = 64
# A word that has another value as a decimal number: one from 10 on, or one with an exponent, such as 5e18.
_TWO_READINGS = re.compile(r"0*[1-9]\d+|[1-9]\d*[eE]\d{1,2}")


def refuse_if_misread(genesis: Genesis) -> None:
    """Raise ConfigError if a chain would begin with other accounts than the file says."""
    if faults := list(_misreadings(genesis)):
        raise ConfigError(
            f"{_first_of(faults)}. Correct the file on every machine. If the chain has already begun with this file, "
            "leave it unchanged, and add this node with: raclette join HOST --folder FOLDER"
        )


def genesis_warnings(genesis: Genesis, *, of_keys: bool = True) -> Iterator[str]:
    """Yield a sentence each on misread accounts, on ambiguous storage and on public keys, if there are any."""
    if faults := list(_misreadings(genesis)):
        yield f"{_first_of(faults)}. A chain that has begun with this file must keep it unchanged"
    if words := list(_ambiguous_words(genesis)):
        advice = "for a new chain, write 0x, or a decimal value without quotes"
        yield f"storage in quotes is hexadecimal: {_first_of(words)}; {advice}"
    if of_keys and genesis.extra_data != SAMPLE_MARK and (places := list(_public_keys(genesis))):
        yield (
            f"the private keys of sample accounts are public, so anyone can use their roles and money: "
            f"{_first_of(places)}; for a real network, use accounts from `raclette wallet new`"
        )


def _first_of(texts: list[str]) -> str:
    return ", ".join(texts[:3]) + (f" and {len(texts) - 3:,} more" if texts[3:] else "")


def _misreadings(genesis: Genesis) -> Iterator[str]:
    for text in genesis.alloc:
        # The one mistake that `parse_addresses` lets through.
        if "0x" in text[2:] and text.startswith("0x") and len(text) == 2 + 2 * ADDRESS_BYTES:
            yield f'alloc.{text} has a second "0x", so this address and those after it are misread'
    for path, storage in _storages(genesis):
        first_spelling: dict[str, str] = {}
        for slot in map(str, storage):
            first = first_spelling.setdefault(re.sub("^(0x)*0*", "", slot.lower()), slot)
            if first != slot:
                yield f'{path} has one slot twice, as "{first}" and "{slot}", so only the last value counts'


def _ambiguous_words(genesis: Genesis) -> Iterator[str]:
    for path, storage in _storages(genesis):
        for word in (*storage, *storage.values()):
            if isinstance(word, str) and len(word) < _WORD_DIGITS and _TWO_READINGS.fullmatch(word):
                yield f'"{word}" in {path} means {int(word, 16)}'


def _storages(genesis: Genesis) -> Iterator[tuple[str, dict[str, Any]]]:
    traits = traits_of(genesis.ledger)
    if traits.contracts or traits.optional_contracts:
        for text, entry in genesis.alloc.items():
            if isinstance(entry, dict) and isinstance(storage := entry.get("storage"), dict):
                yield f"alloc.{text}.storage", storage


def _public_keys(genesis: Genesis) -> Iterator[str]:
    yield from _samples_in(genesis.ledger_parameters, "config.ledger")
    digits = {address.hex() for address in sample_addresses()}  # comparing texts is fast enough for millions
    yield from (f"{text} in alloc" for text in genesis.alloc if text.strip()[-2 * ADDRESS_BYTES :].lower() in digits)


def _samples_in(value: Any, path: str) -> Iterator[str]:
    if isinstance(value, Mapping):
        for key, item in value.items():
            yield from _samples_in(item, f"{path}.{key}")
    elif isinstance(value, list | tuple):
        for item in value:
            yield from _samples_in(item, path)
    elif isinstance(value, str):
        try:
            if parse_address(value) in sample_addresses():
                yield f"{value} in {path}"
        except DecodeError:
            return
