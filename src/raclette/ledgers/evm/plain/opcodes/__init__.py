"""Opcode implementations of the EVM interpreter in plain Python, and the dispatch table of each hard fork."""

from functools import cache

from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.plain.frame import Frame, Halt, Step
from raclette.ledgers.evm.plain.opcodes import arithmetic, calls, environment, flow, storage
from raclette.ledgers.evm.schedule import STACK_MAX, opcodes_of

_OPERATIONS = {
    **arithmetic.OPERATIONS,
    **environment.OPERATIONS,
    **flow.OPERATIONS,
    **storage.OPERATIONS,
    **calls.OPERATIONS,
}


def _invalid(_: Frame, __: list[int]) -> None:
    raise Halt("invalid-opcode")


@cache
def steps_of(fork: Fork) -> tuple[Step, ...]:
    """Return the fork's dispatch table, indexed by opcode.

    A `Step` is (function, fixed gas, minimum stack size, maximum stack size). The sizes are checked before the opcode,
    which pops `takes` items and pushes `leaves`.
    """
    return tuple(
        Step(_invalid, gas=0, least=0, most=STACK_MAX)
        if opcode is None
        else Step(_OPERATIONS[opcode.name], opcode.gas, opcode.takes, STACK_MAX + opcode.takes - opcode.leaves)
        for opcode in opcodes_of(fork)
    )
