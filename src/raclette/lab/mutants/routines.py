"""Bugs with which an operator's routine forks or halts a chain."""

from raclette.lab.mutants.contract import Mutant
from raclette.lab.mutants.planting import Swap, mutant
from raclette.node.consensus import lost_record
from raclette.protocols.terms.approvals import ApprovalBook
from raclette.protocols.terms.frame import BorderAttempts

MUTANTS: tuple[Mutant, ...] = (
    mutant(
        "V70",
        "pbft",
        "a validator that has lost its voting record signs at once",
        source="raclette docs terms, TERM-50",
        invariants=("agreement", "accountability", "no-honest-ban", "no-false-accusation"),
        swaps=(Swap(lost_record, "silence_of", lambda store, node_id, terms=None: lost_record.Silence()),),
    ),
    mutant(
        "V71",
        "hotstuff",
        "a leader repeats a border whose approval the voters ignore for its date",
        source="raclette docs terms, TERM-20 and TERM-21",
        invariants=("liveness", "approvals"),
        swaps=(
            Swap(ApprovalBook, "add", lambda book, approvals, now: book.keep(book._timely(approvals, now), now)),
            Swap(ApprovalBook, "due", ApprovalBook.approved),
            Swap(BorderAttempts, "allows", lambda attempts, record_hash, now: True),
        ),
    ),
)
