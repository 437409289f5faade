"""EVM memory of a call frame in the compiled interpreter: expansion, its gas, and zero-padded reads.

Frames share one region: a callee's memory begins where its caller's ends. A *word* has 32 bytes. These functions are
compiled to machine code (`raclette.primitives.kernel`): integers wrap around, and `memory`, `source` and `to` are raw
pointers.
"""

from __future__ import annotations

from raclette.ledgers.evm.native.layout import NO_GAS, Machine
from raclette.ledgers.evm.schedule import GAS_MEMORY_WORD
from raclette.primitives.kernel import copy, fill, inline, load256, scratch, swap_bytes, u64, u256

# Limit of a frame's memory in bytes. No transaction can pay for more: 2**32 bytes cost 3.5e13 gas.
REACH_MAX = 2**32
UNAFFORDABLE_END = 2**63  # an end offset beyond REACH_MAX, which `expand_memory` always refuses


@inline
def range_end(offset: u256, count: u256) -> u64:
    """Return the end of a memory range: 0 if it is empty, UNAFFORDABLE_END if it is too large to pay for."""
    if count == 0:
        return 0
    if (offset | count) >> 32 != 0:
        return UNAFFORDABLE_END
    return u64(offset) + u64(count)


@inline
def _total_memory_gas(words: u64) -> u64:
    """Return the total gas for `words` of memory (Yellow Paper, appendix H, C_mem)."""
    return GAS_MEMORY_WORD * words + words * words // 512


def expand_memory(machine: Machine, memory: u64, size: u64, end: u64, gas: u64) -> tuple[u64, u64]:
    """Grow the `size` bytes at `memory` to cover `end` bytes; return (new size, gas left).

    The gas left is the sentinel NO_GAS if the gas does not suffice or the shared region is full.
    """
    if end <= size:
        return size, gas
    new_size = (end + 31) & (0 - u64(32))  # rounded up to whole words
    if end > REACH_MAX or memory + new_size > machine.memory_end:
        return size, NO_GAS
    cost = _total_memory_gas(new_size >> 5) - _total_memory_gas(size >> 5)
    if gas < cost:
        return size, NO_GAS
    fill(memory + size, 0, new_size - size)  # zero the new bytes, which an earlier frame may have used
    return new_size, gas - cost


@inline
def words_of(count: u64) -> u64:
    """Return the number of words that hold `count` bytes."""
    return (count + 31) >> 5


def copy_padded(to: u64, source: u64, length: u64, offset: u256, count: u64) -> None:
    """Copy `count` bytes from `offset` in the `length` bytes at `source`, padding with zeros."""
    start = length if offset >= u256(length) else u64(offset)
    available = length - start if length - start < count else count
    copy(to, source + start, available)
    fill(to + available, 0, count - available)


@inline
def word_at(source: u64, length: u64, offset: u256) -> u256:
    """Return the zero-padded word at `offset` in the `length` bytes at `source`."""
    # `load256` reads little-endian, and the EVM's data is big-endian, hence `swap_bytes`.
    if length >= 32 and offset <= u256(length - 32):
        return u256(swap_bytes(load256(source + u64(offset))))
    padded = scratch(32)  # a buffer of 32 bytes on the stack
    copy_padded(padded, source, length, offset, 32)
    return u256(swap_bytes(load256(padded)))
