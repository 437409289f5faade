"""The compiled loop of a block-withholding attack under the longest-chain rule.

An attacking *pool* mines a private branch. After each block it makes a *move*: it waits, *shows* (publishes) withheld
blocks, or adopts the public branch. Blocks arrive without delay, so only their order decides ties. Three *groups* mine:
0 is the pool, 1 the honest miners that receive the pool's block first in a tie, and 2 the other honest miners.

`sim.attacks.instant` simulates this with consensus engines. This loop must make the same random draws and blocks.

Strategies stay in Python, so the loop looks each move up in a table. If the row is not filled yet, `run` returns its
index. `sim.attacks.compiled_race` asks the strategy, fills the row and calls `run` again, which resumes from `Race`.

`@compiled` translates a function and its callees to machine code. `Number` is an integer, `Words` an array of them.
"""

from typing import NamedTuple

import numpy as np

from raclette.compiler.arrays.compiled import Number, compiled
from raclette.primitives.units import SECOND
from raclette.sim.fast.arithmetic import FRACTION, Words, draw, product3, surprisal
from raclette.sim.fixed_point import LN2

# Indices of `Race.at`, the race's variables. PLACES is their number.
# - FOUND: the latest block. MOVE_PENDING: 1 until the pool has reacted to that block.
# - SECONDS, NANOSECONDS: the clock, as whole seconds and the remainder.
# - TIP: the block on which the pool mines. THEIRS: the tip of the public branch, against which it races.
# - FORK: the height of the last common ancestor of TIP and THEIRS.
# - PUBLIC: the height up to which the pool's own chain is published (not the height of THEIRS).
# - COUNTS: the first of three counters: the pool's attempted, successful and failed double spends. The strategy decides
#   what counts as one; the loop only adds up what the moves say.
# - HEADS + g: the block on which honest group g mines. HEADS + 0 is unused, since the pool has TIP.
FOUND, SECONDS, NANOSECONDS, TIP, THEIRS, FORK, PUBLIC, MOVE_PENDING, COUNTS = range(9)
HEADS = COUNTS + 3
PLACES = HEADS + 3
# Offsets from COUNTS, which itself holds the attempts.
SUCCESSES, FAILURES = 1, 2
# The columns of a move: its kind; for SHOW, how far above THEIRS to publish (0 ties, 1 wins); and from MOVE_COUNTS on,
# what it adds to each of the three counters. SHOW_ALL publishes up to TIP.
MOVE_KIND, MOVE_BEYOND, MOVE_COUNTS = range(3)
UNKNOWN, ADOPT, WAIT, SHOW_ALL, SHOW = range(5)  # the kinds; UNKNOWN marks a row that is not filled yet
MOVE = 5  # the length of a row
# The table has this many rows for each public length and lead. The *case* that selects one is the sum of:
# 1 if the last block is honest;
# 2 if the public branch is not empty, and the pool has published at least as many blocks above the fork;
# 4 if a double-spend attempt is under way.
CASES = 8


class Race(NamedTuple):
    """The arrays of a race. Blocks are numbered in the order in which they are found; genesis is 0."""

    at: Words  # the scalar variables, at the indices above
    parents: Words  # by block
    heights: Words  # by block
    finders: Words  # by block: the group that mined it
    chain: Words  # by height: the blocks of the pool's chain, valid up to the height of TIP
    depths: Words  # entry d counts the honest groups' head changes that abandoned d blocks; 0 is a plain extension
    rates: Words  # by group: the cumulative mining rate, so the last is the total
    moves: Words  # the table; row 0 holds a move that is used once, for lengths beyond the table
    logarithms: Words  # the lookup table of `surprisal`


@compiled
def run(
    race: Race, key: Number, mean_ns: Number, blocks: Number, block_limit: Number, width: Number, clips: Number
) -> Number:
    """Mine `blocks` blocks. Return -1 at the end, or the index of a table row that the caller must fill first.

    A double-spend attempt that is under way may extend the race up to `block_limit` blocks.
    `key` selects the random stream, and `mean_ns` is the mean block interval.

    The table covers public branches of 0 to `width` blocks above the fork, and leads of the pool from `-width` to
    `width`. If `clips` is 1, values beyond are clamped to these ranges. If it is 0, each such move is asked for anew,
    through row 0.
    """
    state = race.at
    while True:
        is_double_spending = state[COUNTS] > state[COUNTS + SUCCESSES] + state[COUNTS + FAILURES]
        if not state[MOVE_PENDING]:
            if state[FOUND] >= (block_limit if is_double_spending else blocks):
                return -1
            _mine_block(race, key, mean_ns)
            state[MOVE_PENDING] = 1
        public_length = race.heights[state[THEIRS]] - state[FORK]
        lead = race.heights[state[TIP]] - race.heights[state[THEIRS]]
        row = 0
        # After row 0, the table is a flattened array [public length][lead + width][case].
        if clips or (public_length <= width and -width <= lead <= width):
            row = 1 + (min(public_length, width) * (2 * width + 1) + width + max(-width, min(lead, width))) * CASES
            row += 1 if race.finders[state[FOUND]] else 0  # the three bits of `CASES`
            row += 2 if 0 < public_length <= state[PUBLIC] - state[FORK] else 0
            row += 4 if is_double_spending else 0
        if race.moves[row, MOVE_KIND] == UNKNOWN:
            return row
        _play_move(race, race.moves[row])
        race.moves[0, MOVE_KIND] = UNKNOWN  # the move in row 0 is used only once
        state[MOVE_PENDING] = 0


