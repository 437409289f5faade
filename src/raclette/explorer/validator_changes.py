"""Descriptions of a chain's terms and of the proposals for the next one.

The consensus page and the block page show them. A *term* is the period of one validator set, and its last block is
a *border*. A `TermRecord` holds a term's validators, their votes (`seats`) and the protocol's settings. A
*proposal* is a record for the next term that is collecting approvals.
"""

import json
from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.explorer.reader import Reader
from raclette.primitives.text import STEERING
from raclette.protocols.terms import Term, TermRecord


class TermStart(NamedTuple):
    """A `term` and how it differs from the one before."""

    term: Term
    changes: list[str]


class OpenProposal(NamedTuple):
    """A proposal: the record's `hash`, its `changes`, and the approvers' names. `lacks` says what it waits for."""

    hash: bytes
    changes: list[str]
    approvers: list[str]
    lacks: str


def term_of(reader: Reader, header: Header) -> Term | None:
    """Return the block's term; None while the validators are those of genesis."""
    terms = reader.view.terms()
    return terms.at(header.number) if terms is not None and terms.borders else None


def term_starts(reader: Reader, count: int, above: Header | None = None) -> list[TermStart]:
    """Return the last `count` terms after term 0, newest first.

    With `above`, return only the terms that begin directly after that block, which is then their `base`.
    """
    terms = reader.view.terms()
    pairs = [pair for pair in pairwise(terms.all if terms else ()) if above is None or pair[1].base.hash == above.hash]
    return [TermStart(new, list(_changes(reader, old.record, new.record))) for old, new in reversed(pairs[-count:])]


def open_proposals(reader: Reader) -> list[OpenProposal]:
    """Return the proposals for the next term that this node holds."""
    if (terms := reader.view.terms()) is None:
        return []
    proposals = []
    for approvals, shortfall in reader.view.proposals():
        record, lacks = approvals.record, shortfall
        for node in record.validators:
            lacks = lacks.replace("0x" + node.hex(), reader.node_label(node))
        approvers = sorted(map(reader.node_name, approvals.signers))
        proposals.append(
            OpenProposal(record.hash, list(_changes(reader, terms.current.record, record)), approvers, lacks)
        )
    return proposals


def _changes(reader: Reader, old: TermRecord, new: TermRecord) -> Iterator[str]:
    before, after = old.seats, new.seats
    for node, weight in after.items():
        if node not in before:
            yield f"{reader.node_label(node)} added" + (f" with {weight} votes" if weight > 1 else "")
        elif weight != before[node]:
            yield f"votes of {reader.node_label(node)}: {before[node]} → {weight}"
    yield from (f"{reader.node_label(node)} removed" for node in before if node not in after)
    old_settings, new_settings = json.loads(old.settings), json.loads(new.settings)
    for name in sorted(old_settings.keys() | new_settings.keys()):
        if old_settings.get(name) != new_settings.get(name):
            change = f"{name}: {old_settings.get(name, 'default')} → {new_settings.get(name, 'default')}"
            yield STEERING.sub("\ufffd", change)  # an older release may have adopted such a value
    if old.rules != new.rules:
        yield f"rules: {old.rules} → {new.rules}"
