"""The terms of a run as checkers derive them from final blocks, the run's plan and the operators' resets.

A node's own terms are never read. Its certificates only supply the records, which must match the borders and the plan.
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
_OF_SEATS = ("validators", "weights")


class TermArchive:
    """`terms` up to the highest final block that `follow` has seen. `faults` describes what was wrong on the way."""

    def __init__(self, subject: Subject) -> None:
        self.terms: list[Term] = []
        self.faults: list[str] = []
        self._genesis, self._resets = subject.genesis, subject.resets
        self._height = 0
        self._passed_resets = 0

    def follow(self, view: NodeView, ids: list[bytes]) -> None:
        """Add the terms up to an honest node's last final block. `ids` are those of all nodes."""
        if not self.terms:
            self.terms.append(Terms.of_genesis(self._genesis, view.genesis).current)
        self._pass_resets()
        while self._height < view.finalized.number and (header := view.canonical(self._height + 1)) is not None:
            self._height += 1
            if header.nonce == FILLER:
                self.faults.append(f"block {header.number} is a filler and final")
            if self.terms[-1].record.rules > RULES_KNOWN:
                self.faults.append(f"block {header.number} is final in a term with unknown rules")
            if header.nonce == BORDER:
                self._pass_border(header, view.certificate(header.hash), ids)
            self._pass_resets()

    def at(self, height: int) -> Term:
        """Return the term whose validators sign the block at this height (TERM-32)."""
        return next(term for term in reversed(self.terms) if term.base.number < height)

    def is_ended_by_reset(self, term: Term) -> bool:
        """Return whether a reset has ended the term, so that its last blocks may lack certificates (TERM-42)."""
        return any(made.border.record.number == term.number + 1 for made in self._resets.made)

    def _pass_resets(self) -> None:
        for _, reset in self._resets.made[self._passed_resets :]:
            if reset.header.number <= self._height:
                self._passed_resets += 1
                self._begin(reset)

    def _pass_border(self, header: Header, certificate: bytes, ids: list[bytes]) -> None:
        try:
            record = read_border(header, certificate).approvals.record
        except InvalidCertificate as fault:
            self.faults.append(f"border {header.number} is final without its certificate: {fault}")
            return
        if record.hash != header.mix_hash or not self._is_planned(record, ids):
            self.faults.append(f"border {header.number} begins a term that the operators have not asked for")
        self._begin(Border(header, record, certificate))

    def _is_planned(self, record: TermRecord, ids: list[bytes]) -> bool:
        before = self.terms[-1].record
        place = self._resets.place_of(before.number) + 1
        if place >= len(self._resets.plan):
            return False
        wanted = self._resets.plan[place]
        parameters = before.parameters | dict(wanted.change.parameters)
        parameters |= {name: value for name, value in record.parameters.items() if name in _OF_SEATS}
        seats = {ids[node]: weight for node, weight in wanted.seats.items()}
        if max(seats.values()) > 1:
            parameters.setdefault("alternate", True)  # TERM-9
        rules = wanted.change.rules or before.rules
        return (record.seats, record.parameters, record.rules) == (seats, parameters, rules)

    def _begin(self, border: Border) -> None:
        """Append the border's term, with the domain of TERM-5."""
        before, record = self.terms[-1], border.record
        if (record.number, record.previous) != (before.number + 1, _id_of(before)):
            self.faults.append(f"the record of term {record.number} does not name term {before.number}")
        digest = digest_of("raclette/terms/domain", record.hash, border.header.hash)
        domain = int.from_bytes(digest[:8], "big") | 1 << 63
        self.terms.append(Term(before.protocol, record, border.header, domain, border))


def _id_of(term: Term) -> bytes:
    """Return the id of TERM-1."""
    return digest_of("raclette/terms/id", term.domain, term.base.hash, term.record.hash if term.number else b"")
