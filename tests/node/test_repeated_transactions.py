"""Tests of a node's answer to a transaction that its chain contains (REP-8)."""

from dataclasses import replace

import pytest
from cluster import Cluster
from test_revoked_senders import commit
from test_treasury_nodes import ADMIN, TREASURER, Town

from raclette.chain.mempool import MempoolLimits
from raclette.ledgers import LEDGERS
from raclette.ledgers.samples import Demand, sample_parameters, sample_transactions
from raclette.primitives.errors import Refused

pytestmark = pytest.mark.slow

WITHOUT_NONCES = {"coins": "unknown-output", "data": "duplicate"}


def refusal(cluster, raw):
    with pytest.raises(Refused) as refused:
        cluster.submit(0, raw)
    return refused.value


@pytest.mark.parametrize("ledger", LEDGERS)
def test_node_reports_a_repetition_before_a_fee_that_has_risen(ledger):
    cluster = Cluster(accounts=3)
    cluster.genesis = replace(cluster.genesis, ledger=ledger, ledger_parameters=sample_parameters(ledger, 3, 7))
    *executed, new = sample_transactions(cluster.genesis, Demand(7, 1, 3))
    cluster.start()
    for raw in executed:
        commit(cluster, raw)
    cluster.node(0).mempool.limits = MempoolLimits(fee_min=10**18)
    assert {refusal(cluster, raw).reason for raw in executed} == {WITHOUT_NONCES.get(ledger, "nonce-too-low")}
    assert refusal(cluster, new).reason == "underpriced"


def test_node_names_a_broken_rule_only_for_the_repeated_action_that_failed():
    town = Town()
    issues = [town.act(key, "issue", 60) for key in (ADMIN, TREASURER)]
    leader = town.node(0)
    effects, _ = leader.submit_many(town.now, list(map(leader.decode, issues)))
    town._do(0, effects)
    town.run_until(lambda: town.ask("nonce", ADMIN) == town.ask("nonce", TREASURER) == 1)
    succeeded, failed = (refusal(town, raw) for raw in issues)
    assert succeeded.reason == failed.reason == "nonce-too-low"
    assert str(succeeded) == "nonce too low: next nonce 1, tx nonce 0"
    assert str(failed) == str(refusal(town, town.act(TREASURER, "issue", 60)))
