"""What must hold in every run: one property a file. See `contract` for what a checker is."""

from collections.abc import Sequence

from raclette.ledgers import traits_of
from raclette.protocols.nakamoto.lab.backbone import ChainGrowth, ChainQuality, CommonPrefix, WorkDone
from raclette.protocols.nakamoto.lab.node_invariants import Difficulty, ForkChoice, Timestamps
from raclette.protocols.pbft.lab.evidence_kept import EvidenceKept
from raclette.protocols.pbft.lab.new_views import NewViews
from raclette.sim.checkers.accountability import Accountability
from raclette.sim.checkers.agreement import Agreement
from raclette.sim.checkers.audit import Audit, ExactlyOnce, Supply, Validity
from raclette.sim.checkers.bounded_views import VIEWS_MAX, BoundedViews
from raclette.sim.checkers.certificates import Certificates
from raclette.sim.checkers.contract import Base, Checker, Mode, Subject, ViewOf, Violation
from raclette.sim.checkers.electorates import ELECTORATES, electorate_of
from raclette.sim.checkers.fair_order import FairOrder
from raclette.sim.checkers.false_accusations import NoFalseAccusation, NoFalseAccusationAttended, NoHonestBan
from raclette.sim.checkers.finality import FinalityKept
from raclette.sim.checkers.forensics import FORENSICS, judge_of
from raclette.sim.checkers.idle_blocks import IdleBlocks
from raclette.sim.checkers.left_behind import LeftBehind
from raclette.sim.checkers.liveness import Liveness
from raclette.sim.checkers.market import Market
from raclette.sim.checkers.memory import MemoryBounds
from raclette.sim.checkers.one_verdict import OneVerdict
from raclette.sim.checkers.one_vote import OneVote
from raclette.sim.checkers.outcomes import Outcomes
from raclette.sim.checkers.progress import Progress
from raclette.sim.checkers.true_signatures import TrueSignatures, TrueSignaturesOfLiars
from raclette.sim.liars import front_run
from raclette.sim.world import Listener, World


def make_checkers(subject: Subject) -> list[Checker]:
    """All that a run of whole nodes is watched by: what holds for any protocol, and what this one promises besides."""
    audit, view_of, protocol = Audit(subject), subject.view_of, subject.config.protocol
    lies = {spec.name for spec in subject.config.liars.values()}
    judge, electorate = judge_of(subject.genesis), electorate_of(subject.genesis)
    work: list[Checker] = []
    if protocol == "nakamoto":
        work = [ForkChoice(subject), Timestamps(subject), Difficulty(subject)]
        work += [CommonPrefix(subject), ChainQuality(subject), ChainGrowth(subject), WorkDone(subject)]
    return [
        Agreement(view_of),
        FinalityKept(view_of),
        Validity(audit),
        ExactlyOnce(audit),
        Supply(audit),
        OneVerdict(view_of),
        *([OneVote(subject)] if traits_of(subject.config.ledger).model == "votes" else []),
        *([Market(subject)] if "market" in subject.genesis.ledger_parameters else []),
        *([FairOrder(subject)] if front_run.NAME in lies else []),
        *([Outcomes(subject)] if subject.config.workload.calls else []),
        # Whom the others shut out can neither follow nor vote: the cause is told before what comes of it.
        NoHonestBan(subject),
        TrueSignaturesOfLiars(view_of) if lies else TrueSignatures(view_of),
        Liveness(view_of, subject.missing),
        *([IdleBlocks(subject)] if subject.genesis.protocol_parameters.get("idle_interval_ms") else []),
        LeftBehind(subject),
        MemoryBounds(subject),
        NoFalseAccusationAttended(subject) if protocol == "hybrid" else NoFalseAccusation(subject),
        Progress(view_of),
        *([NewViews(subject)] if protocol == "pbft" else []),
        *([BoundedViews(subject)] if protocol in VIEWS_MAX else []),
        *([] if judge is None else [Accountability(subject, judge)]),
        *([] if electorate is None else [Certificates(subject, electorate)]),
        *([EvidenceKept(subject)] if protocol == "pbft" else []),
        *work,
    ]


def watch(world: World, checkers: Sequence[Checker]) -> None:
    """Let them observe `world`, and listen, those who do."""
    world.observers += checkers
    world.listeners += [checker for checker in checkers if isinstance(checker, Listener)]


__all__ = [
    "ELECTORATES",
    "FORENSICS",
    "VIEWS_MAX",
    "Accountability",
    "Agreement",
    "Audit",
    "Base",
    "BoundedViews",
    "Certificates",
    "ChainGrowth",
    "ChainQuality",
    "Checker",
    "CommonPrefix",
    "Difficulty",
    "EvidenceKept",
    "ExactlyOnce",
    "FairOrder",
    "FinalityKept",
    "ForkChoice",
    "IdleBlocks",
    "LeftBehind",
    "Liveness",
    "Market",
    "MemoryBounds",
    "Mode",
    "NewViews",
    "NoFalseAccusation",
    "NoHonestBan",
    "OneVerdict",
    "OneVote",
    "Outcomes",
    "Progress",
    "Subject",
    "Supply",
    "Timestamps",
    "TrueSignatures",
    "Validity",
    "ViewOf",
    "Violation",
    "WorkDone",
    "make_checkers",
    "watch",
]
