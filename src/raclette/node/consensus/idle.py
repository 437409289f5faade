"""Makes an idle chain produce empty blocks when it needs them.

The engine (the consensus state machine) normally makes blocks only for transactions. An empty one is *due*:

- after the *interval*, if genesis sets `idle_interval_ms` (clients wait for confirmations, contracts read the time);
- while the ledger (the application) *awaits* a block: an election closes at a height, or the base fee is falling;
- at the ledger's next *deadline*, a wall-clock time.

The last two follow from the parent block and its state, so all nodes agree on them.

`IdleHandler` asks for such a block by imitating a waiting transaction. `chain.mark_due()` sets `chain.due` to the
head's hash, so that the chain reports work until the head moves, and a `Pending` event wakes the engine. A leader then
proposes. The others *suspect* it, that is, try to replace it if no block comes in time, unless the event is `patient`.

`IdleFrame` is the accepting side: the engine asks this hook, its *frame*, whether a block may be empty.

Each node measures the interval from the moment at which it adopted its head. If it relied on timestamps alone, a block
from a clock that was an hour ahead would stall the chain for an hour. An empty block is accepted once either the node's
timer or the timestamps show a full interval, so a leader that always proposes at the earliest moment can average two
empty blocks per interval.

Block timestamps and deadlines are in seconds; other times are in nanoseconds unless their names say otherwise. MYS-n
are rules of spec/mysticeti.md, and REP-n of spec/repetition.md.
"""

from collections.abc import Mapping
from typing import Any

from raclette.chain.block import Block
from raclette.chain.chain import Chain
from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.chain.ledger import Ledger, optional_members
from raclette.chain.next_block_fees import fee_falls
from raclette.engine.contract import ChainView, time_of_day
from raclette.engine.events import Pending
from raclette.engine.nesting import ALONE, Frame, StandaloneFrame
from raclette.node.consensus.engine_port import EnginePort
from raclette.node.outbound import Outbound
from raclette.node.peers.links import Links
from raclette.primitives.errors import NotYet
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import declaration_of, find_protocol
from raclette.protocols.parameters import parse_parameters

# The node routes timers of this owner to `IdleHandler.fired`.
OWNER = "idle"
# The two timers. AWAITED polls the ledger, for awaited blocks and for deadlines. INTERVAL marks the interval's end.
AWAITED, INTERVAL = "block", "interval"
# The AWAITED timer asks for a block at each poll. Requests before this one are patient, to give the leader time.
REQUESTS_BEFORE_SUSPICION = 5
# Seconds after a deadline in which the leader is not suspected, since its clock may be behind this node's.
CLOCK_GRACE_S = 15


def interval_of(genesis: Genesis, parameters: Mapping[str, Any] | None = None) -> int:
    """Return the nanoseconds after which an empty block is due on any ledger; 0 for never. Raises ConfigError.

    `parameters` replace the protocol parameters of genesis after a change of validators.
    """
    values = genesis.protocol_parameters if parameters is None else parameters
    if not values.get("idle_interval_ms"):
        return 0
    # `called_after_ms` is `idle_interval_ms`, or 0 if the engine has an idle timer of its own.
    return parse_parameters(find_protocol(genesis.protocol).parameters, values).called_after_ms * MILLISECOND


def is_awaited(chain: ChainView, ledger: Ledger, parent: Header | None) -> bool:
    """Return whether the ledger needs a block on `parent`, even an empty one."""
    if parent is None:
        return False
    optional = optional_members(ledger)  # the ledger's optional attributes, with defaults for those that it lacks
    if optional.awaits_block is not None and optional.idle_seconds is not None:
        return optional.awaits_block(chain.state(parent.hash)) or fee_falls(ledger, parent)
    return fee_falls(ledger, parent)


