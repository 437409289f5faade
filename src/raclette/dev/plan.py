"""Options of a new development chain, and its genesis."""

import sys
import time
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from raclette.chain.genesis import GAS_LIMIT_DEFAULT, Genesis, quantity
from raclette.chain.transaction import CHAIN_ID_MAX
from raclette.dev.accounts import PATH, PHRASE, derive_keys
from raclette.dev.state_files import Saved
from raclette.ledgers import evm
from raclette.ledgers.evm.block_hashes import history_alloc
from raclette.ledgers.evm.forks import NEWEST
from raclette.ledgers.evm.standard_contracts import common_contracts
from raclette.primitives.errors import ConfigError, Misuse
from raclette.primitives.keys import AccountKey, checksum_address, parse_address
from raclette.primitives.spelling import parse_hex
from raclette.primitives.units import ETHER, MEBIBYTE
from raclette.rpc.config import RpcLimits

PROTOCOL = "dev"
# Clients are trusted: they may send a whole state, wait for ten thousand blocks, and search all blocks for logs.
LIMITS = RpcLimits(body_bytes_max=64 * MEBIBYTE, request_s=300, log_blocks_max=sys.maxsize)
# Anvil's and Hardhat's chain id.
CHAIN_ID = 31_337
# One gwei, as in Anvil and Hardhat.
BASE_FEE = 10**9


@dataclass(frozen=True, slots=True)
class Plan:
    """Options of a new chain. None means the forked chain's value, else the default: now, one gwei, the newest fork."""

    chain_id: int | None = None
    accounts: int = 10
    ether: int = 10_000
    phrase: str = PHRASE
    hardfork: str | None = None
    timestamp: int | None = None
    path: str = PATH
    gas_limit: int | None = None
    base_fee: int | None = None
    code_size_limit: int | None = None


def make_genesis(plan: Plan, saved: Saved | None = None) -> Genesis:
    """Return the genesis with the `saved` accounts; deterministic if the plan has a time. Raises ConfigError."""
    known = {} if saved is None else {_address(text): entry for text, entry in saved.accounts.items()}
    parameters = {
        **evm.traits.recommended,
        "fork": plan.hardfork or NEWEST.name.lower(),
        "movingBaseFee": plan.base_fee != 0,
        "burnBaseFee": True,
        **({"codeSizeLimit": plan.code_size_limit} if plan.code_size_limit else {}),
    }
    alloc: dict[str, Any] = {**common_contracts(), **history_alloc(parameters)}
    for key in derive_keys(plan.phrase, plan.accounts, plan.path):
        entry: Mapping[str, Any] = known.pop(checksum_address(key.address), {"balance": str(plan.ether * ETHER)})
        # Other programs also look for public test keys in this field.
        alloc[checksum_address(key.address)] = {**entry, "privateKey": "0x" + key.secret.hex()}
    now = int(time.time()) if saved is None or saved.time is None else max(int(time.time()), saved.time)
    return Genesis(
        PROTOCOL,
        "evm",
        quantity(plan.chain_id or (saved and saved.chain_id) or CHAIN_ID, "the chain id", low=1, high=CHAIN_ID_MAX),
        ledger_parameters=parameters,
        alloc=alloc | known,
        timestamp=now if plan.timestamp is None else plan.timestamp,
        gas_limit=plan.gas_limit or GAS_LIMIT_DEFAULT,
        base_fee=BASE_FEE if plan.base_fee is None else quantity(plan.base_fee, "the base fee"),
    )


def _address(text: str) -> str:
    try:
        return checksum_address(parse_address(text))
    except ValueError as wrong:
        raise ConfigError(str(wrong)) from None


def keys_of(genesis: Genesis) -> list[AccountKey]:
    """Return the keys in genesis' `privateKey` fields (as in Besu), ignoring those that do not fit their account."""
    found = ((text, _key_in(entry.get("privateKey"))) for text, entry in genesis.alloc.items())
    return [key for text, key in found if key is not None and key.address == parse_address(text)]


def _key_in(remark: object) -> AccountKey | None:
    try:
        return AccountKey(parse_hex(str(remark)))
    except (ValueError, Misuse):
        return None
