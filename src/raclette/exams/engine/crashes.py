"""The part of the engine exam that asks what a crash may take away.

Order is law: what was written before a word left is on disk, and what comes after that word may never be written. So
the histories of the exam's worlds are cut between two effects of one event, once for each kind of boundary that they
show, and a world goes on from what its hosts then have on disk. Three things are tried:

- everybody crashes and comes back, one of them twice: nobody contradicts itself, what was final stays, the chain grows;
- whoever saw a block final first, by votes for its own one, stays away, and one of the others has forgotten that block
  (one may lie, after all), if possible its author, who makes another: nothing else is decided in its place;
- the others are as they were before the proposal that the last word is about; its author makes another, lawful by
  itself, or stays away until all lose patience: who has spoken keeps its word.
"""

import re
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.engine.effects import Accuse, Adopt, Broadcast, Certify, Effect, Finalize, Persist, Publish, Seal, Send
from raclette.engine.events import Started
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message, carries_block
from raclette.exams.engine.words import Words
from raclette.exams.engine.world import ExamWorld, Subject, fail

# Kinds of boundaries of one world that are tried.
CUTS_MAX = 14
# Events within which a world that has crashed must make a block: most take a hundred. Nodes sync now and then.
GROWTH_EVENTS, SYNC_EVENTS = 4_000, 400
# Events for which a world is watched that need not make one: some must lose patience first.
WATCHED_EVENTS = 300
# Last words of each engine that were under way at the crash, and arrive after it.
UNDER_WAY = 4
# Decisions of each world after which the first to know stays away; besides, the one after the longest pause.
DECISIONS = 3
AFTER = b"after the crash"
RECORD, END = "record ", "the end"
_SAID = (Broadcast, Publish, Send)
_LASTING = (*_SAID, Persist, Adopt, Finalize, Certify)


class Cut(NamedTuple):
    """After effect number `effect` of event number `step` in the history of the engine number `place`, at `now`."""

    place: int
    step: int
    effect: int
    now: int
    what: str


class Proposed(NamedTuple):
    """When a block was shown first, and by whom."""

    now: int
    author: bytes


class Moment:
    """What an engine had said, and its host had on disk, at some moment of its history."""

    def __init__(self, subject: Subject) -> None:
        self.subject = subject
        self.records: dict[bytes, bytes] = {}
        self.certificates: dict[bytes, bytes] = {}
        self.head = self.final = subject.chain.genesis
        self.said: list[tuple[int, Message]] = []

    def carry_out(self, effects: Iterable[Effect], now: int) -> None:
        """As the host did."""
        for effect in effects:
            match effect:
                case Persist(key, None):
                    self.records.pop(key, None)
                case Persist(key, bytes() as value):
                    self.records[key] = value
                case Adopt(block_hash):
                    self.head = self._header(block_hash)
                case Finalize(block_hash, certificate):
                    self.final = self._header(block_hash)
                    self.certificates[block_hash] = certificate
                case Certify(block_hash, certificate):
                    self.certificates[block_hash] = certificate
                case Broadcast(message) | Publish(message) | Send(_, message):
                    self.said.append((now, message))

    def _header(self, block_hash: bytes) -> Header:
        header = self.subject.chain.header(block_hash)
        assert header is not None, "an adopted block is in the chain"
        return header

    def chain(self) -> LightChain:
        """After the crash: of a chain that decides block by block, what is final; of others, what was adopted."""
        head = self.final if self.subject.engine.needs_certificate else self.head
        return self.subject.chain.as_of(head, self.final, self.certificates)


def moment_before(subject: Subject, now: int) -> Moment:
    """Of an engine that has handled everything that happened before `now`."""
    moment = Moment(subject)
    for step in subject.history:
        if not isinstance(step.event, bytes):
            if step.event.now >= now:
                break
            moment.carry_out(step.effects, step.event.now)
    return moment


def moment_at(subject: Subject, cut: Cut) -> Moment:
    """Of the engine that is cut."""
    moment = Moment(subject)
    for number, step in enumerate(subject.history[: cut.step + 1]):
        if not isinstance(step.event, bytes):
            effects = step.effects if number < cut.step else step.effects[: cut.effect + 1]
            moment.carry_out(effects, step.event.now)
    return moment


def boundaries(world: ExamWorld) -> Iterator[Cut]:
    """One of each kind that the world's histories show: what was done last, and what comes next. Of each kind the one
    where most was on disk: then least was settled."""
    found: dict[tuple[str, str], list[tuple[int, Cut]]] = {}
    for place, subject in enumerate(world.subjects):
        moment = Moment(subject)
        for number, step in enumerate(subject.history):
            if isinstance(step.event, bytes):
                continue
            lasting = [(at, _label(effect)) for at, effect in enumerate(step.effects) if isinstance(effect, _LASTING)]
            for (at, last), (_, following) in pairwise([*lasting, (0, END)]):
                cut = Cut(place, number, at, step.event.now, f"after {last} and before {following}")
                found.setdefault((last, following), []).append((len(moment.records), cut))
            moment.carry_out(step.effects, step.event.now)
    for kind in sorted(found, key=_urgency)[:CUTS_MAX]:
        most = max(records for records, _ in found[kind])
        yield world.rng.choice([cut for records, cut in found[kind] if records == most])


