"""The trial `bans`: a test of peer scores over days and repeated bans, which no simulation of whole nodes reaches.

A *trial* is a seeded random test of one component; `trials.py` calls its `step` repeatedly. It asserts through
`require(condition, checker name, failure message)`. Here peers lose points for faults until they are banned. A *needed*
peer, without which the node would be isolated, may be banned only for a proven fault.
"""

from raclette.lab.hunt.catching_up.meetings.answers import NON_DELIVERY_REASONS
from raclette.lab.hunt.ledgers.run_pool_schedule import Require
from raclette.node.peers.scores import ScoreLimits, Scores
from raclette.primitives.randomness import Random
from raclette.primitives.units import HOUR, MINUTE, SECOND
from raclette.store.memory import MemoryStore

_CHECKER = "bans"
_LIMITS = ScoreLimits()
_PEERS = (b"\x01" * 32, b"\xff" * 32)
# Reasons for a penalty. An honest peer may cause harmless ones at any rate, unproven ones seldom, proven ones never.
_HARMLESS = (*NON_DELIVERY_REASONS, "not-yet", "unknown-parent", "conflicts-with-final", "pbft-kind")
_UNPROVEN = ("flood", "unasked-answer", "wrong-body", "bad-transaction")
_PROVEN = ("bad-signature", "equivocation-commit")
# This many unproven faults in a row must get a peer banned, unless it is needed.
_BURST = 12


class BanTrial:
    """Random faults of peers, waits and restarts."""

    def __init__(self, random: Random, require: Require) -> None:
        self._random, self._require = random, require
        self._store = MemoryStore()
        self._scores, self._now = Scores(self._store), 1_700_000_000 * SECOND
        self._banned_until = dict.fromkeys(_PEERS, 0)

    def step(self) -> None:
        """Make one random step; each ban must last exactly as long as announced."""
        match self._random.below(8):
            case 0:
                # Restart from the stored scores.
                self._store.write(self._scores.take_batch())
                self._scores = Scores(self._store)
            case 1:
                self._now += self._random.choice((SECOND, MINUTE, 10 * MINUTE, HOUR))
            case 2:
                self._now += _LIMITS.ban_max
                self._require(
                    not any(map(self._score, _PEERS)), _CHECKER, "a score does not recover within the longest ban"
                )
                self._require(not self._penalise(_PEERS[0], "flood"), _CHECKER, "one suspicion bans a recovered peer")
            case _:
                self._misbehave(self._random.choice(_PEERS))
        for peer, until in self._banned_until.items():
            left_ns, announced_ns = self._scores.banned_for(self._now, peer), max(0, until - self._now)
            self._require(
                left_ns == announced_ns,
                _CHECKER,
                f"a ban ends in {left_ns // SECOND} s, not in {announced_ns // SECOND} s",
            )

    def _misbehave(self, peer: bytes) -> None:
        """Report one proven fault or a burst of another, and check the result. A banned peer sends nothing."""
        if self._banned_until[peer] > self._now:
            return
        reason = self._random.choice(self._random.choice((_HARMLESS, _UNPROVEN, _PROVEN)))
        score_before, is_needed = self._score(peer), self._random.chance(1, 2)
        bans_ns = [self._penalise(peer, reason, needed=is_needed) for _ in range(1 if reason in _PROVEN else _BURST)]
        if reason in _HARMLESS:
            self._require(
                not any(bans_ns) and self._score(peer) == score_before, "honest-blamed", f"{reason} costs points"
            )
        elif is_needed and reason in _UNPROVEN:
            self._require(not any(bans_ns), _CHECKER, f"a needed peer is banned without proof, for {reason}")
        else:
            self._require(self._banned_until[peer] > self._now, _CHECKER, f"{len(bans_ns)} times {reason} bring no ban")

    def _penalise(self, peer: bytes, reason: str, *, needed: bool = False) -> int:
        """Report a fault, and return the nanoseconds of the ban that it begins."""
        ban_ns = self._scores.penalise(self._now, peer, reason, needed=needed).ban
        if ban_ns:
            self._require(self._banned_until[peer] <= self._now, _CHECKER, "a fault during a ban prolongs it")
            self._require(_LIMITS.ban_first <= ban_ns <= _LIMITS.ban_max, _CHECKER, f"a ban lasts {ban_ns // SECOND} s")
            self._banned_until[peer] = self._now + ban_ns
        return ban_ns

    def _score(self, peer: bytes) -> int:
        return self._scores.score(self._now, peer)
