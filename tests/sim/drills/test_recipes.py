"""Drills: each recipe of the operator's guides, played on simulated whole nodes under every protocol that it claims."""

import re
from pathlib import Path
from zlib import crc32

import pytest
from drill_network import Drill
from further_seeds import further

from raclette.protocols import PROTOCOLS

GUIDES = Path(__file__).parents[3] / "docs" / "operate"
WITH_TERMS = ("pbft", "simplex", "hotstuff", "mysticeti")
WITHOUT_TERMS = ("senate", "ballot", "hybrid")
VOTING = WITH_TERMS + WITHOUT_TERMS


def change(drill, approvers, weights=None, **parameters):
    record = drill.proposal(weights, **parameters)
    drill.play(*drill.each(drill.approve, approvers, record))
    drill.await_term(record)


def reset_steps(drill):
    return (drill.make_reset, drill.validators, drill.machines), *drill.each(drill.copy_reset, drill.machines)


def sign_again_after_new_blocks(drill, node):
    drill.play((drill.settle,), (drill.sign_again, node), (drill.start, node))


def give_vote_back(drill, node):
    assert drill.node(node).signs == (drill.protocol not in VOTING)
    if drill.has_terms:
        change(drill, set(drill.validators) - {node}, renewal=drill.node(node).view.facts().code)
    elif drill.protocol in VOTING:
        sign_again_after_new_blocks(drill, node)


def restore(drill, node):
    drill.play((drill.stop, node), (drill.restore, node), (drill.start, node))


def boot_first_machine(drill, node):
    """Let the first machine run instead of its successor until it has caught up; it must then not sign."""
    drill.use_first_machine(node)
    drill.start(node)
    drill.settle()
    assert drill.node(node).signs == (drill.protocol not in VOTING)
    drill.use_first_machine(node, False)
    drill.start(node)


# Each recipe gets a network with an older backup, and a drawn validator.


def restore_a_follower(drill, _):
    restore(drill, drill.follower)


def restore_a_validator(drill, node):
    restore(drill, node)
    give_vote_back(drill, node)


def sign_again_while_the_chain_runs(drill, node):
    restore(drill, node)
    sign_again_after_new_blocks(drill, node)


def sign_again_after_a_reset(drill, node):
    restore(drill, node)
    stops, starts = drill.each(drill.stop, drill.machines), drill.each(drill.start, drill.machines)
    drill.play(*stops, *reset_steps(drill), (drill.sign_again, node), *starts)


def sign_again_without_a_reset(drill, node):
    restore(drill, node)
    drill.wait("does it catch up", lambda: len({drill.node(index).chain.head.hash for index in drill.running}) == 1)
    drill.play((drill.sign_again, node), (drill.start, node))


def roll_back(drill, node):
    drill.move(node)
    drill.start(node)
    drill.settle()
    drill.play((drill.use_first_machine, node), (drill.mark_lost, node), (drill.start, node))
    give_vote_back(drill, node)


def restore_all(drill, _, with_reset=False):
    drill.play(
        *drill.each(drill.stop, drill.machines),
        *drill.each(drill.restore, drill.machines),
        *(reset_steps(drill) if with_reset or drill.protocol == "mysticeti" else ()),
        *drill.each(drill.sign_again, drill.validators),
        *drill.each(drill.start, drill.machines),
    )


def restore_all_with_a_reset(drill, node):
    restore_all(drill, node, with_reset=True)


def restore_all_from_before_a_new_key(drill, node):
    replace_a_key(drill, node)
    drill.settle()
    restore_all_with_a_reset(drill, node)


def restore_all_from_before_a_reset(drill, node):
    recover_a_quorum(drill, node)
    drill.settle()
    drill.play(*drill.each(drill.stop, drill.machines), *drill.each(drill.delete_resets, drill.machines))
    restore_all_with_a_reset(drill, node)


def restore_all_twice(drill, node):
    restore_all_with_a_reset(drill, node)
    drill.play((drill.settle,), (drill.back_up, node), (drill.settle,))
    restore_all_with_a_reset(drill, node)


