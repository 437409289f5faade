"""Harness that runs one replica at a time: delivers a round's inbox and captures the messages sent.

The replica is the hunt's (`hunt.engines.replica`): an engine on a light chain with a disk. Routing is done by
`machine`. Each replica has its own clock, and block timestamps are frozen, so that a block's hash does not depend on
when it is made. They advance only in clocked protocols, whose rounds depend on them.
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
from raclette.engine.vote_counting import Ballot, CountsVotes
from raclette.lab.explore.copying import Copier
from raclette.lab.explore.fingerprints import Fingerprints, Signatures
from raclette.primitives.signing import Claim, IdealSigner
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.harness.adapter import Adapter
from raclette.sim.harness.replica import CHAIN_ID, Disk, Replica
from raclette.sim.harness.slots import slots_of
from raclette.sim.harness.world import Checker, EngineWorld, Violation, describe

# Timers of the host: a nonce is found, and the head is announced.
FOUND, OFFER = "(found)", "(offer)"
# Mining time of the miner whose turn it is, and the extra time of each following miner.
SEARCH_NS, TURN_NS = SECOND, SECOND // 4
OFFER_NS = 2 * SECOND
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

    message: Any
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


class Said(NamedTuple):
    """A sent message, for the node `to` or for all nodes (None)."""

    to: bytes | None
    message: Message


class Chain(LightChain):
    """A light chain whose timestamps advance only on restarts; `ahead` is the replica's clock offset."""

    ahead = 0


class Player(Replica):
    """One replica with its own clock (`age`: ns since it began), and its own checkers."""

    world: "Bench"

    def __init__(self, world: "Bench", place: int, number: int, checkers: list[Checker]) -> None:
        super().__init__(world, place, number, world.ids[number])
        self.age = 0
        self.checkers = checkers
        # Its votes so far by position, to detect equivocation.
        self.words: dict[Hashable, bytes] = {}
        self.searched: Header | None = None

    @property
    def clock(self) -> int:
        return self.world.start_time + self.age

    @property
    def honest(self) -> bool:
        """Always true: Byzantine behaviour is modelled by forging the replica's messages."""
        return True

    def new_chain(self) -> LightChain:
        self.chain = Chain(CHAIN_ID, self.world.genesis)
        self._grow(self.age)
        return self.chain

    def carry_out(self, effect: Effect) -> None:
        if isinstance(effect, StopSealing):
            self.timers.pop(FOUND, None)
            return
        super().carry_out(effect)
        if isinstance(effect, Accuse) and effect.evidence:
            self.world.heard.append(Said(b"", Blame(effect.peer)))

    def _seal(self, effect: Seal) -> None:
        """Start mining, or swap the header without resetting the timer. Miners find blocks in turn."""
        self.searched = effect.header
        turn = (self.number - effect.header.number) % len(self.world.ids)
        self.timers.setdefault(FOUND, self.age + SEARCH_NS + turn * TURN_NS)

    def wait(self, time: int) -> None:
        """Advance the clock, firing timers in order."""
        until = self.age + time
        for _ in range(TIMERS_MAX):
            due = min(((at, name) for name, at in self.timers.items()), default=(until + 1, ""))
            if due[0] > until:
                self._grow(until)
                return
            self._grow(max(self.age, due[0]))
            del self.timers[due[1]]
            self._ring(due[1])
        raise Violation("livelock", f"{self.name}: {TIMERS_MAX} timers within {time // MILLISECOND} ms", self.number)

    def find(self) -> None:
        """Seal the header that is being mined."""
        self.timers.pop(FOUND, None)
        if self.searched is not None:
            header = self.world.seal.seal(self.searched)
            self.world.note(self, "found", {"height": header.number, "block": header.hash.hex()[:12]}, (header,))
            self.handle(Sealed(self.clock, header))

    def _grow(self, age: int) -> None:
        self.age = age
        if isinstance(self.chain, Chain) and self.world.slots is None:
            self.chain.ahead = age - RESTART_NS * (self.boots - 1)

    def _ring(self, name: str) -> None:
        if name == FOUND:
            self.find()
        elif name == OFFER:
            self.timers[OFFER] = self.age + OFFER_NS
            greeting = self.world.adapter.greeting(self)
            if greeting is not None:
                self.world.heard.append(Said(None, Offer(greeting)))
        else:
            self.handle(TimerFired(self.clock, name))


