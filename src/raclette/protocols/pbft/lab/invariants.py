"""Invariants of PBFT engines, computed from the committee's size without the engine under test.

Source: Castro & Liskov 1999 (n, f, quorum: sections 3 and 4.2; choice of the new view: 4.4).
"""

from collections.abc import Sequence

from raclette.chain.block import Block
from raclette.engine.effects import Broadcast, Effect
from raclette.engine.events import Event, Started
from raclette.engine.message import Message
from raclette.primitives.errors import InvalidCertificate
from raclette.primitives.signing import Claim
from raclette.protocols.core import WANTED_MAX
from raclette.protocols.pbft.evidence import check_evidence
from raclette.protocols.pbft.lab.new_views import new_view_faults
from raclette.protocols.pbft.messages import Commit, NewView, Prepare, PrePrepare, ViewChange, Vote
from raclette.protocols.pbft.timers import VIEW
from raclette.sim.harness import invariants
from raclette.sim.harness import quorum_rules as seats
from raclette.sim.harness.quorum_rules import (
    faults_of,
    is_quorum,
    require_quorum,
    require_turn,
    weigh,
    weights_of,
)
from raclette.sim.harness.world import Checker, Replica, Violation


class Certificates(Checker):
    """Invariant: final blocks have valid signatures of a quorum; prepared and checkpoint certificates have one."""

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        if not certificate:
            return  # far below its proof: a descendant's certificate covers it
        try:
            claims = replica.engine.check_certificate(block.header, certificate)
        except InvalidCertificate as fault:
            raise Violation("certificates", f"block {block.number}: {fault}", replica.number) from fault
        require_quorum(replica, claims, f"block {block.number}")

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest or not effects:
            return
        core = replica.engine.core
        for what, certificate in (("prepared", core.prepared), ("checkpoint", core.checkpoint)):
            if certificate is not None and not is_quorum(replica.world, [number for number, _ in certificate.votes]):
                detail = f"{replica.name} holds block {certificate.height} {what} by {len(certificate.votes)} votes"
                raise Violation("certificates", detail, replica.number)


class Honesty(Checker):
    """Invariant on what an honest replica signs, even across a crash.

    It never signs two different PREPAREs or COMMITs for one (view, height), and never votes in a view that it has left.
    It has one base per view (PBFT-34, 41) and never votes below it, which lets one certificate cover a block's whole
    ancestry (spec/pbft.md).
    """

    def __init__(self) -> None:
        self.said_hash: dict[tuple[str, int, int, int], bytes] = {}
        self.left: dict[int, int] = {}
        self.bases: dict[tuple[int, int], tuple[int, bytes]] = {}

    def said(self, replica: Replica, message: Message) -> None:
        if isinstance(message, PrePrepare):
            message = message.vote
        if isinstance(message, Prepare | Commit):
            self._vote(replica, message)
        elif isinstance(message, ViewChange):
            self.left[replica.number] = max(message.view, self.left.get(replica.number, 0))

    def _vote(self, replica: Replica, vote: Vote) -> None:
        place = (vote.kind, vote.view, vote.height, replica.number)
        first = self.said_hash.setdefault(place, vote.block_hash)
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


class Evidence(invariants.Evidence):
    """Checker of the evidence of PBFT."""

    def claims(self, replica: Replica, evidence: bytes) -> Sequence[Claim]:
        return check_evidence(replica.engine.core.committee, evidence)


class NewViews(Checker):
    """Invariant: a view is entered by a quorum's VIEW-CHANGEs, or by a commit certificate.

    It continues on the highest-ranked block that those VIEW-CHANGEs show as prepared.
    """

    def __init__(self) -> None:
        self.seen: dict[int, object] = {}

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest or not effects:
            return
        core = replica.engine.core
        proof = core.new_view
        if proof is None or not core.active or proof.view != core.view or self.seen.get(replica.place) is proof:
            return  # while changing views, the current one's proof was already checked
        self.seen[replica.place] = proof
        for name, detail in new_view_faults(core, proof, weights_of(replica.world)):
            raise Violation(name, f"{replica.name} {detail}", replica.number)


class Leaders(Checker):
    """Invariant: only a view's primary proposes in it or sends its NEW-VIEW (PBFT-2, PBFT-75)."""

    def said(self, replica: Replica, message: Message) -> None:
        if isinstance(message, PrePrepare | NewView):
            require_turn(replica, message.sender, message.view)


class Patience(seats.Patience):
    """Invariant of view timeouts; a retransmitted VIEW-CHANGE counts once."""

    timer = VIEW
    unit = "view_timeout"

    def __init__(self) -> None:
        super().__init__()
        self._left: dict[int, int] = {}

    def gives_up(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> bool:
        messages = [effect.message for effect in effects if isinstance(effect, Broadcast)]
        left = max((message.view for message in messages if isinstance(message, ViewChange)), default=0)
        before = self._left.get(replica.place, 0)
        self._left[replica.place] = max(left, before)
        return left > before and not isinstance(event, Started)


class Memory(Checker):
    """The log stays between the watermarks, and all other collections within the bounds that the protocol states."""

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest:
            return
        core = replica.engine.core
        window, size = core.parameters.window, len(core.committee.ids)
        if len(core.slots) > window or len(core.voted) > window:
            raise Violation("memory", f"{replica.name} keeps {len(core.slots)} heights of {window}", replica.number)
        if len(core.view_changes) > size:
            raise Violation("memory", f"{replica.name} keeps {len(core.view_changes)} view changes", replica.number)
        if len(core.wanted) > WANTED_MAX:
            raise Violation("memory", f"{replica.name} asks for {len(core.wanted)} blocks at once", replica.number)


class Company(Checker):
    """Invariant: a replica's votes in a view form one chain from the base (spec/pbft.md), and it keeps up.

    It never stays below a view for which f+1 others have left (Castro & Liskov 1999, 4.5.2).
    """

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        core = replica.engine.core
        if not replica.honest or core.me is None:
            return
        self._check_chain(replica)
        world = replica.world
        leaving = [sender for sender, change in core.view_changes.items() if change.view > core.view]
        ahead = weigh(world, [sender for sender in leaving if sender != core.me])
        if ahead > faults_of(sum(weights_of(world))):
            detail = f"{replica.name} stays in view {core.view}, which others with {ahead} seats have left"
            raise Violation("left-behind", detail, replica.number)

    def _check_chain(self, replica: Replica) -> None:
        core = replica.engine.core
        step = core.tip if core.active else None
        while step is not None and step.number > core.final.number:
            voted = core.voted.get(step.number, step.hash)
            if voted != step.hash:
                detail = f"{replica.name} voted for a block {step.number} in view {core.view} that its tip is not above"
                raise Violation("broken-chain", detail, replica.number)
            step = replica.chain.header(step.parent_hash)
