"""Narration of a simulated run, for readers who are new to blockchains.

`narrate` turns a recorded run (`Scenes`) into `Step`s: timed sentences such as "Node 2 finds block 5.", which a *film*,
the run's HTML replay, shows. Each aspect of the run is narrated separately, and the steps are then merged by time.

In `Scenes`, times are virtual ns, events are sorted by time, and actors and blocks are indices into their lists:

- `actors`: nodes, or in a large run groups of `size` nodes. An actor is Byzantine if its `lie` is not empty.
- `blocks`: each was made by the actor `maker` at the time `born`. Block 0 is genesis.
- `heads`, `finals`: every change of an actor's head, and of its last final block.
- `said`: the messages. `teller` is the sender, `author` the signer, and `turn` the (view, round, height), which is
  unrelated to `Weight.TURN`. `heard` lists (receiver, time), and `passed_on` marks a relayed copy.
- `news`: the event log's entries on faults. `what` is the kind, on which the keys of `detail` depend.
- `terms`: the periods of the validator sets, each beginning after the height `above`; empty if the set never changes.
- `unit`: the run's typical message delay.
"""

from bisect import bisect, bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from enum import IntEnum
from itertools import groupby, pairwise
from statistics import median_low
from typing import Any, NamedTuple

from raclette.explorer.film.partitions import sides_by_time
from raclette.explorer.film.scenes import NO_ACTOR, UNKNOWN, Broken, ChainPosition, Scenes, SentMessage
from raclette.explorer.film.texts import (
    BLOCK,
    COMMIT_VOTE,
    EVENT_TEXTS,
    TENURE_ENDS,
    VOTE,
    Role,
    format_duration,
    kind_of,
    what_broke,
)
from raclette.primitives.units import MILLISECOND
from raclette.protocols import declaration_of

# In larger networks only the first vote and the one that completes the quorum are narrated.
CHATTY_MAX = 10
# Most sentences in a film; the least important are dropped first.
STEPS_MAX = 8_000
# A Byzantine node's block counts as withheld if it is published more than this many units after it was found.
_WITHHELD_UNITS = 4
# A node's repeated request for missing blocks is narrated again after this many units.
_SYNC_REPEAT_UNITS = 40
# A gap between final blocks of this many times the median counts as a stall.
STALL_FACTOR = 6
# Most nodes that a sentence lists by name.
_NAMED_MAX = 4
# Ranks for `Step.attack`; 0 is no attack. A publication of withheld blocks ranks one higher for each honest block that
# it displaces, up to `_DISPLACED_MAX`, a depth at which the page still shows where the branches part.
_REORGANISATION, _EQUIVOCATION, _VIOLATION, _PUBLICATION = 1, 2, 4, 5  # an equivocation with a drawn block ranks 3
_DISPLACED_MAX = 3


class Weight(IntEnum):
    """Importance of a step. TURN is a turning point, which the page lists; BROKEN is a violated property."""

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


def narrate(
    scenes: Scenes, protocol: str, broken: Iterable[Broken] = (), quorum: int = 0, more: Iterable[Step] = ()
) -> list[Step]:
    """Narrate the protocol's run, with the violations in `broken`, and `more` steps from other sources than the scenes.

    `quorum` is the number of votes that decide if each validator has exactly one vote, and otherwise 0.
    """
    narrator = Narrator(scenes, quorum)
    # The order matters: `messages` and `finality` weigh their steps by the turning points found so far.
    steps = [*narrator.troubles(), *narrator.equivocations(), *narrator.term_changes()]
    steps += narrator.messages(sorted(step.time for step in steps if step.weight >= Weight.TURN))
    declared = declaration_of(protocol)
    # Where mining chooses committees, the film's blocks are those that the committees have ordered.
    are_mined = declared.seals and not declared.rotation
    steps += [*narrator.beginning(), *narrator.mining(are_mined=are_mined), *narrator.forks()]
    steps += narrator.finality([step.time for step in steps if step.weight >= Weight.TURN])
    steps += [*more, *narrate_violations(scenes, broken)]
    steps.sort(key=lambda step: (step.time, step.weight == Weight.BROKEN))
    return _shorten(steps)


