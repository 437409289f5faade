"""Benchmark of the pages under a crowd of visitors."""
