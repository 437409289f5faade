"""Batch recovery of transaction senders in compiled code, four signatures at a time (`primitives.secp256k1`).

It takes two fifths of libsecp256k1's time. Batch verification by one random sum would be faster, but needs the signers,
which transactions do not carry.
"""

import ctypes
from array import array
from collections.abc import Sequence
from itertools import accumulate

import llvmlite.binding as llvm

from raclette.chain import signature_kernel
from raclette.chain.sender_recovery import set_sender_recovery
from raclette.compiler.kernels.translate import identity, translate
from raclette.compiler.machine_code import MachineCode, is_kept
from raclette.primitives.errors import CodeUnavailable
from raclette.primitives.kernel import keccak
from raclette.primitives.secp256k1 import digits, field, generator, order, points, recovery

_KERNELS = (keccak, order, field, points, generator, recovery, signature_kernel)
_NAME = "senders"
_ALIGNED = 64


class WorkBuffer:
    """A zeroed work buffer whose `address` is aligned to a cache line."""

    def __init__(self, size: int) -> None:
        self._memory = ctypes.create_string_buffer(size + _ALIGNED)
        self.address = -(-ctypes.addressof(self._memory) // _ALIGNED) * _ALIGNED


class Recoverer:
    """The compiled function and its table. Thread-safe."""

    def __init__(self) -> None:
        """Compile the kernel (1 to 2 s) or load it from the cache (10 ms). Raises CodeUnavailable."""
        code = MachineCode(_NAME, _identity(), lambda: translate(_KERNELS))
        pointer, integer = ctypes.c_void_p, ctypes.c_uint64
        arguments = (ctypes.c_char_p, pointer, integer, pointer, pointer, pointer)
        self._recover = code.function("recover_senders", integer, *arguments)
        self._own_table, room = WorkBuffer(generator.TABLE_BYTES), WorkBuffer(generator.ROOM_BYTES)
        fill = code.function("fill_own_table", None, pointer, ctypes.c_char_p, pointer)
        fill(self._own_table.address, generator.steps(), room.address)
        # Idle work buffers, one per concurrent caller.
        self._rooms: list[WorkBuffer] = []

    def __call__(self, raws: Sequence[bytes]) -> dict[bytes, bytes]:
        """Return the sender's address by signature claim: a `sender_recovery.Finder`."""
        try:
            room = self._rooms.pop()
        except IndexError:
            room = WorkBuffer(recovery.ROOM_BYTES)
        ends = array("I", accumulate(map(len, raws)))
        entries = ctypes.create_string_buffer(recovery.ENTRY_BYTES * len(raws))
        where = (ends.buffer_info()[0], len(raws), entries, room.address, self._own_table.address)
        with_claim = self._recover(b"".join(raws), *where)
        self._rooms.append(room)
        if not with_claim:
            return {}
        found, size, claim = entries.raw, recovery.ENTRY_BYTES, recovery.CLAIM_BYTES
        return {found[at : at + claim]: found[at + claim : at + size] for at in range(0, len(found), size)}


def is_worthwhile() -> bool:
    """Return whether the CPU has AVX2. With narrower vectors libsecp256k1 is as fast."""
    return bool(llvm.get_host_cpu_features().get("avx2"))


def is_compiled() -> bool:
    """Return whether the machine code is in the cache."""
    try:
        return is_kept(_NAME, _identity())
    except CodeUnavailable:
        return False


def enable_batch_recovery() -> bool:
    """Enable batch sender recovery in this process. Return False if it is unavailable or not faster."""
    if not is_worthwhile():
        return False
    try:
        set_sender_recovery(Recoverer())
    except CodeUnavailable:
        return False
    return True


def _identity() -> str:
    return identity(_KERNELS, digits)
