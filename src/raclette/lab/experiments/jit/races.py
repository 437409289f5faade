"""Races of two branches, block by block: every block is the attacker's with probability q, else honest.

`draw(key, counter)` is a uniform 64-bit number of the random stream `key`. A *threshold* is a probability times 2**64,
and `share` is the threshold of q. A *find* is a mined block, whether or not it ends up in the chain.
"""

import numpy as np

from raclette.compiler.arrays.compiled import compiled
from raclette.lab.experiments.jit.draws import draw

_ONE = np.uint64(1)


@compiled
def double_spends(key: np.uint64, share: np.uint64, confirmations: int, give_up: int, trials: int) -> int:
    """Count the trials in which the private branch wins; `share` is the threshold of the attacker's draws.

    It starts one block ahead. After `confirmations` public blocks it wins when longer, or loses `give_up` behind.
    """
    counter = np.uint64(0)
    won = 0
    for _ in range(trials):
        private, public = 1, 0
        while public < confirmations:
            counter += _ONE
            if draw(key, counter) < share:
                private += 1
            else:
                public += 1
        while private <= public and public - private < give_up:
            counter += _ONE
            if draw(key, counter) < share:
                private += 1
            else:
                public += 1
        if private > public:
            won += 1
    return won


@compiled
def catch_ups(
    key: np.uint64, share: np.uint64, table: np.ndarray, confirmations: int, give_up: int, trials: int
) -> int:
    """Count wins as `double_spends` does, but in Nakamoto's model: there is no head start, and a tie wins.

    The attacker's progress during the confirmations is Poisson; `table[k]` is the threshold for at most k blocks.
    """
    counter = np.uint64(0)
    won = 0
    for _ in range(trials):
        counter += _ONE
        value = draw(key, counter)
        attacker_blocks = 0
        while attacker_blocks < len(table) and value >= table[attacker_blocks]:
            attacker_blocks += 1
        behind = confirmations - attacker_blocks
        while 0 < behind < give_up:
            counter += _ONE
            if draw(key, counter) < share:
                behind -= 1
            else:
                behind += 1
        if behind <= 0:
            won += 1
    return won


@compiled
def displaced(key: np.uint64, share: np.uint64, blocks: int) -> tuple[int, int]:
    """Return the chain's length and the attacker's blocks in it, after `blocks` finds under the worst attack.

    The attacker answers each honest block with a withheld one, which always wins. Ends when none is withheld.
    """
    counter = np.uint64(0)
    withheld = length = attacker_blocks = 0
    finds = 0
    while finds < blocks or withheld:
        finds += 1
        counter += _ONE
        if draw(key, counter) < share:
            withheld += 1
        else:
            length += 1
            if withheld:
                withheld -= 1
                attacker_blocks += 1
    return length, attacker_blocks
