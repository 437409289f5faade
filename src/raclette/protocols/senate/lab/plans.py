"""Attack for the randomised tests of `senate`: a Byzantine holder (*liar*) splits its stake over many node ids.

Those ids are in the validator registry but have no engine, so they never vote, write a block or propose. All proposals
are lost in the last rounds before the faults end, so progress is judged in the middle of a height's leader order.

A *schedule* lists a run's faults and transactions as *steps*, with times in ms. A *place* is a replica's index. A
*ticket* is a verifiable random output (`Lot`), announced in an `Entry`; the best one gives the right to write the
block.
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

_SPLIT_ONE_IN = 6
# Keys that only the adapter reads: the place whose stake is split, and the number of its further node ids.
SPLIT_PLACE, SPLIT_IDS = "split_place", "split_ids"
SPLIT_ID_COUNTS = (3, 40, 150, 150)
# Proposals are lost for n times `round_timeout_cap_ms`, where n is drawn from this range.
LOST_ROUNDS = (0, 10)
TICKETS_MAX = 8  # tickets that `SilentWinner` announces for each seed


def planned(schedule: EngineSchedule, random: Random) -> EngineSchedule:
    """Split the stake of the first liar once in `_SPLIT_ONE_IN` draws; otherwise return `schedule`."""
    if not schedule.liars or not random.chance(1, _SPLIT_ONE_IN):
        return schedule
    liar, places, end = schedule.liars[0], tuple(range(schedule.places)), schedule.duration
    parameters = {
        **schedule.parameters,
        "seat_draw": "residual",
        SPLIT_PLACE: liar,
        SPLIT_IDS: random.choice(SPLIT_ID_COUNTS),
    }
    loss_ms = 1 + random.between(*LOST_ROUNDS) * parameters["round_timeout_cap_ms"]
    number = 1 + max((step.number for step in schedule.steps if isinstance(step, Submit)), default=0)
    # At the schedule's former end, all replicas stop receiving proposals and get one more transaction.
    steps: list[Step] = [*schedule.steps, KindLoss(end, loss_ms, ("proposal",), places), Submit(end, number, places)]
    if random.chance(1, 2):
        steps.insert(0, Plan(at=0, lasting=0, place=liar, plan="silent-winner"))  # 0: until the network heals
    split = replace(schedule, parameters=parameters, duration=end + loss_ms, steps=tuple(steps))
    return replace(split, silent_end=False, keeps_lying=True)  # the liar goes on after the network has healed


class SilentWinner:
    """Plan that announces the best tickets of all its node ids as soon as it knows a seed, and sends no block."""

    def __init__(self, replica: Replica, random: Random) -> None:
        self._replica = replica
        self._seed = b""  # the last seed for which tickets were announced

    def say(self, message: Message, receivers: Sequence[int]) -> Mapping[int, Sequence[PlannedMessage]]:
        """Return what each receiver gets in place of the engine's message; omitted receivers get the message."""
        core = self._replica.engine.core
        height, seed = core.work.height, core.work.seed
        # The block that is being committed already reveals the next height's seed.
        if isinstance(message, Commit) and (header := core.chain.header(message.block_hash)) is not None:
            height, seed = header.number + 1, core.statements.seed_after(header)
        forwarded = [] if isinstance(message, Candidate | Proposal) else [message]
        if seed == self._seed:
            return {} if forwarded else dict.fromkeys(receivers, ())
        # `alpha` is the input of the random function. The liar's further ids are those without a replica.
        self._seed, world, alpha = seed, self._replica.world, core.statements.ticket_alpha(height, seed)
        ids = [node for node in core.work.senate.stakes if node == core.me or node not in world.ids]
        # Their stakes are equal, so the highest outputs win.
        lots = sorted((Lot(node, alpha, world.signatures.lot(node, alpha)) for node in ids), key=lambda lot: lot.output)
        entries = [Entry(height, seed, lot.author, lot) for lot in lots[-TICKETS_MAX:]]
        return dict.fromkeys(receivers, tuple(PlannedMessage(sent) for sent in (*forwarded, *entries)))


__all__ = ["SPLIT_IDS", "SPLIT_PLACE", "SilentWinner", "planned"]
