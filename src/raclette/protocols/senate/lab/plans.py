"""Planned schedules of `senate`: the Byzantine holder splits its stake over many node ids and keeps lying.

Those ids are on the roll and have no engine, so they never vote, write a block or lead. Proposals are lost during the
last rounds before the world heals, so progress is judged in the middle of a height's leader order.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from raclette.engine.message import Message
from raclette.lab.hunt.engines.lies import Plan
from raclette.lab.hunt.engines.plans import PlannedMessage
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import KindLoss, Step, Submit
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Lot
from raclette.protocols.senate.messages import Candidate, Commit, Entry, Proposal
from raclette.sim.harness.replica import Replica

_PLANS_PART = 6
# The adapter's own parameters: the place whose stake is split, and the number of its further node ids.
SPLIT_PLACE, SPLIT_IDS = "split_place", "split_ids"
IDS = (3, 40, 150, 150)
# Proposals are lost for so many timeouts at the cap.
LOST_ROUNDS = (0, 10)
TICKETS_MAX = 8


def planned(schedule: EngineSchedule, random: Random) -> EngineSchedule:
    """Split the stake of the first liar once in `_PLANS_PART` draws; otherwise return `schedule`."""
    if not schedule.liars or not random.chance(1, _PLANS_PART):
        return schedule
    liar, places, end = schedule.liars[0], tuple(range(schedule.places)), schedule.duration
    given = {**schedule.parameters, "seat_draw": "residual", SPLIT_PLACE: liar, SPLIT_IDS: random.choice(IDS)}
    lasting = 1 + random.between(*LOST_ROUNDS) * given["round_timeout_cap_ms"]
    number = 1 + max((step.number for step in schedule.steps if isinstance(step, Submit)), default=0)
    steps: list[Step] = [*schedule.steps, KindLoss(end, lasting, ("proposal",), places), Submit(end, number, places)]
    if random.chance(1, 2):
        steps.insert(0, Plan(0, 0, liar, "silent-winner"))
    split = replace(schedule, parameters=given, duration=end + lasting, steps=tuple(steps))
    return replace(split, silent_end=False, keeps_lying=True)


class SilentWinner:
    """Plan that announces the best tickets of all its node ids as soon as it knows a seed, and sends no block."""

    def __init__(self, replica: Replica, random: Random) -> None:
        self._replica = replica
        self._seed = b""

    def say(self, message: Message, receivers: Sequence[int]) -> Mapping[int, Sequence[PlannedMessage]]:
        core = self._replica.engine.core
        height, seed = core.work.height, core.work.seed
        if isinstance(message, Commit) and (header := core.chain.header(message.block_hash)) is not None:
            height, seed = header.number + 1, core.statements.seed_after(header)
        own = [] if isinstance(message, Candidate | Proposal) else [message]
        if seed == self._seed:
            return {} if own else dict.fromkeys(receivers, ())
        self._seed, world, alpha = seed, self._replica.world, core.statements.ticket_alpha(height, seed)
        ids = [node for node in core.work.senate.stakes if node == core.me or node not in world.ids]
        # Their stakes are equal, so the highest outputs win.
        lots = sorted((Lot(node, alpha, world.signatures.lot(node, alpha)) for node in ids), key=lambda lot: lot.output)
        entries = [Entry(height, seed, lot.author, lot) for lot in lots[-TICKETS_MAX:]]
        return dict.fromkeys(receivers, tuple(PlannedMessage(one) for one in (*own, *entries)))


__all__ = ["SPLIT_IDS", "SPLIT_PLACE", "SilentWinner", "planned"]
