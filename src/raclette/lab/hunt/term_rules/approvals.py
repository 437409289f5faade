"""The trial `approvals`: a node gets approvals, withdrawals and signs of life with dates at the limits of the rules.

The validator set changes once enough old and new validators have approved the next one. Approvals expire, supersede
each other and can be withdrawn, so a wrong comparison of dates is an easy mistake. This randomised test plays all peers
of one node. It passes each input to the `Bench`, which hosts the node's engine, and the resulting effects to
`ApprovalChecks.after_*`, which updates a `model` of spec/terms.md (the rules TERM-n) and compares the node with it.

- A *term* is the period of one validator set; its `seats` map the validators to their weights.
- A *record* describes the next set, whose *newcomers* are no validators yet. *Members* are the nodes of either set.
- An *approval* is a dated signature of a record, and a *withdrawal* is one that expires at 0.
- A *sign of life* is a member's heartbeat. It reuses the class `Approval`, but signs another digest. On the wire, a
  message's *prefix*, APPROVALS or SIGNS_OF_LIFE, tells the two apart.

`bench.now` is in ns; `checks.now` and all dates are in seconds. `NODES` are all test node ids, and `NON_VALIDATOR` is a
peer outside them. An entry that is repeated in the argument of `random.choice` is drawn more often.
"""

from collections.abc import Sequence
from dataclasses import replace

from raclette.engine.events import Pending, Received
from raclette.engine.message import is_closed
from raclette.lab.hunt.term_rules.approval_checks import ApprovalChecks
from raclette.lab.hunt.term_rules.approval_model import CLOCK_SKEW_S, MARGIN_S, WEEK_S
from raclette.lab.hunt.term_rules.bench import ACCEPTED, NODES, REFUSED, SIGNATURES, Bench, draw_seats, verdict
from raclette.primitives.randomness import Random
from raclette.primitives.signing import digest_of
from raclette.primitives.units import SECOND
from raclette.protocols.terms.engine import TICK
from raclette.protocols.terms.lab.invariants import APPROVED
from raclette.protocols.terms.messages import APPROVALS, SIGNS_OF_LIFE
from raclette.protocols.terms.record import Approval, Approvals, TermRecord
from raclette.sim.harness.adapter import Adapter
from raclette.sim.harness.world import NON_VALIDATOR

# Dates of issue and lifetimes, in seconds from now. They surround the tolerated clock error (`CLOCK_SKEW_S`), and the
# time that approvals must still last when a leader acts on them (`MARGIN_S`).
_EDGE_OFFSETS_S = (
    -WEEK_S + 2,
    -CLOCK_SKEW_S - 1,
    -CLOCK_SKEW_S,
    -1,
    1,
    CLOCK_SKEW_S,
    CLOCK_SKEW_S + 1,
    CLOCK_SKEW_S + 2,
    CLOCK_SKEW_S + MARGIN_S + 1,
)
_SHORT_LIFETIMES_S = (0, 1, 2, MARGIN_S, MARGIN_S + 1, MARGIN_S + 2, 2 * MARGIN_S, 2 * CLOCK_SKEW_S)


