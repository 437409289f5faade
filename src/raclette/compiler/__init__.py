"""Translators from two subsets of Python to LLVM IR, and the cache of the machine code compiled from it."""
