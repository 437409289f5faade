"""Engine exam (conformance test): vote counting by the *host*, the code that feeds events to an engine.

A host may hold votes back and deliver them together, as one `Gathered` event (`engine.vote_counting`). For that, the
engine describes each vote as a *ballot*: its author, its `place` (phase, view and height) and the `statement` that it
supports there. A ballot must depend on the message alone, be signed by its author, and be consistent. Votes delivered
in a batch must have the same effects as votes delivered singly. `fail_requirement` raises with the property that should
have held.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby, pairwise

from raclette.engine.contract import Engine
from raclette.engine.effects import Adopt, Broadcast, Effect, Finalize, Publish, Send
from raclette.engine.events import Event, Gathered, Received
from raclette.engine.message import Message
from raclette.engine.vote_counting import CountsVotes, VoteInfo
from raclette.exams.engine.world import ExamWorld, RecordedReplica, fail_requirement
from raclette.primitives.randomness import Random
from raclette.sim.harness.replica import feed

# Random batches of valid messages that an engine must handle without raising.
BATCHES = 100

# An event of an engine's history, or a transaction that its chain was given.
History = Sequence[Event | bytes]


def check_ballots(engines: Sequence[Engine], messages: Iterable[tuple[bytes, Message]]) -> None:
    """Check the ballots of honest engines' (sender id, message) pairs. Raises InvariantBroken."""
    statements: dict[tuple[bytes, object], bytes] = {}
    readers = [engine.ballot if isinstance(engine, CountsVotes) else None for engine in engines]
    for _, message in messages:
        ballots = [read(message) if read is not None else None for read in readers]
        ballot = ballots[0]
        if any(other != ballot for other in ballots):
            fail_requirement(f"{message.kind}: every engine returns the same ballot for it")
        if ballot is None:
            continue
        _check_ballot(message, ballot)
        if statements.setdefault((ballot.author, ballot.place), ballot.statement) != ballot.statement:
            fail_requirement(f"{message.kind}: an honest engine makes one statement per ballot place")


def _check_ballot(message: Message, ballot: VoteInfo) -> None:
    hash(ballot.place)  # raises TypeError unless a host can use it as a key
    if ballot.author not in {claim.author for claim in message.claims()}:
        fail_requirement(f"{message.kind}: a vote's author has signed it")
    acts_at = ballot.acts_at  # the vote counts at which the engine reacts
    if not acts_at or acts_at[0] < 1 or any(a >= b for a, b in pairwise(acts_at)):
        fail_requirement(
            f"{message.kind}: the counts at which the engine acts are ascending and at least 1, not {acts_at}"
        )
    # Both are heights. A host may drop the vote once block `useless_from` is final, or already at `spent_from` if the
    # last count of `acts_at` was reached.
    if ballot.spent_from > ballot.useless_from:
        fail_requirement(f"{message.kind}: a ballot's spent_from is at most its useless_from")


def check_gathering(exam: ExamWorld, replica: RecordedReplica) -> None:
    """Replay a replica's history with simultaneous votes batched, and compare the effects. Raises InvariantBroken."""
    chain = exam.new_chain()
    engine = exam.new_engine(replica.node_id, chain, records={})
    if not isinstance(engine, CountsVotes):
        return
    events = gathered(engine, [step.event for step in replica.history])
    # `feed` passes an event to the engine, applies the effects to the chain, and returns them.
    effects = [effect for event in events for effect in feed(engine, chain, event)]
    if _summarise(engine, effects) != _summarise(engine, replica.effects()):
        fail_requirement("votes handed over together have the effects that they have one by one")


def gathered(engine: CountsVotes, history: History) -> Iterator[Event | bytes]:
    """Yield the history with each run of two or more simultaneous votes merged into one `Gathered`."""

    def batch_key(event: Event | bytes) -> tuple[int, int]:
        """Return a grouping key: (time, 0) for a vote that may be batched, and (-1, its id) for any other event."""
        if isinstance(event, Received):
            ballot = engine.ballot(event.message)
            # `alone` marks a message that holds more than a vote, and so must be delivered at once.
            if ballot is not None and not ballot.alone and ballot.author == event.peer:
                return event.now, 0
        return -1, id(event)

    for (now, _), run in groupby(history, batch_key):
        events = list(run)
        votes = tuple(event.message for event in events if isinstance(event, Received))
        if now < 0 or len(votes) < 2:
            yield from events
        else:
            yield Gathered(now, votes)


def check_batches(engine: Engine, messages: Sequence[Message], rng: Random, now: int) -> None:
    """Deliver random batches of valid messages. Raises InvariantBroken if the engine raises."""
    if not isinstance(engine, CountsVotes) or not messages:
        return
    for _ in range(BATCHES):
        batch = tuple(rng.choice(messages) for _ in range(rng.below(12)))
        try:
            engine.handle(Gathered(now, batch))
        except Exception as error:
            fail_requirement(f"no batch of messages makes the engine raise: {error!r}")


def _summarise(engine: CountsVotes, effects: Iterable[Effect]) -> list[tuple[object, ...]]:
    """Reduce effects to messages and decisions, ignoring certificates since any quorum is valid."""
    summary: list[tuple[object, ...]] = []
    for effect in effects:
        if isinstance(effect, Adopt | Finalize):
            summary.append((type(effect), effect.block_hash))
        elif isinstance(effect, Broadcast | Publish | Send):
            header = getattr(effect.message, "header", None)
            summary.append((type(effect), effect.message.kind, engine.ballot(effect.message), header))
    return summary


__all__ = ["check_ballots", "check_batches", "check_gathering", "gathered"]
