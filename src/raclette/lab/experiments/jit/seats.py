"""Compiled sequence of block producers under the worst attack on chain quality."""

import numpy as np

from raclette.compiler.arrays.compiled import compiled
from raclette.lab.experiments.jit.draws import draw

_ONE = np.uint64(1)


@compiled
def owners(key: np.uint64, share: np.uint64, chain: np.ndarray) -> None:
    """Fill `chain` (8-bit integers) with 1 for attacker's and 0 for honest blocks, attacking as `races.displaced`."""
    counter = np.uint64(0)
    kept = length = 0
    while length < len(chain):
        counter += _ONE
        if draw(key, counter) < share:
            kept += 1
            continue
        chain[length] = 1 if kept else 0
        length += 1
        if kept:
            kept -= 1
