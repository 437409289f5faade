"""Proof-of-work nonce search for live nodes: vector code compiled by LLVM, with hashlib as the fallback.

`Miner` drives it for a node; `make_kernel().search(...)` is the search itself.
"""

from raclette.live.miner.driver import Miner
from raclette.live.miner.kernel import HashlibKernel, Kernel, VectorKernel, make_kernel

__all__ = ["HashlibKernel", "Kernel", "Miner", "VectorKernel", "make_kernel"]
