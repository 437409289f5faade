"""Rate limit for certificate requests: a 50-byte question can ask for a 300 kB certificate.

An honest peer asks once per block, and again only after `round_ms`.
"""

# Answers for each peer in one period: as many blocks as honest branches are apart after a short division.
ANSWERS_MAX = 8


class Answers:
    """BAL-43: the answers given to each peer in the current period."""

    def __init__(self, period: int) -> None:
        """Set the `period` in nanoseconds."""
        self._period = period
        self._since = 0
        self._given: dict[bytes, dict[bytes, None]] = {}

    def admit(self, now: int, peer: bytes, block_hash: bytes) -> bool:
        """Return whether `peer` may get an answer about this block, and record it if so."""
        if now - self._since >= self._period:
            self._given.clear()
            self._since = now
        given = self._given.setdefault(peer, {})
        if block_hash in given or len(given) >= ANSWERS_MAX:
            return False
        given[block_hash] = None
        return True
