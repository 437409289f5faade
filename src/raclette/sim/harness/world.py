"""Discrete-event simulation of consensus engines alone, fast enough to test them under many random faults.

There is no node, ledger or gossip, so a run takes tens of milliseconds. Each *instance* (a `Replica`) passes events to
one engine, and calls the world to carry out the engine's effects: messages, timers, block requests and mining. A test
calls `start`, sets faults, submits transactions, and advances the time with a `run_` method.

A message goes through `say` (choose the receivers), `gate` (check its encoding and signatures), `deliver` (lose, delay
or repeat it) and `receive`. A forged one goes through `tell` instead of `gate`. Each link has its own random stream, so
removing a message leaves the draws of other links unchanged.

- An instance's *place* is its index in `EngineWorld.instances`, and its *number* the index of its key in `ids`.
- *Twins* are two instances with one number, which therefore equivocate. With four ids and `twins=[1]`, the places 1
  and 4 both have the number 1.
- A *liar* is a Byzantine instance: a twin, or one whose messages the test may replace through `twist`.
- A *claim* is a signature with its author and the signed digest. A *seal* is a proof of work. Both are simulated.

`Checker`s watch the invariants. `Violation.report()` raises, unless the user has turned that invariant off; the code
after such a call handles that case.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from heapq import heapify, heappop, heappush
from typing import Any, ClassVar

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Engine, EngineFactory, EngineSetup
from raclette.engine.effects import Accuse, Broadcast, Effect, Fetch, Publish, Seal, Send
from raclette.engine.events import BlockReceived, Event, Received, TimerFired
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message, carries_block, is_closed
from raclette.primitives.errors import DecodeError, PeerFault
from raclette.primitives.randomness import Random, mix64
from raclette.primitives.signing import Claim, IdealSignatures
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.nakamoto.seal import IdealSeal
from raclette.sim import fixed_point
from raclette.sim.harness.checker import Checker, Violation
from raclette.sim.harness.replica import CHAIN_ID, Replica
from raclette.sim.log import Entry, Witness, short_hash, watched

EPOCH_S = 1_700_000_000  # the Unix time of genesis, at which the virtual clock starts
# First numbers of the independent random streams: one for each directed link, and one for each instance's mining.
_STREAM_LINKS = 1 << 20
_STREAM_SEALING = 1 << 40
# For callers that emulate a node's sync: the interval at which a miner offers its head to its peers again.
GREETING_NS = SECOND
# One in `NON_VALIDATOR_ONE_IN` of a liar's messages seems to come from this arbitrary node id, so that engines cannot
# take the delivering peer for the author. No instance has the id, so requests to it go unanswered.
NON_VALIDATOR = bytes((0xB1, 0)) * 16
NON_VALIDATOR_ONE_IN = 4
_MASK = (1 << 64) - 1


@dataclass(frozen=True, slots=True)
class Sync:
    """Stands for the response to a `Fetch` when `drops` is asked whether to lose it. It is never delivered."""

    kind: ClassVar[str] = "sync"

    def claims(self) -> tuple[Claim, ...]:
        return ()


SYNC = Sync()

type Twist = Callable[[Replica, Message], Mapping[int, Sequence[Message]] | None]
"""Hook that maps receivers' places to what they get instead of a liar's message. Others, or all if None, get that."""


class EngineWorld:
    """A simulated network of engines, with its virtual clock and event queue.

    Args:
        factory: makes each engine, with the protocol's `parameters`. `factories` overrides it by place.
        ids: the node ids of the n validators, which take the places 0 to n-1.
        twins: the numbers that get a second instance, in the next places.
        liars: the other Byzantine numbers.
        observers: how many instances without a vote take the last places. Their numbers equal their places.
        keeps_all_blocks: whether disks also keep adopted blocks that are not final.
        power: hashes per second, by number; empty if nobody mines.
        sink: receives the log.
    """

    replica_type: ClassVar[type[Replica]] = Replica
    EVENTS_MAX = 400_000  # a longer run counts as a livelock

    def __init__(
        self,
        factory: EngineFactory,
        parameters: Mapping[str, Any],
        ids: Sequence[bytes],
        *,
        seed: int = 1,
        twins: Iterable[int] = (),
        liars: Iterable[int] = (),
        observers: int = 0,
        factories: Mapping[int, Callable[[EngineSetup], Engine]] | None = None,
        checkers: Sequence[Checker] = (),
        keeps_all_blocks: bool = False,
        power: Sequence[int] = (),
        sink: Callable[[Entry], None] | None = None,
    ) -> None:
        self.seed = seed
        self.rng = Random(seed)  # for draws without a stream of their own, such as the delay of a fetch
        self.start_time = self.now = EPOCH_S * SECOND
        self.genesis = Header(parent_hash=bytes(32), number=0, timestamp=EPOCH_S, extra_data=b"hunt")
        self.signatures = IdealSignatures(b"world")
        self.seal = IdealSeal(b"world")
        self.ids = list(ids)
        self.parameters = dict(parameters)
        self.factory = factory
        self.factories = dict(factories or {})
        self.checkers = list(checkers)
        self.keeps_all_blocks = keeps_all_blocks
        self.sink = sink
        # If set to a list, it collects (place, event, effects) of every event.
        self.trace: list[tuple[int, Event, tuple[Effect, ...]]] | None = None
        self.events = 0  # handled by all engines together
        # Running hash of the times and places of all events, by which runs are compared.
        self.digest = mix64(seed)
        # Whether honest messages are encoded, decoded and verified. Passing them as objects is twice as fast.
        self.wire = True
        self.crashed_mid_event = 0  # crashes that cut an event's effects short
        # The network's faults, which a test may change at any time.
        self.delay = (1, 10)  # shortest and longest, in ms
        self.loss_percent = 0
        self.duplicate_percent = 0
        # Returns True if the network loses this message from sender to receiver.
        self.drops: Callable[[Replica, Replica, Message], bool] = lambda sender, receiver, message: False
        self.twist: Twist | None = None
        # Called for each message that a liar's instance receives, before it is handled.
        self.overhear: Callable[[Replica, Message], None] | None = None
        self.accusations: list[tuple[int, Accuse]] = []  # (accuser's place, accusation)
        # Reasons for which a check of this run was skipped.
        self.excuses: set[str] = set()
        self.decided: dict[int, bytes] = {}  # unused; the checker of agreement has its own table
        self.submitted: dict[bytes, None] = {}  # all clients' transactions, as an ordered set
        # Counts of messages: sent (by kind), lost on a link, and refused as malformed or falsely signed.
        self.messages: Counter[str] = Counter()
        self.lost = 0
        self.refused = 0
        # Heap of (due time, sequence number, action); `_order` is the last sequence number.
        self._queue: list[tuple[int, int, Callable[[], object]]] = []
        self._order = 0
        # The action of each timer's latest setting, by (place, name).
        self._timers: dict[tuple[int, str], Callable[[], None]] = {}
        twins = list(twins)
        self.liars: set[int] = {*twins, *liars}  # numbers, not places
        validator_count = len(self.ids)
        make_replica = self.replica_type  # takes (world, place, number, node id)
        self.instances = [make_replica(self, n, n, self.ids[n]) for n in range(validator_count)]
        self.instances += [make_replica(self, validator_count + i, n, self.ids[n]) for i, n in enumerate(twins)]
        for extra in range(observers):
            place = len(self.instances)
            observer_id = bytes((0xB0, extra)) * 16  # arbitrary 32 bytes
            self.instances.append(make_replica(self, place, place, observer_id))
        # Random streams: of mining by place, and of links by (sender's place, receiver's place).
        self.sealing = [Random(seed, _STREAM_SEALING + instance.place) for instance in self.instances]
        self._links: dict[tuple[int, int], Random] = {}
        self._voters = frozenset(self.ids)  # all validators, unlike the property `voters`
        for instance in self.instances:
            instance.power = power[instance.number] if power and instance.number < validator_count else 0

    def start(self) -> None:
        """Start every instance."""
        for instance in self.instances:
            instance.start()

    def new_chain(self) -> LightChain:
        """Return a chain that holds only genesis."""
        return LightChain(CHAIN_ID, self.genesis)

    def new_engine(self, node_id: bytes, chain: LightChain, records: Mapping[bytes, bytes], place: int = -1) -> Engine:
        """Create an engine on `chain` and its stored `records`. `place` selects the factory; -1 gives the default."""
        beneficiary = node_id[:20]  # the address for its block rewards
        signer = watched(self.signatures.signer(node_id), self.sink)
        setup = EngineSetup(self.parameters, chain, signer, beneficiary, dict(records))
        return self.factories.get(place, self.factory)(setup)

    # --- queries ------------------------------------------------------------------------------------------------------

    @property
    def replicas(self) -> list[Replica]:
        """The honest ones among `instances`, up or down, including observers."""
        return [instance for instance in self.instances if instance.number not in self.liars]

    @property
    def alive(self) -> list[Replica]:
        """Honest instances that are up."""
        return [instance for instance in self.replicas if instance.up]

    @property
    def voters(self) -> list[Replica]:
        """Return the honest replicas that are up, without observers."""
        return [replica for replica in self.alive if replica.number < len(self.ids)]

    def find_header(self, asking: Replica, block_hash: bytes) -> Header | None:
        """Look up a header at `asking`, then at all honest replicas."""
        known = (replica.chain.header(block_hash) for replica in (asking, *self.replicas))
        return next((header for header in known if header is not None), None)

    def __getitem__(self, place: int) -> Replica:
        return self.instances[place]

    def included_everywhere(self, transactions: Iterable[bytes]) -> bool:
        """Return whether these transactions are on the canonical chain of every running honest replica."""
        wanted = list(transactions)
        return all(transaction in instance.chain.included for instance in self.alive for transaction in wanted)

    def have_all(self, replicas: Iterable[Replica]) -> bool:
        """Return whether these replicas have all submitted transactions on their canonical chains."""
        # This runs after every event, so it compares views of keys, which is fast.
        sent = self.submitted.keys()
        return all(sent <= replica.chain.included.keys() for replica in replicas)

    @property
    def elapsed_ms(self) -> int:
        """Virtual milliseconds since the beginning."""
        return (self.now - self.start_time) // MILLISECOND

    def note(self, replica: Replica, what: str, detail: dict[str, Any], about: Any = None) -> None:
        """Write a log entry if there is a sink. A sink that is a `Witness` also gets the object concerned, `about`."""
        if self.sink is None:
            return
        entry = Entry(self.now - self.start_time, replica.place, what, detail)
        if isinstance(self.sink, Witness):
            self.sink.see(entry, about)
        else:
            self.sink(entry)

    def excuse(self, reason: str) -> None:
        """Record why a check is skipped or relaxed in this run; `raclette hunt` lists the reasons."""
        self.excuses.add(reason)

    def count(self, replica: Replica, event: Event) -> None:
        """Count an event, and fold its time and place into `digest`. Raises Violation above `EVENTS_MAX` events."""
        self.events += 1
        self.digest = mix64((self.digest + self.now + replica.place) & _MASK)
        if self.events > self.EVENTS_MAX:
            raise Violation("livelock", f"more than {self.EVENTS_MAX:,} events", replica.number)

    # --- control ------------------------------------------------------------------------------------------------------

    def at(self, delay: int, action: Callable[[], object]) -> None:
        """Schedule `action` in `delay` ns; actions due at the same time run in the order of scheduling."""
        self._order += 1
        heappush(self._queue, (self.now + delay, self._order, action))

    def run_for(self, ms: int) -> None:
        """Run for `ms` virtual milliseconds."""
        self.run_to(self.now + ms * MILLISECOND)

    def run_to(self, end: int) -> None:
        """Run until the virtual time `end` (ns)."""
        queue = self._queue
        while queue and queue[0][0] <= end:
            self.now, _, action = heappop(queue)
            action()
        self.now = end

    def run_until(self, condition: Callable[[], bool], ms: int) -> bool:
        """Run until `condition` holds after an event, at most for `ms`; return whether it holds."""
        end = self.now + ms * MILLISECOND
        while not condition():
            if not self._queue or self._queue[0][0] > end:
                self.now = end
                return condition()
            self.now, _, action = heappop(self._queue)
            action()
        return True

    def run_actions(self, count: int, until: Callable[[], bool] = lambda: False) -> bool:
        """Run at most `count` queued actions, stopping when `until` holds; return whether it does."""
        while not until():
            if not self._queue or count <= 0:
                return False
            self.now, _, action = heappop(self._queue)
            action()
            count -= 1
        return True

    def skip_to(self, now: int) -> None:
        """Advance the time to `now` (ns) without running anything; overdue actions become due then."""
        self.now = now
        self._queue = [(max(due, now), order, action) for due, order, action in self._queue]
        heapify(self._queue)

    def submit(self, *transactions: bytes, to: Iterable[int] | None = None) -> None:
        """Submit transactions to all instances, or to the places in `to`."""
        places = list(to) if to is not None else range(len(self.instances))
        for transaction in transactions:
            self.submitted[transaction] = None
            for place in places:
                self.instances[place].submit(transaction)

    def settle(self, absent: Collection[int] = ()) -> None:
        """Prepare a liveness check: end link faults, have all but the places `absent` up, and resubmit transactions."""
        self.loss_percent = self.duplicate_percent = 0
        self.delay = (1, 10)
        self.drops = lambda sender, receiver, message: False
        for instance in self.instances:
            instance.dies_after, instance.dies_when = -1, ""  # cancels planned crashes
            if instance.place in absent:
                instance.crash(kept=0)  # all unsynced writes are lost
            elif not instance.up:
                instance.start()
        self.submit(*self.submitted)

    def crash(self, place: int) -> None:
        """Stop an instance; a drawn part of its unsynced writes is lost."""
        self.instances[place].crash()

    def restart(self, place: int) -> None:
        """Restart an instance from its disk."""
        self.instances[place].start()

    def withhold(self, *kinds: str) -> None:
        """Lose every message of these kinds from now on. Like `isolate`, this replaces the previous `drops`."""
        self.drops = lambda sender, receiver, message: message.kind in kinds

    def isolate(self, *places: int) -> None:
        """Cut these instances off from the others (not from each other)."""
        inside = set(places)
        self.drops = lambda sender, receiver, message: (sender.place in inside) != (receiver.place in inside)

    def heal(self) -> None:
        """Reset `drops`. Random loss, duplication and delays stay as they are."""
        self.drops = lambda sender, receiver, message: False

    # --- effects of replicas ------------------------------------------------------------------------------------------

    def timer(self, replica: Replica, name: str, delay: int) -> None:
        """Set a timer, replacing one of that name."""
        key = replica.place, name

        def fire() -> None:
            # Queue entries are never removed, so ignore a timer that was set again or cancelled since.
            if self._timers[key] is fire and replica.timers.pop(name, None) is not None:
                replica.handle(TimerFired(replica.clock, name))

        replica.timers[name] = self.now + delay  # the replica cancels a timer by removing this entry
        self._timers[key] = fire
        self.at(delay, fire)

    def search_time(self, replica: Replica, target: int) -> int | None:
        """Draw the time (ns) that the replica needs to find a proof of work; None if it does not mine."""
        if replica.power <= 0:
            return None
        mean = ((1 << 256) // (target + 1)) * SECOND // replica.power  # expected hashes / hash rate
        return 1 + fixed_point.exponential(mean, self.sealing[replica.place].next64())

    def sealed(self, effect: Seal) -> Header | None:
        """Return the header with its proof of work. An override may return None for a search that found nothing."""
        return self.seal.seal(effect.header)

    def say(self, sender: Replica, effect: Broadcast | Publish | Send) -> None:
        """Send a message to the effect's receivers; a Byzantine sender's may be replaced for each receiver."""
        message = effect.message
        replacements: Mapping[int, Sequence[Message]] | None = None
        if sender.number in self.liars:
            replacements = self.twist(sender, message) if self.twist is not None else None
        else:
            for checker in self.checkers:
                try:
                    checker.said(sender, message)
                except Violation as violation:
                    violation.report()
        verified = self.gate(sender, message)
        sender.sent.append(message)
        voters = self.audience(sender)
        targets: Collection[bytes] | None  # the receivers' node ids
        if isinstance(effect, Send):
            targets = (effect.peer,)
        elif isinstance(effect, Broadcast):
            targets = voters
        else:
            targets = None  # `Publish` reaches every instance, observers too
        for receiver in self.instances:
            if receiver is sender or (targets is not None and receiver.node_id not in targets):
                continue
            if replacements is not None and receiver.place in replacements:
                for lie in replacements[receiver.place]:
                    self.tell(sender, receiver, lie)
            elif verified is not None:
                self.deliver(sender, receiver, verified)

    def audience(self, sender: Replica) -> Collection[bytes]:
        """Return the node ids that the sender's broadcasts reach. A world with validator changes overrides this."""
        return self._voters

    def tell(self, sender: Replica, receiver: Replica, message: Message) -> None:
        """Deliver a forged message if it decodes and its signatures are valid, whatever `wire` says."""
        try:
            # A receiver that has not started yet has no engine.
            decoded: Message = (receiver.engine or sender.engine).decode(sender.engine.encode(message))
        except DecodeError:
            self.refused += 1
            return
        if all(self.signatures.holds(claim) for claim in decoded.claims()):
            # The encoding omits a block's body, so attach it again.
            if carries_block(decoded) and carries_block(message) and message.block is not None:
                decoded = decoded.with_block(message.block)
            self.deliver(sender, receiver, decoded)
        else:
            self.refused += 1

    def deliver(self, sender: Replica, receiver: Replica, message: Message) -> None:
        """Send one copy over one link, subject to the link's faults."""
        self.messages[message.kind] += 1
        link_rng = self._links.get((sender.place, receiver.place))
        if link_rng is None:
            stream = _STREAM_LINKS + 1024 * sender.place + receiver.place  # distinct for up to 1024 instances
            link_rng = self._links[sender.place, receiver.place] = Random(self.seed, stream)
        # Each message takes exactly two draws, so that its fate does not shift those of later ones. Different shifts of
        # the first decide loss, relaying and duplication.
        fault_draw, delay_draw = link_rng.next64(), link_rng.next64()
        if self.drops(sender, receiver, message) or fault_draw % 100 < self.loss_percent:
            self.lost += 1
            if self.sink is not None:
                detail = {"kind": message.kind, "to": receiver.place, "sent": self.now - self.start_time, "why": "lost"}
                self.note(sender, "lost", detail, message)
            return
        min_ms, max_ms = self.delay
        # Any peer may relay a message that a Byzantine replica has signed.
        is_relayed = sender.number in self.liars and (fault_draw >> 40) % NON_VALIDATOR_ONE_IN == 0
        arrive = self.arrival(sender, receiver, message, NON_VALIDATOR if is_relayed else sender.node_id)
        self.at(self._delay_ns(min_ms, max_ms, delay_draw), arrive)
        if self.duplicate_percent and (fault_draw >> 32) % 100 < self.duplicate_percent:
            self.at(self._delay_ns(min_ms, 2 * max_ms, mix64(delay_draw)), self.arrival(sender, receiver, message))

    @staticmethod
    def _delay_ns(min_ms: int, max_ms: int, draw: int) -> int:
        """Map a uniform 64-bit `draw` to a delay in ns between `min_ms` and `max_ms` ms."""
        return min_ms * MILLISECOND + (draw * ((max_ms - min_ms) * MILLISECOND + 1) >> 64)

    def arrival(
        self, sender: Replica, receiver: Replica, message: Message, peer: bytes | None = None
    ) -> Callable[[], None]:
        """Return the action, for `at`, that delivers the message from `peer` (by default the sender)."""
        peer = sender.node_id if peer is None else peer
        return partial(self.receive, sender, receiver, message, peer, self.now)

    def receive(self, sender: Replica, receiver: Replica, message: Message, peer: bytes, sent: int) -> None:
        """Pass a message that was sent at the time `sent` to the receiver, if it is up."""
        if not receiver.up:
            return
        if self.sink is not None:
            sent_after_start = sent - self.start_time
            detail = {"kind": message.kind, "from": sender.place, "sent": sent_after_start, "what": describe(message)}
            self.note(receiver, "receive", detail, message)
        if self.overhear is not None and receiver.number in self.liars:
            self.overhear(receiver, message)
        receiver.handle(Received(receiver.clock, peer, message))

    def gate(self, sender: Replica, message: Message) -> Message | None:
        """Return an engine's own message as its receivers decode it; without `wire`, unchecked.

        Reports a Violation if it changes, or has an invalid signature. In the latter case the result is None.
        """
        if not self.wire:
            return message
        decoded: Message = sender.engine.decode(sender.engine.encode(message))
        if is_closed(decoded):
            return message  # left undecoded, like a message of a former validator set, so it cannot be verified
        if not all(self.signatures.holds(claim) for claim in decoded.claims()):
            Violation("wire", f"{sender.name} sent a {message.kind} with a false claim", sender.number).report()
            return None
        if carries_block(decoded) and carries_block(message) and message.block is not None:
            decoded = decoded.with_block(message.block)  # the encoding omits the body
        if decoded != message:
            Violation("wire", f"{message!r} changed on the wire to {decoded!r}", sender.number).report()
        return decoded

    def fetch(self, replica: Replica, effect: Fetch) -> None:
        """Emulate sync: after one round trip, transfer the requested block from the named peer."""
        # Twins share a node id, so there may be two.
        sources = [instance for instance in self.instances if instance.node_id == effect.peer and instance.up]

        def answer() -> None:
            for source in sources:
                if source.up and source.chain.block(effect.block_hash) and not self.drops(source, replica, SYNC):
                    self.transfer(source, replica, effect.block_hash)
                    return

        min_ms, max_ms = self.delay
        self.at(self._delay_ns(2 * min_ms, 2 * max_ms, self.rng.next64()), answer)

    def transfer(self, source: Replica, replica: Replica, block_hash: bytes) -> None:
        """Deliver a block of `source` and the ancestors that `replica` lacks, oldest first, with certificates.

        As in a node (`BlockQueue`), descendants of a rejected block are not delivered, since each would request it
        again.
        """
        path: list[Block] = []
        block = source.chain.block(block_hash)
        while block is not None and replica.chain.header(block.hash) is None:
            path.append(block)
            block = source.chain.block(block.parent_hash)
        for block in reversed(path):
            if not self.give_block(replica, source.node_id, block, source.chain.certificate(block.hash)):
                return

    def give_block(self, replica: Replica, peer: bytes, block: Block, certificate: bytes) -> bool:
        """Deliver a block as sync does, with its certificate only if that is valid; return whether it was stored."""
        try:
            claims = replica.engine.check_certificate(block.header, certificate) if certificate else ()
            is_valid = all(map(self.signatures.holds, claims))
        except PeerFault:
            is_valid = False
        replica.handle(BlockReceived(replica.clock, peer, block, certificate if is_valid else b""))
        return replica.chain.header(block.hash) is not None

    def on_finalize(self, replica: Replica, block: Block, certificate: bytes) -> None:
        """Show an honest instance's final block to the checkers, and record it in `replica.finalized`."""
        if not replica.honest:
            return
        for checker in self.checkers:
            try:
                checker.finalized(replica, block, certificate)
            except Violation as violation:
                violation.report()
        if block.number == len(replica.finalized) + 1:  # append only the next height, never a repeated one
            replica.finalized.append(block.hash)


def describe(message: Message) -> str:
    """Summarise a message by its view, height and hash, where it has them."""
    names = ("view", "round", "height", "final", "tip")
    parts = [f"{name}={value}" for name in names if isinstance(value := getattr(message, name, None), int)]
    header = getattr(message, "header", None)
    if header is not None:
        parts.append(f"block={header.number}/{short_hash(header.hash)}")
    elif hasattr(message, "block_hash"):
        parts.append(f"block={short_hash(message.block_hash)}")
    return ",".join(parts) or "-"


__all__ = ["EPOCH_S", "GREETING_NS", "Checker", "EngineWorld", "Replica", "Twist", "Violation", "describe"]
