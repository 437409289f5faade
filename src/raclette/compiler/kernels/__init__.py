"""Translator for kernels over fixed-width integers, whose language `primitives.kernel` defines."""
