"""Conformance test (*exam*) of crash recovery: does a consensus engine persist enough, and early enough?

An engine answers each event with effects, which are executed in order. If it sends a vote before it persists a record
of it, a crash in between lets it vote twice. To find such gaps, the exam takes a finished *world* (simulated network),
picks a crash point (`cut`) in the history of one engine, the *victim*, and rebuilds all disks from the recorded
effects. A fresh world then starts from those disks, in one of three scenarios:

- All engines crash and restart, one of them twice. None may equivocate, final blocks stay final, and the chain grows.
- The engine that first finalised a block, by votes on its own proposal, stays down. One other engine forgets that block
  (one may be Byzantine), if possible its author, which proposes another. No different block may be decided.
- The other engines revert to before the proposal that the victim's last message refers to. Its author proposes another
  valid block or stays down until all time out. The victim must not contradict its message.

A *boundary* follows an effect that outlasts a crash. Its kind is the labels of that effect and of the next such one,
such as ("record vote", "commit"). The first and third scenario try one crash point per kind.

A world's `silent` engine stands for one that stays down: its messages are lost from the time `silent_from` on.
A message is *binding* if another for the same round would be equivocation. `world[place]` is the replica of that index.
"""

import re
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.engine.effects import Adopt, Broadcast, Certify, Effect, Finalize, Persist, Publish, Seal, Send
from raclette.engine.events import Event, Started
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message, carries_block
from raclette.exams.engine.statements import StatementReader
from raclette.exams.engine.world import ExamWorld, RecordedReplica, fail_requirement
from raclette.primitives.question import FailedWithHint
from raclette.sim.harness.replica import Disk

# At most this many kinds of boundaries are tried per world.
CUTS_MAX = 14
# A restarted world must make a block within GROWTH_EVENTS events; most need about 100. Block sync runs after every
# SYNC_EVENTS events.
GROWTH_EVENTS, SYNC_EVENTS = 4_000, 400
# Events for which a world is observed if it need not make a block. Some engines act only after a timeout.
WATCHED_EVENTS = 300
# This many of each engine's last messages are delivered after the restart.
MESSAGES_IN_FLIGHT = 4
# Finalisations per world that are sampled for the second scenario; `_sample_decisions` adds one more.
SAMPLED_DECISIONS = 3
# The transaction that is submitted after a restart. A chain has grown once it includes it.
TRANSACTION_AFTER_CRASH = b"after the crash"
# Labels in a boundary's kind: the prefix for a `Persist`, and the stand-in for what follows an event's last effect.
RECORD, END = "record ", "the end"
# Effects that send a message, and all effects whose results outlast a crash.
_SENDING_EFFECTS = (Broadcast, Publish, Send)
_DURABLE_EFFECTS = (*_SENDING_EFFECTS, Persist, Adopt, Finalize, Certify)


class CrashPoint(NamedTuple):
    """A crash point: after effect `effect` of event `step` in the history of engine `place`, at time `now`.

    `place`, `step` and `effect` are indices, `now` is in ns, and `what` describes the point for error messages.
    """

    place: int
    step: int
    effect: int
    now: int
    what: str


class FirstProposal(NamedTuple):
    """The time (ns) and author (node id) of a block's first proposal. As tuples, proposals compare by time first."""

    now: int
    author: bytes


