"""Shares, the tolerance and the record refer to the voting power that the genesis gives."""

from random import Random
from typing import Any

import pytest

from raclette.chain.dict_state import DictState
from raclette.chain.validator_registry import Member, read_roll
from raclette.lab.report.traffic_figures import attack_revenue_figure
from raclette.lab.scenario import Resolved, ScenarioError, open_scenario, resolve, run_seed, scenario_from, to_config
from raclette.lab.scenario.notes import notes
from raclette.ledgers import ledger_of
from raclette.protocols import PROTOCOLS, find_protocol
from raclette.protocols.ballot.weights import register_of
from raclette.sim.simulate import Simulation

pytestmark = pytest.mark.slow
SAFE = {"ballot": {"quorum": "2/3"}}  # its default quorum tolerates no liar
CRASH = {"kind": "crash", "at": "1s", "for": "1s"}


def resolved_of(name: str, seed: int = 1, parameters: dict[str, Any] | None = None, **tables: Any) -> Resolved:
    raw = {"nodes": 8, "protocol": {"name": name, **(parameters or {})}, "workload": {"count": 1}, **tables}
    return resolve(scenario_from(raw), seed)


def silent(nodes: Any) -> list[dict[str, Any]]:
    return [{"kind": "silent", "nodes": nodes}]


def parts(amounts: Any) -> list[float]:
    return [float(amount / sum(amounts)) for amount in amounts]


def held_in_genesis(resolved: Resolved) -> list[float]:
    """Return each node's share of the votes, read from the first state, the miners or the committee of a run."""
    simulation = Simulation(to_config(resolved))
    genesis, hosts = simulation.genesis, simulation.world.hosts
    protocol, parameters = find_protocol(genesis.protocol), genesis.protocol_parameters
    if protocol.enrolls:
        ledger = ledger_of(genesis)
        state = DictState(ledger.genesis(genesis.alloc))
        members = [Member(node, account, ledger.stake(account, state)) for node, account in read_roll(state)]
        held = register_of(members, by_stake=parameters.get("voting_version") != 1).weights
    elif protocol.seals:
        held = {host.node_id: host.hash_power for host in hosts}
    else:
        model = protocol.parameters.model_validate(parameters)
        held = dict(zip(model.node_ids, model.committee(genesis.chain_id).weights, strict=True))
    return parts([held.get(host.node_id, 0) for host in hosts])


def draw(name: str, seed: int, share: str) -> Resolved:
    random, protocol = Random(f"{name} {seed}"), find_protocol(name)
    voters, observers, accounts = random.randint(5, 10), random.randint(0, 2), random.choice((4, 8, 20))
    kinds = [{"kind": kind} for kind in ("equal", "zipf", "pareto", "normal")]
    listed = {"kind": "list", "values": [random.randint(1, 9) for _ in range(accounts)]}
    tables = {
        "nodes": voters + observers,
        "observers": observers,
        "ledger": random.choice(("bank", "coins")),
        "stake": random.choice([*kinds, listed, listed]),
        "workload": {"count": 1, "accounts": accounts, "mischief": random.randint(0, 1)},
        "liars": silent(share),
        "faults": [{**CRASH, "nodes": share}],
    }
    parameters: dict[str, Any] = {"voting_version": random.choice((1, 2))} if name == "ballot" else {}
    if protocol.seals:
        tables["hash-power"] = random.choice(kinds)
    if protocol.has_fixed_committee:
        validators = random.randint(4, voters)
        parameters = {"validators": validators, "weights": [random.randint(1, 4) for _ in range(validators)]}
    return resolved_of(name, seed, parameters, beyond=True, **tables)


@pytest.mark.parametrize("name", PROTOCOLS)
def test_voting_power_and_selected_shares_match_the_genesis(name: str) -> None:
    rounding = 1e-5  # miners have whole hash rates
    for seed in range(12):
        percent = 3 + 4 * seed
        resolved = draw(name, seed, f"{percent}%")
        held = held_in_genesis(resolved)
        assert parts(resolved.votes.amounts) == pytest.approx(held, abs=rounding)
        crashed = [plan.fields["node"] for plan in resolved.faults]
        for key, chosen in (("liars[0].nodes", resolved.liars), ("faults[0].nodes", crashed)):
            theirs = sum(held[node] for node in chosen)
            smallest_other = min(part for node, part in enumerate(held) if part and node not in chosen)
            assert theirs - rounding <= percent / 100 < theirs + smallest_other + rounding
            assert all(held[node] for node in chosen)
            assert resolved.votes.share(chosen) == pytest.approx(theirs, abs=rounding)
            assert resolved.empty_shares.get(key) == (None if chosen else percent * 10_000)


