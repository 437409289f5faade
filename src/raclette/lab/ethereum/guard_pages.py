"""Test aid: guard pages around the native EVM's memory, so that an out-of-bounds access kills the process.

Regions start at their minimum size, so that they are reallocated often.

The *native* EVM is compiled to machine code. It works in growable buffers (*regions*), which `Region.allot` allocates.
"""

import ctypes
import mmap
from collections.abc import Callable
from functools import partial

from raclette.ledgers.evm.native import memory_pool
from raclette.ledgers.evm.native.layout import STEP_BYTES
from raclette.ledgers.evm.native.regions import Region

SIDES = ("before", "after")
_PAGE_BYTES = mmap.PAGESIZE
_NO_ACCESS = 0
# Records begin at addresses divisible by 8.
_ALIGNMENT = 8
_allocate_unguarded = Region.allot


def fence(side: str) -> None:
    """Put a guard page directly "before" or "after" each new region, in this process. Each worker must call it."""
    # Drop the pooled memory, which has no guards. Then shrink the regions' initial sizes and their reserve;
    # `STEP_BYTES` is the free space that one instruction requires.
    memory_pool.idle.clear()
    memory_pool.BUFFER_BYTES = memory_pool.CHUNK_BYTES = memory_pool.INDEX_BYTES = 2 * STEP_BYTES
    memory_pool.SPARE_BYTES = STEP_BYTES
    protect = ctypes.CDLL(None, use_errno=True).mprotect
    Region.allot = staticmethod(partial(_allocate_guarded, side, protect))  # type: ignore[method-assign]


def _allocate_guarded(side: str, protect: Callable[..., int], size: int) -> memoryview:
    """Allocate `size` bytes between two inaccessible pages, as close to the one on `side` as alignment allows."""
    rounded_size = -(-size // _PAGE_BYTES) * _PAGE_BYTES
    mapping = _allocate_unguarded(rounded_size + 2 * _PAGE_BYTES)
    address = ctypes.addressof(ctypes.c_char.from_buffer(mapping))
    for page in (address, address + _PAGE_BYTES + rounded_size):
        if protect(ctypes.c_void_p(page), ctypes.c_size_t(_PAGE_BYTES), _NO_ACCESS):
            raise OSError(ctypes.get_errno(), "mprotect")
    start = _PAGE_BYTES + (rounded_size - size) // _ALIGNMENT * _ALIGNMENT * (side == "after")
    return memoryview(mapping)[start : start + size]
