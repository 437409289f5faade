"""Reference implementation of quorums, leader rotation and timeouts, against which invariants check an engine.

A *seat* is a unit of voting weight. A replica may own several, and all rules count seats. A *turn* is one leader's view
or round. A *claim* is a signature with its author and the signed digest. The argument `lies` is True for a protocol
that tolerates Byzantine replicas, and False for one that tolerates only crashes.

A replica's *number* is its index in the committee. `what` names the checked certificate in a violation's message.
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


def weights_of(world: "EngineWorld") -> Sequence[int]:
    """Return each replica's seats, for a committee in genesis."""
    return world.parameters.get("weights") or [1] * len(world.ids)


def weigh(world: "EngineWorld", numbers: Collection[int]) -> int:
    """Return the seats of these replicas, each counted once."""
    weights = weights_of(world)
    return sum(map(weights.__getitem__, set(numbers)))


def is_quorum(world: "EngineWorld", numbers: Collection[int], *, lies: bool = True) -> bool:
    """Return whether these replicas own a quorum of seats; without `lies` that is a majority."""
    return weigh(world, numbers) >= quorum_of(sum(weights_of(world)), lies=lies)


def require_weight(replica: "Replica", what: str, held: int, total: int, needed: int, unit: str = "seats") -> None:
    """Raise Violation if the signers of `what` hold less than `needed` of `total` units."""
    if held < needed:
        raise Violation("certificates", f"{what} has signatures of only {held} of {total} {unit}", replica.number)


def require_signers(
    replica: "Replica", signers: Set[bytes], what: str, *, lies: bool = True, quorum: int | None = None
) -> None:
    """Raise Violation unless these node ids all belong to the genesis committee and own a quorum of its seats.

    `quorum` replaces the usual size.
    """
    seats = dict(zip(replica.world.ids, weights_of(replica.world), strict=False))
    if not signers <= seats.keys():
        raise Violation("certificates", f"{what} has a signer that is not a validator", replica.number)
    total = sum(seats.values())
    held, unit = sum(seats[signer] for signer in signers), "validators" if total == len(seats) else "seats"
    require_weight(replica, what, held, total, quorum or quorum_of(total, lies=lies), unit)


def signers_of(replica: "Replica", claims: Sequence[Claim], what: str) -> set[bytes]:
    """Return the authors of the claims. Raise Violation if a signature is invalid."""
    if not all(map(replica.world.signatures.holds, claims)):
        raise Violation("certificates", f"{what} has an invalid signature", replica.number)
    return {claim.author for claim in claims}


def require_quorum(replica: "Replica", claims: Sequence[Claim], what: str, *, lies: bool = True) -> None:
    """Raise Violation unless the claims are valid signatures of a quorum of distinct replicas."""
    require_signers(replica, signers_of(replica, claims, what), what, lies=lies)


def turns_of(weights: Sequence[int], *, alternate: bool) -> list[int]:
    """Return the leader of each turn of a rotation, which has one turn for each seat.

    A replica's turns are consecutive, or with `alternate` spread out by smooth weighted round-robin.
    """
    if not alternate:
        return [number for number, seats in enumerate(weights) for _ in range(seats)]
    # In each turn, all replicas gain their seats in points. The one with most leads, and pays the total of all seats.
    points, turns = [0] * len(weights), list[int]()
    while len(turns) < sum(weights):
        for number, seats in enumerate(weights):
            points[number] += seats
        leader = max(range(len(weights)), key=lambda number: (points[number], -number))
        points[leader] -= sum(weights)
        turns.append(leader)
    return turns


def require_turn(replica: "Replica", leader: int, turn: int) -> None:
    """Raise Violation unless replica number `leader` leads that turn."""
    parameters = replica.world.parameters
    turns = turns_of(weights_of(replica.world), alternate=parameters.get("alternate", False))
    if turns[turn % len(turns)] != leader:
        detail = f"replica {leader} leads turn {turn}, which is that of replica {turns[turn % len(turns)]}"
        raise Violation("leaders", detail, replica.number)


class Patience(Checker, ABC):
    """Invariant: a replica waits for a leader exactly as long as exponential back-off prescribes.

    The timeout is the base, doubled for each failed leader, up to the cap; each finalisation may undo one doubling. The
    cap itself doubles at most once per f+1 turns that time out. The checker cannot tell whether an engine has undone a
    doubling, so it tracks the range of possible numbers of doublings, and narrows it whenever the timer is set.
    """

    # Name of the engine's timer that waits for a leader.
    timer: ClassVar[str]
    # Prefix of the parameters `<unit>_ms` (the base timeout) and `<unit>_cap_ms` (its cap).
    unit: ClassVar[str]
    # The multiples of the timeout to which the timer may be set.
    spans: ClassVar[Sequence[int]] = (1,)

    def __init__(self) -> None:
        # Replica's index -> (boot count, fewest and most doublings, turns lost since the timeout was below the cap).
        self._known: dict[int, tuple[int, int, int, int]] = {}

    @abstractmethod
    def gives_up(self, replica: "Replica", event: Event, effects: tuple[Effect, ...]) -> bool:
        """Return whether the replica timed out on one more leader in this event."""

    def after(self, replica: "Replica", event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest:
            return
        finalizes, delay = False, None
        for effect in effects:
            if isinstance(effect, SetTimer):
                delay = effect.delay if effect.name == self.timer else delay
            elif isinstance(effect, Finalize):
                finalizes = True
        gave_up = self.gives_up(replica, event, effects)
        if finalizes or gave_up or delay is not None:
            self._follow(replica, delay, finalizes=finalizes, gave_up=gave_up)

    def _follow(self, replica: "Replica", delay: int | None, *, finalizes: bool, gave_up: bool) -> None:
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
            # One doubling may be undone. The count of lost turns restarts only if the timeout cannot be above the first
            # cap.
            min_doublings = max(0, min_doublings - 1)
            lost_turns = 0 if base_ms << max_doublings <= cap_ms else lost_turns
        lost_turns += gave_up
        # The values that the cap may have by now. A failed leader counts as one turn for each of its seats.
        possible_caps = [
            cap_ms << cap_doublings
            for cap_doublings in range(lost_turns * max(weights) // (faults_of(sum(weights)) + 1) + 1)
        ]
        if gave_up:
            # The timeout must double if it is below the lowest possible cap, and may if it is below the highest.
            if base_ms << min_doublings < cap_ms:
                min_doublings += 1
            if base_ms << max_doublings < possible_caps[-1]:
                max_doublings += 1
        if delay is not None:
            # The timeouts that can give this delay. One fits if it is the doubled base, or a cap below that.
            timeouts_ms = [
                delay // (multiple * MILLISECOND) for multiple in self.spans if not delay % (multiple * MILLISECOND)
            ]
            possible_doublings = [
                doublings
                for doublings in range(min_doublings, max_doublings + 1)
                for timeout in timeouts_ms
                if (timeout == base_ms << doublings and timeout <= possible_caps[-1])
                or (timeout < base_ms << doublings and timeout in possible_caps)
            ]
            if not possible_doublings:
                delay_ms = delay // MILLISECOND
                expected = f"{min_doublings} to {max_doublings} doublings of {base_ms} ms, at most {possible_caps[-1]}"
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
