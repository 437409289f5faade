"""Boundary-value tests of proof of work: difficulty, median time, future limit, rewards and finality.

Source: Nakamoto 2008 and spec/nakamoto.md.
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
from raclette.protocols.nakamoto.lab.invariants import latest_witness, median_time, true_difficulty
from raclette.sim.harness.replica import apply_to_chain

_STREAM = 122
# Blocks of a chain whose headers are asked about: more than a median takes.
BLOCKS_MAX = 14
# Finality is tested up to this depth; greater depths behave alike.
FINALITY_MAX = 6


@dataclass(eq=False)
class Noting:
    """An ideal seal that records the targets against which it is checked."""

    targets: list[int] = field(default_factory=list)

    def holds(self, header: Header, target: int) -> bool:
        """Record the target and check the seal."""
        self.targets.append(target)
        return SEAL.holds(header, target)


def ask(case: Case) -> None:
    """Test all rules on one case. Raises Violation."""
    random, given, seal = Random(case.seed, _STREAM), case.read, Noting()
    engine, chain = case.engine(seal=seal)
    _ask_rewards(engine, given)
    _ask_candidate(case, engine, chain, random)
    headers = [GENESIS]
    for _ in range(random.between(1, BLOCKS_MAX)):
        headers.append(_ask_header(engine, seal, given, headers, random))
    if 0 < given.finality_depth <= FINALITY_MAX:
        _ask_finality(case, given, random)


def _ask_rewards(engine: Any, given: Any) -> None:
    """Check the rewards around the first halvings (NAK-28)."""
    span = given.halving_interval
    for number in (0, 1, span - 1, span, span + 1, 2 * span - 1, 2 * span, 130 * span):
        wanted = int(Fraction(given.reward, 2 ** (number // span))) if number else 0
        expect(f"the reward of block {number}", engine.reward(number), wanted)


def _ask_header(engine: Any, seal: Noting, given: Any, headers: Sequence[Header], random: Random) -> Header:
    """Check all header rules for a child of the last of `headers`; return a valid child."""
    parent, known = headers[-1], {header.hash: header for header in headers}
    median, latest, limit = median_time(headers), latest_witness(headers), given.future_limit_s
    now = max(0, parent.timestamp + random.choice((-limit - 3, -1, 0, 0, 1, 600)))
    difficulty = true_difficulty(given, GENESIS, headers)
    plain = Header(parent.hash, parent.number + 1, median + 1, difficulty=difficulty, extra_data=bytes(32))

    def answer(header: Header) -> str:
        return verdict(engine, SEAL.seal(header), parent, known.get, now * SECOND + random.below(SECOND))

    borders = (median + 1, now + limit, latest + limit)
    for time in sorted({time + more for time in borders for more in (-1, 0, 1) if time + more >= 0}):
        says = f"block {plain.number} at {time - median} s after the median, {time - now} s from now"
        expect(says, answer(replace(plain, timestamp=time)), _time_verdict(time, median, latest, now, limit))
    expect("the target of the work", seal.targets[-1], 2**256 // difficulty - 1)
    expect("weight of a block", engine.weight(plain), difficulty)
    odd = {
        "that is harder than the rule says": replace(plain, difficulty=difficulty + 1),
        "that is easier than the rule says": replace(plain, difficulty=difficulty - 1),
        "with a mix hash": replace(plain, mix_hash=b"\1" * 32),
        "with 33 bytes of extra data": replace(plain, extra_data=bytes(33)),
        "with a number too high": replace(plain, number=plain.number + 1),
    }
    for what, header in odd.items():
        expect(f"block {plain.number} {what}", answer(header), REFUSED)
    later = random.choice((0, 0, 1, given.block_interval_s, 10 * given.block_interval_s))
    return SEAL.seal(replace(plain, timestamp=median + 1 + min(later, 1 << 40)))


def _time_verdict(time: int, median: int, latest: int, now: int, limit: int) -> str:
    """Return the expected verdict on a timestamp (NAK-16, NAK-17, NAK-31, NAK-33)."""
    if time <= median:
        return REFUSED
    if time <= now + limit or time == median + 1:
        return TAKEN
    return TAKEN if latest > now + limit and time <= latest + limit else EARLY


def _ask_candidate(case: Case, engine: Any, chain: LightChain, random: Random) -> None:
    """Check a miner's first candidate on genesis (NAK-24, NAK-26)."""
    now = GENESIS.timestamp + random.choice((0, 1, 1_000))
    sought = [effect for effect in engine.handle(Started(now * SECOND)) if isinstance(effect, Seal)]
    if not case.read.mine_empty:
        expect("candidates where nothing waits", len(sought), 0)
    for effect in sought:
        difficulty = true_difficulty(case.read, GENESIS, [GENESIS])
        expect("the time of a candidate", effect.header.timestamp, max(now, GENESIS.timestamp + 1))
        expect("the difficulty of a candidate", effect.header.difficulty, difficulty)
        expect("the target of a search", effect.target, 2**256 // difficulty - 1)


def _ask_finality(case: Case, given: Any, random: Random) -> None:
    """Check that a block is final once deep and old enough, at most an eighth of that age late (NAK-6)."""
    engine, chain = case.engine(case.nodes)
    depth, builder = given.finality_depth, LightChain(CHAIN_ID, GENESIS)
    wait = depth * given.block_interval_s * SECOND // 2
    gap = max(1, wait // random.between(1, 2 * depth))
    now, parent, since, final = GENESIS.timestamp * SECOND, GENESIS, {0: GENESIS.timestamp * SECOND}, 0
    engine.handle(Started(now))
    line = [GENESIS]
    for number in range(1, 4 * depth + 2):
        now += gap
        draft = Draft(median_time(line) + 1, bytes(20), true_difficulty(given, GENESIS, line))
        unsealed = builder.build(parent, draft)
        block = Block(SEAL.seal(unsealed.header), unsealed.transactions)
        builder.check(block)
        since[number] = now
        for effect in engine.handle(BlockReceived(now, b"\x0c" * 32, block, b"")):
            apply_to_chain(chain, effect)
            if isinstance(effect, Finalize):
                final = chain.finalized.number
        deep = [height for height in range(number - depth + 1) if height >= 0]
        most = max((height for height in deep if since[height] <= now - wait), default=0)
        least = max((height for height in deep if since[height] <= now - wait - wait // 8 - gap), default=0)
        if not least <= final <= most:
            fail(f"{final} of {number} blocks are final at depth {depth}; by the rule {least} to {most}")
        parent = block.header
        line.append(parent)
