"""Status-based retransmission: a lagging replica sends its status, and peers answer with what it lacks.

Source: the BFT library in Castro's thesis (2001, section 5.2).

A *status* is a protocol's own message that says how far a replica has got. `StatusBackoff` decides when to send one,
and each protocol's subclass of `StatusResponder` answers it. A replica is *stalled* if it waits for progress that does
not come. `core` is the engine's shared state; `core.me` is this replica's number, or None on a node without a vote.

Nothing is acknowledged. Statuses never stop, so it is safe to lose or ignore one, or its answer: the next asks again.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence

from raclette.chain.header import Header
from raclette.engine.effects import Send
from raclette.engine.message import Message
from raclette.primitives.errors import InvalidCertificate
from raclette.primitives.signing import Claim
from raclette.protocols.certified import Decided
from raclette.protocols.core import CommitteeCore

# Most ticks between the statuses of a stalled replica.
STALLED_TICKS_MAX = 8


class StatusBackoff:
    """Schedule of a replica's status messages, in ticks of its retransmission timer.

    A replica that is not stalled still sends one every `idle_ticks`. That bounds how long it stays unaware of blocks
    that it missed during a restart or a partition.
    """

    def __init__(self, idle_ticks: int) -> None:
        self._idle_ticks = idle_ticks
        # `_ticks` counts since the last status of either kind, idle or stalled, so a stall's first tick sends one at
        # once. `_sent` counts the statuses of the current stall.
        self._ticks = 0
        self._sent = 0

    @property
    def pause(self) -> int:
        """Ticks between statuses while stalled. Doubles every four statuses, to spare slow links and processors."""
        return min(1 << (self._sent // 4), STALLED_TICKS_MAX)

    def tick(self, *, stalled: bool) -> bool:
        """Count one firing of the timer. Return whether a status is due, and if so count it as sent."""
        self._ticks += 1
        if not stalled:
            self._sent = 0
        if self._ticks < (self.pause if stalled else self._idle_ticks):
            return False
        self._sent += stalled  # only statuses during a stall lengthen the pause
        self._ticks = 0
        return True


class StatusResponder[StatusT](ABC):
    """Responder to status messages, limited to one answer per replica in half a `period` (ns).

    `period` is the length of a tick. A status is small and its answer may hold blocks, hence the limit. With half a
    period, a replica that asks at every tick is still answered if the network's delay varies a little.
    """

    def __init__(self, core: CommitteeCore, period: int) -> None:
        self.period = period
        self.core = core
        # Replica number -> when (ns) its status was last answered, even with nothing. The committee bounds the size.
        self._answered_at: dict[int, int] = {}

    @abstractmethod
    def answers(self, status: StatusT, me: int) -> Sequence[Message]:
        """Return the messages that the status's sender lacks. `me` is this replica's number."""

    def answers_to(self, sender: int, status: StatusT, me: int) -> Sequence[Message]:
        """Return the answers for replica `sender`. A protocol overrides this if they depend on which replica asks."""
        return self.answers(status, me)

    def on_status(self, peer: bytes, status: StatusT) -> None:
        """Answer another replica's status, subject to the rate limit. Nodes without a vote get and give no answer."""
        core = self.core
        sender = core.committee.numbers.get(peer)  # None if the peer is not a validator
        if core.me is None or sender is None or sender == core.me:
            return
        # The default lets a replica's first status pass, even at time 0.
        if core.now - self._answered_at.get(sender, -self.period) < self.period // 2:
            return
        self._answered_at[sender] = core.now
        for message in self.answers_to(sender, status, core.me):
            core.emit(Send(peer, message))

    def decided[DecidedT: Decided](
        self,
        make: type[DecidedT],
        finality_claims: Callable[[Header, bytes], tuple[Claim, ...]],
        header: Header | None = None,
    ) -> DecidedT | None:
        """Return the announcement of `header` (default: the last final block); None without body or certificate.

        This is a helper for `answers`, and sends nothing. `header` must be final. `make` is the protocol's message
        class, and `finality_claims` extracts the signatures from a certificate. The result is also None if that fails,
        and for the block on which the engine started (number `core.start`), since this committee never voted on it.
        """
        core = self.core
        final = header or core.final
        if final.number == core.start:
            return None
        certificate = core.chain.certificate(final.hash)
        block = core.chain.block(final.hash)
        if not certificate or block is None:
            return None
        try:
            return make(final, certificate, finality_claims(final, certificate), block)
        except InvalidCertificate:
            return None
