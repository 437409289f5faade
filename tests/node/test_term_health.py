"""Tests of a node's health across borders: roles, restarted views, unknown rules and a missing reset."""

from dataclasses import replace

import pytest
from term_cluster import TermCluster

from raclette.node.health.condition_rules import RULES
from raclette.node.health.conditions import Conditions, Facts, OpenReset
from raclette.node.host import Misbehaved
from raclette.primitives.units import SECOND
from raclette.protocols.terms import Border

IDS = tuple(bytes([number]) * 32 for number in range(8))
# Validator 0 of four, linked to the other three.
VALIDATOR = Facts(
    heard=True, peers=3, voters=IDS[:4], seats=dict.fromkeys(IDS[:4], 1), linked=frozenset(IDS[1:4]), term=0
)


def conditions_after(seconds, facts, conditions=None):
    conditions = conditions or Conditions(RULES)
    for second in range(seconds):
        conditions.look(replace(facts, now=facts.now + second * SECOND))
    return {condition.name: condition for condition in conditions.standing}


@pytest.mark.parametrize(("fact", "name"), [("twin_witnesses", "twin"), ("peers_ahead", "reset-missing")])
@pytest.mark.parametrize(
    ("changes", "peers", "is_believed"),
    [
        ({}, IDS[1:2], False),
        ({}, IDS[1:3], True),
        ({"peers": 7}, IDS[4:], False),  # keys without a vote are free
        ({"peers": 1, "linked": frozenset(IDS[1:2])}, IDS[4:], False),
        ({"peers": 2, "voters": IDS[:1], "seats": {IDS[0]: 1}, "linked": frozenset()}, IDS[4:6], False),
        ({"peers": 5, "linked": frozenset(IDS[1:3])}, (IDS[1], *IDS[5:]), False),  # one liar with further keys
        ({"peers": 9, "linked": frozenset(IDS[1:2])}, (IDS[1], IDS[4]), True),  # nor can they hide a report
        ({"seats": {**VALIDATOR.seats, IDS[3]: 7}}, IDS[1:3], False),
        ({"peers": 2, "linked": frozenset(IDS[1:2])}, (IDS[1], IDS[4]), True),
        ({"peers": 1, "linked": frozenset(IDS[1:2])}, IDS[1:2], False),
        ({"voters": (), "seats": {}, "linked": frozenset()}, IDS[1:3], True),
        ({"voters": (), "seats": {}, "linked": frozenset(), "peers": 8}, IDS[1:3], False),
    ],
)
def test_rules_believe_only_several_credible_peers(fact, name, changes, peers, is_believed):
    assert (name in conditions_after(45, replace(VALIDATOR, **changes, **{fact: frozenset(peers)}))) == is_believed


def test_cloned_peer_is_a_condition_only_if_it_is_a_validator():
    assert conditions_after(1, replace(VALIDATOR, cloned=frozenset(IDS[5:]))) == {}
    found = conditions_after(1, replace(VALIDATOR, cloned=frozenset(IDS[2:3]), names={IDS[2]: "ann"}))
    assert found["cloned-validator"].detail == "two processes use the key of validator ann"


def test_node_that_advances_lacks_no_reset():
    conditions, facts = Conditions(RULES), replace(VALIDATOR, peers_ahead=frozenset(IDS[1:4]))
    for height in range(9):
        assert conditions_after(10, replace(facts, final=height, now=10 * height * SECOND), conditions) == {}


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti"])
def test_newcomer_and_removed_validator_are_healthy_and_know_their_roles(protocol):
    cluster = TermCluster(protocol, 4, 5).start().run(100)
    # A founder that has lost its key differs from a newcomer in this setting only.
    assert "not among the 4 that may vote" in conditions_after(5, cluster.node(4).view.facts())["not-voting"].detail
    cluster.node(4).config = replace(cluster.node(4).config, joined=True)
    monitors = [Conditions(RULES) for _ in range(5)]

    def look(seconds=1):
        facts = [cluster.node(index).view.facts() for index in range(5)]
        assert [
            conditions_after(seconds, replace(one, now=cluster.now), monitors[i]) for i, one in enumerate(facts)
        ] == [{}] * 5
        return facts

    for _ in range(11):  # more blocks without node 4's vote than `not-voting` allows
        cluster.settle()
        before = look()
    assert [facts.role for facts in before] == ["validator"] * 4 + ["follower"]
    record = cluster.record([4, 1, 2, 3])
    cluster.approve(record, 1)
    cluster.run(300)
    assert look()[4].role == "newcomer"
    cluster.approve(record, 0, 2)
    cluster.await_term(1)
    cluster.run(300)
    after = look(20)
    assert [(facts.role, facts.term) for facts in after] == [("removed", 1)] + [("validator", 1)] * 4
    assert [facts.turn.given_up for facts in after] == [0] * 5
    assert (after[4].quorum, after[4].reach) == (3, 4)


