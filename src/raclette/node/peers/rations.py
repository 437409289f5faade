"""Rationing of validators: what a node does instead of banning one without evidence.

An honest validator can be made to look faulty, for example by a Byzantine one that gives it reasons to send requests.
A ban would then remove a vote that the quorum needs. So a validator's unproven faults, its *suspicions*, are counted
apart, by the arithmetic of `scores`. Where another peer would be banned, the validator is *rationed* for five minutes:
its requests, announcements and transactions cost it a multiple of the usual charge in `answer_rate_limit`, and its
consensus messages are read as before. A restart ends all rations. Times are in ns.
"""

from collections import Counter

from raclette.node.peers.scores import SUSPICIONS, ScoreLimits, Scores

# All rationed validators together get this fraction of one other peer's budget, in equal parts. So a holder of many
# validator ids gains nothing from them, and cannot take an honest validator's part.
BUDGET_DIVISOR = 8


class Rations:
    """The suspicions against validators, and the rations that they have started."""

    def __init__(self) -> None:
        self._scores = Scores(reader=None, limits=ScoreLimits(ban_max=ScoreLimits().ban_first))  # no ration doubles
        self._ends: dict[bytes, int] = {}  # validator -> the end of its ration, until `expire` removes it
        self._reasons: dict[bytes, str] = {}  # rationed validator -> its latest proven fault, or else a suspicion
        self.counts: Counter[str] = Counter()  # suspicions by reason

    def __contains__(self, peer: bytes) -> bool:
        """Return whether the peer is rationed. May be called from any thread."""
        return peer in self._ends

    def suspect(self, now: int, peer: bytes, reason: str) -> int:
        """Count a suspicion; return the length of the ration that it starts, or 0.

        One during a ration costs no points, or the ration's own effects could renew it for ever.
        """
        self.counts[reason] += 1
        if peer in self._ends:
            if reason not in SUSPICIONS:  # a ration for a mere suspicion must not hide a proven fault
                self._reasons[peer] = reason
            return 0
        length = self._scores.penalise(now, peer, reason).ban
        self._scores.take_batch()  # nothing is stored
        if length:
            self._ends[peer], self._reasons[peer] = now + length, reason
        return length

    def score(self, now: int, peer: bytes) -> int:
        """Return the score of the peer's suspicions since its last ration began, 0 or less."""
        return self._scores.score(now, peer)

    def take_back(self, peer: bytes, points: int) -> None:
        """Refund the points of suspicions that have turned out to be wrong. A ration stays."""
        self._scores.take_back(peer, points)

    def pardon(self, peer: bytes) -> None:
        """Clear the peer's suspicions and its ration."""
        self._scores.pardon(peer)
        self._ends.pop(peer, None)
        self._reasons.pop(peer, None)

    def wrongdoers(self) -> dict[bytes, str]:
        """Return the rationed validators with a fault that no liar can provoke, each with its reason."""
        return {peer: reason for peer, reason in self._reasons.items() if reason not in SUSPICIONS}

    def expire(self, now: int) -> None:
        """End the rations whose time is over."""
        # All have one length, so the first ends first.
        while self._ends and next(iter(self._ends.values())) <= now:
            peer = next(iter(self._ends))
            del self._ends[peer], self._reasons[peer]

    def cost_factor(self, peer: bytes) -> int:
        """Return the factor on the peer's charges: 1 unless it is rationed."""
        return BUDGET_DIVISOR * len(self._ends) if peer in self._ends else 1
