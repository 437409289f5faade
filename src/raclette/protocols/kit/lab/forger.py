"""Message forgery by whole Byzantine nodes, for any protocol built on the kit; driven by the declared fields."""

from collections.abc import Callable, Sequence
from dataclasses import fields, replace
from typing import Any, TypeAlias, cast

from raclette.engine.message import Message
from raclette.node.host import Delivered
from raclette.node.node import Node
from raclette.primitives.errors import Misuse
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Claim
from raclette.protocols.kit import BlockWord, Note, Quorum, Replica, Word
from raclette.protocols.kit.forms import hashes_of
from raclette.protocols.kit.replica import Standing
from raclette.protocols.kit.words import told, words_in
from raclette.sim.liars.forging.contract import Forged, Round
from raclette.sim.liars.forging.craft import FAR, forged, heard, keep, read_own, rival_block, rival_hash
from raclette.sim.liars.forging.numbered import NumberedForger
from raclette.sim.liars.forging.steps import mutate_field

HASH_BYTES = 32


class KitForger(NumberedForger):
    """Implementation of `Forger` for a node whose engine is built on the kit."""

    def __init__(self, node: Node) -> None:
        """Raise Misuse if the node runs another engine."""
        if not isinstance(node.engine, Replica):
            raise Misuse(f"{node.engine.name} is not made with the kit")
        self.engine = engine = node.engine
        super().__init__(node, engine.committee.numbers.get(engine.node_id))
        self.words = [kind for kind in engine.messages if issubclass(kind, Word) and not issubclass(kind, BlockWord)]
        self.votes = tuple(kind.kind for kind in self.words)
        # Notes received from peers, and certificates seen, by message class.
        self.notes: dict[Note, None] = {}
        self.quorums: dict[type, dict[Quorum[Any], None]] = {}

    # --- frames ---------------------------------------------------------------------------------------------------

    def open(self, frame: bytes) -> Message | None:
        return read_own(self.node, frame, whole=(BlockWord,))

    def round_of(self, message: Message) -> Round:
        return Round(message.kind, getattr(message, "round", 0), 0)

    def is_ours(self, message: Message) -> bool:
        """Return whether the message is unsigned or signed by this node."""
        return getattr(message, "sender", self.engine.node_id) == self.engine.node_id

    def hear(self, event: Delivered) -> None:
        """Keep hashes and certificates."""
        message = heard(event)
        if isinstance(message, Note) and message.claims():
            keep(self.notes, message, None)
        for word in words_in(message):
            for name in told(type(word)):
                value = getattr(word, name)
                if isinstance(value, Quorum):
                    keep(self.quorums.setdefault(type(value.word), {}), value, None)
                elif isinstance(value, bytes) and len(value) == HASH_BYTES:
                    keep(self.hashes, value, None)

    # --- signing ------------------------------------------------------------------------------------------------------

    def signed(self, message: Message) -> Message | None:
        """Return `message` signed again by this node."""
        if not isinstance(message, Word):
            return message
        return None if self.me is None else self.engine.codec.sign(message, self.engine.signer)

    # --- field mutations ----------------------------------------------------------------------------------------------

    def mutate(self, message: Message, random: Random) -> Message | None:
        """Change one field by a small step."""
        if not self.is_ours(message) or not isinstance(message, Word | Note):
            return None
        if isinstance(message, BlockWord) and random.chance(2, 3):
            return self.with_spoilt_block(message, random)
        known = {name: self._others(getattr(message, name)) for name in told(type(message)) if name != "header"}
        changed = mutate_field(message, known, random)
        return None if changed == message else self.signed(changed)

    def _others(self, value: Any) -> Sequence[Any]:
        """Return known values that could replace this one."""
        if isinstance(value, Quorum):
            return tuple(self.quorums.get(type(value.word), ()))
        return tuple(self.hashes) if isinstance(value, bytes) else ()

    # --- equivocation -------------------------------------------------------------------------------------------------

    def rival(self, message: Message, book: dict[bytes, Any], random: Random) -> Message | None:
        """Return a conflicting message: a second valid proposal, or a vote for the rival hash in `book`."""
        if self.me is None or not self.is_ours(message) or not isinstance(message, Word):
            return None
        if isinstance(message, BlockWord):
            block = rival_block(self.engine.chain, message.header, book)
            return None if block is None else self.with_block(message, block)
        hashes = [name for name in told(type(message)) if isinstance(getattr(message, name), bytes)]
        if not hashes:
            return self.twist(message, random)
        changes: dict[str, Any] = {name: rival_hash(book, getattr(message, name)) for name in hashes}
        return self.signed(cast(Message, replace(message, **changes)))

    def twist(self, message: Message, random: Random) -> Message | None:
        """Replace a certificate in the message by another known one."""
        if self.me is None or not self.is_ours(message) or not isinstance(message, Word | Note):
            return None
        shown = [one.name for one in fields(message) if isinstance(getattr(message, one.name), Quorum)]
        if not shown:
            return None
        name = random.choice(shown)
        known = self._others(getattr(message, name))
        return self.signed(cast(Message, replace(message, **{name: random.choice(known)}))) if known else None

    # --- forgeries ----------------------------------------------------------------------------------------------------

    def forge(self, random: Random, *, refused: bool) -> Forged | None:
        """Forge a message with a maker from `REFUSED` or `BELIEVED`."""
        return None if self.me is None else random.choice(REFUSED if refused else BELIEVED)(self, self.me, random)

    def junk(self, random: Random) -> Message:
        """Return a useless message for a near or distant round."""
        engine = self.engine
        here = engine.round
        round = random.choice((here, here + 1 + random.below(100), 1 + random.below(FAR)))
        plain = [kind for kind in self.words if len(told(kind)) == 1 + len(hashes_of(kind))]
        if self.me is None or not plain or random.chance(1, 4):
            return Standing(round, round)
        kind = random.choice(plain)
        return engine.codec.sign(kind(round, *(random.bytes(HASH_BYTES) for _ in told(kind)[1:])), engine.signer)


