"""The liar `adversary`: the protocol's own adversary from the hunt, around the engine of a whole node.

It replaces some of the engine's messages by one of the protocol's lies that fits their kind. Half of the other nodes
receive the lie, and the rest the true message. It also answers some of the messages that it receives.
"""

from typing import Any

from raclette.engine.effects import Broadcast, Effect, Publish, Send
from raclette.engine.events import Event, Gathered, Received
from raclette.engine.message import Message
from raclette.node.host import HostedNode
from raclette.node.node import Node
from raclette.primitives.errors import Misuse
from raclette.primitives.signing import Signer, Verifier
from raclette.sim.liars.contract import LiarKind, Parameter, Scene
from raclette.sim.liars.liar import Liar
from raclette.sim.wrapped_engine import NodeReplica, NodeWorld, can_wrap, wrap_engine


class _OwnKey:
    """The methods of `IdealSignatures` that adversaries use, limited to the liar's own key, ideal or real."""

    def __init__(self, signer: Signer, verifier: Verifier) -> None:
        self._signer = signer
        self.holds = verifier.holds

    def signer(self, author: bytes) -> Signer:
        """Return the liar's signer. Raises Misuse for another `author`."""
        if author != self._signer.public_key:
            raise Misuse(f"a liar cannot sign as node {author.hex()[:12]}; it has only its own key")
        return self._signer

    def tag(self, author: bytes, digest: bytes) -> bytes:
        """Return the liar's signature of `digest`. Raises Misuse for another `author`."""
        return self.signer(author).sign(digest)


class Adversary(Liar):
    """A node whose engine's messages pass through the protocol's adversary. `told` counts its lies by name."""

    def __init__(self, node: Node, scene: Scene, verifier: Verifier) -> None:
        from raclette.protocols.kit.lab.whole_nodes import find_adapter

        super().__init__(node)
        self.told: dict[str, int] = {}
        self._node = node
        self._random = scene.random
        self._percent = scene.parameters["lie_percent"]
        honest = [node_id for index, node_id in enumerate(scene.ids) if index not in scene.accomplices]
        self._deceived = scene.plot.setdefault("deceived", scene.random.sample(honest, (len(honest) + 1) // 2))
        self._peers = scene.peers
        world = NodeWorld(node.config.genesis, scene.ids, scene.accomplices, _OwnKey(scene.signer, verifier))
        replica: Any = NodeReplica(world, scene.index, node)
        adapter = find_adapter(scene.protocol)
        self._lies, self._retorts = adapter.lies, adapter.retorts
        self._mind = adapter.trickster(replica, scene.random)
        if node.node_id in world.ids:  # a node without a vote has nothing to sign
            wrap_engine(node, self._change)

    def _change(self, event: Event, effects: tuple[Effect, ...]) -> tuple[Effect, ...]:
        out: list[Effect] = []
        for effect in effects:
            out += self._lie(effect) if isinstance(effect, Broadcast | Publish | Send) else (effect,)
        if isinstance(event, Received | Gathered):
            for message in (event.message,) if isinstance(event, Received) else event.votes:
                out += self._answer(message)
        return tuple(out)

    def _lie(self, effect: Broadcast | Publish | Send) -> list[Effect]:
        """Return the effects that replace `effect`: itself, or one `Send` for each receiver and message."""
        true = effect.message
        names = [name for name, kinds in self._lies.items() if true.kind in kinds]
        if not names or not self._random.chance(self._percent, 100):
            return [effect]
        name = self._random.choice(names)
        self.told[name] = self.told.get(name, 0) + 1
        lies = self._mind.lies(name, true)
        peers = [effect.peer] if isinstance(effect, Send) else self._peers
        return [Send(peer, said) for peer in peers for said in (lies if peer in self._deceived else (true,))]

    def _answer(self, heard: Message) -> list[Effect]:
        """Let the adversary note a received message, and return its answers to the deceived nodes."""
        self._mind.overhear(heard)
        if not self._retorts or not self._random.chance(self._percent, 100):
            return []
        name = self._random.choice(self._retorts)
        answers = self._mind.retorts(name, heard)
        if answers:
            self.told[name] = self.told.get(name, 0) + 1
        return [Send(peer, answer) for peer in self._deceived for answer in answers]


def _make(scene: Scene) -> HostedNode:
    node = scene.make("")
    if not isinstance(node, Node) or scene.verifier is None:
        raise Misuse("the liar 'adversary' needs a whole node and the verifier of its world")
    return Adversary(node, scene, scene.verifier)


KIND = LiarKind(
    "adversary",
    "tells half of the nodes the lies that the hunt knows for this protocol",
    _make,
    suits=can_wrap,
    parameters={"lie_percent": Parameter(20, 1, 100, "percentage of messages that it replaces or answers")},
    drawn=False,
)
