"""Comparison of all benchmarks with an earlier commit, for `make speed FROM=COMMIT`."""
