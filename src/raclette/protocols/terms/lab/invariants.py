"""Simulation checks that a chain changes its validators safely (spec/terms.md, rules TERM-n).

A *term* is the period of one validator set. A replica's *outer* engine runs a fresh *instance* of the consensus
protocol for each term. A change goes as follows:

1. An operator proposes a *record* of the next set. Validators sign it in *approvals*, which expire.
2. With enough approvals, the term's last block follows: the *border* (`nonce` BORDER, `mix_hash` the record's hash).
3. If the protocol needs more blocks to finalise it, these are empty *fillers* (`nonce` FILLER, `mix_hash` the border's
   hash). They never become final.
4. The final border is the next term's *base*, which the new instance sees as `chain.genesis`.

`Changes` checks these steps. The protocol's own checkers assume fixed validators, so each term gets a set of them.
They see the simulated network (*world*) through the proxy `TermScope`, and a replica through `_ReplicaInTerm`.

Every replica here is a `TermReplica`. Its `running` is its latest instance, and `running.handled` lists that instance's
(event, effects) within the outer engine's current event. `place` is its index in the world, and `number` that of
its key. `seats` map validators to their voting weights.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from types import SimpleNamespace
from typing import Any, cast

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Accuse, Broadcast, Effect, Finalize, SetTimer
from raclette.engine.events import Event, Received, Started, TimerFired
from raclette.engine.message import Message, author_of, block_of
from raclette.primitives.errors import DecodeError, InvalidCertificate
from raclette.primitives.units import SECOND
from raclette.protocols.parameters import ProtocolParameters
from raclette.protocols.terms.history import read_border, unlabelled
from raclette.protocols.terms.messages import Enveloped
from raclette.protocols.terms.record import BORDER, FILLER, Approvals, TermRecord
from raclette.sim.harness.invariants import Agreement, Certificates, FinalityKept, Innocence, Validity
from raclette.sim.harness.quorum_rules import signers_of
from raclette.sim.harness.replica import blocks_between
from raclette.sim.harness.seats import quorum_under, weigh
from raclette.sim.harness.term_world import TermReplica
from raclette.sim.harness.world import Checker, EngineWorld, Replica, Violation

# The names under which violations are reported. `Violation.report` raises, unless the run omits that invariant.
BORDERS, APPROVED = "borders-of-terms", "approvals"


class TermScope:
    """The world as the invariants of one term see it: only that term's validators (`ids`) have a vote."""

    def __init__(
        self, world: EngineWorld, base: Header, parameters: Mapping[str, Any], checkers: Sequence[Checker]
    ) -> None:
        self._world, self.base, self.parameters, self.checkers = world, base, parameters, checkers
        # The parameters spell node ids as "0x...".
        self.ids = [bytes.fromhex(node_id[2:]) for node_id in parameters["validators"]]
        self.seats = dict(zip(self.ids, parameters["weights"], strict=True))
        # The term's validators get the first numbers, and all other nodes follow. `liars` are the Byzantine ones.
        self.numbers = {node_id: number for number, node_id in enumerate(dict.fromkeys((*self.ids, *world.ids)))}
        self.liars = {self.numbers[world.ids[liar]] for liar in world.liars}
        # The headers that honest replicas have signed. They are kept here, since no disk has an ended term's fillers.
        self.signed: dict[bytes, Header] = {}

    def find_header(self, asking: Replica, block_hash: bytes) -> Header | None:
        """Look up a header among the signed ones, then at the honest replicas."""
        return self.signed.get(block_hash) or self._world.find_header(asking, block_hash)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._world, name)


class _ReplicaInTerm:
    """A replica as the invariants of one term see it: with the engine, chain and disk of that term's instance."""

    def __init__(self, replica: TermReplica, scope: TermScope) -> None:
        self._replica = replica
        self.world = scope
        self.number = scope.numbers[replica.node_id]
        self.engine, self.chain = replica.running.engine, replica.running.setup.chain
        self.place, self.honest = replica.place, replica.honest

    def __getattr__(self, name: str) -> Any:
        return getattr(self._replica, name)

    @property
    def disk(self) -> SimpleNamespace:
        """The disk's key-value `records` (unrelated to a term's record), with the term's label cut off the keys."""
        label, records = self._replica.engine.instance.term.label, self._replica.disk.records
        return SimpleNamespace(records={key.rpartition(label)[2]: value for key, value in records.items()})


