"""The terms of a run as checkers derive them from final blocks, the run's plan and the operators' resets.

A node's own terms are never read. Its certificates only supply the records, which must match the borders and the plan.

A *term* is the period of one validator set, and its last block is its *border*. A term's *record* has its validators'
*seats* (voting weights), its parameters and the version of its *rules*; the border before it has the record's hash as
`mix_hash`. Its *domain* keeps its signatures from counting in other terms. A *filler* is an empty block above a border,
which must never become final. A *reset* is the operators' replacement of the validators without a vote. The *plan*
lists the validator sets that the run is configured to go through. TERM-n are rules of spec/terms.md.
"""

from raclette.chain.header import Header
from raclette.node.view import NodeView
from raclette.primitives.errors import InvalidCertificate
from raclette.primitives.signing import digest_of
from raclette.protocols.terms import RULES_KNOWN, Border, Term, TermRecord, Terms
from raclette.protocols.terms.history import read_border
from raclette.protocols.terms.record import BORDER, FILLER
from raclette.sim.checkers.contract import Subject

# Parameters that follow from a record's seats.
_SEAT_PARAMETERS = ("validators", "weights")


class TermArchive:
    """`terms` up to the highest final block that `follow` has seen. `faults` describes what was wrong on the way."""

    def __init__(self, subject: Subject) -> None:
        self.terms: list[Term] = []
        self.faults: list[str] = []
        # `_resets` has the run's whole `plan`, and in `made` the resets so far, each as (index in the plan, border).
        self._genesis, self._resets = subject.genesis, subject.resets
        # How far `follow` has come: the last block's height, and the number of resets applied.
        self._height = 0
        self._applied_resets = 0

    def follow(self, view: NodeView, ids: list[bytes]) -> None:
        """Add the terms up to an honest node's last final block. `ids` are those of all nodes."""
        if not self.terms:
            self.terms.append(Terms.of_genesis(self._genesis, view.genesis).current)
        self._apply_resets()
        while self._height < view.finalized.number and (header := view.canonical(self._height + 1)) is not None:
            self._height += 1
            if header.nonce == FILLER:
                self.faults.append(f"block {header.number} is a filler and final")
            if self.terms[-1].record.rules > RULES_KNOWN:
                self.faults.append(f"block {header.number} is final in a term with unknown rules")
            if header.nonce == BORDER:
                self._apply_border(header, view.certificate(header.hash), ids)
            self._apply_resets()

    def at(self, height: int) -> Term:
        """Return the term whose validators sign the block at this height (TERM-32)."""
        # A term's `base` is the block before its first: the previous border, or genesis.
        return next(term for term in reversed(self.terms) if term.base.number < height)

    def is_ended_by_reset(self, term: Term) -> bool:
        """Return whether a reset has ended the term, so that its last blocks may lack certificates (TERM-42)."""
        return any(made.border.record.number == term.number + 1 for made in self._resets.made)

    def _apply_resets(self) -> None:
        """Begin the term of each new reset whose block has been reached."""
        for _, reset in self._resets.made[self._applied_resets :]:
            if reset.header.number <= self._height:
                self._applied_resets += 1
                self._begin_term(reset)

    def _apply_border(self, header: Header, certificate: bytes, ids: list[bytes]) -> None:
        """Begin the term whose record is in the border's certificate; note a fault if it is missing or unplanned."""
        try:
            record = read_border(header, certificate).approvals.record
        except InvalidCertificate as fault:
            self.faults.append(f"border {header.number} is final without its certificate: {fault}")
            return
        if record.hash != header.mix_hash or not self._is_planned(record, ids):
            self.faults.append(f"border {header.number} begins a term that the operators have not asked for")
        self._begin_term(Border(header, record, certificate))

    def _is_planned(self, record: TermRecord, ids: list[bytes]) -> bool:
        """Return whether the record has the seats, parameters and rules of the plan's next entry."""
        previous = self.terms[-1].record
        # A term's index in the plan can exceed its number, since a reset skips changes that were not complete.
        plan_index = self._resets.place_of(previous.number) + 1
        if plan_index >= len(self._resets.plan):
            return False
        planned = self._resets.plan[plan_index]
        # Parameters are inherited unless the plan changes them. Those that follow from the seats are taken as they are.
        parameters = previous.parameters | dict(planned.change.parameters)
        parameters |= {name: value for name, value in record.parameters.items() if name in _SEAT_PARAMETERS}
        seats = {ids[node]: weight for node, weight in planned.seats.items()}
        if max(seats.values()) > 1:
            parameters.setdefault("alternate", True)  # with weights, leaders take turns evenly by default (TERM-9)
        rules = planned.change.rules or previous.rules
        return (record.seats, record.parameters, record.rules) == (seats, parameters, rules)

    def _begin_term(self, border: Border) -> None:
        """Append the border's term, deriving its domain from its record and the border's hash (TERM-5)."""
        previous, record = self.terms[-1], border.record
        if (record.number, record.previous) != (previous.number + 1, _id_of(previous)):
            self.faults.append(f"the record of term {record.number} does not name term {previous.number}")
        digest = digest_of("raclette/terms/domain", record.hash, border.header.hash)
        domain = int.from_bytes(digest[:8], "big") | 1 << 63
        self.terms.append(Term(previous.protocol, record, border.header, domain, border))


def _id_of(term: Term) -> bytes:
    """Return the id by which the next term's record names this term (TERM-1)."""
    return digest_of("raclette/terms/id", term.domain, term.base.hash, term.record.hash if term.number else b"")