class Snapshot:
    """An engine's sent messages and persisted state at one point of its history."""

    def __init__(self, replica: RecordedReplica) -> None:
        self.replica = replica  # of the finished world, so its chain also has the blocks after this point
        self.disk = Disk(head=replica.chain.genesis.hash)
        self.final = replica.chain.genesis  # the header of the last final block
        self.sent: list[tuple[int, Message]] = []  # (time in ns, sent message)

    def add(self, event: Event | bytes, effects: Iterable[Effect]) -> None:
        """Include these effects of an event. An event of type bytes is a submitted transaction, which has none."""
        if isinstance(event, bytes):
            return
        for effect in effects:
            if isinstance(effect, _SENDING_EFFECTS):
                self.sent.append((event.now, effect.message))
            elif isinstance(effect, Persist):
                self.disk.store(effect)
            elif isinstance(effect, Adopt):
                self.disk.head = effect.block_hash
            elif isinstance(effect, Finalize | Certify):
                self.disk.certificates[effect.block_hash] = effect.certificate
                if isinstance(effect, Finalize):
                    self.final = self._header(effect.block_hash)

    def _header(self, block_hash: bytes) -> Header:
        header = self.replica.chain.header(block_hash)
        assert header is not None, "an adopted block is in the chain"
        return header

    def chain(self) -> LightChain:
        """Return the chain after a crash: up to the final block if certificates are needed, else the head."""
        head = self.final if self.replica.engine.needs_certificate else self._header(self.disk.head)
        return self.replica.chain.as_of(head, self.final, self.disk.certificates)

    def restore(self, replica: RecordedReplica) -> None:
        """Give `replica` a new engine on this state."""
        replica.boot(self.chain(), self.disk.records)


def snapshot_before(replica: RecordedReplica, now: int) -> Snapshot:
    """Return an engine's state after all events before `now`."""
    snapshot = Snapshot(replica)
    for event, effects in replica.history:
        if effects and not isinstance(event, bytes):
            if event.now >= now:
                break
            snapshot.add(event, effects)
    return snapshot


def snapshot_synced(replica: RecordedReplica, now: int) -> Snapshot:
    """Return the least that survives a power cut at `now`: writes need to be synced only when a message is sent."""
    snapshot = Snapshot(replica)
    unsynced: list[tuple[Event, Effect]] = []  # the effects since the last message
    for event, effects in replica.history:
        if not effects or isinstance(event, bytes):
            continue
        if event.now >= now:
            break
        for effect in effects:
            unsynced.append((event, effect))
            if isinstance(effect, _SENDING_EFFECTS):
                for cause, synced in unsynced:
                    snapshot.add(cause, [synced])
                unsynced.clear()
    return snapshot


def snapshot_at(replica: RecordedReplica, cut: CrashPoint) -> Snapshot:
    """Return an engine's state at a crash point."""
    snapshot = Snapshot(replica)
    for number, (event, effects) in enumerate(replica.history[: cut.step + 1]):
        snapshot.add(event, effects if number < cut.step else effects[: cut.effect + 1])
    return snapshot


def crash_points(world: ExamWorld) -> Iterator[CrashPoint]:
    """Yield one random crash point per kind of boundary, at a moment when the most records are on disk."""
    # By the labels before and after a boundary: (number of records on disk, crash point) of each occurrence.
    cuts_by_kind: dict[tuple[str, str], list[tuple[int, CrashPoint]]] = {}
    for place, replica in enumerate(world.instances):
        snapshot = Snapshot(replica)
        for number, step in enumerate(replica.history):
            if isinstance(step.event, bytes):
                continue
            durable = [
                (index, label_of(effect))
                for index, effect in enumerate(step.effects)
                if isinstance(effect, _DURABLE_EFFECTS)
            ]
            # END gives the last effect a successor; its index, 0, is not used.
            for (index, last), (_, following) in pairwise([*durable, (0, END)]):
                cut = CrashPoint(place, number, index, step.event.now, f"after {last} and before {following}")
                cuts_by_kind.setdefault((last, following), []).append((len(snapshot.disk.records), cut))
            snapshot.add(*step)
    for kind in sorted(cuts_by_kind, key=_boundary_priority)[:CUTS_MAX]:
        records_max = max(records for records, _ in cuts_by_kind[kind])
        yield world.rng.choice([cut for records, cut in cuts_by_kind[kind] if records == records_max])


def _boundary_priority(kind: tuple[str, str]) -> tuple[bool, bool]:
    """Return a sort key: first the boundaries that precede a record, and last those at the end of an event."""
    _, following = kind
    return not following.startswith(RECORD), following == END