class ApprovalTrial:
    """A node in term 0 that is not a quorum by itself, so that the term goes on whatever it proposes."""

    def __init__(self, adapter: Adapter, random: Random) -> None:
        self._random = random
        parameters = adapter.draw_parameters(random)  # of the consensus protocol that `adapter` describes
        # The validators of genesis and of the next term, with their weights.
        founders = draw_seats(random, least=3, most=5)
        next_seats = draw_seats(random, least=1, most=4)
        # The id of the tested node, which is often in the next set.
        own = random.choice((*next_seats, *next_seats, *founders, random.choice(NODES)))
        if own in founders:
            founders[own] = 1  # so that the node is no quorum
        self.bench = bench = Bench(APPROVED, adapter, parameters, founders, own)  # APPROVED: the invariant's name
        bench.setup = bench.setup._replace(active=random.chance(7, 8))  # an inactive node only follows
        bench.linked.update(random.choice((NODES, NODES, ())))  # connected to all nodes, or to none
        self._term = bench.first_term
        # Most inputs concern the record `first`, and some a `rival` with its own draw of validators.
        rival_seats = draw_seats(random, least=1, most=4)
        first = self._term.next_record(next_seats, parameters)
        rival = self._term.next_record(rival_seats, parameters)
        # The node must ignore the `unusable` records: those of another chain or term (TERM-10), and one with an unknown
        # parameter. But it cannot judge the parameters under an unknown version of the rules (TERM-13).
        unknown_parameter = replace(first, settings=b'{"unknown":1}')
        unknown_rules = replace(unknown_parameter, rules=2)
        usable = first, rival, unknown_rules
        unusable = unknown_parameter, replace(first, previous=first.hash), replace(first, number=2)
        self._records = (*[first] * 12, *[rival] * 3, unknown_rules, *unusable)  # the pool that inputs draw from
        self._checks = ApprovalChecks(bench, (*usable, *unusable), usable)
        self._sent: list[tuple[bytes, Approvals]] = []  # (message prefix, content), for replays

    def run(self, steps: int) -> None:
        """Give the node `steps` random inputs. Raises Violation."""
        inputs = (
            *[self._single_approval, self._many_approvals, self._waiting, self._waiting] * 2,
            *[self._withdrawal, self._signs_of_life] * 2,
            *(self._own_approval, self._replay, self._change_of_links, self._restart),
        )
        self._checks.start()  # starts the node too
        for number in range(1, steps + 1):
            send_input = self._random.choice(inputs)
            # A violation quotes this text, and so the method's name.
            self.bench.step = f"step {number} ({send_input.__name__.replace('_', ' ').strip()})"
            send_input()

    def _draw_issue_date(self, signer: bytes) -> int:
        """Draw a date of issue: the present, a date at a rule's limit, or one near the signer's latest approval."""
        random, now = self._random, self._checks.now
        known = self._checks.model.latest.get(signer)
        latest = now if known is None else known[1].issued  # `known` is (record, approval)
        # A date that supersedes the latest approval, unless that is dated too far ahead.
        later = max(now, latest + 1) if latest <= now + CLOCK_SKEW_S else now
        return random.choice(
            (later, later, later, latest + random.between(-1, 1), now + random.choice(_EDGE_OFFSETS_S))
        )

    def _sign_approval(self, record: TermRecord, signer: bytes, expires: int) -> Approval:
        issued = self._draw_issue_date(signer)
        digest = digest_of("raclette/terms/approval", record.hash, issued, expires)
        return Approval(signer, issued, expires, SIGNATURES.signer(signer).sign(digest))

    def _sign_approvals(self, record: TermRecord, signers: Sequence[bytes]) -> Approvals:
        """Sign approvals, about one of which is short-lived."""
        random, now = self._random, self._checks.now
        lifetimes = [
            random.choice(_SHORT_LIFETIMES_S) if random.chance(1, len(signers) + 1) else WEEK_S for _ in signers
        ]
        signed = (
            self._sign_approval(record, signer, now + lifetime)
            for signer, lifetime in zip(signers, lifetimes, strict=True)
        )
        return Approvals(record, tuple(signed))

    def _possible_signers(self, nodes: Sequence[bytes]) -> list[bytes]:
        """Return the nodes for which the trial may sign. The tested node is omitted unless it is a validator.

        As a newcomer, it must sign its approval by itself (TERM-15).
        """
        return [node_id for node_id in nodes if node_id != self.bench.own_id or node_id in self._term.seats]

    def _single_approval(self) -> None:
        random = self._random
        record = random.choice(self._records)
        signer = random.choice(self._possible_signers([*self._term.members(record), random.choice(NODES)]))
        self._deliver(APPROVALS, self._sign_approvals(record, [signer]))

    def _many_approvals(self) -> None:
        """Send just enough approvals, one too few or too many, or the newcomers'; together or one by one."""
        random = self._random
        record = random.choice(self._records)
        enough = self._term.draw_minimal_signers(record, random)  # a quorum of each set, and all newcomers
        members = self._term.members(record)
        fewer = random.sample(enough, len(enough) - 1)
        more = list(dict.fromkeys((*enough, random.choice(NODES))))
        newcomers = sorted(self._term.newcomers(record))
        signers = self._possible_signers(random.choice((enough, enough, enough, members, fewer, more, newcomers)))
        if not signers:
            return
        together, one_by_one = [signers], [[signer] for signer in signers]
        for batch in random.choice((together, together, one_by_one)):
            self._deliver(APPROVALS, self._sign_approvals(record, batch))

    def _withdrawal(self) -> None:
        """Send a withdrawal, preferably of a node that has withdrawn before."""
        random, past_withdrawers = self._random, self._checks.model.withdrawals
        record = random.choice(self._records)
        signer = random.choice(
            self._possible_signers([*self._term.members(record), *past_withdrawers, *past_withdrawers])
        )
        self._deliver(APPROVALS, Approvals(record, (self._sign_approval(record, signer, expires=0),)))

    def _own_approval(self) -> None:
        """Submit an approval or withdrawal with the node's own key, as its operator does."""
        bench, record = self.bench, self._random.choice(self._records)
        expires = self._random.choice((0, *[self._checks.now + WEEK_S] * 2))
        approvals = Approvals(record, (self._sign_approval(record, bench.own_id, expires),))
        # A local submission reaches the engine as a message from the node's own id.
        if bench.own_id in self._term.seats and self._check_client_submission(approvals):
            self._checks.after_approvals(
                bench.handle(Received(bench.now, bench.own_id, approvals)), approvals, is_local=True
            )

    def _signs_of_life(self) -> None:
        random, now = self._random, self._checks.now
        record = random.choice(self._records)
        nodes = [node_id for node_id in self._term.members(record) if node_id != self.bench.own_id]
        signed = []
        for signer in random.choice((nodes, nodes, random.sample(nodes, 1), [NON_VALIDATOR])):
            issued = now + random.choice((0, random.choice(_EDGE_OFFSETS_S)))
            signature = SIGNATURES.signer(signer).sign(digest_of("raclette/terms/life", record.hash, issued))
            signed.append(Approval(signer, issued, expires=0, signature=signature))
        self._deliver(SIGNS_OF_LIFE, Approvals(record, tuple(signed)))

    def _replay(self) -> None:
        for prefix, approvals in self._random.sample(self._sent, min(2, len(self._sent))):
            self._deliver(prefix, approvals)

    def _change_of_links(self) -> None:
        bench, random = self.bench, self._random
        bench.linked.clear()
        bench.linked.update(random.sample(NODES, random.choice((0, 0, 3, 5, len(NODES)))))
        bench.is_ready = random.chance(2, 3)  # whether it may approve as a newcomer
        self._wait_until(self._checks.now)  # gives the engine an event, so that it sees the change

    def _restart(self) -> None:
        self._checks.start()  # restarts the node from its database, and resets the model

    def _waiting(self) -> None:
        """Go to the second before one of the next deadlines, and then to that deadline."""
        now = self._checks.now
        ahead = sorted({time for time in self._checks.model.deadlines() if time > now})
        # Mostly avoid the deadlines that are days away, at which the ordinary approvals expire.
        near = [time for time in ahead if time < now + WEEK_S // 2] or self._random.choice((ahead, [], []))
        deadline = self._random.choice(near[:2] or [now + 1])  # without one to go to, a second passes
        self._wait_until(deadline - 1)
        self._wait_until(deadline)

    def _wait_until(self, time: int) -> None:
        """Set the clock to `time` (s), and give the engine an event: its periodic timer, or any other (`Pending`)."""
        bench = self.bench
        bench.now = time * SECOND
        if TICK in bench.timers and self._random.chance(2, 3):
            self._checks.after_tick(bench.fire(TICK))
        else:
            self._checks.after_other_event(bench.handle(Pending(bench.now)))

    def _check_client_submission(self, approvals: Approvals) -> bool:
        """Check the answer to a client that submits the approvals; return whether they are accepted."""
        bench = self.bench
        accepts = self._checks.model.accepts(approvals, self._checks.now)
        # `verdict` calls a function that refuses by raising, and verifies the signatures (*claims*) that it returns.
        actual = verdict(lambda: bench.engine.check_approvals(approvals, bench.now))
        bench.expect(actual, ACCEPTED if accepts else REFUSED, "a client's approvals")
        return accepts

    def _deliver(self, prefix: bytes, approvals: Approvals) -> None:
        """Send a message from a peer, and check the node's reaction.

        The node must drop it unverified unless it concerns the next term, all signers are members, and a validator is
        among them if there are several (TERM-10, TERM-16).
        """
        bench, checks, term, record = self.bench, self._checks, self._term, approvals.record
        self._sent.append((prefix, approvals))
        is_next = (record.number, record.previous) == (term.number + 1, term.id)
        is_of_members = approvals.signers.issubset(term.members(record))
        validators = term.seats.keys()
        must_be_read = is_next and is_of_members and (len(approvals.signed) == 1 or approvals.signers & validators)
        message = bench.engine.decode(prefix + approvals.encode())
        # The engine decodes a message that it drops as a *closed* placeholder.
        bench.expect(is_closed(message), not must_be_read, "whether the message is dropped unverified")
        bench.expect(verdict(message.claims), ACCEPTED, "the message's signatures")
        if prefix == APPROVALS:
            self._check_client_submission(approvals)
        # Pass approvals of another term without the decoder, as if they had been decoded before the term changed.
        skips_decoder = prefix == APPROVALS and not is_next
        effects = bench.handle(Received(bench.now, NON_VALIDATOR, approvals if skips_decoder else message))
        if must_be_read and prefix == APPROVALS:
            checks.after_approvals(effects, approvals, is_local=False)
            return
        if must_be_read:
            checks.model.store_signs(approvals, checks.now)  # the message holds signs of life
        checks.after_other_event(effects)
