"""Valid certificates and lists of borders, and ones that narrowly break a rule (TERM-30 to TERM-33).

A node that accepts a forged change of validators follows the forger from then on. So these tests take valid proofs,
spoil one detail at a time, and compare the engine's verdict with spec/terms.md.

A *term* is the period of one validator set, which its *record* describes. Its last block, the *border*, names the next
record. Operators can instead end a term by a *reset*: a `Border` without a certificate, which a verifier must be told
to trust. A `Stage` is a prepared term, whose `end` is either its `marked` block or a reset. Its chain is:

    term.base <- ordinary blocks <- marked (nonce BORDER) <- above[0] (nonce FILLER) <- above[1:]

`above[0]` is a *filler*: an empty block that names the border, and so can prove it. The later blocks are decoys, such
as a filler of another border, or a border of another chain. `above` may be empty.

Each block after the base has an `inner` certificate, made by the consensus protocol. A term wraps it in two ways:

- `term.certificate` prefixes a *label*: the term's number, base height and signing `domain`. Term 0 omits it.
- `term.border_certificate` always has the label, and adds *approvals*: validators' signatures of the next record. If
  the inner certificate is a filler's, it also takes that filler's header.

`verdict` runs a check and verifies the signatures (*claims*) that it returns. It gives ACCEPTED, REFUSED, or POSTPONED
if the check raises `NotYet`. `bench` holds the engine, and `bench.expect(actual, expected, what)` reports a mismatch.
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
    """Yield cases for the ordinary blocks, fillers and border of a term whose version of the rules the node knows."""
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
        if certified.header.nonce == FILLER:  # no certificate makes a filler itself final (TERM-31)
            yield Case("a filler's certificate", certified.header, term.certificate(certified.inner))
    yield from _cases_of_border(stage, random)


def _cases_of_border(stage: Stage, random: Random) -> Iterator[Case]:
    """Yield certificates of the marked block: with right and wrong approvals, labels and certified blocks."""
    term, record, marked = stage.term, stage.end.record, stage.marked

    def with_approvals(what: str, approvals: Approvals, expected: str = REFUSED) -> Case:
        return Case(f"a border with {what}", marked.header, term.border_certificate(approvals, marked.inner), expected)

    # A border needs approvals from a quorum of each set and from all newcomers; `minimal` has none to spare. Signed at
    # second 1, they have long expired, which must not matter (TERM-30). `signed` has one approval per signer.
    minimal = approvals_of(record, term.draw_minimal_signers(record, random), now_s=1)
    valid = with_approvals("just enough approvals", minimal, ACCEPTED)
    yield valid
    for missing in minimal.signed:
        others = [other for other in minimal.signed if other != missing]
        if others:
            yield with_approvals("one approval too few", Approvals(record, tuple(others)))
            yield with_approvals("an approval twice in place of another", Approvals(record, (*others, others[0])))
    *others, last = random.sample(minimal.signed, len(minimal.signed))  # a shuffle, to forge a random one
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
        expected = ACCEPTED if index == 0 else REFUSED
        yield Case(f"a border with the block {index + 1} above it", marked.header, certificate, expected)
        if certified.header.nonce == BORDER:  # the decoy that names `for_other_chain(record)`
            approvals = approvals_of(for_other_chain(record), term.members(record), now_s=1)
            yield Case(
                "a border for another chain", certified.header, term.border_certificate(approvals, certified.inner)
            )


def check_case(bench: Bench, stage: Stage, case: Case) -> None:
    """Present the case in three ways: as block sync does, as a wallet does, and in a *handover* message.

    A handover announces a border to a peer, so it must be refused for any other block, however well certified.
    """
    engine = bench.engine
    what, header, certificate, expected = case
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
    verifier = Terms(bench.engine.terms.all[:1])  # knows only term 0
    borders = [stage.end for stage in stages]
    resets = [border for border in borders if border.is_reset]

    def check(what: str, presented: Sequence[Border], trusted: Sequence[Border], expected: str = REFUSED) -> None:
        def verify() -> None:
            verifier.verified(presented, SIGNATURES, trusted)  # raises unless the whole list is valid

        bench.expect(verdict(verify), expected, what)

    check("the true borders", borders, resets, ACCEPTED)
    for index, stage in enumerate(stages):
        earlier, end, term = borders[:index], stage.end, stage.term
        check("a border that is listed twice", [*earlier, end, end], resets)
        # Even a trusted reset must fit the term that it ends.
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