@pytest.mark.parametrize("name", ["senate", "ballot"])
@pytest.mark.parametrize("accounts", [3, 8, 100])
def test_stated_share_is_a_share_of_the_voters_stake(name: str, accounts: int) -> None:
    tables = {"groups": {"bad": [0]}, "stake": {"kind": "shares", "shares": {"bad": "10%"}}, "liars": silent("10%")}
    resolved = resolved_of(
        name, nodes=9, observers=1, workload={"count": 1, "accounts": accounts}, parameters=SAFE.get(name), **tables
    )
    others = min(accounts, 8) - 1
    assert held_in_genesis(resolved) == pytest.approx([0.1, *[0.9 / others] * others, *[0] * (8 - others)])
    assert (list(resolved.liars), resolved.beyond) == ([0], "")
    assert any("only the first 3 of 8" in note for note in notes(resolved.scenario, {}, 1)) == (accounts < 8)


def test_voters_beyond_the_default_accounts_have_stake() -> None:
    assert held_in_genesis(resolved_of("senate", nodes=101)) == pytest.approx([1 / 101] * 101)


@pytest.mark.parametrize("name", ["senate", "pbft", "nakamoto"])
def test_record_has_the_voting_power_and_only_miners_get_a_figure_of_hash_power(name: str) -> None:
    amounts = [1, 2, 3, 4]
    listed = {"kind": "list", "values": amounts}
    tables = {
        "senate": {"stake": listed},
        "pbft": {"parameters": {"weights": amounts}},
        "nakamoto": {"hash-power": listed},
    }
    resolved = resolved_of(name, nodes=4, liars=silent([0]), stop={"seconds": 2}, **tables[name])
    record = run_seed(resolved.scenario, 1, record=True).record
    assert parts(record.power) == pytest.approx(parts(amounts), abs=1e-5)
    assert (attack_revenue_figure([record]) is not None) == (name == "nakamoto")


def test_zipf_ranks_the_voters() -> None:
    held = held_in_genesis(resolved_of("senate", stake={"kind": "zipf"}))
    assert sorted(held, reverse=True) == pytest.approx(parts([1 / rank for rank in range(1, 9)]), abs=1e-3)


@pytest.mark.parametrize("group", [[7], list(range(7))])
def test_shares_that_the_voters_cannot_hold_run_with_a_note(group: list[int]) -> None:
    resolved = resolved_of("senate", observers=1, groups={"a": group}, stake={"kind": "shares", "shares": {"a": "40%"}})
    assert any("not the stake of the 7 voters" in note for note in notes(resolved.scenario, {}, 1))


@pytest.mark.parametrize(
    ("name", "said"), [("senate", "75% of the votes"), ("ballot", "75% of the votes"), ("pbft", "30 of the 40 seats")]
)
def test_tolerance_weighs_the_liars(name: str, said: str) -> None:
    amounts = [30, *[1] * 10]
    tables = {"parameters": {"weights": amounts}} if name == "pbft" else {"stake": {"kind": "list", "values": amounts}}
    tables.setdefault("parameters", SAFE.get(name))
    assert resolved_of(name, nodes=11, liars=silent([1, 2, 3, 4]), **tables).beyond == ""
    # Release 0.21 accepts one liar of eleven, so it needs no `beyond = true`.
    assert said in resolved_of(name, nodes=11, liars=silent([0]), **tables).beyond
    with pytest.raises(ScenarioError, match="--beyond"):
        resolved_of(name, nodes=11, liars=silent([0, 1, 2, 3]), **tables)


def test_shipped_ballot_scenarios_keep_their_shares_under_every_seed() -> None:
    for name in ("ballot-partition-heals", "ballot-third-divided", "ballot-two-thirds"):
        scenario = scenario_from(open_scenario(name).raw)
        for seed in range(30):
            resolved = resolve(scenario, seed)
            assert (len(resolved.liars), resolved.beyond) == (len(scenario.liars), "")
            for plan in resolved.faults:
                assert all(1 / 3 < resolved.votes.share(half) < 2 / 3 for half in plan.fields["groups"])


def test_excessive_mischief_is_refused_before_its_accounts_are_made() -> None:
    with pytest.raises(ScenarioError, match=r"workload\.mischief"):
        resolved_of("senate", workload={"mischief": 10**9})
