"""Experiments that reproduce Pass and Shi's results on hybrid consensus and FruitChains."""
