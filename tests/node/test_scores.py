"""Tests of peer scores: penalties, their decay, and bans."""

import pytest

from raclette.node.peers.scores import DEFAULT_POINTS, PENALTIES, ScoreLimits, Scores, points_for
from raclette.primitives import rlp
from raclette.primitives.errors import StoreDamaged
from raclette.primitives.randomness import Random
from raclette.primitives.rlp import int_to_bytes
from raclette.primitives.units import HOUR, MINUTE
from raclette.store.contract import Batch, Table
from raclette.store.memory import MemoryStore

ANN, BOB = b"a" * 32, b"b" * 32


def test_a_provable_lie_bans_at_once_and_slowness_does_not() -> None:
    scores = Scores(MemoryStore())
    assert scores.penalise(0, ANN, "bad-signature").ban == 5 * MINUTE
    assert scores.banned_for(1 * MINUTE, ANN) == 4 * MINUTE
    assert scores.banned_for(5 * MINUTE, ANN) == 0
    for _ in range(1_000):
        assert scores.penalise(0, BOB, "stalled") == (0, 0)


def test_faults_are_forgiven_point_by_point() -> None:
    scores = Scores(MemoryStore())
    scores.penalise(0, ANN, "flood")
    assert [scores.score(minute * MINUTE, ANN) for minute in (0, 1, 2, 9, 10, 11)] == [-10, -9, -8, -1, 0, 0]
    # A further fault does not reset the half minute of decay that has accrued.
    scores.penalise(MINUTE // 2, BOB, "flood")
    scores.penalise(2 * MINUTE, BOB, "flood")
    assert scores.score(2 * MINUTE, BOB) == -19
    assert scores.score(2 * MINUTE + MINUTE // 2, BOB) == -18


def test_each_further_ban_is_twice_as_long_until_a_clean_week() -> None:
    scores = Scores(MemoryStore())
    bans, now = [], 0
    for _ in range(12):
        ban = scores.penalise(now, ANN, "equivocation").ban
        bans.append(ban)
        now += ban
    assert bans[:3] == [5 * MINUTE, 10 * MINUTE, 20 * MINUTE]
    assert bans[-1] == 24 * HOUR
    assert scores.penalise(now + 8 * 24 * HOUR, ANN, "equivocation").ban == 5 * MINUTE


def test_every_kind_of_equivocation_bans_at_once() -> None:
    """The reason names the kind of message; honest peers never equivocate, so one offence is enough."""
    for number, reason in enumerate(("equivocation", "equivocation-prepare", "equivocation-commit")):
        assert Scores(MemoryStore()).penalise(0, bytes([number]), reason).ban == 5 * MINUTE


def test_a_banned_peers_further_faults_do_not_prolong_the_ban() -> None:
    scores = Scores(MemoryStore())
    scores.penalise(0, ANN, "bad-signature")
    assert scores.penalise(1, ANN, "bad-signature").ban == 0
    assert scores.banned_for(5 * MINUTE, ANN) == 0


def test_scores_and_bans_survive_a_restart() -> None:
    store = MemoryStore()
    scores = Scores(store)
    scores.penalise(0, ANN, "bad-signature")
    scores.penalise(0, BOB, "flood")
    store.write(scores.take_batch())
    again = Scores(store)
    assert again.banned_for(1, ANN) > 0
    assert again.score(1, BOB) == -10
    again.pardon(ANN)
    store.write(again.take_batch())
    assert Scores(store).banned_for(1, ANN) == 0


def test_unlisted_reasons_have_a_price_and_innocent_ones_have_none() -> None:
    scores = Scores(MemoryStore())
    assert scores.penalise(0, ANN, "rlp-depth").score == -DEFAULT_POINTS
    assert scores.penalise(0, BOB, "not-yet") == (0, 0)
    assert scores.counts() == {"not-yet": 1, "rlp-depth": 1}
    assert all(0 <= points <= 100 for points in PENALTIES.values())


def test_memory_and_table_are_bounded() -> None:
    store = MemoryStore()
    scores = Scores(store, ScoreLimits(peers_max=10))
    random = Random(1)
    for now in range(500):
        scores.penalise(now, b"%032d" % random.below(100), "flood")
        store.write(scores.take_batch())
    assert len(list(store.scan(Table.PEERS))) == 10
    assert scores.score(499, b"%032d" % 1_000) == 0


def test_a_damaged_record_is_named() -> None:
    store = MemoryStore()
    batch = Batch()
    batch.put(Table.PEERS, b"score/" + ANN, b"\xc1")
    store.write(batch)
    with pytest.raises(StoreDamaged, match="peers"):
        Scores(store)


def test_bans_for_unproven_faults_do_not_grow() -> None:
    """A link that breaks repeatedly can make an honest peer look faulty."""
    scores, now = Scores(MemoryStore()), 0
    for _ in range(5):
        bans = [scores.penalise(now, ANN, "unasked-answer").ban for _ in range(10)]
        assert bans == [0] * 9 + [5 * MINUTE]
        now += 5 * MINUTE


def test_bans_of_older_versions_are_kept_only_with_evidence() -> None:
    store = MemoryStore()
    batch = Batch()
    banned = rlp.encode([b"", b"", int_to_bytes(24 * HOUR), b"\x09"])
    for peer in (ANN, BOB):
        batch.put(Table.PEERS, b"score/" + peer, banned)
    batch.put(Table.EVIDENCE, ANN + bytes(32), b"equivocation-commit\0two votes")
    store.write(batch)
    for _ in range(2):  # whether or not the first run wrote anything
        scores = Scores(store)
        assert scores.banned_for(MINUTE, ANN) == 24 * HOUR - MINUTE
        assert scores.banned_for(MINUTE, BOB) == 0
        store.write(scores.take_batch())
    assert [key for key, _ in store.scan(Table.PEERS)] == [b"conduct/" + ANN]


def test_scores_ban_for_proven_guilt_whatever_the_reason() -> None:
    for reason in ("contradiction-vote", "dummy-and-finalize-dummy", "stalled", "flood"):
        scores = Scores(MemoryStore())
        assert scores.penalise(0, ANN, reason, needed=True, proven=True).ban == 5 * MINUTE
        assert scores.penalise(0, BOB, reason).ban == 0


def test_penalty_ignores_the_sub_engine_prefix_of_a_reason() -> None:
    assert points_for("snail-ancestor-unknown") == 0
    assert points_for("equivocation-commit") == 100
    assert points_for("proposal-state-root") == DEFAULT_POINTS


@pytest.mark.parametrize(
    "reason",
    [
        "frame-empty",
        "bad-tag",
        "control-kind",
        "tracker-frame-kind",
        "announcement-kind",
        "pbft-kind",
        "snail-pbft-kind",
    ],
)
def test_scores_charge_nothing_for_what_a_newer_version_adds(reason: str) -> None:
    assert points_for(reason) == 0


def test_a_ban_given_while_the_clock_was_years_ahead_lasts_no_years() -> None:
    scores, year = Scores(MemoryStore()), 365 * 24 * HOUR
    for peer in (ANN, BOB):
        scores.penalise(year, peer, "flood")
    for _ in range(5):
        scores.penalise(year + HOUR, ANN, "bad-signature")
    assert scores.banned_for(0, ANN) == 5 * MINUTE
    assert scores.banned_for(5 * MINUTE, ANN) == 0
    assert scores.score(0, BOB) == -10
    assert scores.score(10 * MINUTE, BOB) == 0