def free_a_full_disk(drill, node):
    drill.world.fill_disk(node)
    drill.play((drill.pay,))
    drill.wait("does the node stop", lambda: node not in drill.running)
    drill.world.free_disk(node)


def move(drill, node):
    retirement = (drill.use_first_machine, node), (drill.mark_lost, node), (drill.use_first_machine, node, False)
    drill.play((drill.stop, node), (drill.move, node), *retirement, (drill.start, node))
    drill.settle()
    boot_first_machine(drill, node)


def replace_a_machine(drill, node):
    restore_a_validator(drill, node)
    if drill.has_terms:
        boot_first_machine(drill, node)


def fail_over_and_back(drill, node):
    replace_a_machine(drill, node)
    drill.play((drill.use_first_machine, node), (drill.mark_lost, node), (drill.start, node))
    give_vote_back(drill, node)


def restart_in_turn(drill, _):
    drill.play(*drill.each(drill.restart, drill.machines))


def cut_all_power(drill, _):
    drill.pay()
    drill.pause(drill.random.below(10 ** drill.random.between(6, 9)))
    for index in drill.machines:
        drill.world.crash(index, drill.random.choice(("lose", "tear")))
    drill.play(*drill.each(drill.start, drill.machines))


def add(drill, _):
    change(drill, drill.validators[1:], dict.fromkeys(drill.machines, 1))
    drill.validators.append(drill.follower)


def withdraw(drill, node):
    record = drill.proposal(dict.fromkeys(drill.machines, 1))
    drill.play((drill.approve, node, record), (drill.withdraw, node, record), (drill.settle,), (drill.restart, node))
    drill.play(*drill.each(drill.approve, drill.validators[2:], record), (drill.settle,))
    assert drill.term(node).number == 0
    drill.approve(node, record)
    drill.await_term(record)


def replace_a_key(drill, node):
    drill.stop(node)
    drill.machines.remove(node)
    change(drill, drill.validators[1:], dict.fromkeys(drill.machines, 1))
    drill.validators = drill.machines


def remove(drill, node):
    drill.validators.remove(node)
    change(drill, drill.validators, dict.fromkeys(drill.validators, 1))
    drill.play((drill.settle,), (drill.stop, node))
    drill.machines.remove(node)


def change_several(drill, node):
    weights = dict.fromkeys(drill.validators[1:], 1) | {drill.follower: 2}
    change(drill, drill.validators, weights, idle_interval_ms=60_000)
    drill.validators = list(weights)


def join_with_trust(drill, node):
    drill.stop(drill.follower)
    remove(drill, node)
    drill.play((drill.trust, drill.follower))
    drill.world.restart(drill.follower, wipe=True)


def recover_a_quorum(drill, _):
    lost, drill.validators, drill.machines = drill.validators[:2], drill.validators[2:], drill.machines[2:]
    stops, starts = drill.each(drill.stop, drill.machines), drill.each(drill.start, drill.machines)
    drill.play(*drill.each(drill.stop, lost), *stops, *reset_steps(drill), *starts)


def correct_a_reset(drill, node):
    """The first reset seats a lost key, and the follower lacks its block."""
    drill.play((drill.stop, drill.follower), (drill.settle,), *drill.each(drill.stop, drill.machines))
    drill.machines.remove(node)
    drill.play(
        *reset_steps(drill),
        (drill.correct_reset, drill.machines),
        *drill.each(drill.copy_correction, drill.machines),
        *drill.each(drill.start, drill.machines),
    )
    drill.validators = drill.machines


def withdraw_a_reset(drill, node):
    """Only a node below the reset's block has taken the file, and later fetches that block."""
    drill.play((drill.stop, node), (drill.settle,), *drill.each(drill.stop, drill.machines))
    drill.make_reset(drill.validators, drill.machines)
    drill.play((drill.copy_reset, node), (drill.start, node), (drill.stop, node), (drill.delete_resets, node))
    drill.play(*drill.each(drill.start, drill.machines))


