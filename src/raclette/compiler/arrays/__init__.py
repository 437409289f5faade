"""Translator for loops over numpy arrays, used by the simulator and the experiments."""