class Moment(NamedTuple):
    """A crash point: the surviving disk, and the number of messages already sent."""

    disk: Disk
    checkers: list[Checker]
    words: dict[Hashable, bytes]
    out: int


class Bench(EngineWorld):
    """Host of the running replica. `heard` collects its messages, and `moments`, if not None, its crash points."""

    def __init__(self, adapter: Adapter, nodes: int, drawn: Mapping[str, Any]) -> None:
        ids = [bytes((0xA0, number)) * 16 for number in range(nodes)]
        parameters = adapter.parameters(drawn, ids)
        super().__init__(
            adapter.factory(), parameters, ids, liars=range(nodes), keeps_all_blocks=adapter.seals, power=[1] * nodes
        )
        self.wire = False
        self.adapter = adapter
        self.slots = slots_of(adapter.protocol)
        self.signatures = Signatures(b"world")
        self.copier = Copier((Bench, IdealSigner, Signatures))
        self.fingerprints = Fingerprints(self.signatures, (Bench, IdealSigner, Signatures))
        self.fingerprints.teach(Chain, self._look_at_chain)
        self.heard: list[Said] = []
        # All messages sent so far, maintained by `machine`.
        self.items: Sequence[Any] = ()
        self.moments: list[Moment] | None = None
        self._soon: list[Callable[[], object]] = []
        self._passed: set[int] = set()
        # Does this protocol say which messages are votes?
        self._counts: bool | None = None

    # --- running --------------------------------------------------------------------------------------------------

    def boot(self, place: int, number: int) -> Player:
        """Create and start a replica."""
        player = Player(self, place, number, self.adapter.checkers())
        self.instances[place] = player
        self._begin(player)
        player.start()
        if self.adapter.seals:
            player.timers[OFFER] = OFFER_NS + place * MILLISECOND
        self._drain()
        return player

    def revive(self, crashed: Player, moment: Moment) -> Player:
        """Restart a replica from its disk at a crash point; clients resubmit their transactions."""
        sent = (*crashed.chain.included, *crashed.chain.pool)
        player = copy(crashed)  # memory is lost, so nothing else need be copied
        player.timers, player.finalized = {}, list(crashed.finalized)
        player.disk, player.checkers, player.words = self.copier.copy(moment[:3])
        self._begin(player)
        player.start()
        if self.adapter.seals:
            player.timers[OFFER] = player.age + OFFER_NS
        self._drain()
        for transaction in sent:
            player.submit(transaction)
            self._drain()
        return player

    def deal(self, player: Player, items: Sequence[tuple[int, Any]]) -> None:
        """Deliver (sender's place, message or other input) to a replica, in order."""
        self._begin(player)
        if self.moments is not None:
            self._mark(player)
        for sender, item in items:
            self._hand(player, sender, item)
            self._drain()
        if self.moments is not None:
            player.disk.sync()
            self._mark(player)

    def _begin(self, player: Player) -> None:
        self.checkers = player.checkers
        self.heard = []
        self._soon.clear()

    def _drain(self) -> None:
        while self._soon:
            self._soon.pop(0)()

    def _hand(self, player: Player, sender: int, item: Any) -> None:
        match item:
            case Wait(time):
                player.wait(time)
            case Until(age):
                player.wait(max(0, age - player.age))
            case Find():
                player.find()
            case Submit(transaction):
                player.submit(transaction)
            case Ask(block_hash):
                self._answer(player, sender, block_hash)
            case Answer(path):
                self._take(player, sender, path)
            case Offer(message):
                if player.chain.header(message.header.hash) is None:
                    self._hand(player, sender, message)
            case _:
                number = self.instances[sender].number
                if self.sink is not None:
                    detail = {"kind": item.kind, "from": sender, "sent": self.now - self.start_time}
                    self.note(player, "receive", {**detail, "what": describe(item)}, item)
                player.handle(Received(player.clock, self.ids[number], item))

    def _answer(self, player: Player, sender: int, block_hash: bytes) -> None:
        """Answer a block request with the block and its ancestors, as sync does."""
        path: list[tuple[Block, bytes]] = []
        block = player.chain.block(block_hash)
        while block is not None and block.number:
            path.append((block, player.chain.certificate(block.hash)))
            block = player.chain.block(block.parent_hash)
        if path:
            self.heard.append(Said(self.instances[sender].node_id, Answer(tuple(reversed(path)))))

    def _take(self, player: Player, sender: int, path: Sequence[tuple[Block, bytes]]) -> None:
        for block, certificate in path:
            if player.chain.header(block.hash) is None:
                self.give_block(player, self.instances[sender].node_id, block, certificate)
                self._drain()
                if player.chain.header(block.hash) is None:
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
        self._soon.append(action)

    def count(self, replica: Replica, event: Event) -> None:
        """Do nothing: events are not counted here."""

    def timer(self, replica: Replica, name: str, delay: int) -> None:
        if isinstance(replica, Player):
            replica.timers[name] = replica.age + delay

    def say(self, sender: Replica, effect: Broadcast | Publish | Send) -> None:
        if not isinstance(sender, Player):
            return
        message = effect.message
        if self.moments is not None:
            self._mark(sender)
        for checker in self.checkers:
            try:
                checker.said(sender, message)
            except Violation as violation:
                violation.report()
        self._check_word(sender, message)
        number = self.fingerprints.of(message, sender.clock)
        if number not in self._passed:
            self._passed.add(number)
            self.wire = True
            self.gate(sender, message)
            self.wire = False
        self.heard.append(Said(effect.peer if isinstance(effect, Send) else None, message))
        if self.moments is not None:
            self._mark(sender)

    def fetch(self, replica: Replica, effect: Fetch) -> None:
        self.heard.append(Said(effect.peer, Ask(effect.block_hash)))

    def _mark(self, player: Player) -> None:
        """Record a crash point if the disk or the sent messages changed."""
        if self.moments is None:
            return
        last = self.moments[-1] if self.moments else None
        if last is None or last.out != len(self.heard) or last.disk != player.disk:
            disk, checkers, words = self.copier.copy((player.disk, player.checkers, player.words))
            disk.journal.clear()
            self.moments.append(Moment(disk, checkers, words, len(self.heard)))

    def ballot(self, player: Player, message: Message) -> Ballot | None:
        """Return a message's ballot, or None if it is not a vote."""
        if self._counts is None:  # cached, since the check is slow
            self._counts = isinstance(player.engine, CountsVotes)
        found: Ballot | None = player.engine.ballot(message) if self._counts else None
        return found

    def _check_word(self, player: Player, message: Message) -> None:
        """Report equivocation: two statements of the replica for one ballot position."""
        ballot = self.ballot(player, message)
        if ballot is None or ballot.author != player.node_id:
            return
        if player.words.setdefault(ballot.place, ballot.statement) != ballot.statement:
            Violation("equivocation", f"{player.name} equivocated at {ballot.place}", player.number).report()

    # --- looking --------------------------------------------------------------------------------------------------

    def number_of(self, player: Player) -> int:
        """Return a fingerprint that is equal for equivalent replicas."""
        look = self.fingerprints.look
        disk = player.disk
        self.fingerprints.of(0, player.clock)
        number = hash(
            (
                player.place,
                player.boots,
                look(player.engine),
                self._look_at_chain(player.chain),
                look(disk.records),
                hash(tuple(look(block.hash) for block, _ in disk.finals)),
                look(disk.head),
                len(disk.journal),
                hash(frozenset(hash((look(name), at - player.age)) for name, at in player.timers.items())),
            )
        )
        return number if self.slots is None else hash((number, player.age))

    def _look_at_chain(self, chain: Any) -> int:
        word = self.fingerprints.word
        return hash(
            (
                word(chain.head.hash),
                word(chain.finalized.hash),
                hash(frozenset(map(word, chain._blocks))),
                hash(frozenset(word(name) for name, kept in chain._certificates.items() if kept)),
                hash(tuple(map(word, chain.pool))),
            )
        )


__all__ = ["Answer", "Ask", "Bench", "Blame", "Find", "Moment", "Offer", "Player", "Said", "Submit", "Until", "Wait"]
