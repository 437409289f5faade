"""Tests of scenarios with contracts: custom contracts from files, expected call outcomes, and front-running."""

import json
from importlib.resources import files
from pathlib import Path
from typing import Any

import pytest

from raclette.lab.scenario import Outcome, open_scenario, read_scenario, run_seed, scenario_from
from raclette.lab.scenario.section import ScenarioError

QUICK = {"ledger": "evm", "stop": {"seconds": "2s"}}
DEPOSIT = {"contract": "mine", "function": "deposit", "value": "5 ether"}


def run(workload: dict[str, Any], folder: Path = Path()) -> Outcome:
    scenario = scenario_from({**QUICK, "workload": {"rate": 5, "accounts": 3, **workload}}, folder)
    return run_seed(scenario, 1, folder)


def test_custom_contract_is_loaded_from_compiler_output(tmp_path: Path) -> None:
    """In genesis, with what its constructor takes; a name or a sample account may stand for an address."""
    found = json.loads((files("raclette.ledgers.evm.contracts") / "Exchange.json").read_text())
    (tmp_path / "Mine.json").write_text(json.dumps({"abi": found["abi"], "bytecode": {"object": found["code"]}}))
    gift = {"contract": "RAC", "function": "approve", "arguments": ["mine", "7 ether"], "accounts": [0, 1]}
    paid = {"contract": "mine", "function": "deposit", "arguments": [1, "1 ether", 2]}
    outcome = run(
        {
            "count": 4,
            "contracts": {"mine": {"code": "Mine.json", "arguments": ["RAC", "FON"]}},
            "calls": [gift, {**paid, "outcome": "reverts"}],
        },
        tmp_path,
    )
    assert outcome.agreed, outcome.violations
    assert outcome.report["transactions"] == 4, "both calls, and both again"


def test_unexpected_call_outcome_is_a_violation() -> None:
    withdraw = {"contract": "mine", "function": "withdraw", "accounts": [1]}
    found = run({"contracts": {"mine": "Vault"}, "calls": [DEPOSIT, withdraw]}).violations
    assert [(each["checker"], each["detail"]) for each in found] == [
        ("outcomes", "call 1, mine.withdraw by sample-1, reverts")
    ]


@pytest.mark.slow
def test_minimum_output_limits_loss_to_front_running() -> None:
    """Without front-running, trades execute in the order sent and there is no slippage."""
    file, few = open_scenario("evm-front-running"), {"workload.count": 10, "stop.seconds": 2}
    values: list[dict[str, Any]] = [{}, {"least": "95 ether"}, {"liars": []}]
    careless, careful, fair = (run_seed(read_scenario(file, few | each), 1).metrics["slippage"] for each in values)
    assert careless > 10 > 5 > careful > fair == 0


@pytest.mark.parametrize(
    ("workload", "said"),
    [
        (
            {"contracts": {"mine": "Vautl"}},
            'workload.contracts.mine: there is no file Vautl; did you mean "Vault"?',
        ),
        (
            {"contracts": {"mine": "Exchange"}},
            "workload.contracts.mine.arguments: constructor(address,address) takes 2",
        ),
        ({"contracts": {"mine": "/"}}, "workload.contracts.mine: [Errno 21] Is a directory"),
        ({"calls": [DEPOSIT]}, "workload.calls[0].contract: there is no contract 'mine'; accepted are RAC, FON, Exch"),
        ({"calls": [{**DEPOSIT, "value": "5 francs"}]}, "workload.calls[0].value: '5 francs'; accepted is a number"),
        (
            {"contracts": {"mine": "Vault"}, "calls": [{**DEPOSIT, "accounts": [3]}]},
            "accounts[0]: 3; accepted are 0 to 2",
        ),
        ({"contracts": {"mine": "Vault"}, "calls": [{**DEPOSIT, "function": "keep"}]}, "there is no function 'keep'"),
        (
            {"calls": [{"contract": "RAC", "function": "transfer", "arguments": ["sample-1", "x"]}]},
            "workload.calls[0].arguments[1]: 'x' is not an amount",
        ),
    ],
)
def test_contract_workload_error_names_its_key(workload: dict[str, Any], said: str) -> None:
    with pytest.raises(ScenarioError) as caught:
        run(workload)
    assert said in str(caught.value)


def test_other_ledgers_refuse_contract_calls_and_front_running() -> None:
    with pytest.raises(ScenarioError, match=r"workload.calls: does not apply with ledger = .bank.; set ledger to"):
        scenario_from({"workload": {"calls": [{"contract": "RAC", "function": "totalSupply"}]}})
    with pytest.raises(
        ScenarioError, match="'front-run' does not work on the ledger bank; use one of these ledgers: evm"
    ):
        scenario_from({"liars": [{"kind": "front-run"}]})


def test_call_whose_data_costs_more_than_its_gas_is_refused(tmp_path: Path) -> None:
    abi = [{"type": "function", "name": "keep", "inputs": [{"name": "text", "type": "string"}], "outputs": []}]
    (tmp_path / "Mine.json").write_text(json.dumps({"abi": abi, "bytecode": {"object": "0x60016000f3"}}))
    call = {"contract": "mine", "function": "keep", "arguments": ["x" * 60_000]}
    with pytest.raises(ScenarioError, match=r"calls\[0\].arguments: 60,068 bytes .* gas, and a call has 2,000,000"):
        run({"contracts": {"mine": "Mine.json"}, "calls": [call]}, tmp_path)
