"""One consensus engine in an `EngineWorld`, with its simulated disk, clock and timers.

An engine takes an event and returns effects; `Replica` executes them as a node would. A crash may fall between two
effects of one event, and loses part of the unsynced writes. *Records* are the key-value pairs that an engine persists,
such as its votes. To *seal* a header is to search for its proof of work.

The *world* is the simulated network and event loop: `world.note` logs to its `sink`, if any, and `world.at` schedules a
call after a delay in ns. `violation.report()` raises the violation again, unless the run omits that invariant.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from raclette.chain.block import Block
from raclette.engine.contract import Engine
from raclette.engine.effects import (
    Accuse,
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
from raclette.engine.events import BlockReceived, Event, Pending, Sealed, Started, TimerFired
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message
from raclette.primitives.errors import InvariantBroken
from raclette.sim.harness.checker import Violation
from raclette.sim.harness.recording import record
from raclette.sim.log import inspector_of, short_hash

if TYPE_CHECKING:
    from raclette.sim.harness.world import EngineWorld

CHAIN_ID = 7
# Values of `Replica.dies_when`: crash just after a send (WORD) or a finalisation (FINAL), if a write of the same event
# is still to come. This exposes an engine that acts before it has persisted what it must remember.
WORD, FINAL = "word", "final"
_CHAIN_EFFECTS = (Adopt, Finalize, Certify)
_SEND_EFFECTS = (Broadcast, Publish, Send)


@dataclass
class Disk:
    """What a replica restarts from. A write is a record (`Persist`), or a final block with its certificate.

    `write` puts it in the `journal`, of which a crash keeps only a prefix. `sync` moves it to `records` or `finals`.
    """

    records: dict[bytes, bytes] = field(default_factory=dict)
    finals: list[tuple[Block, bytes]] = field(default_factory=list)
    # Used only with `world.keeps_all_blocks`, where blocks that are not final survive too: adopted blocks (parents
    # first) and certificates by hash, and the head's hash (empty: none). These and `finals` then bypass the journal.
    blocks: dict[bytes, Block] = field(default_factory=dict)
    certificates: dict[bytes, bytes] = field(default_factory=dict)
    head: bytes = b""
    journal: list[Persist | tuple[Block, bytes]] = field(default_factory=list)

    def write(self, entry: Persist | tuple[Block, bytes]) -> None:
        """Append an unsynced write."""
        self.journal.append(entry)

    def barrier(self) -> None:
        """Sync the journal if it contains a record. A node does this before it sends anything."""
        if self.journal and any(isinstance(entry, Persist) for entry in self.journal):
            self.sync()

    def store(self, entry: Persist | tuple[Block, bytes]) -> None:
        """Make one write durable. A record with the value None deletes its key."""
        if not isinstance(entry, Persist):
            self.finals.append(entry)
        elif entry.value is None:
            self.records.pop(entry.key, None)
        else:
            self.records[entry.key] = entry.value

    def sync(self, count: int | None = None) -> None:
        """Make the first `count` unsynced writes durable (all by default); the others are lost."""
        for entry in self.journal[:count]:
            self.store(entry)
        self.journal.clear()


def is_crash_point(kind: str, effects: Sequence[Effect], index: int) -> bool:
    """Return whether a crash point of this kind (WORD or FINAL) follows `effects[index]`."""
    is_of_kind = isinstance(effects[index], Finalize if kind == FINAL else _SEND_EFFECTS)
    return is_of_kind and any(isinstance(effect, Persist | Finalize) for effect in effects[index + 1 :])


def apply_to_chain(chain: LightChain, effect: Effect) -> None:
    """Execute an effect that concerns the chain, and ignore any other. Raises InvariantBroken for an unknown block."""
    if not isinstance(effect, _CHAIN_EFFECTS):
        return
    if chain.header(effect.block_hash) is None:
        raise InvariantBroken(f"{type(effect).__name__} names a block that the chain does not have")
    if isinstance(effect, Adopt):
        chain.adopt(effect.block_hash)
    elif isinstance(effect, Finalize):
        chain.finalize(effect.block_hash, effect.certificate)
    else:
        chain.keep_certificate(effect.block_hash, effect.certificate)


def blocks_between(chain: LightChain, low: int, high: int) -> list[Block]:
    """Return the canonical blocks above height `low` and below `high`, oldest first."""
    headers = filter(None, map(chain.canonical, range(low + 1, high)))
    return list(filter(None, (chain.block(header.hash) for header in headers)))


def feed(engine: Engine, chain: LightChain, event: Event | bytes) -> tuple[Effect, ...]:
    """Pass an event to an engine outside any world, or a transaction to its chain, and return the effects.

    Only the effects on the chain are executed.
    """
    if isinstance(event, bytes):
        chain.submit(event)
        return ()
    effects = engine.handle(event)
    record("alone", event, effects)  # for the transcript of a failed conformance test
    for effect in effects:
        apply_to_chain(chain, effect)
    return effects


def replica_name(place: int, number: int | None = None) -> str:
    """Return the name of the instance at this place. A twin at place 4 that shares the key of r1 is r1'(4)."""
    return f"r{place}" if number in (None, place) else f"r{number}'({place})"


