"""EVM interpreter in plain Python, following the Yellow Paper: the reference, and the fallback without a compiler.

`machine` executes transactions, `execution` nested calls, `frame` one call and `opcodes` one step. `world` holds the
state and its journal.
"""

from raclette.ledgers.evm.plain.machine import PlainMachine

__all__ = ["PlainMachine"]
