"""Traffic counters of the transport, which `metrics.py` converts at each scrape.

A Prometheus counter costs a lock and about a microsecond per increment; a dictionary entry a tenth of that.
"""

from collections import Counter
from dataclasses import dataclass, field

# The most distinct reasons counted. A peer chooses the reason with which it closes a link, and each reason becomes a
# line of the metrics.
REASONS_MAX = 256
OTHER = "other"


def count_reason(counter: Counter[str], reason: str) -> None:
    """Count a reason, under OTHER if there are too many distinct ones."""
    counter[reason if reason in counter or len(counter) < REASONS_MAX else OTHER] += 1


@dataclass(slots=True)
class TrafficCounters:
    """Counts since the process started.

    A *link* is a connection with a peer, a *frame* one message on it, and a *lane* a send queue of one priority.
    """

    # By the frame's kind (its message type), counted once for each receiver.
    frames_sent: Counter[str] = field(default_factory=Counter)
    bytes_sent: Counter[str] = field(default_factory=Counter)
    # The transport leaves these two empty: `LiveHost` counts received frames, once it knows their kinds.
    frames_received: Counter[str] = field(default_factory=Counter)
    bytes_received: Counter[str] = field(default_factory=Counter)
    frames_dropped: Counter[tuple[str, str]] = field(default_factory=Counter)  # (lane, kind)
    refusals: Counter[str] = field(default_factory=Counter)  # links not made, by reason
    faults: Counter[str] = field(default_factory=Counter)  # rules broken by linked peers, by reason
    links_made: int = 0
    links_lost: Counter[str] = field(default_factory=Counter)  # by reason
