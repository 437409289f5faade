"""The options of a new development chain (`Plan`), and the genesis that `start` and `anvil_reset` build from them."""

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
    """Options of a new chain.

    `accounts` test accounts are derived from the mnemonic `phrase` along the BIP-32 `path`, and each gets `ether`
    ether. A field that is None takes the remote chain's value under `--fork`, and otherwise a default, such as the
    current time, `BASE_FEE` or the newest hard fork.
    """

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
    """Return the genesis for a plan. Raises ConfigError.

    `saved` is a parsed state file, whose accounts replace or add to the default ones. The result is deterministic if
    the plan has a timestamp.
    """
    saved_accounts = {} if saved is None else {_checksummed(text): entry for text, entry in saved.accounts.items()}
    parameters = {
        **evm.traits.recommended,  # the ledger parameters that every new genesis gets
        "fork": plan.hardfork or NEWEST.name.lower(),
        "movingBaseFee": plan.base_fee != 0,
        "burnBaseFee": True,
        **({"codeSizeLimit": plan.code_size_limit} if plan.code_size_limit else {}),
    }
    # Predeployed contracts: the well-known helpers, and the history of block hashes (EIP-2935).
    alloc: dict[str, Any] = {**common_contracts(), **history_alloc(parameters)}
    for key in derive_keys(plan.phrase, plan.accounts, plan.path):
        entry: Mapping[str, Any] = saved_accounts.pop(
            checksum_address(key.address), {"balance": str(plan.ether * ETHER)}
        )
        # Other programs also look for public test keys in this field.
        alloc[checksum_address(key.address)] = {**entry, "privateKey": "0x" + key.secret.hex()}
    now = int(time.time()) if saved is None or saved.time is None else max(int(time.time()), saved.time)
    return Genesis(
        PROTOCOL,
        "evm",
        # `quantity` checks the range; its second argument names the value in the error.
        quantity(plan.chain_id or (saved and saved.chain_id) or CHAIN_ID, "the chain id", low=1, high=CHAIN_ID_MAX),
        ledger_parameters=parameters,
        alloc=alloc | saved_accounts,
        timestamp=now if plan.timestamp is None else plan.timestamp,
        gas_limit=plan.gas_limit or GAS_LIMIT_DEFAULT,
        base_fee=BASE_FEE if plan.base_fee is None else quantity(plan.base_fee, "the base fee"),
    )


def _checksummed(text: str) -> str:
    try:
        return checksum_address(parse_address(text))
    except ValueError as error:
        raise ConfigError(str(error)) from None


def keys_of(genesis: Genesis) -> list[AccountKey]:
    """Return the keys in genesis' `privateKey` fields (as in Besu), ignoring those that do not fit their account."""
    candidates = ((text, _parse_key(entry.get("privateKey"))) for text, entry in genesis.alloc.items())
    return [key for text, key in candidates if key is not None and key.address == parse_address(text)]


def _parse_key(value: object) -> AccountKey | None:
    try:
        return AccountKey(parse_hex(str(value)))
    except ValueError, Misuse:
        return None
