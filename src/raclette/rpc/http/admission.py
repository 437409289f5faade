"""Admission control: limits on concurrent and queued request bodies.

The dispatcher holds a *slot* while it answers a body (one call or a batch). Without a free slot, the body waits in a
queue. `caller` names the client, whose share of slots and of the queue is limited (`clients.Quota`).
"""

import asyncio
from contextvars import ContextVar
from functools import partial

from raclette.primitives.units import KIBIBYTE
from raclette.rpc.config import RpcLimits
from raclette.rpc.errors import LIMIT_EXCEEDED, RpcError
from raclette.rpc.http.clients import Quota
from raclette.rpc.http.fair_queue import FairQueue

# Bytes of a small body. One slot in four is reserved for these, so that a wallet does not wait for an indexer's
# batches.
SMALL_BODY_BYTES = KIBIBYTE
SMALL_SLOTS_FRACTION = 1 / 4


class QueueFull(RpcError):
    """Error for a full request queue."""

    def __init__(self) -> None:
        super().__init__(
            LIMIT_EXCEEDED, "limit exceeded: too many requests at once, try again later (rpc.max_queued_requests)"
        )


class RequestSlot:
    """A request slot, held inside `async with` or until `leave`."""

    __slots__ = ("_admission", "_caller", "_is_held", "_is_large", "_outer_slot")

    def __init__(self, admission: Admission, caller: str, *, is_large: bool) -> None:
        self._admission, self._caller, self._is_large = admission, caller, is_large
        self._is_held = False
        self._outer_slot: RequestSlot | None = None

    async def __aenter__(self) -> None:
        if not self._admission.take(self._caller, is_large=self._is_large):
            await self._admission.wait(self._caller, is_large=self._is_large)
        self._is_held = True
        self._outer_slot = _CURRENT_SLOT.get()
        _CURRENT_SLOT.set(self)

    async def __aexit__(self, *_: object) -> None:
        _CURRENT_SLOT.set(self._outer_slot)
        self.leave()

    def leave(self) -> None:
        """Release the slot. Idempotent."""
        if self._is_held:
            self._is_held = False
            self._admission.give_back(self._caller, is_large=self._is_large)


# The slot of the request that is answered in this context.
_CURRENT_SLOT: ContextVar[RequestSlot | None] = ContextVar("place", default=None)


def release_request_slot() -> None:
    """Release the current request's slot, before it waits for something other than the event loop."""
    slot = _CURRENT_SLOT.get()
    if slot is not None:
        slot.leave()


class Admission:
    """A semaphore with per-client shares and bounded round-robin queues, small bodies first.

    When the queues are full, the last body of the client with the most queued is rejected to make room for another's.
    """

    def __init__(self, limits: RpcLimits) -> None:
        # The slots in use.
        self._places = Quota(limits.in_flight_max, limits.client_share)
        self._free_for_large = limits.in_flight_max - int(limits.in_flight_max * SMALL_SLOTS_FRACTION)
        # One client may fill the whole queue while there is room, but only its share is guaranteed.
        self._waiting = Quota(limits.waiting_max, share=1)
        self._waiting_per_client = Quota(limits.waiting_max, limits.client_share).each
        self._small, self._large = FairQueue(), FairQueue()
        self.turned_away = 0

    def slot(self, caller: str, size: int) -> RequestSlot:
        """Return a slot for a body of `size` bytes. Entering it raises QueueFull if the queue is full."""
        return RequestSlot(self, caller, is_large=size > SMALL_BODY_BYTES)

    async def wait(self, caller: str, *, is_large: bool) -> None:
        """Queue until a slot has been taken for the caller. Raises QueueFull."""
        if not self._waiting.take(caller) and not (self._make_room(caller) and self._waiting.take(caller)):
            self.turned_away += 1
            raise QueueFull
        future = (self._large if is_large else self._small).join(caller)
        holds_queue_entry = True
        try:
            await future
        except QueueFull:  # `_make_room` has already given this queue entry to another caller
            holds_queue_entry = False
            raise
        except asyncio.CancelledError:
            # Just before the cancellation, the request may have been given a slot, or been rejected.
            if future.done() and not future.cancelled():
                if future.exception() is None:
                    self.give_back(caller, is_large=is_large)
                else:
                    holds_queue_entry = False
            raise
        finally:
            if holds_queue_entry:
                self._waiting.give_back(caller)

    def _make_room(self, caller: str) -> bool:
        """Reject the last body of the client with the most queued, if `caller` is below its share."""
        largest_client = max(self._waiting.held, key=self._waiting.held.__getitem__, default=caller)
        held = self._waiting.held.get(caller, 0)
        # If the other client leads by only one body, a rejection would merely swap their positions.
        if held >= self._waiting_per_client or self._waiting.held.get(largest_client, 0) <= held + 1:
            return False
        if not self._large.dismiss(largest_client, QueueFull()) and not self._small.dismiss(
            largest_client, QueueFull()
        ):
            return False
        self.turned_away += 1
        self._waiting.give_back(largest_client)
        return True

    def take(self, caller: str, *, is_large: bool) -> bool:
        """Take a slot if one is free for this caller."""
        if (is_large and self._free_for_large <= 0) or not self._places.take(caller):
            return False
        self._free_for_large -= is_large
        return True

    def give_back(self, caller: str, *, is_large: bool) -> None:
        """Release a slot and admit queued requests that now fit."""
        self._places.give_back(caller)
        self._free_for_large += is_large
        # Each successful call takes a slot for one queued request and wakes it.
        while self._small and self._small.wake_next_if(partial(self.take, is_large=False)):
            pass
        while self._large and self._large.wake_next_if(partial(self.take, is_large=True)):
            pass
