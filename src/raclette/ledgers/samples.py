"""Sample workloads: the transactions that clients of a demo, simulation or testbed send.

A ledger's module provides `sample_transactions(genesis, demand)` and, optionally, `sample_parameters` and
`sample_turns` (see `SampleKit`). A ledger that is registered at run time adds an entry to `SAMPLES` instead.

The *sample accounts* have publicly known keys (`chain.genesis.sample_key`) and are identified by their index.
"""

from __future__ import annotations

from collections.abc import Callable, MutableMapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from raclette.chain.genesis import Genesis, quantity
from raclette.chain.presets import sample_key
from raclette.ledgers import BUILT_IN, PerLedger, ledgers_with, module_of, traits_of
from raclette.primitives.errors import ConfigError

if TYPE_CHECKING:
    from raclette.ledgers.evm.planned_calls import Call

# The (minimum, maximum) number of receivers of an ordinary payment.
ONE_OUTPUT = (1, 1)


@dataclass(frozen=True)
class Demand:
    """Request for `count` transactions, drawn from `seed` and signed by the first `accounts` sample accounts.

    Amounts are 1 to `value_max`, or `values`. `outputs` is the range of receivers per payment, if the ledger allows
    several. `calls` are contract calls that replace the random transactions.
    """

    count: int
    seed: int
    accounts: int
    value_max: int = 1_000
    values: Sequence[int] = ()  # if given, the amount of each transaction in order
    outputs: tuple[int, int] = ONE_OUTPUT
    calls: Sequence[Call] = ()


def payers_of(genesis: Genesis, demand: Demand) -> list[int]:
    """Return the sample accounts that pay in turn: those whose balance in genesis covers their part of the workload.

    If no balance does, they are the accounts that came closest, which must then spend what they receive.
    """
    balances = {key.lower(): quantity(entry.get("balance", 0), "balance") for key, entry in genesis.alloc.items()}
    funds = [balances.get("0x" + sample_key(index).address.hex(), 0) for index in range(demand.accounts)]
    payers = [index for index, amount in enumerate(funds) if amount] or list(range(demand.accounts))
    while True:
        needed = -(-demand.count // len(payers)) * demand.value_max
        able = [index for index in payers if funds[index] >= needed]
        if len(able) in (0, len(payers)):
            return payers
        payers = able


def _no_parameters(accounts: int, count: int) -> dict[str, Any]:
    return {}


def _in_turn(count: int, accounts: int) -> list[int]:
    """Return the default signer of each transaction: the accounts take turns."""
    return [index % accounts for index in range(count)]


@dataclass(frozen=True)
class SampleKit:
    """Workload of a ledger.

    `transactions` returns raw transactions, executable in order. `parameters(accounts, count)` returns what they need
    in `config.ledger`. `turns(count, accounts)` returns the index of each transaction's signer; one signer's
    transactions must stay in order. With `splits`, a payment can have several receivers.
    """

    transactions: Callable[[Genesis, Demand], list[bytes]]
    parameters: Callable[[int, int], dict[str, Any]] = _no_parameters
    turns: Callable[[int, int], list[int]] = _in_turn
    splits: bool = False


def _kit_from_module(ledger: str) -> SampleKit:
    """Build the workload from the functions that the ledger's module defines."""
    module: Any = module_of(ledger)
    parameters, turns = getattr(module, "sample_parameters", _no_parameters), getattr(module, "sample_turns", _in_turn)
    # Only a UTXO ledger, whose model is "outputs", can pay several receivers in one transaction.
    return SampleKit(module.sample_transactions, parameters, turns, splits=traits_of(ledger).model == "outputs")


# Workloads by ledger name. It starts with the built-in ledgers, and imports each on first access.
SAMPLES: MutableMapping[str, SampleKit] = PerLedger(_kit_from_module)


def is_kit_registered(ledger: str) -> bool:
    """Return whether a program has added a ledger's workload to `SAMPLES`, or replaced it there."""
    return ledger in SAMPLES and (ledger not in BUILT_IN or SAMPLES[ledger] != _kit_from_module(ledger))


def kit_of(ledger: str) -> SampleKit | None:
    """Return a ledger's workload, or None if it has none."""
    if ledger in SAMPLES:
        return SAMPLES[ledger]
    # The ledger is not built in, but its module may still define a workload.
    return _kit_from_module(ledger) if hasattr(module_of(ledger), "sample_transactions") else None


def sample_transactions(genesis: Genesis, demand: Demand) -> list[bytes]:
    """Sign the demanded transactions for the genesis' ledger. Raises ConfigError if it has no workload."""
    if not demand.count:
        return []
    kit = kit_of(genesis.ledger)
    if kit is None:
        raise ConfigError(
            f"ledger: {genesis.ledger!r} has no sample transactions; choose one of {', '.join(SAMPLES)}, or define "
            "sample_transactions(genesis, demand) in the ledger's module"
        )
    check_outputs(genesis.ledger, demand.outputs)
    return kit.transactions(genesis, demand)


def sample_turns_of(ledger: str, count: int, accounts: int) -> list[int]:
    """Return the index of the account that signs each transaction of the workload."""
    kit = kit_of(ledger)
    return kit.turns(count, accounts) if kit else _in_turn(count, accounts)


def check_outputs(ledger: str, outputs: tuple[int, int]) -> None:
    """Raise ConfigError if payments of this ledger cannot have several receivers."""
    if outputs != ONE_OUTPUT and not ((kit := kit_of(ledger)) and kit.splits):
        supporting = ledgers_with(lambda traits: traits.model == "outputs")
        raise ConfigError(f"workload.outputs: does not apply to the ledger {ledger!r}; remove it, or use {supporting}")


def sample_parameters(ledger: str, accounts: int, count: int) -> dict[str, Any]:
    """Return `config.ledger` for a workload of `count` transactions; empty for most ledgers."""
    kit = kit_of(ledger)
    return kit.parameters(accounts, count) if kit else {}
