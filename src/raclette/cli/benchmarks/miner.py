"""Benchmark of the mining kernel on one core against a plain hashlib loop.

`raclette lab bench mine` calls `measure`. A *kernel* searches a range of nonces for a hash that meets a target; its
`lanes` are the hashes that it computes at once with vector instructions.
"""

import time
from typing import TypedDict

from raclette.live.miner.kernel import HashlibKernel, Kernel, make_kernel

# Stands for the 32-byte hash of a block header, to which the kernel appends each nonce.
_PREHASH = bytes(range(32))
# No digest is that small (one in 2**256), so every nonce is tried.
_UNREACHABLE_TARGET = 0
# Nonces per call of `search`.
_VECTOR_CHUNK = 1 << 18
_HASHLIB_CHUNK = 1 << 13


class MiningSpeed(TypedDict):
    """Hashes (sha256d of 40 bytes) per second of CPU time of one core."""

    hashes_per_s: int
    reference_hashes_per_s: int
    ratio: float
    lanes: int
    kernel: str


def measure(seconds: float = 2.0, kernel: Kernel | None = None) -> MiningSpeed:
    """Run the kernel, then the hashlib loop, for `seconds` each."""
    kernel = kernel or make_kernel()
    reference = HashlibKernel()
    kernel_rate = _rate(kernel, seconds, _HASHLIB_CHUNK if kernel.lanes == 1 else _VECTOR_CHUNK)
    reference_rate = _rate(reference, seconds, _HASHLIB_CHUNK)
    return {
        "hashes_per_s": round(kernel_rate),
        "reference_hashes_per_s": round(reference_rate),
        "ratio": round(kernel_rate / reference_rate, 2),
        "lanes": kernel.lanes,
        "kernel": kernel.name,
    }


def _rate(kernel: Kernel, seconds: float, chunk: int) -> float:
    """Return hashes per CPU second, so that other load on the machine does not count."""
    kernel.search(_PREHASH, _UNREACHABLE_TARGET, 0, chunk)  # warm-up
    began, hashes = time.thread_time(), 0
    while (elapsed := time.thread_time() - began) < seconds:
        kernel.search(_PREHASH, _UNREACHABLE_TARGET, hashes, chunk)
        hashes += chunk
    return hashes / elapsed
