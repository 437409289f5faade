"""Engine exam (conformance test): a vote, and the lock that it implies, are persisted before the vote is sent.

The check reads a recorded run (*world*). For each kind of signed message, in each *situation* (the causing event and
the kinds of its effects), it restarts an engine from the *records* that were persisted before the message.

If the protocol supplies the predicate `remembers`, that decides whether the engine is still bound by the message.
Otherwise only *binding* messages are tested: those that the engine may not contradict. If the engine resends one only
when it also has the records that the same event wrote after the message, those records came too late.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import Any, TypeAlias

from raclette.engine.contract import Engine
from raclette.engine.effects import Effect, Persist
from raclette.engine.events import Event, Received, Started
from raclette.engine.message import Message
from raclette.exams.engine.crashes import Snapshot, label_of
from raclette.exams.engine.outages import NewSignatures
from raclette.exams.engine.statements import StatementReader
from raclette.exams.engine.world import ExamWorld, fail
from raclette.sim.harness.replica import Disk, feed

# `remembers(engine, message)`: whether a restarted engine is bound by the last message that it signed.
Remembers: TypeAlias = Callable[[Any, Message], bool]

# Which occurrences of a situation are checked, counted from 0. The first alone is not enough, since the engine may not
# have a lock or a parent block yet.
CHECKED_OCCURRENCES = frozenset((0, 1, 4, 16))


def check_promises(world: ExamWorld, remembers: Remembers | None) -> None:
    """Restart the engines of a finished world after their signed messages. Raises InvariantBroken."""
    # The reader learns from the run which messages are binding; `read` returns None for the others. It uses the engine
    # of `world[0]`, the first replica.
    reader = StatementReader(world[0].engine, lambda block_hash: world.find_header(world[0], block_hash) is not None)
    reader.learn([message for _, message in world.sent])
    occurrences: Counter[Hashable] = Counter()
    for replica in world.instances:
        # `snapshot` accumulates the replica's disk and chain, effect by effect.
        snapshot, signatures = Snapshot(replica), NewSignatures(replica.node_id)
        for event, effects in replica.history:
            for index, effect in enumerate(effects):
                snapshot.add(event, [effect])
                message = signatures.newly_signed(effect)  # None unless it sends a new signature of the replica
                if message is None or isinstance(event, bytes):  # bytes are a submitted transaction
                    continue
                effect_kinds = dict.fromkeys(map(label_of, effects))  # in order, without repeats
                situation = message.kind, _cause(event), *effect_kinds
                occurrences[situation] += 1
                if occurrences[situation] - 1 not in CHECKED_OCCURRENCES:
                    continue
                if remembers is not None:
                    engine, _ = _restarted(snapshot, snapshot.disk.records, event.now)
                    is_remembered = remembers(engine, message)
                elif reader.read(message) is None:
                    continue  # not binding, so there is nothing to remember
                else:
                    is_remembered = not _needs_later_record(snapshot, effects[index:], message, event.now)
                if not is_remembered:
                    fail(
                        f"{message.kind}: a node that crashes right after sending it (on {_cause(event)}) forgets it, "
                        "and could contradict it after the restart; store a record of the message before you send it"
                    )


def _cause(event: Event) -> str:
    return event.message.kind if isinstance(event, Received) else type(event).__name__


def _restarted(snapshot: Snapshot, records: Mapping[bytes, bytes], now: int) -> tuple[Engine, set[bytes]]:
    """Start an engine from these records; return it with the signatures of its own that it sends at once."""
    replica, chain = snapshot.replica, snapshot.chain()
    engine, signatures = replica.world.new_engine(replica.node_id, chain, records), NewSignatures(replica.node_id)
    for effect in feed(engine, chain, Started(now)):
        signatures.newly_signed(effect)  # collects the engine's signatures in `already_sent`
    return engine, signatures.already_sent


def _needs_later_record(snapshot: Snapshot, following: Sequence[Effect], message: Message, now: int) -> bool:
    """Return whether a restarted engine repeats the message only if it also has the records that followed it."""
    later_disk = Disk(dict(snapshot.disk.records))
    for effect in following:
        if isinstance(effect, Persist):
            later_disk.store(effect)
    signature = message.claims()[0].signature  # the author's signature comes first

    def is_resent(records: Mapping[bytes, bytes]) -> bool:
        _, resent_signatures = _restarted(snapshot, records, now)
        return signature in resent_signatures

    if later_disk.records == snapshot.disk.records or is_resent(snapshot.disk.records):
        return False
    return is_resent(later_disk.records)
