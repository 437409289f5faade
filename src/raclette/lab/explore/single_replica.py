"""Harness that runs one replica at a time: delivers a round's inbox and captures the messages sent.

The state-space explorer tries many ways to deliver messages, so it needs a replica as a function: from a state and an
inbox to a new state and an outbox. Its `transitions.Machine` routes the messages, and uses `ReplicaHost` for the rest:

1. `boot` creates a replica: a consensus engine with a chain, a disk, and *checkers* that watch its invariants.
2. `deliver_inbox` changes a replica in place, and leaves what it sent in `outbox`.
3. `restart_from` gives the replica that results from a crash during such a delivery.
4. `fingerprint_of` hashes a replica's state, so that the explorer recognises states that it has seen.

An inbox has consensus messages, stand-ins for a node's block sync (`Ask`, `Answer`, `Offer`), and local inputs (`Wait`,
`Until`, `Find`, `Submit`). Whatever enters the outbox is a `Message`, with a `kind` and `claims` (its signatures).

Each replica has its own clock, and block timestamps are frozen, so that a block's hash does not depend on when it is
made. They advance only in *clocked* protocols (those with `slots`), whose rounds depend on them.
"""

from collections.abc import Callable, Hashable, Mapping, Sequence
from copy import copy
from dataclasses import dataclass
from typing import Any, ClassVar, NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Accuse, Broadcast, Effect, Fetch, Publish, Seal, Send, StopSealing
from raclette.engine.events import Event, Received, Sealed, TimerFired
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message
from raclette.engine.vote_counting import CountsVotes, VoteInfo
from raclette.lab.explore.copying import Copier
from raclette.lab.explore.fingerprints import Fingerprints, Signatures
from raclette.lab.hunt.parameters import WithDefaults
from raclette.primitives.signing import Claim, IdealSigner
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.kit.lab.lemmas import Lemmas
from raclette.sim.harness.adapter import Adapter
from raclette.sim.harness.replica import CHAIN_ID, Disk, Replica
from raclette.sim.harness.slots import slots_of
from raclette.sim.harness.world import Checker, EngineWorld, Violation, describe
from raclette.sim.log import short_hash

# Names of the host's own timers. At the first a miner finds a nonce; at the second it announces its head.
MINING_TIMER, OFFER_TIMER = "(found)", "(offer)"
# Mining time of the miner whose turn it is, and the extra time of each following miner.
MINING_NS, TURN_NS = SECOND, SECOND // 4
OFFER_NS = 2 * SECOND  # interval between a miner's announcements of its head
# Timestamps advance by this much on a restart, so that a rebuilt block differs.
RESTART_NS = SECOND
# Most timers fired in one wait; more are a livelock.
TIMERS_MAX = 1_000


@dataclass(frozen=True, slots=True)
class Ask:
    """A block request, sent for an engine's `Fetch`."""

    block_hash: bytes
    kind: ClassVar[str] = "sync"

    def claims(self) -> tuple[Claim, ...]:
        """Return no claims."""
        return ()


@dataclass(frozen=True, slots=True)
class Answer:
    """Blocks with their certificates, oldest first."""

    path: tuple[tuple[Block, bytes], ...]
    kind: ClassVar[str] = "sync"

    def claims(self) -> tuple[Claim, ...]:
        """Return no claims: the receiving host verifies the certificates."""
        return ()


@dataclass(frozen=True, slots=True)
class Blame:
    """Evidence against a node; recorded, but not delivered."""

    node_id: bytes
    kind: ClassVar[str] = "evidence"

    def claims(self) -> tuple[Claim, ...]:
        """Return no claims."""
        return ()


@dataclass(frozen=True, slots=True)
class Offer:
    """A head announcement, passed only to engines that do not know the block."""

    message: Any  # the protocol's own message, which has the head as its `header`
    kind: ClassVar[str] = "sync"

    def claims(self) -> tuple[Claim, ...]:
        """Return the wrapped message's claims."""
        claims: tuple[Claim, ...] = self.message.claims()
        return claims


class Wait(NamedTuple):
    """An input that advances the clock by `time` ns."""

    time: int


