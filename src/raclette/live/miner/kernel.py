"""Kernels for the nonce search: SIMD vectors, the processor's SHA-256 instructions, or a hashlib loop.

A *kernel* searches a range of nonces for a proof of work; the threads of `driver.py` call it. The *prehash* is the hash
of a block header without its proof of work, and sha256d is SHA-256 applied twice. A kernel tries a *group* of
consecutive nonces at once, one in each of its *lanes*.

LLVM compiles the first two for this processor in about a second. The code (30 KB) is cached; an extension module would
need a compiler or wheels for every platform. Measured on one core: 32 million double hashes a second with AVX-512, 1.4
with hashlib. Vectors and SHA instructions in one loop run out of registers and are half as fast.
"""

import ctypes
import struct
import time
from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache
from hashlib import sha256
from pathlib import Path
from typing import Protocol

from raclette.compiler.machine_code import MachineCode, load_llvm
from raclette.primitives.errors import CodeUnavailable as KernelUnavailable

PREHASH_BYTES = 32
# A call of compiled code varies only the low half of the 64-bit nonce. A *span* is a number of possible values.
LOW_BITS = 32
LOW_SPAN = 1 << LOW_BITS
NONCE_SPAN = 1 << 64
# Lanes of the kernel that uses SHA-256 instructions. More would compete for registers.
SHA_INSTRUCTION_LANES = 2
# Nonces in one benchmark run of `fastest`: a millisecond or two.
BENCHMARK_NONCES = 1 << 14


class Kernel(Protocol):
    """A way to search nonces."""

    name: str
    lanes: int

    def search(self, prehash: bytes, target: int, start_nonce: int, count: int) -> int | None:
        """Return the lowest of `count` nonces from `start_nonce` with sha256d(prehash || nonce) <= target, or None.

        `prehash` is 32 bytes, the nonce 64 bits big-endian; the range ends at 2**64. Thread-safe.
        """


def is_hit(prehash: bytes, nonce: int, target: int) -> bool:
    """Check a nonce with hashlib, on all 256 bits."""
    inner = sha256(prehash + nonce.to_bytes(8, "big")).digest()
    return int.from_bytes(sha256(inner).digest(), "big") <= target


class HashlibKernel:
    """The reference: one nonce at a time."""

    name = "hashlib"
    lanes = 1

    def search(self, prehash: bytes, target: int, start_nonce: int, count: int) -> int | None:
        """Return the lowest matching nonce of the range, or None."""
        limit = target.to_bytes(32, "big") if target < 1 << 256 else b"\xff" * 32
        for nonce in range(start_nonce, min(start_nonce + count, NONCE_SPAN)):
            if sha256(sha256(prehash + nonce.to_bytes(8, "big")).digest()).digest() <= limit:
                return nonce
        return None


@lru_cache(maxsize=4)
def _ir_text(build_ir: Callable[[int], object], lanes: int) -> str:
    """Return a kernel's IR. It is cached, since building it takes much longer than loading the machine code."""
    return str(build_ir(lanes))


