"""Narration of a simulated run, for readers who are new to blockchains."""

from bisect import bisect, bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from enum import IntEnum
from itertools import groupby, pairwise
from statistics import median_low
from typing import Any, NamedTuple

from raclette.explorer.film.scenes import NO_ACTOR, UNKNOWN, Broken, ChainPosition, Scenes, SentMessage
from raclette.explorer.film.texts import BLOCK, PROMISE, TROUBLES, VOTE, Role, kind_of, lasting, what_broke
from raclette.primitives.units import MILLISECOND

# In larger networks only the first vote and the one that completes the quorum are narrated.
CHATTY_MAX = 10
# Most sentences in a film; the least important are dropped first.
STEPS_MAX = 8_000
# A block that is shown later than this many units after it was found was kept secret.
_SECRET_UNITS = 4
# A node's repeated request for missing blocks is narrated again after this many units.
_ASKING_UNITS = 40
# A gap between final blocks of this many times the median counts as a stall.
_STANDSTILL = 6
# Most nodes that a sentence lists by name.
_NAMED_MAX = 4
# Ranks for `Step.attack`. A publication of withheld blocks ranks one higher for each block that it displaces, up to a
# depth that still leaves the fork in view.
_REORGANISATION, _EQUIVOCATION, _VIOLATION, _PUBLICATION = 1, 2, 3, 4
_DISPLACED_MAX = 3


class Weight(IntEnum):
    """Importance of a step."""

    DETAIL = 0
    STEP = 1
    TURN = 2
    BROKEN = 3


class Step(NamedTuple):
    """One sentence of the narration: at `time`, at `actor` or NO_ACTOR, about `block` or UNKNOWN.

    `attack` ranks how well the step shows an attack; the page opens at the first step of the highest rank.
    """

    time: int
    text: str
    weight: Weight = Weight.STEP
    actor: int = NO_ACTOR
    block: int = UNKNOWN
    attack: int = 0


def tell(scenes: Scenes, broken: Iterable[Broken] = (), quorum: int = 0) -> list[Step]:
    """Narrate the run. `quorum` is the number of votes that decide, if every validator has one."""
    narrator = Narrator(scenes, quorum)
    steps = [*narrator.troubles(), *narrator.lies(), *narrator.borders()]
    steps += narrator.words(sorted(step.time for step in steps if step.weight >= Weight.TURN))
    steps += [*narrator.beginning(), *narrator.finds(), *narrator.forks()]
    steps += narrator.finality([step.time for step in steps if step.weight >= Weight.TURN])
    steps += tell_broken(scenes, broken)
    steps.sort(key=lambda step: (step.time, step.weight == Weight.BROKEN))
    return _shorten(steps)


def _shorten(steps: list[Step]) -> list[Step]:
    for weight in (Weight.DETAIL, Weight.STEP):
        if len(steps) > STEPS_MAX:
            steps = [step for step in steps if step.weight > weight]
    return steps[:STEPS_MAX] + [step for step in steps[STEPS_MAX:] if step.weight == Weight.BROKEN]


def tell_broken(scenes: Scenes, broken: Iterable[Broken]) -> Iterator[Step]:
    """Yield a step for each violation; only the first of each checker is a turning point."""
    told: set[str] = set()
    for each in sorted(broken, key=lambda each: each.time if each.time >= 0 else scenes.end):
        weight = Weight.STEP if each.checker in told else Weight.BROKEN
        told.add(each.checker)
        yield Step(_moment_of(scenes, each), f"{say_broken(each)}.", weight, each.node, attack=_VIOLATION)


def say_broken(broken: Broken) -> str:
    """Describe a violation in a sentence without the full stop."""
    return f"{what_broke(broken.checker)}: {broken.detail}"


def _moment_of(scenes: Scenes, broken: Broken) -> int:
    """Refine a violation's time, which may be rounded to milliseconds, to the node's last event in it."""
    time = broken.time if broken.time >= 0 else scenes.end
    if broken.node >= 0:
        done = [stand.time for stand in (*scenes.heads, *scenes.finals) if stand.actor == broken.node]
        time = max((each for each in done if time <= each < time + MILLISECOND), default=time)
    return min(time, scenes.end)


