"""Failure chance of a hybrid chain: one term for each assumption of the safety argument in spec/hybrid.md.

Each term is for the best strategy known; none is proved to be the best possible.
"""

from fractions import Fraction
from functools import lru_cache
from typing import Any, NamedTuple

from raclette.protocols.hybrid.parameters import Parameters
from raclette.protocols.probabilities import by_private_branch, poisson

YEAR_S = 365 * 86_400
# Seconds that a snail block or a proof takes to reach all honest nodes, unless stated.
DELAY_S = 0.1
# A block may be dated just after the median of the last eleven: this many intervals before it was found (NAK-16).
BACK_DATED = 6
# HYB-44: share of the seats for a share of the work, where all fruits have the same chance.
EQUAL_LOTS_GAIN = 1.12
# HYB-26: a proof that Byzantine members do not announce is published within so many `timeout_ms`.
SILENT_TIMEOUTS = 2


class FailureChances(NamedTuple):
    """Chances that an attacker breaks each assumption; their sum bounds the chance that the log forks."""

    # It has a third of a committee's seats.
    seats: float
    # It replaces a stable snail block.
    stability: float
    # It closes a day before any honest miner has recorded the last final block.
    record: float


def of_new_genesis(**chosen: Any) -> Parameters:
    """Return the parameters of a new genesis with the `chosen` values; its validators are a placeholder."""
    return Parameters(**Parameters.written_out({"validators": ["0x" + "01" * 32], **chosen}))


def per_year(parameters: Parameters, share: float, delay_s: float = DELAY_S) -> FailureChances:
    """Return upper bounds for a year without partitions, against `share` of the hash power."""
    blocks = YEAR_S / parameters.block_interval_s
    # Without a fixed schedule a member can make any block elect.
    elections = blocks / (parameters.election_interval or 1)
    share = _effective(parameters, share, delay_s)
    gain = EQUAL_LOTS_GAIN if parameters.fruits and parameters.fruit_lots == "equal" else 1
    seats = float(parameters.captured(Fraction(min(1, gain * share)).limit_denominator(10_000)))
    stability, record = _stability(parameters, share, 0), _record(parameters, share, 2 * delay_s)
    return FailureChances(min(1, elections * seats), min(1, blocks * stability), min(1, elections * record))


@lru_cache(maxsize=16)
def total_per_year(share: float, **chosen: Any) -> float:
    """Return the sum of `per_year` for a new genesis with the `chosen` values; cached, since any RPC client can ask."""
    return min(1, sum(per_year(of_new_genesis(**chosen), share)))


def per_partition(parameters: Parameters, share: float, lasting_s: float, delay_s: float = DELAY_S) -> float:
    """Return an upper bound on the chance that one partition, of any sides and at the worst time, forks the log."""
    share = _effective(parameters, share, delay_s)
    return min(1, _stability(parameters, share, lasting_s) + _record(parameters, share, lasting_s + 2 * delay_s))


def pause(parameters: Parameters, share: float) -> float:
    """Return the part of the time in which HYB-18 pauses the log, if `share` withholds or back-dates its blocks."""
    patience = parameters.patience
    honest = sum(poisson((1 - share) * 3 * patience, patience))
    back_dated = sum(poisson((1 - share) * max(0, 3 * patience - BACK_DATED), patience))
    return honest + min(1, share / (1 - share)) * (back_dated - honest)


def _effective(parameters: Parameters, share: float, delay_s: float) -> float:
    """Return the attacker's share of the work that counts: honest blocks found within one delay are siblings."""
    honest = (1 - share) / (1 + (1 - share) * delay_s / parameters.block_interval_s)
    return share / (share + honest)


def _doublings(parameters: Parameters, seconds: float) -> float:
    """Return how often the difficulty doubles on a branch whose timestamps lag by `seconds`."""
    return 0 if parameters.difficulty_rule == "fixed" else max(-64, min(64, seconds / parameters.half_life_s))


def _stability(parameters: Parameters, share: float, unheard_s: float) -> float:
    """Return the chance of replacing a given stable block; back-dating lets the attacker need fewer, harder blocks."""
    interval = parameters.block_interval_s

    def work(number: int) -> float:
        return 2 ** _doublings(parameters, max(number, BACK_DATED) * interval)

    return by_private_branch(share, work, replaced=parameters.stable_depth, unheard=unheard_s / interval)


def _record(parameters: Parameters, share: float, unheard_s: float) -> float:
    """Return the chance that no block from a given cut to its closing has the record.

    The attacker dates its blocks ahead, to make them cheap. A branch older than `stable_depth` is `_stability`'s.
    """
    interval = parameters.block_interval_s
    cheapest = 2 ** _doublings(parameters, -parameters.stable_depth * interval - parameters.future_limit_s)
    unheard_s += SILENT_TIMEOUTS * parameters.timeout_ms / 1_000
    return by_private_branch(share, lambda _: cheapest, own=parameters.patience + 1, unheard=unheard_s / interval)
