"""Byzantine behaviour in a running schedule: single lies, retorts, plans and unsolicited messages.

A *liar* is a Byzantine replica: it runs an honest engine, whose messages the simulated network (*world*) passes through
`Liars`. A *lie* replaces an outgoing message by forgeries, and a *retort* answers a received one; the protocol's
`Adversary` makes both. A *plan* is a stateful strategy that delays or withholds messages.

A *place* is the index of an engine instance. A step begins at `at` and lasts for `lasting` virtual ms (0: no end).
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

from raclette.engine.message import Message, carries_block
from raclette.lab.hunt.engines.plans import LiePlan, plans_of
from raclette.lab.hunt.engines.unasked_messages import Unsolicited, unsolicited_messages
from raclette.lab.hunt.engines.withheld_certificates import WITHHELD_CERTIFICATE, WithheldCertificate
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND
from raclette.sim.harness.adapter import Adapter
from raclette.sim.harness.adversary import Adversary
from raclette.sim.harness.world import EngineWorld, Replica

_STREAM_TRICKS, _STREAM_PLANS = 1 << 50, 1 << 49
# The most messages that one `Lie` step answers. Without a limit, liars could answer each other's retorts forever.
RETORTS_MAX = 20


@dataclass(frozen=True, slots=True)
class Lie:
    """Step in which the Byzantine instance at `place` sends forged messages to the places in `fooled`.

    `lie` is the name of a lie or of a retort.
    A `dutiful` lie never replaces a message with a block, or another message that a leader must send.
    """

    at: int
    lasting: int
    place: int
    lie: str
    fooled: tuple[int, ...]
    dutiful: bool = False


@dataclass(frozen=True, slots=True)
class Plan:
    """The liar at `place` follows the plan called `plan` (see `plans` and `withheld_certificates`)."""

    at: int
    lasting: int
    place: int
    plan: str


class Liars:
    """Controller of a world's Byzantine instances. `lies` and `plans` are the active steps; `tally` counts uses."""

    def __init__(self, world: EngineWorld, adapter: Adapter, tally: Counter[str]) -> None:
        self.lies: list[Lie] = []
        self.plans: list[Plan] = []
        self._world, self._adapter, self._tally = world, adapter, tally
        self._adversaries: dict[int, Adversary[Any]] = {}
        # The state of each plan that has begun, by (start time, place, name).
        self._strategies: dict[tuple[int, int, str], LiePlan] = {}
        self._retort_counts: Counter[Lie] = Counter()

    def twist(self, sender: Replica, message: Message) -> Mapping[int, list[Message]] | None:
        """Return each receiver's replacements for a message (see `world.Twist`). Plans override single lies."""
        for plan in self.plans:
            if plan.place == sender.place:
                return self._apply_plan(plan, sender, message)
        replacements: dict[int, list[Message]] = {}
        for lie in self.lies:
            if lie.dutiful and (carries_block(message) or message.kind in self._adapter.duties):
                continue
            # The protocol's adapter maps each lie to the kinds of messages that it can replace.
            if lie.place == sender.place and message.kind in self._adapter.lies.get(lie.lie, ()):
                forged = list(self._adversary(sender).lies(lie.lie, message))
                self._tally[f"lie:{lie.lie}"] += 1
                for place in lie.fooled:
                    replacements.setdefault(place, forged)
        return replacements or None

    def _apply_plan(self, plan: Plan, sender: Replica, message: Message) -> Mapping[int, list[Message]]:
        """Apply a plan to a message: schedule the delayed messages, and return the immediate ones by receiver."""
        key = plan.at, plan.place, plan.plan
        strategy = self._strategies.get(key)
        if strategy is None:
            random = Random(self._world.seed, _STREAM_PLANS + sender.place)
            make_withholder = partial(WithheldCertificate, duties=self._adapter.duties)
            make_strategy = make_withholder if plan.plan == WITHHELD_CERTIFICATE else plans_of(self._adapter)[plan.plan]
            strategy = self._strategies[key] = make_strategy(sender, random)
        self._tally[f"plan:{plan.plan}"] += 1
        receivers = [instance.place for instance in self._world.instances if instance is not sender]
        replacements: dict[int, list[Message]] = {}
        for place, planned in strategy.say(message, receivers).items():
            replacements[place] = [item.message for item in planned if not item.delay_ms]
            for delayed in planned:
                if delayed.delay_ms:
                    # `tell` delivers a message only if it decodes and its signatures are valid; `at` takes a delay.
                    send = partial(self._world.tell, sender, self._world[place], delayed.message)
                    self._world.at(delayed.delay_ms * MILLISECOND, send)
        return replacements

    def overhear(self, replica: Replica, message: Message) -> None:
        """Show a received message to the adversary, and send its retorts."""
        self._adversary(replica).overhear(message)
        for lie in self.lies:
            if (
                lie.place == replica.place
                and lie.lie in self._adapter.retorts
                and self._retort_counts[lie] < RETORTS_MAX
            ):
                answers = self._adversary(replica).retorts(lie.lie, message)
                self._retort_counts[lie] += bool(answers)
                for answer in answers:
                    self._tally[f"lie:{lie.lie}"] += 1
                    for place in lie.fooled:
                        if place < len(self._world.instances) and place != replica.place:
                            self._world.tell(replica, self._world[place], answer)

    def renew_retorts(self) -> None:
        """Allow each lie `RETORTS_MAX` further answers."""
        self._retort_counts.clear()

    def send_unsolicited(self, step: Unsolicited) -> None:
        """Send a step's unsolicited messages."""
        liar = self._world[step.place]
        for forged in unsolicited_messages(self._world, step) if liar.up else ():
            self._tally[f"babble:{step.trick}"] += 1
            for place in step.to:
                if place < len(self._world.instances) and place != step.place:
                    for _ in range(step.times):
                        self._world.tell(liar, self._world[place], forged)

    def _adversary(self, replica: Replica) -> Adversary[Any]:
        if replica.place not in self._adversaries:
            random = Random(self._world.seed, _STREAM_TRICKS + replica.place)
            self._adversaries[replica.place] = self._adapter.make_adversary(replica, random)
        return self._adversaries[replica.place]


__all__ = ["Liars", "Lie", "Plan"]
