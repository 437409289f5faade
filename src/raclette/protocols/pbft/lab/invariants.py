"""Invariants of simulated PBFT engines. Quorums and leaders are recomputed without the code under test.

A broken rule seldom causes a fork in the same run, so each class here watches a rule directly. The simulator calls its
`said` for each message that an honest replica sends, and `after` for each event of any replica. It raises
`Violation(kind of failure, detail, replica number)`; several checkers can report the same kind. The functions at the
end supply PBFT's details to checkers that all protocols share (`ON_NODES`).

A replica's `place` is its index in the simulated network (`world`). Its `number` is the index of its key, by which
messages name their sender. Quorums and f count *seats*, the units of voting weight.

This PBFT orders a chain of blocks, so heights are its sequence numbers. A PRE-PREPARE includes the primary's own
PREPARE as `vote`. The checkers read the engine's state, `core`:

- `view`, `active`: the current view, and whether it is entered. During a view change, `view` is the one sought.
- `base_height`, `base_hash`: the *base*, the block from which the view starts.
- `tip`: the last header accepted in the view, None while the base is missing. `final`: the last final header.
- `voted`: by height, the one hash that the replica may PREPARE in this view.
- `prepared`: its *lock*, the prepared certificate of highest (view, height).
- `me`: its replica number; None for an observer, which does not vote.

Sources: spec/pbft.md (PBFT-n), spec/terms.md (TERM-n), and Castro & Liskov 1999, sections 3, 4.2 and 4.4.
"""

from collections.abc import Iterable

from raclette.engine.effects import Broadcast, CancelTimer, Effect, SetTimer
from raclette.engine.events import Event, Received, Started, TimerFired
from raclette.engine.message import Message
from raclette.engine.nesting import UNMARKED
from raclette.primitives import rlp
from raclette.primitives.units import MILLISECOND
from raclette.protocols.core import WANTED_MAX
from raclette.protocols.pbft.engine import PbftEngine
from raclette.protocols.pbft.messages import Commit, NewView, Prepare, PrePrepare, ViewChange, Vote
from raclette.protocols.pbft.ordering import ACCUSED_MAX
from raclette.protocols.pbft.parameters import Parameters
from raclette.protocols.pbft.quorum import Certificate
from raclette.protocols.pbft.timers import VIEW
from raclette.sim.harness import invariants, quorum_rules
from raclette.sim.harness.quorum_rules import faults_of, is_quorum, require_turn, weigh, weights_of
from raclette.sim.harness.world import Checker, Replica, Violation


class Certificates(invariants.Certificates):
    """Invariant: prepared and checkpoint certificates have a quorum. The base class checks those of final blocks."""

    def __init__(self, *, lies: bool = True) -> None:
        """Require Byzantine quorums. If `lies` is False (crash faults only), a majority suffices for a final block."""
        super().__init__(lies=lies)
        # By place and kind: the last certificate that passed. Certificates are immutable.
        self._last_checked: dict[tuple[int, str], object] = {}

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not effects or not replica.honest:
            return
        core = replica.engine.core
        for what, certificate in (("prepared", core.prepared), ("checkpoint", core.checkpoint)):
            if certificate is None or self._last_checked.get((replica.place, what)) is certificate:
                continue
            if not is_quorum(replica.world, [number for number, _ in certificate.votes]):
                detail = f"{replica.name} holds block {certificate.height} {what} by {len(certificate.votes)} votes"
                raise Violation("certificates", detail, replica.number)
            self._last_checked[replica.place, what] = certificate


class Honesty(Checker):
    """Invariant on what an honest replica signs, even across a crash.

    It never signs two different PREPAREs or COMMITs for one (view, height), and never votes in a view that it has left.
    It has one base per view (PBFT-34, 41) and never votes below it, which lets one certificate cover a block's whole
    ancestry (spec/pbft.md).
    """

    def __init__(self) -> None:
        # (kind, view, height, replica number) -> the first hash that it voted for.
        self.signed_hashes: dict[tuple[str, int, int, int], bytes] = {}
        # Replica number -> the view of its highest VIEW-CHANGE; it has left all lower views.
        self.left: dict[int, int] = {}
        # (replica number, view) -> the height and hash of its base.
        self.bases: dict[tuple[int, int], tuple[int, bytes]] = {}

    def said(self, replica: Replica, message: Message) -> None:
        if isinstance(message, PrePrepare):
            message = message.vote
        if isinstance(message, (Prepare, Commit)):
            self._check_vote(replica, message)
        elif isinstance(message, ViewChange):
            self.left[replica.number] = max(message.view, self.left.get(replica.number, 0))

    def _check_vote(self, replica: Replica, vote: Vote) -> None:
        position = (vote.kind, vote.view, vote.height, replica.number)
        first = self.signed_hashes.setdefault(position, vote.block_hash)
        if first != vote.block_hash:
            detail = f"{replica.name} signed two {vote.kind}s for view {vote.view}, height {vote.height}"
            raise Violation("equivocation", detail, replica.number)
        if vote.view < self.left.get(replica.number, 0):
            detail = f"{replica.name} voted in view {vote.view} after leaving it"
            raise Violation("equivocation", detail, replica.number)
        core = replica.engine.core
        if isinstance(vote, Prepare) and vote.view == core.view and vote.height < core.base_height:
            detail = f"{replica.name} voted on block {vote.height} in view {vote.view}, based on {core.base_height}"
            raise Violation("view-base", detail, replica.number)
        if vote.view == core.view and core.active:
            base = (core.base_height, core.base_hash)
            if self.bases.setdefault((replica.number, vote.view), base) != base:
                detail = f"{replica.name} votes in view {vote.view} on two bases, the second block {base[0]}"
                raise Violation("view-base", detail, replica.number)


