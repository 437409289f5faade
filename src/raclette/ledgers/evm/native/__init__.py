"""Compiled interpreter of the Ethereum Virtual Machine (EVM).

It consists of *kernels*: functions in a subset of Python (`raclette.primitives.kernel`) that LLVM compiles on the
user's computer. `layout` defines their memory records, `loop` runs one call frame, `calls` enters and leaves frames,
and `message` wraps them in a transaction. `machine` is the Python side, the *host*. When the kernels need something
from it (an account, a storage slot, a precompile, more memory), they return a request and are re-entered with the
answer.
"""
