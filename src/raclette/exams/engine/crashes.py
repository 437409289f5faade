"""Engine exam: crash recovery.

Effects are executed in order, so a record written before a message is on disk, and a later one may be lost. The exam
cuts each history between two effects, once per kind of boundary, and restarts the world from its disks. There are three
scenarios:

- All engines crash and restart, one of them twice. None may equivocate, final blocks stay final, and the chain grows.
- The engine that first finalised a block, by votes on its own proposal, stays down. One other engine forgets that block
  (one may be Byzantine), if possible its author, which proposes another. No different block may be decided.
- The other engines revert to before the proposal that the victim's last message refers to. Its author proposes another
  valid block or stays down until all time out. The victim must not contradict its message.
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
# Events within which a restarted world must make a block (most need 100), and events between two syncs.
GROWTH_EVENTS, SYNC_EVENTS = 4_000, 400
# Events for which a world that need not make a block is observed; some must time out first.
WATCHED_EVENTS = 300
# Last messages of each engine that are in flight at the crash and arrive after it.
UNDER_WAY = 4
# Decisions per world after which the first finaliser stays down, besides the one after the longest pause.
DECISIONS = 3
AFTER = b"after the crash"
RECORD, END = "record ", "the end"
_SAID = (Broadcast, Publish, Send)
_LASTING = (*_SAID, Persist, Adopt, Finalize, Certify)


class Cut(NamedTuple):
    """A crash point: after effect `effect` of event `step` in the history of engine `place`, at time `now`."""

    place: int
    step: int
    effect: int
    now: int
    what: str


class Proposed(NamedTuple):
    """The time and author of a block's first proposal."""

    now: int
    author: bytes


class Moment:
    """An engine's sent messages and persisted state at one point of its history."""

    def __init__(self, subject: Subject) -> None:
        self.subject = subject
        self.records: dict[bytes, bytes] = {}
        self.certificates: dict[bytes, bytes] = {}
        self.head = self.final = subject.chain.genesis
        self.said: list[tuple[int, Message]] = []

    def carry_out(self, effects: Iterable[Effect], now: int) -> None:
        """Apply effects as the host did."""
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
        """Return the chain after a crash: up to the final block if certificates are needed, else the head."""
        head = self.final if self.subject.engine.needs_certificate else self.head
        return self.subject.chain.as_of(head, self.final, self.certificates)


def moment_before(subject: Subject, now: int) -> Moment:
    """Return an engine's state after all events before `now`."""
    moment = Moment(subject)
    for step in subject.history:
        if not isinstance(step.event, bytes):
            if step.event.now >= now:
                break
            moment.carry_out(step.effects, step.event.now)
    return moment


def moment_at(subject: Subject, cut: Cut) -> Moment:
    """Return an engine's state at a crash point."""
    moment = Moment(subject)
    for number, step in enumerate(subject.history[: cut.step + 1]):
        if not isinstance(step.event, bytes):
            effects = step.effects if number < cut.step else step.effects[: cut.effect + 1]
            moment.carry_out(effects, step.event.now)
    return moment


def boundaries(world: ExamWorld) -> Iterator[Cut]:
    """Yield one crash point per pair of consecutive effect kinds: one with the most records on disk."""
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
    """Rank boundaries before a record first, then those before any other effect."""
    _, following = kind
    return not following.startswith(RECORD), following == END


def _label(effect: Effect) -> str:
    if isinstance(effect, Persist):
        key = re.match(rb"[a-z-]*", effect.key)
        return RECORD + (key.group().decode() if key else "")
    return effect.message.kind if isinstance(effect, _SAID) else type(effect).__name__


