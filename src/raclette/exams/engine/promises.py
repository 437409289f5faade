"""Engine exam: a vote, and the lock that it implies, are persisted before the vote is sent.

For each kind of signed message, in each situation in which it was sent, an engine is restarted from the records that
preceded the message. The protocol's `lab.promises` says whether that engine remembers it. For any protocol, the engine
must not need a later record of the same event in order to repeat a binding message.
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

# Of the messages sent in one situation, these are checked, counted from 0. The first may lack a lock or a parent.
CHECKED = frozenset((0, 1, 4, 16))


def check_promises(world: ExamWorld, remembers: Remembers | None) -> None:
    """Restart the engines of a finished world after their signed messages. Raises InvariantBroken."""
    words = StatementReader(world[0].engine, lambda block_hash: world.find_header(world[0], block_hash) is not None)
    words.learn([message for _, message in world.sent])
    seen: Counter[Hashable] = Counter()
    for replica in world.instances:
        snapshot, signatures = Snapshot(replica), NewSignatures(replica.node_id)
        for event, effects in replica.history:
            for place, effect in enumerate(effects):
                snapshot.add(event, [effect])
                message = signatures.message_of(effect)
                if message is None or isinstance(event, bytes):
                    continue
                situation = message.kind, _cause(event), *dict.fromkeys(map(label_of, effects))
                seen[situation] += 1
                if seen[situation] - 1 not in CHECKED:
                    continue
                if remembers is not None:
                    is_kept = remembers(_restarted(snapshot, snapshot.disk.records, event.now)[0], message)
                else:
                    is_kept = words.read(message) is None or not _is_late(snapshot, effects[place:], message, event.now)
                if not is_kept:
                    fail(f"{message.kind}: a node that crashes right after sending it (on {_cause(event)}) forgets it")


def _cause(event: Event) -> str:
    return event.message.kind if isinstance(event, Received) else type(event).__name__


def _restarted(snapshot: Snapshot, records: Mapping[bytes, bytes], now: int) -> tuple[Engine, set[bytes]]:
    """Start an engine from these records; return it with the signatures of its own that it sends at once."""
    replica, chain = snapshot.replica, snapshot.chain()
    engine, signatures = replica.world.new_engine(replica.node_id, chain, records), NewSignatures(replica.node_id)
    for effect in feed(engine, chain, Started(now)):
        signatures.message_of(effect)
    return engine, signatures.shown


def _is_late(snapshot: Snapshot, following: Sequence[Effect], message: Message, now: int) -> bool:
    """Return whether a restarted engine repeats the message only if it also has the records that followed it."""
    later = Disk(dict(snapshot.disk.records))
    for effect in following:
        if isinstance(effect, Persist):
            later.store(effect)
    signature = message.claims()[0].signature
    if later.records == snapshot.disk.records or signature in _restarted(snapshot, snapshot.disk.records, now)[1]:
        return False
    return signature in _restarted(snapshot, later.records, now)[1]
