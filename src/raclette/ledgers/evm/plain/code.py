"""Contract code with padding and jump destination analysis, for the EVM interpreter in plain Python."""

from functools import cached_property, lru_cache

# Size of the cache of analysed contracts; an entry takes at worst about 3 MB.
CODES_KEPT_MAX = 32
_JUMPDEST = 0x5B
_PUSH1, _PUSH32 = 0x60, 0x7F
# Each instruction's length by opcode, including the operand of a PUSH.
_INSTRUCTION_BYTES = [opcode - _PUSH1 + 2 if _PUSH1 <= opcode <= _PUSH32 else 1 for opcode in range(256)]


class Code:
    """An account's `raw` code. `padded` adds zeros, so that running off the end, even within a PUSH, meets STOP."""

    def __init__(self, raw: bytes) -> None:
        self.raw = raw
        self.padded = raw + bytes(33)  # the operand of a final PUSH32, and one STOP (opcode 0)

    @cached_property
    def jumps(self) -> frozenset[int]:
        """Valid jump destinations: each JUMPDEST outside PUSH data (Yellow Paper, 9.4.3)."""
        raw, end, offset = self.raw, len(self.raw), 0
        destinations = []
        while offset < end:
            opcode = raw[offset]
            if opcode == _JUMPDEST:
                destinations.append(offset)
            offset += _INSTRUCTION_BYTES[opcode]
        return frozenset(destinations)


@lru_cache(CODES_KEPT_MAX)
def stored_code(raw: bytes) -> Code:
    """Return an account's code, cached across interpreters: finding jump destinations can cost more than a call."""
    return Code(raw)


NO_CODE = Code(b"")
