"""Sample workloads: the transactions that clients of a demo, simulation or testbed send.

A ledger's module provides `sample_transactions(genesis, demand)` and, optionally, `sample_parameters` and
`sample_turns` (see `SampleKit`). A ledger that is registered at run time adds an entry to `SAMPLES` instead.
"""

from collections.abc import Callable, MutableMapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from raclette.chain.genesis import Genesis
from raclette.ledgers import PerLedger, ledgers_with, module_of, traits_of
from raclette.primitives.errors import ConfigError

if TYPE_CHECKING:
    from raclette.ledgers.evm.plans import Call

ONE_OUTPUT = (1, 1)


@dataclass(frozen=True)
class Demand:
    """`count` transactions, drawn from `seed`, that the first `accounts` sample accounts sign in turn. Where money
    moves, it is 1 to `value_max` each, or `values` one by one; where one payment can have several receivers, `outputs`
    are the least and the most of them. `calls` of contracts are signed as they stand, instead of anything drawn."""

    count: int
    seed: int
    accounts: int
    value_max: int = 1_000
    values: Sequence[int] = ()
    outputs: tuple[int, int] = ONE_OUTPUT
    calls: Sequence["Call"] = ()


def _no_parameters(accounts: int, count: int) -> dict[str, Any]:
    return {}


def _in_turn(count: int, accounts: int) -> list[int]:
    return [index % accounts for index in range(count)]


@dataclass(frozen=True)
class SampleKit:
    """`transactions` are raw, and executable in order on the genesis. `parameters(accounts, count)` are what genesis'
    `config.ledger` needs for that many of that many accounts. `turns(count, accounts)` is the account that signs each:
    what one account signs must stay in order. With `splits` a payment can have several receivers."""

    transactions: Callable[[Genesis, Demand], list[bytes]]
    parameters: Callable[[int, int], dict[str, Any]] = _no_parameters
    turns: Callable[[int, int], list[int]] = _in_turn
    splits: bool = False


def _declared(ledger: str) -> SampleKit:
    module: Any = module_of(ledger)
    parameters, turns = getattr(module, "sample_parameters", _no_parameters), getattr(module, "sample_turns", _in_turn)
    return SampleKit(module.sample_transactions, parameters, turns, traits_of(ledger).model == "outputs")


SAMPLES: MutableMapping[str, SampleKit] = PerLedger(_declared)


def kit_of(ledger: str) -> SampleKit | None:
    """Return a ledger's workload, or None if it has none."""
    if ledger in SAMPLES:
        return SAMPLES[ledger]
    return _declared(ledger) if hasattr(module_of(ledger), "sample_transactions") else None


def sample_transactions(genesis: Genesis, demand: Demand) -> list[bytes]:
    """Raw transactions for the genesis' ledger. Raises ConfigError if some are wanted and there are none for it."""
    if not demand.count:
        return []
    kit = kit_of(genesis.ledger)
    if kit is None:
        raise ConfigError(
            f"ledger: {genesis.ledger!r} has no sample transactions; accepted are {', '.join(SAMPLES)}, and modules "
            "with a sample_transactions(genesis, demand)"
        )
    check_outputs(genesis.ledger, demand.outputs)
    return kit.transactions(genesis, demand)


def sample_turns_of(ledger: str, count: int, accounts: int) -> list[int]:
    """Which account signs each of the transactions of such a workload."""
    kit = kit_of(ledger)
    return kit.turns(count, accounts) if kit else _in_turn(count, accounts)


def check_outputs(ledger: str, outputs: tuple[int, int]) -> None:
    """Raises ConfigError if payments of this ledger cannot have so many receivers."""
    if outputs != ONE_OUTPUT and not ((kit := kit_of(ledger)) and kit.splits):
        able = ledgers_with(lambda traits: traits.model == "outputs")
        raise ConfigError(f"workload.outputs: means nothing with the ledger {ledger!r}; accepted with {able}")


def sample_parameters(ledger: str, accounts: int, count: int) -> dict[str, Any]:
    """Genesis' `config.ledger` for a workload of `count` transactions; empty for most ledgers."""
    kit = kit_of(ledger)
    return kit.parameters(accounts, count) if kit else {}
