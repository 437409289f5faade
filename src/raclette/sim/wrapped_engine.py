"""Access to the consensus engine inside a simulated node, for invariants and tracing.

A protocol's invariants are written for `sim/harness`, which runs engines without nodes and with fixed validators. To
reuse them on whole nodes, `follow_engines` finds each engine that a node creates, and `BareEngine.wrap` intercepts its
events. `NodeReplica` and `NodeWorld` imitate the attributes of the harness's `Replica` and `EngineWorld`.

If validators can change, each *term* (the period of one validator set) is presented as a chain and world of its own:

- The node runs an *outer* `TermsEngine`, which creates the protocol's own (*bare*) engine anew for each term.
- A term's last block is its *border*, and serves the next term as genesis (`term.base`).
- After term 0, messages travel in *envelopes* with a *label* that identifies the term. Certificates have it as a
  prefix, and signatures cover `term.domain` in place of the chain id.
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

# Messages about the change of validators, which no bare engine sees.
_OUTER_ENGINE_MESSAGES = (Approvals, Handover, Closed)


class BareEngine(NamedTuple):
    """A protocol's own engine in a node, its chain, and its `term` if the protocol has terms."""

    engine: Any  # an `Engine`; invariants also read its protocol's own attributes
    chain: Any  # the node's chain, or after term 0 a `TermView` of it
    term: Term | None

    @property
    def number(self) -> int:
        """The number of the term; 0 without terms."""
        return 0 if self.term is None else self.term.number

    def wrap(self, around: Callable[[Event, tuple[Effect, ...]], tuple[Effect, ...]]) -> None:
        """Pass each event and its effects to `around`; the node carries out what that returns.

        This patches `handle` in place, since several parts of a node hold the engine, and checkers test its class.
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
        if self.term.number != 0 or isinstance(message, _OUTER_ENGINE_MESSAGES):
            return None
        return message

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
    if term.number == 0:
        return BareEngine(outer.instance.engine, node.chain, term)
    # Invariants must see the chain as this engine does. `unlabelled` strips the label from a stored certificate.
    chain = TermView(node.chain, term.base, term.domain, outer.instance.frame, unlabel=unlabelled)
    return BareEngine(outer.instance.engine, chain, term)


def follow_engines(node: Node, on_engine: Callable[[BareEngine], None]) -> None:
    """Call `on_engine` with the node's engine, and with each later one before its first event.

    A node creates a new engine at each border, and after an error in the engine.
    """
    original_restart = node.restart_engine

    def announce() -> None:
        if (bare := bare_engine(node)) is not None:
            on_engine(bare)

    def attach() -> None:
        """Announce the current engine, and patch the outer one to announce those of later terms."""
        announce()
        if isinstance(node.engine, TermsEngine):
            # `_make` creates a term's engine from its stored records. The lambda calls it, then `announce`, and returns
            # what `_make` returned.
            outer = cast(Any, node.engine)
            original_make = outer._make
            outer._make = lambda records: (original_make(records), announce())[0]  # type: ignore[func-returns-value]

    def restart_and_attach(failed: Event) -> None:
        original_restart(failed)
        attach()  # the new engine has no patches

    attach()
    node.restart_engine = restart_and_attach  # type: ignore[method-assign]


def genesis_of(genesis: Genesis, term: Term | None) -> Genesis:
    """Return the genesis of a chain with this term's validators, parameters and signing domain."""
    if term is None or not term.number:
        return genesis
    return replace(genesis, chain_id=term.domain, protocol_parameters=term.record.parameters)


class NodeWorld:
    """The participants of one term, as invariants see them.

    A node has a fixed *index* in the simulation, and a replica *number* in each term. If only nodes 2 and 3 of four are
    validators, they have the numbers 0 and 1, and nodes 0 and 1 the numbers 2 and 3.

    - `ids`: the validators' node ids by number; all nodes' if the protocol has no committee.
    - `numbers`: each node id's number. `liars`: the numbers of the Byzantine nodes.
    - `running`: by index, the node's latest `NodeReplica`, which registers itself.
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

    def find_header(self, asking: NodeReplica, block_hash: bytes) -> Header | None:
        """Return the header from the chain of `asking` or of a replica in `running`; None if none has it."""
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
