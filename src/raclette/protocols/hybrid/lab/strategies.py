"""Stateful attacks of a Byzantine `hybrid` node in a *world*: a simulated network of consensus engines.

`hybrid` (spec/hybrid.md) uses a slow proof-of-work chain, the *snail chain*, to elect BFT committees:

- Miners of snail blocks, or of *fruits* (easier proofs of work), get the *seats* (votes) of a committee. That committee
  orders transactions for one term, called a *day*.
- Members sign an *entry* for each block that they order (message `Signed`). Enough signatures are the entry's *proof*
  (message `Logged`).
- A snail block's `transactions` field holds *records*: first its miner's name, then others such as a proved entry.
- A day should end once the next committee is elected. If it fails to, it is *cut*: its members stop signing. Later it
  is closed at its highest recorded entry.

The Byzantine node runs an ordinary engine, and a strategy's `say` gets each message that this engine sends, with the
receivers' indexes. It returns `Replacements`, where `{}` changes nothing. Some strategies use `say` to patch the
engine instead, and do so at each message, since a restart replaces the engine.

The world *seals* headers (adds their proof of work) at no cost. To stay realistic, a strategy seals only what could
have been mined in advance, or replaces work that its engine has found.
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

# Receiver's index -> what it gets in place of the message. A receiver that is not listed gets the original.
# An empty sequence withholds the message. A `PlannedMessage` is a message with an optional delay in ms.
Replacements = Mapping[int, Sequence[PlannedMessage]]
YEAR_S = 365 * 86_400
# Sizes of a stock of sealed headers; the larger ones exceed what a node remembers.
STOCKS = (10, 300, 300, 1_100)
# The security target of a new chain's parameters: it must survive an attacker with the share ATTACKER of the hash
# power, even in a streak of luck, unless that streak's chance per election is at most PROMISED.
ATTACKER, PROMISED = Fraction(1, 10), Fraction(1, 10**8)
_POLL = 50 * MILLISECOND  # how often `OverdueRun` checks whether its run is complete


def _sealed(replica: Replica, header: Header, records: tuple[bytes, ...]) -> Block:
    """Seal a snail block with these records (HYB-40).

    With fruits, most sealed headers are only fruits, so `extra_data` is varied until one qualifies.
    """
    world = replica.world
    fruits_per_block = world.parameters.get("fruits") or 1  # without fruits, every sealed header is a block
    header = replace(header, transactions_root=body_root(records))
    tries = (world.seal.seal(replace(header, extra_data=b"%d" % number)) for number in count())
    return Block(next(sealed for sealed in tries if is_block(sealed, fruits_per_block)), records)


def _is_own(replica: Replica, message: Message) -> bool:
    """Return whether the message is a snail block whose first record names the replica as its miner."""
    return (
        isinstance(message, SnailBlock) and MinerRecord.decode(message.block.transactions[0]).node_id == replica.node_id
    )


class Stockpile:
    """Strategy that sends a stock of proofs of work again and again, in half of the runs as a non-member.

    The stock has snail blocks with chosen dates on parents that no node has, which could be mined at any time in
    advance. The strategy also replays blocks and fruits that its engine has sent.
    """

    def __init__(self, replica: Replica, random: Random) -> None:
        self._replica, self._random = replica, random
        self._peer = random.choice((NON_VALIDATOR, replica.node_id))  # the node id under which it sends
        self._size = random.choice(STOCKS)
        # Two timestamps, of which each forged block gets one.
        self._dates = [replica.world.now // SECOND + ahead for ahead in random.sample((YEAR_S, 600, 0, -YEAR_S), 2)]
        self._interval_ns = random.choice((50, 200)) * MILLISECOND
        self._forged: list[Message] = []  # the stock: grows by one with each send up to `_size`, then repeats
        self._relayed: list[Message] = []
        self._send_count = 0
        replica.world.at(self._interval_ns, self._send)  # `at` takes a delay

    def say(self, message: Message, receivers: Sequence[int]) -> Replacements:
        if isinstance(message, SnailBlock | FreshFruit):
            self._relayed.append(message)
        return {}

    def _send(self) -> None:
        """Send the next block of the stock to all running honest replicas, and schedule the next call."""
        replica, world = self._replica, self._replica.world
        world.at(self._interval_ns, self._send)
        if not replica.up:
            return
        if len(self._forged) < self._size:
            self._forged.append(self._forge())
        messages = [self._forged[self._send_count % self._size]]
        self._send_count += 1
        if self._relayed and self._random.chance(1, 4):
            messages.append(self._random.choice(self._relayed))
        for receiver in world.alive:
            for message in messages:
                if not world.drops(replica, receiver, message):  # respect partitions and other faults of the network
                    world.at(MILLISECOND, world.arrival(replica, receiver, message, self._peer))

    def _forge(self) -> Message:
        """Seal a block on a random parent hash, at a height just above the snail chain's head or far above it."""
        random, head = self._random, self._replica.engine.snail.chain.head
        number = head.number + random.choice((1, 2, 10**6))
        header = Header(random.bytes(32), number, random.choice(self._dates), difficulty=head.difficulty)
        records = (MinerRecord(self._peer, head.hash, counter=0).encode(),)
        return SnailBlock(_sealed(self._replica, header, records), proof=())  # `proof`: the records' signatures


