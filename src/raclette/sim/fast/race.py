"""The compiled loop of a block-withholding attack under the longest-chain rule.

It gives the blocks and draws of `sim.attacks.instant` without running consensus engines. Three *groups* mine: 0 is the
attacking *pool*, 1 the honest miners that receive the pool's block first in a tie, and 2 the other honest miners. After
each block the pool makes a *move*: it waits, *shows* (publishes) withheld blocks, or adopts the public branch.

The loop knows no strategy. Moves come from a table that `sim.attacks.compiled_race` fills: `run` returns when it needs
one that is missing. The pool is *paying* while a double-spend attempt is under way.
"""

from typing import NamedTuple

import numpy as np

from raclette.compiler.arrays.compiled import Number, compiled
from raclette.primitives.units import SECOND
from raclette.sim.fast.arithmetic import FRACTION, Words, draw, product3, surprisal
from raclette.sim.fixed_point import LN2

# Indices of `Race.at`, the race's variables. PLACES is their number.
# - FOUND: the latest block. SECONDS, NANOSECONDS: the clock. ASKED: 1 while that block awaits the pool's move.
# - TIP: the block on which the pool mines. THEIRS: the public branch's tip. HEADS + g: the head of honest group g.
# - FORK: the height of both tips' common ancestor. PUBLIC: the height up to which the pool's chain is published.
# - COUNTS: the first of three counters of double spends.
FOUND, SECONDS, NANOSECONDS, TIP, THEIRS, FORK, PUBLIC, ASKED, COUNTS = range(9)
HEADS = COUNTS + 3
PLACES = HEADS + 3
# Offsets from COUNTS, which itself holds the attempts.
SUCCESSES, FAILURES = 1, 2
# A move is a row: its kind, the blocks to show beyond the public branch's length, and what it adds to COUNTS.
MOVE_KIND, MOVE_BEYOND, MOVE_COUNTS = range(3)
UNKNOWN, ADOPT, WAIT, SHOW_ALL, SHOW = range(5)  # the kinds; UNKNOWN marks a row that is not filled yet
MOVE = 5  # the length of a row
# Moves in the table for each pair of lengths, by three bits: the last block is honest (1), the public branch is not
# empty and the pool has published at least as many blocks (2), and the pool is paying (4).
CASES = 8


class Race(NamedTuple):
    """The arrays of a race. Blocks are numbered in the order in which they are found; genesis is 0."""

    at: Words
    parents: Words  # by block
    heights: Words  # by block
    finders: Words  # by block: the group that mined it
    chain: Words  # by height: the blocks of the pool's chain
    depths: Words  # by depth: the number of honest groups' reorganisations
    rates: Words  # by group: the cumulative mining rate, so the last is the total
    moves: Words  # the table; row 0 holds a move that is used once, for lengths beyond the table
    logarithms: Words


@compiled
def run(race: Race, key: Number, mean: Number, blocks: Number, most: Number, width: Number, clips: Number) -> Number:
    """Mine up to `blocks` blocks, or `most` while the pool is paying. Return -1, or the row whose move is missing.

    `key` is the random key, and `mean` the mean block interval (ns). The table covers leads and public branches of up
    to `width` blocks. With `clips`, longer ones use the moves of that length.
    """
    at = race.at
    while True:
        paying = at[COUNTS] > at[COUNTS + SUCCESSES] + at[COUNTS + FAILURES]
        if not at[ASKED]:
            if at[FOUND] >= (most if paying else blocks):
                return -1
            _mine_block(race, key, mean)
            at[ASKED] = 1
        public_length = race.heights[at[THEIRS]] - at[FORK]
        lead = race.heights[at[TIP]] - race.heights[at[THEIRS]]
        row = 0
        if clips or (public_length <= width and -width <= lead <= width):
            row = 1 + (min(public_length, width) * (2 * width + 1) + width + max(-width, min(lead, width))) * CASES
            row += 1 if race.finders[at[FOUND]] else 0
            row += 2 if 0 < public_length <= at[PUBLIC] - at[FORK] else 0
            row += 4 if paying else 0
        if race.moves[row, MOVE_KIND] == UNKNOWN:
            return row
        _play_move(race, race.moves[row])
        race.moves[0, MOVE_KIND] = UNKNOWN
        at[ASKED] = 0