class Recall(Checker):
    """Invariant: a replica knows its highest PREPARE and COMMIT, also after a restart (PBFT-14, PBFT-21).

    One that forgets them causes a fork only in the rare run that also offers it a rival block.
    """

    def __init__(self) -> None:
        # By place: the highest (view, height) of its own votes. (0, 0) stands for none.
        self._prepares: dict[int, tuple[int, int]] = {}
        self._commits: dict[int, tuple[int, int]] = {}

    def said(self, replica: Replica, message: Message) -> None:
        vote = message.vote if isinstance(message, PrePrepare) else message
        if isinstance(vote, (Prepare, Commit)):
            highest = self._prepares if isinstance(vote, Prepare) else self._commits
            highest[replica.place] = max((vote.view, vote.height), highest.get(replica.place, (0, 0)))
        elif isinstance(message, ViewChange):
            self._check_lock(replica, message.prepared)

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not isinstance(event, Started) or not replica.honest or replica.place not in self._prepares:
            return
        core = replica.engine.core
        view, height = self._prepares[replica.place]
        # In the view of that PREPARE, the replica must still have the vote, unless its height has become final.
        if core.view < view or (core.view == view and height > core.final.number and height not in core.voted):
            detail = f"{replica.name} restarts without its PREPARE for view {view}, height {height}"
            raise Violation("equivocation", detail, replica.number)
        self._check_lock(replica, core.prepared)

    def _check_lock(self, replica: Replica, prepared: Certificate | None) -> None:
        """Check that the prepared certificate is at least as high as the replica's highest COMMIT, if it sent any."""
        view, height = self._commits.get(replica.place, (0, 0))
        if height and (prepared is None or (prepared.view, prepared.height) < (view, height)):
            detail = f"{replica.name} has lost the certificate behind its COMMIT for view {view}, height {height}"
            raise Violation("view-base", detail, replica.number)


class NewViews(Checker):
    """Invariant: the NEW-VIEW by which a replica enters a view has a quorum's VIEW-CHANGEs, and decides the base.

    The base must be their prepared block of highest (view, height), or genesis if they show none. Only a higher final
    block may take its place (PBFT-77). A view entered by a commit certificate has no NEW-VIEW, and is not checked.
    """

    def __init__(self) -> None:
        self.seen: dict[int, object] = {}  # by place: the NEW-VIEW checked last

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        core = replica.engine.core
        new_view = core.new_view
        if new_view is None or self.seen.get(replica.place) is new_view or not replica.honest:
            return
        if not core.active or new_view.view != core.view:
            return  # `new_view` belongs to a view that the replica has left
        self.seen[replica.place] = new_view
        world = replica.world
        senders = [change.sender for change in new_view.view_changes if change.view == new_view.view]
        if not is_quorum(world, senders):
            detail = f"entered view {new_view.view} by the word of {weigh(world, senders)} of {sum(weights_of(world))}"
            raise Violation("view-quorum", f"{replica.name} {detail}", replica.number)
        prepared = [change.prepared for change in new_view.view_changes if change.prepared is not None]
        best = max(prepared, key=lambda certificate: (certificate.view, certificate.height), default=None)
        genesis = core.chain.genesis
        expected = (best.height, best.block_hash) if best is not None else (genesis.number, genesis.hash)
        expected_height, _ = expected
        is_higher_final_base = core.base_height <= core.final.number and core.base_height > expected_height
        if (core.base_height, core.base_hash) != expected and not is_higher_final_base:
            detail = f"starts view {new_view.view} from height {core.base_height}, prepared is height {expected_height}"
            raise Violation("view-base", f"{replica.name} {detail}", replica.number)


class Leaders(Checker):
    """Invariant: only a view's primary proposes in it or sends its NEW-VIEW (PBFT-2, PBFT-75)."""

    def said(self, replica: Replica, message: Message) -> None:
        if isinstance(message, (PrePrepare, NewView)):
            require_turn(replica, message.sender, message.view)


