"""Engine exam: decisions do not depend on message order.

The recorded messages are replayed to a new node in several orders: parents after children, votes before or long after
their blocks, duplicated, with a restart, and with a slow clock. Heaviest-branch protocols must reach the same head or
one of equal weight; protocols with finality must finalise the same blocks.
"""

from collections.abc import Sequence
from functools import partial
from typing import TypeAlias

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Engine
from raclette.engine.effects import Accuse, Fetch
from raclette.engine.events import BlockReceived, Received, Started
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message, author_of, carries_block
from raclette.exams.engine.crashes import Moment
from raclette.exams.engine.world import ExamWorld, Subject, fail
from raclette.primitives.units import MILLISECOND, SECOND

# (sender, message)
Said: TypeAlias = tuple[bytes, Message]

# Messages replayed per world; for unsigned blocks, no more than an orphan pool holds.
MESSAGES, BLOCKS = 250, 40
# Time and events for which the new node runs afterwards.
AFTERWARDS_NS, EVENTS = 2 * SECOND, 2_000
# Most positions by which a message is delayed.
LATE = 40
# Further than any protocol lets a block be ahead.
BEHIND_NS = 100_000 * SECOND
STEP_NS = MILLISECOND // 10
STRANGER = bytes((0xF0,)) * 32


class _Retelling(ExamWorld):
    """A world whose last engine is the new node; the others only serve the chains of the `told` worlds."""

    answers = True

    def __init__(self, told: Sequence[ExamWorld], *, behind: int = 0) -> None:
        """Start the new node with a clock that is `behind` ns slow."""
        first = told[0]
        self.unanswered: list[tuple[Subject, Fetch]] = []
        super().__init__(first.factory, first.parameters, 1, lambda header, target: None, lambda ids: first.roll)
        self.now = self.began = max(world.now for world in told) - behind
        for place, subject in enumerate(self.subjects[:-1]):
            subject.chain = told[place % len(told)].subjects[1].chain
        self.newcomer = self.subjects[-1]
        if self.newcomer.engine.needs_certificate:
            # Serve blocks without certificates, so that the messages must decide.
            for subject in self.subjects[:-1]:
                subject.chain = subject.chain.as_of(subject.chain.head, subject.chain.finalized, {})
        else:
            # Use a non-member, whose own votes cannot affect the result.
            self.newcomer.node_id = STRANGER
            self.newcomer.engine = self.new_engine(STRANGER, self.newcomer.chain, {})
        self.silent = self.newcomer.node_id
        self.begin()

    def _is_silent(self, subject: Subject) -> bool:
        return subject.node_id == self.silent

    def _fetch(self, subject: Subject, effect: Fetch) -> None:
        if self.answers:
            super()._fetch(subject, effect)
        else:
            self.unanswered.append((subject, effect))

    def answer(self) -> None:
        """Answer the pending and all future `Fetch` requests."""
        self.answers = True
        for subject, effect in self.unanswered:
            super()._fetch(subject, effect)

    def tell(self, said: Sequence[Said]) -> None:
        """Deliver the messages in order."""
        for place, (author, message) in enumerate(said):
            if author != self.newcomer.node_id:
                self._at(place * STEP_NS, partial(self._hear, author, message))
        end = self.now + len(said) * STEP_NS
        self.go_on(EVENTS, lambda: self.now > end)

    def set_clock(self, now: int) -> None:
        """Advance the clock to `now`; overdue events run at once."""
        self.now = self.began = now
        self._queue = [(max(at, now), order, action) for at, order, action in self._queue]

    def mixed(self, said: Sequence[Said]) -> list[Said]:
        """Return the messages in random order."""
        return sorted(said, key=lambda _: self.rng.next64())

    def think(self) -> "_Retelling":
        """Run the timers for AFTERWARDS_NS."""
        end = self.now + AFTERWARDS_NS
        self.go_on(EVENTS, lambda: self.now > end)
        return self

    def give(self, block: Block) -> None:
        """Deliver a block without its certificate."""
        self._feed(self.newcomer, BlockReceived(self.now, self.subjects[0].node_id, block, b""))

    def _hear(self, peer: bytes, message: Message) -> None:
        self._feed(self.newcomer, Received(self.now, peer, message))

    def begin(self) -> None:
        """Deliver `Started` to the new node."""
        self._feed(self.newcomer, Started(self.now))

    def restart(self) -> None:
        """Restart the new node from its disk and check that its head is not lighter."""
        newcomer = self.newcomer
        moment = Moment(newcomer)
        for step in newcomer.history:
            if not isinstance(step.event, bytes):
                moment.carry_out(step.effects, step.event.now)
        newcomer.chain = moment.chain()
        newcomer.engine = self.new_engine(newcomer.node_id, newcomer.chain, moment.records)
        before = newcomer.chain.head
        self.begin()
        weights = [_weight(newcomer.engine, newcomer.chain, head) for head in (before, newcomer.chain.head)]
        if weights[1] < weights[0]:
            fail(f"after a restart the head is not lighter than before: {weights[1]} instead of {weights[0]}")


