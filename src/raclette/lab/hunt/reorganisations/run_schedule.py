"""Drawing and execution of schedules of the tactic `undo`, the randomised test of reorganisations.

A *schedule* is the input of one seed's run: steps (`exams.ledger.branches`) that make one node receive blocks, switch
branches and restart. Steps refer to blocks by integer *names*, 0 being genesis, and to prepared client transactions by
index. At each `Compare` and at the end, the node must equal one that went straight to the same head.
"""

from functools import partial
from typing import Any

from raclette.exams.ledger.branches import (
    Adopt,
    Compare,
    Examine,
    Make,
    Relay,
    Restart,
    ScenarioRunner,
    Step,
    draw_steps,
)
from raclette.exams.ledger.equivalence import Mismatch
from raclette.exams.ledger.undo import draw_limits
from raclette.lab.hunt.ledger_seeds import ledgers_for
from raclette.lab.hunt.outcome import Breach, Outcome
from raclette.lab.hunt.reorganisations.schedule import UndoSchedule
from raclette.lab.hunt.reorganisations.world import NodeSubject, builder_of, fixture_of
from raclette.lab.hunt.tactic import Sink
from raclette.ledgers.samples import SAMPLES
from raclette.primitives.hashing import keccak256
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND
from raclette.protocols import find_protocol
from raclette.sim.log import Entry

# Ids of independent random streams of a seed.
_STREAM, _STREAM_LONG, _STREAM_RELAY, _STREAM_EXAMINE = 110, 111, 132, 133
# A seed has SEQUENCES sequences of STEPS_MIN to STEPS_MAX steps. Each sequence starts with a new node.
SEQUENCES, STEPS_MIN, STEPS_MAX = 2, 6, 16
# One in LONG_ONE_IN seeds ends with two branches of about LONG_MIN to LONG_MAX blocks: deeper than most drawn limits.
LONG_ONE_IN, LONG_MIN, LONG_MAX = 8, 12, 40
# The number of transactions that a peer relays, and also how often it relays them.
RELAYED = 6
# The number of database checks in a run.
DATABASE_CHECKS = 2
# The blocks of the two long branches are named from this number and from its double, above all other names.
_LONG_NAME = 1_000


def draw_undo(protocol: str, seed: int) -> UndoSchedule:
    """Draw the schedule of this seed. Schedules of mining protocols have final blocks less often."""
    random = Random(seed, _STREAM)
    ledger = random.choice(ledgers_for(seed, sorted(SAMPLES)))
    has_low_gas_limit, has_moving_fee = random.chance(1, 3), random.chance(3, 4)
    limits, mempool_limits = draw_limits(random)
    transaction_count = len(fixture_of(ledger, has_low_gas_limit, has_moving_fee).clients)
    finality = random.chance(1 if find_protocol(protocol).seals else 3, 4)  # `seals`: blocks are mined
    steps: list[Step] = []
    for sequence in range(SEQUENCES):
        steps += [Compare()] * bool(sequence)  # `Compare` also starts the new node
        steps += draw_steps(random, random.between(STEPS_MIN, STEPS_MAX), transaction_count, finality=finality)
    relay_random = Random(seed, _STREAM_RELAY)
    if relay_random.chance(1, 2):
        # The same transactions are relayed repeatedly, so that they arrive both too early and in time.
        numbers = tuple(relay_random.sample(range(transaction_count), min(transaction_count, RELAYED)))
        for _ in range(RELAYED):
            steps.insert(relay_random.below(len(steps) + 1), Relay(numbers))
    examine_random = Random(seed, _STREAM_EXAMINE)
    for _ in range(DATABASE_CHECKS):
        steps.insert(examine_random.below(len(steps) + 1), Examine(examine_random.below(1 << 32)))
    long_random = Random(seed, _STREAM_LONG)
    if long_random.chance(1, LONG_ONE_IN):
        steps += [Compare(), *_draw_long_branches(long_random)]
    return UndoSchedule(protocol, seed, ledger, has_low_gas_limit, has_moving_fee, limits, mempool_limits, tuple(steps))


def _draw_long_branches(random: Random) -> list[Step]:
    """Draw two long branches from near genesis, with at most one transaction a block, and switch between them."""
    fork = random.below(4)
    # The common prefix. `Make` takes the block's name, its parent's name and its transactions.
    steps: list[Step] = [Make(number, number - 1, (number,)) for number in range(1, fork + 1)]
    tips = []
    for first in (_LONG_NAME, 2 * _LONG_NAME):
        last = first + random.between(LONG_MIN, LONG_MAX)
        for name in range(first, last + 1):
            # The second branch is `late`: its blocks reach the node only when `Adopt` needs them.
            steps.append(Make(name, name - 1 if name > first else fork, (name - first,), late=first > _LONG_NAME))
        steps.append(Adopt(last))
        tips.append(last)
    if random.chance(1, 3):
        steps.append(Restart())
    return [*steps, Adopt(random.choice(tips))]


def play(schedule: UndoSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Run the schedule. Logged times are step numbers, as milliseconds."""

    log_lines: list[str] = []

    def log_step(step: int, what: str, detail: dict[str, Any]) -> None:
        log_lines.append(f"{step} {what} {detail}")
        if sink is not None:
            sink(Entry(step * MILLISECOND, node=0, what=what, detail=detail))

    # The fixture is the genesis and the client transactions. `narrow` is the low gas limit, `moving` the moving base
    # fee, and `pool` the mempool's limits.
    fixture = fixture_of(schedule.ledger, schedule.narrow, schedule.moving)
    make_node = partial(NodeSubject, fixture, schedule.limits, schedule.pool)
    runner = ScenarioRunner(make_node, builder_of(fixture, schedule.limits), fixture.clients, log_step)
    breaches: tuple[Breach, ...] = ()
    try:
        runner.run(schedule.steps)
    except Mismatch as mismatch:
        breaches = (Breach(f"undo-{mismatch.what}", str(mismatch), runner.step * MILLISECOND, node=0),)
    digest = keccak256("\n".join(log_lines).encode()).hex()[:16]
    return Outcome(schedule.seed, tactic, breaches, dict(sorted(runner.happened.items())), digest)
