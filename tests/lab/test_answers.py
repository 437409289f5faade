"""Tests of the summary sentences that open a run's report and answer the question in its title."""

from typing import Any

from raclette.lab.report.run_analysis import FaultEffect, RunAnalysis, follow, standstills
from raclette.lab.report.run_summary import DEEDS, POOLS, answer
from raclette.lab.scenario import open_scenario, read_scenario
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.liars import LIARS
from raclette.sim.record import FaultPeriod, RunRecord, TransactionTimes

CALM: dict[str, Any] = {
    "protocol": "pbft", "ledger": "bank", "nodes": 4, "fidelity": "full", "agreed": True, "height": 10, "evidence": 0,
    "transactions": 20, "submitted": 20, "p50_ms": 2.6, "p99_ms": 2.7, "messages": {"vote": 400}, "liars": {},
    "violations": [],
}  # fmt: skip


def pool(lie: str, **earned: Any) -> dict[str, Any]:
    """A run in which node 0 cheats, with 42 % of the hash power."""
    groups = {"honest": {"main": 42}, lie: {"hash_share": 0.42, "main": 38, **earned}}
    return CALM | {"protocol": "nakamoto", "height": 80, "liars": {"n00": lie}, "attack": {"groups": groups}}


def test_answer_compares_pool_revenue_with_share_and_formula() -> None:
    first, formula, *_ = answer([pool("selfish")])
    assert first == "The pool had 42 % of the hash power and made 47.5 % (38 of 80) of the main chain."
    assert formula.startswith("In the long run the formula of Eyal and Sirer gives it 54.2 to 61.7 %")


def test_answer_counts_replaced_payments_and_not_the_races_that_the_attacker_won() -> None:
    run = pool("private-chain confirmations=2", successes=8, failures=2)
    run["double_spends"] = {"attempted": 5, "replaced": 3, "both_stayed": 0}
    assert "Of 5 attempted double spends, 3 replaced an executed payment." in answer([run])
    assert "Of 10 attempted double spends in 2 runs, 6 replaced an executed payment." in answer([run, run])


def test_answer_names_violation_and_responsible_nodes() -> None:
    broken = [{"checker": "agreement", "detail": "height 2 twice", "time_ms": 5, "node": 1}]
    liars = {"n01": "equivocate lie_percent=60", "n03": "equivocate lie_percent=60"}
    run = CALM | {"agreed": False, "violations": broken, "verdict": "n01 and n03", "liars": liars}
    deed, _, what, blame = answer([run])
    assert deed == "Nodes 1 and 3 equivocated between two halves of the network."
    assert what == "Two honest nodes have decided on different blocks at one height: height 2 twice."
    assert blame == "Responsible: n01 and n03."
    assert "(1 of 2 runs)" in answer([run, CALM | {"liars": liars}])[2]


def test_answer_gives_recovery_time_after_crash() -> None:
    """Payments come every 100 ms and take 10; one waits until there is a new leader."""
    orders = [TransactionTimes(at * MILLISECOND, (at + 10) * MILLISECOND) for at in range(0, 3000, 100)]
    orders[10] = TransactionTimes(SECOND, SECOND + 700 * MILLISECOND)
    orders[11:17] = []
    fault = FaultPeriod(SECOND, 2 * SECOND, "crash", "node=0 mode=lose wipe=False")
    record = RunRecord("pbft", 1, 4, end=3 * SECOND, honest=[True] * 4, orders=orders, faults=[fault])
    assert answer([CALM], [follow(record)])[0] == "Node 0 lost power for 1 s, and after 700 ms the others went on."


def test_answer_says_whether_partitioned_network_made_progress() -> None:
    halves = FaultEffect("partition", "groups=((0, 1), (2, 3)) one_way=False", 0, 3 * SECOND, 3 * SECOND, went_on=False)
    parted, *_ = answer([CALM], [RunAnalysis((halves,), pace=MILLISECOND)])
    assert parted.startswith("The network was in two parts (nodes 0 and 1 | nodes 2 and 3) for 3 s, ")
    assert parted.endswith("and nothing was decided until it was over.")


def test_standstills_exclude_time_without_waiting_transactions() -> None:
    times = [TransactionTimes(*pair) for pair in ((0, 5), (10, 12), (11, 20), (30, -1), (-1, -1))]
    assert standstills(times, 40) == [(0, 5), (10, 12), (12, 20), (30, 40)]


def test_answer_of_healthy_run_gives_latency_and_message_cost() -> None:
    assert answer([CALM]) == [
        "Half of the payments were executed within 2.6 ms.",
        "A block cost 40 messages between 4 nodes.",
        "All 20 payments were executed and no two honest nodes ever decided differently.",
    ]


def test_answer_does_not_claim_unchecked_properties() -> None:
    scenario = read_scenario(open_scenario("quiet-pbft"), {"checkers": ["supply"]})
    assert answer([CALM], scenario=scenario)[-1] == "All 20 payments were executed."


def test_answer_lists_successful_and_reverted_contract_calls() -> None:
    scenario = read_scenario(open_scenario("evm-robbed-vault"))
    first, *_ = answer([CALM | {"ledger": "evm", "refused": {}}], scenario=scenario)
    assert first == "robber.rob(careless) succeeded, and robber.rob(mended) reverted."


def test_answer_has_a_description_for_every_lie() -> None:
    assert {*DEEDS, *POOLS, "private-chain"} == LIARS.keys()


def test_answer_uses_the_singular_for_one_transaction() -> None:
    *_, last = answer([CALM | {"transactions": 1, "submitted": 1}])
    assert last.startswith("The only transaction was executed and ")
