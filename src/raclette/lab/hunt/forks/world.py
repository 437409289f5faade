"""The simulated network that tries to make a BFT protocol fork, by applying a `ForkSchedule` to each message.

At the *decision*, one replica is the first to finalise a block. It is cut off, and messages that would lead the others
to that block are dropped, so that a flawed protocol finalises another. At the end the network *heals*.

- A *word* is a signed message, and its `claim` the signature. A `BlockWord` is a proposal. A *note* is unsigned.
- The *liar* is the Byzantine replica. It runs no protocol. Instead it *echoes* each honest word except proposals: it
  signs the same content with its own key, and so supports every side. Its other messages are scheduled *lies*.
- A *place* is a replica's index, and a *phase* a kind of message. The *story* is a summary of the run for people.
- The schedule counts rounds from 1. A protocol may not, so engines' and words' rounds are `story.rounds_before` higher.

Each *step* of the schedule is a fault that affects the replicas in its `places`, in its `round`:

- `Delay` holds back one phase: until `ms` into the round `until`, the DECISION, a `timer`'s expiry, or for ever.
- `Restart` restarts them once they have sent a phase, and `Silence` denies them the liar's echoes.
- `Say` sends them one given lie, and `Propose` lies that are drawn from what the liar has heard by then.

A message passes three hooks of `EngineWorld`: `say` when sent, `deliver` for each receiver, and `receive` on arrival.
The liar's echoes and lies skip `say`. The inherited `at` runs a function after a delay (ns), `drops` tells whether the
network loses a message, and `self[place]` is a replica.
"""

from collections import Counter
from collections.abc import Hashable
from functools import partial
from typing import NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Broadcast, Fetch, Publish, Send
from raclette.engine.message import Message
from raclette.lab.hunt.forks.draw_lies import draw_lies
from raclette.lab.hunt.forks.knowledge import block_hash_of
from raclette.lab.hunt.forks.liar import CannotForge, Liar
from raclette.lab.hunt.forks.schedule import (
    DECISION,
    Delay,
    ForkSchedule,
    Propose,
    Restart,
    Say,
    Silence,
    Step,
    phases_of,
)
from raclette.lab.hunt.forks.story import Story
from raclette.primitives.units import MILLISECOND
from raclette.protocols import find_protocol
from raclette.protocols.certified import Decided
from raclette.protocols.kit import BlockWord, Note, Word
from raclette.protocols.kit.replica import REPEAT
from raclette.protocols.kit.words import carried_by, words_in
from raclette.sim.harness.fallback_adapter import profile_of
from raclette.sim.harness.world import EngineWorld, Replica

# An echo goes to the word's author at once, and to the others this much later. A replica counts only the liar's first
# vote in a phase, which should be the one that agrees with its own.
_ECHO_NS = 20 * MILLISECOND
# The time after which all connected replicas have entered a new round.
_ROUND_ENTRY_NS = 30 * MILLISECOND
# The reason to report for a step that never takes effect, by its class. An untriggered `Propose` is not reported.
_UNPLAYED_REASONS = {
    Delay: "no such message was on its way",
    Restart: "the run did not get there",
    Say: "the run did not enter this round",
    Silence: "the liar had no such copy to send",
}


class _Decision(NamedTuple):
    header: Header
    round: int  # as the schedule counts
    # At most one digest: what the word of the highest round in the block's certificate signs. Messages with a signature
    # on it are dropped, so that the others cannot assemble that certificate.
    proof: frozenset[bytes]


