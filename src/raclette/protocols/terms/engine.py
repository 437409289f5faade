"""The outer engine, which lets the validators of a running BFT protocol change.

The protocols assume a fixed validator set. So the chain is divided into *terms*, each with one set and a fresh
*instance* of the protocol's engine. Like any engine, this one does no I/O: it turns events into effects for the node.
A change of validators takes four steps:

1. Nodes sign *approvals* of a *record* (`TermRecord`), which describes the next set. They are *complete* with a quorum
   of each set, by *seats* (voting weights), and every *newcomer* (new validator). See `_on_approvals`.
2. Once a quorum of the new set shows *signs of life* (links or heartbeats), a leader proposes the *border*, the term's
   last block. Its `nonce` is `BORDER`, and its `mix_hash` the record's hash. See `_allowed_records`.
3. The instance certifies the border and stops. If it needs further blocks for that, it builds empty *fillers*, which
   never become final. This engine then finalises the border. See `_end_if_decided`.
4. The next instance starts on it, and validators announce it in a *handover*. See `_start_instance`.

If a quorum is lost for good, the operators impose a *reset* instead: a border without a certificate.

A `Term` has:

- `base`, `border`: the header on which it began, and that block as a `Border`. Term 0 has genesis and None.
- `label`: bytes that name it. After term 0 they precede certificates and messages; the latter are then *enveloped*.
- `judge`: an engine that only decodes and checks, for use when the term's instance does not run.
- `committee.numbers`: a mapping whose keys are its validators' node ids.
- `problem`: why this release of Raclette cannot follow it; normally empty.

`setup.records` and `read_records` concern database rows, not term records. `mark` flags a rare branch for tests.

Source: Lamport, Malkhi and Zhou, "Reconfiguring a State Machine" (MSR-TR-2008-192): one state machine is stopped by its
own last command, and that command starts the next. TERM-n are rules of spec/terms.md.
"""

from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import (
    Engine,
    EngineSetup,
    HealthReport,
    Lookup,
    VerifiesEvidence,
    optional_members,
    shows_unknown_vote,
    time_of_day,
)
from raclette.engine.effects import TERMS, Adopt, Broadcast, Effect, Fetch, Finalize, Persist, Send, SetTimer
from raclette.engine.events import AncestorReceived, BlockReceived, Event, Pending, Received, Started, TimerFired
from raclette.engine.message import Message, carries_block
from raclette.engine.nesting import Frame
from raclette.engine.promises import PromiseReader
from raclette.engine.vote_counting import VoteInfo
from raclette.primitives.errors import ConfigError, DecodeError, InvalidCertificate, NotYet, Refused
from raclette.primitives.marks import mark
from raclette.primitives.signing import Claim
from raclette.primitives.units import SECOND
from raclette.protocols import Protocol
from raclette.protocols.blocks import import_decided
from raclette.protocols.certified import Synced
from raclette.protocols.records import read_records
from raclette.protocols.terms.approvals import ApprovalBook, Proposal
from raclette.protocols.terms.frame import END_NONCES, BorderAttempts, Unapproved
from raclette.protocols.terms.history import (
    LABEL,
    BorderProof,
    Term,
    Terms,
    label_of,
    read_border,
    seats_of,
    unlabelled,
)
from raclette.protocols.terms.instance import TIMER_PREFIX, Instance, announces_end
from raclette.protocols.terms.messages import (
    APPROVALS,
    ENVELOPE,
    HANDOVER,
    SIGNS_OF_LIFE,
    Closed,
    Enveloped,
    Handover,
    Reset,
    envelop,
)
from raclette.protocols.terms.presence import Presence, SignsOfLife
from raclette.protocols.terms.promise_reader import term_reader
from raclette.protocols.terms.record import BORDER, FILLER, RULES_KNOWN, Approvals, Border, TermRecord, approve

# The database keys, and what they hold:
#   RESETS + term number               a reset
#   APPROVED + COMPLETE + record hash  complete approvals
#   APPROVED + WITHDRAWN + signer      the message by which a validator took its approval back
#   APPROVED + sorted signers          approvals that were submitted to this node or signed by it
APPROVED, RESETS = TERMS + b"approvals/", TERMS + b"reset/"
COMPLETE, WITHDRAWN = b"complete/", b"withdrawn/"
# Written just before a border becomes final. It makes the host raise the database's format version, so that
# releases without terms refuse to open it.
TERMS_BEGUN = TERMS + b"begun"
# Timers: `BEGIN` fires at once, so that a new term starts in a later event; `TICK` repeats while a change is open.
BEGIN, TICK = TIMER_PREFIX + "begin", TIMER_PREFIX + "tick"
TICK_NS = SECOND
# TERM-29: the minimum time between two handovers to a validator of an earlier term.
HANDOVER_INTERVAL_NS = 2 * SECOND
# TERM-15: a newcomer's approval shows that it runs, so it is short-lived and renewed.
NEWCOMER_LIFETIME_S = 300
# The messages and events that the outer engine handles itself, instead of just passing them to the instance.
_OUTER_MESSAGES = frozenset({Approvals, SignsOfLife, Handover, Closed, Reset})
_OUTER_EVENTS = (BlockReceived, Started)


