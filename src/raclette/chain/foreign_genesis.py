"""Support for genesis files of geth and Besu.

Accounts and header fields are read unchanged. Fork, fee and sealing settings of those clients are ignored and reported
to the user, except that the EVM ledger receives the forks as its parameter. Values that would change the meaning, such
as a block number other than 0, are left in and rejected later.
"""

import re
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from raclette.primitives.spelling import did_you_mean

# Header fields that a genesis cannot choose here. Each is dropped if it has its standard value (`_is_ignorable`).
_ZERO_FIELDS = (
    *("number", "slotNumber", "gasUsed", "parentHash", "parentBeaconBlockRoot", "excessBlobGas", "blobGasUsed"),
    *("mixHash", "mixhash"),
)
_HASH_DIGITS = 64
# "ctical byzantine fault tolerance": every block of an IBFT or QBFT chain has it as its mixHash.
_BFT_MIX_HASH = "0x63746963616c2062797a616e74696e65206661756c7420746f6c6572616e6365"
# Fork activations by block or time, and client-specific sections and switches.
_FOREIGN_SETTINGS = re.compile(
    r"\w+(Block|Time)|terminalTotalDifficulty(Passed)?|daoForkSupport|blobSchedule|depositContractAddress|ethash|clique|"
    r"ibft2?|istanbul|qbft|isQuorum|zeroBaseFee|discovery|evmStackSize|contractSizeLimit|(maxCode|txn)Size\w*"
)
# The subset of `_FOREIGN_SETTINGS` that activates hard forks.
_FORK_SETTINGS = re.compile(r"\w+(Block|Time)|terminalTotalDifficulty")
# Ledgers that receive those activations as their parameter `fork`.
_LEDGERS_WITH_FORKS = ("evm",)


def respelled(data: Mapping[str, Any], keys: Collection[str]) -> dict[str, Any]:
    """Return `data` with its keys in the letter case that `keys` has; geth and Besu ignore case.

    For example, "chainid" becomes "chainId". A key stays as it is if its value is null, if `data` has the proper
    spelling too, or if another spelling also has a value. So no value ever overwrites another.
    """
    by_lower_case = {key.lower(): key for key in keys}
    spellings = Counter(key.lower() for key, value in data.items() if value is not None)
    result = {}
    for key, value in data.items():
        proper = by_lower_case.get(key.lower(), key)
        may_respell = value is not None and key not in keys and proper not in data and spellings[key.lower()] == 1
        result[proper if may_respell else key] = value
    return result


def strip_ignored_keys(
    data: Mapping[str, Any], keys: Sequence[str], config_keys: Sequence[str]
) -> tuple[dict[str, Any], tuple[str, ...]]:
    """Return the genesis `data` without the keys that are ignored, and the paths of those keys.

    `keys` and `config_keys` are the keys that Raclette reads at the top level and in `config`.
    """
    data = respelled(data, (*keys, *_ZERO_FIELDS))
    cleaned = {key: value for key, value in data.items() if not _is_ignorable(key, value)}
    ignored = [key for key in data if key not in cleaned]
    config = data.get("config")
    if isinstance(config, Mapping):  # a missing or malformed `config` is left for the parser to judge
        config = respelled(config, config_keys)
        ledger = _ledger_with_forks(config)
        cleaned["config"] = {key: value for key, value in config.items() if not _FOREIGN_SETTINGS.fullmatch(key)}
        # One foreign setting marks the file as another client's, which may have more settings than the pattern knows.
        # Only then are unknown keys dropped; in any other file they stay, for the parser to report.
        if len(cleaned["config"]) < len(config):
            # A likely misspelling of a known key stays, so that the parser reports it instead of ignoring it.
            known = [key for key in cleaned["config"] if key in config_keys or did_you_mean(key, config_keys)]
            cleaned["config"] = {key: config[key] for key in known}
        # `ledger` is {} unless the fork settings have moved into it. If they have, they are not reported as ignored.
        used = {**cleaned["config"], **ledger.get("fork", {})}
        ignored = [f"config.{key}" for key in config if key not in used] + ignored
        if ledger:
            cleaned["config"]["ledger"] = ledger
    return cleaned, tuple(ignored)


def _ledger_with_forks(config: Mapping[str, Any]) -> dict[str, Any]:
    """Return `config.ledger` with the fork settings of `config` added as "fork".

    Return {} if there is nothing to add: the ledger takes no forks or has its own "fork", or `config` names none.
    """
    ledger = config.get("ledger")
    section = {"name": ledger} if isinstance(ledger, str) else ledger
    if not isinstance(section, Mapping) or section.get("name") not in _LEDGERS_WITH_FORKS or "fork" in section:
        return {}
    forks = {key: value for key, value in config.items() if _FORK_SETTINGS.fullmatch(key) and value is not None}
    return {**section, "fork": forks} if forks else {}


def _is_ignorable(key: str, value: Any) -> bool:
    """Return whether a top-level key can be dropped, because it is null or has its standard value for block 0."""
    if key not in _ZERO_FIELDS:
        return value is None and key != "alloc"  # a null `alloc` is left for the parser to judge
    if key.lower() == "mixhash":  # mixHash is computed, so only the standard values are ignored
        return value in ("0x" + "0" * _HASH_DIGITS, _BFT_MIX_HASH)
    return value in (None, 0) or (isinstance(value, str) and re.fullmatch("0x0*|0", value) is not None)


def missing_config_message(unused: Sequence[str], used: Sequence[str]) -> str:
    """Return the error message for a geth or Besu genesis without protocol and ledger.

    `unused` are the paths of the file's ignored keys, and `used` the top-level keys that Raclette reads.
    """
    ignored_note = f"; it ignores: {', '.join(unused)}" if unused else ""
    return (
        'this looks like a geth or Besu genesis: add config.protocol and config.ledger, for example "protocol": '
        f'"nakamoto", "ledger": "bank"; Raclette reads config.chainId, {", ".join(used)}{ignored_note}'
    )
