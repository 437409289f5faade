"""Tests of the warnings that `raclette status` shows for older ledger parameters."""

from typing import Any

import pytest

from raclette.chain.genesis import Genesis, even_alloc
from raclette.chain.validator_registry import with_nodes
from raclette.ledgers import LEDGERS, cautions_of, written_out
from raclette.node.node import Node, NodeConfig
from raclette.primitives.signing import Ed25519Signer
from raclette.protocols import find_protocol
from raclette.store.memory import MemoryStore


@pytest.mark.parametrize(
    ("name", "parameters", "said"),
    [
        ("coins", {}, "indexBySize false: "),
        ("poll", {"keepFailed": True}, "rules 1: "),
        ("poll", {"rules": 2}, "rules 2: "),
        ("data", {"rule": "one_each", "stepLimit": True}, "maxDepth is missing: "),
        ("data", {"rule": "one_each", "maxDepth": 32}, "stepLimit false: "),
    ],
)
def test_older_ledger_parameters_have_cautions(name: str, parameters: dict[str, Any], said: str) -> None:
    (caution,) = cautions_of(name, parameters)
    assert caution.startswith(said)
    assert "a new chain with" in caution


def test_new_ledger_parameters_have_no_cautions() -> None:
    assert [caution for name in LEDGERS for caution in cautions_of(name, written_out(name, {}))] == []
    assert cautions_of("somebody-elses", {}) == []


@pytest.mark.parametrize("name", ["bank", "coins", "evm"])
def test_full_roll_is_a_risk_where_it_votes(name: str) -> None:
    assert not any("rollByStake" in caution for caution in cautions_of(name, {}))
    assert any(caution.startswith("rollByStake false: ") for caution in cautions_of(name, {}, enrolls=True))
    assert cautions_of(name, written_out(name, {}, enrolls=True), enrolls=True) == []


def test_parameter_of_the_roll_is_written_for_protocols_with_a_roll_unless_false() -> None:
    """Nodes of earlier versions refuse the name, whatever the value."""
    assert written_out("bank", {}) == {}
    assert written_out("bank", {}, enrolls=True) == {"rollByStake": True}
    assert written_out("bank", {"rollByStake": False}, enrolls=True) == {}
    assert "rollByStake" not in written_out("poll", {}, enrolls=True)


def test_node_reports_full_roll_as_a_risk_on_older_chains() -> None:
    chosen = find_protocol("senate").parameters.written_out({})

    def found(rules: dict[str, Any]) -> bool:
        genesis = Genesis("senate", "bank", 1, protocol_parameters=chosen, ledger_parameters=rules, alloc=alloc)
        node = Node(NodeConfig(genesis, signer, bytes(20)), MemoryStore())
        return any(caution.startswith("rollByStake false: ") for caution in node.view.cautions())

    signer = Ed25519Signer(bytes(32))
    alloc = with_nodes(even_alloc(1, 10**18), [signer.public_key])
    assert found({})
    assert not found({"rollByStake": True})
