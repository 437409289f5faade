"""Failure chance of a hybrid chain: one bound for each assumption of the safety argument in spec/hybrid.md.

The protocol has two chains. The proof-of-work *snail chain* elects committees: it gives their *seats* (votes) to recent
miners, by their blocks or *fruits* (easier proofs of work). The committees order the *log*, the chain of transactions.
Snail blocks *record* the *proofs* of final log blocks, which are the members' signatures.

A *day* is the period of one committee. If a committee fails to hand over to the next, its day is *cut*: the members
stop signing. After `patience` more snail blocks the day is *closed*, and ends at its last recorded log block. So a
final log block is lost if all those snail blocks omit its proof, because the attacker mined them or the proof was late.

`FailureChances` lists the three ways in which the log can fork. `per_year` and `per_partition` bound them, whereas
`pause` concerns only liveness. Two of the three are races between a secret branch and the honest one. In these the
attacker also picks its timestamps, which set the difficulty: early ones make its blocks harder, and late ones easier.

`share` is the attacker's fraction of the hash power. Each bound is for the best strategy known; none is proved to be
the best possible. HYB-n and NAK-n are rules of spec/hybrid.md and spec/nakamoto.md.
"""

from fractions import Fraction
from functools import lru_cache
from typing import Any, NamedTuple

from raclette.protocols.hybrid.parameters import Parameters
from raclette.protocols.probabilities import by_private_branch, poisson

YEAR_S = 365 * 86_400
# Default of `delay_s`: the seconds that a snail block or a proof takes to reach all honest nodes.
DELAY_S = 0.1
# A miner may back-date a block to just after the median of the last eleven timestamps (NAK-16). That is about this many
# block intervals before the block was found.
BACK_DATED_INTERVALS = 6
# HYB-44: factor by which an attacker raises its share of the seats if easy and hard fruits have the same chance of
# winning a seat (`fruit_lots` is "equal").
EQUAL_LOTS_GAIN = 1.12
# HYB-26: a proof that Byzantine members do not announce is published within this multiple of `timeout_ms`.
SILENT_TIMEOUTS = 2


class FailureChances(NamedTuple):
    """Chances that an attacker breaks each assumption; their sum bounds the chance that the log forks."""

    # The attacker has a third of a committee's seats.
    seats: float
    # It replaces a snail block that is `stable_depth` deep, and that nodes therefore rely on.
    stability: float
    # It closes a day before any honest miner has recorded the last final block.
    record: float


def of_new_genesis(**chosen: Any) -> Parameters:
    """Return the parameters of a new genesis with the `chosen` fields. A dummy validator makes them complete."""
    # `written_out` adds the values that a new genesis gets by default.
    return Parameters(**Parameters.written_out({"validators": ["0x" + "01" * 32], **chosen}))


def per_year(parameters: Parameters, share: float, delay_s: float = DELAY_S) -> FailureChances:
    """Return upper bounds for a year without partitions, against `share` of the hash power."""
    blocks = YEAR_S / parameters.block_interval_s
    # Without a fixed interval, members' complaints can trigger an election at any block, so each block counts as one.
    elections = blocks / (parameters.election_interval or 1)
    effective = _effective_share(parameters, share, delay_s)
    gain = EQUAL_LOTS_GAIN if parameters.fruits and parameters.fruit_lots == "equal" else 1
    # The attacker's chance of each seat, rounded so that exact arithmetic with it stays cheap.
    seat_share = Fraction(min(1, gain * effective)).limit_denominator(10_000)
    seats = float(parameters.captured(seat_share))  # the chance of a third of the seats in one election
    stability = _reorg_chance(parameters, effective, partition_s=0)
    # Even without a partition, allow two network delays for a proof to reach the honest miners.
    record = _unrecorded_chance(parameters, effective, unheard_s=2 * delay_s)
    # Union bounds over the year: `stability` is a chance per snail block, the other two per elected committee.
    return FailureChances(
        seats=min(1, elections * seats), stability=min(1, blocks * stability), record=min(1, elections * record)
    )


@lru_cache(maxsize=16)
def total_per_year(share: float, **chosen: Any) -> float:
    """Return the sum of `per_year` for a new genesis with the `chosen` values; cached, since any RPC client can ask."""
    return min(1, sum(per_year(of_new_genesis(**chosen), share)))


