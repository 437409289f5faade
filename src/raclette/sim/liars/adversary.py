"""The Byzantine node `adversary`: the protocol's own message forger, around the engine of a whole node.

Each protocol has such an *adversary* for the hunt (randomised testing). Its *lies* are named ways to falsify an
outgoing message, and its *retorts* named ways to answer an incoming one. Half of the other nodes, the *deceived*,
receive these; the rest get the true messages. Lies that need a new proof of work (`SEALING`) are left out, since a
whole node would have to mine for each; `false-headers` does that.
"""

from raclette.engine.effects import Broadcast, Effect, Publish, Send
from raclette.engine.events import Event, Gathered, Received
from raclette.engine.message import Message
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.liars.contract import LiarContext, LiarKind, Parameter
from raclette.sim.liars.frames import bare_replica
from raclette.sim.liars.liar import Liar
from raclette.sim.liars.pooled import make_honest_node
from raclette.sim.wrapped_engine import BareEngine, follow_engines


class NamedLies(Liar):
    """A node whose engine's messages pass through the protocol's adversary. `told` counts its lies by name."""

    def __init__(self, context: LiarContext) -> None:
        node = make_honest_node(context)
        super().__init__(node)
        self.told: dict[str, int] = {}
        self._random = context.random
        self._lie_percent = context.parameters["lie_percent"]
        # All nodes with this behaviour deceive the same half.
        self._deceived = context.shared.setdefault("deceived", context.draw_deceived())
        self._peers = context.peers
        adapter = find_adapter(context.protocol)
        sealing = adapter.adversary.SEALING
        self._lies = {name: kinds for name, kinds in adapter.lies.items() if name not in sealing}
        self._retorts = [name for name in adapter.retorts if name not in sealing]

        def attach_adversary(bare: BareEngine) -> None:
            """Attach a new adversary to a new engine. `bare.number` counts the validator changes before that engine."""
            if bare.number:
                self._deceived = context.shared.setdefault(
                    f"deceived-{bare.number}", context.draw_deceived(bare.number)
                )
            self._adversary = adapter.make_adversary(bare_replica(bare, context), context.random)
            # Lie only if this node votes. A custom protocol's adversary may lack the attribute `has_vote`.
            if getattr(self._adversary, "has_vote", node.config.active):
                bare.wrap(self._alter_engine_effects)

        # This calls back for the current engine and each later one. `bare` is the protocol's own engine in the node.
        follow_engines(node, attach_adversary)

    def _alter_engine_effects(self, event: Event, effects: tuple[Effect, ...]) -> tuple[Effect, ...]:
        """Return the engine's effects for an event, with lies and retorts."""
        out: list[Effect] = []
        for effect in effects:
            out += self._lie(effect) if isinstance(effect, Broadcast | Publish | Send) else (effect,)
        if isinstance(event, Received | Gathered):  # `Gathered` delivers several votes at once
            for message in (event.message,) if isinstance(event, Received) else event.votes:
                out += self._retort_to(message)
        return tuple(out)

    def _lie(self, effect: Broadcast | Publish | Send) -> list[Effect]:
        """Return the effects that replace `effect`: itself, or one `Send` for each receiver and message."""
        original = effect.message
        names = [name for name, kinds in self._lies.items() if original.kind in kinds]
        if not names or not self._random.chance(self._lie_percent, 100):
            return [effect]
        name = self._random.choice(names)
        self.told[name] = self.told.get(name, 0) + 1
        forged = self._adversary.lies(name, original)
        peers = [effect.peer] if isinstance(effect, Send) else self._peers
        return [
            Send(peer, message) for peer in peers for message in (forged if peer in self._deceived else (original,))
        ]

    def _retort_to(self, message: Message) -> list[Effect]:
        """Let the adversary note a received message, and return its answers to the deceived nodes."""
        self._adversary.overhear(message)
        if not self._retorts or not self._random.chance(self._lie_percent, 100):
            return []
        name = self._random.choice(self._retorts)
        answers = self._adversary.retorts(name, message)
        if answers:
            self.told[name] = self.told.get(name, 0) + 1
        return [Send(peer, answer) for peer in self._deceived for answer in answers]


KIND = LiarKind(
    "adversary",
    "sends the hunt's false messages for this protocol to half of the nodes",
    NamedLies,
    parameters={"lie_percent": Parameter(20, 1, 100, "percentage of messages that it replaces or answers")},
    drawn=False,  # only the tactic `node-liars` picks it
)
