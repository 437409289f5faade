"""Verification of a *rival* certificate: one that a peer shows for a block which conflicts with a final block here.

Fork detection (`fork_watch.py`) needs two steps, since the other history may have other validators. `gate.py` verifies
the signatures that `rival_claims` lists. `judge_signers` then decides whether those keys were the validators where the
two histories part.

A *term* is the period of one validator set. It ends at a *border*, which is a *reset* if the operators imposed the next
set without a vote. After term 0, a certificate begins with a *label* that has its term's number and *domain*, the chain
id under which that term's validators sign. FORK-n are rules of spec/forks.md.

Only a `TermsEngine` has terms. A term's `record` describes its validators, and its `base` is the block above which it
begins. `optional_members` reads the attributes that an engine may lack, with defaults.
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
    members = optional_members(engine)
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
        # FORK-5: assume that the unknown term began with a reset to the same validators and voting weights (`seats`).
        # Such a term differs from `term` only in the validators' order, and in the domain, which is the label's last
        # field.
        # `reset_at` only builds such a reset; it changes no state.
        record = term.reset_at(term.base, term.record.seats).record
        term = Term(term.protocol, record, term.base, domain=LABEL.unpack_from(certificate)[-1])
    return term.claims(header, certificate)


def judge_signers(engine: Engine, header: Header, certificate: bytes, own: Header) -> Signers:
    """Judge the signers of a verified certificate of the rival block `header` (FORK-4).

    `own` is our final block at the first height where the histories differ. `header` is at that height or above.
    """
    if not isinstance(engine, TermsEngine):
        certifies = optional_members(engine).certifies_rival
        return Signers.IN_CHARGE if certifies is None or certifies(header, certificate, own) else Signers.UNENTITLED
    term, is_known = _signing_term(engine.terms, certificate)
    own_term = engine.terms.at(own.number)
    if term.number == own_term.number:
        return Signers.IN_CHARGE
    # Signers of an earlier term count only if every term from theirs up to ours was ended by a reset at the last common
    # block. `borders[n]` is the end of term n.
    ends = engine.terms.borders[term.number : own_term.number]
    # `ends` is empty if the signers are of a later term than ours.
    if not ends or not all(end.is_reset and end.header.hash == own.parent_hash for end in ends):
        return Signers.UNENTITLED
    # An unknown term is taken for the peer's own reset at that block, which has the same standing as ours.
    return Signers.SUPERSEDED if is_known else Signers.IN_CHARGE


def _signing_term(terms: Terms, certificate: bytes) -> tuple[Term, bool]:
    """Return the term that the certificate names, and True; for an unknown term, the last one before it, and False."""
    number, _ = label_of(certificate)
    # The number alone does not identify a term after term 0: another history may have its own term of that number.
    if not number or (number < len(terms.all) and certificate.startswith(terms.all[number].label)):
        return terms.all[number], True
    # The slice also covers a number beyond all known terms.
    return terms.all[:number][-1], False
