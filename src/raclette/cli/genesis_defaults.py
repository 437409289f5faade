"""What a new network's genesis says where its maker says nothing."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from raclette.chain.genesis import Genesis
from raclette.ledgers import traits_of
from raclette.ledgers.evm.standard_contracts import common_contracts
from raclette.protocols import find_protocol

# Ethereum's clients wait for confirmations, and its contracts read the time: on a chain with contracts blocks come
# though nobody sends anything. Where they are mined they come anyway.
IDLE_INTERVAL_MS = 5_000
# Wei per gas on a chain with contracts, where nobody says more: what Ethereum's falls to. Some libraries take 0 for a
# chain of before EIP-1559.
BASE_FEE = 7


def with_idle_blocks(protocol: str, ledger: str, chosen: Mapping[str, Any]) -> dict[str, Any]:
    """The protocol's parameters, of which somebody has chosen some. Raises ConfigError."""
    mines = "mine_empty" in find_protocol(protocol).parameters.model_fields
    idles = not mines and traits_of(ledger).contracts
    return {"idle_interval_ms": IDLE_INTERVAL_MS, **chosen} if idles else dict(chosen)


def with_common_contracts(genesis: Genesis) -> Genesis:
    """A chain with contracts has those that tools look for, and a base fee."""
    if not traits_of(genesis.ledger).contracts:
        return genesis
    return replace(genesis, alloc={**genesis.alloc, **common_contracts()}, base_fee=genesis.base_fee or BASE_FEE)