def _mine_block(race: Race, key: Number, mean: Number) -> None:
    """Advance the clock, draw the finder, and add its block to the pool's view."""
    at = race.at
    block = at[FOUND] + 1
    at[FOUND] = block
    # Each block takes two draws: an exponential waiting time, and a uniform pick below the total rate.
    elapsed_ns = product3(mean, surprisal(draw(key, np.uint64(2 * block - 1)), race.logarithms), LN2, 2 * FRACTION)
    elapsed_ns += at[NANOSECONDS] + 1
    at[SECONDS] += elapsed_ns // SECOND
    at[NANOSECONDS] = elapsed_ns % SECOND
    pick = product3(draw(key, np.uint64(2 * block)), race.rates[2], 1, 64)
    group = 0
    while pick >= race.rates[group]:
        group += 1
    parent = at[HEADS + group] if group else at[TIP]
    race.parents[block] = parent
    race.heights[block] = race.heights[parent] + 1
    race.finders[block] = group
    if not group:
        at[TIP] = block
        race.chain[race.heights[block]] = block
        return
    if parent != at[THEIRS]:  # the public tip changes branch, so find the new fork
        while race.heights[parent] > race.heights[at[TIP]] or race.chain[race.heights[parent]] != parent:
            parent = race.parents[parent]
        at[FORK] = race.heights[parent]
    at[THEIRS] = block


def _play_move(race: Race, move: Words) -> None:
    """Play the pool's move; group 1 receives its blocks before an honest one, group 2 after."""
    at = race.at
    for count in range(3):
        at[COUNTS + count] += move[MOVE_COUNTS + count]
    their_height = race.heights[at[THEIRS]]
    if move[MOVE_KIND] == ADOPT:
        block = at[THEIRS]
        while race.heights[block] > at[FORK]:
            race.chain[race.heights[block]] = block
            block = race.parents[block]
        at[TIP] = at[THEIRS]
        at[FORK] = their_height
        at[PUBLIC] = their_height
    shown_height = at[PUBLIC]
    if move[MOVE_KIND] >= SHOW_ALL:
        shown_height = max(
            shown_height, race.heights[at[TIP]] if move[MOVE_KIND] == SHOW_ALL else their_height + move[MOVE_BEYOND]
        )
    # If the pool found the last block, genesis stands in: delivering it changes nothing.
    honest_block = at[FOUND] if race.finders[at[FOUND]] else 0
    _deliver(race, 2, honest_block)
    if shown_height > at[PUBLIC]:
        at[PUBLIC] = shown_height
        _deliver(race, 1, race.chain[shown_height])
        _deliver(race, 2, race.chain[shown_height])
        if shown_height > their_height:
            at[THEIRS] = race.chain[shown_height]
            at[FORK] = shown_height
    _deliver(race, 1, honest_block)


def _deliver(race: Race, group: Number, block: Number) -> None:
    """Make the block the group's head if it is higher, and count the reorganisation. Skip a group that cannot mine."""
    old = race.at[HEADS + group]
    if race.rates[group] == race.rates[group - 1] or race.heights[block] <= race.heights[old]:
        return
    race.at[HEADS + group] = block
    while race.heights[block] > race.heights[old]:
        block = race.parents[block]
    depth = 0
    while block != old:
        block = race.parents[block]
        old = race.parents[old]
        depth += 1
    race.depths[depth] += 1


@compiled
def finders_of_branch(race: Race, block: Number, finders: Words) -> None:
    """Write the finders of the branch up to `block`, from height 1."""
    while block:
        finders[race.heights[block] - 1] = race.finders[block]
        block = race.parents[block]