class Until(NamedTuple):
    """An input that advances the clock to `age` ns, unless it is already further."""

    age: int


class Find(NamedTuple):
    """An input that makes the replica find a nonce now."""


class Submit(NamedTuple):
    """A client's transaction."""

    transaction: bytes


class SentMessage(NamedTuple):
    """A sent message, for the node `to` or for all nodes (None)."""

    to: bytes | None
    message: Message


class Chain(LightChain):
    """A chain that can freeze timestamps: an engine dates its blocks by its clock minus `ahead` ns."""

    ahead = 0


class ExploredReplica(Replica):
    """One replica with its own clock (`age`: ns since it began), and its own checkers.

    The base class passes events to `engine` (`handle`), and executes the effects (`carry_out`) on `chain`, `disk` and
    `world`. `place` is the replica's index in the network, and `number` that of its key; they differ only if two
    replicas share a key. `boots` counts its starts, and `timers` maps each timer's name to the `age` when it is due.
    """

    world: ReplicaHost

    def __init__(self, world: ReplicaHost, place: int, number: int, checkers: list[Checker]) -> None:
        super().__init__(world, place, number, world.ids[number])
        self.age = 0
        self.checkers = checkers
        # What it has voted for at each position in the protocol (such as a round's phase), to detect equivocation.
        self.votes: dict[Hashable, bytes] = {}
        self.mining_header: Header | None = None  # the latest header that the engine asked to have mined

    @property
    def clock(self) -> int:
        return self.world.start_time + self.age

    @property
    def honest(self) -> bool:
        """Always true: Byzantine behaviour is modelled by forging the replica's messages."""
        return True

    def new_chain(self) -> LightChain:
        self.chain = Chain(CHAIN_ID, self.world.genesis)
        self._set_clock(self.age)
        return self.chain

    def carry_out(self, effect: Effect) -> None:
        if isinstance(effect, StopSealing):
            self.timers.pop(MINING_TIMER, None)
            return
        super().carry_out(effect)
        if isinstance(effect, Accuse) and effect.evidence:
            self.world.outbox.append(SentMessage(b"", Blame(effect.peer)))  # no node has the empty id

    def _seal(self, effect: Seal) -> None:
        """Start mining, or swap the header without resetting the timer. Miners find blocks in turn."""
        self.mining_header = effect.header
        # Miner h mod n is the fastest at height h; `turn` counts how far this miner comes after it.
        turn = (self.number - effect.header.number) % len(self.world.ids)
        self.timers.setdefault(MINING_TIMER, self.age + MINING_NS + turn * TURN_NS)

    def wait(self, duration_ns: int) -> None:
        """Advance the clock, firing timers in order."""
        until = self.age + duration_ns
        for _ in range(TIMERS_MAX):
            due, timer_name = min(((at, name) for name, at in self.timers.items()), default=(until + 1, ""))
            if due > until:
                self._set_clock(until)
                return
            self._set_clock(max(self.age, due))
            del self.timers[timer_name]
            self._fire_timer(timer_name)
        raise Violation(
            "livelock", f"{self.name}: {TIMERS_MAX} timers within {duration_ns // MILLISECOND} ms", self.number
        )

    def find_nonce(self) -> None:
        """Seal the header that is being mined."""
        self.timers.pop(MINING_TIMER, None)
        if self.mining_header is not None:
            header = self.world.seal.seal(self.mining_header)
            self.world.note(self, "found", {"height": header.number, "block": short_hash(header.hash)}, (header,))
            self.handle(Sealed(self.clock, header))

    def _set_clock(self, age: int) -> None:
        """Set the clock to `age` ns. Unless the protocol is clocked, offset it so that timestamps stand still."""
        self.age = age
        if isinstance(self.chain, Chain) and self.world.slots is None:
            restarts = self.boots - 1
            self.chain.ahead = age - RESTART_NS * restarts

    def _fire_timer(self, name: str) -> None:
        """Handle the expiry of the timer `name`."""
        if name == MINING_TIMER:
            self.find_nonce()
        elif name == OFFER_TIMER:
            self.timers[OFFER_TIMER] = self.age + OFFER_NS
            greeting = self.world.adapter.greeting(self)  # the message that announces the head
            if greeting is not None:
                self.world.outbox.append(SentMessage(None, Offer(greeting)))
        else:
            self.handle(TimerFired(self.clock, name))


