"""Randomised test that a node follows changes of the validator set, in whichever way the blocks reach it.

The test prepares a chain with several changes, feeds it to one node, and checks the rules TERM-n of spec/terms.md.

- A *term* is the period of one validator set, which its `record` describes. It starts above its `base` block.
- The node's *outer* engine runs a new *instance* of the consensus protocol for each term.
- A term ends at a *border*, a block that names the next record and needs signed *approvals* of both sets. Or it ends
  by a *reset*, which the operator orders at some block. The class `Border` stands for either end.
- A *filler* is an empty block above a border, which only helps to certify it. The header's nonce marks both kinds.
- A *handover* is a message with a border and its certificate.
- A *label* is the prefix that assigns a message or certificate to its term. An `inner` certificate has none yet.
- A *proven ancestor* is a block without a certificate, which sync has verified by that of a descendant.

A `Stage` has the certified blocks of one term, in this order: `ordinary` ones, the one `marked` as border, and up to
five `above` it (its filler, a filler of another border, then other invalid blocks). `above` may be empty, so it is read
by slices. The stage's `end` is the marked block, or a reset below it.

`Bench` hosts the node: `engine` is the outer engine, and `records` the key-value database (not the terms' records).
`require(condition, fault)` and `expect(actual, expected, what)` report violations, quoting `step` as the last input.
`verdict` runs a check and returns ACCEPTED, REFUSED or POSTPONED (cannot be judged yet). `check_case` compares the
verdict on a certificate with the expected one. Most inputs come from NON_VALIDATOR, a peer outside all sets.
"""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from raclette.chain.block import Block
from raclette.chain.header import ZERO_NONCE, Header
from raclette.engine.effects import TERMS, Effect, Fetch, Persist, Send
from raclette.engine.events import AncestorReceived, BlockReceived, Pending, Received
from raclette.engine.message import is_closed
from raclette.engine.nesting import Mark
from raclette.lab.hunt.term_rules.approval_model import WEEK_S
from raclette.lab.hunt.term_rules.bench import ACCEPTED, NODES, POSTPONED, REFUSED, Bench, draw_seats, verdict
from raclette.lab.hunt.term_rules.certificates import Case, cases_of, check_borders, check_case
from raclette.lab.hunt.term_rules.history import UNKNOWN_PARAMETER, Stage, approvals_of, draw_history
from raclette.lab.hunt.term_rules.spec_terms import SpecTerm, label
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND
from raclette.protocols.terms.engine import APPROVED, BEGIN, TERMS_BEGUN
from raclette.protocols.terms.instance import RECORDS
from raclette.protocols.terms.lab.invariants import BORDERS
from raclette.protocols.terms.messages import ENVELOPE, HANDOVER, Handover, Reset
from raclette.protocols.terms.record import BORDER, FILLER, Border
from raclette.sim.harness.adapter import Adapter
from raclette.sim.harness.world import NON_VALIDATOR

# TERM-29: the least time before and between two answers to a validator of an earlier term.
ANSWER_INTERVAL_NS = 2 * SECOND