class Patience(quorum_rules.Patience):
    """Invariant: the view timer backs off exponentially (PBFT-55, 56, 83, 85). The base class checks each delay."""

    timer = VIEW
    unit = "view_timeout"  # prefix of the parameters `view_timeout_ms` and `view_timeout_cap_ms`

    def __init__(self) -> None:
        super().__init__()
        self._highest_view_change: dict[int, int] = {}  # by place: the view of its highest VIEW-CHANGE
        # By place: (its starts, its final height), and the primaries that it has given up since either has changed.
        self._failed: dict[int, tuple[tuple[int, int], set[int]]] = {}

    def must_double(self, replica: Replica) -> bool:
        """Under a tenure, demand a doubling once a second primary has failed in a row (PBFT-85)."""
        core = replica.engine.core
        position = replica.boots, core.final.number
        noted_at, failed = self._failed.get(replica.place, (position, set()))
        alternate = replica.world.parameters.get("alternate", False)
        turns = quorum_rules.turns_of(quorum_rules.weights_of(replica.world), alternate=alternate)
        failed = (failed if noted_at == position else set()) | {turns[(core.view - 1) % len(turns)]}
        self._failed[replica.place] = position, failed
        return len(failed) > 1 or not replica.engine.tenure.is_limited

    def gives_up(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> bool:
        """Return whether the replica abandoned a failed view in this event, which doubles its timeout."""
        highest_view = previous_view = self._highest_view_change.get(replica.place, 0)
        for effect in effects:
            if isinstance(effect, Broadcast) and isinstance(effect.message, ViewChange):
                highest_view = self._highest_view_change[replica.place] = max(highest_view, effect.message.view)
        # A retransmitted VIEW-CHANGE does not count, nor does one that is sent on starting.
        if highest_view == previous_view or isinstance(event, Started):
            return False
        if isinstance(event, TimerFired) and event.name == VIEW:
            return True
        # PBFT-83: a tenure doubles no timeout. It ends at a final block, or at another replica's VIEW-CHANGE. Only the
        # replica's clocks tell the latter from following f+1 that have timed out, so there its own verdict counts.
        if not replica.engine.tenure.is_limited:
            return True
        return isinstance(event, Received) and isinstance(event.message, ViewChange) and replica.engine.core.gave_up


class MarksDue(Checker):
    """Invariant: a block without a mark does not restart the view timer while a marked one is due (PBFT-73).

    PBFT can run inside an outer engine, `core.frame`, which needs special blocks, as for a change of validators. Such a
    block has a *mark*: header fields (`mix_hash`, `nonce`) other than `UNMARKED`. One is *due* if `frame.wanted` asks
    for a block and `frame.mark` would mark it. If ordinary blocks then restarted the timer, a faulty primary could put
    the marked one off for ever without being replaced.
    """

    def __init__(self) -> None:
        # By place, while its view timer runs: the `view` and `active` with which the timer was set.
        self._timer_view: dict[int, tuple[int, bool]] = {}
        # By place: whether a block was wanted before the event. A block that becomes final in the event may itself make
        # the marked one due (TERM-20), and may then restart the timer.
        self._was_wanted: dict[int, bool] = {}

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if isinstance(event, Started) or (isinstance(event, TimerFired) and event.name == VIEW):
            self._timer_view.pop(replica.place, None)
        for effect in effects if replica.honest else ():
            if isinstance(effect, CancelTimer) and effect.name == VIEW:
                self._timer_view.pop(replica.place, None)
            elif isinstance(effect, SetTimer) and effect.name == VIEW:
                self._check_restart(replica, event.now)
        core = replica.engine.core
        self._was_wanted[replica.place] = core.frame.wanted(core.final)

    def _check_restart(self, replica: Replica, now: int) -> None:
        """Record that the view timer is set, and fail if this restart puts off a marked block."""
        core = replica.engine.core
        before = self._timer_view.get(replica.place)
        self._timer_view[replica.place] = (core.view, core.active)
        final, frame = core.final, core.frame
        # A running timer is restarted in the same view, and the last final block has no mark.
        restarts_after_unmarked = before == (core.view, core.active) and (final.mix_hash, final.nonce) == UNMARKED
        is_wanted = self._was_wanted.get(replica.place) and frame.wanted(final)
        # A primary that has proposed a marked block puts off nothing, even if another change is due as well.
        has_proposed = core.is_primary and core.tip is not None and (core.tip.mix_hash, core.tip.nonce) != UNMARKED
        if restarts_after_unmarked and is_wanted and not has_proposed and frame.mark(final, now) != UNMARKED:
            detail = f"{replica.name} lets block {final.number} put off the marked block that is due"
            raise Violation("liveness", detail, replica.number)


class Company(Checker):
    """Invariant: a replica stays on one chain within a view, and joins the others in a view change.

    Its votes in a view form one chain from the base (spec/pbft.md). And once others with more than f seats have sent
    VIEW-CHANGEs for views above its own, it must move up too (Castro & Liskov 1999, 4.5.2).
    """

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        core = replica.engine.core
        if not replica.honest or core.me is None:  # an observer has no replica number
            return
        self._check_chain(replica)
        if not core.view_changes:
            return
        leaving = [sender for sender, one in core.view_changes.items() if one.view > core.view and sender != core.me]
        if leaving and (leaving_seats := weigh(replica.world, leaving)) > faults_of(sum(weights_of(replica.world))):
            detail = f"{replica.name} stays in view {core.view}, which others with {leaving_seats} seats have left"
            raise Violation("left-behind", detail, replica.number)

    def _check_chain(self, replica: Replica) -> None:
        """Check that the replica's PREPAREs between its final block and its tip are for blocks on that path."""
        core = replica.engine.core
        ancestor = core.tip if core.active else None
        while ancestor is not None and ancestor.number > core.final.number:
            voted = core.voted.get(ancestor.number, ancestor.hash)  # a height without a vote passes
            if voted != ancestor.hash:
                detail = (
                    f"{replica.name} voted for a block {ancestor.number} in view {core.view} that its tip is not above"
                )
                raise Violation("broken-chain", detail, replica.number)
            ancestor = replica.chain.header(ancestor.parent_hash)


def sizes(engine: PbftEngine) -> Iterable[tuple[str, int, int]]:
    """Return (name, size, limit) of each collection of the engine, for the checker of bounded memory."""
    core, checkpoints = engine.core, engine.checkpoints
    n = len(core.committee.ids)
    window = core.parameters.window  # the number of heights between the watermarks
    votes = 0
    for slot in core.slots.values():  # the message log, with one slot for each height
        votes += len(slot.prepares) + len(slot.commits)
    return (
        ("pbft.slots", len(core.slots), window),
        ("pbft.votes", votes, 2 * n * window),  # a PREPARE and a COMMIT for each replica and height
        ("pbft.voted", len(core.voted), window),
        ("pbft.view-changes", len(core.view_changes), n),
        ("pbft.wanted", len(core.wanted), WANTED_MAX),
        ("pbft.checkpoints", sum(map(len, checkpoints.votes.values())), n * (checkpoints.kept_max + 1)),
        ("pbft.accused", len(engine.ordering.accused), ACCUSED_MAX),
        ("pbft.bodies", len(core.bodies), 2 * window),  # blocks that are stored for a restart until they are final
    )


def views_max(parameters: Parameters, seats: int, calm_ns: int) -> int:
    """Return the most views that a decision may take; `sim.checkers.bounded_views` derives the bound.

    It adds the timeout's doublings up to its cap, the views within the `calm_ns` that the network needs to recover, f
    faulty primaries, and three views: one under way, one entered out of step, and one that decides.
    """
    cap_over_base = -(-parameters.view_timeout_cap_ms // parameters.view_timeout_ms)
    during_recovery = -(-calm_ns // (parameters.view_timeout_cap_ms * MILLISECOND))
    doublings = (cap_over_base - 1).bit_length()  # log2, rounded up
    return doublings + during_recovery + faults_of(seats) + 3


def logged_vote(engine: PbftEngine, message: Message) -> Vote | None:
    """Return the PREPARE or COMMIT in a message if a voter must log it: another replica's, between the watermarks."""
    core = engine.core
    vote = message.vote if isinstance(message, PrePrepare) else message
    if not isinstance(vote, (Prepare, Commit)) or core.me is None:
        return None
    # `low` is the low watermark, and the high one is `window` blocks above it.
    return vote if vote.sender != core.me and 0 < vote.height - core.low <= core.parameters.window else None


def evidence_place(engine: PbftEngine, evidence: bytes) -> tuple[str, int, int, int]:
    """Return the kind, view, height and replica of an equivocation. Raises DecodeError."""
    engine.check_evidence(evidence)  # raises if it is malformed; otherwise it is an RLP list that begins as below
    is_prepare, view, height, sender = (rlp.bytes_to_int(item, size_max=8) for item in rlp.decode_list(evidence)[:4])
    return Prepare.kind if is_prepare else Commit.kind, view, height, sender


# The checks that simulations of whole nodes, and not only of engines, apply by default.
ON_NODES = invariants.OnNodes(
    {"new-views": NewViews},
    sizes=sizes,
    views_max=views_max,
    vote_log=invariants.VoteLog(logged_vote, evidence_place),
    batches=True,  # nodes delay blocks under load to batch transactions
)
