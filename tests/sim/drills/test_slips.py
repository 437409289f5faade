"""Drills in which the operator omits a step or a machine. The network recovers, or a status names the cause."""

from zlib import crc32

import pytest
from drill_network import Drill
from further_seeds import further


def restore_all(drill):
    return (
        *drill.each(drill.stop, drill.machines),
        *drill.each(drill.delete_resets, drill.machines),
        *drill.each(drill.restore, drill.machines),
        # The operator makes the reset on a machine that has been restored.
        (drill.make_reset, drill.validators, drill.validators[-1:]),
        *drill.each(drill.copy_reset, drill.machines),
        *drill.each(drill.sign_again, drill.validators),
        *drill.each(drill.start, drill.machines),
    )


def reset(drill, lost=()):
    return (
        *drill.each(drill.stop, drill.machines),
        *drill.each(drill.restore, lost),
        (drill.make_reset, drill.validators, drill.machines),
        *drill.each(drill.copy_reset, drill.machines),
        *drill.each(drill.sign_again, lost),
        *drill.each(drill.start, drill.machines),
    )


def restore_three(drill):
    """Only the first validator has the reset's block, since the others have not caught up."""
    return reset(drill, lost=drill.machines[1:])


def restore_all_from_before_a_reset(drill):
    drill.play(*reset(drill), (drill.settle,))
    return restore_all(drill)


def restore_all_from_before_a_change(drill):
    record = drill.proposal(dict.fromkeys(drill.machines, 1))
    drill.play(*drill.each(drill.approve, drill.validators, record), (drill.await_term, record), (drill.settle,))
    drill.validators = drill.machines
    return restore_all(drill)


def corrected_reset(drill):
    """The first validator lacks the block of both resets, so it accepts the second file alone."""
    drill.play((drill.stop, drill.machines[0]), (drill.settle,))
    return (
        *drill.each(drill.stop, drill.machines),
        (drill.make_reset, drill.machines, drill.machines),
        (drill.correct_reset, drill.validators),
        *drill.each(drill.copy_reset, drill.machines),
        *drill.each(drill.copy_correction, drill.machines),
        *drill.each(drill.start, drill.machines),
    )


def renew(drill):
    node = drill.validators[-1]
    drill.play((drill.restore, node), (drill.start, node))
    return drill.each(drill.approve, drill.validators[:-1], drill.proposal(renewal=drill.node(node).view.facts().code))


ALL_STEPS = "stop delete_resets restore copy_reset sign_again start"
HALF_DONE = "a-reset-is-half-done"
# The recipe; the commands that are omitted; on how many machines; the states or the advice that name this cause.
SLIPS = (
    (restore_all, ALL_STEPS, 1, {"forked"}),
    (restore_all, "copy_reset", 1, {"reset-missing"}),
    (restore_all, "copy_reset", 2, {"reset-missing", HALF_DONE}),
    (restore_all, "copy_reset", 3, {"reset-missing", HALF_DONE}),
    (restore_all, "sign_again", 1, {"lost-record"}),
    (restore_all, "sign_again", 4, {"lost-record"}),
    (restore_all, "start", 1, {"missing-links"}),
    (restore_all, "start", 2, {"no-quorum"}),
    # The forgotten machine has another term 1, so only the others can verify the contradiction.
    (restore_all_from_before_a_change, ALL_STEPS, 1, {"forked-peer"}),
    (restore_all_from_before_a_reset, ALL_STEPS, 1, {"forked"}),
    (restore_all_from_before_a_reset, "delete_resets copy_reset", 5, {HALF_DONE}),
    (restore_three, "start", 1, {HALF_DONE}),
    (restore_three, "", 0, set()),
    (reset, ALL_STEPS, 1, {"reset-missing"}),
    (corrected_reset, "copy_reset", 1, {HALF_DONE}),
    (corrected_reset, "copy_correction", 1, {"reset-missing"}),
    (corrected_reset, "copy_correction", 3, {"reset-missing", HALF_DONE}),
    (renew, "approve", 1, {"lost-record"}),
)


@pytest.mark.slow
@pytest.mark.parametrize("turn", [0, *further(*range(1, 9))])
@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti"])
@pytest.mark.parametrize(("recipe", "omitted", "count", "causes"), SLIPS)
def test_slip_ends_in_recovery_or_in_a_status_that_names_it(recipe, omitted, count, causes, protocol, turn):
    drill = Drill(protocol, 4, crc32(f"{recipe.__name__} {omitted} {count} {protocol}".encode()) + turn)
    drill.settle()
    drill.back_up(drill.random.choice(drill.machines))
    drill.settle()

    skipped = [(getattr(drill, name), machine) for name in omitted.split() for machine in drill.machines[:count]]
    drill.play(*(step for step in recipe(drill) if step[:2] not in skipped))

    states = drill.states()
    said = [f"{name}: {advice}" for own in states.values() for name, advice in own.items()]
    if said:
        assert any(line.startswith(f"{cause}:") or f"#{cause}" in line for cause in causes for line in said), "\n".join(
            said
        )
    else:
        assert drill.running == drill.machines
        drill.settle()
        assert all(drill.node(index).signs for index in drill.validators)
    assert drill.simulation.report().violations == []