class Replica:
    """One running engine instance. `place` is its index in the world, and `number` the index of its key.

    The two differ only for the second of two *twins*: instances that share a key, and therefore equivocate.

    The object outlives crashes. It is down until `start`, which rebuilds `chain` from `disk`, calls `boot` for a new
    `engine`, and hands it `Started`. Events then go through `handle` until `crash`.
    """

    def __init__(self, world: EngineWorld, place: int, number: int, node_id: bytes) -> None:
        self.world = world
        self.place = place
        self.number = number
        self.node_id = node_id
        self.disk = Disk()
        self.up = False
        # Name -> due time (ns, on the world's clock). `world.timer` adds an entry; removing it cancels the timer.
        self.timers: dict[str, int] = {}
        # The world appends to these two histories, and a crash does not clear them.
        self.finalized: list[bytes] = []  # if honest: hashes of the final blocks from height 1 on, without gaps
        self.sent: list[Message] = []
        self.boots = 0  # the number of calls of `start`
        self.skew = 0  # ns by which the local clock is ahead
        self.power = 0  # hashes per second; 0 if it does not mine
        # The replica crashes after carrying out this many more effects; -1 if no such crash is planned.
        self.dies_after = -1
        # The kind of crash point at which it crashes next: WORD or FINAL; empty: none.
        self.dies_when = ""
        # Whoever sets `dies_after` or `dies_when` must also set this to a callback that calls `crash`. With the
        # default, the event's remaining effects are dropped but the replica stays up.
        self.on_death: Callable[[Replica], None] = lambda replica: None
        self.chain = LightChain(CHAIN_ID)  # blocks and transaction `pool`, in memory; a placeholder until `boot`
        self.engine: Any = None  # an `Engine` from `boot` on; `Any` lets checkers read its protocol's own fields
        # The engine's request for the proof of work that is being searched; None while it is not mining.
        self.search: Seal | None = None
        # Counts the changes of `search`, so that the result of a replaced search is ignored.
        self._searches = 0
        # The latest time (ns) that `clock` has returned.
        self._shown = 0

    @property
    def name(self) -> str:
        """Display name."""
        return replica_name(self.place, self.number)

    @property
    def height(self) -> int:
        """Height of the last final block."""
        return self.chain.finalized.number

    @property
    def view(self) -> int:
        """Current view, for an engine that has views."""
        return int(self.engine.core.view)

    @property
    def honest(self) -> bool:
        """Whether the replica is not Byzantine."""
        return self.number not in self.world.liars

    @property
    def clock(self) -> int:
        """Local time (ns), including skew."""
        # A process's clock is monotonic, even if the skew is reduced.
        if (now := self.world.now + self.skew) > self._shown:
            self._shown = now
        return self._shown

    def new_chain(self) -> LightChain:
        """Create the empty chain on which the replica starts."""
        return self.world.new_chain()

    def boot(self, chain: LightChain, records: Mapping[bytes, bytes]) -> None:
        """Create the engine on this chain with these records; it gets no event yet."""
        self.up = True
        self.chain = chain
        self.engine = self.world.new_engine(self.node_id, chain, records, self.place)
        for checker in self.world.checkers:
            checker.booted(self, records)

    def start(self) -> None:
        """Start the engine from the contents of the disk."""
        self.boots += 1
        self.dies_after = -1
        self.dies_when = ""
        self._shown = 0
        self.timers.clear()
        chain = self.new_chain()
        for block in self.disk.blocks.values():
            chain.check(block)  # also stores the block
            if block.hash in self.disk.certificates:
                chain.keep_certificate(block.hash, self.disk.certificates[block.hash])
        for block, certificate in self.disk.finals:
            chain.check(block)
            chain.adopt(block.hash)
            chain.finalize(block.hash, certificate)
        if self.disk.head:
            chain.adopt(self.disk.head)
        self.boot(chain, self.disk.records)
        if self.boots > 1:
            self.world.note(self, "restart", {"wiped": False})
        self.handle(Started(self.clock))

    def handle(self, event: Event) -> tuple[Effect, ...]:
        """Pass an event to the engine, execute its effects in order, show them to the checkers, and return them.

        If a planned crash interrupts them, the result still includes those that were not executed.
        """
        if not self.up:
            return ()
        world = self.world
        world.count(self, event)  # updates the run's digest, and detects a livelock
        effects: tuple[Effect, ...] = self.engine.handle(event) if world.sink is None else self._handle_logged(event)
        if world.trace is not None:
            world.trace.append((self.place, event, effects))
        adopted = False
        for index, effect in enumerate(effects):
            if self.dies_after >= 0:
                if self.dies_after == 0:
                    self._die_during(event, effects[:index])
                    return effects
                self.dies_after -= 1
            adopted = adopted or isinstance(effect, Adopt)
            self.carry_out(effect)
            if self.dies_when and is_crash_point(self.dies_when, effects, index):
                self._die_during(event, effects[: index + 1])
                return effects
        for checker in world.checkers:
            try:
                checker.after(self, event, effects)
            except Violation as violation:
                violation.report()
        if adopted and self.chain.pool:
            world.at(0, lambda: self.handle(Pending(self.clock)))  # transactions still wait on the new head
        return effects

    def _handle_logged(self, event: Event) -> tuple[Effect, ...]:
        self._log(event)
        world, inspector = self.world, inspector_of(self.world.sink)
        engine: Engine = self.engine
        if inspector and inspector.introduce([(each.node_id, each.name) for each in world.instances]):
            return inspector.run_step(world.now - world.start_time, self.place, engine, engine.handle, event)
        return engine.handle(event)

    def _log(self, event: Event) -> None:
        """Log a timer or a fetched block. The world logs messages, since it knows when they were sent."""
        if isinstance(event, TimerFired):
            self.world.note(self, "timer", {"name": event.name})
        elif isinstance(event, BlockReceived):
            self.world.note(self, "fetched", {"height": event.block.number, "block": short_hash(event.block.hash)})

    def _die_during(self, event: Event, executed: tuple[Effect, ...]) -> None:
        """Crash after these effects of the event."""
        if inspector := inspector_of(self.world.sink):
            inspector.interrupt(self.place, len(executed))
        for checker in self.world.checkers:
            try:
                checker.interrupted(self, event, executed)
            except Violation as violation:
                violation.report()
        self.world.crashed_mid_event += 1
        self.on_death(self)

    def carry_out(self, effect: Effect) -> None:
        """Execute one effect. The frequent kinds are tested here, and the rest in `_carry_out_rare`."""
        world = self.world
        if isinstance(effect, SetTimer):
            world.timer(self, effect.name, effect.delay)
        elif isinstance(effect, _SEND_EFFECTS):
            self.disk.barrier()
            world.say(self, effect)  # sends the message
        elif isinstance(effect, Persist):
            self.disk.write(effect)
        elif isinstance(effect, CancelTimer):
            self.timers.pop(effect.name, None)
        else:
            self._carry_out_rare(effect)

    def _carry_out_rare(self, effect: Effect) -> None:
        world = self.world
        match effect:
            case Adopt():
                self._adopt(effect)
            case Finalize():
                self._finalize(effect)
            case Certify(block_hash, certificate):
                apply_to_chain(self.chain, effect)
                if world.keeps_all_blocks:
                    self.disk.certificates[block_hash] = certificate
            case Fetch():  # asks peers for a block, so it syncs the disk as a send does
                self.disk.barrier()
                world.fetch(self, effect)
            case Accuse():
                world.accusations.append((self.place, effect))
            case Seal():
                self._seal(effect)
            case StopSealing():
                self._set_search(None)

    def _adopt(self, effect: Adopt) -> None:
        apply_to_chain(self.chain, effect)
        world, block_hash = self.world, effect.block_hash
        if world.keeps_all_blocks:
            # The chain of a node keeps every checked block; only the head's own path matters after a restart.
            self.disk.head = block_hash
            ancestor = self.chain.block(block_hash)
            path = []
            while ancestor is not None and ancestor.number and ancestor.hash not in self.disk.blocks:
                path.append(ancestor)
                ancestor = self.chain.block(ancestor.parent_hash)
            self.disk.blocks.update((block.hash, block) for block in reversed(path))
        head = self.chain.head
        world.note(self, "head", {"height": head.number, "block": short_hash(head.hash)}, (head,))

    def _finalize(self, effect: Finalize) -> None:
        block_hash, certificate = effect.block_hash, effect.certificate
        block = self.chain.block(block_hash)
        if block is None:
            raise Violation("finality", f"{self.name} finalised a block that it does not have", self.number)
        previous_height = self.height
        apply_to_chain(self.chain, effect)
        if self.world.keeps_all_blocks:
            # The ancestors are in `disk.blocks`, so a restart needs only the last final block.
            self.disk.finals = [(block, certificate)]
        else:
            for ancestor in blocks_between(self.chain, previous_height, block.number):
                self.disk.write((ancestor, self.chain.certificate(ancestor.hash)))
            self.disk.write((block, certificate))
        self.world.note(self, "final", {"height": block.number, "block": short_hash(block_hash)}, (block.header,))
        self.world.on_finalize(self, block, certificate)

    def _set_search(self, effect: Seal | None) -> None:
        self.search = effect
        self._searches += 1

    def _seal(self, effect: Seal) -> None:
        """Replace the running search by one for this header. Its duration is drawn at random, by `power`."""
        self._set_search(effect)
        world, search_number = self.world, self._searches

        def finish_search() -> None:
            header = world.sealed(effect) if self._searches == search_number else None
            if header is not None:
                self._set_search(None)
                world.note(self, "found", {"height": header.number, "block": short_hash(header.hash)}, (header,))
                self.handle(Sealed(self.clock, header))

        duration = world.search_time(self, effect.target)
        if duration is not None:
            world.at(duration, finish_search)

    def crash(self, kept: int | None = None, *, wipe: bool = False) -> None:
        """Crash. The first `kept` unsynced writes survive (None: a random number). `wipe` erases the whole disk."""
        if not self.up:
            return
        self.up = False
        self.dies_after = -1
        self.dies_when = ""
        self._set_search(None)
        self.disk.sync(self.world.rng.between(0, len(self.disk.journal)) if kept is None else kept)
        if wipe:
            self.disk = Disk()
        self.timers.clear()
        self.world.note(self, "crash", {"wiped": wipe})

    def submit(self, transaction: bytes) -> None:
        """Add a client's transaction to the pool. If that was empty, `Pending` tells the engine that there is work."""
        if not self.up:
            return
        if self.world.sink is not None:
            self.world.note(self, "submit", {"transaction": transaction.hex()})
        was_empty = not self.chain.pool
        self.chain.submit(transaction)
        if was_empty and self.chain.pool:
            self.handle(Pending(self.clock))
