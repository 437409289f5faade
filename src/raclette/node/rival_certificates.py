"""Decides whether a peer's certificate for a *rival* block, one that conflicts with our final chain, proves a fork.

A certificate holds a quorum's signatures on a block. Valid signatures are not enough, since validators that were
removed long ago can still sign. So fork detection (`fork_watch.py`) takes two steps:

1. `rival_claims` lists the signatures, each as a `Claim`, and `gate.py` verifies them.
2. `judge_signers` decides whether those keys were the validators where the two histories part.

The hard case is a `TermsEngine`, whose validators change. A *term* is the period of one validator set, which its
`record` describes. It begins above the block `base`, and ends at a *border*: by a vote, or by a *reset* that operators
impose. After term 0, a certificate begins with a *label*: its term's number, base height and *domain* (the chain id
under which that term signs). A term is *known* if it is in our own history, `terms.all`, which is indexed by number.

Example: our operator reset term 1 at block 100, so our block 101 is of term 2. The signers of a rival block 101 are:

- IN_CHARGE if they signed for our term 2, or for an unknown term 2, taken to be the peer's own reset of term 1;
- SUPERSEDED if they signed for term 1, which went on without our reset;
- UNENTITLED if they signed for term 0, which had ended earlier.

FORK-n are rules of spec/forks.md.
"""

from enum import Enum, auto

from raclette.chain.header import Header
from raclette.engine.contract import Engine, optional_members
from raclette.primitives.errors import InvalidCertificate
from raclette.primitives.signing import Claim
from raclette.protocols.terms import Term, TermsEngine
from raclette.protocols.terms.history import LABEL, Terms, label_of


class Signers(Enum):
    """The standing of a certificate's signers at the first block in which two histories differ."""

    # They were the validators at that block.
    IN_CHARGE = auto()
    # They would have been, had this node's operator not replaced them by a reset.
    SUPERSEDED = auto()
    # They had no right to certify that block, so the certificate proves nothing.
    UNENTITLED = auto()


def certifies_finality(engine: Engine) -> bool:
    """Return whether the protocol has certificates that make blocks final."""
    members = optional_members(engine)  # the attributes that an engine may lack, with defaults
    # An engine whose blocks need no certificate may still finalise some by one. It then offers `certifies_rival`, which
    # judges whether a rival certificate's signers were entitled to decide.
    return engine.needs_certificate or (members.finalises and members.certifies_rival is not None)


def rival_claims(engine: Engine, header: Header, certificate: bytes) -> tuple[Claim, ...]:
    """Return the signatures to verify, by the term that the certificate names. Thread-safe. Raises PeerFault."""
    if not isinstance(engine, TermsEngine):
        return engine.check_certificate(header, certificate)
    term, is_known = _signing_term(engine.terms, certificate)
    # `problem` says why this release cannot follow the term's rules; it is empty if it can.
    if term.problem:
        raise InvalidCertificate("certificate-term", term.problem)
    if not is_known:
        # FORK-5: we lack the named term's record, and `term` is our last one before it. Assume that a reset kept that
        # term's validators and voting weights (`seats`), and verify the signatures on that assumption. `reset_at`
        # changes no state: it builds the record of such a reset, with the validators sorted by id. The record does not
        # depend on the block, so `term.base` stands in for it. The domain is the label's last field.
        record = term.reset_at(term.base, term.record.seats).record
        term = Term(term.protocol, record, term.base, domain=LABEL.unpack_from(certificate)[-1])
    return term.claims(header, certificate)


def judge_signers(engine: Engine, header: Header, certificate: bytes, own: Header) -> Signers:
    """Judge the signers of a verified certificate of the rival block `header` (FORK-4).

    `own` is our final block at the first height where the histories differ. `header` is at that height or above.
    """
    if not isinstance(engine, TermsEngine):
        # An engine may judge the signers by this hook. Without it, the verified signatures suffice.
        certifies = optional_members(engine).certifies_rival
        return Signers.IN_CHARGE if certifies is None or certifies(header, certificate, own) else Signers.UNENTITLED
    term, is_known = _signing_term(engine.terms, certificate)
    # For an unknown term, `term` is the one whose validators `rival_claims` assumed, so they are the signers here too.
    own_term = engine.terms.at(own.number)
    if term.number == own_term.number:
        return Signers.IN_CHARGE
    # Signers of an earlier term count only if every term from theirs up to ours was ended by a reset at the last common
    # block. `borders[n]` is the end of term n.
    borders = engine.terms.borders[term.number : own_term.number]
    # The slice is empty if the signers' term is later than `own_term`: they were not yet in charge.
    if not borders or not all(border.is_reset and border.header.hash == own.parent_hash for border in borders):
        return Signers.UNENTITLED
    # An unknown term is taken for the peer's own reset at that block, which has the same standing as ours.
    return Signers.SUPERSEDED if is_known else Signers.IN_CHARGE


def _signing_term(terms: Terms, certificate: bytes) -> tuple[Term, bool]:
    """Return (our term whose validators should have signed, whether the certificate names that very term).

    If it names an unknown term, the first item is our latest term with a lower number.
    """
    number, _ = label_of(certificate)  # 0 without a label; all histories share term 0
    # The number alone does not identify a term after term 0: another history may have its own term of that number.
    if not number or (number < len(terms.all) and certificate.startswith(terms.all[number].label)):
        return terms.all[number], True
    # The slice also covers a number beyond all known terms.
    return terms.all[:number][-1], False