def _urgency(kind: tuple[str, str]) -> tuple[bool, bool]:
    """First what a record follows, then what anything follows."""
    _, following = kind
    return not following.startswith(RECORD), following == END


def _label(effect: Effect) -> str:
    if isinstance(effect, Persist):
        key = re.match(rb"[a-z-]*", effect.key)
        return RECORD + (key.group().decode() if key else "")
    return effect.message.kind if isinstance(effect, _SAID) else type(effect).__name__


class _Trial:
    """One world that goes on after one cut."""

    def __init__(self, before: ExamWorld, world: ExamWorld, cut: Cut, words: Words) -> None:
        self.before = before
        self.world = world
        self.cut = cut
        self.words = words
        self.victim = world.subjects[cut.place]
        self.moment = moment_at(before.subjects[cut.place], cut)

    @property
    def has_spoken(self) -> bool:
        """Is the last thing that was done a word that binds the victim?"""
        last = self.before.subjects[self.cut.place].history[self.cut.step].effects[self.cut.effect]
        return isinstance(last, _SAID) and self.words.read(last.message) is not None

    def restart(self, others: int, *, forgotten: Proposed | None = None, twice: bool = False) -> None:
        """From the disks that hosts have at the cut; those of the others as they were before the time `others`. Of what
        is `forgotten`, its author knows nothing, or else the last of the others."""
        world, now = self.world, self.cut.now
        world.now = world.silent_from = now
        self.moments = [moment_before(subject, others) for subject in self.before.subjects]
        self.moments[self.cut.place] = self.moment
        if forgotten is not None:
            rest = [(subject.node_id == forgotten.author, place) for place, subject in enumerate(world.subjects)]
            del rest[self.cut.place]
            _, place = max(rest)
            self.moments[place] = moment_before(self.before.subjects[place], forgotten.now)
        for subject, moment in zip(world.subjects, self.moments, strict=True):
            subject.chain, subject.records = moment.chain(), dict(moment.records)
            subject.engine = world.new_engine(subject.node_id, subject.chain, subject.records)
        if forgotten is not None:
            # So that what it proposes now is another block than before.
            world.subjects[place].chain.submit(AFTER)
        if twice:
            self._crash_again()
        world.start([AFTER])
        for subject, moment in zip(world.subjects, self.moments, strict=True):
            for _, message in moment.said[-UNDER_WAY:]:
                for other in world.subjects:
                    if other is not subject and subject.node_id != world.silent:
                        world.deliver(subject, other, message)

    def _crash_again(self) -> None:
        """Right after the first word of the new life."""
        victim, moment = self.victim, self.moment
        effects = victim.engine.handle(Started(self.cut.now))
        spoke = next((at for at, effect in enumerate(effects) if isinstance(effect, _SAID)), len(effects))
        moment.carry_out(effects[: spoke + 1], self.cut.now)
        victim.chain, victim.records = moment.chain(), dict(moment.records)
        victim.engine = self.world.new_engine(victim.node_id, victim.chain, victim.records)

    def grows(self, subjects: Sequence[Subject], events: int) -> bool:
        """Let it go on until all these have a new block, or for so many events."""
        chains = [subject.chain for subject in subjects]
        for _ in range(0, events, SYNC_EVENTS):
            if self.world.go_on(SYNC_EVENTS, lambda: all(AFTER in chain.included for chain in chains)):
                return True
            self.world.sync()
        return False

    # --- what must hold -------------------------------------------------------------------------------------------

    def fail(self, claim: str) -> None:
        """Raises InvariantBroken."""
        fail(f"{claim} (crash {self.cut.what})")

    def check_words(self, subjects: Iterable[Subject]) -> None:
        """These contradict nothing that they have said before the crash or after it."""
        ids = {subject.node_id for subject in subjects}
        said: dict[tuple[bytes, Hashable], bytes] = {}
        before = [(moment.subject.node_id, message) for moment in self.moments for _, message in moment.said]
        for speaker, message in [*before, *self.world.messages]:
            word = self.words.read(message) if speaker in ids else None
            if word is None or word.author != speaker:
                continue
            if said.setdefault((speaker, word.place), word.statement) != word.statement:
                self.fail(f"{message.kind}: who has spoken says nothing else at the same place after a crash")
        for subject in self.world.subjects:
            for step in subject.history:
                for effect in step.effects:
                    if isinstance(effect, Accuse) and effect.evidence and effect.peer in ids:
                        self.fail(f"nobody who crashes is convicted of {effect.reason}")

    def check_final(self, subjects: Iterable[Subject]) -> None:
        """What was final at the crash is so for all these, or nothing is."""
        final = self.moment.final
        for subject in subjects:
            here = subject.chain.canonical(final.number)
            if subject.chain.finalized.number >= final.number and here is not None and here.hash != final.hash:
                self.fail(f"block {final.number} stays final after a crash")


