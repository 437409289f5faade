"""Checks of the repository's JavaScript with Biome and tsc, for `make lint`, `make types` and `make format`."""
