"""The senders of many transactions by machine code, which works on four signatures at a time: in two fifths of the time
that the library takes for one after another. See `primitives.secp256k1`.
"""

import ctypes
from array import array
from collections.abc import Sequence
from itertools import accumulate

import llvmlite.binding as llvm

from raclette.chain import claims
from raclette.chain.sender_recovery import foresee_by
from raclette.compiler.kernels.translate import identity, translate
from raclette.compiler.machine_code import MachineCode, is_kept
from raclette.primitives.errors import CodeUnavailable
from raclette.primitives.kernel import keccak
from raclette.primitives.secp256k1 import digits, field, generator, order, points, recovery

_KERNELS = (keccak, order, field, points, generator, recovery, claims)
_NAME = "senders"
_ALIGNED = 64


class Room:
    """Zeros to work on, at an `address` where a line of the processor's own memory begins."""

    def __init__(self, size: int) -> None:
        self._memory = ctypes.create_string_buffer(size + _ALIGNED)
        self.address = -(-ctypes.addressof(self._memory) // _ALIGNED) * _ALIGNED


class Recoverer:
    """The compiled function and its table. Thread-safe."""

    def __init__(self) -> None:
        """Compiles it in a second or two, or loads it in a hundredth of one. Raises CodeUnavailable."""
        code = MachineCode(_NAME, _identity(), lambda: translate(_KERNELS))
        pointer, integer = ctypes.c_void_p, ctypes.c_uint64
        arguments = (ctypes.c_char_p, pointer, integer, pointer, pointer, pointer)
        self._recover = code.function("recover_senders", integer, *arguments)
        self._own_table, room = Room(generator.TABLE_BYTES), Room(generator.ROOM_BYTES)
        fill = code.function("fill_own_table", None, pointer, ctypes.c_char_p, pointer)
        fill(self._own_table.address, generator.steps(), room.address)
        # Those in which nobody works: as many as threads have called at once.
        self._rooms: list[Room] = []

    def __call__(self, raws: Sequence[bytes]) -> dict[bytes, bytes]:
        """See `foresight.Finder`."""
        try:
            room = self._rooms.pop()
        except IndexError:
            room = Room(recovery.ROOM_BYTES)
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
    """Has this processor vectors of four words? With narrower ones, the library is as quick."""
    return bool(llvm.get_host_cpu_features().get("avx2"))


def is_compiled() -> bool:
    """Has this computer made the code already?"""
    try:
        return is_kept(_NAME, _identity())
    except CodeUnavailable:
        return False


def foresee_quickly() -> bool:
    """The senders of transactions are foreseen from now on, in this process. False where that cannot be had, or would
    gain nothing."""
    if not is_worthwhile():
        return False
    try:
        foresee_by(Recoverer())
    except CodeUnavailable:
        return False
    return True


def _identity() -> str:
    return identity(_KERNELS, digits)
