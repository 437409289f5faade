"""The protocol's instance for one term: translates its events and effects, and stops it at the border.

A BFT engine knows only one fixed validator set. To change validators, the *outer engine* (engine.py) runs a fresh one,
an *instance*, for each *term*, the period of one set. An engine takes events and returns *effects* for its *host*, the
node, to carry out. `Instance` sits between the two engines, and has two jobs. TERM-n are rules of spec/terms.md.

It keeps terms apart. Timer names and the keys of *records* (database rows) get a prefix, certificates (a quorum's
signatures) and evidence get the term's identifying `label`, and messages are wrapped in `Enveloped`. Term 0 gets none
of this, so it looks like the bare protocol.

It stops the engine at the term's last block, the *border*:

    base -- block -- block -- border -- filler -- filler       `base` is the last block of the previous term

*Fillers* are empty blocks, for protocols that decide a block only after building on it. Border and fillers have a
header nonce in `END_NONCES`. For them, the effects `Adopt` (move the head), `Finalize` and `Certify` (only store a
certificate) are withheld. Their first certificate becomes the `decision`, with which the outer engine finalises the
border and announces it in a *handover* message. A term also ends at the block of a *reset*, an operator's order.
"""

from collections.abc import Callable, Container, Mapping
from typing import NamedTuple, cast

from raclette.chain.header import Header
from raclette.engine.contract import ChainView, EngineSetup, optional_members
from raclette.engine.effects import (
    TERMS,
    Accuse,
    Adopt,
    Broadcast,
    CancelTimer,
    Certify,
    Effect,
    Finalize,
    Persist,
    Publish,
    Send,
    SetTimer,
)
from raclette.engine.events import Event, Gathered, Received, TimerFired
from raclette.engine.message import Message, is_closed
from raclette.protocols.certified import Decided
from raclette.protocols.terms.frame import END_NONCES, Approved, TermFrame, TermView, border_below
from raclette.protocols.terms.history import Term, unlabelled
from raclette.protocols.terms.messages import Enveloped, envelop

# Prefix of timer names. Only the instance of term 0 sets its timers without it.
TIMER_PREFIX = "terms/"
# After term 0, an instance's database keys begin with this prefix and the term's label. `TERMS` is the prefix of all
# records that belong to validator changes.
RECORDS = TERMS + b"instance/"
# TERM-27: the maximum number of messages that are kept for validators that start the term later.
OPENING_MAX = 64


class Decision(NamedTuple):
    """Proof that `border` is decided: a `certificate` for the block `witness`, the border or a filler above it."""

    border: Header
    witness: Header
    certificate: bytes


def announces_end(message: Message) -> bool:
    """Return whether an instance announces a border or filler as final; only a handover may (TERM-26)."""
    return isinstance(message, Decided) and message.header.nonce in END_NONCES