# --- false certificates and impersonation -----------------------------------------------------------------------------

Maker: TypeAlias = Callable[[KitForger, int, Random], Forged | None]
Change: TypeAlias = Callable[[Quorum[Any]], Quorum[Any]]


def _changed(forger: KitForger, what: str, random: Random, change: Change, *, refused: bool) -> Forged | None:
    """Forge a received note with its first certificate corrupted."""
    for note in random.sample(list(forger.notes), len(forger.notes)):
        for one in fields(cast(Any, note)):
            value = getattr(note, one.name)
            if isinstance(value, Quorum):
                spoilt: Any = change(value)
            elif isinstance(value, tuple) and value and isinstance(value[0], Quorum):
                spoilt = (change(value[0]), *value[1:])
            else:
                continue
            return forged(forger.node, what, replace(cast(Any, note), **{one.name: spoilt}), refused=refused)
    return None


def _too_few(forger: KitForger, me: int, random: Random) -> Forged | None:
    """Forge a certificate with valid but too few signatures."""
    return _changed(forger, "too-few", random, lambda quorum: replace(quorum, votes=quorum.votes[:1]), refused=True)


def _self_signed(forger: KitForger, me: int, random: Random) -> Forged | None:
    """Forge a certificate with this node's signature in place of every signer's."""
    engine = forger.engine

    def change(quorum: Quorum[Any]) -> Quorum[Any]:
        word = replace(quorum.word, round=quorum.word.round + 1)
        claim = engine.codec.sign(word, engine.signer).claim
        return Quorum(word, tuple(Claim(vote.author, claim.digest, claim.signature) for vote in quorum.votes))

    return _changed(forger, "self-signed-certificate", random, change, refused=forger.engine.committee.size > 1)


def _relabelled(forger: KitForger, me: int, random: Random) -> Forged | None:
    """Relabel a valid certificate as one of the next round."""

    def change(quorum: Quorum[Any]) -> Quorum[Any]:
        return replace(quorum, word=replace(quorum.word, round=quorum.word.round + 1))

    return _changed(forger, "relabelled-certificate", random, change, refused=True)


def _stolen_word(forger: KitForger, me: int, random: Random) -> Forged | None:
    """Sign a message in another validator's name."""
    junk, ids = forger.junk(random), forger.engine.committee.ids
    if not isinstance(junk, Word) or len(ids) == 1:
        return None
    other = ids[(me + 1 + random.below(len(ids) - 1)) % len(ids)]
    stolen = replace(junk, claim=junk.claim._replace(author=other))
    return forged(forger.node, "word-in-anothers-name", cast(Message, stolen), refused=True)


def _stale(forger: KitForger, me: int, random: Random) -> Forged | None:
    """Replay an old valid note."""
    notes = list(forger.notes)
    return forged(forger.node, "stale-certificate", random.choice(notes), refused=False) if notes else None


def _boast(forger: KitForger, me: int, random: Random) -> Forged | None:
    """Claim a round and height ahead of all nodes."""
    engine, far = forger.engine, random.choice((1, 10, FAR))
    return forged(forger.node, "boast", Standing(engine.round + far, engine.final.number + far), refused=False)


def _far_word(forger: KitForger, me: int, random: Random) -> Forged | None:
    return forged(forger.node, "word-of-another-round", forger.junk(random), refused=False)


REFUSED: tuple[Maker, ...] = (_too_few, _self_signed, _relabelled, _stolen_word)
BELIEVED: tuple[Maker, ...] = (_stale, _boast, _far_word)

make_forger = KitForger
