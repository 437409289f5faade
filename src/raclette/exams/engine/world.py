"""The test network of the engine exam: four engines on light chains, with ordered delivery after 1 ms."""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from heapq import heappop, heappush
from typing import Any, NoReturn

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.validator_registry import Member
from raclette.engine.contract import Engine, EngineFactory, EngineSetup
from raclette.engine.effects import (
    Adopt,
    Broadcast,
    CancelTimer,
    Certify,
    Effect,
    Fetch,
    Finalize,
    Persist,
    Publish,
    Seal,
    Send,
    SetTimer,
    StopSealing,
)
from raclette.engine.events import BlockReceived, Event, Pending, Received, Sealed, Started, TimerFired
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message
from raclette.primitives.errors import InvariantBroken
from raclette.primitives.hashing import sha256d
from raclette.primitives.randomness import Random
from raclette.primitives.signing import IdealSignatures
from raclette.primitives.units import MILLISECOND, SECOND

# Engines in the exam's world: the fewest that survive one fault.
EXAM_ENGINES = 4
# Events each exam runs through; enough for dozens of blocks of any engine that makes them in under a second.
EXAM_EVENTS = 3_000
# Nonces tried for one `Seal`; the exam's parameters should make work that easy.
EXAM_NONCES = 1 << 16
# Virtual time at which the exam begins, and that of its genesis.
EXAM_START = 1_700_000_000 * SECOND
CHAIN_ID = 1
# Time until the silent engine falls silent; view-change messages have more content once there are blocks.
HEARD = 60 * MILLISECOND

# Genesis parameters, either fixed or made from the node ids of the exam's engines (for protocols with a committee).
ExamParameters = Mapping[str, Any] | Callable[[Sequence[bytes]], Mapping[str, Any]]
# The enrolled nodes, made from those ids (for protocols that weigh votes by stake).
ExamRoll = Callable[[Sequence[bytes]], tuple[Member, ...]]
Sealer = Callable[[Header, int], Header | None]


@dataclass
class Step:
    """An event or a submitted transaction in an engine's history, with its effects."""

    event: Event | bytes
    effects: tuple[Effect, ...] = ()


@dataclass
class Subject:
    """One engine with its chain, records and history."""

    node_id: bytes
    chain: LightChain
    engine: Engine
    history: list[Step] = field(default_factory=list)
    records: dict[bytes, bytes] = field(default_factory=dict)
    timers: dict[str, int] = field(default_factory=dict)
    sealing: int = 0

    @property
    def has_persisted(self) -> bool:
        """Whether the engine has written a record."""
        return any(isinstance(effect, Persist) for step in self.history for effect in step.effects)


def fail(claim: str) -> NoReturn:
    """Raise InvariantBroken for a violated property."""
    raise InvariantBroken(f"engine exam: {claim}")


def search_nonce(header: Header, target: int) -> Header | None:
    """Seal the header with the first nonce below EXAM_NONCES that meets the target, or return None."""
    for number in range(EXAM_NONCES):
        nonce = number.to_bytes(8, "big")
        if int.from_bytes(sha256d(header.prehash + nonce), "big") <= target:
            return header.sealed_with(nonce)
    return None


