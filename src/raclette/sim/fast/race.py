"""The kernel of a mining race under the built-in rule: the blocks and draws of `sim.attacks.instant`, without engines.

It knows no strategy. Moves come from a table that the caller fills: `run` returns when it needs one that is missing.
"""

from typing import NamedTuple

import numpy as np

from raclette.compiler.arrays.compiled import Number, compiled
from raclette.primitives.units import SECOND
from raclette.sim.fast.arithmetic import FRACTION, Words, draw, product3, surprisal
from raclette.sim.fixed_point import LN2

# Places in `Race.at`. TIP, THEIRS and the groups' HEADS (from HEADS + 1) are blocks, FORK and PUBLIC heights on the
# pool's chain. ASKED is 1 while the last block awaits the pool's move. COUNTS begins those of double spends.
FOUND, SECONDS, NANOSECONDS, TIP, THEIRS, FORK, PUBLIC, ASKED, COUNTS = range(9)
HEADS = COUNTS + 3
PLACES = HEADS + 3
# Offsets from COUNTS, which itself holds the attempts.
SUCCESSES, FAILURES = 1, 2
# A move is a row: its kind, the blocks to show beyond the public branch's length, and what it adds to COUNTS.
MOVE_KIND, MOVE_BEYOND, MOVE_COUNTS = range(3)
UNKNOWN, ADOPT, WAIT, SHOW_ALL, SHOW = range(5)
MOVE = 5
# Cases of a table for each pair of lengths: heard or found, matched or not, paying or not.
CASES = 8


class Race(NamedTuple):
    """The arrays of a race. Blocks are numbered as they are found; `chain` has the pool's by height.

    `rates` are the groups' cumulated rates; `depths` counts reorganisations. Row 0 of `moves` holds a move that is used
    once, the others the table.
    """

    at: Words
    parents: Words
    heights: Words
    finders: Words
    chain: Words
    depths: Words
    rates: Words
    moves: Words
    logarithms: Words


@compiled
def run(race: Race, key: Number, mean: Number, blocks: Number, most: Number, width: Number, clips: Number) -> Number:
    """Mine up to `blocks`, and up to `most` while a payment is open. Return -1, or the row whose move is missing.

    The table covers leads and public branches of up to `width` blocks; if it `clips`, its edge stands for longer ones.
    """
    at = race.at
    while True:
        paying = at[COUNTS] > at[COUNTS + SUCCESSES] + at[COUNTS + FAILURES]
        if not at[ASKED]:
            if at[FOUND] >= (most if paying else blocks):
                return -1
            _find(race, key, mean)
            at[ASKED] = 1
        theirs = race.heights[at[THEIRS]] - at[FORK]
        lead = race.heights[at[TIP]] - race.heights[at[THEIRS]]
        row = 0
        if clips or (theirs <= width and -width <= lead <= width):
            row = 1 + (min(theirs, width) * (2 * width + 1) + width + max(-width, min(lead, width))) * CASES
            row += 1 if race.finders[at[FOUND]] else 0
            row += 2 if 0 < theirs <= at[PUBLIC] - at[FORK] else 0
            row += 4 if paying else 0
        if race.moves[row, MOVE_KIND] == UNKNOWN:
            return row
        _answer(race, race.moves[row])
        race.moves[0, MOVE_KIND] = UNKNOWN
        at[ASKED] = 0


def _find(race: Race, key: Number, mean: Number) -> None:
    """Advance the clock, draw the finder, and add its block to the pool's view."""
    at = race.at
    block = at[FOUND] + 1
    at[FOUND] = block
    waited = product3(mean, surprisal(draw(key, np.uint64(2 * block - 1)), race.logarithms), LN2, 2 * FRACTION)
    waited += at[NANOSECONDS] + 1
    at[SECONDS] += waited // SECOND
    at[NANOSECONDS] = waited % SECOND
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
    if parent != at[THEIRS]:
        while race.heights[parent] > race.heights[at[TIP]] or race.chain[race.heights[parent]] != parent:
            parent = race.parents[parent]
        at[FORK] = race.heights[parent]
    at[THEIRS] = block


def _answer(race: Race, move: Words) -> None:
    """Play the pool's move; group 1 receives its blocks before an honest one, group 2 after."""
    at = race.at
    for count in range(3):
        at[COUNTS + count] += move[MOVE_COUNTS + count]
    public = race.heights[at[THEIRS]]
    if move[MOVE_KIND] == ADOPT:
        block = at[THEIRS]
        while race.heights[block] > at[FORK]:
            race.chain[race.heights[block]] = block
            block = race.parents[block]
        at[TIP] = at[THEIRS]
        at[FORK] = public
        at[PUBLIC] = public
    shown = at[PUBLIC]
    if move[MOVE_KIND] >= SHOW_ALL:
        shown = max(shown, race.heights[at[TIP]] if move[MOVE_KIND] == SHOW_ALL else public + move[MOVE_BEYOND])
    honest = at[FOUND] if race.finders[at[FOUND]] else 0
    _deliver(race, 2, honest)
    if shown > at[PUBLIC]:
        at[PUBLIC] = shown
        _deliver(race, 1, race.chain[shown])
        _deliver(race, 2, race.chain[shown])
        if shown > public:
            at[THEIRS] = race.chain[shown]
            at[FORK] = shown
    _deliver(race, 1, honest)


def _deliver(race: Race, group: Number, block: Number) -> None:
    """Make the block the group's head if it is higher, and count the reorganisation."""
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
