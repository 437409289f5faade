"""Minimal EVM assembler for text such as "2 3 ADD 0 SSTORE"."""

from raclette.ledgers.evm.forks import NEWEST
from raclette.ledgers.evm.schedule import opcodes_of

_NUMBERS = {opcode.name: opcode.number for opcode in opcodes_of(NEWEST) if opcode}
_PUSH0 = 0x5F


def assemble(text: str) -> bytes:
    """Assemble opcodes and numbers. A number is pushed; hex after `@` is inserted verbatim."""
    code = b""
    for word in text.split():
        if word in _NUMBERS:
            code += bytes([_NUMBERS[word]])
        elif word.startswith("@"):
            code += bytes.fromhex(word[1:])
        else:
            number = int(word, 0)
            size = max((number.bit_length() + 7) // 8, 1)
            code += bytes([_PUSH0 + size]) + number.to_bytes(size)
    return code