def has_terms(protocol: Protocol) -> bool:
    """Return whether the protocol's validators can change."""
    # `protocol.own` is None for a built-in protocol. A user's own has terms if it is built on `protocols.kit`.
    return protocol.declared.fixed_committee if protocol.own is None else protocol.is_of_kit


class TermsEngine:
    """An engine whose validators change. It runs one instance of the protocol at a time.

    `terms` lists the terms up to the last final block, and `book` collects the approvals for the next term. `inner` is
    the protocol's engine, to which unknown attributes are delegated; `instance` wraps it and translates its events.

    `frame_of(parameters)` replaces `setup.frame`, the hooks that mark and check blocks, after term 0.
    `is_ready(record)` says whether the node has the blocks and links to join that record's set.
    `is_linked(node_id)` says whether it has a link to a peer that has reached the current term, and
    `is_silent(node_id)` whether a linked peer has reported that it does not sign.
    `may_sign(terms)` is called before each term starts, and says whether this database may sign in the last of `terms`.
    Raises ConfigError, StoreDamaged.
    """

    needs_certificate = True

    def __init__(
        self,
        protocol: Protocol,
        setup: EngineSetup,
        *,
        frame_of: Callable[[Mapping[str, Any]], Frame] | None = None,
        is_ready: Callable[[TermRecord], bool] = lambda record: True,
        is_linked: Callable[[bytes], bool] = lambda node_id: True,
        is_silent: Callable[[bytes], bool] = lambda node_id: False,
        may_sign: Callable[[Terms], bool] = lambda terms: True,
    ) -> None:
        self._setup, self._chain = setup._replace(records={}), setup.chain
        self._frame_of, self._is_ready, self._is_linked = frame_of, is_ready, is_linked
        # `_is_active`: the node is configured to sign. `_setup.active`: it also may do so in the current term.
        self._is_active, self._may_sign, self._is_silent = setup.active, may_sign, is_silent
        self._now = 0  # the time (ns) of the latest event
        self._effects: list[Effect] = []  # those of the current event, which `handle` returns
        self._tick_timer_runs = False
        # The highest term that a peer's message or certificate has named; unverified.
        self.heard_term = 0
        # The peers whose messages have named a later term than the current one; the node removes those that leave.
        self.peers_ahead: set[bytes] = set()
        # The resets that the operator has ordered, by term, and the block hashes of those that are still ahead.
        self._resets: dict[int, Border] = {}
        self._reset_blocks: set[bytes] = set()
        # Restore the resets first: the terms depend on them, and the approvals on the current term.
        read_records({key: value for key, value in setup.records.items() if key.startswith(RESETS)}, self._read_reset)
        # `restored` adds the terms that the stored chain has passed. `_enter_term` creates all fields of one term.
        genesis_terms = Terms.first(protocol, setup.parameters, self._chain.chain_id, self._chain.genesis)
        self._enter_term(genesis_terms.restored(self._chain, self._resets.values()))
        saved = {key: value for key, value in setup.records.items() if key.startswith(APPROVED)}
        read_records(saved, self._read_approvals)
        self.instance: Instance | None = None  # `_make` sets it, unless the term has a `problem`
        self.inner: Engine = self._make(setup.records)
        self.name = self.inner.name
        instance_keys = self.instance.keys if self.instance is not None else ()
        # The database keys of earlier terms, which are deleted when the current term has started.
        self._stale_keys = {key for key in setup.records if key not in instance_keys and key not in self._saved_keys}
        self._stale_keys -= {key for key in self._stale_keys if key.startswith(RESETS) or key == TERMS_BEGUN}
        # True between the end of a term and `_start_instance`; meanwhile `instance` is still that of the ended term.
        self._start_pending = False
        # True in term 0 while no change is under way. Most events and effects then pass through untranslated.
        self._fast_path = not (self.terms.current.number or saved or self._resets)

    def __getattr__(self, name: str) -> Any:
        if name == "inner":  # not set yet, as during a copy; looking it up below would recurse
            raise AttributeError(name)
        return getattr(self.inner, name)

    def _read_reset(self, key: bytes, value: bytes) -> None:
        border = Border.decode(value)
        if not border.is_reset:
            raise DecodeError("reset-certified", "a reset has no certificate")
        self._resets[border.record.number] = border

    def _read_approvals(self, key: bytes, value: bytes) -> None:
        approvals = Approvals.decode(value)
        # Approvals count only if their record is for the term right after the current one.
        if self.book.term.precedes(approvals.record):
            self._saved_keys.add(key)
            # No event has supplied the time yet. At time 0, no approval counts as expired.
            self.book.keep(approvals, 0)

    def _enter_term(self, terms: Terms) -> None:
        """Make the last of `terms` the current one, and reset the fields of one term, except the instance."""
        self.terms, self.book = terms, ApprovalBook(terms.current)
        self._setup = self._setup._replace(active=self._is_active and self._may_sign(terms))
        # Tracks the signs of life of a proposed set.
        self._presence = Presence(terms.current, self._is_linked_and_signing, self._is_not_signing)
        # `attempts` makes this node pause before it proposes a border again that has failed.
        self.attempts = BorderAttempts(self._chain)
        # The database keys of this term's stored approvals.
        self._saved_keys: set[bytes] = set()
        # The validators to which `_repeat_opening` has resent this term's first messages.
        self._opening_sent_to: set[bytes] = set()
        # When the term was entered, and when each validator of an earlier one was last answered with a handover.
        self._entered_at = self._now
        self._handover_sent_at: dict[bytes, int] = {}
        self.peers_ahead.clear()
        self._update_reset_blocks()

    def _update_reset_blocks(self) -> None:
        """Recompute `_reset_blocks` in place, since the running instance shares that set."""
        ahead = [reset for term, reset in self._resets.items() if term > self.terms.current.number]
        self._reset_blocks.clear()
        self._reset_blocks.update(reset.header.hash for reset in ahead)

    def _make(self, records: Mapping[bytes, bytes]) -> Engine:
        """Set `instance` for the current term, restored from the database rows `records`, and return its engine.

        If this release cannot follow the term, there is no instance, and term 0's judge stands in (TERM-40).
        """
        term, setup = self.terms.current, self._setup._replace(records=records)
        if term.problem:
            self.instance = None
            return self.terms.all[0].judge
        if term.number and self._frame_of is not None:
            setup = setup._replace(frame=self._frame_of(term.record.parameters))
        self.instance = Instance(term, setup, self._allowed_records, self._reset_blocks, self._on_border_built)
        return self.instance.engine

    def _seconds(self, now: int) -> int:
        """Convert an event's time (ns) to wall-clock seconds since 1970."""
        return time_of_day(self._chain, now) // SECOND

    def _allowed_records(self, to_propose: bool) -> list[bytes]:
        """Return the hashes of the records whose border this node may vote for (TERM-21).

        The instance calls this. With `to_propose`, it gets only those whose border it may also propose now (TERM-20).
        """
        # `book.complete` maps a record's hash to its complete approvals; `approved` and `due` select such hashes.
        if not self.book.complete:
            return []
        now = self._seconds(self._now)
        if not to_propose:
            return self.book.approved(now, to_vote=True)
        records = (self.book.complete[key].record for key in self.book.due(now) if self.attempts.allows(key, now))
        # `shortfall` describes the missing signs of life; it is empty if a quorum of the new set is online.
        return [record.hash for record in records if not self._presence.shortfall(record, now)]

    def _on_border_built(self, border: Header) -> None:
        self.attempts.add(border, self._seconds(self._now))

    def _is_linked_and_signing(self, node_id: bytes) -> bool:
        """Return whether the node is this one or is linked to it, and is not known to have stopped signing."""
        is_linked = node_id == self._setup.signer.public_key or self._is_linked(node_id)
        return is_linked and not self._is_not_signing(node_id)

    def _is_not_signing(self, node_id: bytes) -> bool:
        """Return whether the node, which may be this one, is known not to sign (TERM-57)."""
        return not self._setup.active if node_id == self._setup.signer.public_key else self._is_silent(node_id)

    # --- events -----------------------------------------------------------------------------------------------------

    def handle(self, event: Event) -> tuple[Effect, ...]:
        """Process one event and return the resulting effects."""
        self._now = event.now
        instance = self.instance
        # Whether the outer engine must look at the event even on the fast path.
        for_us = type(event.message) in _OUTER_MESSAGES if type(event) is Received else isinstance(event, _OUTER_EVENTS)
        # `_route` is the general path. The other two branches are shortcuts for events that concern only the instance.
        if self._fast_path and instance is not None and not for_us:
            effects = instance.engine.handle(event)
            # Effects are ordinary unless they finalise or certify a border or filler.
            if not effects or instance.is_ordinary(effects):
                return effects
            self._fast_path = False
            self._effects += instance.translate(effects)
        elif for_us or self._resets or self._start_pending or isinstance(event, TimerFired):
            self._route(event)
        else:
            self._feed_instance(event)
        self._end_if_decided()
        # `book.version` counts the changes to this term's approvals, so it is 0 until the first one arrives.
        self._fast_path = self._fast_path and not (self.book.version or self.terms.current.number or self._resets)
        effects, self._effects = tuple(self._effects), []
        return effects

    def _route(self, event: Event) -> None:
        """Apply resets, start the next instance if it is due, and dispatch the event to its handler."""
        message = event.message if isinstance(event, Received) else None
        if isinstance(message, Reset):
            self._on_reset(message.border)
        self._follow_resets()
        if isinstance(event, Started) or (self._start_pending and not isinstance(message, Reset)):
            self._start_instance()
        if isinstance(event, BlockReceived):
            self._on_block(event)
        elif isinstance(message, SignsOfLife):  # a subclass of `Approvals`, so it must be tested first
            if message.record.hash in self.book.complete:
                self._presence.add(message, self._seconds(self._now))
        elif isinstance(event, Received) and isinstance(message, Approvals):
            self._on_approvals(message, is_local=event.peer == self._setup.signer.public_key)
        elif isinstance(event, Received) and isinstance(message, Handover):
            self._on_handover(event.peer, message.border)
        elif isinstance(event, Received) and isinstance(message, Closed):  # left undecoded; see `decode`
            self._on_other_term(event.peer, message.term)
        elif isinstance(event, TimerFired) and event.name in (BEGIN, TICK):
            # `BEGIN` needs no handler: its event has started the instance above.
            if event.name == TICK:
                self._tick()
        elif not isinstance(event, Started) and not isinstance(message, Reset):
            self._feed_instance(event)

    def _feed_instance(self, event: Event) -> None:
        """Pass an event to the current term's instance, if it has started, and collect the effects."""
        instance = self.instance
        if instance is not None and not self._start_pending:
            was_stopped = instance.is_stopped
            self._effects += instance.handle(event)
            if instance.is_stopped and not was_stopped:
                self._fast_path = False
                # The instance has reached a border or a reset's block. Cause an event in which the next term can start.
                self._effects.append(SetTimer(BEGIN, 0))

    # --- approvals --------------------------------------------------------------------------------------------------

    def _on_approvals(self, approvals: Approvals, *, is_local: bool) -> None:
        """Record verified approvals and act on new ones. `is_local` means submitted to this node or signed by it."""
        old_version, old_withdrawals = self.book.version, dict(self.book.withdrawals)
        newly_complete = self.book.add(approvals, self._seconds(self._now))
        if self.book.version == old_version:  # the message had nothing new
            return
        for signer, withdrawal in self.book.withdrawals.items():
            if withdrawal is not old_withdrawals.get(signer):  # `add` has just stored it
                mark("approval-withdrawn")
                self._save(WITHDRAWN + signer, withdrawal)
        if is_local:
            self._save(b"".join(sorted(approvals.signers)), approvals)
            self._send_to_members(approvals, approvals.record.validators)
        if newly_complete is not None:
            # TERM-14: the approvals must be on disk before we vote for the border, and be sent to the validators
            # before we propose it.
            self._save(COMPLETE + newly_complete.record.hash, newly_complete)
            self._effects.append(Broadcast(newly_complete))
            # Wake the instance to propose or accept the border. `patient` means: do not suspect the leader yet.
            self._feed_instance(Pending(self._now, patient=True))
        self._approve_as_newcomer()
        self._keep_ticking()

    def _save(self, name: bytes, approvals: Approvals) -> None:
        self._saved_keys.add(APPROVED + name)
        self._stale_keys.discard(APPROVED + name)
        self._effects.append(Persist(APPROVED + name, approvals.encode()))

    def _send_to_members(self, message: Message, others: tuple[bytes, ...]) -> None:
        """Send a message to the current validators and to `others`."""
        members = dict.fromkeys((*self.validators(), *others))
        self._effects += [Send(peer, message) for peer in members if peer != self._setup.signer.public_key]

    def _approve_as_newcomer(self) -> None:
        """Approve the records that make this node a validator and lack only approvals of newcomers (TERM-15)."""
        term, signer, now = self.terms.current, self._setup.signer, self._seconds(self._now)
        if not self._setup.active or signer.public_key in term.committee.numbers:
            return
        for approvals, _ in self.book.proposals(now):
            record, newcomers = approvals.record, term.newcomers(approvals.record)
            is_needed = signer.public_key in newcomers and signer.public_key not in approvals.signers
            # `shortfall` describes the missing approvals, so an empty one means that these signers would suffice.
            if is_needed and not term.shortfall(record, {*approvals.signers, *newcomers}) and self._can_serve(record):
                mark("newcomer-approves")
                self._on_approvals(approve(record, signer, now, NEWCOMER_LIFETIME_S), is_local=True)
                return  # `_on_approvals` calls this method again for any further record

    def _can_serve(self, record: TermRecord) -> bool:
        """Return whether this release knows the rules that the record names, and the node is ready to join."""
        return record.rules <= RULES_KNOWN and self._is_ready(record)

    def _keep_ticking(self) -> None:
        """Start the `TICK` timer if it is stopped and there are approvals or withdrawals to forward (`offers`)."""
        if not self._tick_timer_runs and self.book.version and self.book.offers(self._seconds(self._now)):
            self._tick_timer_runs = True
            self._effects.append(SetTimer(TICK, TICK_NS))

    def _tick(self) -> None:
        """Repeat complete approvals (TERM-14) and signs of life, and act on those that have expired."""
        self._tick_timer_runs = False
        if self._setup.signer.public_key in self.terms.current.committee.numbers:
            self._effects += map(Broadcast, self.book.complete.values())
        # Add the held approvals again, since the book's judgement of them depends on the time.
        for approvals, _ in self.book.proposals(self._seconds(self._now)):
            self._on_approvals(approvals, is_local=False)
        for key in self.book.approved(self._seconds(self._now)):
            self._send_heartbeats(self.book.complete[key].record)
        if self.book.complete:
            self._feed_instance(Pending(self._now, patient=True))
        self._approve_as_newcomer()
        self._keep_ticking()

    def _send_heartbeats(self, record: TermRecord) -> None:
        """Send our heartbeat to both sets, and relay others' heartbeats, since not all nodes are linked (TERM-18)."""
        signer, now = self._setup.signer, self._seconds(self._now)
        self._presence.note_links(record, now)
        if self._setup.active and signer.public_key in (*self.validators(), *record.validators):
            self._send_to_members(self._presence.sign(record, signer, now), record.validators)

    # --- borders ----------------------------------------------------------------------------------------------------

    def _on_block(self, event: BlockReceived) -> None:
        """Dispatch a received block. Drop a certified one unless it belongs to the current term (TERM-32)."""
        block, certificate = event.block, event.certificate
        if certificate and not self._is_of_current_term(block.header, certificate):
            return
        if certificate and block.header.nonce == BORDER:
            self._on_border(event.peer, block, certificate)
        elif not isinstance(event, AncestorReceived):  # the subclass for a decided block without a certificate
            self._feed_instance(event._replace(certificate=unlabelled(certificate)))
        else:
            self._on_ancestor(block)

    def _is_of_current_term(self, header: Header, certificate: bytes) -> bool:
        try:
            return self.terms.term_of(header, certificate) is self.terms.current
        except InvalidCertificate, NotYet:
            return False

    def _on_ancestor(self, block: Block) -> None:
        """Import a decided block that has no certificate. The next certified one makes it final (TERM-36)."""
        # `import_decided` validates the block and adds it to the chain's tree; `Adopt` later makes it the head.
        if self.terms.current.problem or not import_decided(self._chain, block, self._effects.append):
            return
        if block.hash in self._reset_blocks:
            mark("reset-block-fetched")
            # TERM-42: the operator's hash stands in for the certificate.
            self._effects += Adopt(block.hash), Finalize(block.hash, b""), SetTimer(BEGIN, 0)
            return
        # Collect the block and its ancestors that are not final, newest first.
        unfinalized_hashes: list[bytes] = []
        header: Header | None = block.header
        while header is not None and header.number > self._chain.finalized.number:
            if header.nonce in END_NONCES or header.hash in self._reset_blocks:
                return  # no proof reaches across the end of a term
            unfinalized_hashes.append(header.hash)
            header = self._chain.header(header.parent_hash)
        # A block more than `descendants_max` below a certified one gets no certificate of its own. So finalise it now,
        # with an empty certificate, instead of keeping it in memory.
        if len(unfinalized_hashes) > self._setup.descendants_max:
            mark("deep-ancestor-final")
            deep_hash = unfinalized_hashes[self._setup.descendants_max]
            self._effects += Adopt(deep_hash), Finalize(deep_hash, b"")

    def _on_handover(self, peer: bytes, border: Border) -> None:
        """Resend our first messages if the peer has just started our term; if it is ahead, process its border."""
        term, header = self.terms.current, border.header
        if header.hash == term.base.hash:
            self._repeat_opening(peer)
        elif header.number > self._chain.finalized.number:
            block = self._chain.block(header.hash)
            if block is None:
                mark("handover-without-block")
                self._effects.append(Fetch(peer, header.hash))
            else:
                mark("handover-ends-term")
                self._on_block(BlockReceived(self._now, peer, block, border.certificate))

    def _on_border(self, peer: bytes | None, block: Block, certificate: bytes) -> None:
        """End the term at a peer's border. The instance sees it first, and certifies the blocks below (TERM-28)."""
        proof = read_border(block.header, certificate)
        if block.number <= self._chain.finalized.number or not import_decided(self._chain, block, self._effects.append):
            return
        # The witness is the block that the protocol's own certificate, `proof.inner`, is for: the border itself, or a
        # filler above it.
        if proof.witness.hash == block.hash:
            self._feed_instance(BlockReceived(self._now, peer, block, proof.inner))
        self._end_term(Border(block.header, proof.approvals.record, certificate))

    def _end_if_decided(self) -> None:
        """End the term once this node holds the border's certificate and its approvals (TERM-24)."""
        decision = None if self.instance is None or self._start_pending else self.instance.decision
        approvals = None if decision is None else self.book.complete.get(decision.border.mix_hash)
        if decision is not None and approvals is not None:
            proof = BorderProof(approvals, decision.witness, decision.certificate)
            self._end_term(self.terms.current.border_of(decision.border, proof))

    def _end_term(self, border: Border) -> None:
        """Finalise the border; that one write ends the term. The next starts in a later event (TERM-25)."""
        block_hash = border.header.hash
        self._effects += Persist(TERMS_BEGUN, b"\x01"), Adopt(block_hash), Finalize(block_hash, border.certificate)
        self._cross_border(border)

    def _cross_border(self, border: Border) -> None:
        """Move past the border into the next term, and schedule the start of its instance."""
        self._stale_keys |= self._saved_keys | (set() if self.instance is None else self.instance.keys)
        self._enter_term(self.terms.extended(border))
        self._start_pending = True
        self._effects.append(SetTimer(BEGIN, 0))

    def _start_instance(self) -> None:
        """Start the current term's instance, and delete the database rows of earlier terms (TERM-25)."""
        if self._start_pending:  # otherwise the node has just started, and `__init__` has restored the instance
            self.inner = self._make({})
        self._start_pending = False
        self._effects += [Persist(key, None) for key in sorted(self._stale_keys)]
        self._stale_keys = set()
        # A crash may have come after single approvals were saved, and before the complete set that they form was.
        for approvals in self.book.complete.values():
            self._save(COMPLETE + approvals.record.hash, approvals)
        self._hand_over()
        self._feed_instance(Started(self._now))
        if self.terms.current.number:
            # Make the new instance look for transactions that are left from the ended term.
            self._feed_instance(Pending(self._now))
        self._keep_ticking()

    def _hand_over(self) -> None:
        """Send the border to the validators on both sides of it, while the term has no final block (TERM-26)."""
        term = self.terms.current
        if term.border is None or term.border.is_reset or self._chain.finalized.number > term.base.number:
            return
        ended = self.terms.all[-2]
        if self._setup.signer.public_key in (*ended.record.validators, *term.record.validators):
            self._send_to_members(_handover(ended, term.border), ended.record.validators)

    def _on_other_term(self, peer: bytes | None, number: int) -> None:
        """Note that a peer's message names a later term, or answer one that names an earlier term."""
        self.heard_term = max(self.heard_term, number)
        if peer is not None and number > self.terms.current.number:
            mark("peer-in-later-term")
            self.peers_ahead.add(peer)
        elif peer is not None and 0 <= number < self.terms.current.number:
            self._hand_over_again(peer, number)

    def _hand_over_again(self, peer: bytes, number: int) -> None:
        """Send a validator of the term `number` the border of that term, which it seems to lack (TERM-29)."""
        ended, border = self.terms.all[number], self.terms.all[number + 1].border
        if border is None or border.is_reset or peer not in ended.committee.numbers:
            return
        if self._now >= self._handover_sent_at.get(peer, self._entered_at) + HANDOVER_INTERVAL_NS:
            mark("handover-repeated")
            self._handover_sent_at[peer] = self._now
            self._effects.append(Send(peer, _handover(ended, border)))

    def _repeat_opening(self, peer: bytes) -> None:
        """Send a validator that has just started the term the messages that it may have dropped (TERM-27)."""
        if self.instance is not None and peer in self.validators() and peer not in self._opening_sent_to:
            mark("opening-repeated")
            self._opening_sent_to.add(peer)
            # A `Broadcast` has no `peer`, and is always repeated; a `Send` is repeated only to its recipient.
            sent = self.instance.opening or ()  # the effects that it sent; None once the term has a final block
            self._effects += [Send(peer, item.message) for item in sent if getattr(item, "peer", peer) == peer]

    # --- resets -----------------------------------------------------------------------------------------------------

    def check_reset(self, border: Border) -> None:
        """Raise Refused unless this node has followed the reset, or can without reverting a final block (TERM-41)."""
        final, term, header, record = self._chain.finalized, self.terms.current, border.header, border.record
        if not border.is_reset:
            raise Refused(
                "reset-certified",
                f"no reset is needed: validators signed this change of the validator set at block {header.number}",
            )
        if border in self.terms.borders:  # already followed
            return
        if header.number <= final.number and header.hash != final.hash:
            mark("reset-below-final")
            last = f"{final.number}:0x{final.hash.hex()}"
            raise Refused(
                "reset-block",
                f"the reset is at block {header.number}; applying it would undo the last final block here, {last}",
            )
        # A reset at the last final block must begin the very next term. A reset at a higher block may begin any later
        # term, since other terms may begin before that block.
        if header.hash == final.hash and record.number > term.number + 1:
            raise Refused(
                "reset-skips",
                f"the reset begins term {record.number} (a new set of validators), but this node lacks the reset of "
                f"term {term.number + 1}",
            )
        if record.number <= term.number or (header.hash == final.hash and not term.precedes(record)):
            raise Refused(
                "reset-term",
                f"the reset does not fit this node's chain: its term (validator set) {record.number} does not follow "
                f"this node's term {term.number}",
            )
        try:
            term.check_parameters(record)
        except ConfigError as error:
            raise Refused("reset-parameters", str(error)) from None

    def _on_reset(self, border: Border) -> None:
        with suppress(Refused):
            self.check_reset(border)
            self._resets[border.record.number] = border
            self._update_reset_blocks()
            self._effects.append(Persist(_reset_key(border), border.encode()))

    def forget_resets(self, kept: Collection[Border]) -> list[bytes]:
        """Forget the resets whose terms have not begun, except `kept`; return the database keys to delete."""
        withdrawn = [reset for reset in self._resets.values() if reset not in kept and reset not in self.terms.borders]
        for reset in withdrawn:
            del self._resets[reset.record.number]
        self._update_reset_blocks()
        return [_reset_key(reset) for reset in withdrawn]

    def _follow_resets(self) -> None:
        """Start the term of each reset whose block is the last final one (TERM-42)."""
        while (reset := self._resets.get(self.terms.current.number + 1)) is not None:
            if reset.header.hash != self._chain.finalized.hash or not self.terms.current.precedes(reset.record):
                return
            mark("reset-followed")
            self._cross_border(reset)

    # --- queries ----------------------------------------------------------------------------------------------------

    def proposals(self, now: int) -> list[Proposal]:
        """Return the open proposals for the next term, each with what it waits for. `now` is an event's time."""
        now_s = self._seconds(now)
        return [Proposal(held, self._waits_for(held, missing, now_s)) for held, missing in self.book.proposals(now_s)]

    def _waits_for(self, approvals: Approvals, shortfall: str, now_s: int) -> str:
        """Describe what delays the border: missing approvals (`shortfall`), wrong dates, or missing signs of life."""
        if shortfall:
            return shortfall + self._presence.silent_newcomers(approvals.record, approvals.signers)
        return self.book.date_problem(approvals, now_s) or self._presence.shortfall(approvals.record, now_s)

    def offers(self, now: int) -> list[Approvals]:
        """Return the approvals that peers should hold too."""
        return self.book.offers(self._seconds(now))

    def check_approvals(self, approvals: Approvals, now: int) -> None:
        """Raise Refused unless these approvals count here. The caller verifies their signatures."""
        self.book.check(approvals, self._seconds(now))

    def validators(self) -> tuple[bytes, ...]:
        """Return the node ids of the current term's validators."""
        return self.terms.all[-1].record.validators

    def newcomers(self) -> tuple[bytes, ...]:
        """Return the newcomers to link to: those approved by more seats than can be Byzantine."""
        term, node_ids = self.terms.current, dict[bytes, None]()
        for approvals, _ in self.proposals(self._now) if self.book.version else ():
            if seats_of(term.committee, approvals.signers) > term.committee.faults:
                node_ids.update(dict.fromkeys(term.newcomers(approvals.record)))
        return tuple(node_ids)

    def ends_term(self, header: Header) -> bool:
        """Return whether the block is a border or a reset's, which sync imports before later ones (TERM-35)."""
        return header.nonce == BORDER or header.hash in self._reset_blocks

    def _engine_for(self, term: Term) -> Engine:
        """Return the term's instance if it runs, else its judge."""
        instance = self.instance
        return instance.engine if instance is not None and instance.term is term else term.judge

    def check_header(self, header: Header, parent: Header, lookup: Lookup, now: int) -> None:
        """Check a header by the rules of its term (TERM-34). Raises InvalidHeader, or NotYet beyond a border."""
        term = self.terms.at(header.number)
        # `can_check` says whether the header can be judged now. That excludes a filler of an ended term, and any other
        # block above a border or reset that this node has not passed.
        if header.nonce == FILLER:
            # A filler's `mix_hash` is its border's hash. If that border is our base, the filler's term has ended.
            can_check = term is self.terms.current and header.mix_hash != term.base.hash
        else:
            can_check = parent.number <= term.base.number or not self.ends_term(parent)
        if not can_check or term.problem:
            raise NotYet("not-yet", f"block {header.number} is not of a term that runs here")
        with suppress(Unapproved):  # we may lack a border's approvals, but its certificate will contain them
            self._engine_for(term).check_header(header, parent, lookup, now)

    def check_certificate(self, header: Header, certificate: bytes) -> tuple[Claim, ...]:
        """Return the signatures to verify. Raises InvalidCertificate, LaterTerm."""
        # `label_of` returns (term number, height of the term's base).
        self.heard_term = max(self.heard_term, label_of(certificate)[0])
        term = self.terms.term_of(header, certificate)
        return term.claims(header, certificate, self._engine_for(term))

    def shows_unknown_vote(self, message: Message, node_id: bytes) -> bool:
        """Return whether the message has a vote of our key that our database rules out, which proves data loss.

        Only the current term is checked, without the certificates of its border and fillers (TERM-58).
        """
        term = self.terms.current
        # `announces_end` means that the message declares a border or filler final.
        if term.problem or node_id not in term.committee.numbers or announces_end(message):
            return False
        if isinstance(message, Synced):  # a certificate that sync has downloaded
            is_current = self._is_of_current_term(message.header, message.certificate)
            message = Synced(message.header, unlabelled(message.certificate), ())
        elif isinstance(message, Enveloped):
            is_current, message = message.term.label == term.label, message.inner
        else:
            is_current = not term.number
        return is_current and shows_unknown_vote(self._engine_for(term), message, node_id)

    def check_evidence(self, evidence: bytes) -> tuple[Claim, ...]:
        """Return the signatures that convict a validator of the evidence's term (TERM-6). Raises DecodeError."""
        terms, number = self.terms.all, label_of(evidence)[0]
        engine = self._engine_for(terms[number]) if number < len(terms) and not terms[number].problem else None
        if not isinstance(engine, VerifiesEvidence):
            raise DecodeError("evidence-term", f"term {number} is not known here")
        return engine.check_evidence(unlabelled(evidence))

    def ballot(self, message: Message) -> VoteInfo | None:
        """Return the message as a vote of the running instance, or None."""
        instance = self.instance
        if instance is None or instance.ballot is None or type(message) in _OUTER_MESSAGES:
            return None
        if not isinstance(message, Enveloped):
            return None if instance.term.number else instance.ballot(message)
        vote = instance.ballot(message.inner) if message.term.label == instance.term.label else None
        # The host adds up votes with the same `place`, so the term's number keeps those of different terms apart.
        return None if vote is None else vote._replace(place=(instance.term.number, vote.place))

    @property
    def promise_reader(self) -> PromiseReader | None:
        """The reader with which the node checks, in each term, that outgoing votes match the stored ones."""
        inner = optional_members(self.inner).promise_reader
        return None if inner is None else term_reader(inner)

    @property
    def health_report(self) -> Callable[[], HealthReport] | None:
        """The instance's `health_report`; None if it has none, or if the node has stopped."""
        return None if self.instance is None else optional_members(self.inner).health_report

    def weight(self, header: Header) -> int:
        """Return the block's weight in fork choice."""
        return self.inner.weight(header)

    def reward(self, number: int) -> int:
        """Return the reward of a block, by the parameters of its term."""
        term = self.terms.at(number)
        return 0 if term.problem else self._engine_for(term).reward(number)

    def status(self) -> dict[str, Any]:
        """Return the instance's status; after term 0 also the term, and why the node has stopped if it has."""
        term = self.terms.current
        if not term.number:
            return self.inner.status()
        return {"term": term.number, **({"stopped": term.problem} if term.problem else self._engine_for(term).status())}

    # --- the wire ---------------------------------------------------------------------------------------------------

    def encode(self, message: Message) -> bytes:
        """Encode a message without its block body."""
        if isinstance(message, Enveloped):
            return ENVELOPE + message.term.label + self._engine_for(message.term).encode(message.inner)
        if type(message) not in _OUTER_MESSAGES:
            first_term = self.terms.all[0]
            payload = self._engine_for(first_term).encode(message)
            # TERM-8: a proposed border gets an envelope even in term 0. Term 0 may be over by now, if the proposer is a
            # quorum by itself; the approved record is then that of term 1.
            approved = [self.terms.all[1].record.hash] if self.terms.current.number else self.book.complete
            is_border = approved and carries_block(message) and message.header.mix_hash in approved
            return ENVELOPE + first_term.label + payload if is_border else payload
        if isinstance(message, Approvals):
            return (SIGNS_OF_LIFE if isinstance(message, SignsOfLife) else APPROVALS) + message.encode()
        if isinstance(message, Handover):
            return HANDOVER + message.border.encode()
        # Only `Closed` remains, since a `Reset` is never encoded.
        return message.payload  # type: ignore[attr-defined, no-any-return]

    def decode(self, payload: bytes) -> Message:
        """Decode a message; one of another term is `Closed` (TERM-7). Thread-safe. Raises DecodeError.

        `Closed` holds the undecoded payload and the number of the sender's term. No instance sees it.
        """
        terms, kind = self.terms, payload[:1]
        term, inner_payload = terms.all[-1], payload
        if kind == APPROVALS or payload.startswith(SIGNS_OF_LIFE):
            # The prefix `APPROVALS` has one byte, and `SIGNS_OF_LIFE` two.
            approvals = Approvals.decode(payload[1:]) if kind == APPROVALS else SignsOfLife.decode(payload[2:])
            is_relevant = term.precedes(approvals.record) and _is_of_members(term, approvals)
            # Approvals for term n are signed during term n - 1.
            return approvals if is_relevant else Closed(payload, approvals.record.number - 1)
        if kind == HANDOVER:
            return _read_handover(terms, payload)
        if kind == ENVELOPE:
            if not payload.startswith(term.label, 1) or term.problem:
                return Closed(payload, label_of(payload[1:])[0])
            inner_payload = payload[1 + LABEL.size :]
        elif term.border is not None:
            # A message without an envelope is of term 0, which has ended here.
            return Closed(payload, 0)
        inner = self._engine_for(term).decode(inner_payload)
        if announces_end(inner):
            # TERM-26: only a handover may announce a border as final, since the protocol's message lacks the record.
            return Closed(payload, term.number)
        return inner if term.border is None else envelop(term, inner)


def _reset_key(reset: Border) -> bytes:
    return RESETS + reset.record.number.to_bytes(4, "big")


def _is_of_members(term: Term, approvals: Approvals) -> bool:
    """Return whether the signatures are worth verifying, given that anyone can create keys (TERM-16).

    Each signer must be in the current or the proposed set, and several signers must include a current validator.
    """
    outsiders = approvals.signers.difference(term.record.validators)
    # A lone outsider is a newcomer that sends its own signature. The sets differ if a current validator has signed.
    return outsiders.issubset(approvals.record.validators) and (len(outsiders) == 1 or outsiders != approvals.signers)


def _handover(ended: Term, border: Border) -> Handover:
    return Handover(border, ended.claims(border.header, border.certificate))


def _read_handover(terms: Terms, payload: bytes) -> Message:
    border = Border.decode(payload[1:])
    if border.header.nonce != BORDER:
        raise DecodeError("handover-block", f"block {border.header.number} is no border")
    try:
        return Handover(border, terms.claims(border.header, border.certificate))
    except NotYet:
        return Closed(payload, border.record.number)
    except InvalidCertificate as error:
        raise DecodeError(error.reason, error.detail) from error
