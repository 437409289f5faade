"""Fast simulation of block-withholding attacks, such as selfish mining, under the longest-chain rule.

In a *race*, group 0 (the attacking *pool*, with the share `alpha` of the hash power) mines against the honest groups 1
and 2. Group 1, the share `gamma` of the honest power, follows the pool in a tie. After each block the pool's strategy
chooses a *move*: wait, *show* (publish) blocks, or adopt the public branch.

`instant.InstantWorld` runs a race among real consensus engines. This module gets the same results from a loop in
machine code, `kernel.run`. Strategies stay in Python: the loop looks each move up in a table, and returns if the row is
empty. `race` then asks the strategy, fills the row and resumes the loop, whose state is all in numpy arrays (`Words`).

A row is selected by the public branch's length since the fork, the pool's *lead* over it, and three flags (`CASES`):
who found the last block, whether the pool has matched the public branch, and whether a double spend is under way.
The strategy's move must depend on nothing else. Blocks are numbered as they are found; genesis is 0.
"""

from copy import copy
from itertools import accumulate
from typing import Any

import numpy as np

from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import stream_key
from raclette.primitives.units import SECOND
from raclette.sim.attacks.instant import DIFFICULTY, INTERVAL_S, OVERTIME_MAX, STREAM_ATTACK, AttackReport, powers_of
from raclette.sim.attacks.strategies import Fork, PrivateChain, Strategy, cashes_in, horizon_of
from raclette.sim.fast import race as kernel
from raclette.sim.fast.arithmetic import Words, tables

# Longest lead and public branch in the table of moves; beyond it the strategy is asked after every block.
WIDTH_MAX = 255
# Bounds the memory of a race, whose arrays have an entry for each block.
BLOCKS_MAX = 200_000_000
# The mining rate per unit of hash power, as in `InstantWorld`: 1 / DIFFICULTY, in fixed point with 64 binary places.
_RATE = 2**64 // DIFFICULTY


def race(strategy: Strategy, alpha: float, gamma: float, blocks: int, seed: int) -> tuple[AttackReport, Words]:
    """Mine `blocks` blocks; return the report, and for each block of the main chain whether it is the pool's.

    A `PrivateChain` strategy attempts double spends; this updates its counters. Raises ConfigError.
    """
    powers = powers_of(alpha, gamma)  # integer hash power, by group
    double_spend = strategy if isinstance(strategy, PrivateChain) else None
    if blocks > BLOCKS_MAX:
        raise ConfigError(f"blocks: {blocks:,}; accepted are up to {BLOCKS_MAX:,}")
    # A race may run over, so that its last double-spend attempt can end.
    block_limit = max(0, blocks) + (OVERTIME_MAX if double_spend else 0)
    # The horizon is the branch length beyond which the strategy's moves no longer change. If the table reaches that
    # far, the loop treats any longer branch as having the table's width.
    horizon = horizon_of(strategy) or (WIDTH_MAX + 1)  # without a horizon, no table reaches far enough
    width = min(horizon, WIDTH_MAX)
    arrays = kernel.Race(
        at=np.zeros(kernel.PLACES, np.int64),  # the loop's scalar variables, at indexes such as `kernel.TIP`
        parents=np.zeros(block_limit + 1, np.int32),
        heights=np.zeros(block_limit + 1, np.int32),
        finders=np.zeros(block_limit + 1, np.int8),  # by block: the group that mined it
        chain=np.zeros(block_limit + 1, np.int32),  # by height: the pool's chain
        depths=np.zeros(block_limit + 1, np.int32),  # honest head changes, by the number of blocks abandoned
        rates=np.array(list(accumulate(power * _RATE for power in powers)), np.int64),
        # Row 0 holds a single-use move for lengths beyond the table. Then come `CASES` rows for each public length
        # (0 to width) and lead (-width to width). A row has `MOVE` columns: see `_move_row`.
        moves=np.zeros((1 + (width + 1) * (2 * width + 1) * kernel.CASES, kernel.MOVE), np.int32),
        logarithms=tables(),  # for drawing exponential block intervals
    )
    variables = arrays.at
    counts = variables[kernel.COUNTS : kernel.HEADS]  # a live view of the three double-spend counters
    counts[:] = _double_spend_counts(strategy)
    random_key = np.uint64(stream_key(seed, STREAM_ATTACK))
    clips_lengths = int(horizon == width)  # 1 if the table reaches the horizon
    # The loop returns the row of a move that the table lacks, or a negative number when the race is over.
    while (row := kernel.run(arrays, random_key, INTERVAL_S * SECOND, blocks, block_limit, width, clips_lengths)) >= 0:
        arrays.moves[row] = _move_row(strategy, arrays)
    if cashes_in(strategy):
        kernel.publish_lead(arrays)
    # The larger honest group decides which chain is the main one.
    larger_group = 1 if powers[1] >= powers[2] else 2
    head = int(variables[kernel.HEADS + larger_group])
    main_finders = np.zeros(arrays.heights[head], np.int8)
    kernel.finders_of_branch(arrays, head, main_finders)  # fills in the group that mined each block
    attempts, successes, failures = counts.tolist()
    if double_spend:
        double_spend.attempts, double_spend.successes, double_spend.failures = attempts, successes, failures
    mined = int(variables[kernel.FOUND])  # the number of the last block
    height = len(main_finders)
    is_pool_block = main_finders == 0
    honest_blocks = int(np.count_nonzero(arrays.finders))
    pool_blocks, pool_main = mined - honest_blocks, int(np.count_nonzero(is_pool_block))
    report = AttackReport(
        strategy=strategy.name,
        alpha=alpha,
        gamma=gamma,
        rule="heaviest",  # the longest chain, since the difficulty is constant
        seed=seed,
        blocks=mined,
        height=height,
        pool_blocks=pool_blocks,
        pool_main=pool_main,
        stale=mined - height,
        pool_stale=pool_blocks - pool_main,
        seconds=int(variables[kernel.SECONDS]),
        difficulty=DIFFICULTY,
        work=height * DIFFICULTY,
        reorganisations={depth: int(arrays.depths[depth]) for depth in np.flatnonzero(arrays.depths).tolist() if depth},
        attempts=attempts,
        successes=successes,
        failures=failures,
        censored=int(attempts > successes + failures),  # 1 if the last attempt is undecided
    )
    return report, is_pool_block


