"""Access to the engine of a whole simulated node, in the form that a protocol's invariants expect.

They are written for the hunt's replicas, which are engines without a node. `NodeReplica` and `NodeWorld` have the
attributes of the hunt's `Replica` and `EngineWorld` that they read.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Any

from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.engine.effects import Effect
from raclette.engine.events import Event
from raclette.node.node import Node
from raclette.protocols import find_protocol
from raclette.protocols.committee import CommitteeParameters
from raclette.protocols.parameters import parse_parameters


def wrap_engine(node: Node, around: Callable[[Event, tuple[Effect, ...]], tuple[Effect, ...]]) -> None:
    """Pass each event of the node's engine and its effects to `around`; the node carries out what that returns.

    Only the method is replaced: several parts of a node hold the engine, and checkers test its class. A restart of the
    engine drops the replacement, so it is made again.
    """
    restart = node.restart_engine

    def wrap() -> None:
        engine: Any = node.engine
        handle = engine.handle
        engine.handle = lambda event: around(event, handle(event))

    def restart_wrapped(failed: Event) -> None:
        restart(failed)
        wrap()

    wrap()
    node.restart_engine = restart_wrapped  # type: ignore[method-assign]


class NodeWorld:
    """The chain of a run. `ids` are those of the validators in their order, `liars` the places of liars in it."""

    def __init__(self, genesis: Genesis, nodes: Sequence[bytes], liars: Iterable[int], signatures: object) -> None:
        """Take the ids of all `nodes` and the indices of the `liars` among them. Raises ConfigError."""
        parameters = parse_parameters(find_protocol(genesis.protocol).parameters, genesis.protocol_parameters)
        self.parameters = parameters.model_dump()
        self.ids = list(parameters.node_ids if isinstance(parameters, CommitteeParameters) else nodes)
        # Nodes without a vote are numbered after the validators.
        self.numbers = {node_id: number for number, node_id in enumerate(dict.fromkeys((*self.ids, *nodes)))}
        self.liars = {self.numbers[nodes[index]] for index in liars}
        self.signatures = signatures
        self.running: dict[int, NodeReplica] = {}

    def find_header(self, asking: "NodeReplica", block_hash: bytes) -> Header | None:
        """Return the header from the chain of `asking` or of another wrapped node; None if none has it."""
        known = (replica.chain.header(block_hash) for replica in (asking, *self.running.values()))
        return next((header for header in known if header is not None), None)


class NodeReplica:
    """One node from its start to its next crash. `boots` counts its starts."""

    def __init__(self, world: NodeWorld, index: int, node: Node) -> None:
        before = world.running.get(index)
        self.boots: int = 1 if before is None else before.boots + 1
        self.world = world
        self.place = index
        self.name = f"n{index:02d}"
        self.node_id = node.node_id
        self.number = world.numbers[node.node_id]
        self.honest = self.number not in world.liars
        self.engine = node.engine
        self.chain = node.chain
        world.running[index] = self
