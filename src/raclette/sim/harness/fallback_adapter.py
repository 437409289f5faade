"""Fallback adapter, which describes a protocol to the randomised tests if the protocol has no adapter of its own.

To aim their faults, the tests must know a protocol's kinds of messages and its pace. `profile_of` observes both in a
short fault-free run, and the adapter `Plain` answers from that `Profile`. Its checkers suit any protocol.

- A *world* is a simulated network of engines, and `world[0]` its first replica. A replica's `place` is its index there,
  and its `number` the index of its key.
- A message's *kind* is its name, such as "prepare". A *phase* is a kind that is signed and belongs to a round.
- A protocol *seals* if it mines blocks, and is *clocked* if its rounds are fixed slots of time.
- The *kit* has the base classes for users' own protocols. Its engine, a `Speaker`, declares its message classes: each
  is a `Word` (signed) or a `Note` (unsigned).
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from types import MappingProxyType
from typing import Any, NamedTuple

from raclette.chain.block import Block
from raclette.chain.validator_registry import Member
from raclette.engine.effects import Broadcast, Publish, Seal, Send, SetTimer
from raclette.engine.message import Message, carries_block
from raclette.engine.vote_counting import CountsVotes
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import Protocol
from raclette.protocols.kit import Note, Word
from raclette.protocols.kit.messaging import Speaker
from raclette.sim.harness.adapter import Adapter
from raclette.sim.harness.invariants import Agreement, FinalityKept, Validity
from raclette.sim.harness.replica import blocks_between
from raclette.sim.harness.slots import UNITS_OF_LATENCY, slots_of
from raclette.sim.harness.world import Checker, EngineWorld, Replica, Violation
from raclette.sim.hidden_runs import silenced

# The attribute names that protocols use for a message's round.
ROUNDS = ("view", "round", "iteration", "slot", "epoch", "term", "height")
# Replicas and virtual milliseconds of the fault-free run.
NODES, PROFILE_RUN_MS = 4, 3_000
# The longest timer is taken for the protocol's leader timeout; timers above this limit are ignored.
PATIENCE_NS_MAX = 30 * SECOND
# Lower bound of the protocol's unit of time (`Plain.unit_ms`).
UNIT_MS_MIN = 50
# Units of time within which all transactions must be executed once the faults have ended.
UNITS_TO_SETTLE = 60
# Extra time for a clocked protocol: a replica that signed with its clock ahead waits until the other clocks reach that
# slot.
CLOCK_SKEW_MS = 30_000


class OneWord(Checker):
    """Invariant: an honest replica never signs two statements for one position, even across a crash.

    For an engine that counts votes, its method `ballot` gives a vote's position. On the kit, the position of a word
    that may be signed only `once` is its kind and round.
    """

    def __init__(self) -> None:
        # (replica number, position) -> the first statement that the replica signed there.
        self.words: dict[tuple[int, Any], bytes] = {}
        # The last message that carried each block, which `Plain.greeting` offers to replicas that lack the block.
        self.blocks: dict[bytes, Message] = {}

    def said(self, replica: Replica, message: Message) -> None:
        """Check a message that an honest replica sends."""
        if carries_block(message) and message.block is not None:
            self.blocks[message.header.hash] = message
        engine = replica.engine
        ballot = engine.ballot(message) if isinstance(engine, CountsVotes) else None
        if ballot is not None:
            author, position, statement = ballot.author, ballot.place, ballot.statement
        elif isinstance(message, Word) and message.once:
            author, position, statement = message.sender, (message.kind, message.round), message.claim.digest
        else:
            return
        if author != replica.node_id:  # it only relays the message
            return
        first_statement = self.words.setdefault((replica.number, position), statement)
        if first_statement != statement:
            raise Violation("equivocation", f"{replica.name} equivocated at {position}", replica.number)


class _WithAncestors(Checker):
    """A mixin that also checks the ancestors of a finalised block, since an engine need not finalise each by name.

    List it before the real checker among the bases, so that `super().finalized` is that checker's.
    """

    def __init__(self) -> None:
        super().__init__()
        self._heights: dict[int, int] = {}  # replica's place -> height of its last final block

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        checked_height = self._heights.get(replica.place, 0)
        self._heights[replica.place] = block.number
        for ancestor in blocks_between(replica.chain, checked_height, block.number):
            super().finalized(replica, ancestor, b"")  # without a certificate
        super().finalized(replica, block, certificate)


class _Agreement(_WithAncestors, Agreement):
    """Agreement on all final blocks."""


class _Validity(_WithAncestors, Validity):
    """Validity of all final blocks."""


class Profile(NamedTuple):
    """Behaviour of a protocol in a run without faults. Kinds are in order of first appearance."""

    kinds: Sequence[str]  # all that were sent, then the remaining keys of `words`, which only faults cause
    phases: Sequence[str]  # `fault_free_phases`, then the remaining keys of `words`
    patience_ms: int  # the protocol's unit of time: its longest timeout, or its slots' unit if that is longer
    work: int  # the expected number of hashes for a block; 0 without mining
    fault_free_phases: Sequence[str] = ()  # the phases that were sent
    # The declared classes by kind, empty outside the kit: only the signed ones, and both signed and unsigned ones.
    words: Mapping[str, type[Word]] = MappingProxyType({})
    messages: Mapping[str, type] = MappingProxyType({})
    timers: Sequence[str] = ()  # the sorted names of the timers that were set


@cache
@silenced()
def profile_of(protocol: Protocol) -> Profile:
    """Measure a protocol in a short run, once per process."""
    adapter = Plain(protocol.name)  # use only methods that need no profile, or this would recurse
    ids = [bytes((0xA0, number)) * 16 for number in range(NODES)]  # arbitrary 32-byte node ids
    world = EngineWorld(adapter.factory(), adapter.parameters({}, ids), ids)
    world.wire = False  # pass messages as objects, without encoding
    world.trace = []  # record (replica, event, effects) of every event
    slots = slots_of(protocol.name)  # None unless the protocol is clocked
    unit_ms = slots.unit_ms if slots else 0
    try:
        world.start()
        for number in range(3):
            world.submit(b"calm %d" % number)
            # A clocked protocol may need `UNITS_OF_LATENCY` units of time to execute the transaction.
            world.run_for(max(PROFILE_RUN_MS // 3, UNITS_OF_LATENCY * unit_ms))
    except Exception:
        # An engine that declares its messages can be profiled anyway. The tests will hit this error and report it.
        if not isinstance(world[0].engine, Speaker):
            raise
    effects = [effect for _, _, event_effects in world.trace for effect in event_effects]
    sent = [effect.message for effect in effects if isinstance(effect, Broadcast | Publish | Send)]
    signed = [message for message in sent if adapter.round_of(message) is not None and message.claims()]
    delays = [effect.delay for effect in effects if isinstance(effect, SetTimer) and effect.delay <= PATIENCE_NS_MAX]
    # `Seal` asks for a 256-bit hash of at most `target`.
    work = next(((1 << 256) // (effect.target + 1) for effect in effects if isinstance(effect, Seal)), 0)
    patience_ms = max(UNIT_MS_MIN, unit_ms, max(delays, default=SECOND) // MILLISECOND)
    engine = world[0].engine
    declared = engine.messages if isinstance(engine, Speaker) else ()
    words = {message_type.kind: message_type for message_type in declared if issubclass(message_type, Word)}
    kinds, phases = _kinds([*sent, *words.values()]), _kinds([*signed, *words.values()])
    timers = sorted({effect.name for effect in effects if isinstance(effect, SetTimer)})
    messages = {message_type.kind: message_type for message_type in declared if issubclass(message_type, Word | Note)}
    return Profile(kinds, phases, patience_ms, work, _kinds(signed), words, messages, timers)


def _kinds(messages: Iterable[Message | type[Word]]) -> Sequence[str]:
    """Return the distinct kinds in order of appearance."""
    return tuple(dict.fromkeys(message.kind for message in messages))


class Plain(Adapter):
    """An adapter that learns a protocol's messages and pace from a fault-free run, and keeps its default parameters.

    The base class sets `protocol` (the name), `_entry` (its `Protocol`) and `adversary` (the class that controls
    Byzantine replicas). The hooks' argument `drawn` has the parameters that a test has picked for its run.
    """

    may_be_clocked = True  # makes the tests measure whether it is

    def __init__(self, protocol: str = "") -> None:
        super().__init__(protocol)
        self.seals = self._entry.seals

    def parameters(self, drawn: Mapping[str, Any], ids: Sequence[bytes]) -> dict[str, Any]:
        # If the protocol has a validator registry (`enrolls`), each replica gets a stake of one coin in it (`_roll`).
        self._roll = tuple(sorted(Member(node, node[:20], 10**18) for node in ids)) if self._entry.enrolls else ()
        return super().parameters(drawn, ids)

    @property
    def kinds(self) -> Sequence[str]:
        return (*profile_of(self._entry).kinds, "sync")  # "sync" is the harness's own block sync

    @property
    def phases(self) -> Sequence[str]:
        """Kinds of signed messages that belong to a round; all kinds if the profile has no such message."""
        return profile_of(self._entry).phases or self.kinds

    def unit_ms(self, drawn: Mapping[str, Any]) -> int:
        """Return the longest timeout of the fault-free run."""
        return profile_of(self._entry).patience_ms

    def power(self, parameters: Mapping[str, Any], nodes: int) -> Sequence[int]:
        """Return hash rates that give one block a second."""
        if not self.seals:
            return ()
        total_rate = profile_of(self._entry).work or nodes
        return [max(1, total_rate // nodes)] * nodes

    def with_one_liar(self, parameters: Mapping[str, Any], nodes: int) -> Mapping[str, Any] | None:
        """Return parameters with which one replica may be Byzantine, or None if there are none."""
        # The fault tolerance that the protocol declares must allow one Byzantine replica among equal weights.
        # `check` takes the Byzantine replicas' numbers, and returns a complaint if they are too many.
        tolerance = self._entry.declared.claim
        is_excessive = tolerance is not None and tolerance.check((0,), nodes, [1] * nodes, parameters)
        return None if is_excessive else super().with_one_liar(parameters, nodes)

    def lies_for(self, message: Message) -> list[str]:
        """Return the names of the adversary's lies that can replace this message.

        It does not use `phases`, since the fault-free run needs default parameters and may miss the message's kind.
        """
        # `claims()` are the signatures. An unsigned message counts as a phase if it carries a block.
        is_phase = self.round_of(message) is not None if message.claims() else carries_block(message)
        # A lie is a named way to falsify messages. One that lists no kinds applies to every phase.
        return [name for name, kinds in self.adversary.LIES.items() if (message.kind in kinds if kinds else is_phase)]

    def checkers(self) -> list[Checker]:
        return [_Agreement(), FinalityKept(), _Validity(), OneWord()]

    def round_of(self, message: Message) -> int | None:
        """Return the first integer attribute named in `ROUNDS`."""
        for name in ROUNDS:
            number = getattr(message, name, None)
            if isinstance(number, int):
                return number
        return None

    def greeting(self, replica: Replica) -> Message | None:
        """Return the last message that carried the replica's head. It is resent periodically, in place of sync."""
        recorder = next((checker for checker in replica.world.checkers if isinstance(checker, OneWord)), None)
        return recorder.blocks.get(replica.chain.head.hash) if recorder is not None else None

    def unsettled(self, world: EngineWorld) -> str:
        """Return "" once all voters have executed all transactions and miners share one head; else what is missing."""
        voters = world.voters
        if not world.have_all(voters):
            return self._missing(world, voters)
        heads = {replica.chain.head.hash for replica in voters}
        return f"{len(heads)} different heads" if self.seals and len(heads) > 1 else ""

    def patience_ms(self, world: EngineWorld) -> int:
        """Return the time in which a world must settle after its faults. `Profile.patience_ms` is one unit of it."""
        settle_ms = UNITS_TO_SETTLE * self.unit_ms({})
        margin_ms = CLOCK_SKEW_MS if slots_of(self.protocol) else 2_000
        return settle_ms + margin_ms

    def tally(self, world: EngineWorld) -> dict[str, int]:
        """Count what happened in the run."""
        return {
            "blocks": max((replica.chain.head.number for replica in world.replicas), default=0),
            "accusations": len(world.accusations),
        }


__all__ = ["Plain"]
