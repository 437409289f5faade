"""Kernels for batch public-key recovery on secp256k1. `keys` handles single signatures."""

# Most signatures per call, so that their tables fit the CPU cache.
SIGNATURES_MAX = 64
