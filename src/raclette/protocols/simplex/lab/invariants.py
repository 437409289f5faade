"""Invariants of simulated Simplex engines. Quorums and leaders are recomputed without the code under test.

The simulator calls a checker's `said` for each message that an honest replica sends, and `after` for each event of any
replica. A `Violation` takes the name of the broken invariant first.

A replica votes for the *dummy block* when it times out. A *notarization* is a quorum's votes for a block or the dummy;
the engine keeps them by iteration in `core.notarized` and `core.dummies`. *Delta* is the assumed bound on message
delays, and a *seat* a unit of voting weight. Sources: spec/simplex.md (SIM-n) and Chan & Pass 2023, sections 2 and 3.
"""

from collections.abc import Iterable

from raclette.chain.header import Header
from raclette.engine.effects import Effect
from raclette.engine.events import Event, TimerFired
from raclette.engine.message import Message
from raclette.primitives.signing import NODE_ID_BYTES
from raclette.primitives.units import MILLISECOND
from raclette.protocols.core import WANTED_MAX
from raclette.protocols.simplex.engine import SimplexEngine
from raclette.protocols.simplex.messages import BlockVote, Notarized, Proposal, Vote
from raclette.protocols.simplex.parameters import Parameters
from raclette.protocols.simplex.statements import Phase
from raclette.protocols.simplex.timers import ITERATION, TIMEOUT_DELTAS
from raclette.protocols.simplex.voting import ACCUSED_MAX
from raclette.sim.harness import invariants, quorum_rules
from raclette.sim.harness.quorum_rules import faults_of, quorum_of, require_quorum, require_turn
from raclette.sim.harness.world import Checker, Replica, Violation


class Certificates(invariants.Certificates):
    """Invariant: every finalisation and notarization has valid signatures of a quorum of distinct replicas."""

    def __init__(self) -> None:
        super().__init__()
        # Certificates already checked, by `id()`; the reference prevents reuse of that id.
        self._seen: dict[int, object] = {}

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest or not effects:
            return
        core = replica.engine.core
        for notarizations in (core.notarized, core.dummies):
            for iteration, certificate in notarizations.items():
                if self._seen.get(id(certificate)) is not certificate:
                    self._seen[id(certificate)] = certificate
                    signatures = core.codec.claims_of(certificate)
                    require_quorum(replica, signatures, f"iteration {iteration}")


class Honesty(Checker):
    """Invariant on what an honest replica signs, even across a crash.

    In one iteration it never votes for or finalizes two blocks, nor both votes for the dummy block and finalizes. It
    casts no new vote in an iteration that it has left, and votes only on a notarized parent with notarized dummy blocks
    for all iterations between.
    """

    def __init__(self) -> None:
        # (replica number, iteration, phase) -> the first hash that it signed.
        self.signed_hashes: dict[tuple[int, int, Phase], bytes] = {}
        # Replica number -> the last iteration that it has left, as it shows by forwarding a notarization (SIM-21).
        self.last_left: dict[int, int] = {}

    def said(self, replica: Replica, message: Message) -> None:
        if isinstance(message, Notarized):
            last_left = max(message.certificate.iteration, self.last_left.get(replica.number, 0))
            self.last_left[replica.number] = last_left
            return
        vote = message.vote if isinstance(message, Proposal) else message
        if isinstance(vote, Vote):
            self._check_vote(replica, vote)

    def _check_vote(self, replica: Replica, vote: Vote) -> None:
        position = (replica.number, vote.iteration, vote.phase)
        is_new = position not in self.signed_hashes
        if self.signed_hashes.setdefault(position, vote.block_hash) != vote.block_hash:
            self._fail(replica, f"signed {vote.kind} twice in iteration {vote.iteration}")
        if is_new and vote.phase in (Phase.DUMMY, Phase.FINALIZED):
            other = Phase.FINALIZED if vote.phase is Phase.DUMMY else Phase.DUMMY
            if (replica.number, vote.iteration, other) in self.signed_hashes:
                self._fail(replica, f"voted for the dummy block and finalized in iteration {vote.iteration}")
        if not is_new or vote.phase is Phase.FINALIZED:
            return  # a FINALIZE or a retransmission may follow the iteration's end
        if vote.iteration <= self.last_left.get(replica.number, 0):
            self._fail(replica, f"said {vote.kind} in iteration {vote.iteration} after leaving it")
        if isinstance(vote, BlockVote):
            self._check_chain(replica, vote)

    def _check_chain(self, replica: Replica, vote: BlockVote) -> None:
        """Check that the parent is notarized, and that each iteration since has a notarized dummy block (SIM-12)."""
        core = replica.engine.core
        header = replica.chain.header(vote.block_hash)
        if header is None or vote.iteration <= core.final_iteration:
            return
        parent = replica.chain.header(header.parent_hash)
        parent_iteration = _iteration_of(parent, replica.chain.genesis) if parent is not None else -1
        notarization = core.notarized.get(parent_iteration)
        if parent_iteration > core.final_iteration and (
            notarization is None or notarization.block_hash != header.parent_hash
        ):
            self._fail(replica, f"voted in iteration {vote.iteration} on a parent that is not notarized", "view-base")
        first_skipped = max(parent_iteration, core.final_iteration) + 1
        if any(iteration not in core.dummies for iteration in range(first_skipped, vote.iteration)):
            self._fail(replica, f"voted in iteration {vote.iteration} over one that has no dummy block", "view-base")

    def _fail(self, replica: Replica, detail: str, checker: str = "equivocation") -> None:
        raise Violation(checker, f"{replica.name} {detail}", replica.number)


