"""Compiled model of FruitChains, with one attacker among honest miners that receive everything at once.

A *fruit* is an easy proof of work that blocks include. It *hangs from* (points to) a recent block, and expires when
that block is more than a window behind. Every *find* (solved puzzle) is a fruit, and some are blocks as well. Time
counts finds. *SM1* is Eyal and Sirer's selfish mining. A *threshold* is a probability times 2**64.

At most two branches stand above the last common block: the honest, public one and the attacker's private one. A block's
fruits are chosen only when its branch has won, among those published before the block was found. This equals choosing
at once, since the fruits of a losing block can be included again.

The rows of the arrays: `honest` fruits are (time found, height of the block it hangs from, that block's branch) and the
attacker's `own` fruits are (time published, height of the block it hangs from), both queued in order of expiry.
`branches` has (time of the private block, time of the public block) by height above the fork. `chain` has (1 if the
attacker's, honest fruits, attacker's fruits) by height.
"""

from typing import NamedTuple

import numpy as np

from raclette.compiler.arrays.compiled import compiled
from raclette.lab.experiments.jit.draws import draw

_ONE = np.uint64(1)
# Where a fruit hangs: below the fork, on the public or the private branch above it, or on a branch that has lost.
COMMON, PUBLIC, PRIVATE, DEAD = 0, 1, 2, 3
# Indices into `World.tally`. HEIGHT: of the common chain. *_END and *_NEXT: the end of a queue, and its first waiting
# fruit. EXPIRED and LOST: counts of honest fruits that expired, or hung from a losing branch. FORKED: the first honest
# fruit of this race. HOARDED: the first own fruit that may be withheld. ABOVE and HIDDEN: the lengths of the public and
# the private branch. TIED: 1 while both are published and equally long.
HEIGHT, HONEST_END, HONEST_NEXT, OWN_END, OWN_NEXT, EXPIRED, LOST, FORKED, HOARDED, ABOVE, HIDDEN, TIED = range(12)
TALLY = 12  # the length of `World.tally`
# The publication time of a fruit that is still withheld.
NEVER = 2**31 - 1


class Chances(NamedTuple):
    """Draw thresholds: a find is the attacker's; an honest find joins its branch in a tie; a find is a block."""

    alpha: np.uint64
    gamma: np.uint64
    block: np.uint64


class Rules(NamedTuple):
    """Depth of an honest fruit's pointer and the window, in blocks; the maximum of fruits per block."""

    depth: int
    window: int
    limit: int


class Plan(NamedTuple):
    """The attack: SM1 and censorship (0 or 1), and cycles of `hoard` blocks withholding fruits and `harvest` not."""

    selfish: int
    censors: int
    hoard: int
    harvest: int


class World(NamedTuple):
    """The simulation's integer arrays; the module docstring gives their rows."""

    tally: np.ndarray
    honest: np.ndarray
    own: np.ndarray
    branches: np.ndarray
    chain: np.ndarray


def _include(rules: Rules, plan: Plan, world: World, time: int, by_attacker: int) -> None:
    """Append a common block with the fruits that expire first; the attacker prefers its own, or takes only those."""
    tally, honest, own, chain = world.tally, world.honest, world.own, world.chain
    height = tally[HEIGHT] + 1
    tally[HEIGHT] = height
    next_honest, next_own = tally[HONEST_NEXT], tally[OWN_NEXT]
    honest_count = own_count = 0
    while honest_count + own_count < rules.limit:
        while next_honest < tally[HONEST_END] and (
            honest[next_honest, 2] == DEAD or height - honest[next_honest, 1] > rules.window
        ):
            tally[LOST if honest[next_honest, 2] == DEAD else EXPIRED] += 1
            next_honest += 1
        while next_own < tally[OWN_END] and height - own[next_own, 1] > rules.window:
            next_own += 1
        takes_honest = not (by_attacker and plan.censors)
        has_honest = takes_honest and next_honest < tally[HONEST_END] and honest[next_honest, 0] < time
        has_own = next_own < tally[OWN_END] and own[next_own, 0] < time
        if has_own and (by_attacker or not has_honest or own[next_own, 1] <= honest[next_honest, 1]):
            own_count += 1
            next_own += 1
        elif has_honest:
            honest_count += 1
            next_honest += 1
        else:
            break
    tally[HONEST_NEXT], tally[OWN_NEXT] = next_honest, next_own
    chain[height, 0], chain[height, 1], chain[height, 2] = by_attacker, honest_count, own_count


