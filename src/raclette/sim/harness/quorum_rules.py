"""Reference implementation of quorums, leader rotation and timeouts, against which invariants check an engine.

The rules are computed here from the simulation's (the *world's*) parameters, so that a faulty engine cannot confirm
itself. In the `require_*` functions, `replica` is the one under test, which a `Violation` blames, and `what` names the
checked certificate in its message.

- A *seat* is a unit of voting weight. A replica may own several, and all rules count seats.
- With `lies`, the protocol tolerates f = (n - 1) // 3 Byzantine seats of n, and any two quorums share f + 1. Without,
  it tolerates only crashes, and a quorum is a majority.
- A *turn* is one leader's view or round. A *claim* is a signature with its author and the signed digest.
- A replica's `number` is the index of its key in the committee `world.ids`. Its `place` is its index in the simulation.
"""

from abc import ABC, abstractmethod
from collections.abc import Collection, Mapping, Sequence, Set
from typing import TYPE_CHECKING, Any, ClassVar

from raclette.engine.effects import Effect, Finalize, SetTimer
from raclette.engine.events import Event
from raclette.primitives.signing import Claim
from raclette.primitives.units import MILLISECOND
from raclette.sim.harness.checker import Checker, Violation
from raclette.sim.harness.seats import faults_of, quorum_of

if TYPE_CHECKING:
    from raclette.sim.harness.replica import Replica
    from raclette.sim.harness.world import EngineWorld


def committee_parameters(drawn: Mapping[str, Any], ids: Sequence[bytes]) -> dict[str, Any]:
    """Return the randomly `drawn` protocol parameters with `ids` as the validators.

    Surplus weights are cut off, since the minimisation of a failing run may have removed replicas.
    """
    weights = {"weights": drawn["weights"][: len(ids)]} if "weights" in drawn else {}
    return {**drawn, **weights, "validators": ["0x" + node_id.hex() for node_id in ids]}


def weights_of(world: EngineWorld) -> Sequence[int]:
    """Return the seats by replica number, one each by default. Not for protocols that elect their committees."""
    return world.parameters.get("weights") or [1] * len(world.ids)


def weigh(world: EngineWorld, numbers: Collection[int]) -> int:
    """Return the seats of these replicas, each counted once."""
    weights = weights_of(world)
    return sum(map(weights.__getitem__, set(numbers)))


def is_quorum(world: EngineWorld, numbers: Collection[int], *, lies: bool = True) -> bool:
    """Return whether these replicas own a quorum of seats; without `lies` that is a majority."""
    return weigh(world, numbers) >= quorum_of(sum(weights_of(world)), lies=lies)


def require_weight(replica: Replica, what: str, held: int, total: int, needed: int, unit: str = "seats") -> None:
    """Raise Violation if the signers of `what` hold less than `needed` of `total` units."""
    if held < needed:
        raise Violation("certificates", f"{what} has signatures of only {held} of {total} {unit}", replica.number)


def require_signers(
    replica: Replica, signers: Set[bytes], what: str, *, lies: bool = True, quorum: int | None = None
) -> None:
    """Raise Violation unless these node ids all belong to the genesis committee and own a quorum of its seats.

    `quorum` is the number of seats needed, for a certificate with a threshold of its own.
    """
    seats = dict(zip(replica.world.ids, weights_of(replica.world), strict=False))
    if not signers <= seats.keys():
        raise Violation("certificates", f"{what} has a signer that is not a validator", replica.number)
    total = sum(seats.values())
    held = sum(seats[signer] for signer in signers)
    unit = "validators" if total == len(seats) else "seats"
    require_weight(replica, what, held, total, quorum or quorum_of(total, lies=lies), unit)


def signers_of(replica: Replica, claims: Sequence[Claim], what: str) -> set[bytes]:
    """Return the authors of the claims. Raise Violation if a signature is invalid."""
    if not all(map(replica.world.signatures.holds, claims)):
        raise Violation("certificates", f"{what} has an invalid signature", replica.number)
    return {claim.author for claim in claims}


def require_quorum(replica: Replica, claims: Sequence[Claim], what: str, *, lies: bool = True) -> None:
    """Raise Violation unless the claims are valid signatures of a quorum of distinct replicas."""
    require_signers(replica, signers_of(replica, claims, what), what, lies=lies)


def turns_of(weights: Sequence[int], *, alternate: bool) -> list[int]:
    """Return the leader of each turn of a rotation, which has one turn for each seat.

    A replica's turns are consecutive, or with `alternate` spread out by smooth weighted round-robin. The weights (2, 1)
    give [0, 0, 1], or with `alternate` [0, 1, 0].
    """
    if not alternate:
        return [number for number, seats in enumerate(weights) for _ in range(seats)]
    # In each turn, all replicas gain their seats in points. The one with most leads, and pays the total of all seats.
    points, turns = [0] * len(weights), list[int]()
    while len(turns) < sum(weights):
        for number, seats in enumerate(weights):
            points[number] += seats
        leader = max(range(len(weights)), key=lambda number: (points[number], -number))  # lowest number in a tie
        points[leader] -= sum(weights)
        turns.append(leader)
    return turns


