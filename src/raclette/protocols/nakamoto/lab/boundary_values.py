"""Boundary-value tests of proof of work: difficulty, median time, future limit, rewards and finality.

The hunt (randomised testing) calls `ask` with a `Case`, which describes one chain; `case.read` holds its
parsed parameters. Each `_check_*` function compares an engine with the rules NAK-n of spec/nakamoto.md, by
`expect(description, actual, expected)`. A header's verdict is TAKEN (valid), EARLY (not valid yet) or REFUSED. A *seal*
is a proof of work, which `SEAL` simulates at no cost.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from fractions import Fraction
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Draft
from raclette.engine.effects import Finalize, Seal
from raclette.engine.events import BlockReceived, Started
from raclette.engine.lightchain import LightChain
from raclette.lab.hunt.boundary_values.case import (
    CHAIN_ID,
    EARLY,
    GENESIS,
    REFUSED,
    SEAL,
    TAKEN,
    Case,
    expect,
    fail,
    verdict,
)
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND
from raclette.protocols.nakamoto.lab.invariants import latest_clock_reading, median_time, true_difficulty
from raclette.sim.harness.replica import apply_to_chain

_STREAM = 122  # selects this module's sequence of random numbers
# The greatest length of the tested chain. It exceeds the eleven blocks of a median time.
BLOCKS_MAX = 14
# Finality is tested up to this depth; greater depths behave alike.
FINALITY_MAX = 6


@dataclass(eq=False)
class RecordingSeal:
    """An ideal seal that records the targets against which it is checked."""

    targets: list[int] = field(default_factory=list)

    def holds(self, header: Header, target: int) -> bool:
        """Record the target and check the seal."""
        self.targets.append(target)
        return SEAL.holds(header, target)


def ask(case: Case) -> None:
    """Test all rules on one case. Raises Violation."""
    random, parameters, seal = Random(case.seed, _STREAM), case.read, RecordingSeal()
    engine, chain = case.engine(seal=seal)
    _check_rewards(engine, parameters)
    _check_candidate(case, engine, chain, random)
    headers = [GENESIS]
    for _ in range(random.between(1, BLOCKS_MAX)):
        headers.append(_check_header(engine, seal, parameters, headers, random))
    if 0 < parameters.finality_depth <= FINALITY_MAX:
        _check_finality(case, parameters, random)


def _check_rewards(engine: Any, parameters: Any) -> None:
    """Check the rewards around the first halvings (NAK-28)."""
    span = parameters.halving_interval
    # After 130 halvings nothing is left of the reward.
    for number in (0, 1, span - 1, span, span + 1, 2 * span - 1, 2 * span, 130 * span):
        wanted = int(Fraction(parameters.reward, 2 ** (number // span))) if number else 0
        expect(f"the reward of block {number}", engine.reward(number), wanted)


def _check_header(
    engine: Any, seal: RecordingSeal, parameters: Any, headers: Sequence[Header], random: Random
) -> Header:
    """Check all header rules for a child of the last of `headers`; return a valid child."""
    parent, known = headers[-1], {header.hash: header for header in headers}
    median, latest, limit = median_time(headers), latest_clock_reading(headers), parameters.future_limit_s
    now = max(0, parent.timestamp + random.choice((-limit - 3, -1, 0, 0, 1, 600)))
    difficulty = true_difficulty(parameters, GENESIS, headers)
    valid = Header(parent.hash, parent.number + 1, median + 1, difficulty=difficulty, extra_data=bytes(32))

    def verdict_on(header: Header) -> str:
        return verdict(engine, SEAL.seal(header), parent, known.get, now * SECOND + random.below(SECOND))

    boundaries = (median + 1, now + limit, latest + limit)
    for time in sorted({time + offset for time in boundaries for offset in (-1, 0, 1) if time + offset >= 0}):
        description = f"block {valid.number} at {time - median} s after the median, {time - now} s from now"
        expect(description, verdict_on(replace(valid, timestamp=time)), _time_verdict(time, median, latest, now, limit))
    expect("the target of the work", seal.targets[-1], 2**256 // difficulty - 1)
    expect("weight of a block", engine.weight(valid), difficulty)
    invalid = {
        "that is harder than the rule says": replace(valid, difficulty=difficulty + 1),
        "that is easier than the rule says": replace(valid, difficulty=difficulty - 1),
        "with a mix hash": replace(valid, mix_hash=b"\1" * 32),
        "with 33 bytes of extra data": replace(valid, extra_data=bytes(33)),
        "with a number too high": replace(valid, number=valid.number + 1),
    }
    for what, header in invalid.items():
        expect(f"block {valid.number} {what}", verdict_on(header), REFUSED)
    delay_s = random.choice((0, 0, 1, parameters.block_interval_s, 10 * parameters.block_interval_s))
    return SEAL.seal(replace(valid, timestamp=median + 1 + min(delay_s, 1 << 40)))


def _time_verdict(time: int, median: int, latest: int, now: int, limit: int) -> str:
    """Return the expected verdict on a timestamp (NAK-16, NAK-17, NAK-31, NAK-33).

    `median` is the median time past, and `limit` the permitted lead over the clock. `latest` is the latest timestamp
    among the last blocks that was not at its minimum. If that is too far ahead itself, it takes the place of `now`.
    """
    if time <= median:
        return REFUSED
    if time <= now + limit or time == median + 1:
        return TAKEN
    return TAKEN if latest > now + limit and time <= latest + limit else EARLY


def _check_candidate(case: Case, engine: Any, chain: LightChain, random: Random) -> None:
    """Check the first block that a miner tries to seal on genesis (NAK-24, NAK-26)."""
    now = GENESIS.timestamp + random.choice((0, 1, 1_000))
    searches = [effect for effect in engine.handle(Started(now * SECOND)) if isinstance(effect, Seal)]
    if not case.read.mine_empty:
        expect("candidates where nothing waits", len(searches), 0)
    for effect in searches:
        difficulty = true_difficulty(case.read, GENESIS, [GENESIS])
        expect("the time of a candidate", effect.header.timestamp, max(now, GENESIS.timestamp + 1))
        expect("the difficulty of a candidate", effect.header.difficulty, difficulty)
        expect("the target of a search", effect.target, 2**256 // difficulty - 1)


def _check_finality(case: Case, parameters: Any, random: Random) -> None:
    """Check that a block is final once deep and old enough, at most an eighth of that age late (NAK-6)."""
    engine, chain = case.engine(case.nodes)  # The index after the last node's gives an observer.
    depth, builder = parameters.finality_depth, LightChain(CHAIN_ID, GENESIS)
    required_age_ns = depth * parameters.block_interval_s * SECOND // 2
    block_gap_ns = max(1, required_age_ns // random.between(1, 2 * depth))
    now, parent, received_at, final = GENESIS.timestamp * SECOND, GENESIS, {0: GENESIS.timestamp * SECOND}, 0
    engine.handle(Started(now))
    headers = [GENESIS]
    for number in range(1, 4 * depth + 2):
        now += block_gap_ns
        draft = Draft(
            median_time(headers) + 1, beneficiary=bytes(20), difficulty=true_difficulty(parameters, GENESIS, headers)
        )
        unsealed = builder.build(parent, draft)
        block = Block(SEAL.seal(unsealed.header), unsealed.transactions)
        builder.check(block)
        received_at[number] = now
        # The block comes from an arbitrary peer, without a certificate.
        for effect in engine.handle(BlockReceived(now, b"\x0c" * 32, block, b"")):
            apply_to_chain(chain, effect)
            if isinstance(effect, Finalize):
                final = chain.finalized.number
        # Of the blocks that are deep enough, those of the required age may be final. They must be final once they are
        # older by an eighth and by the gap between two blocks.
        deep = [height for height in range(number - depth + 1) if height >= 0]
        final_max = max((height for height in deep if received_at[height] <= now - required_age_ns), default=0)
        final_min = max(
            (
                height
                for height in deep
                if received_at[height] <= now - required_age_ns - required_age_ns // 8 - block_gap_ns
            ),
            default=0,
        )
        if not final_min <= final <= final_max:
            fail(f"{final} of {number} blocks are final at depth {depth}; by the rule {final_min} to {final_max}")
        parent = block.header
        headers.append(parent)
