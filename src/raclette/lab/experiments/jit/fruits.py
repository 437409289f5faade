"""Compiled model of FruitChains, with one attacker among honest miners that receive everything at once.

FruitChains rewards *fruits*, easy proofs of work that blocks include, so that orphaning an honest block gains little:
a later block can include its fruits again. The model counts whose fruits reach the chain under attack.

- Every *find* (solved puzzle) is a fruit, and some are blocks as well. Time counts finds, from 1.
- A fruit *hangs from* (points to) a recent block. It *expires* when that block gets too old, and is *lost* if that
  block is orphaned.
- In a *race*, the honest, public branch and the attacker's private one compete above the *fork*, the tip of the common
  chain. The attacker may follow *SM1*, Eyal and Sirer's selfish mining.

`grow` draws the finds, and `_attacker_finds` and `_honest_finds` queue their fruits and note their blocks' times. Only
when a branch has won does `_end_race` fill its blocks, each with fruits published before the block was found. This
equals filling them at once, since the fruits of a losing block can be included again.

`grow` and its callees are translated to machine code, so all state is in integer arrays (`World`).
"""

from typing import NamedTuple

import numpy as np

from raclette.compiler.arrays.compiled import compiled
from raclette.lab.experiments.jit.draws import draw

_ONE = np.uint64(1)  # an increment of the same type as the random counter
# Where a fruit hangs: on the common chain, on the public or the private branch, or on a branch that has lost.
COMMON, PUBLIC, PRIVATE, DEAD = 0, 1, 2, 3
# Indices into `World.tally`.
(
    HEIGHT,  # the height of the common chain
    HONEST_END,  # the first unused row of `World.honest`
    HONEST_NEXT,  # its first fruit that is not yet included or discarded
    OWN_END,  # the first unused row of `World.own`
    OWN_NEXT,  # its first fruit that is not yet included or discarded
    EXPIRED,  # the number of honest fruits that expired
    LOST,  # the number of honest fruits that hung from a losing branch
    RACE_START,  # the index of the first honest fruit of the current race
    HOARD_START,  # the index of the attacker's first fruit that may still be withheld
    PUBLIC_LENGTH,  # the blocks of the public branch above the fork
    PRIVATE_LENGTH,  # the blocks of the private branch above the fork
    TIED,  # 1 while both branches are published and equally long
) = range(12)
TALLY = 12  # the length of `World.tally`
# The publication time of a fruit that is still withheld.
NEVER = 2**31 - 1


class Chances(NamedTuple):
    """The probabilities of three events, each times 2**64: the event happens if a 64-bit draw is below that."""

    alpha: np.uint64  # a find is the attacker's
    gamma: np.uint64  # in a tie, an honest find is on the attacker's branch
    block: np.uint64  # a find is also a block


class Rules(NamedTuple):
    """The protocol's parameters."""

    depth: int  # an honest fruit hangs from the block this far below the head
    window: int  # a fruit expires when its block is more than this many blocks behind
    limit: int  # the maximum number of fruits in a block


class Plan(NamedTuple):
    """The attacker's strategy."""

    selfish: int  # 1 if it withholds blocks, following SM1
    censors: int  # 1 if its blocks omit honest fruits
    # It alternates between withholding its fruits for `hoard` blocks and publishing them for `harvest` blocks.
    # These are blocks of the common chain. With `hoard` 0 it never withholds a fruit.
    hoard: int
    harvest: int


class World(NamedTuple):
    """The simulation's state: integer arrays that the caller allocates, and from which it reads the results."""

    tally: np.ndarray  # the scalar variables, at the indices above; all 0 at the start
    # The queues of honest and of the attacker's (`own`) fruits, in order of expiry. Each find takes a row in one.
    honest: np.ndarray  # columns: 0 time found and published, 1 height it hangs from, 2 COMMON, PUBLIC, PRIVATE or DEAD
    own: np.ndarray  # columns: 0 time published or NEVER, 1 height it hangs from
    # The current race. Row i has the times at which the blocks i + 1 above the fork were found.
    branches: np.ndarray  # columns: 0 the attacker's block, 1 the honest block
    # The common chain, by height.
    chain: np.ndarray  # columns: 0 whether the attacker mined it, 1 count of honest fruits, 2 count of the attacker's


def _append_block(rules: Rules, plan: Plan, world: World, time: int, by_attacker: int) -> None:
    """Append the block found at `time` to the common chain, and fill it from the fronts of both fruit queues."""
    tally, honest, own, chain = world.tally, world.honest, world.own, world.chain
    height = tally[HEIGHT] + 1
    tally[HEIGHT] = height
    next_honest, next_own = tally[HONEST_NEXT], tally[OWN_NEXT]
    honest_count = own_count = 0
    while honest_count + own_count < rules.limit:
        # Skip lost and expired fruits. Column 0 is a fruit's time, 1 the height it hangs from, and 2 that branch.
        while next_honest < tally[HONEST_END] and (
            honest[next_honest, 2] == DEAD or height - honest[next_honest, 1] > rules.window
        ):
            tally[LOST if honest[next_honest, 2] == DEAD else EXPIRED] += 1
            next_honest += 1
        while next_own < tally[OWN_END] and height - own[next_own, 1] > rules.window:
            next_own += 1
        # The block can take the front fruit of either queue, if that fruit was published before the block was found.
        takes_honest = not (by_attacker and plan.censors)
        has_honest = takes_honest and next_honest < tally[HONEST_END] and honest[next_honest, 0] < time
        has_own = next_own < tally[OWN_END] and own[next_own, 0] < time
        # The attacker prefers its own. An honest miner takes the one that expires first, the attacker's if equal.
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


