"""A protocol that orders blocks as the kit's example does, and meanwhile probes each promise of its host.

Each replica appends what it asks for and what it gets to a journal in the folder `PROBE_JOURNALS`.
"""

import json
import os
from pathlib import Path

from raclette.engine.effects import Broadcast, CancelTimer, Finalize, Persist, Send, SetTimer
from raclette.engine.events import Gathered, Pending, Received, Started, TimerFired
from raclette.primitives.units import MILLISECOND
from raclette.protocols.kit import Note, Word, message
from raclette.protocols.kit.example import Example, Parameters

__all__ = ["Parameters", "make_engine"]

BEATS = b"probe/beats"
# A round that stays current, since the runs make fewer blocks.
ROUND = 60
ACK_BEAT, NUDGE_BEAT = 3, 5


@message
class Shout(Note):
    """Sent to all at each beat, after the beat's number was stored."""

    beat: int


@message
class Whisper(Note):
    """Sent to the next replica only, and to its sender."""

    beat: int


@message
class Present(Word):
    """Said by all, so `heard` must come to have more than a quorum."""


@message
class Ack(Word):
    """Sent by all to replica 0, also by itself. A host that counts may hold these until it has all."""


@message
class Nudge(Word):
    """Sent by replica 1 only, so a host that counts delivers it just before a timer. It restarts the short timers."""


class Probe(Example):
    name = "probing"
    messages = (*Example.messages, Shout, Whisper, Present, Ack, Nudge)
    beats = 0

    def __init__(self, setup):
        super().__init__(setup)
        self.delays = {}  # of the running probing timers
        self.lines = []

    def restore(self, key, value):
        self.beats = int.from_bytes(value, "big")
        return key == BEATS

    def ballot(self, message):
        vote = super().ballot(message)
        return vote._replace(acts_at=(self.committee.size,)) if isinstance(message, Ack | Nudge) else vote

    def handle(self, event):
        if self.me is None:
            return super().handle(event)
        self.note("event", type=type(event).__name__, final=self.chain.finalized.number)
        if isinstance(event, TimerFired) and event.name.startswith("probe"):
            self.note("fired", name=event.name)
            self.delays.pop(event.name, None)
            effects = self.on_timer(event.name)
        else:
            effects = [*super().handle(event), *self.watch(event)]
        for effect in effects:
            if isinstance(effect, Finalize):
                self.note("finalize", height=self.chain.header(effect.block_hash).number)
        with (Path(os.environ["PROBE_JOURNALS"]) / f"{self.node_id.hex()}.jsonl").open("a") as journal:
            journal.write(json.dumps({"now": event.now, "me": self.me, "lines": self.lines}) + "\n")
        self.lines = []
        return tuple(effects)

    def note(self, what, **detail):
        self.lines.append({"what": what, **detail})

    def set(self, name, ms):
        self.note("set", name=name, delay=ms * MILLISECOND)
        self.delays[name] = ms
        return SetTimer(name, ms * MILLISECOND)

    def cancel(self, name):
        self.note("cancel", name=name)
        self.delays.pop(name, None)
        return CancelTimer(name)

    def watch(self, event):
        if isinstance(event, Started):
            self.note("started", beats=self.beats)
            # No later engine replaces the long timer, so it shows whether a restart or a new term ends it.
            return [self.set("probe-beat", 100), self.set(f"probe-long-{event.now}", 700)]
        if isinstance(event, Pending):
            self.note("pending")
        messages = event.votes if isinstance(event, Gathered) else [event.message] if type(event) is Received else []
        for one in messages:
            if isinstance(one, Shout | Whisper):
                self.note(one.kind, sender=self.committee.numbers[event.peer], beat=one.beat)
            elif isinstance(one, Present | Ack):
                self.note(one.kind, heard=len(self.heard(type(one), ROUND)))
            elif isinstance(one, Nudge):
                self.note("nudge")
                return [self.set(name, ms) for name, ms in list(self.delays.items()) if "long" not in name]
        return []

    def on_timer(self, name):
        if name == "probe-first":
            # The message needs a flush, and the two timers are due before a slow one ends.
            return [*self.shout(), self.cancel("probe-cancelled"), self.set("probe-replaced", 30)]
        if name != "probe-beat":
            return [self.set(name, 700)] if "long" in name else []
        timers = [("probe-replaced", 9), ("probe-cancelled", 7), ("probe-first", 5), ("probe-last", 11), (name, 100)]
        return [self.set(*timer) for timer in timers]

    def shout(self):
        self.beats += 1
        ids, whisper = self.committee.ids, Whisper(self.beats)
        effects = [Persist(BEATS, self.beats.to_bytes(4, "big")), Broadcast(Shout(self.beats))]
        effects += [Send(ids[(self.me + 1) % len(ids)], whisper), Send(self.node_id, whisper)]
        if self.beats >= ACK_BEAT:
            effects += [Broadcast(self.signed(Present)), Send(ids[0], self.signed(Ack))]
        if self.me == 1 and self.beats % NUDGE_BEAT == 0:
            effects.append(Broadcast(self.signed(Nudge)))
        self._go_on()
        return [*self.take_effects(), *effects]

    def signed(self, kind):
        """Return our word of this kind, which the kit stores and hears, but does not send."""
        self.say(kind(ROUND), self.me)
        return self.said(kind)


make_engine = Probe
