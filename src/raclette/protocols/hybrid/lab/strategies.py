"""Stateful strategies of a Byzantine `hybrid` node in a world of engines (`lab.hunt.engines.plans`).

Each draws its own parameters. The world seals headers at no cost, so a strategy seals only what could have been mined
in advance, or replaces work that its engine has found.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from fractions import Fraction
from itertools import count
from math import comb

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.message import Message
from raclette.lab.hunt.engines.plans import MakePlan, PlannedMessage
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.hybrid.committee_schedule import Schedule
from raclette.protocols.hybrid.fruits import MinerRecord, body_root, is_block
from raclette.protocols.hybrid.lab.reference import Reference
from raclette.protocols.hybrid.messages import FreshFruit, Logged, Signed, SnailBlock
from raclette.protocols.probabilities import by_reorganisation
from raclette.sim.harness.world import NON_VALIDATOR, Replica

Told = Mapping[int, Sequence[PlannedMessage]]
YEAR_S = 365 * 86_400
# Sizes of a stock of sealed headers; the larger ones exceed what a node remembers.
STOCKS = (10, 300, 300, 1_100)
# The attacker that a new genesis tolerates, and a chance for one election below the one that spec/hybrid.md promises.
ATTACKER, PROMISED = Fraction(1, 10), Fraction(1, 10**8)
_POLL = 50 * MILLISECOND


def _sealed(replica: Replica, header: Header, records: tuple[bytes, ...]) -> Block:
    """Seal a snail block with these records; with fruits, search for a header that is also a block (HYB-40)."""
    world, header = replica.world, replace(header, transactions_root=body_root(records))
    tries = (world.seal.seal(replace(header, extra_data=b"%d" % number)) for number in count())
    return Block(next(one for one in tries if is_block(one, world.parameters.get("fruits") or 1)), records)


def _is_own(replica: Replica, message: Message) -> bool:
    """Return whether the message is a snail block that the replica has mined."""
    return (
        isinstance(message, SnailBlock) and MinerRecord.decode(message.block.transactions[0]).node_id == replica.node_id
    )


class Stockpile:
    """Strategy that sends a stock of work in a cycle for as long as it runs, in half of the runs as a non-member.

    The stock has sealed snail blocks with chosen dates on a parent that no node has, which can be mined at any pace
    and at any time, and the blocks and fruits that the node has relayed.
    """

    def __init__(self, replica: Replica, random: Random) -> None:
        self._replica, self._random = replica, random
        self._peer = random.choice((NON_VALIDATOR, replica.node_id))
        self._size = random.choice(STOCKS)
        self._dates = [replica.world.now // SECOND + ahead for ahead in random.sample((YEAR_S, 600, 0, -YEAR_S), 2)]
        self._pause = random.choice((50, 200)) * MILLISECOND
        self._forged: list[Message] = []
        self._relayed: list[Message] = []
        self._turn = 0
        replica.world.at(self._pause, self._send)

    def say(self, message: Message, receivers: Sequence[int]) -> Told:
        if isinstance(message, SnailBlock | FreshFruit):
            self._relayed.append(message)
        return {}

    def _send(self) -> None:
        replica, world = self._replica, self._replica.world
        world.at(self._pause, self._send)
        if not replica.up:
            return
        if len(self._forged) < self._size:
            self._forged.append(self._forge())
        messages = [self._forged[self._turn % self._size]]
        self._turn += 1
        if self._relayed and self._random.chance(1, 4):
            messages.append(self._random.choice(self._relayed))
        for receiver in world.alive:
            for message in messages:
                if not world.drops(replica, receiver, message):
                    world.at(MILLISECOND, world.arrival(replica, receiver, message, self._peer))

    def _forge(self) -> Message:
        random, head = self._random, self._replica.engine.snail.chain.head
        number = head.number + random.choice((1, 2, 10**6))
        header = Header(random.bytes(32), number, random.choice(self._dates), difficulty=head.difficulty)
        return SnailBlock(_sealed(self._replica, header, (MinerRecord(self._peer, head.hash, 0).encode(),)), ())


class FalseDates:
    """Strategy that dates its snail blocks back, or ahead by less or more than the limit."""

    def __init__(self, replica: Replica, random: Random) -> None:
        self._replica, self._random = replica, random
        limit = replica.engine.core.parameters.future_limit_s
        self._shifts = random.sample((-60, -5, -1, limit, limit + 3, YEAR_S), random.between(1, 3))

    def say(self, message: Message, receivers: Sequence[int]) -> Told:
        if not isinstance(message, SnailBlock) or not _is_own(self._replica, message):
            return {}
        block = message.block
        header = replace(block.header, timestamp=block.header.timestamp + self._random.choice(self._shifts))
        false = SnailBlock(_sealed(self._replica, header, block.transactions), message.proof)
        return dict.fromkeys(receivers, (PlannedMessage(false),))


class ManyNames:
    """Strategy that claims its snail blocks and fruits for other node ids, whose seats stay silent."""

    def __init__(self, replica: Replica, random: Random) -> None:
        self._replica, self._random = replica, random
        self._names = [random.bytes(32) for _ in range(random.choice((2, 128)))]

    def say(self, message: Message, receivers: Sequence[int]) -> Told:
        self._replica.engine.snail.chain._fill = self._fill  # each time, since a restart replaces the engine
        return {}

    def _fill(self, schedule: Schedule, parent: Header) -> tuple[bytes, ...]:
        """Return the records of the engine's next candidate, made under another name."""
        engine = self._replica.engine
        engine.core.me = self._random.choice(self._names)
        records: tuple[bytes, ...] = engine.snail._fill(schedule, parent)
        engine.core.me = self._replica.node_id
        return records