class VectorKernel:
    """A compiled search, by vectors or by SHA instructions. The compiled code runs without the interpreter lock."""

    def __init__(
        self, lanes: int, cache: Path | None, write: Callable[[int], object] | None = None, name: str = ""
    ) -> None:
        """Compile the kernel, or load it from the folder `cache`. Raises KernelUnavailable.

        `write(lanes)` builds the LLVM IR module; the default is `sha256_ir.search_module`.
        """
        load_llvm()  # raises KernelUnavailable before the import below can fail
        from raclette.live.miner.sha256_ir import FUNCTION, search_module

        self.lanes = lanes
        self.name = name or f"llvm-{lanes}x32"
        source = _ir_text(write or search_module, lanes)
        # The C arguments: the message words, the first nonce's low half, the number of groups, the target's top word.
        arguments = (ctypes.c_void_p, ctypes.c_uint32, ctypes.c_uint64, ctypes.c_uint32)
        # `MachineCode` gets the IR twice: as the key of its cache, and as a function that it calls to compile.
        self._function = MachineCode("miner", source, lambda: source, cache).function(
            FUNCTION, ctypes.c_int64, *arguments
        )

    def search(self, prehash: bytes, target: int, start_nonce: int, count: int) -> int | None:
        """Return the lowest matching nonce of the range, or None."""
        nonce, stop = start_nonce, min(start_nonce + count, NONCE_SPAN)
        prehash_words = struct.unpack(">8I", prehash)
        target_top_word = min(target >> 224, LOW_SPAN - 1)
        while nonce < stop:
            end = min(stop, (nonce | (LOW_SPAN - 1)) + 1)  # the high half is fixed within a call
            words = (ctypes.c_uint32 * 9)(*prehash_words, nonce >> LOW_BITS)  # the prehash and the nonce's high half
            groups = -(-(end - nonce) // self.lanes)  # rounded up
            # The compiled code compares only the top 32 bits of each hash. It returns the first group with a candidate,
            # or -1, so that group's nonces are checked in full below.
            group = self._function(words, nonce & (LOW_SPAN - 1), groups, target_top_word)
            if group < 0:
                nonce = end
                continue
            first = nonce + group * self.lanes
            nonce = min(first + self.lanes, end)
            for candidate in range(first, nonce):
                if is_hit(prehash, candidate, target):
                    return candidate
        return None


def native_lanes() -> int:
    """Return the number of 32-bit lanes in this processor's widest vectors. Raises KernelUnavailable."""
    features = load_llvm().get_host_cpu_features()
    if features.get("avx512f"):
        return 16
    return 8 if features.get("avx2") else 4


def make_sha_kernel(cache: Path | None) -> VectorKernel:
    """Return the kernel for SHA-256 instructions (most of AMD's, Intel's since 2019). Raises KernelUnavailable."""
    if not load_llvm().get_host_cpu_features().get("sha"):
        raise KernelUnavailable("this processor has no instructions for SHA-256")
    from raclette.live.miner import sha_instructions_ir

    return VectorKernel(SHA_INSTRUCTION_LANES, cache, sha_instructions_ir.search_module, "llvm-sha")


def candidate_kinds(features: Mapping[str, bool]) -> Sequence[str]:
    """Return the candidate kernels for these processor features. SHA instructions beat all vectors but AVX-512."""
    if not features.get("sha"):
        return ("vectors",)
    return ("instructions", "vectors") if features.get("avx512f") else ("instructions",)


def fastest(kernels: Sequence[Kernel], clock: Callable[[], float] = time.thread_time) -> Kernel:
    """Return the fastest kernel by a short trial; the best of three runs counts, since the machine may be busy."""

    def seconds(kernel: Kernel) -> float:
        began = clock()
        kernel.search(bytes(PREHASH_BYTES), target=0, start_nonce=0, count=BENCHMARK_NONCES)  # never finds one
        return clock() - began

    return kernels[0] if len(kernels) == 1 else min(kernels, key=lambda kernel: min(seconds(kernel) for _ in range(3)))


def make_kernel(lanes: int | None = None, cache: Path | None = None, *, compiled: bool = True) -> Kernel:
    """Return the fastest kernel that works here.

    `lanes` (4, 8 or 16) forces vectors of that width; `cache` is a directory (default: the user's); `compiled=False`
    forces hashlib.
    """
    if not compiled:
        return HashlibKernel()
    try:
        if lanes is not None:
            return VectorKernel(lanes, cache)
        return fastest(
            [
                make_sha_kernel(cache) if kind == "instructions" else VectorKernel(native_lanes(), cache)
                for kind in candidate_kinds(load_llvm().get_host_cpu_features())
            ]
        )
    except KernelUnavailable:
        return HashlibKernel()
