"""Byzantine behaviours of an engine, for any protocol built on the kit."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, cast

from raclette.chain.block import Block
from raclette.engine.lightchain import moved
from raclette.engine.message import Message
from raclette.engine.message_mutation import FAR
from raclette.primitives.randomness import Random
from raclette.protocols.kit import BlockWord, Note, Quorum, Word
from raclette.protocols.kit.forms import hashes_of
from raclette.protocols.kit.words import quorums_in, told
from raclette.sim.harness.adversary import remember
from raclette.sim.harness.plain import LIES as PLAIN_LIES
from raclette.sim.harness.plain import PlainTrickster
from raclette.sim.harness.world import Replica

LIES: Mapping[str, str] = {
    **PLAIN_LIES,
    "both": "says something else, too",
    "outdated": "shows older certificates than it knows, and builds on what they are for",
    "alone": "shows certificates that it alone has signed",
    "omit": "leaves out one of several things",
    "add": "adds one more item of the same form to each list, which refers to nothing that exists",
}


class KitTrickster(PlainTrickster):
    """Byzantine sender that records the certificates that it sees and reuses them in its lies."""

    def __init__(self, replica: Replica, random: Random) -> None:
        super().__init__(replica, random)
        # By message class and round.
        self._quorums: dict[type, dict[int, Quorum[Any]]] = {}

    def overhear(self, message: Message) -> None:
        for quorum in quorums_in(message):
            remember(self._quorums.setdefault(type(quorum.word), {}), quorum.word.round, quorum)

    def lies(self, name: str, message: Message) -> Sequence[Message]:
        self.overhear(message)
        if name == "both":
            return (message, *super().lies("relabel", message))
        make = _MAKERS.get(name)
        return super().lies(name, message) if make is None else (self._signed(make(self, message)),)

    def _signed(self, message: Message) -> Message:
        replica = self.replica
        if not isinstance(message, Word) or message.sender != replica.node_id:
            return message
        signer = replica.world.signatures.signer(replica.node_id)
        return cast(Message, replica.engine.codec.sign(message, signer))

    def _outdated(self, message: Message) -> Message:
        """Replace certificates by older ones, and move a proposed block onto the older certified block."""
        places: dict[bytes, bytes] = {}

        def older(quorum: Quorum[Any]) -> Quorum[Any]:
            known = self._quorums.get(type(quorum.word), {})
            before = [known[round] for round in known if round < quorum.word.round]
            other = self.random.choice(before) if before else quorum
            places[_block_of(quorum)] = _block_of(other)
            return other

        told = _changed(message, older)
        chain, block = self.replica.chain, getattr(message, "block", None)
        if not isinstance(told, BlockWord) or block is None:
            return cast(Message, told)
        parent = chain.header(places.get(block.parent_hash, b""))
        if parent is None:
            return cast(Message, told)
        header = moved(block.header, parent, block.transactions)
        return cast(Message, replace(told, header=header, block=Block(header, block.transactions)))

    def _alone(self, message: Message) -> Message:
        """Replace certificates by ones that only this replica signed, half of them for another block."""
        replica, random = self.replica, self.random
        codec, signer = replica.engine.codec, replica.world.signatures.signer(replica.node_id)
        below = [replica.chain.canonical(height) for height in range(replica.chain.head.number + 1)]
        hashes = [header.hash for header in below if header is not None]

        def own(quorum: Quorum[Any]) -> Quorum[Any]:
            word = quorum.word
            if _block_of(quorum) and random.chance(1, 2):
                word = replace(word, **{hashes_of(type(word))[0]: random.choice(hashes)})
            return Quorum(word, (codec.sign(word, signer).claim,))

        return cast(Message, _changed(message, own))

    def _omit(self, message: Message) -> Message:
        if not isinstance(message, Word | Note):
            return message
        several = [name for name in told(type(message)) if isinstance(getattr(message, name), tuple)]
        changes: dict[str, Any] = {}
        for name in several:
            items = getattr(message, name)
            gone = self.random.below(len(items)) if items else 0
            changes[name] = (*items[:gone], *items[gone + 1 :])
        return cast(Message, replace(message, **changes))

    def _add(self, message: Message) -> Message:
        if not isinstance(message, Word | Note):
            return message
        changes: dict[str, Any] = {}
        for name in told(type(message)):
            items = getattr(message, name)
            if isinstance(items, tuple) and items and isinstance(items[0], Note):
                # In front, since lists are often sorted with older items first.
                changes[name] = (_strange(items[0], self.random), *items)
        return cast(Message, replace(message, **changes))


def _strange(item: Any, random: Random) -> Any:
    """Return a record of the same form: numbers equal, one lower or far out of range, and random bytes."""

    def other(value: Any) -> Any:
        if isinstance(value, bytes):
            return random.bytes(len(value))
        return random.choice((value, max(0, value - 1), *FAR)) if type(value) is int else value

    return replace(item, **{name: other(getattr(item, name)) for name in told(type(item))})


def _block_of(quorum: Quorum[Any]) -> bytes:
    about = hashes_of(type(quorum.word))
    return getattr(quorum.word, about[0]) if about else b""


def _changed(thing: Any, change: Callable[[Quorum[Any]], Quorum[Any]]) -> Any:
    """Return a copy with `change` applied to every quorum in it."""
    if isinstance(thing, Quorum):
        return change(thing)
    if isinstance(thing, tuple):
        return tuple(_changed(item, change) for item in thing)
    if isinstance(thing, Word | Note):
        return replace(thing, **{name: _changed(getattr(thing, name), change) for name in told(type(thing))})
    return thing


_MAKERS: Mapping[str, Callable[[KitTrickster, Message], Message]] = {
    "outdated": KitTrickster._outdated,
    "alone": KitTrickster._alone,
    "omit": KitTrickster._omit,
    "add": KitTrickster._add,
}

__all__ = ["LIES", "KitTrickster"]
