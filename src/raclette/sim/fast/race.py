"""The compiled loop of a block-withholding attack under the longest-chain rule.

It gives the blocks and draws of `sim.attacks.instant` without running consensus engines. Three *groups* mine: 0 is the
attacking *pool*, 1 the honest miners that receive the pool's block first in a tie, and 2 the other honest miners. After
each block the pool makes a *move*: it waits, *shows* (publishes) withheld blocks, or adopts the public branch.

The loop knows no strategy. Moves come from a table that `sim.attacks.compiled_race` fills: `run` returns when it needs
one that is missing.

`Words` is a numpy array of integers. The functions that a `@compiled` one calls are compiled with it.
"""

from typing import NamedTuple

import numpy as np

from raclette.compiler.arrays.compiled import Number, compiled
from raclette.primitives.units import SECOND
from raclette.sim.fast.arithmetic import FRACTION, Words, draw, product3, surprisal
from raclette.sim.fixed_point import LN2

# Indices of `Race.at`, the race's variables. PLACES is their number.
# - FOUND: the latest block. SECONDS, NANOSECONDS: the clock. MOVE_PENDING: 1 until the pool has reacted to it.
# - TIP: the block on which the pool mines. THEIRS: the public branch's tip. HEADS + g: the head of honest group g.
# - FORK: the height of both tips' common ancestor. PUBLIC: the height up to which the pool's chain is published.
# - COUNTS: the first of three counters: the pool's attempted, successful and failed double spends.
FOUND, SECONDS, NANOSECONDS, TIP, THEIRS, FORK, PUBLIC, MOVE_PENDING, COUNTS = range(9)
HEADS = COUNTS + 3
PLACES = HEADS + 3
# Offsets from COUNTS, which itself holds the attempts.
SUCCESSES, FAILURES = 1, 2
# A move is a row: its kind, the blocks to show beyond the public branch's length, and what it adds to COUNTS.
MOVE_KIND, MOVE_BEYOND, MOVE_COUNTS = range(3)
UNKNOWN, ADOPT, WAIT, SHOW_ALL, SHOW = range(5)  # the kinds; UNKNOWN marks a row that is not filled yet
MOVE = 5  # the length of a row
# Moves in the table for each pair of lengths, by three bits: the last block is honest (1), the public branch is not
# empty and the pool has published at least as many blocks (2), and a double-spend attempt is under way (4).
CASES = 8


class Race(NamedTuple):
    """The arrays of a race. Blocks are numbered in the order in which they are found; genesis is 0."""

    at: Words  # the scalar variables, at the indices above
    parents: Words  # by block
    heights: Words  # by block
    finders: Words  # by block: the group that mined it
    chain: Words  # by height: the blocks of the pool's chain
    depths: Words  # by depth: the number of honest groups' reorganisations
    rates: Words  # by group: the cumulative mining rate, so the last is the total
    moves: Words  # the table; row 0 holds a move that is used once, for lengths beyond the table
    logarithms: Words  # the lookup table of `surprisal`


@compiled
def run(
    race: Race, key: Number, mean_ns: Number, blocks: Number, block_limit: Number, width: Number, clips: Number
) -> Number:
    """Mine `blocks` blocks. Return -1 at the end, or the index of a table row that the caller must fill first.

    A double-spend attempt that is under way may extend the race up to `block_limit` blocks.
    `key` is the random key, and `mean_ns` the mean block interval. The table covers leads and public branches of up
    to `width` blocks. With `clips`, longer ones use the moves of that length.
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
    """Advance the clock, draw the finder, and add its block to the pool's view."""
    state = race.at
    block = state[FOUND] + 1
    state[FOUND] = block
    # Each block takes two draws: an exponential waiting time, and a uniform pick below the total rate.
    # `product3(a, b, c, s)` is a * b * c >> s, and `surprisal` is -log2 of a draw, in fixed point.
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
    for count in range(3):
        state[COUNTS + count] += move[MOVE_COUNTS + count]
    public_height = race.heights[state[THEIRS]]
    if move[MOVE_KIND] == ADOPT:  # the public branch replaces the pool's above the fork
        block = state[THEIRS]
        while race.heights[block] > state[FORK]:
            race.chain[race.heights[block]] = block
            block = race.parents[block]
        state[TIP] = state[THEIRS]
        state[FORK] = public_height
        state[PUBLIC] = public_height
    published_height = state[PUBLIC]
    if move[MOVE_KIND] >= SHOW_ALL:  # SHOW_ALL or SHOW
        published_height = max(
            published_height,
            race.heights[state[TIP]] if move[MOVE_KIND] == SHOW_ALL else public_height + move[MOVE_BEYOND],
        )
    # If the pool found the last block, genesis stands in: delivering it changes nothing.
    honest_block = state[FOUND] if race.finders[state[FOUND]] else 0
    _deliver(race, 2, honest_block)
    if published_height > state[PUBLIC]:
        state[PUBLIC] = published_height
        _deliver(race, 1, race.chain[published_height])
        _deliver(race, 2, race.chain[published_height])
        if published_height > public_height:  # the pool's branch wins, and becomes the public one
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
def finders_of_branch(race: Race, block: Number, finders: Words) -> None:
    """Write the finders of the branch up to `block`, from height 1."""
    while block:
        finders[race.heights[block] - 1] = race.finders[block]
        block = race.parents[block]
