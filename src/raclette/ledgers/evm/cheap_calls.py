"""Detection of read-only calls that are cheap enough to answer immediately.

Gas bounds the time, but a call's default gas lasts for a second, and contracts can read their remaining gas. Code that
neither reads it nor makes calls gives the same result with little gas unless it runs out, so it is tried with little.
"""

from functools import lru_cache

from raclette.ledgers.evm.addresses import delegate_of
from raclette.ledgers.evm.opcodes import PUSHES, Op

# At most 4 ms on the compiled interpreter; a token transfer uses half of it.
BRIEF_GAS = 100_000
# Opcodes that depend on the remaining gas; calls forward a part of it.
_TELLING = frozenset({Op.GAS, Op.CALL, Op.CALLCODE, Op.DELEGATECALL, Op.STATICCALL, Op.CREATE, Op.CREATE2})
# Bytes after these are unreachable until the next JUMPDEST, and are often data.
_ENDING = frozenset({Op.STOP, Op.JUMP, Op.RETURN, Op.REVERT, Op.INVALID, Op.SELFDESTRUCT})


@lru_cache(maxsize=256)
def ignores_gas(code: bytes) -> bool:
    """Return whether the code behaves the same with any sufficient gas. Cached: long code takes milliseconds."""
    if delegate_of(code) is not None:  # another account's code runs
        return False
    place, is_reached = 0, True
    while place < len(code):
        operation = code[place]
        if operation == Op.JUMPDEST:
            is_reached = True
        elif is_reached and operation in _TELLING:
            return False
        elif operation in _ENDING:
            is_reached = False
        place += 1 + (operation - PUSHES[0] + 1 if operation in PUSHES else 0)
    return True