def _all_return(trial: _Trial) -> None:
    trial.restart(trial.cut.now, twice=True)
    subjects = trial.world.subjects
    grown = trial.grows(subjects, GROWTH_EVENTS)
    trial.check_words(subjects)
    trial.check_final(subjects)
    if not grown:
        trial.fail("after a crash of all the chain goes on")


def _others_forget(trial: _Trial, proposals: Mapping[bytes, Proposed], *, away: bool) -> None:
    if not trial.has_spoken:
        return
    payload = trial.victim.engine.encode(trial.moment.said[-1][1])
    earlier = [proposed for proposed in proposals.values() if proposed.now <= trial.cut.now]
    named = [proposed for block_hash, proposed in proposals.items() if block_hash in payload]
    about = max(named or earlier, default=None)
    if about is None or (away and about.author == trial.victim.node_id):
        return
    trial.world.silent = about.author if away else None
    trial.restart(about.now)
    trial.grows([subject for subject in trial.world.subjects if subject.node_id != trial.world.silent], WATCHED_EVENTS)
    trial.check_words([trial.victim])


def _decided_alone(trial: _Trial, proposed: Proposed) -> None:
    trial.world.silent = trial.victim.node_id
    trial.restart(trial.cut.now, forgotten=proposed)
    others = [subject for subject in trial.world.subjects if subject is not trial.victim]
    trial.grows(others, WATCHED_EVENTS)
    trial.check_words(others)
    trial.check_final(others)


def proposals_of(world: ExamWorld) -> dict[bytes, Proposed]:
    """Who showed each block first, and when."""
    proposals: dict[bytes, Proposed] = {}
    for subject in world.subjects:
        for now, message in moment_before(subject, world.now + 1).said:
            if carries_block(message):
                proposed = Proposed(now, subject.node_id)
                proposals[message.header.hash] = min(proposed, proposals.get(message.header.hash, proposed))
    return proposals


def decisions(world: ExamWorld, proposals: Mapping[bytes, Proposed]) -> list[tuple[Proposed, Cut]]:
    """Where a block became final that nobody had seen final before, with who proposed it: seen by its author, or by
    that of the newest block, for votes on that one may decide those below it."""
    first: dict[bytes, int] = {}
    own: list[tuple[bytes, Cut]] = []
    for place, subject in enumerate(world.subjects):
        for number, step in enumerate(subject.history):
            for at, effect in enumerate(step.effects):
                if isinstance(effect, Finalize) and not isinstance(step.event, bytes):
                    now, block_hash = step.event.now, effect.block_hash
                    first[block_hash] = min(now, first.get(block_hash, now))
                    newest = max((proposed for proposed in proposals.values() if proposed.now <= now), default=None)
                    authors = [one.author for one in (proposals.get(block_hash), newest) if one is not None]
                    if block_hash in proposals and subject.node_id in authors:
                        own.append((block_hash, Cut(place, number, at, now, "after its own block is final")))
    return [(proposals[block_hash], cut) for block_hash, cut in own if first[block_hash] == cut.now]


def _some(decided: Sequence[tuple[Proposed, Cut]], proposals: Mapping[bytes, Proposed]) -> list[tuple[Proposed, Cut]]:
    """Also the one that was proposed after the longest pause: what a replica must remember then is no longer what made
    the last block final."""
    times = sorted({proposed.now for proposed in proposals.values()})
    pauses = {now: now - before for before, now in pairwise(times)}
    longest = sorted(decided, key=lambda one: pauses.get(one[0].now, 0))[-1:]
    return [*decided[:: max(1, len(decided) // DECISIONS)][:DECISIONS], *longest]


def check_crashes(make: Callable[[], ExamWorld], calm: ExamWorld, troubled: ExamWorld) -> None:
    """`calm` and `troubled` (where nobody hears one of them) have run; `make` gives a fresh world of the same engines.
    Raises InvariantBroken."""
    # Proof of work promises nothing where a miner is cut off from the others.
    mined = any(isinstance(effect, Seal) for step in calm.subjects[0].history for effect in step.effects)
    worlds = [calm] if mined else [calm, troubled]
    chains = [subject.chain for world in worlds for subject in world.subjects]
    words = Words(calm.subjects[0].engine, lambda block_hash: any(chain.header(block_hash) for chain in chains))
    words.learn([message for world in worlds for _, message in world.messages])
    for world in worlds:
        proposals = proposals_of(world)
        decided = [] if mined else decisions(world, proposals)
        for proposed, cut in _some(decided, proposals):
            _decided_alone(_Trial(world, make(), cut, words), proposed)
        for cut in boundaries(world):
            _all_return(_Trial(world, make(), cut, words))
            for away in (False, True):
                _others_forget(_Trial(world, make(), cut, words), proposals, away=away)
