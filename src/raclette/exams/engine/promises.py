"""Engine exam (conformance test): a vote, and the lock that it implies, are persisted before the vote is sent.

An engine answers each event with a list of effects, which its node carries out in order. Given [send vote, persist
vote], a crash between the two lets the engine forget its vote, and contradict it after the restart.

The check goes through the history of a finished simulation (the *world*). After a newly signed message, it starts a
fresh engine from the *records* (key-value pairs on disk) written so far, and judges it in one of two ways:

- If the protocol supplies the predicate `remembers`, that decides. Only it can inspect state such as a lock.
- Otherwise the check watches what the engine resends on starting. It fails if the message is resent only when the disk
  also has the event's later records. An engine that never resends the message passes.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import Any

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
# The engine is `Any` since each predicate takes its own protocol's engine class.
type Remembers = Callable[[Any, Message], bool]

# Only a sample of the messages is checked. They are grouped by *situation*: the message's kind, the event that caused
# it, and the kinds of that event's effects. These occurrences of each are checked, counted from 0 across all replicas.
# The first alone is not enough, since the engine may not have a lock or a parent block yet.
CHECKED_OCCURRENCES = frozenset((0, 1, 4, 16))


def check_promises(world: ExamWorld, remembers: Remembers | None) -> None:
    """Restart the engines of a finished world after their signed messages. Raises InvariantBroken."""
    # A message is *binding* if its author may not sign a different one for the same position, such as a round. `learn`
    # rules out the kinds for which honest engines did so. The first replica serves to read everyone's messages.
    reader = StatementReader(world[0].engine, lambda block_hash: world.find_header(world[0], block_hash) is not None)
    reader.learn([message for _, message in world.sent])
    occurrences: Counter[Hashable] = Counter()
    for replica in world.instances:
        # `snapshot` accumulates the replica's disk and chain, effect by effect.
        snapshot = Snapshot(replica)
        signatures = NewSignatures(replica.node_id)
        for event, effects in replica.history:
            for index, effect in enumerate(effects):
                snapshot.add(event, [effect])
                message = signatures.newly_signed(effect)  # None unless it sends a new signature of the replica
                if message is None or isinstance(event, bytes):  # bytes are a submitted transaction
                    continue
                effect_kinds = dict.fromkeys(map(label_of, effects))  # in order, without repeats
                situation = message.kind, _cause(event), *effect_kinds
                occurrence = occurrences[situation]
                occurrences[situation] += 1
                if occurrence not in CHECKED_OCCURRENCES:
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
    """Start an engine on `records` and the snapshot's chain at `now` (ns); return it and its own signatures sent."""
    replica, chain = snapshot.replica, snapshot.chain()
    engine = replica.world.new_engine(replica.node_id, chain, records)
    signatures = NewSignatures(replica.node_id)
    for effect in feed(engine, chain, Started(now)):
        signatures.newly_signed(effect)  # collects the engine's signatures in `already_sent`
    return engine, signatures.already_sent


def _needs_later_record(snapshot: Snapshot, following: Sequence[Effect], message: Message, now: int) -> bool:
    """Return whether a restarted engine repeats the message only if it also has the records that followed it.

    `snapshot` ends with the sending of the message, and `following` has the same event's effects from there on.
    """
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
