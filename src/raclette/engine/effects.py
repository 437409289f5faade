"""Effects: the actions that a consensus engine returns from `handle`, since it does no input or output itself.

The *host* (a node or a simulator) runs them in order, so a `Persist` is on disk before a later `Send` leaves. Results
come back as events (`engine.events`). A *record* is a key and value that the engine persists. A *certificate* is a
quorum's signatures on a block. Peers are named by their node ids.
"""

from typing import NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.message import Message

# Key prefix of records that may grow with the chain: a node does not load them at the start (`EngineSetup.archive`).
ARCHIVE = b"~archive/"
# Key prefix of the records of validator changes (`protocols.terms`). Releases that do not know such changes must not
# open a store that has these records.
TERMS = b"~terms/"


class Persist(NamedTuple):
    """Write of `value` under `key` (None deletes). It and all earlier effects are durable before a later send.

    A `Finalize` alone has no such guarantee: a later message may leave, and a power cut then undo the finalisation.
    """

    key: bytes
    value: bytes | None


class Broadcast(NamedTuple):
    """A message to the other validators; nodes that are not validators do not get it.

    It goes directly to the validators that have a link with this node. If this node is its author (its one signer),
    they relay it to the validators that have none.
    """

    message: Message


class Publish(NamedTuple):
    """A message to all nodes, validators or not, by gossip.

    A receiving node passes a message with a block on by itself, once its engine has accepted the block. It passes any
    other message on only if its engine returns a `Publish` of it too, which an engine should do only once per message.
    """

    message: Message


class Send(NamedTuple):
    """A message to one peer.

    Without a direct link to that peer, a message that this node authored is handed to the linked validators that relay.
    They pass it on as they would a `Broadcast`, so validators other than `peer` get it too. Any other message is lost.
    """

    peer: bytes
    message: Message


class SetTimer(NamedTuple):
    """A request for `TimerFired(name)` after `delay` nanoseconds; it replaces a running timer of that name."""

    name: str
    delay: int


class CancelTimer(NamedTuple):
    """Cancellation of the timer, if it runs."""

    name: str


class Seal(NamedTuple):
    """A search for a nonce with sha256d(prehash || nonce) <= target; replaces a running one. Result: `Sealed`.

    This is mining. The prehash is the hash of the header without `mix_hash` and nonce.
    """

    header: Header
    target: int


class StopSealing(NamedTuple):
    """Cancellation of the nonce search, within milliseconds."""


class Adopt(NamedTuple):
    """A change of the head to this checked block, with a reorganisation if needed."""

    block_hash: bytes


class Finalize(NamedTuple):
    """Finalisation of a block and its ancestors. `certificate` is stored with it; empty if `Certify` follows."""

    block_hash: bytes
    certificate: bytes


class Certify(NamedTuple):
    """A certificate to store and serve with a known block, final or not; it replaces an earlier one."""

    block_hash: bytes
    certificate: bytes


class Fetch(NamedTuple):
    """A download of a block and missing ancestors from `peer` or any other, answered by `BlockReceived`."""

    peer: bytes
    block_hash: bytes


class FetchResults(NamedTuple):
    """A download of the results of a decided block that is `Unjudged` here. The engine then gets its event again."""

    block: Block


class Accuse(NamedTuple):
    """A report that `peer` broke the protocol. `evidence` proves it to third parties, or is empty."""

    peer: bytes
    reason: str
    evidence: bytes = b""


Effect = (
    Persist
    | Broadcast
    | Publish
    | Send
    | SetTimer
    | CancelTimer
    | Seal
    | StopSealing
    | Adopt
    | Finalize
    | Certify
    | Fetch
    | FetchResults
    | Accuse
)