def _mine_block(race: Race, key: Number, mean_ns: Number) -> None:
    """Advance the clock, draw the finder, and update TIP or THEIRS. Honest heads move only in `_play_move`."""
    state = race.at
    block = state[FOUND] + 1
    state[FOUND] = block
    # Block b takes the 64-bit draws 2b - 1, for its waiting time, and 2b, for a uniform pick below the total rate.
    # The waiting time is exponential: mean * -log2(u) * ln 2, for u uniform in (0, 1). `surprisal` gives -log2(u); it
    # and LN2 each have FRACTION binary places, which `product3(a, b, c, s)`, that is a * b * c >> s, shifts out.
    elapsed_ns = product3(mean_ns, surprisal(draw(key, np.uint64(2 * block - 1)), race.logarithms), LN2, 2 * FRACTION)
    elapsed_ns += state[NANOSECONDS] + 1  # blocks are at least 1 ns apart
    state[SECONDS] += elapsed_ns // SECOND
    state[NANOSECONDS] = elapsed_ns % SECOND
    pick = product3(draw(key, np.uint64(2 * block)), race.rates[2], 1, 64)
    group = 0
    while pick >= race.rates[group]:
        group += 1
    parent = state[HEADS + group] if group else state[TIP]
    race.parents[block] = parent
    race.heights[block] = race.heights[parent] + 1
    race.finders[block] = group
    if not group:  # the pool
        state[TIP] = block
        race.chain[race.heights[block]] = block
        return
    if parent != state[THEIRS]:  # the public tip changes branch, so find the new fork
        # Walk back to the first ancestor that is on the pool's chain.
        while race.heights[parent] > race.heights[state[TIP]] or race.chain[race.heights[parent]] != parent:
            parent = race.parents[parent]
        state[FORK] = race.heights[parent]
    state[THEIRS] = block


def _play_move(race: Race, move: Words) -> None:
    """Play the pool's move. Group 1 receives the pool's blocks before a new honest block, and group 2 after it."""
    state = race.at
    for counter in range(3):
        state[COUNTS + counter] += move[MOVE_COUNTS + counter]
    their_height = race.heights[state[THEIRS]]
    if move[MOVE_KIND] == ADOPT:  # the public branch replaces the pool's above the fork
        block = state[THEIRS]
        while race.heights[block] > state[FORK]:
            race.chain[race.heights[block]] = block
            block = race.parents[block]
        state[TIP] = state[THEIRS]
        state[FORK] = their_height
        state[PUBLIC] = their_height
    published_height = state[PUBLIC]
    if move[MOVE_KIND] >= SHOW_ALL:  # SHOW_ALL or SHOW
        published_height = max(
            published_height,
            race.heights[state[TIP]] if move[MOVE_KIND] == SHOW_ALL else their_height + move[MOVE_BEYOND],
        )
    # If the pool found the last block, genesis stands in: delivering it changes nothing.
    honest_block = state[FOUND] if race.finders[state[FOUND]] else 0
    _deliver(race, 2, honest_block)
    if published_height > state[PUBLIC]:
        state[PUBLIC] = published_height
        _deliver(race, 1, race.chain[published_height])
        _deliver(race, 2, race.chain[published_height])
        if published_height > their_height:  # the pool's branch wins, and becomes the public one
            state[THEIRS] = race.chain[published_height]
            state[FORK] = published_height
    _deliver(race, 1, honest_block)


def _deliver(race: Race, group: Number, block: Number) -> None:
    """Make the block the group's head if it is higher, and count the reorganisation. Skip a group that cannot mine."""
    old_head = race.at[HEADS + group]
    # The rates are cumulative, so a group without hash power has the same entry as the group before it.
    if race.rates[group] == race.rates[group - 1] or race.heights[block] <= race.heights[old_head]:
        return
    race.at[HEADS + group] = block
    while race.heights[block] > race.heights[old_head]:
        block = race.parents[block]
    depth = 0  # the blocks that the group abandons
    while block != old_head:
        block = race.parents[block]
        old_head = race.parents[old_head]
        depth += 1
    race.depths[depth] += 1


@compiled
def publish_lead(race: Race) -> None:
    """End the race by giving the pool's branch to the honest groups, which adopt it if it is longer."""
    _deliver(race, 1, race.at[TIP])
    _deliver(race, 2, race.at[TIP])


@compiled
def finders_of_branch(race: Race, block: Number, finders: Words) -> None:
    """Set `finders[height - 1]` to the group that mined `block` and each of its ancestors above genesis."""
    while block:
        finders[race.heights[block] - 1] = race.finders[block]
        block = race.parents[block]