def _decide(rules: Rules, plan: Plan, world: World, side: int, blocks: int, hidden: int) -> None:
    """End a race that `side` won with `blocks`, the first `hidden` the attacker's; the loser's fruits are lost."""
    tally, honest, branches = world.tally, world.honest, world.branches
    for index in range(tally[FORKED], tally[HONEST_END]):
        if honest[index, 2] != COMMON:
            honest[index, 2] = COMMON if honest[index, 2] == side else DEAD
    tally[FORKED] = tally[HONEST_END]
    tally[ABOVE] = tally[HIDDEN] = tally[TIED] = 0
    for index in range(blocks):  # the last argument of `_include` is 1 for an attacker's block
        if index < hidden:
            _include(rules, plan, world, branches[index, 0], 1)
        else:
            _include(rules, plan, world, branches[index, 1], 0)


def _attacker_finds(rules: Rules, plan: Plan, world: World, time: int, is_block: bool) -> None:
    """Process an attacker's find; its fruit hangs safely from the last common block."""
    tally, own, branches = world.tally, world.own, world.branches
    height, index = tally[HEIGHT], tally[OWN_END]
    cycle = plan.hoard + plan.harvest
    hoards = bool(cycle) and height % cycle < plan.hoard
    own[index, 0], own[index, 1] = (NEVER if hoards else time), height
    tally[OWN_END] = index + 1
    if not is_block:
        return
    branches[tally[HIDDEN], 0] = time
    tally[HIDDEN] += 1
    if tally[TIED] or not plan.selfish:
        _decide(rules, plan, world, PRIVATE, tally[HIDDEN], tally[HIDDEN])


def _honest_finds(rules: Rules, plan: Plan, world: World, time: int, is_block: bool, side: int) -> None:
    """Process an honest find on the branch `side`, and SM1's response if it is a block."""
    tally, honest, branches = world.tally, world.honest, world.branches
    base, above, hidden, index = tally[HEIGHT], tally[ABOVE], tally[HIDDEN], tally[HONEST_END]
    pointer = max(base + above - rules.depth, 0)
    honest[index, 0], honest[index, 1], honest[index, 2] = time, pointer, (side if pointer > base else COMMON)
    tally[HONEST_END] = index + 1
    if not is_block:
        return
    branches[above, 1] = time
    above += 1
    tally[ABOVE] = above
    if hidden == 0 or tally[TIED]:
        _decide(rules, plan, world, side, above, hidden if side == PRIVATE else 0)
    elif hidden == above:  # the lead was one: publish and tie
        tally[TIED] = 1
    elif hidden == above + 1:  # the lead was two: publish everything and win
        _decide(rules, plan, world, PRIVATE, hidden, hidden)


def _publish_hoard(plan: Plan, world: World, time: int) -> None:
    """Publish all withheld fruits once the hoarding phase is over."""
    tally, own = world.tally, world.own
    cycle = plan.hoard + plan.harvest
    if not cycle or tally[HEIGHT] % cycle >= plan.hoard:
        for index in range(tally[HOARDED], tally[OWN_END]):
            if own[index, 0] == NEVER:
                own[index, 0] = time
        tally[HOARDED] = tally[OWN_END]


@compiled
def grow(key: np.uint64, chances: Chances, finds: int, rules: Rules, plan: Plan, world: World) -> int:
    """Run `finds` finds, or until the arrays are full; return the common height. SM1: Eyal and Sirer, algorithm 1."""
    tally = world.tally
    counter = np.uint64(0)
    blocks = 0
    for time in range(1, finds + 1):
        counter += _ONE
        attacks = draw(key, counter) < chances.alpha
        counter += _ONE
        block = bool(draw(key, counter) < chances.block)
        blocks += int(block)
        if blocks >= len(world.branches):
            break
        if attacks:
            _attacker_finds(rules, plan, world, time, block)
        else:
            side = PUBLIC
            if tally[TIED]:
                counter += _ONE
                side = PRIVATE if draw(key, counter) < chances.gamma else PUBLIC
            _honest_finds(rules, plan, world, time, block, side)
        _publish_hoard(plan, world, time)
    return int(tally[HEIGHT])