class _Trial:
    """A world restarted from one crash point."""

    def __init__(self, before: ExamWorld, world: ExamWorld, cut: Cut, words: Words) -> None:
        self.before = before
        self.world = world
        self.cut = cut
        self.words = words
        self.victim = world.subjects[cut.place]
        self.moment = moment_at(before.subjects[cut.place], cut)

    @property
    def has_spoken(self) -> bool:
        """Whether the victim's last effect was a message that binds it."""
        last = self.before.subjects[self.cut.place].history[self.cut.step].effects[self.cut.effect]
        return isinstance(last, _SAID) and self.words.read(last.message) is not None

    def restart(self, others: int, *, forgotten: Proposed | None = None, twice: bool = False) -> None:
        """Restart the victim from its disk at the cut, and the other engines from theirs at the time `others`.

        The author of a `forgotten` proposal, or else the last other engine, reverts to before that proposal.
        """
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
            # This makes its next proposal differ from the forgotten one.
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
        """Crash the victim again right after its first message."""
        victim, moment = self.victim, self.moment
        effects = victim.engine.handle(Started(self.cut.now))
        spoke = next((at for at, effect in enumerate(effects) if isinstance(effect, _SAID)), len(effects))
        moment.carry_out(effects[: spoke + 1], self.cut.now)
        victim.chain, victim.records = moment.chain(), dict(moment.records)
        victim.engine = self.world.new_engine(victim.node_id, victim.chain, victim.records)

    def grows(self, subjects: Sequence[Subject], events: int) -> bool:
        """Run for at most `events` events; return whether all `subjects` got a new block."""
        chains = [subject.chain for subject in subjects]
        for _ in range(0, events, SYNC_EVENTS):
            if self.world.go_on(SYNC_EVENTS, lambda: all(AFTER in chain.included for chain in chains)):
                return True
            self.world.sync()
        return False

    # --- what must hold -------------------------------------------------------------------------------------------

    def fail(self, claim: str) -> None:
        """Raise InvariantBroken, naming the crash point."""
        fail(f"{claim} (crash {self.cut.what})")

    def check_words(self, subjects: Iterable[Subject]) -> None:
        """Check that these engines do not equivocate across the crash."""
        ids = {subject.node_id for subject in subjects}
        said: dict[tuple[bytes, Hashable], bytes] = {}
        before = [(moment.subject.node_id, message) for moment in self.moments for _, message in moment.said]
        for speaker, message in [*before, *self.world.messages]:
            word = self.words.read(message) if speaker in ids else None
            if word is None or word.author != speaker:
                continue
            if said.setdefault((speaker, word.place), word.statement) != word.statement:
                self.fail(f"{message.kind}: a node does not equivocate after a crash")
        for subject in self.world.subjects:
            for step in subject.history:
                for effect in step.effects:
                    if isinstance(effect, Accuse) and effect.evidence and effect.peer in ids:
                        self.fail(f"a crashed node is not convicted of {effect.reason}")

    def check_final(self, subjects: Iterable[Subject]) -> None:
        """Check that none of these engines finalised a rival of the block that was final at the crash."""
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
        trial.fail("the chain grows after all nodes have crashed")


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
    """Return each block's first proposal, by hash."""
    proposals: dict[bytes, Proposed] = {}
    for subject in world.subjects:
        for now, message in moment_before(subject, world.now + 1).said:
            if carries_block(message):
                proposed = Proposed(now, subject.node_id)
                proposals[message.header.hash] = min(proposed, proposals.get(message.header.hash, proposed))
    return proposals


def decisions(world: ExamWorld, proposals: Mapping[bytes, Proposed]) -> list[tuple[Proposed, Cut]]:
    """Return (proposal, crash point) for each block's first finalisation.

    It counts only if the finaliser proposed that block or the newest one, whose votes may finalise its ancestors.
    """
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
    """Sample decisions, plus the one after the longest pause, where more than the last certificate must persist."""
    times = sorted({proposed.now for proposed in proposals.values()})
    pauses = {now: now - before for before, now in pairwise(times)}
    longest = sorted(decided, key=lambda one: pauses.get(one[0].now, 0))[-1:]
    return [*decided[:: max(1, len(decided) // DECISIONS)][:DECISIONS], *longest]


def check_crashes(make: Callable[[], ExamWorld], calm: ExamWorld, troubled: ExamWorld) -> None:
    """Run the crash scenarios. Raises InvariantBroken.

    `calm` and `troubled` (with one silent engine) are finished worlds; `make` creates a fresh one.
    """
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
