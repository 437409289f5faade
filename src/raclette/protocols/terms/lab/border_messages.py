"""Invariant of what a validator sends around a border (TERM-8, TERM-26 and TERM-27 of spec/terms.md).

A *term* is the period of one validator set, run by one *instance* of the protocol (`Running`). Its last block, the
*border*, is *marked* with the hash of the next set's *record*, and is the *base* of the next term. A *handover* is a
message with the border and its certificate. An *envelope* wraps a message in its term's *label*.

Sync and retransmission would repair a missing message after a pause, so a check of liveness would not notice it. The
simulator calls `said` for each message that a replica sends, and `after` for each event.
"""

from dataclasses import dataclass, field
from typing import cast

from raclette.engine.effects import Broadcast, Certify, Effect, Finalize, Send
from raclette.engine.events import Event, Received, Started
from raclette.engine.message import Message, carries_block
from raclette.protocols.terms.engine import APPROVED, COMPLETE
from raclette.protocols.terms.instance import OPENING_MAX
from raclette.protocols.terms.lab.invariants import BORDERS, Changes
from raclette.protocols.terms.messages import ENVELOPE, Enveloped, Handover
from raclette.sim.harness.term_world import Running, TermReplica
from raclette.sim.harness.world import Checker, Replica, Violation


@dataclass
class _Opening:
    """The start of a term at one replica."""

    running: Running
    sent: list[Broadcast | Send] = field(default_factory=list)  # the instance's messages so far
    greeted: set[bytes] = field(default_factory=set)  # peers whose handover has arrived
    has_decided: bool = False  # the instance has finalised or certified a block, which ends the repetitions


class BorderMessages(Checker):
    """Invariant: marked blocks have a label, a new term is announced, and its first messages are repeated."""

    def __init__(self, changes: Changes) -> None:
        self._changes = changes  # the checker that tracks the terms and their validators
        self._openings: dict[int, _Opening] = {}  # by the replica's index (`place`)

    def said(self, replica: Replica, message: Message) -> None:
        """Check that a marked block is sent in an envelope, even in term 0 (TERM-8).

        Old releases that know no terms cannot read an envelope, so they stop instead of accusing the block's author.
        """
        if not replica.honest or not carries_block(message):
            return
        # A block's mark is its `mix_hash`. The replica stores the complete approvals of that record under this key.
        is_approved = (APPROVED + COMPLETE + message.header.mix_hash) in replica.disk.records
        if is_approved and not replica.engine.encode(message).startswith(ENVELOPE):
            detail = f"{replica.name} sends the marked block {message.header.number} without a label"
            raise Violation(BORDERS, detail, replica.number)

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        """Check the handovers and repetitions of this event, then record what the instance has sent."""
        running = cast(TermReplica, replica).running
        base = running.setup.chain.genesis  # an instance sees its term's base as genesis
        # Check only terms after the first, and only until they have a final block of their own.
        if not replica.honest or not base.number or replica.chain.finalized.hash != base.hash:
            return
        opening = self._openings.get(replica.place)
        if opening is None or opening.running is not running:  # a new term, or a restart
            opening = self._openings[replica.place] = _Opening(running)
        term_number = [known_term.base.hash for known_term in self._changes.terms].index(base.hash)
        previous, term = self._changes.terms[term_number - 1 : term_number + 1]
        sends = [effect for effect in effects if isinstance(effect, Send)]
        # The replica's engine wraps the instance. `handled` has the instance's (event, effects) within this event.
        if any(isinstance(inner_event, Started) for inner_event, _ in running.handled):
            _check_handover(replica, {*previous.ids, *term.ids}, sends)
        if isinstance(event, Received) and isinstance(event.message, Handover):
            opens_this_term = event.message.border.header.hash == base.hash
            if opens_this_term and event.peer in term.ids:
                _check_repeated(replica, opening, event.peer, sends)
        for _, inner_effects in running.handled:
            opening.sent += [effect for effect in inner_effects if isinstance(effect, Broadcast | Send)]
            opening.has_decided |= any(isinstance(effect, Finalize | Certify) for effect in inner_effects)


def _check_handover(replica: Replica, members: set[bytes], sends: list[Send]) -> None:
    """Check that a member of either set that starts a term sends the border to all others (TERM-26)."""
    receivers = {send.peer for send in sends if isinstance(send.message, Handover)}
    if replica.node_id in members and (omitted := members - receivers - {replica.node_id}):
        detail = f"{replica.name} starts a term and sends {len(omitted)} of the validators no handover"
        raise Violation(BORDERS, detail, replica.number)


def _check_repeated(replica: Replica, opening: _Opening, peer: bytes, sends: list[Send]) -> None:
    """Check that a validator's first handover is answered with the term's messages so far (TERM-27)."""
    if opening.has_decided or peer in opening.greeted:
        return
    opening.greeted.add(peer)
    repeated = [send.message.inner for send in sends if send.peer == peer and isinstance(send.message, Enveloped)]
    for effect in opening.sent[:OPENING_MAX]:  # an engine keeps only so many for repetition
        if (isinstance(effect, Broadcast) or effect.peer == peer) and effect.message not in repeated:
            detail = f"{replica.name} does not repeat its {effect.message.kind} for a validator that starts the term"
            raise Violation(BORDERS, detail, replica.number)