def _iteration_of(header: Header, genesis: Header) -> int:
    """Return the iteration that follows the proposer's id in a header's extra data (SIM-5); 0 for genesis."""
    return int.from_bytes(header.extra_data[NODE_ID_BYTES:], "big") if header.number > genesis.number else 0


class Leaders(Checker):
    """Invariant: only an iteration's leader proposes (SIM-2, SIM-75)."""

    def said(self, replica: Replica, message: Message) -> None:
        if isinstance(message, Proposal):
            require_turn(replica, message.sender, message.iteration)


class Patience(quorum_rules.Patience):
    """Invariant of timeouts (SIM-55, SIM-56): three Delta for a leader, and four if no transaction waited (SIM-54)."""

    timer = ITERATION
    unit = "delta"  # prefix of the parameters `delta_ms` and `delta_cap_ms`
    spans = (3, 4)  # the allowed timeouts, in Deltas

    def gives_up(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> bool:
        return isinstance(event, TimerFired) and event.name == ITERATION


def sizes(engine: SimplexEngine) -> Iterable[tuple[str, int, int]]:
    """Return (name, size, limit) of each collection of the engine, for the checker of bounded memory.

    Votes of three phases are kept for `window` iterations before and after the current one. Each iteration since the
    final block may hold two block bodies: the block voted for, and one on which a later vote builds.
    """
    core = engine.core
    n, window = core.committee.size, core.parameters.window
    unfinal = core.iteration - core.final_iteration
    # A slot holds the votes of one iteration.
    votes = sum(len(by_sender) for slot in core.slots.values() for by_sender in slot.votes.values())
    return (
        ("simplex.slots", len(core.slots), 2 * window),
        ("simplex.votes", votes, 3 * n * 2 * window),
        ("simplex.notarized", len(core.notarized), unfinal),
        ("simplex.dummies", len(core.dummies), unfinal),
        ("simplex.bodies", len(core.bodies), 2 * unfinal),
        ("simplex.wanted", len(core.wanted), WANTED_MAX),
        ("simplex.accused", len(engine.voting.accused), ACCUSED_MAX),
    )


def views_max(parameters: Parameters, seats: int, calm_ns: int) -> int:
    """Return the most iterations that a decision may take; `sim.checkers.bounded_views` derives the bound.

    A notarized block stays unfinal if at least `seats - quorum + 1` seats have timed out. Each of these doubles its
    Delta, which a seat can do only `doublings` times; that gives the first term. The others are the iterations within
    the `calm_ns` that the network needs to recover, f faulty leaders, and three iterations: one under way, one entered
    out of step, and one that decides.
    """
    # `-(-a // b)` divides rounding up, so `doublings` is log2(cap / Delta), rounded up.
    doublings = (-(-parameters.delta_cap_ms // parameters.delta_ms) - 1).bit_length()
    during_recovery = -(-calm_ns // (TIMEOUT_DELTAS * parameters.delta_cap_ms * MILLISECOND))
    return -(-doublings * seats // (seats - quorum_of(seats) + 1)) + during_recovery + faults_of(seats) + 3


# The checks that simulations of whole nodes, and not only of engines, apply by default.
ON_NODES = invariants.OnNodes(sizes=sizes, views_max=views_max)
