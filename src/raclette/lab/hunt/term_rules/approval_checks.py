"""Comparison of a node's approvals, and of what it does with them, with the model's (TERM-12 to TERM-21).

The validator set changes only if enough validators sign the change (spec/terms.md). To test how a node collects those
signatures, the caller runs it alone on a `Bench`, and passes each event's effects to an `after_*` method. That method
updates `ApprovalModel`, a separate implementation of the rules, and compares the node with it. The bench's
`require(condition, complaint)` and `expect(actual, expected, subject)` report violations.

- A *term* is the period of one validator set, in which one *instance* of the consensus protocol runs. A *record*
  describes the next set, and the *border* is the block that switches to it. *Newcomers* are only in the next set.
- An *approval* is a signature of a record, as (signer, issued, expires, signature). With `expires` 0 it is a
  *withdrawal*. An `Approvals` message has several for one record, in `signed`.
- Approvals are *complete* with quorums of both sets and all newcomers.
- *Signs of life* are signed heartbeats, which show that the next set runs.

What a node knows is seen in four ways:

- *Stored*: each signer's latest approval, in memory. The disk is `bench.records`, a dict of encoded values.
- *Held*: at most one complete set per record. The node may choose it, so the model copies the choice after a check.
- *Listed*: the open proposals, which are the records with a valid approval of a current validator.
- *Offers*: the `Approvals` that the node passes on to peers. They reveal what it holds.
"""

from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import partial

from raclette.engine.effects import Broadcast, Effect, Persist, Send
from raclette.engine.events import Pending
from raclette.engine.nesting import UNMARKED, Mark
from raclette.lab.hunt.term_rules.approval_model import NEWCOMER_S, RECENT_S, WEEK_S, ApprovalModel
from raclette.lab.hunt.term_rules.bench import ACCEPTED, GENESIS, POSTPONED, Bench, receivers, verdict
from raclette.primitives.units import SECOND
from raclette.protocols.terms.engine import APPROVED, TICK
from raclette.protocols.terms.presence import SignsOfLife
from raclette.protocols.terms.record import BORDER, Approvals, TermRecord
from raclette.sim.harness.seats import faults_under, weigh


