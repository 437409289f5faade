"""Checkers of a simulated run, one property per file; `contract` defines their interface."""

from collections.abc import Sequence

from raclette.ledgers import traits_of
from raclette.protocols import find_protocol
from raclette.sim.checkers.accountability import Accountability
from raclette.sim.checkers.agreement import Agreement
from raclette.sim.checkers.audit import Audit, ExactlyOnce, Supply, Validity
from raclette.sim.checkers.bounded_views import BoundedViews
from raclette.sim.checkers.certificates import Certificates
from raclette.sim.checkers.contract import Base, Checker, Mode, Subject, ViewOf, Violation, declared
from raclette.sim.checkers.electorates import electorate_of
from raclette.sim.checkers.engine_invariants import EngineInvariants
from raclette.sim.checkers.fair_order import FairOrder
from raclette.sim.checkers.false_accusations import NoFalseAccusation, NoFalseAccusationAttended, NoHonestBan
from raclette.sim.checkers.finality import FinalityKept
from raclette.sim.checkers.forensics import Attending, judge_of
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
from raclette.sim.wrapped_engine import can_wrap


def make_checkers(subject: Subject) -> list[Checker]:
    """Return the checkers for a run of whole nodes: the general ones and the protocol's own."""
    audit, view_of, protocol = Audit(subject), subject.view_of, subject.config.protocol
    lies = {spec.name for spec in subject.config.liars.values()}
    judge, electorate = judge_of(subject.genesis), electorate_of(subject.genesis)
    shared: list[Checker] = [] if judge is None else [Accountability(subject, judge)]
    shared += [] if electorate is None else [Certificates(subject, electorate)]
    own = declared(protocol, "checkers")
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
        # A banned node can neither follow nor vote, so bans are reported before their consequences.
        NoHonestBan(subject),
        TrueSignaturesOfLiars(view_of) if lies else TrueSignatures(view_of),
        Liveness(view_of, subject.missing),
        *([IdleBlocks(subject)] if subject.genesis.protocol_parameters.get("idle_interval_ms") else []),
        LeftBehind(subject),
        MemoryBounds(subject),
        NoFalseAccusationAttended(subject) if isinstance(judge, Attending) else NoFalseAccusation(subject),
        Progress(view_of),
        *(shared if own is None else own(subject, shared)),
        *([EngineInvariants(subject)] if can_wrap(find_protocol(protocol)) else []),
    ]


def watch(world: World, checkers: Sequence[Checker]) -> None:
    """Register the checkers with `world` as observers, and as listeners where they listen."""
    world.observers += checkers
    world.listeners += [checker for checker in checkers if isinstance(checker, Listener)]
    world.on_boot += [checker.booted for checker in checkers if isinstance(checker, EngineInvariants)]


__all__ = [
    "Accountability",
    "Agreement",
    "Audit",
    "Base",
    "BoundedViews",
    "Certificates",
    "Checker",
    "EngineInvariants",
    "ExactlyOnce",
    "FairOrder",
    "FinalityKept",
    "IdleBlocks",
    "LeftBehind",
    "Liveness",
    "Market",
    "MemoryBounds",
    "Mode",
    "NoFalseAccusation",
    "NoHonestBan",
    "OneVerdict",
    "OneVote",
    "Outcomes",
    "Progress",
    "Subject",
    "Supply",
    "TrueSignatures",
    "Validity",
    "ViewOf",
    "Violation",
    "make_checkers",
    "watch",
]
