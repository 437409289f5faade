"""Quotas of peers: the limits that bound a faulty validator's cost, since only evidence bans one (rule 1 of the relay).

A node keeps reading a faulty validator's consensus messages. Its other frames, like every peer's, are bounded here:

- An answer is read only if this node has requested it, and uses up that request even if it is faulty (RELAY-2).
- A request is served within the peer's budget of bytes (`answer_rate_limit`), and waits beyond it. A validator's first
  requests for a current proposal are free, since it must vote on that block (RELAY-1).
- A validator with unproven faults is *rationed* (`rations`) where another peer would be banned (`peer_penalties`). It
  pays a multiple from its budget, also for its transactions, and its gossip is dropped while the budget is spent.

The *gate* decodes and verifies a frame, and yields its *content*. RELAY-n are rules of spec/relay.md.
"""

from collections.abc import Callable, Mapping
from typing import Any, Protocol

from raclette.gossip.events import Verb
from raclette.node import wire
from raclette.node.outbound import Outbound
from raclette.node.peers import answer_rate_limit
from raclette.node.peers.answer_rate_limit import LOOKUP_BYTES, PAYMENT_BYTES, TRANSACTION_BYTES, AnswerRateLimit
from raclette.node.peers.peer_penalties import PeerPenalties
from raclette.primitives.errors import PeerFault

# The node routes timers of this owner to `PeerQuotas.fired`.
OWNER = "service"
# Contents that make this node work for their sender, and so are rate-limited. `Announced` includes gossip's request for
# items (GRAFT).
RATE_LIMITED = frozenset({wire.Announced, wire.Gone, wire.GetBlockTransactions, wire.GetHeaders, wire.GetBodies})
# The contents of the frames `wire.RATIONED`.
RATIONED = frozenset({wire.Transactions, wire.Announced, wire.Gone})


class Requester(Protocol):
    """A component that sends requests to peers, and counts the answers that they owe."""

    def is_owed(self, peer: bytes) -> bool:
        """Return whether the peer has an unanswered request."""

    def settle(self, peer: bytes) -> None:
        """Deduct one answer from those that the peer owes."""


class SyncRequester(Requester, Protocol):
    """The requester of headers and bodies, which also serves them."""

    def lookups(self, ask: wire.GetHeaders | wire.GetBodies) -> int:
        """Return a bound on the block lookups that a peer's request causes besides its answer."""


