"""The interface through which the node's components reach the engine, the consensus protocol's state machine.

A *turn* is the node's handling of one input, such as a received frame or a timer.
"""

from typing import Protocol

from raclette.chain.compact import encode_short_ids
from raclette.engine.contract import Engine
from raclette.engine.events import Event
from raclette.engine.message import Message, carries_block
from raclette.node.wire import encode_engine


class EnginePort(Protocol):
    """The current engine and its inbox. Read `engine` at each use: the simulator replaces it in Byzantine nodes."""

    @property
    def engine(self) -> Engine:
        """The engine, for queries. Events go through `enqueue`."""

    @property
    def signs(self) -> bool:
        """Whether the engine may sign as a validator. False, for example, if the node has lost its stored votes."""

    def enqueue(self, event: Event, *, straight: bool = False) -> None:
        """Queue an event for the engine in this turn. `straight` marks a direct message, as opposed to gossip."""


def frame_of(engine: Engine, message: Message, *, public: bool) -> bytes:
    """Encode a consensus message for the wire, with its block's body (if any) as short ids. `public` marks gossip."""
    block = message.block if carries_block(message) else None
    short_ids = None if block is None else encode_short_ids(block.transaction_hashes)
    return encode_engine(engine.encode(message), short_ids, public=public)
