"""Approvals that a node must refuse, each just beyond one rule (TERM-10 to TERM-13, TERM-19).

`validator_changes.py` submits them after each valid approval in a simulation. A *term* is the period of one validator
set. An *approval* is a signed, dated consent to the next term's *record*, which lists its validators and parameters. A
*newcomer* is a validator of the next term but not of the current one. TERM-n are rules of spec/terms.md.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from raclette.primitives.signing import Signer
from raclette.protocols.terms import RULES_KNOWN, Approvals, Term, TermRecord, approve, withdraw

# Seconds by which an approval is dated too far ahead. TERM-12 allows 60 s, and a node's time of day may differ from its
# host's clock by a second.
_TOO_EARLY_S = 62


def wrong_approvals(
    term: Term, record: TermRecord, own: Signer, signers: Sequence[Signer], now_s: int
) -> Iterator[tuple[str, Approvals]]:
    """Yield (description, invalid approval) pairs for a node in `term`.

    The node has just accepted the approval of `record` by its `own` key, dated `now_s` (seconds since 1970). `signers`
    has the keys of all nodes.
    """
    # A node keeps each validator's latest approval, so a later date leaves only the intended reason for refusal.
    later = now_s + 1
    valid = approve(record, own, later).signed[0]
    yield "with a false signature", Approvals(record, (valid._replace(expires=valid.expires + 1),))
    yield "for another chain", approve(replace(record, previous=record.hash), own, later)
    yield "for a later term", approve(replace(record, number=record.number + 1), own, later)
    yield "that has expired", approve(record, own, later, lifetime_s=-2)
    yield "that is dated ahead", approve(record, own, now_s + _TOO_EARLY_S)
    # Raising `rules` is only a way to get a different record.
    yield "of another record in the same second", approve(replace(record, rules=record.rules + 1), own, now_s)
    yield "withdrawn in the same second", withdraw(record, own, now_s)
    yield "of unusable parameters", approve(replace(record, settings=b'{"?":0}', rules=RULES_KNOWN), own, later)
    for other in signers:
        if other.public_key in term.newcomers(record):
            yield "that a newcomer withdraws", withdraw(record, other, later)
            yield "of a newcomer alone", approve(replace(record, rules=record.rules + 1), other, later)
        elif other.public_key not in term.record.validators:
            yield "of a node in neither set", approve(record, other, later)