class Instance:
    """One term's engine. It gets no event once it `is_stopped`.

    It stops when it has a certificate for the border, which is then in `decision`, or has finalised a reset's block.
    """

    def __init__(
        self,
        term: Term,
        setup: EngineSetup,
        approved: Approved,
        resets: Container[bytes],
        on_border: Callable[[Header], None] = lambda _: None,
    ) -> None:
        """Restore the engine from its part of the records. `resets` are the hashes of blocks at which it must stop.

        `approved` returns the hashes of the next validator sets that have enough approvals for a border to name them.
        `on_border` is called with each border that this node builds as a leader.
        """
        self.term = term
        self._chain, self._reset_blocks = setup.chain, resets
        # Hooks that the engine calls to make its new blocks borders or fillers, and to check those of other leaders.
        self.frame = TermFrame(term.base, setup.frame, approved)
        self._prefix = RECORDS + term.label if term.number else b""
        self._timer_prefix = f"{TIMER_PREFIX}{term.number}/" if term.number else ""
        records = self._own(setup.records)
        # The database keys of the engine's current records, which the outer engine deletes after the term.
        self.keys = {self._prefix + key for key in records}
        # The engine sees the previous border (`base`) as its genesis block, and the term's `domain` as its chain id, so
        # that its signatures count in no other term. `unlabelled` strips the label from the certificates that it reads.
        view = cast(ChainView, TermView(setup.chain, term.base, term.domain, self.frame, unlabelled, on_border))
        setup = setup._replace(chain=view, records=records, frame=self.frame)
        if term.number:
            # Term 0 has the genesis parameters; later ones have those of their definition, `term.record`. `archive`
            # would read database rows without our prefix, so the engine must find all of them in `records`.
            setup = setup._replace(parameters=term.record.parameters, archive=None)
        self.engine = term.protocol.make(setup)
        # The engine's optional method that describes a message as a vote, so that the host can count it; or None.
        self.ballot = optional_members(self.engine).ballot
        self.is_stopped = False
        self.decision: Decision | None = None
        # The messages sent before the term's first final block, to repeat to late validators. None after that block,
        # and in term 0.
        self.opening: list[Broadcast | Send] | None = [] if term.number else None

    def _own(self, records: Mapping[bytes, bytes]) -> dict[bytes, bytes]:
        """Return this term's records without their key prefix, as the engine wrote them (TERM-25)."""
        if not self._prefix:  # term 0 owns every key outside `TERMS`
            return {key: value for key, value in records.items() if not key.startswith(TERMS)}
        return {key[len(self._prefix) :]: value for key, value in records.items() if key.startswith(self._prefix)}

    # --- events -----------------------------------------------------------------------------------------------------

    def handle(self, event: Event) -> list[Effect]:
        """Pass an event of this term to the engine, and return the effects for the host."""
        inner_event = None if self.is_stopped else self._unwrap_event(event)
        effects = () if inner_event is None else self.engine.handle(inner_event)
        return self.translate(effects) if effects else []

    def _unwrap_event(self, event: Event) -> Event | None:
        """Return the event without its envelopes or timer prefix; None if it belongs to another term."""
        if isinstance(event, Received):
            inner = self._unwrap(event.message)
            return None if inner is None else Received(event.now, event.peer, inner)
        if isinstance(event, Gathered):
            # A batch of votes that the host has collected.
            votes = tuple(inner for vote in event.votes if (inner := self._unwrap(vote)) is not None)
            return Gathered(event.now, votes) if votes else None
        if isinstance(event, TimerFired):
            is_own = event.name.startswith(self._timer_prefix)  # always true in term 0
            return TimerFired(event.now, event.name[len(self._timer_prefix) :]) if is_own else None
        return event

    def _unwrap(self, message: Message) -> Message | None:
        """Return the message without its envelope, or None if it belongs to another term (TERM-7).

        The outer engine leaves a message of another term undecoded, which `is_closed` detects. But a decoded one can be
        out of date too, if the term has changed since it was decoded.
        """
        if isinstance(message, Enveloped):
            return message.inner if message.term.label == self.term.label else None
        return None if self.term.number or is_closed(message) else message  # only term 0 uses no envelopes

    # --- effects ----------------------------------------------------------------------------------------------------

    def is_ordinary(self, effects: tuple[Effect, ...]) -> bool:
        """Return whether term 0's effects need no translation, and update `keys` for the records that they write.

        The outer engine's fast path runs `engine` directly, and calls `translate` only if this returns False,
        that is, if an effect finalises or certifies a border or filler. `translate` then updates `keys` again.
        """
        for effect in effects:
            if type(effect) is Persist:
                (self.keys.discard if effect.value is None else self.keys.add)(effect.key)  # None deletes the record
            elif type(effect) is Finalize or type(effect) is Certify:
                header = self._chain.header(effect.block_hash)
                if header is not None and header.nonce in END_NONCES:
                    return False
        return True

    def translate(self, effects: tuple[Effect, ...]) -> list[Effect]:
        """Return the engine's effects for the host.

        Once the instance has stopped, only `Certify` effects pass, which store the certificates of earlier blocks. So
        its records stay as if it had crashed at that point (TERM-24).
        """
        # Translating an effect can stop the instance, so `is_stopped` is read again for each one.
        passed = (self._translated(effect) for effect in effects if not self.is_stopped or isinstance(effect, Certify))
        return [effect for effect in passed if effect is not None]

    def _translated(self, effect: Effect) -> Effect | None:
        """Return one effect in the host's form, or None if it is withheld."""
        match effect:
            case Persist(key, value):
                (self.keys.discard if value is None else self.keys.add)(self._prefix + key)
                return Persist(self._prefix + key, value)
            case Broadcast() | Send() | Publish():
                return None if announces_end(effect.message) else self._wrap_outgoing(effect)
            case SetTimer() | CancelTimer():
                return effect._replace(name=self._timer_prefix + effect.name)
            case Accuse():  # reports a node's misbehaviour
                return effect._replace(evidence=self.term.labelled(effect.evidence))
            case Adopt() | Finalize() | Certify():
                return self._on_finality(effect)
        return effect

    def _wrap_outgoing(self, effect: Broadcast | Send | Publish) -> Effect:
        """Wrap the effect's message for this term, and remember it in `opening` unless it is gossip (`Publish`)."""
        effect = effect._replace(message=envelop(self.term, effect.message))
        if self.opening is not None and len(self.opening) < OPENING_MAX and not isinstance(effect, Publish):
            self.opening.append(effect)
        return effect

    def _on_finality(self, effect: Adopt | Finalize | Certify) -> Effect | None:
        """Return the effect with a labelled certificate. For a border or filler, note the decision and return None."""
        header = self._chain.header(effect.block_hash)
        if header is not None and self._withholds(header):
            if not isinstance(effect, Adopt) and effect.certificate:
                self._record_decision(header, effect.certificate)
            return None
        if isinstance(effect, Adopt):
            return effect
        self.opening = None  # the term has decided a block, so a quorum has started it
        # TERM-42: a reset's block is finalised as usual, but nothing above it, so stop here without a `decision`.
        self.is_stopped |= effect.block_hash in self._reset_blocks
        return effect._replace(certificate=self.term.labelled(effect.certificate))

    def _withholds(self, header: Header) -> bool:
        """Return whether this is the term's border or a filler, which the instance must not finalise (TERM-23)."""
        return self.frame.has_ended(header)

    def _record_decision(self, witness: Header, certificate: bytes) -> None:
        """Stop at the first certificate of a border or of a filler above it (TERM-24)."""
        border = self._chain.header(border_below(witness))  # the witness itself, if it is the border
        if self.decision is None and border is not None:
            self.decision, self.is_stopped = Decision(border, witness, certificate), True