class Changes(Checker):
    """Invariant: the chain passes from term to term by approved borders, and each term keeps the protocol's rules.

    The world calls `before` and `after` around each event, or `interrupted` in place of `after` on a crash. It calls
    `said` for an honest replica's messages, `finalized` for its final blocks, and `verified` for accepted certificates.

    `first` is the scope of term 0, and `scope_of(base, parameters)` makes the later ones. `model`, the protocol's class
    of parameters, determines the size of a quorum.
    """

    def __init__(
        self,
        first: TermScope,
        scope_of: Callable[[Header, Mapping[str, Any]], TermScope],
        *,
        model: type[ProtocolParameters],
    ) -> None:
        self.terms = [first]  # by term number; grows when a border first becomes final
        self._scope_of, self._model = scope_of, model
        # Filled by the test that proposes changes: record's hash -> (record, base of the term that it ends).
        self.proposed: dict[bytes, tuple[TermRecord, Header]] = {}
        # Borders above which an honest validator has proposed or voted for a filler; for the run's statistics.
        self.filled: set[bytes] = set()
        self._agreement = Agreement()
        self._chain_checkers = [self._agreement, FinalityKept(), Validity(), Innocence()]  # these span all terms
        # (place, record hash) -> signer -> the latest expiry (in seconds) that this replica has been shown.
        self._received_expiries: dict[tuple[int, bytes], dict[bytes, int]] = {}
        # Records whose approvals have been complete and unexpired at an honest replica.
        self._approved_records: set[bytes] = set()
        self._checked_heights: dict[int, int] = {}  # by place: the last final height that was checked
        # By place: the replica's proxy for the term of its latest instance.
        self._views: dict[int, _ReplicaInTerm] = {}

    def suffice(self, record: TermRecord, signers: Collection[bytes]) -> bool:
        """Return whether the signers are quorums of the old and new set, and include all newcomers (TERM-11)."""
        old = self.terms[record.number - 1].seats  # a record has the number of the term that it begins
        new = dict(zip(record.validators, record.weights, strict=True))
        has_quorums = all(
            weigh(seats, signers) >= quorum_under(self._model, sum(seats.values())) for seats in (old, new)
        )
        return has_quorums and all(node_id in old or node_id in signers for node_id in new)

    def _term_at(self, height: int) -> TermScope:
        """Return the term that decides this height. A border belongs to the term that it ends."""
        return next(scope for scope in reversed(self.terms) if scope.base.number < height)

    def _call_term_checkers(self, replica: Replica, hook: str, *arguments: object) -> None:
        """Call this hook of each invariant of the term that the replica's instance runs."""
        running, proxy = cast(TermReplica, replica).running, self._views.get(replica.place)
        # On an instance's first call, find its term, and tell that term's invariants that the instance has started.
        if proxy is None or proxy.engine is not running.engine:
            base = running.setup.chain.genesis
            its_scope = next((scope for scope in self.terms if scope.base.hash == base.hash), None)
            if its_scope is None:
                detail = f"{replica.name} runs a term above block {base.number}, which is no final border"
                raise Violation(BORDERS, detail, replica.number)
            proxy = self._views[replica.place] = _ReplicaInTerm(cast(TermReplica, replica), its_scope)
            self._call_term_checkers(replica, "booted", running.setup.records)
        scope = proxy.world
        for checker in scope.checkers:
            try:
                getattr(checker, hook)(proxy, *arguments)
            except Violation as violation:
                Violation(
                    violation.checker, f"term {self.terms.index(scope)}: {violation.detail}", replica.number
                ).report()

    # --- events -------------------------------------------------------------------------------------------------------

    def before(self, replica: Replica, event: Event) -> None:
        """Note the approvals that an honest replica gets, even if it crashes during the event."""
        message = event.message if isinstance(event, Received) else None
        if replica.honest and isinstance(message, Approvals) and message.record.hash in self.proposed:
            expiries = self._received_expiries.setdefault((replica.place, message.record.hash), {})
            expiries.update(
                {
                    approval.signer: max(approval.expires, expiries.get(approval.signer, 0))
                    for approval in message.signed
                }
            )
        elif not isinstance(event, Started):
            return
        # New approvals may have completed a record. So may a restart: if it sets the clock back, expired ones revive.
        for record_hash, (record, _) in self.proposed.items():
            if record_hash in self._approved_records:
                continue
            expiries = self._received_expiries.get((replica.place, record_hash), {})
            if self.suffice(record, [signer for signer, expires in expiries.items() if event.now < expires * SECOND]):
                self._approved_records.add(record_hash)

    def said(self, replica: Replica, message: Message) -> None:
        inner = message.inner if isinstance(message, Enveloped) else message  # an envelope names the message's term
        # Check only what the instance has just sent: the outer engine has own messages, and repeats old ones (TERM-27).
        if any(getattr(effect, "message", None) is inner for effect in _inner_effects(replica)):
            if author_of(inner) == replica.node_id and (header := replica.chain.header(block_of(inner))) is not None:
                self._check_signed(replica, header)
            self._call_term_checkers(replica, "said", inner)

    def _check_signed(self, replica: Replica, header: Header) -> None:
        """Check that a signed block is a filler exactly if it lies above a border, which it must name (TERM-22)."""
        base, parent = cast(TermReplica, replica).running.setup.chain.genesis, replica.chain.header(header.parent_hash)
        if parent is None or parent.number < base.number:
            return
        self._term_at(base.number + 1).signed[header.hash] = header
        # The hash of this term's border if the block lies above it, otherwise None.
        border = None
        if parent != base:  # the base may be a border too, but of the previous term
            border = {BORDER: parent.hash, FILLER: parent.mix_hash}.get(parent.nonce)
        named_border = header.mix_hash if header.nonce == FILLER else None
        if border != named_border:
            problem = "lies above a border and is not its filler" if border else "is a filler without a border"
            raise Violation(BORDERS, f"{replica.name} signs block {header.number}, which {problem}", replica.number)
        if border:
            self.filled.add(border)

    def verified(self, replica: Replica, header: Header, signers: Collection[bytes]) -> None:
        """Check a certificate that a replica has accepted: its block can be final, and its term has signed it."""
        seats = self._term_at(header.number).seats
        # `decided` has the hash of the final block at each height.
        is_rival = self._agreement.decided.get(header.number, header.hash) != header.hash
        is_signed = weigh(seats, signers) >= quorum_under(self._model, sum(seats.values()))
        if replica.honest and (header.nonce == FILLER or is_rival or not is_signed):
            detail = f"{replica.name} accepts a certificate of block {header.number}, which its term has not made final"
            Violation(BORDERS, detail, replica.number).report()

    def _check_isolation(self, replica: Replica, event: Event) -> None:
        """Check that an instance gets only its own term's messages and its own timers (TERM-7)."""
        running = cast(TermReplica, replica).running
        message = event.message if isinstance(event, Received) else None
        base = running.setup.chain.genesis
        # An envelope names its message's term. A message without one belongs to term 0.
        is_foreign = message.term.base != base if isinstance(message, Enveloped) else base.number > 0
        for inner_event, effects in running.handled:
            is_leaked = isinstance(inner_event, Received) and is_foreign
            if is_leaked or (isinstance(inner_event, TimerFired) and inner_event.name not in running.timers):
                detail = f"the instance of {replica.name} handles a message or timer of another term"
                raise Violation(BORDERS, detail, replica.number)
            if effects:  # only this method fills `timers`, with the names that the instance has ever set
                running.timers.update([effect.name for effect in effects if isinstance(effect, SetTimer)])

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest:
            return
        for checker in self._chain_checkers:
            checker.after(replica, event, effects)
        self._check_isolation(replica, event)
        for inner_event, inner_effects in cast(TermReplica, replica).running.handled:
            self._call_term_checkers(replica, "after", inner_event, inner_effects)
        # Check only the last broadcast for each record: within the event, it may have replaced earlier ones on disk.
        sent = (effect.message for effect in effects if isinstance(effect, Broadcast))
        for approvals in {one.record: one for one in sent if isinstance(one, Approvals)}.values():
            self._check_persisted(replica, approvals)
        for effect in effects:
            if isinstance(effect, Accuse) and effect.evidence:
                _check_evidence(replica, effect)
            elif isinstance(effect, Finalize):
                self._check_parent_certified(replica, effect)

    def interrupted(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if replica.honest:
            for inner_event, inner_effects in cast(TermReplica, replica).running.handled:
                self._call_term_checkers(replica, "interrupted", inner_event, inner_effects)

    def _check_parent_certified(self, replica: Replica, effect: Finalize) -> None:
        """Check that the certificate of a border has also certified the term's block below it (TERM-28)."""
        header = replica.chain.header(effect.block_hash)
        if header is None or header.nonce != BORDER or header.parent_hash == self._term_at(header.number).base.hash:
            return
        # The witness is the block that the votes are for: the border itself, or a filler above it.
        certifies_border = read_border(header, effect.certificate).witness == header
        if certifies_border and not replica.chain.certificate(header.parent_hash):
            detail = f"{replica.name} finalises border {header.number}; the block below it has no certificate"
            raise Violation(BORDERS, detail, replica.number)

    def _check_persisted(self, replica: Replica, approvals: Approvals) -> None:
        """Check that complete approvals are on disk before they are sent (TERM-14)."""
        values = replica.disk.records.values()
        if not any(all(one.signature in value for one in approvals.signed) for value in values):
            raise Violation(APPROVED, f"{replica.name} sends complete approvals that are not on disk", replica.number)

    # --- final blocks -------------------------------------------------------------------------------------------------

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        """Check the block, and first the ancestors that have become final with it."""
        checked = self._checked_heights.get(replica.place, 0)
        self._checked_heights[replica.place] = block.number
        for ancestor in blocks_between(replica.chain, checked, block.number):
            self._check_final(replica, ancestor, certificate=b"")
        self._check_final(replica, block, certificate)

    def _check_final(self, replica: Replica, block: Block, certificate: bytes) -> None:
        """Check that a final block is not a filler and belongs to the running term; then call the other checkers."""
        scope, action = self._term_at(block.number), f"{replica.name} finalises block {block.number}"
        if block.header.nonce == FILLER:
            raise Violation(BORDERS, f"{action}, a filler", replica.number)
        if cast(TermReplica, replica).running.setup.chain.genesis.hash != scope.base.hash:
            raise Violation(BORDERS, f"{action} of term {self.terms.index(scope)} in another term", replica.number)
        for checker in self._chain_checkers:
            checker.finalized(replica, block, certificate)
        # `certificate` is empty for a block that became final through a descendant.
        inner = unlabelled(certificate)  # the protocol's own certificate, without the term's label
        if block.header.nonce == BORDER:
            inner = self._check_border(replica, block.header, certificate, scope)
        self._call_term_checkers(replica, "finalized", block, inner)

    def _check_border(self, replica: Replica, header: Header, certificate: bytes, scope: TermScope) -> bytes:
        """Check a border (TERM-21, TERM-30) and begin the next term; return the border's inner certificate, if any."""
        action = f"{replica.name} finalises border {header.number}"
        record, base = self.proposed.get(header.mix_hash, (None, None))
        if record is None or base != scope.base:
            raise Violation(APPROVED, f"{action}, whose record was not proposed for this term", replica.number)
        if record.hash not in self._approved_records:
            detail = f"{action}; no honest replica has held complete, unexpired approvals of it"
            raise Violation(APPROVED, detail, replica.number)
        try:
            # `inner` is the protocol's own certificate of `witness`, which must be the border or one of its fillers.
            approvals, witness, inner = read_border(header, certificate)
        except InvalidCertificate as fault:
            raise Violation(BORDERS, f"{action} without a border's certificate: {fault}", replica.number) from fault
        # `signers_of` raises Violation for an invalid signature.
        if not self.suffice(record, signers_of(replica, [one.claim(record) for one in approvals.signed], action)):
            raise Violation(APPROVED, f"{action} with too few approvals in its certificate", replica.number)
        if witness != header and (witness.nonce, witness.mix_hash) != (FILLER, header.hash):
            raise Violation(BORDERS, f"{action} by the certificate of another block", replica.number)
        # `bears_liars` is False for a protocol that tolerates only crashes, whose quorum is a majority.
        Certificates(lies=self._model.bears_liars).check(
            cast(Replica, _ReplicaInTerm(cast(TermReplica, replica), scope)), witness, inner
        )
        if scope is self.terms[-1]:  # this replica is the first to finalise the border
            self.terms.append(self._scope_of(header, record.parameters))
        return inner if witness == header else b""  # the term's checkers cannot match a filler's votes to the border


def _check_evidence(replica: Replica, effect: Accuse) -> None:
    """Check that the outer engine finds valid signatures in its own evidence (TERM-6)."""
    with suppress(DecodeError):
        if all(map(replica.world.signatures.holds, replica.engine.check_evidence(effect.evidence))):
            return
    raise Violation("evidence", f"{effect.reason}: it is not valid in the term that it names", replica.number)


def _inner_effects(replica: Replica) -> Iterator[Effect]:
    return (effect for _, effects in cast(TermReplica, replica).running.handled for effect in effects)