class Narrator:
    """Narrator with one method for each aspect of the scenes."""

    def __init__(self, scenes: Scenes, quorum: int) -> None:
        self._scenes = scenes
        self._quorum = quorum
        self._nodes = sum(actor.size for actor in scenes.actors)
        self._heights = Counter(block.height for block in scenes.blocks)
        # The heads of each honest actor.
        self._honest: dict[int, list[ChainPosition]] = defaultdict(list)
        for stand in scenes.heads:
            if not scenes.actors[stand.actor].lie:
                self._honest[stand.actor].append(stand)
        # When each actor had each block, when a message first named it, and when it first left its maker.
        self._known = [scenes.known_to(actor) for actor in range(len(scenes.actors))]
        self._shown: dict[int, int] = {}
        for said in scenes.said:
            if said.block != UNKNOWN:
                self._shown.setdefault(said.block, said.sent)
        self._elsewhere: dict[int, int] = {}
        for actor, known in enumerate(self._known):
            for number, time in known.items():
                if scenes.blocks[number].maker != actor:
                    self._elsewhere[number] = min(time, self._elsewhere.get(number, time))

    # Names

    def who(self, actor: int) -> str:
        """Return an actor's name, capitalised for the start of a sentence."""
        name = self._scenes.actors[actor].name
        return name[:1].upper() + name[1:]

    def them(self, actors: Iterable[int]) -> str:
        """Return the names of a few actors, or the number of many."""
        names = [self._scenes.actors[actor].name for actor in sorted(set(actors))]
        if len(names) == 1:
            return names[0]
        if len(names) > _NAMED_MAX:
            return f"{len(names)} nodes"
        numbers = [name.removeprefix("node ") for name in names]
        if all(number.isdecimal() for number in numbers):
            return f"nodes {', '.join(numbers[:-1])} and {numbers[-1]}"
        return f"{', '.join(names[:-1])} and {names[-1]}"

    def what(self, block: int, speaker: int = NO_ACTOR) -> str:
        """Name a block; add its maker if the block has rivals and the maker is not `speaker`."""
        if block == UNKNOWN:
            return "a block"
        found = self._scenes.blocks[block]
        rivals = self._heights[found.height] > 1 and found.maker not in (UNKNOWN, speaker)
        return f"block {found.height}" + (f" of {self._scenes.actors[found.maker].name}" if rivals else "")

    # Events

    def beginning(self) -> Iterator[Step]:
        """Yield the opening sentence."""
        liars = [number for number, actor in enumerate(self._scenes.actors) if actor.lie]
        few = f" Byzantine: {self.them(liars)}." if liars else ""
        founders = "".join(
            f" Validators: {self.them(t.validators)}; the others are faded." for t in self._scenes.terms[:1]
        )
        yield Step(0, f"{self._nodes:,} nodes start from the genesis block.{founders}{few}")

    def borders(self) -> Iterator[Step]:
        """Narrate the start of each term."""
        for number, (old, new) in enumerate(pairwise(self._scenes.terms), 1):
            joined, left = set(new.validators) - set(old.validators), set(old.validators) - set(new.validators)
            text = f"Block {new.above} ends term {number - 1}."
            text += f" New validators: {self.them(joined)}." if joined else ""
            text += f" Removed: {self.them(left)}." if left else ""
            yield Step(new.start, f"{text} Term {number} needs {new.quorum} of {sum(new.weights)} seats.", Weight.TURN)

    def words(self, troubles: Sequence[int]) -> Iterator[Step]:
        """Narrate proposals, votes and timeouts.

        Leader changes can repeat during a fault, so only the first after each of the `troubles` (times, ascending) is a
        turning point.
        """
        known: dict[Role, int] = {}
        voters: dict[tuple[Any, ...], set[int]] = defaultdict(set)
        proposers: dict[int, set[int]] = {}
        asked: dict[int, int] = {}
        starts = [term.start for term in self._scenes.terms]  # views restart in each term
        for said in self._scenes.said:
            kind = kind_of(said.kind)
            if not kind.tells or said.passed_on:
                continue
            who, block = self.who(said.teller), self.what(said.block, said.teller)
            text = f"{who} {kind.tells.format(block=block)}"
            if kind.role is BLOCK:
                proposers[said.block] = {said.teller}
                yield Step(said.sent, f"{text}.", Weight.STEP, said.teller, said.block)
            elif kind.role in (VOTE, PROMISE):
                if said.block != UNKNOWN:
                    # Votes add up only within one view, in which a proposal counts as its author's vote.
                    first = set(proposers.get(said.block, ()) if kind.role is VOTE else ())
                    yield from self._votes(said, text, voters.setdefault((kind.role, said.block, said.turn), first))
            elif said.kind == "get-headers":
                if said.sent - asked.get(said.teller, -self._scenes.end) > _ASKING_UNITS * self._scenes.unit:
                    yield Step(said.sent, f"{text}.", Weight.STEP, said.teller)
                asked[said.teller] = said.sent
            elif said.teller not in (asking := voters[(kind.role, bisect(starts, said.sent), *said.turn[:1])]):
                asking.add(said.teller)
                trouble = bisect(troubles, said.sent)
                weight = Weight.STEP if known.get(kind.role) == trouble else Weight.TURN
                known[kind.role] = trouble
                if len(asking) == 1 or self._nodes <= CHATTY_MAX:
                    yield Step(said.sent, f"{text}.", weight, said.teller)

    def _votes(self, said: SentMessage, text: str, voters: set[int]) -> Iterator[Step]:
        if said.teller in voters:
            return
        voters.add(said.teller)
        term = self._scenes.term_of(said.block) if self._quorum else None
        quorum, size = (self._quorum, self._nodes) if term is None else (term.quorum, len(term.validators))
        count, enough = len(voters), len(voters) == quorum
        if self._nodes > CHATTY_MAX and count > 1 and not enough:
            return
        if self._quorum:
            text += f": {count} of {size}"
        if enough and kind_of(said.kind).role is PROMISE:
            text += f", a quorum. A node that receives them all knows that {self.what(said.block)} is final"
        elif enough:
            text += ", a quorum"
        yield Step(said.sent, f"{text}.", Weight.STEP if enough else Weight.DETAIL, said.teller, said.block)

    def finds(self) -> Iterator[Step]:
        """Narrate the mining, withholding and publication of blocks."""
        proposed = {said.block for said in self._scenes.said if kind_of(said.kind).tells}
        shown: dict[tuple[int, int], list[int]] = defaultdict(list)
        secrets = set()
        for number, block in enumerate(self._scenes.blocks):
            if not number or number in proposed or block.maker == UNKNOWN:
                continue
            text, weight = f"{self.who(block.maker)} finds block {block.height}", Weight.STEP
            if self._is_secret(number):
                secrets.add(number)
                text += " and withholds it"
                weight = Weight.STEP if block.parent in secrets else Weight.TURN
                if number in self._shown or number in self._elsewhere:
                    shown[self._told_at(number), block.maker].append(number)
            else:
                yield from self._spread(number)
            yield Step(block.born, f"{text}.", weight, block.maker, number)
        for (time, maker), blocks in shown.items():
            heights = sorted({self._scenes.blocks[block].height for block in blocks})
            span = f"block {heights[0]}" if len(heights) == 1 else f"blocks {heights[0]} to {heights[-1]}"
            text = f"{self.who(maker)} publishes {span}, which it had withheld."
            yield Step(time, text, Weight.TURN, maker, blocks[-1], _PUBLICATION + self._displaced(blocks[-1], time))

    def _displaced(self, tip: int, time: int) -> int:
        """Count the honest blocks, up to a limit, that the branch of `tip` outgrows when it is published at `time`."""
        scenes = self._scenes
        heads = {
            stands[place - 1].block
            for stands in self._honest.values()
            if (place := bisect_left(stands, time, key=lambda stand: stand.time))
        }
        behind = [head for head in heads if scenes.blocks[head].height < scenes.blocks[tip].height]
        return min(_DISPLACED_MAX, max((len(scenes.given_up(head, tip)) for head in behind), default=0))

    def _spread(self, number: int) -> Iterator[Step]:
        """Yield the step at which the last honest node had the block, if all got it."""
        honest = [known for known, actor in zip(self._known, self._scenes.actors, strict=True) if not actor.lie]
        if len(honest) > 1 and all(number in known for known in honest):
            block, last = self._scenes.blocks[number], max(known[number] for known in honest)
            if last > block.born:
                who = "Every node" if len(honest) == len(self._known) else "Every honest node"
                text = f"{who} has {self.what(number)}, {lasting(last - block.born)} after it was found."
                yield Step(last, text, Weight.STEP, NO_ACTOR, number)

    def _told_at(self, block: int) -> int:
        return min(self._shown.get(block, self._scenes.end), self._elsewhere.get(block, self._scenes.end))

    def _is_secret(self, number: int) -> bool:
        block = self._scenes.blocks[number]
        lies = bool(self._scenes.actors[block.maker].lie)
        return lies and self._told_at(number) > block.born + _SECRET_UNITS * self._scenes.unit

    def forks(self) -> Iterator[Step]:
        """Narrate reorganisations."""
        heads: dict[int, int] = {}
        switches: dict[tuple[int, int], list[ChainPosition]] = {}
        for stand in self._scenes.heads:
            old = heads.get(stand.actor, 0)
            heads[stand.actor] = stand.block
            if not self._scenes.is_ancestor(old, stand.block):
                switches.setdefault((old, stand.block), []).append(stand)
        for (old, new), stands in switches.items():
            left = self._scenes.given_up(old, new)
            honest = {stand.actor for stand in stands if not self._scenes.actors[stand.actor].lie}
            who = honest or {stand.actor for stand in stands}
            lost = self.what(left[-1], next(iter(who)) if len(who) == 1 else NO_ACTOR)
            lost = lost if len(left) == 1 else f"{len(left)} blocks, from {lost} on,"
            verb = "gives" if len(who) == 1 else "give"
            weight = Weight.TURN if honest and len(who) + len(left) > 2 else Weight.STEP
            text = f"{_capital(self.them(who))} {verb} up {lost} for the branch with {self.what(new)}."
            is_attack = honest and any(actor.lie for actor in self._scenes.actors)
            yield Step(stands[0].time, text, weight, stands[0].actor, new, _REORGANISATION if is_attack else 0)

    def troubles(self) -> Iterator[Step]:
        """Narrate crashes, partitions, disconnections and evidence."""
        caught: set[int] = set()
        apart = False
        for (time, what), group in groupby(self._scenes.news, key=lambda entry: (entry.time, entry.what)):
            entries = list(group)
            if what == "partition":
                apart = True
                sides = sorted({tuple(entry.detail["with"]) for entry in entries})
                first, *others = (self.them(side) for side in sides)
                rest = ", ".join(f"{other} on another" for other in others)
                how = " in one direction" if entries[0].detail.get("one_way") else ""
                yield Step(time, f"The network is partitioned{how}: {first} on one side, {rest}.", Weight.TURN)
            elif what == "heal":
                if apart:
                    yield Step(time, "The partition heals.", Weight.TURN)
                apart = False
            elif what == "evidence":
                for entry in entries:
                    liar = entry.detail["against"]
                    name = "another node" if liar == UNKNOWN else self.them([liar])
                    text = f"{self.who(entry.node)} holds proof that {name} misbehaved."
                    yield Step(time, text, Weight.DETAIL if liar in caught else Weight.TURN, entry.node)
                    caught.add(liar)
            elif what == "drop":
                for entry in entries:
                    peer = self.them([entry.detail["peer"]]) if entry.detail["peer"] is not None else "an unknown peer"
                    text = f"{self.who(entry.node)} disconnects from {peer}."
                    yield Step(time, text, Weight.STEP, entry.node)
            else:
                for entry in entries:
                    weight = Weight.TURN if what in ("crash", "restart", "failed") else Weight.STEP
                    yield Step(time, f"{self.who(entry.node)} {TROUBLES[what]}.", weight, entry.node)

    def lies(self) -> Iterator[Step]:
        """Narrate equivocations."""
        first: dict[tuple[Any, ...], SentMessage] = {}
        told: set[tuple[Any, ...]] = set()
        known: set[int] = set()
        for said in self._scenes.said:
            if not said.author or not said.turn or said.block == UNKNOWN or said.passed_on:
                continue
            key = (said.kind, said.author, said.turn)
            other = first.setdefault(key, said)
            if other.block == said.block or key in told:
                continue
            told.add(key)
            this, that = ({receiver for receiver, _ in each.heard} for each in (other, said))
            to = f", one to {self.them(this)}, the other to {self.them(that)}" if this and that and this != that else ""
            height = self._scenes.blocks[said.block].height
            text = f"{self.who(said.teller)} equivocates: it signs two conflicting messages for block {height}{to}."
            weight = Weight.STEP if said.teller in known else Weight.TURN
            known.add(said.teller)
            yield Step(said.sent, text, weight, said.teller, said.block, _EQUIVOCATION)

    def finality(self, turns: Sequence[int]) -> Iterator[Step]:
        """Narrate finalised blocks.

        The first is a turning point, and so is the first after a stall that contains one of the times in `turns`.
        """
        scenes, last = self._scenes, 0
        seen: set[int] = set()
        times = sorted({stand.block: stand.time for stand in reversed(scenes.finals)}.values())
        usual = median_low([after - before for before, after in pairwise(times)] or [0])
        for stand in scenes.finals:
            actor, block = scenes.actors[stand.actor], self.what(stand.block, stand.actor)
            if actor.lie or stand.block in seen:
                if self._nodes <= CHATTY_MAX and not actor.lie:
                    text = f"{self.who(stand.actor)} also finalises {block}."
                    yield Step(stand.time, text, Weight.DETAIL, stand.actor, stand.block)
                continue
            again = stand.time - last > _STANDSTILL * usual and any(last < turn < stand.time for turn in turns)
            text = f"{self.who(stand.actor)} finalises {block}: it promises never to revert it."
            if seen and again:
                text = f"Finality resumes: {text[0].lower()}{text[1:]}"
            weight = Weight.TURN if again or not seen else Weight.STEP
            yield Step(stand.time, text, weight, stand.actor, stand.block)
            seen.add(stand.block)
            last = stand.time


def _capital(text: str) -> str:
    return text[:1].upper() + text[1:]