class ForkWorld(EngineWorld):
    """Engines under a `ForkSchedule`. Call `begin`, then `poll_new_round` while the world runs, and `end` to heal it.

    `round` is the highest that an honest, connected replica had reached at the last poll, as the schedule counts.
    """

    def begin(self, schedule: ForkSchedule) -> None:
        """Create this subclass's fields, and start the honest replicas."""
        self.schedule, self.round, self.is_healed = schedule, 0, False
        self.last_finalising_round = 0  # `round` when any replica last finalised a block
        self.decision: _Decision | None = None
        self.tally: Counter[str] = Counter()  # counts of events, for the run's outcome
        self._liar: Liar | None = None
        self._delays = [step for step in schedule.steps if isinstance(step, Delay)]
        self._restarts = [step for step in schedule.steps if isinstance(step, Restart)]
        self._silences = [step for step in schedule.steps if isinstance(step, Silence)]
        # Delayed messages, as the arguments of `receive`.
        self._held: list[tuple[Replica, Replica, Message, bytes, int]] = []
        self._sent_this_round: set[Hashable] = set()  # the keys by which `deliver` recognises retransmissions
        self._recorded: set[Hashable] = set()  # the claims of the words that `_record` has seen
        # By place: the notes that the replica had stored at its last word.
        self._notes: dict[int, list[Note]] = {}
        self._headers: dict[bytes, Header] = {}  # of all proposals, by hash
        # `replicas` are the honest ones. The decision removes the replica that it cuts off from `_connected_honest`.
        self._connected_honest, self._round_start = self.replicas, self.now
        self.sent_lies: list[Say] = []
        self._tried: list[Step] = []  # steps that were triggered, including lies that could not be forged
        # (step, why it has had no effect). A step leaves when triggered; a lie that cannot be forged is then added.
        self._unplayed = [
            (step, _UNPLAYED_REASONS[type(step)]) for step in schedule.steps if type(step) in _UNPLAYED_REASONS
        ]
        # The (round, phase, receiver) in which a lie replaces the liar's echoes, since a replica keeps the first word.
        self._replaced_echoes = {
            (step.round, phase, place)
            for step in schedule.steps
            if isinstance(step, Propose | Say)
            for phase in phases_of(step)
            for place in step.places
        }
        self.story = Story(self.ids)
        self._fault_free_phases = profile_of(find_protocol(schedule.protocol)).fault_free_phases
        # Despite its name, `schedule.lies` holds the liar's place, if any, as the inherited `liars` does. `boot`
        # creates the liar's engine without starting it.
        for place in schedule.lies:
            self[place].boot(self.new_chain(), {})
            self._liar = Liar(self[place])
        for replica in self._connected_honest:
            replica.start()
        self.story.rounds_before = min(replica.engine.round for replica in self._connected_honest) - 1
        if self._liar is not None:
            self._liar.knowledge.rounds_before = self.story.rounds_before

    @property
    def unplayed(self) -> tuple[str, ...]:
        """The steps that could not happen, each with the reason."""
        return tuple(f"{step}: {why}" for step, why in self._unplayed)

    @property
    def played(self) -> tuple[bool, ...]:
        """Whether each step of the schedule has happened."""
        failed = [step for step, _ in self._unplayed]
        return tuple(step in self._tried and step not in failed for step in self.schedule.steps)

    def _mark_played(self, step: Step) -> None:
        self._tried.append(step)
        self._unplayed = [(other, why) for other, why in self._unplayed if other is not step]

    def end(self) -> None:
        """Stop the liar and all faults. Messages that are still held are lost."""
        self.is_healed = True
        self.story.add_event(self.round, "the network heals" + (", and the liar stops" if self.liars else ""))
        self.settle(absent=self.liars)  # restores all links, and submits all transactions again

    def poll_new_round(self) -> None:
        """If a new round has begun, submit a transaction and schedule that round's steps. The caller polls this."""
        round = max(replica.engine.round for replica in self._connected_honest) - self.story.rounds_before
        if round <= self.round:
            return
        previous_round, self.round = self.round, round
        self._round_start = self.now
        self._sent_this_round.clear()
        transaction = b"tx %d" % round
        self.submit(transaction, to=[replica.place for replica in self._connected_honest])
        for place in self.liars:
            self[place].chain.submit(transaction)
        self.at(_ROUND_ENTRY_NS, self._restart_after_decision)
        for step in self.schedule.steps:
            if isinstance(step, Delay) and previous_round < step.until <= round:
                self.at(step.ms * MILLISECOND, partial(self._end_delay, step))
            elif isinstance(step, Propose | Say) and step.round == round:
                self.at(_ROUND_ENTRY_NS, partial(self._send_lies, step))

    # Sending

    def say(self, sender: Replica, effect: Broadcast | Publish | Send) -> None:
        """Send a message; let the liar hear and echo a word, and trigger the restarts that wait for it."""
        super().say(sender, effect)
        word = effect.message
        if not isinstance(word, Word) or not (self.is_healed or sender in self._connected_honest):
            return
        is_new = word.claim not in self._recorded
        self._record(sender, word)
        if self.is_healed:
            return
        if self._liar is not None:
            if is_new:
                self._liar.knowledge.learn(word, sender.engine.final.number + 1)  # the height that the sender works on
            self._echo(self._liar, sender, word)
        for step in self._restarts:
            if is_new and sender.place in step.places and self._matches(step, word):
                self._mark_played(step)
                self.at(0, partial(self._restart, sender))

    def _echo(self, liar: Liar, sender: Replica, word: Word) -> None:
        if isinstance(word, BlockWord):
            return
        echo, round = liar.echo(word), word.round - self.story.rounds_before
        for replica in self._connected_honest:
            silences = [step for step in self._silences if step.covers(round, word.kind, replica.place)]
            for step in silences:
                self._mark_played(step)
            if not silences and (round, word.kind, replica.place) not in self._replaced_echoes:
                self._record(liar.replica, echo)
                self.at(0 if replica is sender else _ECHO_NS, partial(self.deliver, liar.replica, replica, echo))

    def _send_lies(self, step: Propose | Say) -> None:
        liar = self._liar
        if liar is None or self.is_healed:
            return
        self._mark_played(step)
        lies = draw_lies(liar, step, self._is_decided) if isinstance(step, Propose) else [step]
        for lie in lies:
            try:
                message = liar.forge(lie)
            except CannotForge as why:
                self._unplayed.append((lie, str(why)))
                continue
            self.sent_lies.append(lie)
            self.tally["false-proposals" if isinstance(message, BlockWord) else "false-words"] += 1
            if isinstance(message, Word):
                self._record(liar.replica, message)
            else:
                self.story.add_liar_note(self.round, liar.replica.place, message)
            for place in lie.places:
                self.tell(
                    liar.replica, self[place], message
                )  # calls `deliver` if the encoding and signatures are valid

    def fetch(self, replica: Replica, effect: Fetch) -> None:
        """Let the liar serve its own blocks, whichever peer the request names."""
        liar = self._liar
        if liar is not None and not self.is_healed and effect.block_hash in liar.own_block_hashes:
            effect = effect._replace(peer=liar.replica.node_id)
        super().fetch(replica, effect)

    def _record(self, sender: Replica, word: Word) -> None:
        """Remember a word when it is first sent, with the header that it proposes, and add it to the story."""
        if word.claim in self._recorded:
            return
        self._recorded.add(word.claim)
        if isinstance(word, BlockWord):
            self._headers[word.header.hash] = word.header
        if self.sink is not None:  # a transcript is wanted
            self._narrate_notes(sender)
            self.story.add_word(sender.place, word)

    def _narrate_notes(self, replica: Replica) -> None:
        """Add to the story the notes that a replica has stored since its last word."""
        notes = [note for kind in replica.engine.messages for note in replica.engine.kept_notes(kind)]
        for note in notes:
            if note not in self._notes.get(replica.place, ()):
                self.story.add_stored_note(self.round, replica.place, note)
        self._notes[replica.place] = notes

    def deliver(self, sender: Replica, receiver: Replica, message: Message) -> None:
        """Send each message once in a round; retransmissions would only cost time."""
        if not self.is_healed:
            # A signed message is identified by its signatures, whoever forwards it.
            content = message.claims() or (sender.place, repr(message))
            # `boots` counts the receiver's starts, so that it gets the message again after a restart.
            key = receiver.place, receiver.boots, message.kind, content
            if not receiver.honest or key in self._sent_this_round or self.drops(sender, receiver, message):
                return
            self._sent_this_round.add(key)
        super().deliver(sender, receiver, message)

    def timer(self, replica: Replica, name: str, delay: int) -> None:
        """Set a timer, and schedule the end of the delays that wait for it."""
        # REPEAT is the retransmission timer. To save time, replicas retransmit less often the longer a round lasts.
        if name == REPEAT and not self.is_healed:
            delay = max(delay, (self.now - self._round_start) // 2)
        super().timer(replica, name, delay)
        round = replica.engine.round - self.story.rounds_before
        for step in self._delays:
            if (step.timer, step.round) == (name, round) and replica.place in step.places:
                self.at(delay + 1, partial(self._end_delay, step))  # just after the timer is due

    # Receiving

    def receive(self, sender: Replica, receiver: Replica, message: Message, peer: bytes, sent: int) -> None:
        """Until healing, drop a message that crosses a cut or reveals the decision; hold one that a delay covers."""
        if not self.is_healed:
            words = [message] if isinstance(message, Word) else []
            # The words inside a liar's message are not examined, so that its proposals can use withheld quorums.
            carried = list(carried_by(message)) if sender.honest else []
            if self.drops(sender, receiver, message):
                return
            if self._reveals_decision(message, words, carried):
                for word in words:
                    self.story.add_withheld(receiver.place, word)
                return
            delays = [
                step
                for step in self._delays
                if receiver.place in step.places
                and (not step.senders or sender.place in step.senders)
                and any(self._matches(step, word) for word in (*words, *carried))
            ]
            for step in delays:
                self._mark_played(step)
            if delays:
                self.tally["withheld-phases"] += 1
                for word in words:
                    self.story.add_withheld(receiver.place, word)
                self._held.append((sender, receiver, message, peer, sent))
                return
        super().receive(sender, receiver, message, peer, sent)

    def _matches(self, step: Delay | Restart, word: Word) -> bool:
        return word.kind == step.phase and word.round == self.story.rounds_before + step.round

    def _end_delay(self, step: Delay) -> None:
        """End a delay. All held messages arrive again, and those that another delay covers are held again."""
        if step in self._delays and not self.is_healed:
            self._delays.remove(step)
            self.story.add_event(self.round, f"the delayed {step.phase} of round {step.round} arrives")
            held, self._held = self._held, []
            for arrival in held:
                self.receive(*arrival)

    def _restart(self, replica: Replica) -> None:
        self.tally["crashes"] += 1
        self.story.add_restart(self.round, replica.place)
        replica.crash(len(replica.disk.journal))  # the crash keeps all unsynced writes
        replica.start()
        self.submit(*self.submitted, to=[replica.place])  # the crash has lost its pending transactions

    # The decision

    def on_finalize(self, replica: Replica, block: Block, certificate: bytes) -> None:
        """Record a final block. If it is the decision, cut its replica off."""
        is_first = all(other.height < block.number for other in self._connected_honest if other is not replica)
        self.last_finalising_round = self.round
        self.story.add_final_block(self.round, replica.place, block.header)
        super().on_finalize(replica, block, certificate)
        # The decision is the first newly final block with a certificate, from the round `schedule.decides` on.
        if self.decision or self.is_healed or not is_first or not certificate or self.round < self.schedule.decides:
            return
        words = words_in(replica.engine.codec.finality.decode(block.header, certificate).proof)
        by_round = sorted(words, key=lambda word: word.round)
        proof = frozenset(word.claim.digest for word in by_round[-1:])
        self.decision = _Decision(block.header, self.round, proof)
        self.tally["lone-decisions"] += 1
        self.story.add_event(self.round, f"{replica.name} is cut off before the others learn of that")
        self.isolate(replica.place)
        self._connected_honest = [other for other in self._connected_honest if other is not replica]
        # Cancel the delays of later rounds, except those that name their senders.
        self._delays = [step for step in self._delays if step.round <= self.round or step.senders]
        for step in self.schedule.steps:
            if isinstance(step, Delay) and step.until == DECISION:
                self.at(0, partial(self._end_delay, step))
        self.at(0, self._restart_after_decision)

    def _restart_after_decision(self) -> None:
        """Apply the `Restart` steps whose round is DECISION. They repeat at the decision and in each later round."""
        if self.decision is None or self.is_healed:
            return
        steps = [step for step in self._restarts if step.round == DECISION]
        for step in steps:
            self._mark_played(step)
        for replica in self._connected_honest:
            if any(replica.place in step.places for step in steps):
                self._restart(replica)

    def _reveals_decision(self, message: Message, words: list[Word], carried: list[Word]) -> bool:
        """Return whether a message would lead its receiver to the decided block.

        `words` has the message itself if it is a word, and `carried` the words nested in it.
        """
        if self.decision is None:
            return False
        if isinstance(message, Decided):  # announces a final block
            return self._is_decided(message.header.hash)
        if any(claim.digest in self.decision.proof for claim in message.claims()):
            return True
        # With `hides`, even a word that only reports votes for the decided branch is withheld.
        hidden = words + carried if self.schedule.hides else filter(self._is_proposal_or_vote, words)
        return any(self._is_decided(block_hash_of(word)) for word in hidden)

    def _is_proposal_or_vote(self, word: Word) -> bool:
        """Return whether the word is a proposal, or a plain vote: used in fault-free rounds, and carrying no proof."""
        return isinstance(word, BlockWord) or (word.kind in self._fault_free_phases and len(word.claims()) == 1)

    def _is_decided(self, block_hash: bytes) -> bool:
        """Return whether this is the decided block, or a descendant."""
        if self.decision is None:
            return False
        header = self._headers.get(block_hash)
        while header is not None and header.number > self.decision.header.number:
            header = self._headers.get(header.parent_hash)
        return header is not None and header.hash == self.decision.header.hash
