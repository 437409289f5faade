"""Bugs with which an operator's routine forks or halts a chain, or hides that a node is cut off.

A routine is a task such as restoring a backup or moving a validator to another machine. Each `mutant(id, protocol,
title, ...)` is deliberate: its `swaps` monkey-patch the real code, and one of the checkers in `invariants` must report
it in randomised testing. `source` names the broken rule in `spec/`.

Validators change their set by signed *approvals*; a *border* is the last block of the old set. A *renewal* is a change
that lets a validator sign again after it has lost its record of votes. A *seat* is its right to vote.
"""

from raclette.lab.mutants.contract import Mutant
from raclette.lab.mutants.planting import Swap, mutant
from raclette.node.consensus import lost_record
from raclette.node.health.assurance import EVIDENCE_AGE_MAX_MS, Assurance
from raclette.node.peers.links import Links
from raclette.node.wire import Status
from raclette.protocols.pbft.view_change import ViewChanging
from raclette.protocols.pbft.views import choose_base
from raclette.protocols.terms.approvals import ApprovalBook
from raclette.protocols.terms.frame import BorderAttempts

_inherit = Assurance._inherit


def _inherit_without_age(assurance: Assurance, arrival: int, status: Status) -> None:
    """Adopt a peer's unexpired evidence of being up to date as if it were new, so that it never expires."""
    if (status.evidence_age_ms or 0) <= EVIDENCE_AGE_MAX_MS:
        _inherit(assurance, arrival, status._replace(evidence_age_ms=0))


MUTANTS: tuple[Mutant, ...] = (
    mutant(
        "V70",
        "pbft",
        "a validator that has lost its voting record signs at once",
        source="raclette docs terms, TERM-50",
        # "one-machine" reports two machines that vote for one seat.
        invariants=("agreement", "one-machine", "accountability", "no-honest-ban", "no-false-accusation"),
        # An empty `Silence` means that there is no reason to refrain from signing.
        swaps=(Swap(lost_record, "silence_of", lambda store, node_id, terms=None: lost_record.Silence()),),
    ),
    mutant(
        "V71",
        "hotstuff",
        "a leader repeats a border whose approval the voters ignore for its date",
        source="raclette docs terms, TERM-20 and TERM-21",
        invariants=("liveness", "approvals"),
        swaps=(
            # Drop approvals with an untimely date, treat every approved change as due, and retry without limit.
            Swap(ApprovalBook, "add", lambda book, approvals, now: book.keep(book._timely(approvals, now), now)),
            Swap(ApprovalBook, "due", ApprovalBook.approved),
            Swap(BorderAttempts, "allows", lambda attempts, record_hash, now: True),
        ),
    ),
    mutant(
        "V72",
        "pbft",
        "a replaced machine signs again after the renewal of its seat",
        source="raclette docs terms, TERM-55",
        invariants=("agreement", "one-machine", "accountability", "no-honest-ban", "no-false-accusation"),
        swaps=(Swap(lost_record, "replaces", lambda code, node_id, held: False),),
    ),
    mutant(
        "V73",
        "pbft",
        "a link to a validator that does not sign counts as its sign of life",
        source="raclette docs terms, TERM-57",
        invariants=("liveness",),
        swaps=(Swap(Links, "is_silent", lambda links, peer: False),),
    ),
    mutant(
        "V74",
        "pbft",
        "a view without a prepared certificate begins below the final block",
        source="raclette docs pbft, PBFT-77",
        invariants=("liveness",),
        # The bug passes genesis where the real code passes the final block.
        swaps=(Swap(ViewChanging, "choose", lambda self, new: choose_base(new.view_changes, self.core.chain.genesis)),),
    ),
    mutant(
        "V75",
        "pbft",
        "a folder that a move left behind verifies its key's unknown vote, and signs on",
        source="raclette docs terms, TERM-58",
        invariants=("agreement", "accountability", "no-honest-ban", "no-false-accusation"),
        swaps=(Swap(lost_record.VotingRecord, "notice_unknown_vote", lambda record, event, engine: False),),
    ),
    mutant(
        "V76",
        "pbft",
        "a node takes a peer's evidence as new, so a cut-off validator and its follower keep each other current",
        source="raclette docs repetition, REP-18",
        invariants=("horizon",),  # reports a node that is wrong about being up to date
        swaps=(Swap(Assurance, "_inherit", _inherit_without_age),),
    ),
)