class ExamWorld:
    """A network of engines that records each one's events and effects for later checks."""

    def __init__(
        self,
        factory: EngineFactory,
        parameters: ExamParameters,
        seed: int,
        sealer: Sealer,
        roll: ExamRoll,
        silent: int | None = None,
    ) -> None:
        """Create the engines. Messages of the engine number `silent` are dropped after the time HEARD."""
        self.factory = factory
        self.sealer = sealer
        self.rng = Random(seed)
        self.now = self.began = EXAM_START
        self.signatures = IdealSignatures(b"exam")
        ids = [bytes((0xE0 + number,)) * 32 for number in range(EXAM_ENGINES)]
        self.silent = None if silent is None else ids[silent]
        self.silent_from = EXAM_START + HEARD
        self.roll = roll(ids)
        self.parameters = dict(parameters(ids) if callable(parameters) else parameters)
        self.messages: list[tuple[bytes, Message]] = []
        self._queue: list[tuple[int, int, Callable[[], None]]] = []
        self._order = 0
        self._fired: Counter[str] = Counter()
        self.subjects: list[Subject] = []
        for node_id in ids:
            chain = self.new_chain()
            self.subjects.append(Subject(node_id, chain, self.new_engine(node_id, chain, {})))

    def new_chain(self) -> LightChain:
        """Return a chain that holds only genesis."""
        genesis = Header(parent_hash=bytes(32), number=0, timestamp=EXAM_START // SECOND)
        chain = LightChain(CHAIN_ID, genesis)
        chain.roll = self.roll
        return chain

    def new_engine(self, node_id: bytes, chain: LightChain, records: Mapping[bytes, bytes]) -> Engine:
        """Create an engine for this node on `chain`."""
        signer = self.signatures.signer(node_id)
        return self.factory(EngineSetup(self.parameters, chain, signer, node_id[:20], dict(records)))

    def run(self, most: int = EXAM_EVENTS) -> None:
        """Start the world with 40 client transactions and run at most `most` events."""
        self.start([b"exam transaction %d" % number for number in range(40)])
        self.go_on(most)

    def start(self, transactions: Sequence[bytes]) -> None:
        """Schedule every engine's start and the submission of these transactions."""
        for subject in self.subjects:
            self._at(0, partial(self._feed, subject, Started(self.now)))
        for number, transaction in enumerate(transactions):
            for subject in self.subjects:
                self._at(number * 7 * MILLISECOND, partial(self._submit, subject, transaction))

    def go_on(self, events: int, until: Callable[[], bool] = lambda: False) -> bool:
        """Run at most `events` events, stopping when `until` holds; return whether it does."""
        while not until():
            if not self._queue or events <= 0:
                return False
            self.now, _, action = heappop(self._queue)
            action()
            events -= 1
        return True

    def _at(self, delay: int, action: Callable[[], None]) -> None:
        self._order += 1
        heappush(self._queue, (self.now + delay, self._order, action))

    def _submit(self, subject: Subject, transaction: bytes) -> None:
        was_empty = not subject.chain.pool
        subject.history.append(Step(transaction))
        subject.chain.submit(transaction)
        if was_empty:
            self._feed(subject, Pending(self.now))

    def _feed(self, subject: Subject, event: Event) -> None:
        effects = subject.engine.handle(event)
        subject.history.append(Step(event, effects))
        for effect in effects:
            apply_to_chain(subject.chain, effect)
            self._carry_out(subject, effect)
        if subject.chain.pool and any(isinstance(effect, Adopt) for effect in effects):
            self._at(0, lambda: self._feed(subject, Pending(self.now)))

    def _carry_out(self, subject: Subject, effect: Effect) -> None:
        if isinstance(effect, Persist):
            if effect.value is None:
                subject.records.pop(effect.key, None)
            else:
                subject.records[effect.key] = effect.value
        elif isinstance(effect, SetTimer):
            self._set_timer(subject, effect)
        elif isinstance(effect, CancelTimer):
            subject.timers.pop(effect.name, None)
        elif isinstance(effect, Seal | StopSealing):
            subject.sealing += 1
            if isinstance(effect, Seal):
                self._seal(subject, effect, subject.sealing)
        elif isinstance(effect, Broadcast | Publish | Send) and not self._is_silent(subject):
            self.messages.append((subject.node_id, effect.message))
            for other in self.subjects:
                if other is not subject and (not isinstance(effect, Send) or other.node_id == effect.peer):
                    self.deliver(subject, other, effect.message)
        elif isinstance(effect, Fetch):
            self._fetch(subject, effect)

    def _is_silent(self, subject: Subject) -> bool:
        return subject.node_id == self.silent and self.now >= self.silent_from

    def _set_timer(self, subject: Subject, effect: SetTimer) -> None:
        if effect.delay < 0:
            fail(f"timer {effect.name!r} is set {effect.delay} ns ahead")
        self._order += 1
        generation = subject.timers[effect.name] = self._order

        def fire() -> None:
            if subject.timers.get(effect.name) == generation:
                del subject.timers[effect.name]
                self._count_timer(effect.name)
                self._feed(subject, TimerFired(self.now, effect.name))

        self._at(effect.delay, fire)

    def _count_timer(self, name: str) -> None:
        """Fail if a timer uses up the exam's events while hardly any time passes."""
        self._fired[name] += 1
        if self._fired[name] > EXAM_EVENTS // 2 and self.now < self.began + SECOND:
            fail(f"timer {name!r} fires again and again: delays are in nanoseconds, as 5 * MILLISECOND")

    def _seal(self, subject: Subject, effect: Seal, search: int) -> None:
        header = self.sealer(effect.header, effect.target)

        def found() -> None:
            if header is not None and subject.sealing == search:
                self._feed(subject, Sealed(self.now, header))

        self._at(self.rng.between(10, 2_000) * MILLISECOND, found)

    def deliver(self, sender: Subject, receiver: Subject, message: Message) -> None:
        """Deliver a message after 1 ms."""
        self._at(MILLISECOND, lambda: self._feed(receiver, Received(self.now, sender.node_id, message)))

    def _fetch(self, subject: Subject, effect: Fetch) -> None:
        def answer() -> None:
            for other in self.subjects:
                self._hand_over(other, subject, effect.block_hash)

        self._at(2 * MILLISECOND, answer)

    def _hand_over(self, source: Subject, receiver: Subject, block_hash: bytes) -> None:
        """Give `receiver` the block and its missing ancestors, as far as `source` has them."""
        block = source.chain.block(block_hash) if source.node_id != self.silent else None
        path: list[Block] = []
        while block is not None and receiver.chain.header(block.hash) is None:
            path.append(block)
            block = source.chain.block(block.parent_hash)
        for step in reversed(path):
            certificate = source.chain.certificate(step.hash)
            self._feed(receiver, BlockReceived(self.now, source.node_id, step, certificate))

    def sync(self) -> None:
        """Give each engine the blocks that it lacks, as block sync does."""
        for source in self.subjects:
            chain = source.chain
            newest = chain.finalized if source.engine.needs_certificate else chain.head
            for receiver in self.subjects:
                self._hand_over(source, receiver, newest.hash)


def apply_to_chain(chain: LightChain, effect: Effect) -> None:
    """Apply an effect to the chain; ignore effects that do not concern it."""
    if isinstance(effect, Adopt):
        if chain.header(effect.block_hash) is None:
            fail("Adopt names a block that the chain does not have")
        chain.adopt(effect.block_hash)
    elif isinstance(effect, Finalize):
        chain.finalize(effect.block_hash, effect.certificate)
    elif isinstance(effect, Certify):
        if chain.header(effect.block_hash) is None:
            fail("Certify names a block that the chain does not have")
        chain.keep_certificate(effect.block_hash, effect.certificate)