@pytest.mark.slow
def test_node_that_stopped_at_unknown_rules_says_what_to_install():
    cluster = TermCluster("pbft", 4, 4).start().run(100)
    cluster.change(range(4), rules=2)
    ((name, condition),) = conditions_after(45, cluster.node(0).view.facts()).items()
    assert (name, condition.is_ready) == ("upgrade-needed", False)
    assert "install a newer release" in condition.detail


@pytest.mark.slow
@pytest.mark.parametrize("seats", [[0, 4], [0, 1, 4]], ids=["follower", "needed-validator"])
def test_node_without_the_reset_says_so_until_it_has_it(seats):
    cluster = TermCluster("pbft", 4, 5).start().run(100)
    cluster.settle()
    cluster.run(100).crash(2)
    cluster.crash(3)
    reset = Border(cluster.node(0).view.finalized, cluster.record(seats))
    for index in (0, 4):
        cluster.reset(index, reset)
    cluster.pay()
    cluster.run(5_000)
    assert next(iter(conditions_after(45, cluster.node(1).view.facts()))) == "reset-missing"
    assert "reset-missing" not in conditions_after(45, cluster.node(0).view.facts())
    cluster.reset(1, reset)
    cluster.run_until(cluster.is_settled, 5_000)
    assert "reset-missing" not in conditions_after(45, cluster.node(1).view.facts())


@pytest.mark.slow
def test_validator_that_alone_has_a_reset_names_it():
    cluster = TermCluster("pbft", 4, 4).start().run(100)
    cluster.settle()
    cluster.reset(3, Border(cluster.node(3).view.finalized, cluster.record(range(4))))
    assert conditions_after(45, cluster.run(100).node(3).view.facts()) == {}
    # Its gate refuses the old term's headers, which the cluster would raise.
    cluster.keep = lambda sender, receiver, sent: (receiver, sent.kind) != (3, "headers")
    cluster.pay()
    facts = cluster.run(15_000).node(3).view.facts()
    assert conditions_after(20, facts) == {}
    found = conditions_after(45, facts)
    assert list(found) == ["no-quorum", "behind"]
    assert all("Term 1 began with a reset" in condition.helps for condition in found.values())


@pytest.mark.slow
def test_validator_below_its_reset_names_it_until_the_term_has_a_block():
    cluster = TermCluster("pbft", 4, 4).start(0, 1, 2).run(100)
    cluster.settle()
    reset = Border(cluster.node(0).view.finalized, cluster.record(range(4)))
    for index in range(3):
        cluster.crash(index, keep=1 << 30)
    (condition,) = conditions_after(45, cluster.start(3, resets=(reset,)).node(3).view.facts()).values()
    assert condition.detail == "this node lacks block 1, at which the validators were reset"
    assert "This node signs nothing" in condition.helps
    cluster.start(0, 1, 2, resets=(reset,)).settle()
    assert cluster.node(3).view.facts().reset is None


@pytest.mark.slow
def test_validator_that_has_passed_an_abandoned_reset_names_the_file_to_delete():
    cluster = TermCluster("pbft", 4, 4).start(0, 1, 2).run(100)
    abandoned = Border(replace(cluster.node(0).view.finalized, number=1), cluster.record(range(4)))
    cluster.start(3, resets=(abandoned,)).settle()
    condition = conditions_after(45, cluster.node(3).view.facts())["behind"]
    assert condition.detail.startswith("this node cannot apply the reset of the validators: the reset is at block 1;")
    assert "data/resets/term-1.json, delete that file" in condition.helps


@pytest.mark.parametrize(
    ("changes", "names_reset"),
    [
        ({}, True),
        ({"can_renew": True}, False),
        ({"term": None}, False),
        ({"voters": IDS[:1]}, False),
        ({"reset": OpenReset(1, 0, is_reached=True)}, False),
    ],
)
def test_lost_record_advises_a_reset_if_the_chain_needs_one(changes, names_reset):
    advice = conditions_after(1, replace(VALIDATOR, code="r00", **changes))["lost-record"].helps
    assert ("validators reset" in advice) == names_reset


@pytest.mark.slow
@pytest.mark.parametrize(("rules", "blames"), [(1, True), (2, False)])
def test_node_that_stopped_at_unknown_rules_blames_no_peer_for_unreadable_frames(rules, blames):
    cluster = TermCluster("pbft", 5, 5).start().run(100)
    cluster.change(range(4), rules=rules)
    for _ in range(10):
        cluster.node(0).handle(Misbehaved(cluster.now, cluster.node(1).node_id, "bad-transaction"))
    assert (cluster.node(1).node_id in cluster.node(0).penalties.rations) == blames
