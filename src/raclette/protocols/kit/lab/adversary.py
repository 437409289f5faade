"""Byzantine behaviours for any protocol built on the kit, driven by the declared fields of its messages.

The *kit* is the set of base classes for writing protocols. Its messages are dataclasses made of a few known parts, so
one adversary can falsify them without knowing the protocol:

- A `Word` is a signed message of a round; its `claim` is (author, digest, signature). A `BlockWord` proposes a block.
- A `Note` is an unsigned message, or a *record* nested in a message. `Standing` announces a round and a final height.
- A `Quorum` is a *certificate*: one `word`, with many claims as its `votes`.

The replica's engine runs unmodified, while `overhear` collects material. A *lie* replaces a message that the engine
sends; to add one, name it in `LIES` and `lies`. A *forgery* is an extra message; name it in `forge`, and in `REFUSED`
or `ACCEPTED`. Messages are typed `Any` where their fields depend on the protocol.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from raclette.chain.block import Block
from raclette.engine.lightchain import moved
from raclette.engine.message import Message
from raclette.engine.message_mutation import FAR as OUT_OF_RANGE
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Claim
from raclette.protocols.kit import BlockWord, Note, Quorum, Word
from raclette.protocols.kit.field_encodings import hash_field_names
from raclette.protocols.kit.replica import Standing
from raclette.protocols.kit.words import carried_by, encoded_field_names, quorums_in
from raclette.sim.harness.adversary import FAR, Adversary, Position


class KitAdversary(Adversary[None]):
    """Adversary that records the certificates that it sees and reuses them in its lies.

    The base class sets `replica`, `random` and `capacity` (of each memory), and then calls `prepare`. It supplies
    `changed` (copy with other fields, and sign), `remember` (store, evicting the oldest), `note_hash` and `hashes`,
    `is_own` (signed by this replica), and the lies "withhold" and "relabel" (mutate and sign again). Its type argument
    is that of an engine's `core`, which is not used here.
    """

    # Name of a lie -> the kinds of messages that it may replace. An empty tuple allows any message of a round.
    LIES = dict.fromkeys((*Adversary.LIES, "both", "outdated", "alone", "omit", "add"), ())
    # Forgeries that fail the receiver's checks of format and signatures; those in `ACCEPTED` reach its engine.
    REFUSED = ("too-few", "self-signed-certificate", "relabelled-certificate", "word-in-anothers-name")
    # Also refused, and drawn only in protocols whose messages carry signed words.
    REFUSED_INNER = ("inner-word-in-anothers-name", "altered-inner-word")
    ACCEPTED = ("stale-certificate", "boast", "word-of-another-round")
    PROPOSALS = (BlockWord,)

    def prepare(self) -> None:
        """Read the protocol's message classes; every word that proposes no block counts as a vote."""
        kinds = self.replica.engine.messages
        self._words = [kind for kind in kinds if issubclass(kind, Word) and not issubclass(kind, BlockWord)]
        self.votes = tuple(kind.kind for kind in self._words)  # the names of these classes of messages
        # The certificates seen so far: class of the certified word -> round -> certificate.
        self._quorums: dict[type, dict[int, Quorum[Any]]] = {}
        # Unsigned messages that carry certificates.
        self._notes: deque[Note] = deque(maxlen=self.capacity)
        # Messages that carry signed words.
        self._carriers: deque[Message] = deque(maxlen=self.capacity)

    @property
    def has_vote(self) -> bool:
        return self.replica.node_id in self.replica.engine.committee.numbers

    def overhear(self, message: Message) -> None:
        """Record the message's signed words, certificates and hashes as material for lies."""
        if any(word.sender for word in carried_by(message)):  # a nested word has a sender only if it is signed
            self._carriers.append(message)
        quorums = list(quorums_in(message))
        if quorums and isinstance(message, Note):
            self._notes.append(message)
        for quorum in quorums:
            self.remember(self._quorums.setdefault(type(quorum.word), {}), quorum.word.round, quorum)
        for word in (message, *(quorum.word for quorum in quorums)):
            for value in _fields(word).values():
                if isinstance(value, bytes) and len(value) == HASH_BYTES:
                    self.note_hash(0, value)  # all hashes are filed under height 0

    def _known(self, like: Quorum[Any]) -> list[Quorum[Any]]:
        """Return the recorded certificates of the same message class."""
        return list(self._quorums.get(type(like.word), {}).values())

    def position_of(self, message: Any) -> Position:
        """Locate a message by its round alone; the height is always 0."""
        return Position(message.kind, view=getattr(message, "round", 0), height=0)

    def signed(self, message: Message) -> Any:
        """Return a word with this replica as its author and signer, and any other message unchanged."""
        engine = self.replica.engine
        return engine.codec.sign(message, engine.signer) if isinstance(message, Word) else message

    # --- replacements of own messages ---------------------------------------------------------------------------------

    def lies(self, name: str, message: Any) -> Sequence[Message]:
        """Return the messages that the lie `name` sends in place of `message`."""
        self.overhear(message)
        if name == "both":  # equivocate: the message, and a mutated copy with a valid signature
            return (message, *super().lies("relabel", message))
        make = {"outdated": self._outdated, "alone": self._alone, "omit": self._omit, "add": self._add}.get(name)
        if make is None:
            return super().lies(name, message)
        if self.is_own(message):
            return (self.signed(make(message)),)
        return (make(message),)  # a note needs no signature, and a relayed word keeps its author's

    def _outdated(self, message: Any) -> Any:
        """Replace certificates by older ones, and move a proposed block onto the older certified block."""
        older_block: dict[bytes, bytes] = {}  # block of each replaced certificate -> block of its replacement

        def older(quorum: Quorum[Any]) -> Quorum[Any]:
            earlier = [known for known in self._known(quorum) if known.word.round < quorum.word.round]
            other = self.random.choice(earlier) if earlier else quorum
            older_block[_block_of(quorum)] = _block_of(other)
            return other

        lie = _with_quorums(message, older)
        block = lie.block if isinstance(lie, BlockWord) else None
        if block is None:
            return lie
        parent = self.replica.chain.header(older_block.get(block.parent_hash, b""))
        if parent is None:  # no certificate was for the block's parent, or the older block is unknown
            return lie
        header = moved(block.header, parent, block.transactions)  # also adjusts the height and the state root
        return replace(lie, header=header, block=Block(header, block.transactions))

    def _alone(self, message: Any) -> Any:
        """Replace certificates by ones that only this replica signed, half of them for another block."""
        chain, random = self.replica.chain, self.random
        hashes = [header.hash for height in range(chain.head.number + 1) if (header := chain.canonical(height))]

        def signed_only_by_us(quorum: Quorum[Any]) -> Quorum[Any]:
            word = quorum.word
            if _block_of(quorum) and random.chance(1, 2):
                block_field = hash_field_names(type(word))[0]
                word = replace(word, **{block_field: random.choice(hashes)})
            return Quorum(word, (self.signed(word).claim,))

        return _with_quorums(message, signed_only_by_us)

    def _omit(self, message: Any) -> Any:
        """Leave one item out of each list."""
        for name, items in _fields(message).items():
            if isinstance(items, tuple) and items:
                index = self.random.below(len(items))
                message = replace(message, **{name: (*items[:index], *items[index + 1 :])})
        return message

    def _add(self, message: Any) -> Any:
        """Add an invented record to each list of records. It goes in front, where sorted lists have older items."""
        for name, items in _fields(message).items():
            if isinstance(items, tuple) and items and isinstance(items[0], Note):
                message = replace(message, **{name: (_invent_record_like(items[0], self.random), *items)})
        return message

    def steps(self, message: Message) -> Mapping[str, Sequence[Any]]:
        """Return each field's alternative values for the base class's `mutate`. A number needs none: it moves by 1."""

        def alternatives(value: Any) -> Sequence[Any]:
            if isinstance(value, Quorum):
                return self._known(value)
            return self.hashes() if isinstance(value, bytes) else ()

        return {name: alternatives(value) for name, value in _fields(message).items()}

    def hash_fields(self, message: Message) -> Sequence[str]:
        """Return the fields that the base class's `rival` points at other blocks. All bytes count as hashes."""
        return [name for name, value in _fields(message).items() if isinstance(value, bytes)]

    def with_other_proof(self, message: Message) -> Message | None:
        """Replace one certificate in an own or unsigned message by another known one."""
        certificates = [(name, value) for name, value in _fields(message).items() if isinstance(value, Quorum)]
        if not certificates or (isinstance(message, Word) and not self.is_own(message)):
            return None
        name, quorum = self.random.choice(certificates)
        return self.changed(message, **{name: self.random.choice(known)}) if (known := self._known(quorum)) else None

    # --- additional messages ------------------------------------------------------------------------------------------

    def forgeries(self, *, refused: bool) -> Sequence[str]:
        """Return the names of the forgeries that a receiver refuses, or of those that it accepts."""
        names = super().forgeries(refused=refused)  # REFUSED or ACCEPTED; empty unless the replica `has_vote`
        return (*names, *self.REFUSED_INNER) if names and refused and self._carriers else names

    def forge(self, name: str) -> Any:
        """Make the forgery `name`; return None if the material for it has not been seen yet."""
        engine, random = self.replica.engine, self.random
        match name:
            case "word-of-another-round":
                return self.junk()  # despite the name, it may be of the current round, or a `Standing`
            case "word-in-anothers-name":
                word, others = self.junk(), [other for other in engine.committee.ids if other != engine.node_id]
                if isinstance(word, Word) and others:
                    return replace(word, claim=word.claim._replace(author=random.choice(others)))
            case "boast":  # a status message, `Standing`, that overstates this replica's round and final height
                far = random.choice((1, 10, FAR))
                return Standing(engine.round + far, engine.final.number + far)
            case _ if name in self.REFUSED_INNER:
                return self._with_false_word(name, random.choice(self._carriers)) if self._carriers else None
            case _ if self._notes:  # all other forgeries reuse a recorded message with certificates
                return _with_quorums(random.choice(self._notes), lambda quorum: self._false_quorum(name, quorum))
        return None

    def _with_false_word(self, name: str, message: Message) -> Any:
        """Return the message, validly signed, with one inner word in another's name or moved to another round."""
        word = self.random.choice([word for word in carried_by(message) if word.sender])
        others = [other for other in self.replica.engine.committee.ids if other != word.sender]
        if name == "inner-word-in-anothers-name" and others:
            forged = replace(word, claim=word.claim._replace(author=self.random.choice(others)))
        else:
            forged = replace(word, round=word.round - 1 if word.round else 1)
        return self.signed(_with_parts(message, lambda part: part is word, lambda _: forged))

    def _false_quorum(self, name: str, quorum: Quorum[Any]) -> Quorum[Any]:
        """Return the certificate as the forgery `name` falsifies it. "stale-certificate" replays it unchanged."""
        later = replace(quorum.word, round=quorum.word.round + 1)
        match name:
            case "too-few":
                return replace(quorum, votes=quorum.votes[:1])
            case "relabelled-certificate":  # the old signatures under a word of the next round
                return replace(quorum, word=later)
            case "self-signed-certificate":  # our own signature, attributed to every voter
                _, digest, signature = self.signed(later).claim
                return Quorum(later, tuple(Claim(vote.author, digest, signature) for vote in quorum.votes))
        return quorum

    def junk(self) -> Any:
        """Return a well-formed but useless message, for spam. `FAR` is a number beyond any honest one."""
        current, random = self.replica.engine.round, self.random
        round = random.choice((current, current + 1 + random.below(100), 1 + random.below(FAR)))
        # Only words whose fields are the round and hashes can be invented without knowing the protocol.
        inventable = [kind for kind in self._words if len(encoded_field_names(kind)) == 1 + len(hash_field_names(kind))]
        if not self.has_vote or not inventable or random.chance(1, 4):
            return Standing(round, round)
        kind = random.choice(inventable)
        return self.signed(kind(round, *(random.bytes(HASH_BYTES) for _ in encoded_field_names(kind)[1:])))


