"""Hunt adapter and invariants of HotStuff-2 (Malkhi and Nayak 2023, section 4)."""

from collections.abc import Mapping, Sequence
from typing import Any

from raclette.chain.header import Header
from raclette.engine.effects import Effect
from raclette.engine.events import Event, Received
from raclette.engine.message import Message
from raclette.lab.hunt.engines.latency import Conditions, latency_of_turns
from raclette.lab.hunt.parameters import COMMITTEE_VALUES
from raclette.primitives.randomness import Random
from raclette.protocols.hotstuff.messages import Decision, Standpoint, Vote
from raclette.protocols.hotstuff.parameters import VIEW_DELTAS
from raclette.protocols.kit.lab.adapter import Kit
from raclette.protocols.kit.lab.invariants import Quorums
from raclette.protocols.records import BODY
from raclette.sim.harness.quorum_rules import faults_of, weights_of
from raclette.sim.harness.world import Checker, EngineWorld, Replica, Violation

# A healed world is settled within this many full views: one for each bad leader in a row, one under way when it healed,
# two that make a block final, and one to fetch and order what was left.
VIEWS_TO_SETTLE = 6
ODD_VALUES: Mapping[str, Sequence[Any]] = {
    **COMMITTEE_VALUES,
    "delta_ms": (70, 111, 333),
    "delta_cap_ms": (1_000, 1_777),
    "repeat_ms": (20, 111, 333),
}


class Proofs(Quorums):
    """Invariant: a block is final by certificates of two consecutive views, the second built on the first."""

    def proves(self, replica: Replica, header: Header, proof: object) -> None:
        if not isinstance(proof, Decision):
            raise Violation("certificates", f"block {header.number}: no decision", replica.number)
        first, second = proof.first.word, proof.second.word
        if not first.round == second.round - 1 == second.below:
            detail = f"block {header.number}: final by view {first.round} and view {second.round} on {second.below}"
            raise Violation("certificates", detail, replica.number)


class Locks(Checker):
    """Invariant: an honest replica never votes on a lower certificate than one that it voted on or received."""

    def __init__(self) -> None:
        # Its last vote counts after a crash, too; what was only shown does not.
        self._voted: dict[int, Vote] = {}
        self._shown: dict[tuple[int, int], int] = {}

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if replica.honest:
            self._judge(replica, replica.engine.said(Vote))
            told = event.message if isinstance(event, Received) else None
            if isinstance(told, Standpoint) and told.high is not None:
                place = replica.number, replica.boots
                self._shown[place] = max(told.high.word.round, self._shown.get(place, 0))

    def _judge(self, replica: Replica, vote: Vote | None) -> None:
        """Check the replica's last vote, read from its engine: a leader of consecutive views does not send it."""
        last = self._voted.get(replica.number)
        if vote is None or (last is not None and vote.round <= last.round):
            return
        known = max(0 if last is None else last.below, self._shown.get((replica.number, replica.boots), 0))
        if vote.below < known:
            detail = f"{replica.name} votes on the certificate of view {vote.below}, and knows that of {known}"
            raise Violation("view-base", detail, replica.number)
        self._voted[replica.number] = vote


class Recorded(Checker):
    """Invariant: a block is on disk before a vote for it is sent (HS-43), also if it was proposed AGAIN."""

    def said(self, replica: Replica, message: Message) -> None:
        block = replica.chain.block(message.block_hash) if isinstance(message, Vote) else None
        if block is not None and block.number > replica.height and BODY + block.hash not in replica.disk.records:
            detail = f"{replica.name} votes for block {block.number}, which is not on its disk"
            raise Violation("unrecorded-vote", detail, replica.number)


class HotStuff(Kit):
    """The hunt's adapter for HotStuff-2."""

    protocol = "hotstuff"
    kinds = ("proposal", "again", "vote", "timeout", "standpoint", "settled", "standing", "sync")
    phases = ("proposal", "vote", "again", "timeout")
    duties = ("again",)
    quorums = Proofs
    odd_values = ODD_VALUES
    may_be_clocked = False

    def draw_parameters(self, random: Random) -> dict[str, Any]:
        delta = random.choice((40, 100, 100, 300))
        return {"delta_ms": delta, "delta_cap_ms": delta * random.choice((4, 16))}

    def draw_node_parameters(self, random: Random, plain: bool) -> dict[str, Any]:
        delta = random.choice((70, 170, 330))
        given: dict[str, Any] = {"delta_ms": delta, "delta_cap_ms": delta * 8}
        if not plain:
            given["repeat_ms"] = random.choice((20, 250))
        return given

    def unit_ms(self, drawn: Mapping[str, Any]) -> int:
        return VIEW_DELTAS * int(drawn["delta_ms"])

    def checkers(self) -> list[Checker]:
        return [*super().checkers(), Locks(), Recorded()]

    def latency_max_ms(self, conditions: Conditions) -> int:
        """Return the latency limit of rotating leaders (`steady.Paced`)."""
        return latency_of_turns(self.unit_ms(conditions.parameters), conditions)

    def patience_ms(self, world: EngineWorld) -> int:
        """Derive the time to settle from the cap of Delta and the number of tolerated faults."""
        cap: int = world.parameters["delta_cap_ms"]
        return (faults_of(sum(weights_of(world))) + VIEWS_TO_SETTLE) * VIEW_DELTAS * cap + 2_000


ADAPTER = HotStuff