# The heading, its recipe, the number of validators, and the protocols that it claims.
DRILLS = (
    ("Restore a node", restore_a_follower, 4, PROTOCOLS),
    ("Give a validator its vote back", restore_a_validator, 4, WITH_TERMS),
    ("Give a validator its vote back", sign_again_while_the_chain_runs, 4, VOTING),
    ("Give a validator its vote back", sign_again_after_a_reset, 2, WITH_TERMS),
    ("Give a validator its vote back", sign_again_without_a_reset, 2, WITHOUT_TERMS),
    ("Start a rolled-back or cloned machine", roll_back, 4, PROTOCOLS),
    ("Restore all nodes", restore_all, 1, PROTOCOLS),
    ("Restore all nodes", restore_all, 4, PROTOCOLS),
    ("Restore all nodes", restore_all_with_a_reset, 2, WITH_TERMS),
    ("Restore all nodes", restore_all_from_before_a_new_key, 4, WITH_TERMS),
    ("Restore all nodes", restore_all_from_before_a_reset, 4, WITH_TERMS),
    ("Restore all nodes", restore_all_twice, 4, WITH_TERMS),
    ("Power cut", cut_all_power, 4, PROTOCOLS),
    ("Full disk", free_a_full_disk, 4, PROTOCOLS),
    ("Move a node", move, 4, PROTOCOLS),
    ("Replace a machine", replace_a_machine, 4, PROTOCOLS),
    ("Keep a standby machine", fail_over_and_back, 4, WITH_TERMS),
    ("Upgrade a network", restart_in_turn, 4, PROTOCOLS),
    ("Add a validator", add, 4, WITH_TERMS),
    ("Withdraw an approval", withdraw, 4, WITH_TERMS),
    ("Replace a key or remove a validator", replace_a_key, 4, WITH_TERMS),
    ("Replace a key or remove a validator", remove, 4, WITH_TERMS),
    ("Several changes, weights and parameters", change_several, 4, WITH_TERMS),
    ("Protect new nodes from a false past", join_with_trust, 4, WITH_TERMS),
    ("Recover from a lost quorum", recover_a_quorum, 4, WITH_TERMS),
    ("Recover from a lost quorum", correct_a_reset, 4, WITH_TERMS),
    ("Recover from a lost quorum", withdraw_a_reset, 4, WITH_TERMS),
)
# Every drill takes a backup. The other sections change no node, or need another release (`make upgrade`) or Python.
WITHOUT_DRILL = {
    *("Backup and restore", "Back up the chain", "Back up keys and settings", "List the validators"),
    *("Change the version of Python", "Steps by release", "Upgrade a server", "Upgrades and new rules"),
    "When results differ",
}
CASES = [(recipe, size, protocol) for _, recipe, size, protocols in DRILLS for protocol in protocols]


def test_each_section_of_the_guides_has_a_drill():
    guides = ("backup-and-upgrade.md", "change-validators.md", "upgrade.md")
    text = "".join((GUIDES / name).read_text() for name in guides)
    assert set(re.findall(r"^##+ (.+)", text, re.MULTILINE)) == WITHOUT_DRILL | {heading for heading, *_ in DRILLS}


@pytest.mark.slow
@pytest.mark.parametrize("turn", [0, *further(*range(1, 9))])
@pytest.mark.parametrize(("recipe", "size", "protocol"), CASES)
def test_recipe_ends_with_a_payment_that_is_final_everywhere(recipe, size, protocol, turn):
    drill = Drill(protocol, size, crc32(f"{recipe.__name__} {size} {protocol}".encode()) + turn)
    drill.settle()
    drill.pay()
    drill.pause(drill.random.below(10 ** drill.random.between(6, 10)))
    drill.back_up(drill.random.choice(drill.machines))
    drill.settle()

    recipe(drill, drill.validators[0])

    assert drill.running == drill.machines
    drill.settle()
    assert all(drill.node(index).signs for index in drill.validators)
    assert drill.penalties == []
    assert drill.simulation.report().violations == []