class ApprovalChecks:
    """Checks of the bench's node in term 0. It must ignore approvals of those `records` that are not `usable`."""

    def __init__(self, bench: Bench, records: Sequence[TermRecord], usable: Collection[TermRecord]) -> None:
        self._bench, self._term, self._usable = bench, bench.first_term, usable
        # For each record, a border that a leader might propose.
        self._borders = {record: replace(GENESIS, number=1, nonce=BORDER, mix_hash=record.hash) for record in records}
        self.model = ApprovalModel(self._term, usable, self._is_linked)

    @property
    def now(self) -> int:
        """The node's time in seconds, as approvals and the model count it. The engine takes `bench.now`, in ns."""
        return self._bench.now // SECOND

    def _is_linked(self, node_id: bytes) -> bool:
        """Return whether a node counts as connected. The bench's own node does if it is active, that is, may vote."""
        bench = self._bench
        return bench.setup.active if node_id == bench.own_id else node_id in bench.linked

    def start(self) -> None:
        """Start or restart the node; check it against a new model that knows only its database (`bench.records`)."""
        bench, held_before = self._bench, self.model.held
        self.model = ApprovalModel(self._term, self._usable, self._is_linked)
        on_disk = [Approvals.decode(value) for key, value in sorted(bench.records.items()) if key.startswith(APPROVED)]
        for approvals in on_disk:
            self.model.store(approvals, now=0)  # the node reads its database before it has a clock
        effects = bench.start()
        # The approvals on disk may combine into another complete set than the node held before, so adopt its choice.
        self.model.held = self._complete_by_record(bench.engine.offers(bench.now))
        bench.require(self.model.held.keys() >= held_before.keys(), "complete approvals are forgotten")
        for record, approvals in self.model.held.items():
            known = {approval for message in on_disk if message.record == record for approval in message.signed}
            bench.require(known.issuperset(approvals.signed), "approvals that were not on disk are complete")
            bench.require(approvals.encode() in bench.records.values(), "complete approvals are not on disk")
        self.after_other_event(effects)

    def after_other_event(self, effects: Sequence[Effect]) -> None:
        """Check an event that has brought no approval."""
        self._check_held(effects, available=())
        self._check_state()

    def after_approvals(self, effects: Sequence[Effect], approvals: Approvals, *, is_local: bool) -> None:
        """Check an event with approvals from a peer or, if `is_local`, from the node's own client."""
        # Validators' approvals that are dated too far ahead count only in a message that is complete by itself.
        is_complete_alone = self._term.are_complete(approvals.record, approvals.signers)
        taken = approvals if is_complete_alone else self.model.timely(approvals, self.now)
        record = approvals.record
        is_new = self.model.store(taken, self.now)
        if is_local and is_new:
            self._check_own_approval(effects, approvals)
        self._check_newcomer(effects, approvals)
        without_withdrawals = Approvals(record, tuple(approval for approval in taken.signed if approval.expires))
        is_complete = record in self._usable and self._term.are_complete(record, without_withdrawals.signers)
        # A complete set can now come from this message alone, or else from all stored approvals together.
        self._check_held(effects, [without_withdrawals if is_complete else self._unexpired(record)])
        self._check_state()

    def after_tick(self, effects: Sequence[Effect]) -> None:
        """Check the effects of the timer that fires every second while a change is open (TERM-14, TERM-15, TERM-18)."""
        bench, model = self._bench, self.model
        sent = [effect.message for effect in effects if isinstance(effect, Broadcast)]
        if bench.own_id in self._term.seats:  # it is a current validator
            bench.require(all(held in sent for held in model.held.values()), "complete approvals are not repeated")
        # Approvals dated too far ahead rank lowest. A held one whose date has come near may now replace a stored one.
        model.reapply_held(self.now)
        just_approved = self._check_newcomer(effects, incoming=None)
        # For each open proposal, the available approvals are those that have neither expired nor been withdrawn.
        available = []
        for record in model.listed(self.now):
            stored = model.stored_approvals(record)
            valid = tuple(approval for approval in stored if model.valid_signers([approval], self.now))
            available.append(Approvals(record, valid))
        self._check_held(effects, available)
        for record, signers in model.listed(self.now).items():
            is_due = bench.own_id not in signers and self._must_approve_as_newcomer(record, signers)
            bench.require(not is_due, "the newcomer does not approve")
        self._check_signs_of_life(effects, just_approved)
        if model.held:
            self._check_woken()
        self._check_state()

    def _complete_by_record(self, offers: Sequence[Approvals]) -> dict[TermRecord, Approvals]:
        """Return the complete approvals among the offers, by record."""
        without_withdrawals = (offer for offer in offers if all(approval.expires for approval in offer.signed))
        return {
            offer.record: offer for offer in without_withdrawals if self._term.are_complete(offer.record, offer.signers)
        }

    def _unexpired(self, record: TermRecord) -> Approvals:
        return Approvals(
            record, tuple(approval for approval in self.model.stored_approvals(record) if self.now < approval.expires)
        )

    def _check_own_approval(self, effects: Sequence[Effect], approvals: Approvals) -> None:
        """Check that the node has stored its own approval and sent it to the validators of both sets."""
        bench = self._bench
        members = set(self._term.members(approvals.record)) - {bench.own_id}
        bench.expect(receivers(effects, approvals), members, "receivers of its own approval")
        bench.require(approvals.encode() in bench.records.values(), "its own approval is not on disk")

    def _must_approve_as_newcomer(self, record: TermRecord, signers: Collection[bytes]) -> bool:
        """Return whether the node must approve as a newcomer: it is ready, and only newcomers are missing."""
        bench, newcomers = self._bench, self._term.newcomers(record)
        # 1 is the only known version of the rules.
        is_able = bench.setup.active and bench.is_ready and record.rules == 1
        return is_able and bench.own_id in newcomers and self._term.are_complete(record, {*signers, *newcomers})

    def _check_newcomer(self, effects: Sequence[Effect], incoming: Approvals | None) -> list[TermRecord]:
        """Check the approvals that the node has signed by itself (TERM-15), and return their records."""
        bench, model, now = self._bench, self.model, self.now
        sent = dict.fromkeys(effect.message for effect in effects if isinstance(effect, Send))
        # Apart from the event's `incoming` message, any `Approvals` sent to single peers must be the node's own work.
        own_messages = [message for message in sent if type(message) is Approvals and message is not incoming]
        for approvals in own_messages:
            signers = model.valid_signers(model.stored_approvals(approvals.record), now)
            is_due = bench.own_id not in signers and self._must_approve_as_newcomer(approvals.record, signers)
            bench.require(is_due, "the node approves by itself, which is not due")
            dates = [(approval.signer, approval.issued, approval.expires) for approval in approvals.signed]
            bench.expect(dates, [(bench.own_id, now, now + NEWCOMER_S)], "a newcomer's approval")
            self._check_own_approval(effects, approvals)
            model.store(approvals, now)
        return [approvals.record for approvals in own_messages]

    def _check_held(self, effects: Sequence[Effect], available: Sequence[Approvals]) -> None:
        """Check the node's complete approvals (TERM-14), and copy them into the model.

        The node must forget none, and replace them only by better ones. `available` are the sets that it could have
        formed in this event: for each that is complete, it must hold one at least as good.
        """
        bench, model, now = self._bench, self.model, self.now
        offers = bench.engine.offers(bench.now)
        held = self._complete_by_record(offers)
        bench.require(held.keys() >= model.held.keys(), "complete approvals are forgotten")
        for record, approvals in held.items():
            if approvals != (previous := model.held.get(record)):
                # Each approval in a new complete set must come from the previous set, from `available` or from storage.
                candidates = (
                    approval
                    for message in (previous, *available)
                    if message and message.record == record
                    for approval in message.signed
                )
                is_known = {*candidates, *self._unexpired(record).signed}.issuperset(approvals.signed)
                bench.require(is_known and record in self._usable, "approvals that do not count are complete")
                # `worth` counts what a set still allows: voting for the border, listing the change, proposing it.
                is_better = previous is None or model.worth(approvals, now) > model.worth(previous, now)
                bench.require(is_better, "complete approvals are replaced by others that are no better")
                self._check_announced(effects, approvals)
        for approvals in available:
            if self._term.are_complete(approvals.record, approvals.signers):
                current = held.get(approvals.record)
                is_kept = current is not None and model.worth(current, now) >= model.worth(approvals, now)
                bench.require(is_kept, "complete approvals are not kept")
        model.held = held
        self._check_offers(offers)

    def _check_announced(self, effects: Sequence[Effect], approvals: Approvals) -> None:
        """Check that new complete approvals are written to disk before they are broadcast."""
        encoded = approvals.encode()
        written = [isinstance(effect, Persist) and effect.value == encoded for effect in effects]
        sent = [isinstance(effect, Broadcast) and effect.message == approvals for effect in effects]
        is_in_order = any(written) and any(sent) and written.index(True) < sent.index(True)
        self._bench.require(is_in_order, "complete approvals are not written and then sent")
        self._check_woken()

    def _check_woken(self) -> None:
        """Check that the instance got a `Pending` event, which lets it propose a border without transactions."""
        is_woken = any(isinstance(event, Pending) for event, _ in self._bench.inner_events)
        self._bench.require(is_woken, "the instance is not told that a border may be due")

    def _check_offers(self, offers: Sequence[Approvals]) -> None:
        """Check what the node passes on, that it will repeat that, and that withdrawals are on disk (TERM-19)."""
        bench, model, now = self._bench, self.model, self.now
        withdrawals = model.withdrawals.values()
        # A withdrawal is passed on for a week, and beyond that while the node holds any complete approvals.
        due_withdrawals = {approval for approval in withdrawals if model.held or now < approval.issued + WEEK_S}
        bench.expect(
            {approval for offer in offers for approval in offer.signed if not approval.expires},
            due_withdrawals,
            "offered withdrawals",
        )
        for approval in withdrawals:
            is_stored = any(approval.signature in value for value in bench.records.values())
            bench.require(is_stored, "a withdrawal is not on disk")
        offered = {(offer.record, offer.signers) for offer in offers}
        for record, signers in model.listed(now).items():
            # Only incomplete proposals are checked here; `_check_held` covers complete sets.
            is_offered = (record, frozenset(signers)) in offered or self._term.are_complete(record, signers)
            bench.require(is_offered, "the approvals of an open proposal are not passed on")
        bench.require(not offers or bench.timers.get(TICK) == SECOND, "no repetition is due in a second")

    def _check_signs_of_life(self, effects: Sequence[Effect], just_approved: Collection[TermRecord]) -> None:
        """Check the signs of life of a tick. Those of a record that the node has `just_approved` may come later."""
        bench, model, now = self._bench, self.model, self.now
        messages = (effect.message for effect in effects if isinstance(effect, Send))
        sent = {message.record: message for message in messages if isinstance(message, SignsOfLife)}
        for record, held in model.held.items():
            signs = sent.pop(record, None)
            members = self._term.members(record)  # of both sets
            starts_later = signs is None and record in just_approved
            # The node exchanges signs while the held set is complete without its expired and withdrawn approvals.
            exchanges_signs = model.are_still_complete(held, now) and not starts_later
            if exchanges_signs:
                # A link to a validator counts as its sign of life (TERM-17).
                model.seen.update(dict.fromkeys(filter(self._is_linked, record.validators), now))
            is_due = exchanges_signs and bench.setup.active and bench.own_id in members
            expected = set(members) - {bench.own_id} if is_due else set()
            bench.expect(receivers(effects, signs), expected, "receivers of signs of life")
            if signs is not None:
                # The node must send its own new sign, together with the recent ones that it knows.
                known_signs = model.signs.get(record, {})
                recent = {node_id: known_signs[node_id].issued for node_id in model.alive(known_signs, now - RECENT_S)}
                bench.expect(
                    {sign.signer: sign.issued for sign in signs.signed}, recent | {bench.own_id: now}, "signs of life"
                )
                # `verdict` calls its argument and verifies the signatures (claims) that it returns.
                bench.expect(verdict(signs.claims), ACCEPTED, "the signatures of signs of life")
        bench.require(not sent, "signs of life are sent without complete approvals")

    def _check_state(self) -> None:
        """Check the listed proposals, and the borders that the node would vote for and propose."""
        bench, model, term, now = self._bench, self.model, self._term, self.now
        listed, proposals = model.listed(now), bench.engine.proposals(bench.now)
        expected = {record: frozenset(signers) for record, signers in listed.items()}
        bench.expect(
            {proposal.record: proposal.approvals.signers for proposal in proposals}, expected, "signers of proposals"
        )
        for proposal in proposals:
            record = proposal.record
            # A proposal has a `shortfall` unless it is complete without the approvals that are dated too far ahead,
            # and a quorum of the next set has recently shown signs of life.
            timely = model.timely(proposal.approvals, now).signers
            waits = not (term.are_complete(record, timely) and model.has_live_quorum(record, now - RECENT_S))
            bench.expect(bool(proposal.shortfall), waits, "whether a proposal is said to wait")
        # The node links to newcomers only if more seats (voting weight) approve their record than can be Byzantine.
        byzantine_seats = faults_under(term.model, sum(term.seats.values()))
        backed = (record for record, signers in listed.items() if weigh(term.seats, signers) > byzantine_seats)
        bench.expect(set(bench.engine.newcomers()), set().union(*map(term.newcomers, backed)), "newcomers with links")
        # Through its `frame`, the instance asks whether it may vote for a header (`check`), which nonce and mix hash
        # its next block gets (`mark`), and whether to propose without transactions (`wanted`).
        frame = bench.inner_setup.frame
        for record, border in self._borders.items():
            actual = verdict(partial(frame.check, border, GENESIS, bench.now))
            bench.expect(actual, ACCEPTED if model.may_vote(record, now) else POSTPONED, "a proposed border")
        # Tell the model of the blocks built in this event. A border's mix hash is the hash of its record.
        for header in bench.built:
            model.built.setdefault(header.mix_hash, []).append(now)
        # Of several borders that it may propose, the node must choose the one with the lowest record hash.
        proposable = sorted(record.hash for record in model.held if model.may_propose(record, now))
        bench.expect(
            frame.mark(GENESIS, bench.now),
            Mark(proposable[0], BORDER) if proposable else UNMARKED,
            "its next block's mark",
        )
        bench.expect(frame.wanted(GENESIS), bool(proposable), "whether it wants a block")
