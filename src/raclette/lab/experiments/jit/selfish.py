"""Selfish mining as a race of two branches: the strategy SM1, and any policy given as a table.

`alpha` is the attacker's fraction of the hash power, and `gamma` the fraction of honest miners on its branch in a tie.
Both are scaled by 2**64, for comparison with the random numbers `draw(key, counter)`. A *find* is a mined block,
whether or not it ends up in the chain. A race is *decided* when all miners are on one branch again.
"""

import numpy as np

from raclette.compiler.arrays.compiled import compiled
from raclette.lab.experiments.jit.draws import draw

_ONE = np.uint64(1)
# Actions of a policy, as in Sapirshtein, Sompolinsky and Zohar 2016, section 3.
# The attacker abandons its branch, publishes a longer branch, publishes an equally long one, or mines on.
ADOPT, OVERRIDE, MATCH, WAIT = 0, 1, 2, 3
# The values of `fork`, in order: the attacker's block came last, so it cannot match; an honest block came last, so it
# can; it has matched, and the honest miners are split.
IRRELEVANT, RELEVANT, ACTIVE = 0, 1, 2


@compiled
def sm1(key: np.uint64, alpha: np.uint64, gamma: np.uint64, blocks: int) -> tuple[int, int, int, int]:
    """Run SM1 (Eyal and Sirer 2014, algorithm 1) until the first decided race after `blocks` finds.

    Returns the attacker's and all blocks in the chain, then the attacker's and all finds.
    """
    counter = np.uint64(0)
    attacker_blocks = total = attacker_finds = finds = 0
    private = public = 0  # the lengths of the attacker's and the honest branch since they forked
    tied = False
    while finds < blocks or private or public:
        finds += 1
        counter += _ONE
        if draw(key, counter) < alpha:
            attacker_finds += 1
            private += 1
            if tied:  # its branch wins the tie
                attacker_blocks += private
                total += private
                private = public = 0
                tied = False
            continue
        if tied:
            counter += _ONE
            if draw(key, counter) < gamma:  # an honest block on the attacker's branch
                attacker_blocks += private
                total += private + 1
            else:
                total += public + 1
            private = public = 0
            tied = False
        elif private == 0:
            total += 1
        elif private - public == 1:  # the lead was one: publish and tie
            public += 1
            tied = True
        elif private - public == 2:  # the lead was two: publish everything and win
            attacker_blocks += private
            total += private
            private = public = 0
        else:  # a long lead: reveal block by block, which changes nothing that counts
            public += 1
    return attacker_blocks, total, attacker_finds, finds


@compiled
def play(key: np.uint64, alpha: np.uint64, gamma: np.uint64, policy: np.ndarray, blocks: int) -> tuple[int, int]:
    """Run `policy[fork, a, h]` until the first decided race after `blocks`; return the attacker's and all blocks."""
    counter = np.uint64(0)
    attacker_blocks = total = finds = 0
    a = h = 0  # the lengths of the attacker's and the honest branch
    fork = IRRELEVANT
    while True:
        action = policy[fork, a, h]
        if action == ADOPT:
            total += h
            a = h = 0
            fork = IRRELEVANT
        elif action == OVERRIDE:
            attacker_blocks += h + 1
            total += h + 1
            a -= h + 1
            h = 0
            fork = IRRELEVANT
        elif action == MATCH:
            fork = ACTIVE
        if finds >= blocks and a == 0 and h == 0:
            return attacker_blocks, total
        finds += 1
        counter += _ONE
        if draw(key, counter) < alpha:
            a += 1
            if fork != ACTIVE:
                fork = IRRELEVANT
            continue
        if fork == ACTIVE:
            counter += _ONE
            if draw(key, counter) < gamma:  # on the published part of the attacker's branch, which so wins
                attacker_blocks += h
                total += h
                a -= h
                h = 0
        h += 1
        fork = RELEVANT
