"""Optimal selfish mining as a Markov decision process (Sapirshtein, Sompolinsky and Zohar 2016, sections 3 and 4).

A state is (fork, a, h): whether the attacker may match, and the private and public blocks above the fork. The reward is
`num - rho * den` (attacker's and all final blocks), so the best average reward is zero at the best revenue rho. At `a`
or `h` = `top` the attacker must give up or override; with `overpay` it gets an upper bound instead.
Floats only choose the policy, whose revenue is then computed separately. With `random_ties` honest miners break ties at
random, so the attacker may match at any time (section 6).
"""

import numpy as np

from raclette.compiler.arrays.compiled import compiled
from raclette.lab.experiments.jit.selfish import ACTIVE, ADOPT, IRRELEVANT, MATCH, OVERRIDE, RELEVANT, WAIT


def _power(base: float, exponent: int) -> float:
    """Return base ** exponent for exponent >= 0, with the same rounding on every machine."""
    result = 1.0
    while exponent > 0:
        if exponent & 1:
            result *= base
        exponent >>= 1
        base *= base
    return result


def _clear(table: np.ndarray) -> None:
    for fork in range(len(table)):
        for a in range(table.shape[1]):
            for h in range(table.shape[2]):
                table[fork, a, h] = 0.0


def overpaid(alpha: float, a: int, h: int) -> tuple[float, float]:
    """Return a (num, den) that no continuation of (a, h) beats, if a new race is worth 0.

    The attacker knows when the branches are level for the last time: it then wins all its blocks, or gives up at once
    if they never are. A distance d closes after d / (1 - 2 alpha) blocks on average (if the attacker trails, with
    probability (alpha / (1 - alpha))**d). It then finds 2 alpha (1 - alpha) / (1 - 2 alpha)**2 blocks until the last
    tie.
    """
    drift = 1.0 - 2.0 * alpha
    distance = max(a - h, h - a)
    all_its_blocks = 0.5 * (a + h + distance / drift) + 2.0 * alpha * (1.0 - alpha) / (drift * drift)
    level = 1.0 if a >= h else _power(alpha / (1.0 - alpha), distance)
    return level * all_its_blocks, level * all_its_blocks + (1.0 - level) * h


@compiled
def iterate(
    values: np.ndarray,
    scratch: np.ndarray,
    policy: np.ndarray,
    alpha: float,
    gamma: float,
    rho: float,
    random_ties: int,
    overpay: int,
    precision: float,
    sweeps_max: int,
) -> tuple[float, float, int]:
    """Fill `policy` by relative value iteration; return the gain's bounds, within `precision`, and the sweeps."""
    low, high = -1e9, 1e9
    sweeps = 0
    while high - low > precision and sweeps < sweeps_max:
        low, high = _sweep(values, scratch, policy, alpha, gamma, rho, random_ties, overpay)
        base = scratch[IRRELEVANT, 1, 0]
        for fork in range(3):
            for a in range(values.shape[1]):
                for h in range(values.shape[2]):
                    values[fork, a, h] = scratch[fork, a, h] - base
        sweeps += 1
    return low, high, sweeps


def _sweep(
    values: np.ndarray,
    fresh: np.ndarray,
    policy: np.ndarray,
    alpha: float,
    gamma: float,
    rho: float,
    random_ties: int,
    overpay: int,
) -> tuple[float, float]:
    """Update all states; return the least and the greatest change."""
    top = values.shape[1] - 1
    honest = 1.0 - alpha
    low, high = 1e9, -1e9
    restart = alpha * values[IRRELEVANT, 1, 0] + honest * values[RELEVANT, 0, 1]
    for a in range(top + 1):
        for h in range(top + 1):
            edge = a == top or h == top
            give_up = restart - rho * h
            if edge and overpay:
                num, den = overpaid(alpha, a, h)
                give_up = restart + num - rho * den
            override = -1e9
            if a > h and not (edge and overpay):
                override = (1.0 - rho) * (h + 1) + alpha * values[IRRELEVANT, a - h, 0]
                override += honest * values[RELEVANT, a - h - 1, 1]
            wait = match = -1e9
            if not edge:
                wait = alpha * values[IRRELEVANT, a + 1, h] + honest * values[RELEVANT, a, h + 1]
                if a >= h >= 1:
                    match = alpha * values[ACTIVE, a + 1, h] + honest * (1.0 - gamma) * values[RELEVANT, a, h + 1]
                    match += honest * gamma * ((1.0 - rho) * h + values[RELEVANT, a - h, 1])
            for fork in range(3):
                best, action = give_up, ADOPT
                if override > best:
                    best, action = override, OVERRIDE
                if fork == ACTIVE:
                    if match > best:
                        best, action = match, WAIT
                else:
                    if wait > best:
                        best, action = wait, WAIT
                    if (fork == RELEVANT or random_ties) and match > best:
                        best, action = match, MATCH
                change = best - values[fork, a, h]
                low = min(low, change)
                high = max(high, change)
                fresh[fork, a, h] = best
                policy[fork, a, h] = action
    return low, high


@compiled
def earnings(
    policy: np.ndarray,
    alpha: float,
    gamma: float,
    overpay: int,
    weight: np.ndarray,
    fresh: np.ndarray,
    precision: float,
    steps_max: int,
) -> tuple[float, float]:
    """Return the policy's long-run (num, den) per find, iterating the state distribution to `precision`."""
    top = policy.shape[1] - 1
    honest = 1.0 - alpha
    _clear(weight)
    weight[IRRELEVANT, 1, 0] = alpha
    weight[RELEVANT, 0, 1] = honest
    num = den = 0.0
    for _ in range(steps_max):
        _clear(fresh)
        num = den = 0.0
        for fork in range(3):
            for a in range(top + 1):
                for h in range(top + 1):
                    here = weight[fork, a, h]
                    if here == 0.0:
                        continue
                    action = policy[fork, a, h]
                    if action == ADOPT:
                        if overpay and (a == top or h == top):
                            extra_num, extra_den = overpaid(alpha, a, h)
                            num += here * extra_num
                            den += here * extra_den
                        else:
                            den += here * h
                        fresh[IRRELEVANT, 1, 0] += here * alpha
                        fresh[RELEVANT, 0, 1] += here * honest
                    elif action == OVERRIDE:
                        num += here * (h + 1)
                        den += here * (h + 1)
                        fresh[IRRELEVANT, a - h, 0] += here * alpha
                        fresh[RELEVANT, a - h - 1, 1] += here * honest
                    elif action == MATCH or fork == ACTIVE:
                        num += here * honest * gamma * h
                        den += here * honest * gamma * h
                        fresh[ACTIVE, a + 1, h] += here * alpha
                        fresh[RELEVANT, a - h, 1] += here * honest * gamma
                        fresh[RELEVANT, a, h + 1] += here * honest * (1.0 - gamma)
                    else:
                        fresh[IRRELEVANT, a + 1, h] += here * alpha
                        fresh[RELEVANT, a, h + 1] += here * honest
        moved = 0.0
        for fork in range(3):
            for a in range(top + 1):
                for h in range(top + 1):
                    change = fresh[fork, a, h] - weight[fork, a, h]
                    moved += max(change, -change)
                    weight[fork, a, h] = fresh[fork, a, h]
        if moved < precision:
            break
    return num, den