def _shorten(steps: list[Step]) -> list[Step]:
    """Cut the steps to STEPS_MAX, first by importance and then by time. Steps of weight BROKEN always stay."""
    for weight in (Weight.DETAIL, Weight.STEP):
        if len(steps) > STEPS_MAX:
            steps = [step for step in steps if step.weight > weight]
    return steps[:STEPS_MAX] + [step for step in steps[STEPS_MAX:] if step.weight == Weight.BROKEN]


def narrate_violations(scenes: Scenes, broken: Iterable[Broken]) -> Iterator[Step]:
    """Yield a step for each violation; only the first of each checker is a turning point."""
    reported_checkers: set[str] = set()
    for violation in sorted(broken, key=lambda violation: violation.time if violation.time >= 0 else scenes.end):
        weight = Weight.STEP if violation.checker in reported_checkers else Weight.BROKEN
        reported_checkers.add(violation.checker)
        yield Step(
            _moment_of(scenes, violation),
            f"{describe_violation(violation)}.",
            weight,
            violation.node,
            attack=_VIOLATION,
        )


def describe_violation(broken: Broken) -> str:
    """Describe a violation in a sentence without the full stop."""
    return f"{what_broke(broken.checker)}: {broken.detail}"


def _moment_of(scenes: Scenes, broken: Broken) -> int:
    """Return a violation's exact time, or the end of the run if its time is unknown (negative).

    Its reported time may be rounded down to a millisecond, so use the node's last change of head or final block
    within that millisecond.
    """
    time = broken.time if broken.time >= 0 else scenes.end
    if broken.node >= 0:  # not NO_ACTOR
        event_times = [position.time for position in (*scenes.heads, *scenes.finals) if position.actor == broken.node]
        time = max((each for each in event_times if time <= each < time + MILLISECOND), default=time)
    return min(time, scenes.end)