def _end_race(rules: Rules, plan: Plan, world: World, winner: int, blocks: int, attacker_blocks: int) -> None:
    """Append the `blocks` blocks of the branch `winner` (PUBLIC or PRIVATE) to the common chain.

    The first `attacker_blocks` of them are the attacker's. Honest fruits that hang from the other branch are lost.
    """
    tally, honest, branches = world.tally, world.honest, world.branches
    for index in range(tally[RACE_START], tally[HONEST_END]):
        if honest[index, 2] != COMMON:
            honest[index, 2] = COMMON if honest[index, 2] == winner else DEAD
    tally[RACE_START] = tally[HONEST_END]
    tally[PUBLIC_LENGTH] = tally[PRIVATE_LENGTH] = tally[TIED] = 0
    for index in range(blocks):  # the last argument of `_append_block` is 1 for an attacker's block
        if index < attacker_blocks:
            _append_block(rules, plan, world, branches[index, 0], 1)
        else:
            _append_block(rules, plan, world, branches[index, 1], 0)


def _attacker_finds(rules: Rules, plan: Plan, world: World, time: int, is_block: bool) -> None:
    """Process an attacker's find; its fruit hangs from the last common block, so no race can lose it."""
    tally, own, branches = world.tally, world.own, world.branches
    height, index = tally[HEIGHT], tally[OWN_END]
    cycle = plan.hoard + plan.harvest
    hoards = bool(cycle) and height % cycle < plan.hoard
    own[index, 0], own[index, 1] = (NEVER if hoards else time), height  # (time published, height it hangs from)
    tally[OWN_END] = index + 1
    if not is_block:
        return
    branches[tally[PRIVATE_LENGTH], 0] = time
    tally[PRIVATE_LENGTH] += 1
    # The attacker publishes and wins if this block breaks a tie, or if it never withholds blocks.
    if tally[TIED] or not plan.selfish:
        _end_race(rules, plan, world, PRIVATE, tally[PRIVATE_LENGTH], tally[PRIVATE_LENGTH])


def _honest_finds(rules: Rules, plan: Plan, world: World, time: int, is_block: bool, side: int) -> None:
    """Process an honest find and, if it is a block, SM1's response. An attacker still two or more ahead just waits.

    `side` is the branch on which the finder mines. It can be PRIVATE only in a tie, when that branch is published.
    """
    tally, honest, branches = world.tally, world.honest, world.branches
    fork_height, public_length, private_length, index = (
        tally[HEIGHT],
        tally[PUBLIC_LENGTH],
        tally[PRIVATE_LENGTH],
        tally[HONEST_END],
    )
    hangs_from = max(fork_height + public_length - rules.depth, 0)
    honest[index, 0], honest[index, 1], honest[index, 2] = (
        time,
        hangs_from,
        (side if hangs_from > fork_height else COMMON),
    )
    tally[HONEST_END] = index + 1
    if not is_block:
        return
    branches[public_length, 1] = time
    public_length += 1
    tally[PUBLIC_LENGTH] = public_length
    if private_length == 0 or tally[TIED]:
        # The block is unopposed or breaks a tie. On the private side, it extends the attacker's blocks, which win too.
        _end_race(rules, plan, world, side, public_length, private_length if side == PRIVATE else 0)
    elif private_length == public_length:  # the lead was one: publish and tie
        tally[TIED] = 1
    elif private_length == public_length + 1:  # the lead was two: publish everything and win
        _end_race(rules, plan, world, PRIVATE, private_length, private_length)


def _publish_hoard(plan: Plan, world: World, time: int) -> None:
    """Publish all withheld fruits once the hoarding phase is over."""
    tally, own = world.tally, world.own
    cycle = plan.hoard + plan.harvest
    if not cycle or tally[HEIGHT] % cycle >= plan.hoard:
        for index in range(tally[HOARD_START], tally[OWN_END]):
            if own[index, 0] == NEVER:
                own[index, 0] = time
        tally[HOARD_START] = tally[OWN_END]


@compiled
def grow(key: np.uint64, chances: Chances, finds: int, rules: Rules, plan: Plan, world: World) -> int:
    """Simulate `finds` finds, and return the common chain's height. SM1: Eyal and Sirer, algorithm 1.

    The run stops early when as many blocks are found as `world.branches` has rows. No other array's size is checked.
    The blocks of a race that is undecided at the end do not reach `world.chain`.
    """
    tally = world.tally
    # `draw(key, counter)` is the counter-th 64-bit number of the random stream `key`.
    counter = np.uint64(0)
    blocks = 0
    for time in range(1, finds + 1):
        counter += _ONE
        by_attacker = draw(key, counter) < chances.alpha
        counter += _ONE
        is_block = bool(draw(key, counter) < chances.block)
        blocks += int(is_block)
        if blocks >= len(world.branches):
            break
        if by_attacker:
            _attacker_finds(rules, plan, world, time, is_block)
        else:
            side = PUBLIC
            if tally[TIED]:
                counter += _ONE
                side = PRIVATE if draw(key, counter) < chances.gamma else PUBLIC
            _honest_finds(rules, plan, world, time, is_block, side)
        _publish_hoard(plan, world, time)
    return int(tally[HEIGHT])
