"""Tests that the count of double spends, and the sentences about it, agree with the honest nodes' chains."""

from collections import defaultdict
from pathlib import Path

import pytest

from raclette.lab.audit.page import verdict_of
from raclette.lab.audit.run import AuditRun, Plan
from raclette.lab.report.run_summary import attack_result, summarise_runs
from raclette.lab.scenario import open_scenario, read_scenario, run_seed
from raclette.lab.scenario.resolve import resolve
from raclette.lab.scenario.translate import to_config
from raclette.node.host import NewHead
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import SECOND
from raclette.sim.faults import Partition, plan_faults
from raclette.sim.revenue import beneficiary_of
from raclette.sim.simulate import Simulation

pytestmark = pytest.mark.slow


class Merchants:
    """Observer of what each honest node executes, by the nonce or input that it uses up."""

    def attach(self, simulation):
        self.simulation, self.seen, self.mined = simulation, defaultdict(lambda: defaultdict(set)), []
        simulation.world.observers.append(self)

    def observe(self, world, host, notice):
        for header in notice.added if host.honest and isinstance(notice, NewHead) else ():
            for one in map(self.simulation.decode, host.node.chain.block(header.hash).transactions):
                self.seen[one.conflicts or (one.sender, one.nonce)][host.index].add(one.hash)
                self.mined.append((header.beneficiary, one))

    @property
    def cheated(self):
        """The number of nonces or inputs that one node has seen spent in two ways."""
        return sum(any(len(hashes) > 1 for hashes in nodes.values()) for nodes in self.seen.values())


def run(name, values):
    scenario, merchants = read_scenario(open_scenario(name), values), Merchants()
    outcome = run_seed(scenario, 1, before=merchants.attach)
    return outcome, merchants, " ".join(summarise_runs([outcome.report], [outcome.course], scenario))


@pytest.mark.parametrize("values", [{}, {"ledger": "coins"}])
def test_quorum_of_a_third_lets_double_spends_replace_payments(values):
    outcome, merchants, said = run("ballot-double-spenders", {"protocol.quorum": "1/3"} | values)
    assert outcome.metrics["double-spends-replaced"] == merchants.cheated > 0
    assert outcome.report["double_spends"]["both_stayed"] == 0
    assert f"{merchants.cheated} replaced an executed payment." in said
    assert attack_result([outcome.report]) in said
    assert "replaced" in attack_result([outcome.report])


def test_quorum_of_two_thirds_lets_no_double_spend_replace_a_payment():
    outcome, merchants, said = run("ballot-double-spenders", {})
    assert outcome.metrics["double-spends"] > 0
    assert outcome.metrics["double-spends-replaced"] == merchants.cheated == 0
    assert "none replaced an executed payment." in said


def test_both_payments_stay_while_the_partition_lasts():
    scenario = read_scenario(open_scenario("ballot-double-spenders"), {"protocol.quorum": "1/3"})
    simulation, merchants = Simulation(to_config(resolve(scenario, 1), Path())), Merchants()
    merchants.attach(simulation)
    simulation.world.run_until(40 * SECOND)
    report = simulation.report()
    both = sum(len(set().union(*nodes.values())) > 1 for nodes in merchants.seen.values())
    assert report.double_spends["both_stayed"] == both > 0
    assert f"none replaced an executed payment, and in {both} both payments stayed" in attack_result([report.to_json()])


def test_private_miner_keeps_its_rival_payment_secret():
    _, merchants, said = run("nakamoto-private-double-spend", {"nodes": 4, "share": 0.45})
    miners = {miner for miner, one in merchants.mined if one.detail.to == one.sender}
    assert miners == {beneficiary_of(merchants.simulation.world.hosts[0].node_id)}
    assert merchants.cheated > 0
    assert f", {merchants.cheated} replaced an executed payment." in said


@pytest.mark.parametrize("ledger", ["coins", "data"])
def test_private_miner_is_refused_on_a_ledger_without_transfers(ledger):
    with pytest.raises(ConfigError, match=f"'private-chain' pays by transfers, which the ledger {ledger} refuses"):
        run("nakamoto-private-double-spend", {"ledger": ledger})


def test_audit_reports_the_payments_that_were_replaced():
    plan = Plan("nakamoto", nodes=4, spenders=4, blocks=12)
    simulation, merchants = AuditRun(plan), Merchants()
    plan_faults(simulation.world, [Partition(at=SECOND, lasting=60 * SECOND, groups=((0, 1), (2, 3)))])
    merchants.attach(simulation)
    audited = simulation.audit()
    attempted = audited.books.total()["double_spends"]
    assert merchants.cheated > 0
    assert f"Of {attempted} attempted double spends, {merchants.cheated} replaced" in verdict_of(audited)
    assert audited.to_json()["double_spends"]["replaced"] == merchants.cheated
