"""Access to the consensus engine inside a simulated node, for invariants and tracing.

A *term* is the period of one validator set, and its last block is the *border*. If a protocol has terms, the node runs
an *outer* `TermsEngine`, which creates the protocol's own (*bare*) engine anew for each term. After term 0, it puts
that engine's messages into *envelopes* with the term's label.

A protocol's invariants are written for `sim/harness`, which runs engines without nodes. `NodeReplica` and `NodeWorld`
imitate the attributes of its `Replica` and `EngineWorld` that invariants read, with one world for each term. A *liar*
is a Byzantine node.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import Any, NamedTuple, cast

from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.engine.effects import Effect
from raclette.engine.events import Event
from raclette.engine.message import Message
from raclette.node.node import Node
from raclette.protocols import find_protocol
from raclette.protocols.committee import CommitteeParameters
from raclette.protocols.parameters import parse_parameters
from raclette.protocols.terms import Approvals, Term, TermsEngine
from raclette.protocols.terms.frame import TermView
from raclette.protocols.terms.history import unlabelled
from raclette.protocols.terms.messages import Closed, Enveloped, Handover, envelop

_OUTER_ENGINE_MESSAGES = (Approvals, Handover, Closed)


class BareEngine(NamedTuple):
    """A protocol's own engine in a node, its chain, and its `term` if the protocol has terms."""

    engine: Any
    chain: Any
    term: Term | None

    @property
    def number(self) -> int:
        """The number of the term; 0 without terms."""
        return 0 if self.term is None else self.term.number

    def wrap(self, around: Callable[[Event, tuple[Effect, ...]], tuple[Effect, ...]]) -> None:
        """Pass each event and its effects to `around`; the node carries out what that returns.

        Only `handle` is replaced: several parts of a node hold the engine, and checkers test its class.
        """
        handle = self.engine.handle
        self.engine.handle = lambda event: around(event, handle(event))

    def opened(self, message: Message) -> Message | None:
        """Return a node's message as this engine gets it; None if it is another term's or the outer engine's."""
        if self.term is None:
            return message
        if isinstance(message, Enveloped):
            return message.inner if message.term.label == self.term.label else None
        # A message without an envelope belongs to term 0, or to the outer engine.
        return None if self.term.number or isinstance(message, _OUTER_ENGINE_MESSAGES) else message

    def enveloped(self, message: Message) -> Message:
        """Return this engine's message as the node sends it; the inverse of `opened`."""
        return message if self.term is None else envelop(self.term, message)


def bare_engine(node: Node) -> BareEngine | None:
    """Return the engine that runs in the node; None if the node has stopped at a term whose rules it does not know."""
    outer = node.engine
    if not isinstance(outer, TermsEngine):
        return BareEngine(outer, node.chain, term=None)
    if outer.instance is None:  # the instance holds the current term's bare engine
        return None
    term = outer.instance.term
    # After term 0, an engine sees the previous border (`base`) as genesis, and certificates without their labels.
    chain = (
        TermView(node.chain, term.base, term.domain, outer.instance.frame, unlabelled) if term.number else node.chain
    )
    return BareEngine(outer.instance.engine, chain, term)


def follow_engines(node: Node, on_engine: Callable[[BareEngine], None]) -> None:
    """Call `on_engine` with the node's engine, and with each later one before its first event.

    A node creates a new engine at each border, and after an error in the engine.
    """
    # A restart keeps the object `node.engine` and replaces its state, so `outer` stays valid.
    original_restart, outer = node.restart_engine, cast(Any, node.engine)

    def announce() -> None:
        if (bare := bare_engine(node)) is not None:
            on_engine(bare)

    def attach() -> None:
        announce()
        if isinstance(node.engine, TermsEngine):
            # `_make` creates each term's engine. Call `announce` after it, and keep its result.
            original_make = outer._make
            outer._make = lambda records: (original_make(records), announce())[0]  # type: ignore[func-returns-value]

    def restart_and_attach(failed: Event) -> None:
        original_restart(failed)
        attach()  # the restart has discarded the patches

    attach()
    node.restart_engine = restart_and_attach  # type: ignore[method-assign]


def genesis_of(genesis: Genesis, term: Term | None) -> Genesis:
    """Return the genesis of a chain with this term's validators, parameters and signing domain."""
    if term is None or not term.number:
        return genesis
    return replace(genesis, chain_id=term.domain, protocol_parameters=term.record.parameters)


class NodeWorld:
    """The participants of one term, as invariants see them.

    `ids` has the validators' ids in order. `numbers` maps each node's id to its replica number, and `liars` has such
    numbers. `running` is keyed by the node's index in the simulation, which may differ.
    """

    def __init__(self, genesis: Genesis, nodes: Sequence[bytes], liars: Iterable[int], signatures: object) -> None:
        """Take the ids of all `nodes` and the indices of the `liars` among them. Raises ConfigError."""
        parameters = parse_parameters(find_protocol(genesis.protocol).parameters, genesis.protocol_parameters)
        self.parameters = parameters.model_dump()
        self.ids = list(parameters.node_ids if isinstance(parameters, CommitteeParameters) else nodes)
        # Nodes without a vote are numbered after the validators.
        self.numbers = {node_id: number for number, node_id in enumerate(dict.fromkeys((*self.ids, *nodes)))}
        self.liars = {self.numbers[nodes[index]] for index in liars}
        self.signatures = signatures  # the scheme with which invariants verify signatures
        self.running: dict[int, NodeReplica] = {}
        self.excuses: set[str] = set()

    def excuse(self, reason: str) -> None:
        """Record why a check is skipped in this run."""
        self.excuses.add(reason)

    def find_header(self, asking: "NodeReplica", block_hash: bytes) -> Header | None:
        """Return the header from the chain of `asking` or of another wrapped node; None if none has it."""
        headers = (replica.chain.header(block_hash) for replica in (asking, *self.running.values()))
        return next((header for header in headers if header is not None), None)


class NodeReplica:
    """One engine of a node, from its start to the next crash or border.

    `place` is the node's index in the simulation, `number` its replica number, and `boots` its starts in this term.
    """

    def __init__(self, world: NodeWorld, index: int, node_id: bytes, bare: BareEngine) -> None:
        # The new replica replaces the node's previous one in `world.running`.
        previous = world.running.get(index)
        self.boots: int = 1 if previous is None else previous.boots + 1
        self.world = world
        self.place = index
        self.name = f"n{index:02d}"
        self.node_id = node_id
        self.number = world.numbers[node_id]
        self.honest = self.number not in world.liars
        self.bare, self.engine, self.chain = bare, bare.engine, bare.chain
        world.running[index] = self