class FalseDates:
    """Strategy that dates its snail blocks back, or ahead by less or more than nodes tolerate."""

    def __init__(self, replica: Replica, random: Random) -> None:
        self._replica, self._random = replica, random
        limit = replica.engine.core.parameters.future_limit_s
        self._shifts = random.sample((-60, -5, -1, limit, limit + 3, YEAR_S), random.between(1, 3))  # seconds

    def say(self, message: Message, receivers: Sequence[int]) -> Replacements:
        if not isinstance(message, SnailBlock) or not _is_own(self._replica, message):
            return {}
        block = message.block
        header = replace(block.header, timestamp=block.header.timestamp + self._random.choice(self._shifts))
        redated = SnailBlock(_sealed(self._replica, header, block.transactions), message.proof)
        return dict.fromkeys(receivers, (PlannedMessage(redated),))


class ManyNames:
    """Strategy that claims its snail blocks and fruits for other node ids, whose seats stay silent."""

    def __init__(self, replica: Replica, random: Random) -> None:
        self._replica, self._random = replica, random
        self._node_ids = [random.bytes(32) for _ in range(random.choice((2, 128)))]

    def say(self, message: Message, receivers: Sequence[int]) -> Replacements:
        # The chain calls `_make_records` for the records of each block to mine; they name `core.me` as the miner.
        self._replica.engine.snail.chain._make_records = self._make_records
        return {}

    def _make_records(self, schedule: Schedule, parent: Header) -> tuple[bytes, ...]:
        """Call the unpatched original, which belongs to `snail` and not to its chain, under another node id."""
        engine = self._replica.engine
        engine.core.me = self._random.choice(self._node_ids)
        records: tuple[bytes, ...] = engine.snail._make_records(schedule, parent)
        engine.core.me = self._replica.node_id
        return records


class LateProofs:
    """Strategy that withholds its signatures and all proofs, but records the highest proof in its snail blocks.

    The engine does that recording by itself, so honest nodes may first learn of a proof from the snail chain.
    In half of the runs it still sends a random eighth of those messages, several seconds late.
    """

    def __init__(self, replica: Replica, random: Random) -> None:
        self._random = random
        self._delay_ms = random.choice((0, 0, 2_000, 20_000))  # 0: never send them

    def say(self, message: Message, receivers: Sequence[int]) -> Replacements:
        if not isinstance(message, Signed | Logged):
            return {}
        if self._delay_ms and self._random.chance(1, 8):
            return dict.fromkeys(receivers, (PlannedMessage(message, self._delay_ms),))
        return dict.fromkeys(receivers, ())


