"""Valid certificates and lists of borders, and ones that narrowly break a rule (TERM-30 to TERM-33).

These are test cases for the rules in spec/terms.md. A *term* is the period of one validator set. It starts above its
`base` block and ends at a *border*, whose certificate includes *approvals* of the next set's *record*. A *reset* is a
border without a certificate, which the user must trust. A *handover* is a message with a border.

A `Stage` is one prepared term: its `ordinary` blocks, the block `marked` as border, and the blocks `above` it. Only the
first block above is a true *filler*, whose certificate may replace the border's. A block's `inner` certificate is the
protocol's own. After term 0 it needs a *label* in front: the term's number, base height and signing `domain`.
`term.certificate` adds that label. A header's `nonce` marks it as BORDER or FILLER. The stage's `end` is the `Border`
that really ends the term: the marked block, or a reset.

A `Bench` holds the engine under test, and its `expect` reports a difference. `verdict` runs a check and verifies the
signatures (*claims*) that it returns. The result is ACCEPTED, REFUSED, or POSTPONED if the check raises `NotYet`.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.engine.message import is_closed
from raclette.lab.hunt.term_rules.bench import ACCEPTED, POSTPONED, REFUSED, SIGNATURES, Bench, verdict
from raclette.lab.hunt.term_rules.history import Stage, approvals_of, for_other_chain
from raclette.lab.hunt.term_rules.spec_terms import label
from raclette.primitives.errors import NotYet
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Claim
from raclette.protocols.terms import Terms
from raclette.protocols.terms.messages import HANDOVER
from raclette.protocols.terms.record import BORDER, FILLER, Approvals, Border


class Case(NamedTuple):
    """A header with a certificate, and the verdict that it must get. `what` describes the case in a violation."""

    what: str
    header: Header
    certificate: bytes
    expected: str = REFUSED


def cases_of(stage: Stage, random: Random) -> Iterator[Case]:
    """Yield the cases for a term whose rules the node knows. The default verdict is REFUSED."""
    term, number, base = stage.term, stage.term.number, stage.term.base.number
    for certified in stage.ordinary[-1:]:  # the last one, if the term has any
        header = certified.header
        yield Case("a block's certificate", header, term.certificate(certified.inner), ACCEPTED)
        yield Case("a certificate of another block", header, term.certificate(stage.marked.inner))
        yield Case(
            "a certificate with a label that it must lack or have",
            header,
            (b"" if number else term.label) + certified.inner,  # wrong either way: only term 0 has no label
        )
        yield Case("a label with another base", header, label(number, base + 1, term.domain) + certified.inner)
        yield Case("a label with another domain", header, label(number, base, term.domain ^ 1) + certified.inner)
        yield Case(
            "a label of the next term", header, label(number + 1, base, term.domain) + certified.inner, POSTPONED
        )
    for certified in stage.above:
        if certified.header.nonce == FILLER:
            yield Case("a filler's certificate", certified.header, term.certificate(certified.inner))
    yield from _cases_of_border(stage, random)


def _cases_of_border(stage: Stage, random: Random) -> Iterator[Case]:
    """Yield certificates of the marked block: with right and wrong approvals, labels and certified blocks."""
    term, record, marked = stage.term, stage.end.record, stage.marked

    def with_approvals(what: str, approvals: Approvals, expected: str = REFUSED) -> Case:
        return Case(f"a border with {what}", marked.header, term.border_certificate(approvals, marked.inner), expected)

    # These approvals have expired long ago, which a verifier does not check.
    minimal = approvals_of(record, term.draw_minimal_signers(record, random), now_s=1)
    yield (valid := with_approvals("just enough approvals", minimal, ACCEPTED))
    for missing in minimal.signed:
        others = [other for other in minimal.signed if other != missing]
        if others:
            yield with_approvals("one approval too few", Approvals(record, tuple(others)))
            yield with_approvals("an approval twice in place of another", Approvals(record, (*others, others[0])))
    *others, last = random.sample(minimal.signed, len(minimal.signed))
    for forged in (last._replace(issued=last.issued + 1), last._replace(expires=last.expires + 1)):
        yield with_approvals("an approval whose date is changed", Approvals(record, (*others, forged)))
    # The rival differs only in its version of the rules. All old and new validators (`members`) approve it.
    rival = replace(record, rules=record.rules + 1)
    rival_approvals = approvals_of(rival, term.members(record), now_s=1)
    yield with_approvals("approvals of another record", rival_approvals)
    yield with_approvals("signatures for another record", replace(rival_approvals, record=record))
    yield Case("a border with an ordinary certificate", marked.header, term.certificate(marked.inner))
    yield Case("a border's certificate that is cut", marked.header, valid.certificate[:-1])
    wrong_label = label(term.number, term.base.number, term.domain ^ 1)
    yield Case("a border under another label", marked.header, wrong_label + valid.certificate[len(wrong_label) :])
    rival_header = replace(marked.header, timestamp=marked.header.timestamp + 1)
    yield Case("a rival of the border with its certificate", rival_header, valid.certificate)
    for index, certified in enumerate(stage.above):
        # Only the true filler, at index 0, can prove the border.
        certificate = term.border_certificate(minimal, certified.inner, certified.header)
        yield Case(
            f"a border with the block {index + 1} above it", marked.header, certificate, REFUSED if index else ACCEPTED
        )
        if certified.header.nonce == BORDER:
            approvals = approvals_of(for_other_chain(record), term.members(record), now_s=1)
            yield Case(
                "a border for another chain", certified.header, term.border_certificate(approvals, certified.inner)
            )


def check_case(bench: Bench, stage: Stage, case: Case) -> None:
    """Check the verdicts of sync, of a wallet, and of the receiver of a handover."""
    engine, (what, header, certificate, expected) = bench.engine, case
    bench.expect(verdict(partial(engine.check_certificate, header, certificate)), expected, what)  # as sync does
    # A wallet cannot postpone its verdict, so it refuses whatever it does not accept.
    actual = verdict(partial(engine.terms.verify, header, certificate, SIGNATURES))
    bench.expect(actual, ACCEPTED if expected == ACCEPTED else REFUSED, f"{what}, at a verifier")

    def read_handover() -> tuple[Claim, ...]:
        message = engine.decode(HANDOVER + Border(header, stage.end.record, certificate).encode())
        if is_closed(message):  # the engine drops it unread, as a message of another term
            raise NotYet("not-yet")
        return message.claims()

    bench.expect(verdict(read_handover), expected if header.nonce == BORDER else REFUSED, f"{what}, in a handover")


def check_borders(bench: Bench, stages: Sequence[Stage], random: Random) -> None:
    """Check the verification of all borders from genesis on, and of lists with one fault (TERM-33, TERM-42)."""
    # The verifier starts with term 0 only.
    verifier, borders = Terms(bench.engine.terms.all[:1]), [stage.end for stage in stages]
    resets = [border for border in borders if border.is_reset]

    def check(what: str, presented: Sequence[Border], trusted: Sequence[Border], expected: str = REFUSED) -> None:
        def verify() -> None:
            verifier.verified(presented, SIGNATURES, trusted)  # raises unless the whole list is valid

        bench.expect(verdict(verify), expected, what)

    check("the true borders", borders, resets, ACCEPTED)
    for index, stage in enumerate(stages):
        earlier, end, term = borders[:index], stage.end, stage.term
        check("a border that is listed twice", [*earlier, end, end], resets)
        wrong_resets = {
            "of another chain": Border(end.header, for_other_chain(end.record)),
            "that skips a term": Border(end.header, replace(end.record, number=end.record.number + 1)),
        }
        if term.base.number:
            wrong_resets["below its term"] = Border(replace(term.base, number=term.base.number - 1), end.record)
        for what, wrong_reset in wrong_resets.items():
            check(f"a trusted reset {what}", [*earlier, wrong_reset], [*resets, wrong_reset])
        other_resets = [reset for reset in resets if reset != end]
        check("a reset that is not trusted", [*earlier, end._replace(certificate=b"")], other_resets)
        if not end.is_reset:
            rival = replace(end.record, rules=end.record.rules + 1)
            check("a border with another record", [*earlier, end._replace(record=rival)], resets)
            for case in _cases_of_border(stage, random):
                check(case.what, [*earlier, Border(case.header, end.record, case.certificate)], resets, case.expected)
            for certified in stage.above:
                unmarked = Border(certified.header, end.record, term.certificate(certified.inner))
                check("a certified block that is no border", [*earlier, unmarked], resets)