def _double_spend_counts(strategy: Any) -> tuple[int, int, int]:
    """Return the strategy's double-spend counters; zeros if it has none."""
    is_double_spend = isinstance(strategy, PrivateChain)
    return (strategy.attempts, strategy.successes, strategy.failures) if is_double_spend else (0, 0, 0)


def _move_row(strategy: Strategy, arrays: kernel.Race) -> tuple[int, ...]:
    """Return the strategy's move after the last block, as a row of the table.

    The row has the move's kind, the number of blocks shown beyond the public branch's length, and the increments of
    the double-spend counters.
    """
    variables = arrays.at.tolist()
    counts_before = variables[kernel.COUNTS : kernel.HEADS]
    if isinstance(strategy, PrivateChain):
        # The compiled loop has the current counters, so ask a copy that is set to them.
        strategy = copy(strategy)
        strategy.attempts, strategy.successes, strategy.failures = counts_before
    # The heights of the pool's tip, of the public tip, and of the pool's last published block.
    heights = (
        int(arrays.heights[variables[kernel.TIP]]),
        int(arrays.heights[variables[kernel.THEIRS]]),
        variables[kernel.PUBLIC],
    )
    # The same three as lengths above the last common block: `ours`, `theirs` and `shown`.
    fork = Fork(*(height - variables[kernel.FORK] for height in heights))
    # The last block's finder is 0 for the pool (`found`), and otherwise an honest group (`heard`).
    move = strategy.heard(fork) if arrays.finders[variables[kernel.FOUND]] else strategy.found(fork)
    show = len(range(fork.ours)[: move.show])  # `move.show`, clamped to the pool's branch as a slice would be
    if move.adopt:
        kind = kernel.ADOPT
    elif not show:
        kind = kernel.WAIT
    else:
        # SHOW_ALL needs no length, so it stays right when the row is reused for a longer lead.
        kind = kernel.SHOW_ALL if show == fork.ours else kernel.SHOW
    return (
        kind,
        show - fork.theirs,
        *(new - old for new, old in zip(_double_spend_counts(strategy), counts_before, strict=True)),
    )