class PeerQuotas:
    """The stage between the gate and the handlers. It drops, postpones or passes on a frame, and charges its peer."""

    def __init__(
        self,
        out: Outbound,
        penalties: PeerPenalties,
        handlers: Mapping[type, Callable[[bytes, Any], None]],
        *,
        bodies: Requester,
        sync: SyncRequester,
        grants_request: Callable[[bytes, bytes], bool],
        is_needed: Callable[[bytes], bool],
    ) -> None:
        """Start with full budgets.

        Args:
            out: has the time, sets timers and counts the bytes sent.
            penalties: counts faults, and holds the rations.
            handlers: the handler of each type of content, which is called with the peer and the content.
            bodies: requests the transactions of blocks.
            sync: requests headers and whole bodies.
            grants_request: counts a peer's request for the transactions of a block, and returns whether it is free.
            is_needed: returns whether a peer is a validator, or is about to become one.
        """
        self._out, self._penalties, self._rations, self._handlers = out, penalties, penalties.rations, handlers
        self._bodies, self._sync, self._grants_request, self._is_needed = bodies, sync, grants_request, is_needed
        self._budgets = AnswerRateLimit()
        self._is_timer_set = False
        self.limited_frames = 0  # received frames of the kinds RATIONED and RATE_LIMITED

    def expire_rations(self) -> None:
        """End the rations whose time is over. Call before handling an event."""
        self._rations.expire(self._out.now)

    def down(self, peer: bytes) -> None:
        """Drop a disconnected peer's postponed requests. Its debt and its ration stay."""
        self._budgets.forget(peer)

    # Before and at the gate

    def refuses(self, peer: bytes, frame: bytes) -> str:
        """Return why a frame is dropped undecoded, or "". Changes nothing, so the gate's threads may call it."""
        type_byte = frame[:1]
        if type_byte in wire.RATIONED:
            return "over-ration" if self._is_over_ration(peer) else ""
        if type_byte not in wire.ANSWERS:
            return ""
        return "" if self._requester(type_byte).is_owed(peer) else "unasked-answer"

    def charge_failed(self, peer: bytes, type_byte: bytes, size: int) -> None:
        """Let a frame that has failed at the gate use up a request or a part of a ration (RELAY-2)."""
        if type_byte in wire.ANSWERS:
            self._requester(type_byte).settle(peer)
        elif type_byte in wire.RATIONED and peer in self._rations and not self._is_over_ration(peer):
            self._charge_ration(peer, size, transactions=min(size // PAYMENT_BYTES, wire.TRANSACTIONS_PER_FRAME_MAX))

    def _requester(self, type_byte: bytes) -> Requester:
        """Return the component whose requests an answer of this type is for."""
        return self._bodies if wire.ANSWERS[type_byte] == "block_transactions" else self._sync

    # After the gate

    def received(self, peer: bytes, content: Any) -> None:
        """Give a frame's content to its handler, as far as the peer's quotas allow. Raises PeerFault."""
        kind = type(content)
        self.limited_frames += kind in RATIONED or kind in RATE_LIMITED
        if kind in RATIONED and self._is_over_ration(peer):  # what `refuses` has not seen, or saw too early
            raise PeerFault("over-ration")
        if kind in RATE_LIMITED:
            self._serve_or_postpone(peer, content)
            return
        if kind is wire.Transactions and peer in self._rations:
            self._charge_ration(peer, sum(len(tx.raw) for tx in content.transactions), len(content.transactions))
        self._handlers[kind](peer, content)
        # A non-validator pays for an obsolete vote as for a request. A validator does not, as a distant one sends many.
        if kind is wire.Stale and not self._is_needed(peer):
            self._budgets.admit(self._out.now, peer)
            self._budgets.charge(peer, 0)  # an answer of no bytes costs the minimum charge

    def _is_over_ration(self, peer: bytes) -> bool:
        return peer in self._rations and self._budgets.is_spent(self._out.now, peer)

    def _charge_ration(self, peer: bytes, size: int, transactions: int) -> None:
        self._budgets.admit(self._out.now, peer)
        self._budgets.charge(peer, size + transactions * TRANSACTION_BYTES, self._rations.cost_factor(peer))

    # Requests

    def _serve_or_postpone(self, peer: bytes, content: Any) -> None:
        """Answer a request now, or when the peer's budget of answer bytes allows.

        Announcements and refusals are never postponed, since a peer that uses up its budget by syncing sends them too.
        For these, `admit` raises PeerFault only if the peer has used twice its budget.
        """
        if isinstance(content, wire.GetBlockTransactions) and self._grants_request(peer, content.block_hash):
            self._handlers[wire.GetBlockTransactions](peer, content)
        elif isinstance(content, wire.Gone) or (isinstance(content, wire.Announced) and content.verb is not Verb.GRAFT):
            self._budgets.admit(self._out.now, peer, slack=answer_rate_limit.SERVED_BYTES_BURST)
            self._serve(peer, content)
        elif self._budgets.postpones(self._out.now, peer, content):
            self._set_timer()
        else:
            self._serve(peer, content)

    def _serve(self, peer: bytes, content: Any) -> None:
        """Handle a request, and charge its sender for the bytes sent and the blocks looked up."""
        before = self._out.transmitted
        self._handlers[type(content)](peer, content)
        lookups = self._sync.lookups(content) if isinstance(content, wire.GetHeaders | wire.GetBodies) else 0
        size = self._out.transmitted - before + LOOKUP_BYTES * lookups
        self._budgets.charge(peer, size, self._rations.cost_factor(peer))

    def fired(self, _: str) -> None:
        """Answer the postponed requests that the budgets now allow."""
        self._is_timer_set = False
        for peer, content in self._budgets.take_due(self._out.now):
            try:
                self._serve(peer, content)
            except PeerFault as fault:
                self._penalties.fault(peer, fault.reason, fault.detail)
        self._set_timer()

    def _set_timer(self) -> None:
        """Set the timer for the next postponed request, unless it is set already."""
        wait = None if self._is_timer_set else self._budgets.due_in(self._out.now)
        if wait is not None:
            self._is_timer_set = True
            self._out.set_timer(OWNER, "due", max(wait, answer_rate_limit.TICK))
