"""Stateful Byzantine strategies (plans): what each receiver gets depends on earlier messages.

A `lies.Lie` replaces single messages. A plan sees all messages of one replica in order, and decides for each receiver
what arrives and when. Its messages may all be valid, leaving no evidence, and still stall honest replicas.

An adapter's attribute `plans` maps names to functions (replica, random) that return a `LiePlan`. Those in `PLANS` fit
every protocol. Schedules draw from both (`draw.with_plans`).

An *adapter* describes a protocol to the hunt, and a *place* is the index of a replica in the simulated network.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple, Protocol

from raclette.engine.message import Message
from raclette.primitives.randomness import Random

if TYPE_CHECKING:
    from raclette.sim.harness.replica import Replica

# Messages that a plan keeps hidden; older ones are sent like any other.
HIDDEN_MAX = 64


class PlannedMessage(NamedTuple):
    """One message for one receiver, sent `delay_ms` later than the honest engine would."""

    message: Message
    delay_ms: int = 0


class LiePlan(Protocol):
    """State of one Byzantine replica that follows a plan."""

    def say(self, message: Message, receivers: Sequence[int]) -> Mapping[int, Sequence[PlannedMessage]]:
        """Return the replacements for `message` by receiver's place; missing receivers get `message`."""


MakePlan = Callable[["Replica", Random], LiePlan]


class HiddenBase:
    """Plan that withholds every other own message of each kind (the *base*), and sends its successor to all.

    One chosen receiver gets both, possibly late, and can build on them. The others must fetch the base elsewhere.
    """

    def __init__(self, replica: Replica, random: Random) -> None:
        self._replica, self._random = replica, random
        self._hidden: list[Message] = []
        # The place that gets the hidden messages; -1 until it is drawn.
        self._chosen_receiver = -1
        # Kinds whose last message was hidden, so that the next one is sent.
        self._kinds_to_reveal: set[str] = set()

    def say(self, message: Message, receivers: Sequence[int]) -> Mapping[int, Sequence[PlannedMessage]]:
        if message in self._hidden:
            # A retransmission of a hidden message.
            return {place: () for place in receivers if place != self._chosen_receiver}
        if not any(claim.author == self._replica.node_id for claim in message.claims()):
            return {}  # the replica has not signed this message
        if message.kind not in self._kinds_to_reveal:
            self._kinds_to_reveal.add(message.kind)
            self._hidden = [*self._hidden, message][-HIDDEN_MAX:]
            return dict.fromkeys(receivers, ())
        self._kinds_to_reveal.remove(message.kind)
        if self._chosen_receiver not in receivers:
            self._chosen_receiver = self._random.choice(receivers) if receivers else -1
        delay_ms = self._random.choice((0, 20, 100))
        # Messages of other kinds may have pushed the hidden one out.
        base = [item for item in self._hidden if item.kind == message.kind][-1:]
        # Without receivers the key is -1, which matches no place.
        return {self._chosen_receiver: tuple(PlannedMessage(item, delay_ms) for item in (*base, message))}


class SlowAnswers:
    """Plan that delays every message by one fixed time, between 10 ms and a second."""

    def __init__(self, replica: Replica, random: Random) -> None:
        self._delay_ms = random.choice((10, 50, 200, 1_000))

    def say(self, message: Message, receivers: Sequence[int]) -> Mapping[int, Sequence[PlannedMessage]]:
        return {place: (PlannedMessage(message, self._delay_ms),) for place in receivers}


class WithholdFromHalf:
    """Plan that withholds each message from a random half of the receivers."""

    def __init__(self, replica: Replica, random: Random) -> None:
        self._random = random

    def say(self, message: Message, receivers: Sequence[int]) -> Mapping[int, Sequence[PlannedMessage]]:
        return dict.fromkeys(self._random.sample(receivers, len(receivers) // 2), ())


PLANS: Mapping[str, MakePlan] = {
    "hidden-base": HiddenBase,
    "slow-answers": SlowAnswers,
    "half-heard": WithholdFromHalf,
}


def plans_of(adapter: object) -> Mapping[str, MakePlan]:
    """Return all plans that fit an adapter's protocol, by name."""
    return {**PLANS, **getattr(adapter, "plans", {})}


__all__ = ["PLANS", "LiePlan", "MakePlan", "PlannedMessage", "plans_of"]
