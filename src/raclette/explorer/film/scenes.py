"""Data model of a *film*, the HTML replay of a simulated run.

`recorder` and `film_from_record` build the `Scenes`; `narration` and `page` read them. Times are virtual ns. Blocks
and actors are indices into the lists of `Scenes`, and block 0 is genesis.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from raclette.sim.log import Entry
from raclette.sim.record import TermPeriod

NO_ACTOR = UNKNOWN = -1


class Actor(NamedTuple):
    """A node, or a group of `size` nodes. `lie` describes Byzantine behaviour.

    `power` is its share of the hash power, or without mining of the stake or seats at genesis.
    """

    name: str
    size: int = 1
    region: str = ""
    lie: str = ""
    power: float = 0.0


@dataclass(slots=True)
class Block:
    """A block that `maker` had first, at `born`. `parent` is UNKNOWN if the parent was never published."""

    hash: bytes
    height: int
    maker: int
    born: int
    parent: int = UNKNOWN


@dataclass(slots=True)
class SentMessage:
    """A message that `teller` sent at `sent`. `heard` and `lost` list (receiver, time of arrival or loss).

    `block` is its subject or UNKNOWN, `turn` its view, round and height, and `author` its signer, if any; two different
    messages of one author for one turn are equivocation. `passed_on` marks a relayed message.
    """

    sent: int
    teller: int
    kind: str
    block: int
    turn: tuple[int, ...] = ()
    author: bytes = b""
    passed_on: bool = False
    heard: list[tuple[int, int]] = field(default_factory=list)
    lost: list[tuple[int, int]] = field(default_factory=list)
    round_name: str = ""  # in the protocol's own word, such as "view 3"
    block_hash: bytes = b""  # of its subject, also if the film lacks that block
    rival: SentMessage | None = None  # the earlier message of its author that it contradicts


class Office(NamedTuple):
    """Who decides from the time `start` on: each node's `seats`, which are empty if unknown, and a sentence.

    With `is_weight`, only their shares mean something, as with votes by stake.
    """

    start: int
    seats: Sequence[int]
    text: str
    leader: int = NO_ACTOR
    is_weight: bool = False


class MinedBlock(NamedTuple):
    """A block of a second, mined chain. `parent` is an index into that chain, or UNKNOWN."""

    born: int
    height: int
    miner: int
    parent: int


class ChainPosition(NamedTuple):
    """The head or final block of `actor` from `time` on. For a group, `counts` lists (block, number of nodes)."""

    time: int
    actor: int
    block: int
    counts: tuple[tuple[int, int], ...] = ()


class Broken(NamedTuple):
    """A violation that `checker` found at `time` (negative if unknown), at `node` unless that is NO_ACTOR."""

    checker: str
    detail: str
    time: int
    node: int = NO_ACTOR


@dataclass
class Scenes:
    """A recorded run that lasts until `end`. Its lists of events are sorted by time.

    `unit` is the film's time scale, derived from the typical delay of a message or block. `said` holds the
    messages, and `missed` counts the deliveries that were too many to record. `news` are the event log's entries on
    faults.

    `terms` are the periods of the validator sets; each begins after the height in its field `above`. The list is empty
    unless the validators changed.
    """

    actors: list[Actor]
    end: int
    unit: int
    blocks: list[Block]
    heads: list[ChainPosition]
    finals: list[ChainPosition] = field(default_factory=list)
    said: list[SentMessage] = field(default_factory=list)
    news: list[Entry] = field(default_factory=list)
    missed: int = 0
    terms: Sequence[TermPeriod] = ()
    offices: Sequence[Office] = ()
    mined: Sequence[MinedBlock] = ()  # the chain that elects committees, if there is one
    marks: dict[int, str] = field(default_factory=dict)  # a word for each block of a double spend

    def term_of(self, block: int) -> TermPeriod | None:
        """Return the block's term; None if the validators never changed."""
        return next((term for term in reversed(self.terms) if term.above < self.blocks[block].height), None)

    def is_ancestor(self, old: int, new: int) -> bool:
        """Return whether `old` is `new` or one of its ancestors."""
        height = self.blocks[old].height
        while new != UNKNOWN and self.blocks[new].height > height:
            new = self.blocks[new].parent
        return new == old

    def branch(self, block: int) -> Iterator[int]:
        """Yield the block and its ancestors down to genesis."""
        while block != UNKNOWN:
            yield block
            block = self.blocks[block].parent

    def known_to(self, actor: int) -> dict[int, int]:
        """Return the time at which each block first was on the actor's branch."""
        adopted_at = {0: 0}  # every actor has genesis from time 0
        for head in self.heads:
            if head.actor == actor:
                for block in self.branch(head.block):
                    if block in adopted_at:
                        break
                    adopted_at[block] = head.time
        return adopted_at

    def adopted_at(self) -> dict[int, int]:
        """Return the time at which each block first was on an honest actor's branch."""
        return self._first_reached(self.heads)

    def finalised_at(self) -> dict[int, int]:
        """Return the time at which each block first was final for an honest actor."""
        return self._first_reached(self.finals)

    def _first_reached(self, positions: Sequence[ChainPosition]) -> dict[int, int]:
        times = {0: 0}
        for position in positions:
            for block in () if self.actors[position.actor].lie else self.branch(position.block):
                if block in times:
                    break
                times[block] = position.time
        return times

    def given_up(self, old: int, new: int) -> list[int]:
        """Return the blocks abandoned by a switch from head `old` to `new`, newest first."""
        abandoned = []
        for block in self.branch(old):
            if self.is_ancestor(block, new):
                break
            abandoned.append(block)
        return abandoned
