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

# Header fields that are zero in every block 0, or null before the fork that introduces them.
_ZEROS = (
    *("number", "slotNumber", "gasUsed", "parentHash", "parentBeaconBlockRoot", "excessBlobGas", "blobGasUsed"),
    *("mixHash", "mixhash"),
)
_HASH_DIGITS = 64
# "ctical byzantine fault tolerance": every block of an IBFT or QBFT chain has it as its mixHash.
_BFT_MIX_HASH = "0x63746963616c2062797a616e74696e65206661756c7420746f6c6572616e6365"
# Fork activations by block or time, and client-specific sections and switches.
_SETTINGS = re.compile(
    r"\w+(Block|Time)|terminalTotalDifficulty(Passed)?|daoForkSupport|blobSchedule|depositContractAddress|ethash|clique|"
    r"ibft2?|istanbul|qbft|isQuorum|zeroBaseFee|discovery|evmStackSize|contractSizeLimit|(maxCode|txn)Size\w*"
)
_FORKS = re.compile(r"\w+(Block|Time)|terminalTotalDifficulty")
# Ledgers with a parameter `fork` that takes these.
_WITH_FORKS = ("evm",)


def respelled(data: Mapping[str, Any], keys: Collection[str]) -> dict[str, Any]:
    """Return `data` with `keys` in their usual case, which geth and Besu ignore.

    A key without a value, or beside another spelling of itself, stays as it is.
    """
    usual = {key.lower(): key for key in keys}
    spellings = Counter(key.lower() for key, value in data.items() if value is not None)
    found = {}
    for key, value in data.items():
        meant = usual.get(key.lower(), key)
        is_clear = value is not None and key not in keys and meant not in data and spellings[key.lower()] == 1
        found[meant if is_clear else key] = value
    return found


def set_aside(
    data: Mapping[str, Any], keys: Sequence[str], config_keys: Sequence[str]
) -> tuple[dict[str, Any], tuple[str, ...]]:
    """Return `data` without the ignored keys, and their paths. `keys` and `config_keys` are the known ones."""
    data = respelled(data, (*keys, *_ZEROS))
    own = {key: value for key, value in data.items() if not _says_nothing(key, value)}
    unused = [key for key in data if key not in own]
    config = data.get("config")
    if isinstance(config, Mapping):
        config = respelled(config, config_keys)
        ledger = _with_forks(config)
        own["config"] = {key: value for key, value in config.items() if not _SETTINGS.fullmatch(key)}
        if len(own["config"]) < len(config):  # another client's file: keep only known keys and typos
            ours = [key for key in own["config"] if key in config_keys or did_you_mean(key, config_keys)]
            own["config"] = {key: config[key] for key in ours}
        used = {**own["config"], **ledger.get("fork", {})}
        unused = [f"config.{key}" for key in config if key not in used] + unused
        if ledger:
            own["config"]["ledger"] = ledger
    return own, tuple(unused)


def _with_forks(config: Mapping[str, Any]) -> dict[str, Any]:
    """Return `config.ledger` with the forks from `config`, if it accepts forks and sets none itself."""
    ledger = config.get("ledger")
    section = {"name": ledger} if isinstance(ledger, str) else ledger
    if not isinstance(section, Mapping) or section.get("name") not in _WITH_FORKS or "fork" in section:
        return {}
    forks = {key: value for key, value in config.items() if _FORKS.fullmatch(key) and value is not None}
    return {**section, "fork": forks} if forks else {}


def _says_nothing(key: str, value: Any) -> bool:
    if key not in _ZEROS:
        return value is None and key != "alloc"
    if key.lower() == "mixhash":  # mixHash is computed, so only the standard values are ignored
        return value in ("0x" + "0" * _HASH_DIGITS, _BFT_MIX_HASH)
    return value in (None, 0) or (isinstance(value, str) and re.fullmatch("0x0*|0", value) is not None)


def explain(unused: Sequence[str], used: Sequence[str]) -> str:
    """Return the error message for a geth or Besu genesis without protocol and ledger."""
    aside = f"; not used here: {', '.join(unused)}" if unused else ""
    return (
        'a genesis of geth or Besu: add config.protocol and config.ledger, for example "protocol": "nakamoto", '
        f'"ledger": "bank"; used are config.chainId, {", ".join(used)}{aside}'
    )