def longest_run(stable_depth: int) -> int:
    """Return the longest lucky run of an attacker with the share `ATTACKER` that the protocol must survive.

    That is the greatest n for which the attacker finds n blocks before the others find n, with a chance above a limit.
    The limit is `PROMISED`, or the chance of a reorganisation of `stable_depth` blocks if that is greater: the protocol
    treats snail blocks of that depth as final, and so accepts that risk anyway.
    """
    chance_limit = max(PROMISED, by_reorganisation(ATTACKER, stable_depth))

    def chance(blocks: int) -> Fraction:
        # Negative binomial distribution: the others find fewer than `blocks` meanwhile.
        ways = (comb(blocks - 1 + others, others) * (1 - ATTACKER) ** others for others in range(blocks))
        return ATTACKER**blocks * sum(ways)

    return next(blocks for blocks in count(1) if chance(blocks + 1) <= chance_limit)


class OverdueRun:
    """Strategy of a leader that never ends its day, records no entry, and mines a run of snail blocks.

    A *run* is a series of blocks during which the other miners find none. It begins at the cut, or when the end of the
    day is due. It is no longer than the luck that the parameters must tolerate (`longest_run`).

    The aim is to keep the day's latest entries off the snail chain until the day is closed without them. The strategy
    makes one run, by taking all hash power for its duration.
    """

    def __init__(self, replica: Replica, random: Random) -> None:
        self._replica = replica
        self._reference = Reference()  # computes the days of a branch independently of the engine
        parameters = replica.engine.core.parameters
        longest = longest_run(parameters.stable_depth)
        self._length = random.between(longest - longest // 4, longest)
        # How many snail blocks before the cut the run begins. The end of a day is due `patience` blocks before its cut.
        self._before_cut = random.choice((0, 1, parameters.patience))
        self._powers: list[int] = []  # every instance's hash power before the run
        # The height at which the run ends; 0 until it begins, and never reset.
        self._end_height = 0

    def say(self, message: Message, receivers: Sequence[int]) -> Replacements:
        engine, world = self._replica.engine, self._replica.world
        # Make the engine find no proof to record, and no next committee to hand over to.
        engine.snail._proof_for = lambda schedule: None
        if engine.run is not None:  # the node's BFT instance for the day; unrelated to a run of blocks
            engine.run.frame.stable_successor = lambda: None
        # The snail chain's state at its head: the height (`number`), all elected `days`, and the `ends` of past days.
        branch = self._reference.head_of(engine, world.parameters)
        day = len(branch.ends) + 1  # the oldest day that has not ended; it is cut only once its successor is elected
        has_successor = day < len(branch.days)  # days count from 1
        next_height = branch.number + 1
        is_due = has_successor and next_height >= branch.cut_height(day) - self._before_cut
        # `voters` are the running honest miners. One without hash power shows that another attacker is in its run.
        if is_due and not self._end_height and all(voter.power for voter in world.voters):
            self._end_height = branch.number + self._length
            self._powers = [instance.power for instance in world.instances]
            total_power = sum(self._powers)
            self._set_powers([total_power if instance is self._replica else 0 for instance in world.instances])
            world.at(_POLL, self._end_run)
        return {}

    def _end_run(self) -> None:
        """Restore the hash powers once the run is complete or the replica is down; until then, poll."""
        replica = self._replica
        if replica.up and replica.engine.snail.chain.head.number < self._end_height:
            replica.world.at(_POLL, self._end_run)
        else:
            self._set_powers(self._powers)

    def _set_powers(self, powers: Sequence[int]) -> None:
        """Set the hashes per second of all replicas, honest or not, in the order of `world.instances`."""
        for instance, power in zip(self._replica.world.instances, powers, strict=True):
            instance.power = power
            if instance.search is not None:
                instance.carry_out(instance.search)  # restart the nonce search at the new rate


STRATEGIES: Mapping[str, MakePlan] = {
    "stockpile": Stockpile,
    "false-dates": FalseDates,
    "many-names": ManyNames,
    "late-proofs": LateProofs,
    "overdue-run": OverdueRun,
}