def label_of(effect: Effect) -> str:
    """Name an effect by the leading word of its record's key, its message's kind, or its type."""
    if isinstance(effect, Persist):
        key = re.match(rb"[a-z-]*", effect.key)
        return RECORD + (key.group().decode() if key else "")
    return effect.message.kind if isinstance(effect, _SENDING_EFFECTS) else type(effect).__name__


class _Trial:
    """A fresh `world`, restarted from one crash point of the finished world `recorded`.

    `snapshot` is the victim's state at the crash. `restart` must be called before the checks: it sets `snapshots`, the
    states of all engines. `reader.read` returns None for a message that is not binding.
    """

    def __init__(self, recorded: ExamWorld, world: ExamWorld, cut: CrashPoint, reader: StatementReader) -> None:
        self.recorded = recorded
        self.world = world
        self.cut = cut
        self.reader = reader
        self.victim = world[cut.place]
        self.snapshot = snapshot_at(recorded[cut.place], cut)

    @property
    def ended_with_binding_message(self) -> bool:
        """Whether the victim's last effect was a message that binds it."""
        last = self.recorded[self.cut.place].history[self.cut.step].effects[self.cut.effect]
        return isinstance(last, _SENDING_EFFECTS) and self.reader.read(last.message) is not None

    def restart(
        self, others_at_ns: int, *, forgotten: FirstProposal | None = None, crashes_twice: bool = False
    ) -> None:
        """Restart the victim from its disk at the cut, and the other engines from theirs at the time `others_at_ns`.

        With a `forgotten` proposal, one engine reverts to before it: its author, or if that is the victim, the other
        engine with the highest index. The remaining engines lose what they wrote after their last message.
        With `crashes_twice`, the victim crashes again as it starts.
        """
        world, now = self.world, self.cut.now
        world.now = world.silent_from = now
        take_snapshot = snapshot_before if forgotten is None else snapshot_synced
        self.snapshots = [take_snapshot(replica, others_at_ns) for replica in self.recorded.instances]
        self.snapshots[self.cut.place] = self.snapshot
        if forgotten is not None:
            # `max` picks the author if it is not the victim, and otherwise the highest remaining index.
            is_author_and_place = [
                (replica.node_id == forgotten.author, place) for place, replica in enumerate(world.instances)
            ]
            del is_author_and_place[self.cut.place]
            _, forgetful_place = max(is_author_and_place)
            self.snapshots[forgetful_place] = snapshot_before(self.recorded[forgetful_place], forgotten.now)
        for replica, snapshot in zip(world.instances, self.snapshots, strict=True):
            snapshot.restore(replica)
        if forgotten is not None:
            # The new transaction makes that engine's next proposal differ from the forgotten one.
            world[forgetful_place].chain.submit(TRANSACTION_AFTER_CRASH)
        if crashes_twice:
            self._crash_again()
        # Start the engines with a new transaction, and deliver the messages that may have been in flight at the crash.
        world.begin([TRANSACTION_AFTER_CRASH])
        for replica, snapshot in zip(world.instances, self.snapshots, strict=True):
            for _, message in snapshot.sent[-MESSAGES_IN_FLIGHT:]:
                for other in world.instances:
                    if other is not replica and replica.node_id != world.silent:
                        world.deliver(replica, other, message)

    def _crash_again(self) -> None:
        """Start the victim's engine, and crash it after its first message, or after all effects if it sends none."""
        started = Started(self.cut.now)
        effects = self.victim.engine.handle(started)
        first_send = next(
            (index for index, effect in enumerate(effects) if isinstance(effect, _SENDING_EFFECTS)), len(effects)
        )
        self.snapshot.add(started, effects[: first_send + 1])
        self.snapshot.restore(self.victim)

    def run_until_growth(self, replicas: Sequence[RecordedReplica], events: int) -> bool:
        """Run until all `replicas` have included the new transaction; return False if `events` do not suffice.

        The number of events is rounded up to a multiple of SYNC_EVENTS.
        """
        chains = [replica.chain for replica in replicas]
        for _ in range(0, events, SYNC_EVENTS):
            if self.world.run_actions(
                SYNC_EVENTS, lambda: all(TRANSACTION_AFTER_CRASH in chain.included for chain in chains)
            ):
                return True
            self.world.sync()
        return False

    # --- what must hold -------------------------------------------------------------------------------------------

    def fail(self, claim: str) -> None:
        """Raise InvariantBroken for the unmet expectation `claim`, naming the crash point."""
        fail_requirement(f"{claim} (crash {self.cut.what})")

    def check_equivocation(self, replicas: Iterable[RecordedReplica]) -> None:
        """Check that these engines do not equivocate across the crash."""
        ids = {replica.node_id for replica in replicas}
        # The first statement by (author, position). `signed.place` is a round and phase, not an engine's index.
        statements: dict[tuple[bytes, Hashable], bytes] = {}
        before = [(snapshot.replica.node_id, message) for snapshot in self.snapshots for _, message in snapshot.sent]
        for sender, message in [*before, *self.world.sent]:
            signed = self.reader.read(message) if sender in ids else None
            if signed is None or signed.author != sender:
                continue
            if statements.setdefault((sender, signed.place), signed.statement) != signed.statement:
                self.fail(f"{message.kind}: a node does not equivocate after a crash")
        for _, accusation in self.world.accusations:
            if accusation.evidence and accusation.peer in ids:  # another engine claims proof against one of these
                self.fail(f"a crashed node is not convicted of {accusation.reason}")

    def check_final(self, replicas: Iterable[RecordedReplica]) -> None:
        """Check that none of these engines finalised a rival of the block that was final at the crash."""
        final = self.snapshot.final
        for replica in replicas:
            own_header = replica.chain.canonical(final.number)
            if (
                replica.chain.finalized.number >= final.number
                and own_header is not None
                and own_header.hash != final.hash
            ):
                raise FailedWithHint(
                    f"engine exam: expected that block {final.number} stays final after a crash, but a replica "
                    f"finalised another block at that height (crash {self.cut.what})",
                    "either the protocol finalises too early, before a quorum is locked on the block, so that the "
                    "others can decide without it; or a lock is not persisted before the vote that depends on it",
                )


