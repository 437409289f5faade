"""Hashes, keys, signatures, codecs, units, seeded randomness and errors. Pure; imports no other package."""