def per_partition(parameters: Parameters, share: float, lasting_s: float, delay_s: float = DELAY_S) -> float:
    """Return an upper bound on the chance that one partition forks the log, for the worst split and timing."""
    effective = _effective_share(parameters, share, delay_s)
    stability = _reorg_chance(parameters, effective, partition_s=lasting_s)
    record = _unrecorded_chance(parameters, effective, unheard_s=lasting_s + 2 * delay_s)
    return min(1, stability + record)


def pause(parameters: Parameters, share: float) -> float:
    """Return the fraction of time in which the log pauses if the attacker withholds or back-dates its blocks.

    It pauses while the last 3 * `patience` block intervals have fewer than `patience` snail blocks (HYB-18), since
    members then cannot tell which days are over.
    """
    patience = parameters.patience
    # `poisson(mean, n)` gives the chances of 0 to n - 1 blocks. So each sum is the chance that honest miners alone find
    # too few: in the whole window, and in one that a back-dated block has shortened.
    withheld = sum(poisson((1 - share) * 3 * patience, patience))
    back_dated = sum(poisson((1 - share) * max(0, 3 * patience - BACK_DATED_INTERVALS), patience))
    # The attacker mines at most share / (1 - share) of the chain's blocks, and can back-date only those. That
    # fraction weights the mean of the two cases.
    return withheld + min(1, share / (1 - share)) * (back_dated - withheld)


def _effective_share(parameters: Parameters, share: float, delay_s: float) -> float:
    """Return the attacker's share of the useful work: of honest blocks found within one delay, only one counts."""
    honest = (1 - share) / (1 + (1 - share) * delay_s / parameters.block_interval_s)
    return share / (share + honest)


def _doublings(parameters: Parameters, seconds: float) -> float:
    """Return how often the difficulty doubles on a branch whose timestamps lag by `seconds`, within ±64.

    Lagging timestamps make the blocks seem fast, so the difficulty rises. Negative `seconds` give halvings. The clamp
    keeps 2 to this power well within the range of a float.
    """
    return 0 if parameters.difficulty_rule == "fixed" else max(-64, min(64, seconds / parameters.half_life_s))


def _reorg_chance(parameters: Parameters, share: float, partition_s: float) -> float:
    """Return the chance of replacing a given stable block; back-dating lets the attacker need fewer, harder blocks.

    `share` is an `_effective_share`. Honest miners are split for `partition_s` seconds, and the blocks that they find
    meanwhile are assumed to help the attacker's branch too.
    """
    interval = parameters.block_interval_s

    def work(number: int) -> float:
        """Return the work of the attacker's block `number` (from 0), relative to an honest block."""
        # The attacker holds its timestamps back, so their lag grows by one interval per block. Even its first blocks
        # are granted the lag that back-dating allows.
        return 2 ** _doublings(parameters, max(number, BACK_DATED_INTERVALS) * interval)

    # The chance that a secretly mined branch outweighs at least `replaced` honest blocks. `unheard` is in intervals.
    return by_private_branch(share, work, replaced=parameters.stable_depth, unheard=partition_s / interval)


def _unrecorded_chance(parameters: Parameters, share: float, unheard_s: float) -> float:
    """Return the chance that no snail block from a day's cut to its closing records its last final log block.

    Honest miners lack the proof for `unheard_s` after it is published. The attacker dates its blocks ahead, to make
    them cheap. Branches that fork deeper than `stable_depth` are counted by `_reorg_chance`; `share` is as there.
    """
    interval = parameters.block_interval_s
    # The least work of an attacker's block, relative to an honest one. Its timestamp is then ahead by the depth of the
    # fork, plus the `future_limit_s` that nodes tolerate.
    cheapest = 2 ** _doublings(parameters, -parameters.stable_depth * interval - parameters.future_limit_s)
    unheard_s += SILENT_TIMEOUTS * parameters.timeout_ms / 1_000  # the time until the proof is published
    # The attacker's branch must win with at least `own` blocks: all those from the cut to the closing.
    return by_private_branch(share, lambda _: cheapest, own=parameters.patience + 1, unheard=unheard_s / interval)