def _restart_all(trial: _Trial) -> None:
    """Run the first scenario: all engines restart from their disks at the time of the cut."""
    trial.restart(trial.cut.now, crashes_twice=True)
    replicas = trial.world.instances
    grown = trial.run_until_growth(replicas, GROWTH_EVENTS)
    trial.check_equivocation(replicas)
    trial.check_final(replicas)
    if not grown:
        trial.fail("the chain grows after all nodes have crashed")


def _revert_others(trial: _Trial, proposals: Mapping[bytes, FirstProposal], *, author_stays_down: bool) -> None:
    """Run the third scenario: the others revert to before a proposal, whose author may stay down."""
    if not trial.ended_with_binding_message:
        return
    _, last_message = trial.snapshot.sent[-1]
    payload = trial.snapshot.replica.engine.encode(last_message)
    earlier = [proposed for proposed in proposals.values() if proposed.now <= trial.cut.now]
    named = [proposed for block_hash, proposed in proposals.items() if block_hash in payload]
    # Take the latest proposal whose hash occurs in the victim's last message, or else the latest before the crash.
    proposal = max(named or earlier, default=None)
    if proposal is None or (author_stays_down and proposal.author == trial.victim.node_id):
        return
    trial.world.silent = proposal.author if author_stays_down else None
    trial.restart(proposal.now)
    trial.run_until_growth(trial.world.connected, WATCHED_EVENTS)
    trial.check_equivocation([trial.victim])


def _lose_finaliser(trial: _Trial, proposed: FirstProposal) -> None:
    """Run the second scenario: the victim, which has just finalised the block of `proposed`, stays down."""
    trial.world.silent = trial.victim.node_id
    trial.restart(trial.cut.now, forgotten=proposed)
    others = trial.world.connected
    trial.run_until_growth(others, WATCHED_EVENTS)
    trial.check_equivocation(others)
    trial.check_final(others)


