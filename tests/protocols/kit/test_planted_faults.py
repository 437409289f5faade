"""Tests that the exam reports common mistakes in custom protocols written with the kit."""

from functools import partial

import pytest
from two_in_a_row import Proposal, Tomme

from raclette.exams.engine.crashes import check_crashes
from raclette.exams.engine.kit import outage_questions, questions
from raclette.exams.engine.suite import check_absence
from raclette.exams.engine.world import ExamWorld
from raclette.primitives.errors import InvariantBroken
from raclette.protocols.kit.example import Endings, Example


def world(factory, silent=None) -> ExamWorld:
    def parameters(ids):
        return {"validators": ["0x" + node_id.hex() for node_id in ids]}

    return ExamWorld(factory, parameters, silent=silent)


def worlds(factory):
    """Return a world factory and two finished runs: a normal one, and one with a silent replica."""
    make = partial(world, factory)
    normal, degraded = make(), make(silent=0)
    normal.run()
    degraded.run()
    return make, normal, degraded


@pytest.mark.slow
def test_exam_finds_lock_that_is_not_persisted() -> None:
    class Forgetful(Tomme):
        def keep(self, note):
            pass

    with pytest.raises(InvariantBroken, match="stays final after a crash"):
        check_crashes(*worlds(Forgetful))


@pytest.mark.slow
def test_exam_finds_engine_that_never_times_out_a_silent_leader() -> None:
    class Polite(Tomme):
        def over(self, name, since, ms):
            return bool(self.heard(Proposal, self.round)) and super().over(name, since, ms)

    with pytest.raises(InvariantBroken, match="31 stay pending"):
        check_absence(worlds(Polite)[2], tolerates_one_failure=True)


def test_a_misspelled_handler_is_named() -> None:
    class Misspelled(Tomme):
        def on_propsal(self, proposal):
            pass

    with pytest.raises(InvariantBroken, match='on_propsal has no message; did you mean "on_proposal"'):
        list(questions(partial(world, Misspelled)))


@pytest.mark.slow
def test_a_certificate_that_proves_more_than_was_decided_is_found() -> None:
    class Credulous(Tomme):
        """Two certified blocks one on the other, whatever happened between them."""

        def proves(self, proof):
            return proof.word.parent

    with pytest.raises(InvariantBroken, match=r"`proves` takes a quorum of vote of round \d+ as a proof"):
        list(questions(partial(world, Credulous, silent=0)))
    assert len(list(questions(partial(world, Tomme, silent=0)))) == 3


@pytest.mark.slow
def test_exam_finds_a_message_that_outgrows_its_limit() -> None:
    class Talkative(Example):
        """Shows all rounds since the last final block at once."""

        def shows(self):
            return [Endings(tuple(self.blocks.values()), tuple(self.given_up.values()))]

    with pytest.raises(InvariantBroken, match=r"Talkative shows a Endings that others refuse: 1.. items"):
        list(outage_questions(partial(world, Talkative)))
    list(outage_questions(partial(world, Example)))