def deadline_after(chain: ChainView, ledger: Ledger, parent: Header | None) -> int | None:
    """Return the time in seconds from which the ledger needs a block on `parent`, or None."""
    optional = optional_members(ledger)
    if parent is None or not optional.idle_seconds:
        return None
    return optional.next_deadline(chain.state(parent.hash))


class IdleFrame(StandaloneFrame):
    """The default frame of an engine that is not nested in another, except that it allows empty blocks when due."""

    def __init__(self, chain: Chain, ledger: Ledger, interval: int) -> None:
        self._chain = chain
        self._ledger = ledger
        self._interval = interval

    def worth(self, block: Block) -> bool:
        """Return whether the block has transactions or may be empty.

        Raises NotYet instead of returning False if the same block may become acceptable once the interval is over.
        """
        parent = self._chain.header(block.parent_hash)
        if block.transactions or is_awaited(self._chain, self._ledger, parent):
            return True
        deadline = deadline_after(self._chain, self._ledger, parent)
        if deadline is not None and block.header.timestamp >= deadline:
            return True
        if parent is None or not self._interval:
            return False
        # The interval is over if this node's own timer has made a block due, or if the timestamps show it. A node that
        # adopted the parent late needs the second test.
        gap_ns = (block.header.timestamp - parent.timestamp) * SECOND
        if parent.hash != self._chain.due and gap_ns < self._interval:
            raise NotYet("block-early", f"block {block.number} has no transactions, and the interval is not over")
        return True


def frame_of(chain: Chain, ledger: Ledger, interval: int) -> Frame:
    """Return the engine's frame. Where no empty block can be due, that is `ALONE`, the default frame."""
    return IdleFrame(chain, ledger, interval) if interval or optional_members(ledger).idle_seconds else ALONE