class LateProofs:
    """Strategy that withholds its signatures and all proofs, but records the highest proof in its snail blocks.

    In half of the runs it shows some of them seconds later, without those of the blocks below.
    """

    def __init__(self, replica: Replica, random: Random) -> None:
        self._random = random
        self._delay_ms = random.choice((0, 0, 2_000, 20_000))

    def say(self, message: Message, receivers: Sequence[int]) -> Told:
        if not isinstance(message, Signed | Logged):
            return {}
        is_shown = self._delay_ms and self._random.chance(1, 8)
        return dict.fromkeys(receivers, (PlannedMessage(message, self._delay_ms),) if is_shown else ())


def longest_run(stable_depth: int) -> int:
    """Return the most blocks that a tenth of the hash power finds first with more than the promised failure chance.

    That chance is `PROMISED`, or that of a reorganisation of `stable_depth` blocks if it is greater.
    """
    promised = max(PROMISED, by_reorganisation(ATTACKER, stable_depth))

    def chance(blocks: int) -> Fraction:
        ways = (comb(blocks - 1 + others, others) * (1 - ATTACKER) ** others for others in range(blocks))
        return ATTACKER**blocks * sum(ways)

    return next(blocks for blocks in count(1) if chance(blocks + 1) <= promised)


class OverdueRun:
    """Strategy of a leader that never ends its day, records no entry, and mines a run of snail blocks.

    The run begins at the cut, or when the end of the day is due. It is luck that the parameters must tolerate
    (`longest_run`): the other miners find nothing while it lasts.
    """

    def __init__(self, replica: Replica, random: Random) -> None:
        self._replica = replica
        self._reference = Reference()
        parameters = replica.engine.core.parameters
        most = longest_run(parameters.stable_depth)
        self._length = random.between(most - most // 4, most)
        self._before_cut = random.choice((0, 1, parameters.patience))
        self._powers: list[int] = []
        # The height at which the run ends; 0 until it begins.
        self._last = 0

    def say(self, message: Message, receivers: Sequence[int]) -> Told:
        engine, world = self._replica.engine, self._replica.world
        engine.snail._proof_for = lambda schedule: None
        if engine.run is not None:
            engine.run.frame.due = lambda: None
        head = self._reference.head_of(engine, world.parameters)
        day = len(head.ends) + 1
        is_due = day < len(head.days) and head.number + 1 >= head.cut_height(day) - self._before_cut
        # A voter without hash power shows that another liar's run is in progress.
        if is_due and not self._last and all(voter.power for voter in world.voters):
            self._last, self._powers = head.number + self._length, [one.power for one in world.instances]
            self._set_powers([sum(self._powers) * (one is self._replica) for one in world.instances])
            world.at(_POLL, self._end_run)
        return {}

    def _end_run(self) -> None:
        replica = self._replica
        if replica.up and replica.engine.snail.chain.head.number < self._last:
            replica.world.at(_POLL, self._end_run)
        else:
            self._set_powers(self._powers)

    def _set_powers(self, powers: Sequence[int]) -> None:
        for instance, power in zip(self._replica.world.instances, powers, strict=True):
            instance.power = power
            if instance.search is not None:
                instance.carry_out(instance.search)


STRATEGIES: Mapping[str, MakePlan] = {
    "stockpile": Stockpile,
    "false-dates": FalseDates,
    "many-names": ManyNames,
    "late-proofs": LateProofs,
    "overdue-run": OverdueRun,
}