def proposals_of(world: ExamWorld) -> dict[bytes, FirstProposal]:
    """Return each block's first proposal, by hash."""
    proposals: dict[bytes, FirstProposal] = {}
    for replica in world.instances:
        for now, message in snapshot_before(replica, world.now + 1).sent:  # the whole history
            if carries_block(message):
                proposed = FirstProposal(now, replica.node_id)
                proposals[message.header.hash] = min(proposed, proposals.get(message.header.hash, proposed))
    return proposals


def first_finalisations(
    world: ExamWorld, proposals: Mapping[bytes, FirstProposal]
) -> list[tuple[FirstProposal, CrashPoint]]:
    """Return (proposal, crash point) for each block's first finalisation.

    It counts only if the finaliser proposed that block or the newest one, whose votes may finalise its ancestors.
    """
    first_final_at: dict[bytes, int] = {}  # block hash -> when any engine first finalised it
    by_proposer: list[tuple[bytes, CrashPoint]] = []
    for place, replica in enumerate(world.instances):
        for number, step in enumerate(replica.history):
            for index, effect in enumerate(step.effects):
                if isinstance(effect, Finalize) and not isinstance(step.event, bytes):
                    now, block_hash = step.event.now, effect.block_hash
                    first_final_at[block_hash] = min(now, first_final_at.get(block_hash, now))
                    newest = max((proposed for proposed in proposals.values() if proposed.now <= now), default=None)
                    authors = [
                        proposal.author for proposal in (proposals.get(block_hash), newest) if proposal is not None
                    ]
                    if block_hash in proposals and replica.node_id in authors:
                        by_proposer.append(
                            (block_hash, CrashPoint(place, number, index, now, "after its own block is final"))
                        )
    return [(proposals[block_hash], cut) for block_hash, cut in by_proposer if first_final_at[block_hash] == cut.now]


def _sample_decisions(
    decided: Sequence[tuple[FirstProposal, CrashPoint]], proposals: Mapping[bytes, FirstProposal]
) -> list[tuple[FirstProposal, CrashPoint]]:
    """Return a few evenly spaced decisions, and the one proposed after the longest gap between proposals.

    After such a gap, an engine may need to have persisted more than its last certificate.
    """
    times = sorted({proposed.now for proposed in proposals.values()})
    pauses = {now: now - before for before, now in pairwise(times)}
    after_longest_gap = sorted(decided, key=lambda decision: pauses.get(decision[0].now, 0))[-1:]
    stride = max(1, len(decided) // SAMPLED_DECISIONS)
    return [*decided[::stride][:SAMPLED_DECISIONS], *after_longest_gap]


def check_crashes(make_world: Callable[[], ExamWorld], normal: ExamWorld, degraded: ExamWorld) -> None:
    """Run the crash scenarios. Raises InvariantBroken.

    `normal` and `degraded` (with one silent engine) are finished worlds; `make_world` creates a fresh one.
    """
    # `Seal` requests a proof of work. Mining promises nothing where a miner is cut off, as it is in `degraded`.
    uses_mining = any(isinstance(effect, Seal) for effect in normal[0].effects())
    worlds = [normal] if uses_mining else [normal, degraded]
    chains = [replica.chain for world in worlds for replica in world.instances]
    reader = StatementReader(normal[0].engine, lambda block_hash: any(chain.header(block_hash) for chain in chains))
    # The runs without crashes show the reader which kinds of messages are binding.
    reader.learn([message for world in worlds for _, message in world.sent])
    for world in worlds:
        proposals = proposals_of(world)
        decided = [] if uses_mining else first_finalisations(world, proposals)
        for proposed, cut in _sample_decisions(decided, proposals):
            _lose_finaliser(_Trial(world, make_world(), cut, reader), proposed)
        for cut in crash_points(world):
            _restart_all(_Trial(world, make_world(), cut, reader))
            for author_stays_down in (False, True):
                _revert_others(_Trial(world, make_world(), cut, reader), proposals, author_stays_down=author_stays_down)
