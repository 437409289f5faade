"""Compiled EVM interpreter: kernels (`raclette.primitives.kernel`) that LLVM compiles on the user's computer.

`layout` defines the memory records, `loop` runs one frame, `calls` enters and leaves frames, and `message` wraps them
in a transaction. When the kernels need something from Python (an account, a slot, a precompile, more memory), they
return a request and are re-entered with the answer; the interrupted step has no effect until then. `machine` is the
Python side, the *host*.
"""