class IdleHandler:
    """The timers for empty blocks at one node. `interval` is in nanoseconds, and 0 if the chain has none."""

    def __init__(
        self, port: EnginePort, chain: Chain, out: Outbound, links: Links, interval: int, protocol: str
    ) -> None:
        # `port` queues events for the engine, `out` has the timers and the event's time, and `links` tracks the peers.
        self._port, self._chain, self._out, self._links = port, chain, out, links
        # The period of the AWAITED timer; 0 for a ledger that is never polled.
        self._poll_seconds = optional_members(chain.ledger).idle_seconds or 0
        self._interval = interval
        # Whether `CLOCK_GRACE_S` applies. It does not in protocols in which all validators propose at once.
        self._has_grace = not declaration_of(protocol).all_propose
        # Calls of `_demand_block` on this head, by either timer, and the event time of the first.
        self._requests = self._first_request_at = 0
        # Whether the INTERVAL timer has fired on this head.
        self._is_interval_over = False
        # Only for `due_since`: the interval's end on the wall clock, if `started` relied on that clock to shorten the
        # wait. It is 0 if the timer measures the whole interval, which a wrong clock cannot distort.
        self._interval_end = 0

    def started(self) -> None:
        """Start the timers when the node starts.

        The head's age is deducted from the first interval, but up to a second remains, so that links can come up.
        """
        self.head_moved()
        # `time_of_day` converts the event's time, which never goes back, to the wall clock that timestamps use.
        age = time_of_day(self._chain, self._out.now) - self._chain.head.timestamp * SECOND
        self._set_timer(INTERVAL, max(min(self._interval, SECOND), self._interval - max(0, age)))
        if age > 0:
            # Where all validators propose, a block has the time of the round before it (MYS-33). The head's timestamp
            # can thus precede the last idle pause, and be a whole interval too old.
            intervals = 1 if self._has_grace else 2  # `_has_grace` is false where all validators propose
            self._interval_end = self._chain.head.timestamp * SECOND + intervals * self._interval

    def due_since(self) -> int | None:
        """Return since when an empty block is due, on the wall clock (ns), for the health checks.

        Return 0 if it is due whatever that clock shows, and None if none is due.
        """
        chain = self._chain
        if chain.due != chain.head.hash:
            return None
        if is_awaited(chain, chain.ledger, chain.head):
            return 0
        due_times = [self._interval_end] if self._is_interval_over else []
        if (deadline := deadline_after(chain, chain.ledger, chain.head)) is not None:
            due_times.append((deadline + CLOCK_GRACE_S) * SECOND)
        return min(due_times, default=None)

    def set_interval(self, interval: int) -> None:
        """Restart the INTERVAL timer with the interval of a new validator set; 0 disables it."""
        if self._interval and not interval:
            self._out.cancel_timer(OWNER, INTERVAL)
        self._interval = interval
        self._is_interval_over, self._interval_end = False, 0
        self._set_timer(INTERVAL, interval)

    def head_moved(self) -> None:
        """Restart the timers for a new head."""
        self._requests = 0
        self._is_interval_over, self._interval_end = False, 0
        self._set_timer(AWAITED, self._poll_seconds * SECOND)
        self._set_timer(INTERVAL, self._interval)

    def _set_timer(self, name: str, delay: int) -> None:
        if delay:  # 0 means that this timer is disabled
            self._out.set_timer(OWNER, name, delay)

    def fired(self, name: str) -> None:
        """Handle either timer: ask for a block if one is due, and restart the timer.

        Polling stops if the ledger neither awaits a block nor has a deadline, since only a new head can change that.
        """
        if name == INTERVAL:
            self._is_interval_over = True
            self._demand_block(suspect_from=1)  # the leader may be suspected from the first request on
            self._set_timer(INTERVAL, min(self._interval, SECOND))  # ask again until the head moves
        elif is_awaited(self._chain, self._chain.ledger, self._chain.head):
            self._demand_block(REQUESTS_BEFORE_SUSPICION)
            self._set_timer(AWAITED, self._poll_seconds * SECOND)
        elif (deadline := deadline_after(self._chain, self._chain.ledger, self._chain.head)) is not None:
            # The clock is read again each time, since a long timer would miss a correction of it.
            overdue_s = time_of_day(self._chain, self._out.now) // SECOND - deadline
            # From the deadline on, ask for a block. The engine may suspect the leader only once any grace is over.
            if overdue_s >= 0 and not self._has_grace:
                # Where all validators propose, a block can have the time of an earlier round (MYS-33). Waiting would
                # let an election count ballots cast after its deadline, so this request is never patient.
                self._chain.mark_due()
                self._port.enqueue(Pending(self._out.now))
            elif overdue_s >= CLOCK_GRACE_S:
                self._demand_block(REQUESTS_BEFORE_SUSPICION)
            elif overdue_s >= 0:  # within the grace
                self.request()
            self._set_timer(AWAITED, self._poll_seconds * SECOND)

    def _demand_block(self, suspect_from: int) -> None:
        """Ask the engine for a block. From request number `suspect_from` on this head, it may suspect the leader."""
        if not self._requests:
            self._first_request_at = self._out.now
        self._requests += 1
        self._chain.mark_due()
        self._port.enqueue(Pending(self._out.now, patient=self._requests < suspect_from or self._is_cut_off()))

    def request(self) -> None:
        """Ask the engine for a block, which may be empty, without suspecting the leader."""
        self._chain.mark_due()
        self._port.enqueue(Pending(self._out.now, patient=True))

    def _is_cut_off(self) -> bool:
        """Return whether too few validators were heard since the first `_demand_block` on this head.

        The others may then be making blocks, and as the only one to suspect the leader, this node would sit out
        until the next view. Validators that are in reach send their status every few seconds (REP-2).
        """
        validators = self._port.engine.validators()
        others = [node_id for node_id in validators if node_id != self._links.node_id]
        # `links.heard` has the time of each peer's last message.
        heard = sum(self._links.heard.get(node_id, 0) > self._first_request_at for node_id in others)
        # The threshold is f, the tolerated number of faulty validators, but at least one.
        return heard < min(len(others), max(1, (len(validators) - 1) // 3))
