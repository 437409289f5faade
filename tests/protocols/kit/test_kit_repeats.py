"""Tests of when a kit replica retransmits: not in a healthy round, and whatever its peers send."""

import pytest
from test_kit import BLOCK, NOW, replica, signed

from raclette.engine.effects import Broadcast
from raclette.engine.events import Received, Started, TimerFired
from raclette.protocols.kit import Word, message
from raclette.protocols.kit.example import Confirm, Example, GiveUp, Vote
from raclette.protocols.kit.replica import IDLE_TICKS, REPEAT


@message
class Chatter(Word):
    once = False
    number: int


@pytest.fixture
def waiting(monkeypatch):
    """A replica that has voted in round 1 and waits for a timer, just after the tick that saw its vote."""
    monkeypatch.setattr(Example, "messages", (*Example.messages, Chatter))
    monkeypatch.setattr(Example, "has_work", lambda self, tip: True)
    engine = replica()
    engine.handle(Started(NOW))
    engine.say(Vote(1, BLOCK))
    engine.take_effects()
    assert not repeats_vote(engine)
    return engine


def repeats_vote(engine):
    effects = engine.handle(TimerFired(NOW, REPEAT))
    return any(isinstance(effect, Broadcast) and isinstance(effect.message, Vote) for effect in effects)


def test_own_first_word_of_a_kind_postpones_the_repetition_by_one_tick(waiting):
    waiting.say(Confirm(1, BLOCK))
    assert [repeats_vote(waiting) for _ in range(2)] == [False, True]


def test_own_further_words_of_a_kind_postpone_nothing(waiting):
    repeated = []
    for number in range(2):
        waiting.say(Chatter(1, number))
        repeated.append(repeats_vote(waiting))
    assert repeated == [False, True]


@pytest.mark.parametrize("word", [Vote(1, BLOCK), Confirm(1, BLOCK), GiveUp(1), GiveUp(2), Chatter(1, 0)])
def test_lost_vote_is_repeated_beside_a_chattering_liar(waiting, word):
    lie = signed(word, 3)
    waiting.handle(Received(NOW, lie.sender, lie))
    assert repeats_vote(waiting)


def test_replica_repeats_after_the_idle_ticks_although_it_makes_progress(waiting, monkeypatch):
    repeated = []
    for round in range(2, 2 + IDLE_TICKS):
        monkeypatch.setattr(Example, "round", round)
        repeated.append(repeats_vote(waiting))
    assert repeated.count(True) == 1