def check_orders(calm: ExamWorld, troubled: ExamWorld) -> None:
    """Run the order checks on two finished worlds. Raises InvariantBroken."""
    if calm.subjects[0].engine.needs_certificate:
        # With faults, progress depends on retransmissions.
        _check_final(calm, are_all_decided=True)
        _check_final(troubled, are_all_decided=False)
    elif any(message.claims() for _, message in calm.messages):
        # Mixing the two worlds would make the signers equivocate.
        for told in (calm, troubled):
            _check_heads([told], told.messages[:MESSAGES])
    else:
        # Two branches, one longer than the other.
        _check_heads([calm, troubled], calm.messages[:BLOCKS] + troubled.messages[: BLOCKS // 2])


def _check_final(told: ExamWorld, *, are_all_decided: bool) -> None:
    said, true = _without_proofs(told.messages[:MESSAGES]), told.subjects[1].chain
    expected = _as_said([told], said).newcomer.chain.finalized.number
    for order, tell in (
        ("backwards", _backwards),
        ("with a restart", _restarted),
        ("by a clock that was behind", _by_a_slow_clock),
    ):
        chain = tell([told], said).newcomer.chain
        reached = chain.finalized.number
        for number in range(1, min(reached, true.finalized.number) + 1):
            if chain.canonical(number) != true.canonical(number):
                fail(f"the same blocks are final in any message order: not block {number}, {order}")
        if are_all_decided and 2 * reached < expected:
            fail(f"the same votes decide in any message order: {order} {reached} blocks, not {expected}")


def _check_heads(told: Sequence[ExamWorld], said: Sequence[Said]) -> None:
    first = _as_said(told, said).newcomer
    for order, tell in (
        ("backwards", _backwards),
        ("mixed, and twice", _twice),
        ("with a restart", _restarted),
        ("the last third first, with a restart", _from_another_branch),
        ("a little late", _late),
        ("blocks first", _blocks_first),
        ("by a clock that was behind", _by_a_slow_clock),
    ):
        other = tell(told, said).newcomer
        weights = [_weight(one.engine, one.chain, one.chain.head) for one in (other, first)]
        if other.chain.head != first.chain.head and weights[0] != weights[1]:
            fail(
                f"the same blocks and votes lead to the same head in any message order: {order} to one of "
                f"weight {weights[0]}, not {weights[1]}"
            )


# --- orders -----------------------------------------------------------------------------------------------------------


def _as_said(told: Sequence[ExamWorld], said: Sequence[Said]) -> _Retelling:
    world = _Retelling(told)
    world.tell(said)
    return world.think()


def _backwards(told: Sequence[ExamWorld], said: Sequence[Said]) -> _Retelling:
    world = _Retelling(told)
    world.answers = False
    world.tell(said[::-1])
    world.answer()
    if any(message.claims() for _, message in said):
        # Few votes may wait for what they are about: the others are said again.
        world.tell(said)
    return world.think()


def _twice(told: Sequence[ExamWorld], said: Sequence[Said]) -> _Retelling:
    world = _Retelling(told)
    for _ in range(2):
        world.tell(world.mixed(said))
    return world.think()


def _without_proofs(said: Sequence[Said]) -> list[Said]:
    """Drop quorum proofs, so that the receiver must count votes itself."""
    return [one for one in said if author_of(one[1]) is not None or len({c.author for c in one[1].claims()}) < 2]


def _late(told: Sequence[ExamWorld], said: Sequence[Said]) -> _Retelling:
    """Deliver each message once, slightly reordered and without quorum proofs."""
    world = _Retelling(told)
    alone = _without_proofs(said)
    order = sorted(range(len(alone)), key=lambda place: place + world.rng.below(LATE))
    world.tell([alone[place] for place in order])
    return world.think()


def _blocks_first(told: Sequence[ExamWorld], said: Sequence[Said]) -> _Retelling:
    """Deliver the blocks without certificates, then all other messages in reverse."""
    world = _Retelling(told)
    blocks = {message.header.hash: message.block for _, message in said if carries_block(message)}
    for block in sorted(filter(None, blocks.values()), key=lambda block: block.number):
        world.give(block)
    world.tell([one for one in said[::-1] if not carries_block(one[1])])
    return world.think()


def _by_a_slow_clock(told: Sequence[ExamWorld], said: Sequence[Said]) -> _Retelling:
    """Deliver everything to a node with a slow clock, then again after correcting the clock."""
    world = _Retelling(told, behind=BEHIND_NS)
    world.tell(said)
    if any(isinstance(effect, Accuse) for step in world.newcomer.history for effect in step.effects):
        fail("a node with a slow clock accuses no peer")
    world.set_clock(max(world.now for world in told))
    world.tell(said)
    return world.think()


def _restarted(told: Sequence[ExamWorld], said: Sequence[Said]) -> _Retelling:
    """Deliver half of the messages, restart the node, and deliver all."""
    world = _Retelling(told)
    world.tell(world.mixed(said)[len(said) // 2 :])
    world.restart()
    world.tell(world.mixed(said))
    return world.think()


def _from_another_branch(told: Sequence[ExamWorld], said: Sequence[Said]) -> _Retelling:
    """Deliver the lighter branch, restart the node, and deliver all, so that it must switch branches."""
    world = _Retelling(told)
    world.tell(said[2 * len(said) // 3 :])
    world.restart()
    world.tell(said)
    return world.think()


def _weight(engine: Engine, chain: LightChain, head: Header) -> int:
    total = 0
    step: Header | None = head
    while step is not None and step.number > chain.genesis.number:
        total += engine.weight(step)
        step = chain.header(step.parent_hash)
    return total


__all__ = ["check_orders"]
