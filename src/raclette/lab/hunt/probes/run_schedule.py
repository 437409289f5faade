"""Replay of a recorded list of events (a *schedule*) from genesis, with all of the protocol's invariant checkers.

The search in `draw` only suspects violations; this replay confirms them. It trusts no step: one that neither the
network nor a *liar* (Byzantine replica) could cause is skipped, and listed as *unplayed*.

A *place* is a replica's index. A `Word` is a signed message, a `Note` an unsigned one, and a `Claim` a signature with
its author and digest. The `Story` is a summary of the run for people. An *excuse* is the reason for a skipped check.
"""

from raclette.chain.block import Block
from raclette.engine.effects import Broadcast, Publish, Send
from raclette.engine.message import Message, carries_block
from raclette.lab.hunt.forks.story import Story
from raclette.lab.hunt.outcome import EXCUSED, PROBES, Breach, Outcome
from raclette.lab.hunt.probes.schedule import FETCH, RECEIVE, SUBMIT, TIMER, ProbeSchedule, Step
from raclette.lab.hunt.probes.world import Input, Move, SteppedWorld
from raclette.lab.hunt.raised import breach_of
from raclette.lab.hunt.tactic import Sink
from raclette.primitives.errors import DecodeError, PeerFault
from raclette.primitives.signing import Claim
from raclette.protocols.kit import Note, Word
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.harness.world import Replica, Violation

_NO_LIVENESS = "liveness: not asked in a run of probes"
_UNCONFIRMED = "probes: the search met a violation that its replay from genesis did not confirm"


class _ImpossibleStep(Exception):
    """No network and no liar could cause this step."""


def play_probes(schedule: ProbeSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Run the schedule. An exception in a step ends the run, and is reported as a violation (`Breach`)."""
    world = _ReplayWorld(schedule, sink)
    breaches: tuple[Breach, ...] = ()
    try:
        world.play()
    except Violation as violation:
        breaches = (Breach.of(violation, world.now - world.start_time),)
    except Exception as error:
        breaches = (breach_of(error),)
    counts = {PROBES: schedule.probes, "liars": len(world.liars), "events": world.events}
    counts |= {EXCUSED + reason: 1 for reason in (*world.excuses, _NO_LIVENESS, schedule.skipped) if reason}
    if schedule.unconfirmed:
        counts |= {"unconfirmed-violations": schedule.unconfirmed, EXCUSED + _UNCONFIRMED: 1}
    nonzero_counts = {key: count for key, count in sorted(counts.items()) if count}
    digest, story = f"{world.digest:016x}", () if sink is None else world.story.lines()
    return Outcome(
        schedule.seed,
        tactic,
        breaches,
        nonzero_counts,
        digest,
        story=story,
        letters=world.story.letters() if story else {},
        unplayed=tuple(world.unplayed),
        played=tuple(world.played),
        undecodable=world.undecodable,
    )


class _ReplayWorld(SteppedWorld):
    """Only honest replicas run. Liars read every link, but sign only with their own keys."""

    def __init__(self, schedule: ProbeSchedule, sink: Sink | None) -> None:
        super().__init__(schedule, find_adapter(schedule.protocol).checkers(), sink)
        self.story = Story(self.ids)
        self.unplayed: list[str] = []
        self.played = [False] * len(schedule.steps)
        self.undecodable = 0
        # When each (sender, receiver, message in hex) was first sent, in ns.
        self._sent_at_ns: dict[tuple[int, int, str], int] = {}
        # The signatures that honest replicas have sent, which liars may therefore reuse.
        self._sent_signatures: set[Claim] = set()

    def play(self) -> None:
        for replica in self.replicas:
            replica.start()
        # The story counts rounds from 1, wherever the protocol starts.
        self.story.rounds_before = self.replicas[0].engine.round - 1
        for number, step in enumerate(self.schedule.steps):
            try:
                event = self._input_of(step)
            except (_ImpossibleStep, PeerFault) as reason:
                self.unplayed.append(f"{step}: {reason}")
                self.undecodable += isinstance(reason, DecodeError)
                continue
            self.played[number] = True
            self._narrate(step, event)
            sent_at_ns = self._sent_at_ns.get((step.sender, step.place, step.data), 0)
            self.apply(Move(step.time, step.place, event, step.sender), sent_at_ns)

    def say(self, sender: Replica, effect: Broadcast | Publish | Send) -> None:
        """Record the signatures of a message that an engine sends."""
        self._sent_signatures.update(effect.message.claims())
        if isinstance(effect.message, Word):
            self.story.add_word(sender.place, effect.message)
        super().say(sender, effect)

    def deliver(self, sender: Replica, receiver: Replica, message: Message) -> None:
        """Only record that the message was sent; it arrives if a later step says so."""
        self._sent_at_ns.setdefault((sender.place, receiver.place, sender.engine.encode(message).hex()), self.now)

    def on_finalize(self, replica: Replica, block: Block, certificate: bytes) -> None:
        self.story.add_final_block(
            replica.engine.round_of(block.header) - self.story.rounds_before, replica.place, block.header
        )
        super().on_finalize(replica, block, certificate)

    def _narrate(self, step: Step, event: Input) -> None:
        """Add a restart or a liar's message to the story."""
        round = self[step.place].engine.round - self.story.rounds_before
        if event is None:
            self.story.add_event(round, "restart", step.place)
        elif step.sender in self.liars and isinstance(event, Note):
            self.story.add_liar_note(round, step.sender, event)
        elif step.sender in self.liars and isinstance(event, Word):
            self.story.add_word(self.ids.index(event.sender), event)

    def _input_of(self, step: Step) -> Input:
        """Decode a step's input, which is None for a restart. Raises _ImpossibleStep or PeerFault."""
        if step.action == RECEIVE:
            return self._message_of(step)
        if step.action == FETCH:
            block = self._block_of(step)
            if step.sender not in self.liars and self[step.sender].chain.block(block.hash) != block:
                raise _ImpossibleStep("the sender lacks the block")
            if self[step.place].chain.header(block.parent_hash) is None:
                raise _ImpossibleStep("the receiver lacks the block's parent")
            return block
        if step.action == TIMER:
            if step.name not in self[step.place].timers:
                raise _ImpossibleStep("the timer is not set")
            return step.name
        return bytes.fromhex(step.data) if step.action == SUBMIT else None

    def _message_of(self, step: Step) -> Message:
        """Decode and verify a message, as a real node does, and check that its sender could have sent it."""
        message: Message = self[step.place].engine.decode(bytes.fromhex(step.data))
        if step.sender not in self.liars and (step.sender, step.place, step.data) not in self._sent_at_ns:
            raise _ImpossibleStep("the sender is honest and has not sent it")
        for claim in message.claims():
            if not self.signatures.holds(claim):
                raise _ImpossibleStep("a signature is invalid")
            if claim not in self._sent_signatures and self.ids.index(claim.author) not in self.liars:
                raise _ImpossibleStep("it holds an honest signature that was never sent")
        if not (step.block and carries_block(message)):
            return message
        block = self._block_of(step)
        if block.header != message.header:
            raise _ImpossibleStep("its block has another header")
        return message.with_block(block)

    def _block_of(self, step: Step) -> Block:
        block = Block.decode(bytes.fromhex(step.block))
        if step.sender in self.liars:  # a liar may be a client too
            self.submit(*block.transactions, to=())  # marks them as submitted, but gives them to no replica
        return block