def _fields(thing: Any) -> dict[str, Any]:
    """Return the encoded fields of a message or record of the kit by name; none for anything else."""
    return (
        {name: getattr(thing, name) for name in encoded_field_names(type(thing))}
        if isinstance(thing, Word | Note)
        else {}
    )


def _invent_record_like(item: Any, random: Random) -> Any:
    """Return a record of the same form: numbers equal, one lower or far out of range, and random bytes."""

    def other(value: Any) -> Any:
        if isinstance(value, bytes):
            return random.bytes(len(value))
        return random.choice((value, max(0, value - 1), *OUT_OF_RANGE)) if type(value) is int else value

    return replace(item, **{name: other(value) for name, value in _fields(item).items()})


def _block_of(quorum: Quorum[Any]) -> bytes:
    """Return the certified block's hash, taken to be the word's first hash field; empty if it has none."""
    hash_fields = hash_field_names(type(quorum.word))
    return getattr(quorum.word, hash_fields[0]) if hash_fields else b""


def _with_quorums(thing: Any, change: Callable[[Quorum[Any]], Quorum[Any]]) -> Any:
    """Return a copy with `change` applied to every quorum in it."""
    return _with_parts(thing, lambda part: isinstance(part, Quorum), change)


def _with_parts(thing: Any, is_chosen: Callable[[Any], bool], change: Callable[[Any], Any]) -> Any:
    """Return a copy with `change` applied to every chosen part, at any depth."""
    if is_chosen(thing):
        return change(thing)
    if isinstance(thing, tuple):
        return tuple(_with_parts(item, is_chosen, change) for item in thing)
    fields = {name: _with_parts(value, is_chosen, change) for name, value in _fields(thing).items()}
    return replace(thing, **fields) if fields else thing
