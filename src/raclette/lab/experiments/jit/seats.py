"""Compiled sequence of block producers under the worst attack on chain quality."""

import numpy as np

from raclette.compiler.arrays.compiled import compiled
from raclette.lab.experiments.jit.draws import draw

_ONE = np.uint64(1)


@compiled
def owners(key: np.uint64, share: np.uint64, chain: np.ndarray) -> None:
    """Fill `chain` (8-bit integers) with 1 for the attacker's blocks and 0 for honest ones.

    The attacker withholds its blocks, and displaces each honest block with one while it has any. `share` is its
    fraction of the hash power times 2**64, and `key` selects the stream of 64-bit random numbers.
    """
    counter = np.uint64(0)
    withheld = length = 0
    while length < len(chain):
        counter += _ONE
        if draw(key, counter) < share:
            withheld += 1
            continue
        chain[length] = 1 if withheld else 0
        length += 1
        if withheld:
            withheld -= 1