class BorderTrial:
    """One run of the test. `adapter` supplies the consensus protocol and its parameters.

    The methods that give the node an input also update what is expected of it: `_final_height` and `_ordered_resets`.
    From these two, `_expected_terms` derives the term in which the node must be.
    """

    def __init__(self, adapter: Adapter, random: Random) -> None:
        self._adapter, self._random, self._parameters = adapter, random, adapter.draw_parameters(random)
        founders = draw_seats(random, least=1, most=3)  # the weights of term 0's validators, by node id
        own_id = random.choice((*founders, *NODES))  # NODES has all ids, so this node may be no validator
        self.bench = bench = Bench(BORDERS, adapter, self._parameters, founders, own_id)
        # A proven ancestor without a certificate becomes final once it is `descendants_max` blocks deep (TERM-36).
        bench.setup = bench.setup._replace(descendants_max=random.choice((0, 0, 1, 2, bench.setup.descendants_max)))
        bench.linked.update(NODES)  # all nodes count as connected
        self._stages: Sequence[Stage] = ()  # by term number; `run` draws them, and adds their headers to `_headers`
        self._headers = {bench.first_term.base.hash: bench.first_term.base}
        self._ordered_resets: list[Border] = []  # the resets that the node has been given
        # The certificates that the node has made for borders, by their hash.
        self._own_certificates: dict[bytes, bytes] = {}
        self._final_height = 0  # the height that the node must have finalised by now

    def run(self, steps: int) -> None:
        """Take the node through `steps` terms. Raises Violation."""
        bench, random = self.bench, self._random
        self._stages = draw_history(bench, self._adapter, self._parameters, random, steps)
        for stage in self._stages:
            self._headers |= {
                certified.header.hash: certified.header for certified in (*stage.ordinary, stage.marked, *stage.above)
            }
        bench.start()
        check_borders(bench, self._stages, random)  # the list of all ends must verify from genesis on
        if random.chance(1, 2):  # a joining node is given all resets at its start
            for stage in self._stages:
                self._order_if_reset(stage.end)
        for stage in self._stages:
            if self._expected_terms()[-1] == stage.term:  # a reset may have ended this term already
                bench.step = f"the start of term {stage.term.number}"
                self._run_term(stage)
            self._check_ended(stage)

    def _expected_terms(self) -> list[SpecTerm]:
        """Return the terms that the node must have begun."""
        terms = [self.bench.first_term]
        for end in (stage.end for stage in self._stages):
            if end.header.number > self._final_height or (end.is_reset and end not in self._ordered_resets):
                break
            terms.append(terms[-1].term_after(end))
        return terms

    # --- inputs -------------------------------------------------------------------------------------------------------

    def _run_term(self, stage: Stage) -> None:
        """Take the node from the start of the stage's term to its end, by a random route.

        The node may first get the approvals or the reset. Then it gets each ordinary block, with a certificate or as a
        proven ancestor. The term ends by the reset, by the instance's own decision, or by a border from a peer.
        """
        bench, random, term, end = self.bench, self._random, stage.term, stage.end
        is_approved = False
        if stage.is_stopped:  # the node does not know this term's rules or parameters
            self._check_stopped(stage)
        else:
            self._check_running(stage)
            # Approvals leave database entries that the term's end must delete. A node that is a quorum by itself gets
            # none yet, since it could make a border of its own.
            is_approved = not term.is_quorum(term.seats, [bench.own_id]) and random.chance(3, 4)
        if is_approved:
            self._approve(stage, bench.now // SECOND)
        if random.chance(1, 2):
            self._order_if_reset(end)
        term_length = end.header.number - term.base.number  # a reset may cut off some ordinary blocks
        for certified in stage.ordinary[:term_length]:
            is_reset_block = certified.header == end.header  # only a reset ends a term at an ordinary block
            if is_reset_block and end in self._ordered_resets:
                above = next(
                    other for other in (*stage.ordinary, stage.marked) if other.header.number > end.header.number
                )
                self._check_header("a header above a reset's block", above.header, POSTPONED)
            # The block of a reset must become final now. Until the reset is ordered, only a certificate ensures that.
            if random.chance(1, 2) or (is_reset_block and end not in self._ordered_resets):
                self._deliver_block(
                    "a certified block", certified.block, term.certificate(certified.inner), certified.header.number
                )
            else:
                depth = 0 if is_reset_block else bench.setup.descendants_max
                self._deliver_block("an ancestor", certified.block, None, certified.header.number - depth)
        if end.is_reset:
            self._order_if_reset(end)
        # The node ignores approvals of a record with an unknown parameter, so it cannot complete that border itself.
        elif UNKNOWN_PARAMETER not in end.record.parameters and random.chance(1, 2):  # TERM-13
            self._end_by_own_decision(stage, is_approved=is_approved)
        else:
            self._end_by_peer(stage)

    def _approve(self, stage: Stage, issued_s: int) -> tuple[Effect, ...]:
        """Give the node approvals of the next record from all validators of both sets, dated `issued_s`."""
        bench, record = self.bench, stage.end.record
        return bench.handle(
            Received(bench.now, NON_VALIDATOR, approvals_of(record, stage.term.members(record), issued_s))
        )

    def _end_by_own_decision(self, stage: Stage, *, is_approved: bool) -> None:
        """Let the instance itself get the certificate of the border or of its filler (TERM-23, TERM-24)."""
        bench, random, border = self.bench, self._random, stage.marked.header
        # The block whose certificate proves the border: three times in four the filler, if there is one.
        witness = random.choice((stage.marked, *[*stage.above[:1]] * 3))
        bench.step = f"the instance's certificate of block {witness.header.number}"
        bench.chain.check(stage.marked.block)  # this also stores the block
        # To bypass the outer engine's checks, send it `Pending` (new transactions), which it forwards. The bench
        # swaps that for the certified block on its way to the instance.
        bench.substitute_event = BlockReceived(bench.now, NON_VALIDATOR, witness.block, witness.inner)
        effects = bench.handle(Pending(bench.now))
        if not is_approved:
            # The node must halt its instance, and wait for the approvals.
            bench.require(bench.chain.head.number < border.number, "the term ends without approvals")
            bench.handle(Pending(bench.now))
            # `inner_events` has the (event, effects) of the instance during the last `handle`.
            bench.require(not bench.inner_events, "the instance goes on")
            # The approvals may have expired or be dated ahead. That does not matter once a quorum has voted (TERM-30).
            effects = self._approve(stage, bench.now // SECOND + random.choice((0, -2 * WEEK_S, WEEK_S)))
        self._final_height = border.number
        certificate = bench.chain.certificate(border.hash)
        bench.expect(bench.chain.head.number, border.number, "the head")
        check_case(bench, stage, Case("the node's own certificate of the border", border, certificate, ACCEPTED))
        self._own_certificates[border.hash] = certificate
        self._start_due_terms(effects)

    def _order_if_reset(self, end: Border) -> None:
        """Order the reset as the node's operator; do nothing if `end` is an ordinary border."""
        bench = self.bench
        if end.is_reset:
            bench.step = f"the reset to term {end.record.number}"
            bench.expect(verdict(partial(bench.engine.check_reset, end)), ACCEPTED, "the reset")
            self._ordered_resets.append(end)
            self._start_due_terms(bench.handle(Received(bench.now, bench.own_id, Reset(end))))

    def _deliver_block(self, what: str, block: Block, certificate: bytes | None, final_height: int = 0) -> None:
        """Deliver a block, after which the height `final_height` must be final.

        If `certificate` is None, the block comes as a proven ancestor. By default, finality must not advance.
        """
        bench = self.bench
        bench.step = f"{what} at height {block.number}"
        self._final_height = max(self._final_height, final_height)
        event_type = AncestorReceived if certificate is None else BlockReceived
        self._start_due_terms(bench.handle(event_type(bench.now, NON_VALIDATOR, block, certificate or b"")))

    def _end_by_peer(self, stage: Stage) -> None:
        """Deliver the border with its certificate from a peer: as a synced block, or in a handover."""
        bench, random, end, block = self.bench, self._random, stage.end, stage.marked.block
        handover = Received(bench.now, NON_VALIDATOR, bench.engine.decode(HANDOVER + end.encode()))
        if bench.chain.block(block.hash) is None:
            bench.step = "a handover without its block"
            bench.require(Fetch(NON_VALIDATOR, block.hash) in bench.handle(handover), "the block is not fetched")
        # The next term may be reset at its base, which is this border. Then the border is final even as an ancestor.
        is_reset_block = any(reset.header == block.header for reset in self._ordered_resets)
        if random.chance(1, 2) and not is_reset_block:
            # Neither a border nor a block above it may become final as a mere ancestor.
            for certified in (stage.marked, *stage.above[:3]):
                self._deliver_block("a false ancestor", certified.block, certificate=None)
        if random.chance(1, 2):
            self._deliver_block("a border", block, end.certificate, block.number)
        else:
            bench.chain.check(block)  # stores the block
            bench.step, self._final_height = "a handover", block.number
            self._start_due_terms(bench.handle(handover))

    def _start_due_terms(self, effects: tuple[Effect, ...]) -> None:
        """Start any term that is due, by the timer BEGIN or by a restart, and check the node's terms and database.

        When a term ends, the outer engine sets the timer BEGIN, and starts the next instance only when that fires.
        `effects` are those of the event that the node has just handled.
        """
        bench, terms = self.bench, self._expected_terms()
        bench.expect(bench.chain.finalized.number, self._final_height, "the last final block")
        # The instance's genesis is its term's base, so this holds while the next instance has not started.
        is_at_border = (
            bench.chain.finalized.nonce == BORDER and bench.inner_setup.chain.genesis.number < self._final_height
        )
        if is_at_border and BEGIN in bench.timers:
            self._check_nothing_deleted(effects)
        # Sometimes restart the node first. `start_effects` stays None if it neither restarts nor has a term due.
        start_effects = bench.start() if self._random.chance(1, 5) else None
        while BEGIN in bench.timers:
            start_effects = (*(start_effects or ()), *bench.fire(BEGIN))
        actual = [(term.record, term.base.hash, term.domain) for term in bench.engine.terms.all]
        bench.expect(actual, [(term.record, term.base.hash, term.domain) for term in terms], "the terms")
        if start_effects is not None and len(terms) > 1:
            last_ended = self._stages[len(terms) - 2]
            self._check_handover(last_ended, (*effects, *start_effects))
        self._check_records(terms)

    # --- checks -------------------------------------------------------------------------------------------------------

    def _check_nothing_deleted(self, effects: Sequence[Effect]) -> None:
        """Check that the event which ends a term deletes only what the instance has deleted (TERM-25)."""
        inner = (effect for _, event_effects in self.bench.inner_events for effect in event_effects)
        deleted_by_instance = tuple(
            effect.key for effect in inner if isinstance(effect, Persist) and effect.value is None
        )
        deleted = (effect.key for effect in effects if isinstance(effect, Persist) and effect.value is None)
        # The outer engine may prefix the instance's keys.
        self.bench.require(
            all(key.endswith(deleted_by_instance) for key in deleted), "records are deleted before the term has ended"
        )

    def _check_handover(self, ended: Stage, effects: Sequence[Effect]) -> None:
        """Check that a member of either set sends a new border to all other members when the term starts (TERM-26)."""
        bench, end, members = self.bench, ended.end, set(ended.term.members(ended.end.record))
        is_due = bench.own_id in members and not end.is_reset and self._final_height == end.header.number
        bench.expect(
            self._handover_receivers(effects, end),
            members - {bench.own_id} if is_due else set(),
            "receivers of the handover",
        )

    def _check_records(self, terms: Sequence[SpecTerm]) -> None:
        """Check that the node's database has its resets, and no entry of an earlier term (TERM-25)."""
        bench, records = self.bench, self.bench.records
        bench.require(
            all(reset.encode() in records.values() for reset in self._ordered_resets), "a reset is not on disk"
        )
        if any(not stage.end.is_reset for stage in self._stages[: len(terms) - 1]):
            # This key raises the database's format version.
            bench.require(TERMS_BEGUN in records, "earlier releases would still open the database")
        if len(terms) == 1:
            return
        for key, value in records.items():
            # The keys of term 0's instance have no prefix; those of later ones begin with RECORDS and the label.
            # TERMS prefixes the outer engine's keys.
            is_of_instance = key.startswith(RECORDS) or not key.startswith(TERMS)
            bench.require(not is_of_instance or key.startswith(RECORDS + terms[-1].label), "an old record remains")
            # Stored approvals must be for a record that names the current term as its predecessor.
            bench.require(not key.startswith(APPROVED) or terms[-1].id in value, "old approvals remain")

    def _check_header(self, what: str, header: Header, expected: str) -> None:
        bench, parent = self.bench, self._headers[header.parent_hash]
        check = partial(bench.engine.check_header, header, parent, self._headers.get, bench.now)
        bench.expect(verdict(check), expected, what)

    def _check_running(self, stage: Stage) -> None:
        """Check what the node accepts in a term that has just begun."""
        bench, term, record = self.bench, stage.term, stage.end.record
        current = bench.engine.terms.current
        bench.expect(bench.engine.status().get("stopped"), None, "why the node has stopped")
        # A weight above 1 switches on `alternate` (leaders take turns evenly), unless it is set already (TERM-9).
        actual = current.successor(record.seats).parameters.get("alternate")
        default = True if max(record.weights) > 1 else None  # None: the parameter is absent
        expected = term.record.parameters.get("alternate", default)
        bench.expect(actual, expected, "the parameter alternate of the next record")
        for case in cases_of(stage, self._random):
            check_case(bench, stage, case)
        if not stage.end.is_reset:
            for certified in (*stage.ordinary, stage.marked, *stage.above[:1]):
                self._check_header("a true header", certified.header, ACCEPTED)
            for certified in stage.above[1:2]:
                self._check_header("a filler of another border", certified.header, REFUSED)
            for later in self._stages[term.number + 1 :][:1]:  # the next stage, if there is one
                first = (*later.ordinary, later.marked)[0]
                self._check_header("a header above a border that is not final", first.header, POSTPONED)
                certificate = later.term.certificate(first.inner)
                check_case(bench, later, Case("a certificate of the next term", first.header, certificate, POSTPONED))
        self._check_frame(stage)

    def _check_frame(self, stage: Stage) -> None:
        """Check what the instance would build and vote for above a border (TERM-3, TERM-22).

        The instance asks its `frame` which mix hash and nonce its next block gets (`mark`), whether a proposed header
        has the right ones (`check`), and whether a block is justified without transactions (`worth`).
        """
        bench, border, frame = self.bench, stage.marked.header, self.bench.inner_setup.frame
        filler = replace(border, number=border.number + 1, nonce=FILLER, mix_hash=border.hash)
        for parent in (border, filler):
            bench.expect(frame.mark(parent, bench.now), Mark(border.hash, FILLER), "the mark above a border")
            for header in (filler, border, replace(filler, nonce=ZERO_NONCE), replace(filler, mix_hash=filler.hash)):
                actual = verdict(partial(frame.check, header, parent, bench.now))
                bench.expect(actual, ACCEPTED if header is filler else REFUSED, "a proposal above a border")
        actual = verdict(partial(frame.check, filler, stage.term.base, bench.now))
        bench.expect(actual, REFUSED, "a filler without a border")
        bench.expect(
            [frame.worth(Block(header)) for header in (border, filler)], [True, False], "worth of border and filler"
        )

    def _check_stopped(self, stage: Stage) -> None:
        """Check that the node accepts no block of a term that it cannot follow (TERM-40)."""
        bench, first = self.bench, (*stage.ordinary, stage.marked)[0]
        certificate = stage.term.certificate(first.inner)
        bench.require("stopped" in bench.engine.status(), "the node does not say that it has stopped")
        self._check_header("a header of unknown rules", first.header, POSTPONED)
        check_case(bench, stage, Case("a certificate of unknown rules", first.header, certificate, POSTPONED))
        # A *closed* message is the placeholder for one that the engine drops unread.
        bench.require(is_closed(bench.engine.decode(ENVELOPE + stage.term.label)), "a message of unknown rules is read")
        self._deliver_block("a block of unknown rules", first.block, certificate)
        self._deliver_block("an ancestor of unknown rules", first.block, certificate=None)

    def _check_ended(self, stage: Stage) -> None:
        """Check that the term's blocks stay valid, and that its validators can add none (TERM-32, TERM-34)."""
        bench, term, end = self.bench, stage.term, stage.end
        self._check_answers(stage)
        blocks = (*stage.ordinary, stage.marked, *stage.above)
        is_next_stopped = bool(bench.engine.terms.current.problem)  # `problem` says why a term cannot run
        term_length = end.header.number - term.base.number
        # Test the term's last block and the one above it, as far as they exist.
        for certified in blocks[: term_length + 1][-2:]:
            certificate = term.certificate(certified.inner)
            if certified.header == end.header:
                # A reset has no certificate, so its block keeps the ordinary one.
                valid = Case("a term's last block", certified.header, end.certificate or certificate, ACCEPTED)
                check_case(bench, stage, valid)
                self._deliver_block("a term's last block again", certified.block, valid.certificate)
            elif certified.header.number > end.header.number:
                expected = POSTPONED if is_next_stopped else REFUSED
                check_case(bench, stage, Case("a block of retired validators", certified.header, certificate, expected))
                self._deliver_block("a block of retired validators", certified.block, certificate)
        for certified in () if end.is_reset else stage.above[:1]:
            self._check_header("a filler of a term that has ended", certified.header, POSTPONED)

    def _check_answers(self, ended: Stage) -> None:
        """Check the answers to messages of other terms, from the start of a term on (TERM-7, TERM-29)."""
        bench, current, began = self.bench, self._expected_terms()[-1], self.bench.now
        validator = ended.term.record.validators[0]

        def send_labelled(peer: bytes, term_label: bytes, after_ns: int) -> set[bytes]:
            """Send a message with this label, `after_ns` ns into the term; return who gets a handover in reply."""
            bench.now = began + after_ns
            bench.step = f"a message of another term, {after_ns} ns into term {current.number}"
            message = bench.engine.decode(ENVELOPE + term_label + b"unread")
            bench.require(is_closed(message), "it is read")
            effects = bench.handle(Received(bench.now, peer, message))
            bench.require(
                not any(isinstance(event, Received) for event, _ in bench.inner_events), "the instance gets it"
            )
            return self._handover_receivers(effects, ended.end)

        # Only a validator of the ended term gets the handover, and at most once in `ANSWER_INTERVAL_NS`.
        due = set() if ended.end.is_reset else {validator}
        bench.expect(
            send_labelled(NON_VALIDATOR, ended.term.label, ANSWER_INTERVAL_NS), set(), "receivers of the handover"
        )
        for after_ns, expected in (
            (ANSWER_INTERVAL_NS, due),
            (2 * ANSWER_INTERVAL_NS - 1, set()),
            (2 * ANSWER_INTERVAL_NS, due),
        ):
            bench.expect(send_labelled(validator, ended.term.label, after_ns), expected, "receivers of the handover")
        bench.expect(bench.engine.peers_ahead, set(), "peers in a later term")
        # A message of a later term must mark its sender as being ahead.
        send_labelled(validator, label(current.number + 1, base=0, domain=0), 2 * ANSWER_INTERVAL_NS)
        bench.expect(bench.engine.peers_ahead, {validator}, "peers in a later term")
        bench.require(bench.engine.heard_term > current.number, "the later term is not noted")
        bench.engine.peers_ahead.clear()

    def _handover_receivers(self, effects: Sequence[Effect], end: Border) -> set[bytes]:
        """Return the peers to which the effects send a handover of this border."""
        # A node that has completed the border itself sends its own certificate instead of the prepared one.
        border = end._replace(certificate=self._own_certificates.get(end.header.hash, end.certificate))
        sent = (effect for effect in effects if isinstance(effect, Send))
        return {peer for peer, message in sent if isinstance(message, Handover) and message.border == border}
