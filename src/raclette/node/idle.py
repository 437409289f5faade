"""Blocks on a chain on which nobody does anything. Genesis may want one after an interval (`idle_interval_ms`); or a
ledger may wait for a height, as an election that closes there, or have a base fee that falls from block to block, until
those can pay who wait.

Such a ledger has `idle_seconds`, after which a block without transactions is due as long as it `awaits_block`, or as
the fee falls. Every node measures them from the moment at which it adopted its head, so no clock is compared with
another. Then the chain says that there is something to order (`Chain.due`), and the engine does what it does about
transactions: propose, and after a while lose patience with whoever should. What is awaited follows from the parent and
its state, so all agree on which blocks may be empty. With an interval all may, but none before its time.
"""

from typing import TYPE_CHECKING, Protocol, runtime_checkable

from raclette.chain.block import Block
from raclette.chain.chain import Chain
from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.chain.ledger import Ledger, StateReader
from raclette.chain.next_block_fees import fee_falls
from raclette.engine.contract import ChainView, time_of_day
from raclette.engine.events import Pending
from raclette.engine.nesting import ALONE, Alone, Frame
from raclette.primitives.errors import NotYet
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import find_protocol
from raclette.protocols.parameters import parse_parameters

if TYPE_CHECKING:
    from raclette.node.node import Node

OWNER = "idle"
# The two timers: a block that the ledger awaits, and one that only time calls for.
AWAITED, INTERVAL = "block", "interval"
# How often an awaited block must be called for in vain before anybody is suspected.
PATIENCE = 5


@runtime_checkable
class PatientLedger(Protocol):
    """A ledger that may wait for a height. `idle_seconds` is 0 if it never does."""

    idle_seconds: int

    def awaits_block(self, state: StateReader) -> bool:
        """Does something depend on there being a block after this state?"""
        ...


def idle_seconds(ledger: Ledger) -> int:
    """0: nothing is ever due."""
    seconds: int = getattr(ledger, "idle_seconds", 0)
    return seconds


def interval_of(genesis: Genesis) -> int:
    """Nanoseconds after which we tell the engine that a block is due, whatever the ledger says; 0: never. Raises
    ConfigError."""
    given = genesis.protocol_parameters
    if not given.get("idle_interval_ms"):
        return 0
    return parse_parameters(find_protocol(genesis.protocol).parameters, given).called_after_ms * MILLISECOND


def is_awaited(chain: ChainView, ledger: Ledger, parent: Header | None) -> bool:
    """Is a block due on `parent`, even if it has no transactions?"""
    if parent is None:
        return False
    waits = isinstance(ledger, PatientLedger) and ledger.awaits_block(chain.state(parent.hash))
    return waits or fee_falls(ledger, parent)


class PatientFrame(Alone):
    """Nothing is outside, and a block without transactions may stand where one is awaited, or the `interval` over."""

    def __init__(self, chain: Chain, ledger: Ledger, interval: int) -> None:
        self._chain = chain
        self._ledger = ledger
        self._interval = interval

    def worth(self, block: Block) -> bool:
        """The parent says so, if no transaction does; or the time."""
        parent = self._chain.header(block.parent_hash)
        if block.transactions or is_awaited(self._chain, self._ledger, parent):
            return True
        if parent is None or not self._interval:
            return False
        # Who has heard of the parent later than others goes by their own times.
        later = (block.header.timestamp - parent.timestamp) * SECOND
        if parent.hash != self._chain.due and later < self._interval:
            raise NotYet("block-early", f"block {block.number} has no transactions, and the interval is not over")
        return True


def frame_of(chain: Chain, ledger: Ledger, interval: int) -> Frame:
    """What is around an engine on this chain."""
    return PatientFrame(chain, ledger, interval) if interval or idle_seconds(ledger) else ALONE


class IdleDesk:
    """The timers, at one node."""

    def __init__(self, node: "Node", interval: int) -> None:
        self._node = node
        self._seconds = idle_seconds(node.ledger)
        self._interval = interval
        # How often a block on this head was called for, and since when.
        self._calls = self._since = 0

    def started(self) -> None:
        """We go on, on a head that may be old; after a moment, for links to come up."""
        node = self._node
        self.head_moved()
        age = time_of_day(node.chain, node.out.now) - node.chain.head.timestamp * SECOND
        self._wait(INTERVAL, max(min(self._interval, SECOND), self._interval - max(0, age)))

    def head_moved(self) -> None:
        """There is a new head."""
        self._calls = 0
        self._wait(AWAITED, self._seconds * SECOND)
        self._wait(INTERVAL, self._interval)

    def _wait(self, name: str, delay: int) -> None:
        if delay:
            self._node.out.set_timer(OWNER, name, delay)

    def fired(self, name: str) -> None:
        """Nothing has come on this head."""
        if name == INTERVAL:
            self._call(1)
            self._wait(INTERVAL, min(self._interval, SECOND))
        elif is_awaited(self._node.chain, self._node.ledger, self._node.chain.head):
            self._call(PATIENCE)
            self._wait(AWAITED, self._seconds * SECOND)

    def _call(self, patience: int) -> None:
        """Let the engine know that a block is due."""
        node = self._node
        if not self._calls:
            self._since = node.out.now
        self._calls += 1
        node.chain.due = node.chain.head.hash
        node.tell(Pending(node.out.now, patient=self._calls < patience or self._is_cut_off()))

    def request(self) -> None:
        """Let the engine know that a client has asked for a block, which may be empty."""
        node = self._node
        node.chain.due = node.chain.head.hash
        node.tell(Pending(node.out.now, patient=True))

    def _is_cut_off(self) -> bool:
        """Have we heard too few validators since? Then the others may well be making blocks, and we, with a suspicion
        of our own, would stand aside in `pbft`. Those that wait as we do say every few seconds where they are."""
        validators = self._node.engine.validators()
        others = [node_id for node_id in validators if node_id != self._node.node_id]
        heard = sum(self._node.links.heard.get(node_id, 0) > self._since for node_id in others)
        return heard < min(len(others), max(1, (len(validators) - 1) // 3))