class Narrator:
    """Narrator with one method for each aspect of the scenes."""

    def __init__(self, scenes: Scenes, quorum: int) -> None:
        self._scenes = scenes
        self._quorum = quorum
        self._node_count = sum(actor.size for actor in scenes.actors)
        self._blocks_per_height = Counter(block.height for block in scenes.blocks)
        # The heads of each honest actor.
        self._honest_heads: dict[int, list[ChainPosition]] = defaultdict(list)
        for position in scenes.heads:
            if not scenes.actors[position.actor].lie:
                self._honest_heads[position.actor].append(position)
        # These map a block to the first time at which it was on an actor's branch (one dict per actor), at which a
        # message was about it, and at which it was on the branch of anyone but its maker.
        self._adopted_at = [scenes.known_to(actor) for actor in range(len(scenes.actors))]
        self._first_named_at: dict[int, int] = {}
        for message in scenes.said:
            if message.block != UNKNOWN:
                self._first_named_at.setdefault(message.block, message.sent)
        self._left_maker_at: dict[int, int] = {}
        for actor, known in enumerate(self._adopted_at):
            for number, time in known.items():
                if scenes.blocks[number].maker != actor:
                    self._left_maker_at[number] = min(time, self._left_maker_at.get(number, time))

    # Names

    def name_actor(self, actor: int) -> str:
        """Return an actor's name, capitalised for the start of a sentence."""
        name = self._scenes.actors[actor].name
        return name[:1].upper() + name[1:]

    def name_actors(self, actors: Iterable[int]) -> str:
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

    def name_block(self, block: int, speaker: int = NO_ACTOR) -> str:
        """Name a block; add its maker if the block has rivals and the maker is not `speaker`."""
        if block == UNKNOWN:
            return "a block"
        details = self._scenes.blocks[block]
        needs_maker = self._blocks_per_height[details.height] > 1 and details.maker not in (UNKNOWN, speaker)
        return f"block {details.height}" + (f" of {self._scenes.actors[details.maker].name}" if needs_maker else "")

    # Events

    def beginning(self) -> Iterator[Step]:
        """Yield the opening sentence."""
        liars = [number for number, actor in enumerate(self._scenes.actors) if actor.lie]
        byzantine_note = f" Byzantine: {self.name_actors(liars)}." if liars else ""
        validators_note = ""
        if terms := self._scenes.terms:
            validators_note = f" Validators: {self.name_actors(terms[0].validators)}; the others are faded."
        yield Step(0, f"{self._node_count:,} nodes start from the genesis block.{validators_note}{byzantine_note}")

    def term_changes(self) -> Iterator[Step]:
        """Narrate the start of each term."""
        for number, (old, new) in enumerate(pairwise(self._scenes.terms), 1):
            joined, left = set(new.validators) - set(old.validators), set(old.validators) - set(new.validators)
            text = f"Block {new.above} ends term {number - 1}."
            text += f" New validators: {self.name_actors(joined)}." if joined else ""
            text += f" Removed: {self.name_actors(left)}." if left else ""
            yield Step(new.start, f"{text} Term {number} needs {new.quorum} of {sum(new.weights)} seats.", Weight.TURN)

    def messages(self, troubles: Sequence[int]) -> Iterator[Step]:
        """Narrate proposals, votes and timeouts.

        Leader changes can repeat during a fault, so only the first after each of the `troubles` (times, ascending) is a
        turning point.
        """
        # For each role of message, how many troubles had occurred when it was last narrated.
        troubles_at_last: dict[Role, int] = {}
        voters: dict[tuple[Any, ...], set[int]] = {}  # by (role, block, turn)
        leader_change_senders: dict[tuple[Any, ...], set[int]] = defaultdict(set)  # by (role, term, view)
        proposers: dict[int, set[int]] = {}  # by block: only its latest proposer
        told_proposals: set[tuple[Any, ...]] = set()
        is_routine: dict[tuple[Any, ...], bool] = {}  # by (term, view): whether a tenure, not a timeout, led to it
        last_sync_request: dict[int, int] = {}  # actor -> time
        starts = [term.start for term in self._scenes.terms]  # views restart in each term
        for message in self._scenes.said:
            kind = kind_of(message.kind)
            # `tells` is the template of the sentence after the sender's name; it is empty for kinds without narration.
            if not kind.tells or message.passed_on:
                continue
            who, block = self.name_actor(message.teller), self.name_block(message.block, message.teller)
            text = f"{who} {kind.tells.format(block=block)}"
            if kind.role is BLOCK:
                proposers[message.block] = {message.teller}
                proposal = (message.kind, message.teller, message.block, message.turn)
                if proposal not in told_proposals:
                    when = f" in {message.round_name}" if message.round_name else ""
                    yield Step(message.sent, f"{text}{when}.", Weight.STEP, message.teller, message.block)
                if message.block != UNKNOWN or message.turn:  # otherwise a retransmission cannot be recognised
                    told_proposals.add(proposal)
            elif kind.role in (VOTE, COMMIT_VOTE):
                if message.block != UNKNOWN:
                    # Votes add up only within one view, and a proposal counts as its sender's first-phase vote.
                    initial_voters = set(proposers.get(message.block, ()) if kind.role is VOTE else ())
                    yield from self._votes(
                        message, text, voters.setdefault((kind.role, message.block, message.turn), initial_voters)
                    )
            elif message.kind == "get-headers":  # a request for missing blocks
                previous_at = last_sync_request.get(message.teller, -self._scenes.end)  # default: long before the run
                if message.sent - previous_at > _SYNC_REPEAT_UNITS * self._scenes.unit:
                    yield Step(message.sent, f"{text}.", Weight.STEP, message.teller)
                last_sync_request[message.teller] = message.sent
            else:
                # A message about a leader change. Each sender counts once per role, term and view.
                terms_begun = bisect(starts, message.sent)
                senders = leader_change_senders[(kind.role, terms_begun, *message.turn[:1])]
                if message.teller in senders:
                    continue
                senders.add(message.teller)
                if is_routine.setdefault((terms_begun, *message.turn[:1]), self._ends_tenure(message)):
                    if len(senders) == 1:
                        text = f"{who} {TENURE_ENDS}" if message.kind == "view-change" else text
                        yield Step(message.sent, f"{text}.", Weight.STEP, message.teller)
                    continue
                trouble_count = bisect(troubles, message.sent)
                weight = Weight.STEP if troubles_at_last.get(kind.role) == trouble_count else Weight.TURN
                troubles_at_last[kind.role] = trouble_count
                if len(senders) == 1 or self._node_count <= CHATTY_MAX:
                    yield Step(message.sent, f"{text}.", weight, message.teller)

    def _ends_tenure(self, message: SentMessage) -> bool:
        """Return whether this is a VIEW-CHANGE that its sender made on finalising a block, so without a timeout."""
        if message.kind != "view-change":
            return False
        finals, unit = self._scenes.finals, self._scenes.unit
        first, end = (bisect(finals, message.sent + gap, key=lambda final: final.time) for gap in (-unit, unit))
        return any(final.actor == message.teller for final in finals[first:end])

    def _votes(self, message: SentMessage, text: str, voters: set[int]) -> Iterator[Step]:
        """Add the sender to `voters`, and narrate its vote unless it is a repetition."""
        if message.teller in voters:
            return
        voters.add(message.teller)
        term = self._scenes.term_of(message.block) if self._quorum else None
        quorum, size = (self._quorum, self._node_count) if term is None else (term.quorum, len(term.validators))
        count = len(voters)
        completes_quorum = count == quorum  # never with a quorum of 0, which means that votes cannot simply be counted
        if self._node_count > CHATTY_MAX and count > 1 and not completes_quorum:
            return
        if self._quorum:
            text += f": {count} of {size}"
        if completes_quorum and kind_of(message.kind).role is COMMIT_VOTE:
            text += f", a quorum. A node that receives them all knows that {self.name_block(message.block)} is final"
        elif completes_quorum:
            text += ", a quorum"
        yield Step(
            message.sent, f"{text}.", Weight.STEP if completes_quorum else Weight.DETAIL, message.teller, message.block
        )

    def mining(self, *, are_mined: bool) -> Iterator[Step]:
        """Narrate the mining, withholding and publication of blocks, and the first sight of one without a proposal."""
        verb = "finds" if are_mined else "is the first to have"
        proposed = {message.block for message in self._scenes.said if kind_of(message.kind).tells}
        # Withheld blocks by (time of publication, miner).
        publications: dict[tuple[int, int], list[int]] = defaultdict(list)
        withheld = set()
        for number, block in enumerate(self._scenes.blocks):
            # Skip genesis, the blocks that `messages` narrates, and those without a known miner.
            if not number or number in proposed or block.maker == UNKNOWN:
                continue
            text, weight = f"{self.name_actor(block.maker)} {verb} block {block.height}", Weight.STEP
            if self._is_withheld(number):
                withheld.add(number)
                text += " and withholds it"
                weight = Weight.STEP if block.parent in withheld else Weight.TURN  # a private branch begins only once
                if number in self._first_named_at or number in self._left_maker_at:
                    publications[self._published_at(number), block.maker].append(number)
            else:
                yield from self._spread(number)
            yield Step(block.born, f"{text}.", weight, block.maker, number)
        for born, height, miner, _ in self._scenes.mined:
            yield Step(born, f"{self.name_actor(miner)} finds block {height} of the mined chain.", Weight.STEP, miner)
        # A miner publishes its branch when it finds the decisive block, which is thus never withheld.
        found_on = {(each.parent, each.maker): at for at, each in enumerate(self._scenes.blocks) if at not in withheld}
        for (time, maker), blocks in publications.items():
            tip = found_on.get((blocks[-1], maker), UNKNOWN)
            is_with_new = tip != UNKNOWN and abs(self._published_at(tip) - time) <= self._scenes.unit
            tip = tip if is_with_new else blocks[-1]
            low, high = (self._scenes.blocks[block].height for block in (blocks[0], tip))
            span = f"block {low}" if low == high else f"blocks {low} to {high}"
            hidden = "all but the last of which" if is_with_new else "which"
            text = f"{self.name_actor(maker)} publishes {span}, {hidden} it had withheld."
            yield Step(time, text, Weight.TURN, maker, tip, attack=_PUBLICATION + self._displaced(tip, time))

    def _displaced(self, tip: int, time: int) -> int:
        """Return the most blocks, up to a limit, that an honest actor on a shorter branch would give up for `tip`."""
        scenes = self._scenes
        # The head of each honest actor just before `time`. Index 0 means that it has no earlier head.
        heads = {
            positions[index - 1].block
            for positions in self._honest_heads.values()
            if (index := bisect_left(positions, time, key=lambda position: position.time))
        }
        behind = [head for head in heads if scenes.blocks[head].height < scenes.blocks[tip].height]
        return min(_DISPLACED_MAX, max((len(scenes.given_up(head, tip)) for head in behind), default=0))

    def _spread(self, number: int) -> Iterator[Step]:
        """Yield the step at which the last honest node had the block, if all got it."""
        honest = [known for known, actor in zip(self._adopted_at, self._scenes.actors, strict=True) if not actor.lie]
        if len(honest) > 1 and all(number in known for known in honest):
            block, last = self._scenes.blocks[number], max(known[number] for known in honest)
            if last > block.born:
                who = "Every node" if len(honest) == len(self._adopted_at) else "Every honest node"
                text = f"{who} has {self.name_block(number)}, {format_duration(last - block.born)} after it was found."
                yield Step(last, text, Weight.STEP, NO_ACTOR, number)

    def _published_at(self, block: int) -> int:
        """Return when a message or another actor first had the block; the end of the run if none did."""
        return min(self._first_named_at.get(block, self._scenes.end), self._left_maker_at.get(block, self._scenes.end))

    def _is_withheld(self, number: int) -> bool:
        block = self._scenes.blocks[number]
        is_byzantine = bool(self._scenes.actors[block.maker].lie)
        return is_byzantine and self._published_at(number) > block.born + _WITHHELD_UNITS * self._scenes.unit

    def forks(self) -> Iterator[Step]:
        """Narrate reorganisations."""
        heads: dict[int, int] = {}  # actor -> its head so far
        switches: dict[tuple[int, int], list[ChainPosition]] = {}  # by (old head, new head); one sentence for each
        for position in self._scenes.heads:
            old = heads.get(position.actor, 0)
            heads[position.actor] = position.block
            if not self._scenes.is_ancestor(old, position.block):
                switches.setdefault((old, position.block), []).append(position)
        for (old, new), positions in switches.items():
            abandoned = self._scenes.given_up(old, new)  # newest first
            honest = {position.actor for position in positions if not self._scenes.actors[position.actor].lie}
            switchers = honest or {position.actor for position in positions}
            speaker = next(iter(switchers)) if len(switchers) == 1 else NO_ACTOR
            lost = self.name_block(abandoned[-1], speaker)
            lost = lost if len(abandoned) == 1 else f"{len(abandoned)} blocks, from {lost} on,"
            verb = "gives" if len(switchers) == 1 else "give"
            # It is not a turning point if a single node gives up a single block.
            weight = Weight.TURN if honest and len(switchers) + len(abandoned) > 2 else Weight.STEP
            text = (
                f"{_capitalise(self.name_actors(switchers))} {verb} up {lost} "
                f"for the branch with {self.name_block(new)}."
            )
            is_attack = honest and any(actor.lie for actor in self._scenes.actors)
            yield Step(positions[0].time, text, weight, positions[0].actor, new, _REORGANISATION if is_attack else 0)

    def troubles(self) -> Iterator[Step]:
        """Narrate crashes, partitions, disconnections and evidence."""
        caught: set[int] = set()
        is_partitioned, sides_after = False, sides_by_time(self._scenes.news)
        for (time, what), group in groupby(self._scenes.news, key=lambda entry: (entry.time, entry.what)):
            entries = list(group)
            if what == "partition":
                sides = sorted({tuple(entry.detail["with"]) for entry in entries})  # "with": the nodes on one side
                if len(sides) == 1 and len(sides[0]) == self._node_count:
                    continue
                is_partitioned = True
                first, *others = (self.name_actors(side) for side in sides)
                rest = ", ".join(f"{other} on another" for other in others) or "the others on another"
                how = " in one direction" if entries[0].detail.get("one_way") else ""
                yield Step(time, f"The network is partitioned{how}: {first} on one side, {rest}.", Weight.TURN)
            elif what == "heal":
                if is_partitioned:
                    text = (
                        "One partition ends, but another is in force." if sides_after[time] else "The partition heals."
                    )
                    yield Step(time, text, Weight.TURN)
                is_partitioned = bool(sides_after[time])
            elif what == "evidence":
                for entry in entries:
                    liar = entry.detail["against"]
                    name = "another node" if liar == UNKNOWN else self.name_actors([liar])
                    text = f"{self.name_actor(entry.node)} holds proof that {name} misbehaved."
                    yield Step(time, text, Weight.DETAIL if liar in caught else Weight.TURN, entry.node)
                    caught.add(liar)
            elif what == "drop":
                for entry in entries:
                    peer = (
                        self.name_actors([entry.detail["peer"]])
                        if entry.detail["peer"] is not None
                        else "an unknown peer"
                    )
                    text = f"{self.name_actor(entry.node)} disconnects from {peer}."
                    yield Step(time, text, Weight.STEP, entry.node)
            else:
                for entry in entries:
                    weight = Weight.TURN if what in ("crash", "restart", "failed") else Weight.STEP
                    yield Step(time, f"{self.name_actor(entry.node)} {EVENT_TEXTS[what]}.", weight, entry.node)

    def equivocations(self) -> Iterator[Step]:
        """Narrate equivocations."""
        reported: set[tuple[Any, ...]] = set()
        equivocators: set[int] = set()
        for message in self._scenes.said:
            key, other = (message.kind, message.author, message.turn), message.rival
            if other is None or key in reported:
                continue
            reported.add(key)
            got_first, got_second = ({receiver for receiver, _ in each.heard} for each in (other, message))
            to = (
                f", one to {self.name_actors(got_first)}, the other to {self.name_actors(got_second)}"
                if got_first and got_second and got_first != got_second
                else ""
            )
            block = max(message.block, other.block)  # a liar may vote for a block that does not exist
            about = "" if block == UNKNOWN else f" for block {self._scenes.blocks[block].height}"
            text = f"{self.name_actor(message.teller)} equivocates: it signs two conflicting messages{about}{to}."
            weight = Weight.STEP if message.teller in equivocators else Weight.TURN
            equivocators.add(message.teller)
            yield Step(message.sent, text, weight, message.teller, block, _EQUIVOCATION + (message.block != UNKNOWN))

    def finality(self, turns: Sequence[int]) -> Iterator[Step]:
        """Narrate the blocks that honest actors finalise. `turns` has the times of the turning points found so far.

        The first block is a turning point, and so is the first after a stall that contains one of those times.
        """
        scenes = self._scenes
        last_final_at = 0
        finalised: set[int] = set()
        times = sorted(set(scenes.finalised_at().values()) - {0})
        median_gap = median_low([after - before for before, after in pairwise(times)] or [0])
        for position in scenes.finals:
            actor, block = scenes.actors[position.actor], self.name_block(position.block, position.actor)
            if actor.lie or position.block in finalised:
                if self._node_count <= CHATTY_MAX and not actor.lie:
                    text = f"{self.name_actor(position.actor)} also finalises {block}."
                    yield Step(position.time, text, Weight.DETAIL, position.actor, position.block)
                continue
            is_late = position.time - last_final_at > STALL_FACTOR * median_gap
            ends_stall = is_late and any(last_final_at < turn < position.time for turn in turns)
            text = f"{self.name_actor(position.actor)} finalises {block}: it promises never to revert it."
            if finalised and ends_stall:
                text = f"Finality resumes: {text[0].lower()}{text[1:]}"
            weight = Weight.TURN if ends_stall or not finalised else Weight.STEP
            yield Step(position.time, text, weight, position.actor, position.block)
            finalised.add(position.block)
            last_final_at = position.time


def _capitalise(text: str) -> str:
    return text[:1].upper() + text[1:]
