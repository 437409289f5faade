"""The kernel language: a subset of Python that LLVM compiles to machine code.

A kernel module is an ordinary typed module whose functions never run as Python. It starts with

    from __future__ import annotations
    from raclette.primitives.kernel import Record, exported, load64, u64, u256

and may use functions with typed parameters, `if`, `while`, `for … in range(…)`, `match`, fixed-width integers, records
at an address, lists of variables (`lanes = [0] * 25`, constant indexes), and tables (module-level tuples of integers).
`compiler.kernels.translate` turns it into LLVM IR.

No operation has undefined behaviour: integers are unsigned and wrap around; a shift by the width or more
(`shift_signed`: all sign bits), a division by zero and a table index out of range give 0. Only addresses are unchecked:
the kernel must validate them. Widths never convert implicitly: `u256(x)` extends or truncates. Division is limited to
64 bits.

This module declares the language's types, decorators and intrinsics. The intrinsics, such as `load64`, are stubs for
the type checker: the compiler replaces their calls, and a call from Python raises NotImplementedError.
"""

from collections.abc import Callable, Iterator
from typing import ClassVar, NamedTuple

u8 = int
u32 = int
u64 = int
u128 = int
u256 = int
u512 = int

# Width in bits by the name that annotations use.
WIDTHS = {"bool": 1, "u8": 8, "u32": 32, "u64": 64, "u128": 128, "u256": 256, "u512": 512}


class Field(NamedTuple):
    """A record field: byte offset, width in bits, and the name of the record that it points to, if any."""

    offset: int
    bits: int
    target: str | None


class Record:
    """A struct at an address, as in `Frame(address).gas`. Fields lie in order, and each takes at least 8 bytes.

    A field whose type is another record is a pointer. `size` is in bytes.
    """

    size: ClassVar[int] = 0
    fields: ClassVar[dict[str, Field]] = {}

    def __init__(self, address: int) -> None:
        raise NotImplementedError("a record exists in compiled code only")

    def __init_subclass__(cls) -> None:
        """Lay out the annotated fields after the inherited ones. A type that is not in WIDTHS is a 64-bit pointer."""
        cls.fields, offset = dict(cls.fields), cls.size
        for name, type_name in cls.__annotations__.items():
            bits = WIDTHS.get(type_name, 64)
            cls.fields[name] = Field(offset, bits, None if type_name in WIDTHS else type_name)
            offset += max(bits // 8, 8)
        cls.size = offset

    def __int__(self) -> int:
        """Return the record's address."""
        return _compiled_only()


def exported[F: Callable[..., object]](function: F) -> F:
    """Mark a function as callable from Python."""
    function.__dict__["exported"] = True
    return function


def inline[F: Callable[..., object]](function: F) -> F:
    """Mark a function as always inlined."""
    function.__dict__["inline"] = True
    return function


def apart[F: Callable[..., object]](function: F) -> F:
    """Mark a function as never inlined, so that loops around it stay small."""
    function.__dict__["apart"] = True
    return function


def _compiled_only(*_: object) -> int:
    raise NotImplementedError("a kernel function was called from Python; expected a call from compiled code")


def load8(address: int) -> u64:
    """Load one byte."""
    return _compiled_only(address)


def load32(address: int) -> u64:
    """Load four bytes, little-endian. No load or store needs an aligned address."""
    return _compiled_only(address)


def load64(address: int) -> u64:
    """Load eight bytes, little-endian."""
    return _compiled_only(address)


def load256(address: int) -> u256:
    """Load 32 bytes, little-endian."""
    return _compiled_only(address)


def store8(address: int, value: u64) -> None:
    """Store the lowest byte."""
    _compiled_only(address, value)


def store32(address: int, value: u64) -> None:
    """Store the lowest four bytes, little-endian."""
    _compiled_only(address, value)


def store64(address: int, value: u64) -> None:
    """Store eight bytes, little-endian."""
    _compiled_only(address, value)


def store256(address: int, value: u256) -> None:
    """Store 32 bytes, little-endian."""
    _compiled_only(address, value)


def copy(to: int, source: int, count: int) -> None:
    """Copy `count` bytes; the ranges may overlap."""
    _compiled_only(to, source, count)


def fill(to: int, value: int, count: int) -> None:
    """Set `count` bytes to `value`."""
    _compiled_only(to, value, count)


def swap_bytes(value: int) -> int:
    """Reverse the byte order."""
    return _compiled_only(value)


def leading_zeros(value: int) -> int:
    """Count the leading zero bits; the full width for 0."""
    return _compiled_only(value)


def rotate_left(value: int, count: int) -> int:
    """Rotate left by less than the width."""
    return _compiled_only(value, count)


def less_signed(left: int, right: int) -> bool:
    """Return `left < right` in two's complement."""
    return bool(_compiled_only(left, right))


def shift_signed(value: int, count: int) -> int:
    """Shift right, filling with the sign bit."""
    return _compiled_only(value, count)


def address_of(field: int | Record) -> u64:
    """Return the address of a record's field: `address_of(account.balance)`."""
    return _compiled_only(field)


def scratch(count: int) -> u64:
    """Allocate `count` (a constant) bytes on the stack, aligned to 32, and return their address."""
    return _compiled_only(count)


def table_address(table: tuple[int, ...]) -> u64:
    """Return the address of a module-level table, which has eight bytes per entry."""
    return _compiled_only(table)


def unrolled(count: int) -> Iterator[int]:
    """Unroll a loop: `for i in unrolled(5)` repeats the body five times with `i` as a constant."""
    return iter(range(count))
