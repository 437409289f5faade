"""Certificates and lists of borders that a verifier must accept, and those just beyond a rule (TERM-30 to TERM-33)."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.engine.message import is_closed
from raclette.lab.hunt.term_rules.bench import ACCEPTED, POSTPONED, REFUSED, SIGNATURES, Bench, verdict
from raclette.lab.hunt.term_rules.history import Stage, approvals_of, foreign
from raclette.lab.hunt.term_rules.spec_terms import label
from raclette.primitives.errors import NotYet
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Claim
from raclette.protocols.terms import Terms
from raclette.protocols.terms.messages import HANDOVER
from raclette.protocols.terms.record import BORDER, FILLER, Approvals, Border


class Case(NamedTuple):
    """A header with a certificate, and the verdict of a verifier in the term of the stage."""

    what: str
    header: Header
    certificate: bytes
    expected: str = REFUSED


def cases_of(stage: Stage, random: Random) -> Iterator[Case]:
    """Yield the cases of a term that runs."""
    term, number, base = stage.term, stage.term.number, stage.term.base.number
    for one in stage.ordinary[-1:]:
        header = one.header
        yield Case("a block's certificate", header, term.certificate(one.inner), ACCEPTED)
        yield Case("a certificate of another block", header, term.certificate(stage.marked.inner))
        yield Case(
            "a certificate with a label that it must lack or have", header, (b"" if number else term.label) + one.inner
        )
        yield Case("a label with another base", header, label(number, base + 1, term.domain) + one.inner)
        yield Case("a label with another domain", header, label(number, base, term.domain ^ 1) + one.inner)
        yield Case("a label of the next term", header, label(number + 1, base, term.domain) + one.inner, POSTPONED)
    for one in stage.above:
        if one.header.nonce == FILLER:
            yield Case("a filler's certificate", one.header, term.certificate(one.inner))
    yield from _cases_of_border(stage, random)


def _cases_of_border(stage: Stage, random: Random) -> Iterator[Case]:
    term, record, marked = stage.term, stage.end.record, stage.marked

    def with_approvals(what: str, approvals: Approvals, expected: str = REFUSED) -> Case:
        return Case(f"a border with {what}", marked.header, term.border_certificate(approvals, marked.inner), expected)

    # These have expired long ago, which a verifier does not check.
    right = approvals_of(record, term.just_enough(record, random), 1)
    yield (true := with_approvals("just enough approvals", right, ACCEPTED))
    for missing in right.signed:
        others = [other for other in right.signed if other != missing]
        if others:
            yield with_approvals("one approval too few", Approvals(record, tuple(others)))
            yield with_approvals("an approval twice in place of another", Approvals(record, (*others, others[0])))
    *others, last = random.sample(right.signed, len(right.signed))
    for forged in (last._replace(issued=last.issued + 1), last._replace(expires=last.expires + 1)):
        yield with_approvals("an approval whose date is changed", Approvals(record, (*others, forged)))
    rival = replace(record, rules=record.rules + 1)
    yield with_approvals("approvals of another record", approvals_of(rival, term.members(record), 1))
    yield with_approvals(
        "signatures for another record", replace(approvals_of(rival, term.members(record), 1), record=record)
    )
    yield Case("a border with an ordinary certificate", marked.header, term.certificate(marked.inner))
    yield Case("a border's certificate that is cut", marked.header, true.certificate[:-1])
    wrong_label = label(term.number, term.base.number, term.domain ^ 1)
    yield Case("a border under another label", marked.header, wrong_label + true.certificate[len(wrong_label) :])
    rival_header = replace(marked.header, timestamp=marked.header.timestamp + 1)
    yield Case("a rival of the border with its certificate", rival_header, true.certificate)
    for place, one in enumerate(stage.above):
        certificate = term.border_certificate(right, one.inner, one.header)
        yield Case(
            f"a border with the block {place + 1} above it", marked.header, certificate, REFUSED if place else ACCEPTED
        )
        if one.header.nonce == BORDER:
            approvals = approvals_of(foreign(record), term.members(record), 1)
            yield Case("a border for another chain", one.header, term.border_certificate(approvals, one.inner))


def check_case(bench: Bench, stage: Stage, case: Case) -> None:
    """Check the verdicts of sync, of a wallet, and of the receiver of a handover."""
    engine, (what, header, certificate, expected) = bench.engine, case
    bench.expect(verdict(partial(engine.check_certificate, header, certificate)), expected, what)
    found = verdict(partial(engine.terms.verify, header, certificate, SIGNATURES))
    bench.expect(found, ACCEPTED if expected == ACCEPTED else REFUSED, f"{what}, at a verifier")

    def read_handover() -> tuple[Claim, ...]:
        message = engine.decode(HANDOVER + Border(header, stage.end.record, certificate).encode())
        if is_closed(message):
            raise NotYet("not-yet")
        return message.claims()

    bench.expect(verdict(read_handover), expected if header.nonce == BORDER else REFUSED, f"{what}, in a handover")


def check_borders(bench: Bench, stages: Sequence[Stage], random: Random) -> None:
    """Check the verification of all borders from genesis on, and of lists with one fault (TERM-33, TERM-42)."""
    first, borders = Terms(bench.engine.terms.all[:1]), [stage.end for stage in stages]
    resets = [border for border in borders if border.is_reset]

    def check(what: str, shown: Sequence[Border], trusted: Sequence[Border], expected: str = REFUSED) -> None:
        def verify() -> None:
            first.verified(shown, SIGNATURES, trusted)

        bench.expect(verdict(verify), expected, what)

    check("the true borders", borders, resets, ACCEPTED)
    for place, stage in enumerate(stages):
        before, end, term = borders[:place], stage.end, stage.term
        check("a border that is listed twice", [*before, end, end], resets)
        wrong_resets = {
            "of another chain": Border(end.header, foreign(end.record)),
            "that skips a term": Border(end.header, replace(end.record, number=end.record.number + 1)),
        }
        if term.base.number:
            wrong_resets["below its term"] = Border(replace(term.base, number=term.base.number - 1), end.record)
        for what, wrong in wrong_resets.items():
            check(f"a trusted reset {what}", [*before, wrong], [*resets, wrong])
        others = [reset for reset in resets if reset != end]
        check("a reset that is not trusted", [*before, end._replace(certificate=b"")], others)
        if not end.is_reset:
            rival = replace(end.record, rules=end.record.rules + 1)
            check("a border with another record", [*before, end._replace(record=rival)], resets)
            for case in _cases_of_border(stage, random):
                check(case.what, [*before, Border(case.header, end.record, case.certificate)], resets, case.expected)
            for one in stage.above:
                unmarked = Border(one.header, end.record, term.certificate(one.inner))
                check("a certified block that is no border", [*before, unmarked], resets)
