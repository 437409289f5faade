"""Precompiles for traced execution, with the slow ones delegated to the compiled interpreter.

Traces do not show their internals, and in plain Python one uninterruptible call can take minutes.
"""

from collections.abc import Callable, Mapping
from functools import cache

from raclette.ledgers.evm.contract import Machine, Message, Result
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.precompiles import Precompile, precompiles_of

# Those that are written in Python: sums, products and pairings on BN254, and BLAKE2b's rounds.
_SLOW = tuple(number.to_bytes(20) for number in (6, 7, 8, 9))
# More than any call can cost; the caller has already paid.
_GAS = 2**40


def delegated(fork: Fork, make: Callable[[], Machine]) -> Mapping[bytes, Precompile]:
    """Return the fork's precompiles; the slow ones run on a machine that `make` creates on first use."""
    machine = cache(make)

    def ask(address: bytes, data: bytes) -> bytes | None:
        result = machine().transact(Message(bytes(20), 0, address, 0, data, _GAS, free=True))
        return result.output if isinstance(result, Result) and result.succeeded else None

    def quick(address: bytes, precompile: Precompile) -> Precompile:
        return precompile._replace(run=lambda data: ask(address, data)) if address in _SLOW else precompile

    return {address: quick(address, precompile) for address, precompile in precompiles_of(fork).items()}
