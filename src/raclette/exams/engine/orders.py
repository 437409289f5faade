"""The part of the engine exam that asks whether what is decided depends on the order of hearing.

What the exam's worlds have said is told to a newcomer again, in several orders: parents after their children, votes
before their blocks and long after them, everything twice, with a restart in between, and by a clock that is behind.
Where the heaviest branch is the chain, all lead to the same head, or to one of equal weight; where blocks are final,
to the same ones.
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

# Who has said what.
Said: TypeAlias = tuple[bytes, Message]

# Messages of each world that are told: of blocks that nobody signs as few as may wait for their parents.
MESSAGES, BLOCKS = 250, 40
# How long the newcomer may think about them afterwards.
AFTERWARDS_NS, EVENTS = 2 * SECOND, 2_000
# So many places later a message may come.
LATE = 40
# Further than any protocol lets a block be ahead.
BEHIND_NS = 100_000 * SECOND
STEP_NS = MILLISECOND // 10
STRANGER = bytes((0xF0,)) * 32


class _Retelling(ExamWorld):
    """The last of its engines is the newcomer; the others only have the chains of the worlds that are `told`."""

    answers = True

    def __init__(self, told: Sequence[ExamWorld], *, behind: int = 0) -> None:
        """The newcomer's clock is so far behind (ns)."""
        first = told[0]
        self.unanswered: list[tuple[Subject, Fetch]] = []
        super().__init__(first.factory, first.parameters, 1, lambda header, target: None, lambda ids: first.roll)
        self.now = self.began = max(world.now for world in told) - behind
        for place, subject in enumerate(self.subjects[:-1]):
            subject.chain = told[place % len(told)].subjects[1].chain
        self.newcomer = self.subjects[-1]
        if self.newcomer.engine.needs_certificate:
            # Blocks come without their proofs: what is said must decide.
            for subject in self.subjects[:-1]:
                subject.chain = subject.chain.as_of(subject.chain.head, subject.chain.finalized, {})
        else:
            # One that says nothing itself, or what it says would decide, too.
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
        """From now on, and what was asked before."""
        self.answers = True
        for subject, effect in self.unanswered:
            super()._fetch(subject, effect)

    def tell(self, said: Sequence[Said]) -> None:
        """One after the other, until all is heard."""
        for place, (author, message) in enumerate(said):
            if author != self.newcomer.node_id:
                self._at(place * STEP_NS, partial(self._hear, author, message))
        end = self.now + len(said) * STEP_NS
        self.go_on(EVENTS, lambda: self.now > end)

    def set_clock(self, now: int) -> None:
        """It was behind. What was due meanwhile is due at once."""
        self.now = self.began = now
        self._queue = [(max(at, now), order, action) for at, order, action in self._queue]

    def mixed(self, said: Sequence[Said]) -> list[Said]:
        """In an order that is drawn."""
        return sorted(said, key=lambda _: self.rng.next64())

    def think(self) -> "_Retelling":
        """Let its timers run for a while."""
        end = self.now + AFTERWARDS_NS
        self.go_on(EVENTS, lambda: self.now > end)
        return self

    def give(self, block: Block) -> None:
        """Without what proves it."""
        self._feed(self.newcomer, BlockReceived(self.now, self.subjects[0].node_id, block, b""))

    def _hear(self, peer: bytes, message: Message) -> None:
        self._feed(self.newcomer, Received(self.now, peer, message))

    def begin(self) -> None:
        """The newcomer starts, or starts again with what its host has on disk."""
        self._feed(self.newcomer, Started(self.now))

    def restart(self) -> None:
        """Its head must not become lighter by that."""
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
    """Both have run. Raises InvariantBroken."""
    if calm.subjects[0].engine.needs_certificate:
        # Where much goes wrong, more depends on what is said again.
        _check_final(calm, are_all_decided=True)
        _check_final(troubled, are_all_decided=False)
    elif any(message.claims() for _, message in calm.messages):
        # Who signs would contradict itself in the other world.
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
                fail(f"the same blocks are final in whatever order all is heard: not block {number}, {order}")
        if are_all_decided and 2 * reached < expected:
            fail(f"the same votes decide in whatever order they are heard: {order} {reached} blocks, not {expected}")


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
                f"the same blocks and votes lead to the same head in whatever order they are heard: {order} to one of "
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
    """What each has said itself: whoever hears only that decides for himself."""
    return [one for one in said if author_of(one[1]) is not None or len({c.author for c in one[1].claims()}) < 2]


def _late(told: Sequence[ExamWorld], said: Sequence[Said]) -> _Retelling:
    """Once only, some things before others that they follow from, and nothing that proves what others have decided."""
    world = _Retelling(told)
    alone = _without_proofs(said)
    order = sorted(range(len(alone)), key=lambda place: place + world.rng.below(LATE))
    world.tell([alone[place] for place in order])
    return world.think()


def _blocks_first(told: Sequence[ExamWorld], said: Sequence[Said]) -> _Retelling:
    """From somebody's store, without a proof; then all that is said of them, backwards."""
    world = _Retelling(told)
    blocks = {message.header.hash: message.block for _, message in said if carries_block(message)}
    for block in sorted(filter(None, blocks.values()), key=lambda block: block.number):
        world.give(block)
    world.tell([one for one in said[::-1] if not carries_block(one[1])])
    return world.think()


def _by_a_slow_clock(told: Sequence[ExamWorld], said: Sequence[Said]) -> _Retelling:
    """All comes from the future. Then the clock is set right, and it is said again."""
    world = _Retelling(told, behind=BEHIND_NS)
    world.tell(said)
    if any(isinstance(effect, Accuse) for step in world.newcomer.history for effect in step.effects):
        fail("nobody is accused by who has a clock that is behind")
    world.set_clock(max(world.now for world in told))
    world.tell(said)
    return world.think()


def _restarted(told: Sequence[ExamWorld], said: Sequence[Said]) -> _Retelling:
    """What it had not taken yet is lost, and said again."""
    world = _Retelling(told)
    world.tell(world.mixed(said)[len(said) // 2 :])
    world.restart()
    world.tell(world.mixed(said))
    return world.think()


def _from_another_branch(told: Sequence[ExamWorld], said: Sequence[Said]) -> _Retelling:
    """Of two branches the lighter one first: it is all that is known after a restart, and must be left again."""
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
