"""Arithmetic, comparison and bit opcodes: modulo 2**256, signed as two's complement (Yellow Paper, H.2).

Each function implements the EVM opcode of its name on a stack of 256-bit words, whose top is the first operand.
`Frame.run` has already checked the stack's size and charged the fixed gas.
"""

from raclette.ledgers.evm.plain.frame import Frame, Operation

WORD_MAX = 2**256 - 1


def signed(word: int) -> int:
    """Interpret a word as a two's complement integer."""
    return word - 2**256 if word >> 255 else word


def add(_: Frame, stack: list[int]) -> None:
    stack.append((stack.pop() + stack.pop()) & WORD_MAX)


def mul(_: Frame, stack: list[int]) -> None:
    stack.append((stack.pop() * stack.pop()) & WORD_MAX)


def sub(_: Frame, stack: list[int]) -> None:
    stack.append((stack.pop() - stack.pop()) & WORD_MAX)


def div(_: Frame, stack: list[int]) -> None:
    number, divisor = stack.pop(), stack.pop()
    stack.append(number // divisor if divisor else 0)


def sdiv(_: Frame, stack: list[int]) -> None:
    """Divide, rounding towards zero (Python rounds down)."""
    number, divisor = signed(stack.pop()), signed(stack.pop())
    result = abs(number) // abs(divisor) if divisor else 0
    stack.append((-result if (number < 0) != (divisor < 0) else result) & WORD_MAX)


def mod(_: Frame, stack: list[int]) -> None:
    number, divisor = stack.pop(), stack.pop()
    stack.append(number % divisor if divisor else 0)


def smod(_: Frame, stack: list[int]) -> None:
    """Take the remainder with the dividend's sign (Python uses the divisor's)."""
    number, divisor = signed(stack.pop()), signed(stack.pop())
    result = abs(number) % abs(divisor) if divisor else 0
    stack.append((-result if number < 0 else result) & WORD_MAX)


def addmod(_: Frame, stack: list[int]) -> None:
    total, divisor = stack.pop() + stack.pop(), stack.pop()
    stack.append(total % divisor if divisor else 0)


def mulmod(_: Frame, stack: list[int]) -> None:
    product, divisor = stack.pop() * stack.pop(), stack.pop()
    stack.append(product % divisor if divisor else 0)


def exp(frame: Frame, stack: list[int]) -> None:
    """Exponentiate, charging for each byte of the exponent."""
    base, exponent = stack.pop(), stack.pop()
    frame.charge(frame.context.prices.exp_byte * ((exponent.bit_length() + 7) >> 3))
    stack.append(pow(base, exponent, 2**256))


def signextend(_: Frame, stack: list[int]) -> None:
    """Extend the sign of the word's lowest `last` + 1 bytes."""
    last, word = stack.pop(), stack.pop()
    if last < 31:
        sign = 1 << (8 * last + 7)
        # Keep the bits up to the sign bit. Flipping that bit and subtracting it gives their signed value.
        word = (((word & (2 * sign - 1)) ^ sign) - sign) & WORD_MAX
    stack.append(word)


def lt(_: Frame, stack: list[int]) -> None:
    stack.append(int(stack.pop() < stack.pop()))


def gt(_: Frame, stack: list[int]) -> None:
    stack.append(int(stack.pop() > stack.pop()))


def slt(_: Frame, stack: list[int]) -> None:
    stack.append(int(signed(stack.pop()) < signed(stack.pop())))


def sgt(_: Frame, stack: list[int]) -> None:
    stack.append(int(signed(stack.pop()) > signed(stack.pop())))


def eq(_: Frame, stack: list[int]) -> None:
    stack.append(int(stack.pop() == stack.pop()))


def iszero(_: Frame, stack: list[int]) -> None:
    stack.append(int(stack.pop() == 0))


def and_(_: Frame, stack: list[int]) -> None:
    stack.append(stack.pop() & stack.pop())


def or_(_: Frame, stack: list[int]) -> None:
    stack.append(stack.pop() | stack.pop())


def xor(_: Frame, stack: list[int]) -> None:
    stack.append(stack.pop() ^ stack.pop())


def not_(_: Frame, stack: list[int]) -> None:
    stack.append(WORD_MAX ^ stack.pop())


def byte(_: Frame, stack: list[int]) -> None:
    """Extract a byte; index 0 is the most significant."""
    index, word = stack.pop(), stack.pop()
    stack.append((word >> 8 * (31 - index)) & 0xFF if index < 32 else 0)


def shl(_: Frame, stack: list[int]) -> None:
    shift, word = stack.pop(), stack.pop()
    stack.append((word << shift) & WORD_MAX if shift < 256 else 0)


def shr(_: Frame, stack: list[int]) -> None:
    shift, word = stack.pop(), stack.pop()
    stack.append(word >> shift if shift < 256 else 0)


def sar(_: Frame, stack: list[int]) -> None:
    """Shift right, filling with the sign bit."""
    shift, word = stack.pop(), stack.pop()
    stack.append((signed(word) >> min(shift, 255)) & WORD_MAX)


def clz(_: Frame, stack: list[int]) -> None:
    """Count the leading zero bits."""
    stack.append(256 - stack.pop().bit_length())


OPERATIONS: dict[str, Operation] = {
    "ADD": add,
    "MUL": mul,
    "SUB": sub,
    "DIV": div,
    "SDIV": sdiv,
    "MOD": mod,
    "SMOD": smod,
    "ADDMOD": addmod,
    "MULMOD": mulmod,
    "EXP": exp,
    "SIGNEXTEND": signextend,
    "LT": lt,
    "GT": gt,
    "SLT": slt,
    "SGT": sgt,
    "EQ": eq,
    "ISZERO": iszero,
    "AND": and_,
    "OR": or_,
    "XOR": xor,
    "NOT": not_,
    "BYTE": byte,
    "SHL": shl,
    "SHR": shr,
    "SAR": sar,
    "CLZ": clz,
}
