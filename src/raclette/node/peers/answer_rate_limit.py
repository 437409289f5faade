"""Rate limit for answers to peers: a token bucket of bytes for each peer.

A request of a hundred bytes can cost megabytes. Each answer adds its size to the peer's *debt*, which drains at a fixed
rate and survives a reconnect. While the debt exceeds the burst limit, the peer's requests are postponed, not refused: a
syncing peer may ask faster than the rate, but has few requests in flight. Too many postponed requests are a *flood*,
for which the node penalises the peer. A rationed validator (`rations`) is charged more, and for its transactions too.

CPU time is limited separately by the *host*, the process that runs the node (`live.peer_budget`). Times are in
nanoseconds.
"""

from collections import deque
from typing import Any

from raclette.primitives.errors import PeerFault
from raclette.primitives.units import KIBIBYTE, MEBIBYTE, MILLISECOND, SECOND

# Answer bytes per peer: the rate per second, and the burst, which is twice a syncing peer's buffer (64 MiB).
SERVED_BYTES_PER_SECOND = 8 * MEBIBYTE
SERVED_BYTES_BURST = 128 * MEBIBYTE
# The minimum charge for a request, even if its answer is empty. This limits a peer to 512 requests a second.
QUESTION_BYTES = 16 * KIBIBYTE
# What `quotas` adds to a charge for each block that it has looked up, found or not.
LOOKUP_BYTES = 1 * KIBIBYTE
# A rationed validator's charge for each transaction, besides its bytes. It allows about 500 a second, whose senders
# take 4 % of a core to recover.
TRANSACTION_BYTES = 2 * KIBIBYTE
# A rationed validator's frame that fails at the gate is charged as if it were full of payments of this size.
PAYMENT_BYTES = 100
# Postponed requests are checked at most once per TICK, and at most ANSWERS_PER_TICK are answered then, over all peers.
# This bounds their CPU time, which the host cannot charge to a peer because a timer starts the work.
TICK, ANSWERS_PER_TICK = 10 * MILLISECOND, 4
# Most postponed requests per peer, and most ids and indexes in them. An honest peer has a few; a request for thousands
# of transactions is split into dozens (`frame_splitting`), and one for the largest block has 20,000 indexes.
WAITING_MAX, WAITING_ITEMS_MAX = 64, 40_000
# Peers whose debts are remembered. Beyond that, the debt that was checked longest ago is forgiven.
PEERS_MAX = 4_096


class AnswerRateLimit:
    """Each peer's debt in bytes and its postponed requests (decoded messages, which are tuples).

    `quotas` first calls `postpones` for a request, or `admit` for a message that never waits, such as an announcement.
    It calls `charge` after answering, when the size is known, so one answer may overshoot the burst limit. While
    requests wait, it runs one timer for `due_in` (at least a TICK), and calls `take_due` when that fires.
    """

    def __init__(self) -> None:
        # Peer -> (debt in bytes, the time up to which it has drained), the least recently checked first.
        self._debts: dict[bytes, tuple[int, int]] = {}
        # Peer -> its postponed requests, oldest first and never empty. Peers are in the order of their next turn.
        self._waiting: dict[bytes, deque[Any]] = {}

    def admit(self, now: int, peer: bytes, slack: int = 0) -> None:
        """Raise PeerFault (flood) if the peer's debt exceeds the burst limit by more than `slack` bytes."""
        if self._delay_ns(now, peer) > slack * SECOND // SERVED_BYTES_PER_SECOND:
            raise _flood_error()

    def postpones(self, now: int, peer: bytes, request: Any) -> bool:
        """Return False if the request may be answered now; else queue it for `take_due` and return True.

        Raises PeerFault (flood) if too many of the peer's requests wait.
        """
        # Even within the limit, a request must not overtake the peer's postponed ones.
        if not self._delay_ns(now, peer) and peer not in self._waiting:
            return False
        waiting = self._waiting.setdefault(peer, deque())
        # A peer's first postponed request is exempt from the limit on items, so a flood leaves no empty queue behind.
        items = sum(map(_count_items, waiting)) + _count_items(request) if waiting else 0
        if len(waiting) >= WAITING_MAX or items > WAITING_ITEMS_MAX:
            raise _flood_error()
        waiting.append(request)
        return True

    def is_spent(self, now: int, peer: bytes) -> bool:
        """Return whether a request of the peer would have to wait. Changes nothing, so any thread may call it."""
        return peer in self._waiting or self._debt(now, peer) > SERVED_BYTES_BURST

    def due_in(self, now: int) -> int | None:
        """Return the time (ns) until a request that waits may be answered; None if none waits."""
        return min((self._delay_ns(now, peer) for peer in self._waiting), default=None)

    def take_due(self, now: int) -> list[tuple[bytes, Any]]:
        """Remove and return (peer, oldest request) for a few peers that are within the burst limit, round-robin."""
        due = []
        for peer in [peer for peer in self._waiting if not self._delay_ns(now, peer)][:ANSWERS_PER_TICK]:
            waiting = self._waiting.pop(peer)
            due.append((peer, waiting.popleft()))
            if waiting:
                self._waiting[peer] = waiting
        return due

    def forget(self, peer: bytes) -> None:
        """Drop a disconnected peer's requests. Its debt stays."""
        self._waiting.pop(peer, None)

    def _delay_ns(self, now: int, peer: bytes) -> int:
        """Bring the peer's debt up to date; return the time (ns) until it may have answers again."""
        debt = self._debt(now, peer)
        # Reinserting puts the peer last, so the eviction below spares the entry that `charge` needs.
        self._debts.pop(peer, None)
        self._debts[peer] = debt, now
        if len(self._debts) > PEERS_MAX:
            del self._debts[next(iter(self._debts))]
        return max(0, debt - SERVED_BYTES_BURST) * SECOND // SERVED_BYTES_PER_SECOND

    def _debt(self, now: int, peer: bytes) -> int:
        debt, since = self._debts.get(peer, (0, now))
        return max(0, debt - (now - since) * SERVED_BYTES_PER_SECOND // SECOND)

    def charge(self, peer: bytes, size: int, factor: int = 1) -> None:
        """Count `factor` times an answer of `size` bytes.

        `admit`, `postpones` or `take_due` must have updated the peer's debt.
        """
        debt, since = self._debts[peer]
        self._debts[peer] = debt + max(size, QUESTION_BYTES) * factor, since


def _count_items(request: tuple[Any, ...]) -> int:
    """Return how many ids, hashes and indexes a request has."""
    return sum(len(field) for field in request if isinstance(field, tuple))


def _flood_error() -> PeerFault:
    return PeerFault("flood", f"more requests than {SERVED_BYTES_PER_SECOND // MEBIBYTE} MiB of answers a second allow")
