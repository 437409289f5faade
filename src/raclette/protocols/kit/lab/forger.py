"""How to lie in any protocol that is made with the kit: its messages say themselves which fields they have."""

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
    """Implements `Forger` for the replica inside."""

    def __init__(self, node: Node) -> None:
        """Raises Misuse if the node runs something else."""
        if not isinstance(node.engine, Replica):
            raise Misuse(f"{node.engine.name} is not made with the kit")
        self.engine = engine = node.engine
        super().__init__(node, engine.committee.numbers.get(engine.node_id))
        self.words = [kind for kind in engine.messages if issubclass(kind, Word) and not issubclass(kind, BlockWord)]
        self.votes = tuple(kind.kind for kind in self.words)
        # What others showed, and by the kind of the word the certificates that we have seen.
        self.notes: dict[Note, None] = {}
        self.quorums: dict[type, dict[Quorum[Any], None]] = {}

    # --- frames ---------------------------------------------------------------------------------------------------

    def open(self, frame: bytes) -> Message | None:
        """What our own node says."""
        return read_own(self.node, frame, whole=(BlockWord,))

    def round_of(self, message: Message) -> Round:
        """By kind and round."""
        return Round(message.kind, getattr(message, "round", 0), 0)

    def is_ours(self, message: Message) -> bool:
        """Signed by us, or by nobody."""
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

    # --- signing as ourselves -------------------------------------------------------------------------------------

    def signed(self, message: Message) -> Message | None:
        """`message` with our signature over what it now says."""
        if not isinstance(message, Word):
            return message
        return None if self.me is None else self.engine.codec.sign(message, self.engine.signer)

    # --- small steps ----------------------------------------------------------------------------------------------

    def mutate(self, message: Message, random: Random) -> Message | None:
        """One field, one step."""
        if not self.is_ours(message) or not isinstance(message, Word | Note):
            return None
        if isinstance(message, BlockWord) and random.chance(2, 3):
            return self.with_spoilt_block(message, random)
        known = {name: self._others(getattr(message, name)) for name in told(type(message)) if name != "header"}
        changed = mutate_field(message, known, random)
        return None if changed == message else self.signed(changed)

    def _others(self, value: Any) -> Sequence[Any]:
        """What else could stand in such a field."""
        if isinstance(value, Quorum):
            return tuple(self.quorums.get(type(value.word), ()))
        return tuple(self.hashes) if isinstance(value, bytes) else ()

    # --- two of a kind --------------------------------------------------------------------------------------------

    def rival(self, message: Message, book: dict[bytes, Any], random: Random) -> Message | None:
        """A proposal has a second, as valid block for its rival, and words about blocks follow the book."""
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
        """With an older certificate than it could show."""
        if self.me is None or not self.is_ours(message) or not isinstance(message, Word | Note):
            return None
        shown = [one.name for one in fields(message) if isinstance(getattr(message, one.name), Quorum)]
        if not shown:
            return None
        name = random.choice(shown)
        known = self._others(getattr(message, name))
        return self.signed(cast(Message, replace(message, **{name: random.choice(known)}))) if known else None

    # --- from nothing ---------------------------------------------------------------------------------------------

    def forge(self, random: Random, *, refused: bool) -> Forged | None:
        """See `REFUSED` and `BELIEVED`."""
        return None if self.me is None else random.choice(REFUSED if refused else BELIEVED)(self, self.me, random)

    def junk(self, random: Random) -> Message:
        """Words and blocks that nothing can come of, near and far."""
        engine = self.engine
        here = engine.round
        round = random.choice((here, here + 1 + random.below(100), 1 + random.below(FAR)))
        plain = [kind for kind in self.words if len(told(kind)) == 1 + len(hashes_of(kind))]
        if self.me is None or not plain or random.chance(1, 4):
            return Standing(round, round)
        kind = random.choice(plain)
        return engine.codec.sign(kind(round, *(random.bytes(HASH_BYTES) for _ in told(kind)[1:])), engine.signer)


# --- false certificates, and words in others' names -------------------------------------------------------------------

Maker: TypeAlias = Callable[[KitForger, int, Random], Forged | None]
Change: TypeAlias = Callable[[Quorum[Any]], Quorum[Any]]


def _changed(forger: KitForger, what: str, random: Random, change: Change, *, refused: bool) -> Forged | None:
    """A note that we have heard, its first certificate spoilt."""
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
    """True, and not enough."""
    return _changed(forger, "too-few", random, lambda quorum: replace(quorum, votes=quorum.votes[:1]), refused=True)


def _self_signed(forger: KitForger, me: int, random: Random) -> Forged | None:
    """A word that nobody but us has said, with our signature for everybody."""
    engine = forger.engine

    def change(quorum: Quorum[Any]) -> Quorum[Any]:
        word = replace(quorum.word, round=quorum.word.round + 1)
        claim = engine.codec.sign(word, engine.signer).claim
        return Quorum(word, tuple(Claim(vote.author, claim.digest, claim.signature) for vote in quorum.votes))

    return _changed(forger, "self-signed-certificate", random, change, refused=forger.engine.committee.size > 1)


def _relabelled(forger: KitForger, me: int, random: Random) -> Forged | None:
    """A true certificate as one of the next round."""

    def change(quorum: Quorum[Any]) -> Quorum[Any]:
        return replace(quorum, word=replace(quorum.word, round=quorum.word.round + 1))

    return _changed(forger, "relabelled-certificate", random, change, refused=True)


def _stolen_word(forger: KitForger, me: int, random: Random) -> Forged | None:
    """In another's name, signed by us."""
    junk, ids = forger.junk(random), forger.engine.committee.ids
    if not isinstance(junk, Word) or len(ids) == 1:
        return None
    other = ids[(me + 1 + random.below(len(ids) - 1)) % len(ids)]
    stolen = replace(junk, claim=junk.claim._replace(author=other))
    return forged(forger.node, "word-in-anothers-name", cast(Message, stolen), refused=True)


def _stale(forger: KitForger, me: int, random: Random) -> Forged | None:
    """What was true once."""
    notes = list(forger.notes)
    return forged(forger.node, "stale-certificate", random.choice(notes), refused=False) if notes else None


def _boast(forger: KitForger, me: int, random: Random) -> Forged | None:
    """Far ahead of everybody."""
    engine, far = forger.engine, random.choice((1, 10, FAR))
    return forged(forger.node, "boast", Standing(engine.round + far, engine.final.number + far), refused=False)


def _far_word(forger: KitForger, me: int, random: Random) -> Forged | None:
    return forged(forger.node, "word-of-another-round", forger.junk(random), refused=False)


REFUSED: tuple[Maker, ...] = (_too_few, _self_signed, _relabelled, _stolen_word)
BELIEVED: tuple[Maker, ...] = (_stale, _boast, _far_word)

make_forger = KitForger