def require_turn(replica: Replica, leader: int, turn: int) -> None:
    """Raise Violation unless replica number `leader` leads that turn."""
    parameters = replica.world.parameters
    turns = turns_of(weights_of(replica.world), alternate=parameters.get("alternate", False))
    if turns[turn % len(turns)] != leader:
        detail = f"replica {leader} leads turn {turn}, which is that of replica {turns[turn % len(turns)]}"
        raise Violation("leaders", detail, replica.number)


class Patience(Checker, ABC):
    """Invariant: a replica waits for a leader exactly as long as exponential back-off prescribes.

    The timeout is min(base * 2**doublings, cap). Each failed leader adds a doubling, unless the cap is reached. Engines
    have two freedoms: a finalisation may undo one doubling, and the cap may double once per f+1 turns that time out.

    The checker sees only effects, so it tracks the range of possible doublings, and narrows it when the timer is set.
    With a base of 100 ms and a high cap, two failed leaders and a finalisation leave 1 to 2 doublings. A timer of
    200 ms then narrows that to 1, while one of 100 ms is a violation.

    A protocol's subclass sets `timer` and `unit`, and implements `gives_up`.
    """

    # Name of the engine's timer that waits for a leader.
    timer: ClassVar[str]
    # Prefix of the parameters `<unit>_ms` (the base timeout) and `<unit>_cap_ms` (its cap).
    unit: ClassVar[str]
    # The multiples of the timeout to which the timer may be set.
    spans: ClassVar[Sequence[int]] = (1,)

    def __init__(self) -> None:
        # By place: (the replica's starts so far, fewest possible doublings, most possible doublings, lost turns).
        # *Lost turns* counts the events in which it gave up, and bounds how far its cap may have grown.
        self._known: dict[int, tuple[int, int, int, int]] = {}

    @abstractmethod
    def gives_up(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> bool:
        """Return whether the replica timed out on one more leader in this event."""

    def must_double(self, replica: Replica) -> bool:
        """Return whether the leader that the replica has just given up must double its timeout, and not only may."""
        return True

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        """Check the effects of one event; the harness calls this after each. The timer's last setting counts."""
        if not replica.honest:
            return
        finalizes, delay = False, None
        for effect in effects:
            if isinstance(effect, SetTimer):
                if effect.name == self.timer:
                    delay = effect.delay
            elif isinstance(effect, Finalize):
                finalizes = True
        gave_up = self.gives_up(replica, event, effects)
        if finalizes or gave_up or delay is not None:
            self._follow(replica, delay, finalizes=finalizes, gave_up=gave_up)

    def _follow(self, replica: Replica, delay: int | None, *, finalizes: bool, gave_up: bool) -> None:
        """Update the range of doublings after an event, and check the `delay` to which it set the timer.

        `delay` is in ns; None if the timer was not set.
        """
        parameters, weights = replica.world.parameters, weights_of(replica.world)
        base_ms, cap_ms = parameters[f"{self.unit}_ms"], parameters[f"{self.unit}_cap_ms"]
        boots, min_doublings, max_doublings, lost_turns = self._known.get(replica.place, (0, 0, 0, 0))
        # A restart resets the back-off.
        if boots != replica.boots:
            min_doublings = max_doublings = lost_turns = 0
        if finalizes:
            min_doublings = max(0, min_doublings - 1)  # undoing is optional, so the maximum stays
            if base_ms << max_doublings <= cap_ms:  # the timeout is certainly within the configured cap again
                lost_turns = 0
        if gave_up:
            lost_turns += 1
        # A failed leader counts as one turn for each of its seats. For an upper bound, assume the heaviest leader.
        max_cap_doublings = lost_turns * max(weights) // (faults_of(sum(weights)) + 1)
        possible_caps = [cap_ms << cap_doublings for cap_doublings in range(max_cap_doublings + 1)]
        highest_cap = possible_caps[-1]
        if gave_up:
            # The timeout must double if it is below the lowest possible cap, and may if it is below the highest.
            if self.must_double(replica) and base_ms << min_doublings < cap_ms:
                min_doublings += 1
            if base_ms << max_doublings < highest_cap:
                max_doublings += 1
        if delay is not None:
            # The timeouts, in whole ms, of which the delay is an allowed multiple.
            timeouts_ms = [
                delay // (multiple * MILLISECOND) for multiple in self.spans if not delay % (multiple * MILLISECOND)
            ]
            # Keep the doublings for which one of them equals min(doubled base, cap) with some possible cap.
            possible_doublings = [
                doublings
                for doublings in range(min_doublings, max_doublings + 1)
                for timeout in timeouts_ms
                if (timeout == base_ms << doublings and timeout <= highest_cap)
                or (timeout < base_ms << doublings and timeout in possible_caps)
            ]
            if not possible_doublings:
                delay_ms = delay // MILLISECOND
                expected = f"{min_doublings} to {max_doublings} doublings of {base_ms} ms, at most {highest_cap}"
                raise Violation(
                    "patience", f"{replica.name} waits {delay_ms} ms for a leader: {expected}", replica.number
                )
            min_doublings, max_doublings = possible_doublings[0], possible_doublings[-1]
        self._known[replica.place] = replica.boots, min_doublings, max_doublings, lost_turns


__all__ = [
    "Patience",
    "committee_parameters",
    "faults_of",
    "is_quorum",
    "quorum_of",
    "require_quorum",
    "require_signers",
    "require_turn",
    "require_weight",
    "signers_of",
    "turns_of",
    "weigh",
    "weights_of",
]
