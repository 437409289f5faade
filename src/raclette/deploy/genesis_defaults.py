"""Defaults for the genesis of a new network."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from raclette.chain.genesis import Genesis
from raclette.ledgers import traits_of
from raclette.ledgers.evm.standard_contracts import common_contracts
from raclette.protocols import find_protocol

# Ethereum clients wait for confirmations and contracts read the time, so chains with contracts make idle blocks. Mined
# chains do so anyway.
IDLE_INTERVAL_MS = 5_000
# Default base fee in wei per gas: the floor of Ethereum's. Some libraries take 0 for a chain from before EIP-1559.
BASE_FEE = 7


def with_idle_blocks(protocol: str, ledger: str, chosen: Mapping[str, Any]) -> dict[str, Any]:
    """Return the chosen protocol parameters, with idle blocks by default for contracts. Raises ConfigError."""
    mines = "mine_empty" in find_protocol(protocol).parameters.model_fields
    idles = not mines and traits_of(ledger).contracts
    return {"idle_interval_ms": IDLE_INTERVAL_MS, **chosen} if idles else dict(chosen)


def with_common_contracts(genesis: Genesis) -> Genesis:
    """Add the contracts that tools expect and a base fee, if the ledger has contracts."""
    if not traits_of(genesis.ledger).contracts:
        return genesis
    return replace(genesis, alloc={**genesis.alloc, **common_contracts()}, base_fee=genesis.base_fee or BASE_FEE)
