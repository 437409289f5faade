"""Plan `withheld-certificate`: a Byzantine leader completes a certificate alone and shows it during a later proposal.

The leader forges nothing, so it leaves no evidence. The attack may waste its own turn and the next honest leader's.

A *plan* (`plans.LiePlan`) decides who receives each message of a Byzantine replica, the *liar*. A *place* is the index
of a replica in the simulated network, the *world*. A message's *claims* are its signatures.
"""

from collections.abc import Collection, Mapping, Sequence

from raclette.engine.message import Message, author_of, carries_block
from raclette.lab.hunt.engines.plans import PlannedMessage
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND
from raclette.sim.harness.checker import Checker
from raclette.sim.harness.replica import Replica
from raclette.sim.harness.seats import quorum_of

WITHHELD_CERTIFICATE = "withheld-certificate"
# Time from an honest leader's proposal to the arrival of the certificate, in percent of the shortest link delay.
LAGS_PERCENT = (0, 50, 90)


class WithheldCertificate(Checker):
    """Plan that sends proposals to just enough honest replicas for a quorum with the liars, and nothing else.

    Other liars get every message. The latest messages with several signatures are kept, and sent to a few replicas
    whenever an honest leader makes a new proposal. As a checker of the world, the plan sees it at once.
    """

    def __init__(self, replica: Replica, random: Random, duties: Collection[str]) -> None:
        """Control `replica`. Messages of the kinds in `duties` count as proposals, like those with a block."""
        self._replica, self._duties = replica, duties
        world = replica.world
        # The places of honest replicas, in random order.
        self._honest = random.sample(honest := [other.place for other in world.replicas], len(honest))
        voters = [place for place in self._honest if place < len(world.ids)]
        self._proposal_receivers = random.sample(
            voters, max(0, min(len(voters), quorum_of(len(world.ids)) - len(world.liars)))
        )
        self._reveal_count = random.between(1, max(1, len(world.liars)))
        self._lag_percent = random.choice(LAGS_PERCENT)
        # The liar's latest unsent certificate of each message kind.
        self._withheld: dict[str, Message] = {}
        # A new list, since the world may be iterating over the old one.
        world.checkers = [*world.checkers, self]

    def say(self, message: Message, receivers: Sequence[int]) -> Mapping[int, Sequence[PlannedMessage]]:
        """Filter a message that the liar sends: map each place that must not receive it to an empty tuple."""
        if self._is_proposal(self._replica, message):
            return {place: () for place in self._honest if place not in self._proposal_receivers}
        if len({claim.author for claim in message.claims()}) > 1:
            self._withheld[message.kind] = message
        return dict.fromkeys(self._honest, ())

    def said(self, replica: Replica, message: Message) -> None:
        """Observe an honest replica's message; on a new proposal, reveal the withheld certificates."""
        liar, world = self._replica, replica.world
        if not liar.up or not self._withheld or not self._is_proposal(replica, message) or message in replica.sent:
            return
        lag_ns = world.delay[0] * MILLISECOND * self._lag_percent // 100
        for place in [place for place in self._honest if place != replica.place][: self._reveal_count]:
            for withheld in self._withheld.values():
                world.at(lag_ns, world.arrival(liar, world[place], withheld))
        self._withheld.clear()

    def _is_proposal(self, sender: Replica, message: Message) -> bool:
        return (carries_block(message) or message.kind in self._duties) and author_of(message) == sender.node_id


__all__ = ["WITHHELD_CERTIFICATE", "WithheldCertificate"]
