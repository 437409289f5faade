"""Contract code with padding and jump destination analysis, for the plain interpreter."""

from functools import cached_property, lru_cache

# Contracts whose jump destinations stay known between machines; at worst about 3 MB each.
CODES_KEPT_MAX = 32
_JUMPDEST = 0x5B
_PUSH1, _PUSH32 = 0x60, 0x7F
# How far it is from an opcode to the next: data of a PUSH is no code.
_STEPS = [opcode - _PUSH1 + 2 if _PUSH1 <= opcode <= _PUSH32 else 1 for opcode in range(256)]


class Code:
    """An account's `raw` code. `padded` adds zeros, so that running off the end, even within a PUSH, meets STOP."""

    def __init__(self, raw: bytes) -> None:
        self.raw = raw
        self.padded = raw + bytes(33)

    @cached_property
    def jumps(self) -> frozenset[int]:
        """Valid jump destinations: each JUMPDEST outside PUSH data (Yellow Paper, 9.4.3)."""
        raw, end, at = self.raw, len(self.raw), 0
        found = []
        while at < end:
            opcode = raw[at]
            if opcode == _JUMPDEST:
                found.append(at)
            at += _STEPS[opcode]
        return frozenset(found)


@lru_cache(CODES_KEPT_MAX)
def stored_code(raw: bytes) -> Code:
    """Return an account's code, shared between machines: finding its jump destinations can cost more than a call."""
    return Code(raw)


NO_CODE = Code(b"")