class CrashPoint(NamedTuple):
    """What survives a crash at one moment of a delivery: the disk, and the history that checks need."""

    disk: Disk
    checkers: list[Checker]
    words: dict[Hashable, bytes]  # the replica's votes so far
    out: int  # how many messages of the outbox were sent before the crash


class ReplicaHost(EngineWorld):
    """The `world` of all replicas, of which one runs at a time.

    It replaces the event queue and the links of `EngineWorld`. From that class it keeps `ids` (node ids by number),
    `instances` (replicas by place, read here only for their identities), `seal` (proofs of work at no cost),
    `give_block` (import of a block) and `note` (logging).
    """

    def __init__(self, adapter: Adapter, nodes: int, overrides: Mapping[str, Any]) -> None:
        """Set up `nodes` replicas of the protocol that `adapter` describes; `overrides` overrides its parameters."""
        ids = [bytes((0xA0, number)) * 16 for number in range(nodes)]
        parameters = adapter.parameters(overrides, ids)
        # Any replica may turn out to be the Byzantine one. `adapter.seals` means that the protocol mines.
        super().__init__(
            adapter.factory(), parameters, ids, liars=range(nodes), keeps_all_blocks=adapter.seals, power=[1] * nodes
        )
        # Indexing a parameter that was omitted gives the protocol's default.
        self.parameters = WithDefaults(parameters, adapter.protocol, parameters)
        self.wire = False  # messages pass as objects, without encoding
        self.adapter = adapter
        self.slots = slots_of(adapter.protocol)  # None unless the protocol is clocked
        self.signatures = Signatures(b"world")
        # Objects of these types are no part of a replica's state: copies share them, and fingerprints (hashes by which
        # equal states are recognised) ignore them.
        shared_types = (ReplicaHost, IdealSigner, Signatures)
        self.copier = Copier(shared_types)
        self.fingerprints = Fingerprints(self.signatures, shared_types)
        self.fingerprints.register_hasher(Chain, self._hash_chain)
        self.outbox: list[SentMessage] = []
        # All messages of the exploration. `transitions.Machine` maintains them, and `find_header` reads them.
        self.items: Sequence[Any] = ()
        # The caller sets this to a list to collect the crash points of a delivery; with None, none are recorded.
        self.crash_points: list[CrashPoint] | None = None
        self._queued_actions: list[Callable[[], object]] = []  # actions to run after the current one
        self._checked_messages: set[int] = set()  # fingerprints of the messages that `gate` has checked
        # Whether the engine can say which messages are votes; None until the first check.
        self._identifies_votes: bool | None = None

    # --- running --------------------------------------------------------------------------------------------------

    def boot(self, place: int, number: int) -> ExploredReplica:
        """Create and start a replica."""
        # Lemmas (checkers of the steps of a protocol's proof) need the history of a whole run, and a replica's state
        # here belongs to many runs.
        checkers = [checker for checker in self.adapter.checkers() if not isinstance(checker, Lemmas)]
        replica = ExploredReplica(self, place, number, checkers)
        self.instances[place] = replica
        self._switch_to(replica)
        replica.start()
        if self.adapter.seals:
            replica.timers[OFFER_TIMER] = OFFER_NS + place * MILLISECOND
        self._run_queued()
        return replica

    def restart_from(self, crashed: ExploredReplica, point: CrashPoint) -> ExploredReplica:
        """Restart a replica from its disk at a crash point; clients resubmit their transactions."""
        transactions = (*crashed.chain.included, *crashed.chain.pool)
        replica = copy(crashed)  # memory is lost, so nothing else need be copied
        replica.timers = {}
        replica.finalized = list(crashed.finalized)
        replica.disk, replica.checkers, replica.votes = self.copier.copy((point.disk, point.checkers, point.words))
        self._switch_to(replica)
        replica.start()
        if self.adapter.seals:
            replica.timers[OFFER_TIMER] = replica.age + OFFER_NS
        self._run_queued()
        for transaction in transactions:
            replica.submit(transaction)
            self._run_queued()
        return replica

    def deliver_inbox(self, replica: ExploredReplica, items: Sequence[tuple[int, Any]]) -> None:
        """Deliver (sender's place, message or other input) to a replica, in order. Local inputs ignore the sender."""
        self._switch_to(replica)
        if self.crash_points is not None:
            self._record_crash_point(replica)
        for sender, item in items:
            self._deliver_input(replica, sender, item)
            self._run_queued()
        if self.crash_points is not None:
            # The last crash point comes after all writes have reached the disk.
            replica.disk.sync()
            self._record_crash_point(replica)

    def _switch_to(self, replica: ExploredReplica) -> None:
        """Make this the running replica, with an empty outbox."""
        self.checkers = replica.checkers
        self.outbox = []
        self._queued_actions.clear()

    def _run_queued(self) -> None:
        while self._queued_actions:
            self._queued_actions.pop(0)()

    def _deliver_input(self, replica: ExploredReplica, sender: int, item: Any) -> None:
        """Deliver one input to the replica."""
        match item:
            case Wait(time):
                replica.wait(time)
            case Until(age):
                replica.wait(max(0, age - replica.age))
            case Find():
                replica.find_nonce()
            case Submit(transaction):
                replica.submit(transaction)
            case Ask(block_hash):
                self._answer_request(replica, sender, block_hash)
            case Answer(path):
                self._import_blocks(replica, sender, path)
            case Offer(message):
                if replica.chain.header(message.header.hash) is None:
                    self._deliver_input(replica, sender, message)
            case _:  # a consensus message
                number = self.instances[sender].number
                if self.sink is not None:  # the run is logged
                    detail = {"kind": item.kind, "from": sender, "sent": self.now - self.start_time}
                    self.note(replica, "receive", {**detail, "what": describe(item)}, item)
                replica.handle(Received(replica.clock, self.ids[number], item))

    def _answer_request(self, replica: ExploredReplica, sender: int, block_hash: bytes) -> None:
        """Answer a block request with the block and its ancestors, as sync does."""
        path: list[tuple[Block, bytes]] = []
        block = replica.chain.block(block_hash)
        while block is not None and block.number:
            path.append((block, replica.chain.certificate(block.hash)))
            block = replica.chain.block(block.parent_hash)
        if path:
            self.outbox.append(SentMessage(self.instances[sender].node_id, Answer(tuple(reversed(path)))))

    def _import_blocks(self, replica: ExploredReplica, sender: int, path: Sequence[tuple[Block, bytes]]) -> None:
        """Import the unknown blocks of an answer, up to the first that the replica does not store."""
        for block, certificate in path:
            if replica.chain.header(block.hash) is None:
                self.give_block(replica, self.instances[sender].node_id, block, certificate)
                self._run_queued()
                if replica.chain.header(block.hash) is None:
                    return

    # --- what replicas ask of their world -------------------------------------------------------------------------

    def find_header(self, asking: Replica, block_hash: bytes) -> Header | None:
        """Find a header in the replica's chain or in any proposal sent, since other replicas are not running."""
        header = asking.chain.header(block_hash)
        if header is not None:
            return header
        proposed = (getattr(item, "header", None) for item in self.items)
        return next((one for one in proposed if one is not None and one.hash == block_hash), None)

    def at(self, delay: int, action: Callable[[], object]) -> None:
        """Queue an action to run right after the current one; `delay` is ignored."""
        self._queued_actions.append(action)

    def count(self, replica: Replica, event: Event) -> None:
        """Do nothing: the base class limits the events of one run, but this host serves many runs."""

    def timer(self, replica: Replica, name: str, delay: int) -> None:
        if isinstance(replica, ExploredReplica):
            replica.timers[name] = replica.age + delay

    def say(self, sender: Replica, effect: Broadcast | Publish | Send) -> None:
        """Check and record an outgoing message, with a crash point before and after it."""
        if not isinstance(sender, ExploredReplica):
            return
        message = effect.message
        if self.crash_points is not None:
            self._record_crash_point(sender)
        for checker in self.checkers:
            try:
                checker.said(sender, message)
            except Violation as violation:
                violation.report()  # raises it again, unless this checker is switched off
        self._check_equivocation(sender, message)
        fingerprint = self.fingerprints.of(message, sender.clock)
        if fingerprint not in self._checked_messages:
            self._checked_messages.add(fingerprint)
            # Check once that the message survives encoding and verification; `gate` acts only while `wire` is set.
            self.wire = True
            self.gate(sender, message)
            self.wire = False
        self.outbox.append(SentMessage(effect.peer if isinstance(effect, Send) else None, message))
        if self.crash_points is not None:
            self._record_crash_point(sender)

    def fetch(self, replica: Replica, effect: Fetch) -> None:
        self.outbox.append(SentMessage(effect.peer, Ask(effect.block_hash)))

    def _record_crash_point(self, replica: ExploredReplica) -> None:
        """Record a crash point if the disk or the sent messages changed."""
        if self.crash_points is None:
            return
        last = self.crash_points[-1] if self.crash_points else None
        if last is None or last.out != len(self.outbox) or last.disk != replica.disk:
            disk, checkers, votes = self.copier.copy((replica.disk, replica.checkers, replica.votes))
            disk.journal.clear()  # a crash loses the unsynced writes
            self.crash_points.append(CrashPoint(disk, checkers, votes, len(self.outbox)))

    def ballot(self, replica: ExploredReplica, message: Message) -> VoteInfo | None:
        """Return a vote's author, position in the protocol (`place`) and statement; None for other messages."""
        if self._identifies_votes is None:  # cached, since the check is slow
            self._identifies_votes = isinstance(replica.engine, CountsVotes)
        vote: VoteInfo | None = replica.engine.ballot(message) if self._identifies_votes else None
        return vote

    def _check_equivocation(self, replica: ExploredReplica, message: Message) -> None:
        """Report equivocation: two statements of the replica for one ballot position."""
        ballot = self.ballot(replica, message)
        if ballot is None or ballot.author != replica.node_id:
            return
        if replica.votes.setdefault(ballot.place, ballot.statement) != ballot.statement:
            Violation("equivocation", f"{replica.name} equivocated at {ballot.place}", replica.number).report()

    # --- fingerprints ---------------------------------------------------------------------------------------------

    def fingerprint_of(self, replica: ExploredReplica) -> int:
        """Return a fingerprint that is equal for equivalent replicas."""
        hash_of = self.fingerprints.hash_part
        disk = replica.disk
        # Hash a dummy value to reset the hasher: it forgets visited objects, and takes times relative to this clock.
        self.fingerprints.of(0, replica.clock)
        fingerprint = hash(
            (
                replica.place,
                replica.boots,
                hash_of(replica.engine),
                self._hash_chain(replica.chain),
                hash_of(
                    replica.votes
                ),  # a crash can erase them from the engine, but not from the check of equivocation
                hash_of(disk.records),
                hash(tuple(hash_of(block.hash) for block, _ in disk.finals)),
                hash_of(disk.head),
                len(disk.journal),  # the unsynced writes
                hash(frozenset(hash((hash_of(name), at - replica.age)) for name, at in replica.timers.items())),
            )
        )
        # The absolute time matters only to a clocked protocol.
        return fingerprint if self.slots is None else hash((fingerprint, replica.age))

    def _hash_chain(self, chain: Any) -> int:
        """Hash a `Chain` by its head, final block, known blocks, which are certified, and waiting transactions."""
        hash_of = self.fingerprints.hash_string
        return hash(
            (
                hash_of(chain.head.hash),
                hash_of(chain.finalized.hash),
                hash(frozenset(map(hash_of, chain._blocks))),
                hash(
                    frozenset(
                        hash_of(block_hash) for block_hash, certificate in chain._certificates.items() if certificate
                    )
                ),
                hash(tuple(map(hash_of, chain.pool))),
            )
        )


__all__ = [
    "Answer",
    "Ask",
    "Blame",
    "CrashPoint",
    "ExploredReplica",
    "Find",
    "Offer",
    "ReplicaHost",
    "SentMessage",
    "Submit",
    "Until",
    "Wait",
]
