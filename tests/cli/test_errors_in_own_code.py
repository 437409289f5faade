"""Tests that an exception in a user's rule or ledger reaches its author, with type, text and line."""

import json

import pytest

from cli.shell import up_here
from raclette import Blockchain, Peer, Tracker
from raclette.primitives.errors import ConfigError

pytestmark = pytest.mark.slow


def misspelt(record, past):
    return record.vaule


def fails_in_a_library(record, past):
    return json.loads(record.value)


@pytest.mark.parametrize(("rule", "said"), [(misspelt, "AttributeError: "), (fails_in_a_library, "JSONDecodeError: ")])
def test_answer_names_the_exception_of_a_rule_and_stays_invalid(rule, said):
    answer = Blockchain(valid=rule).add_data("x")
    assert (int(answer), said in answer.reason) == (-1, True)
    assert answer.reason.endswith(f"(test_errors_in_own_code.py, line {rule.__code__.co_firstlineno + 1})")


@pytest.mark.parametrize("make", [Blockchain, Tracker, lambda valid: Peer("ann", valid=valid)])
def test_constructor_refuses_a_rule_with_one_parameter(make):
    def data_crit(data):
        return True

    with pytest.raises(ConfigError, match="a function of two arguments"):
        make(valid=data_crit)


def test_sim_and_a_node_name_the_exception_of_a_ledger(shell, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert "write-a-ledger" in shell("new", "ledger", "mistyped").out
    file = tmp_path / "mistyped.py"
    before, _, after = file.read_text().partition("number = book.get(")
    file.write_text(f"{before}number = book.gte({after}")
    said = f"has no attribute 'gte' (mistyped.py, line {len(before.splitlines())})"
    assert said in " ".join(shell("sim", "--ledger", "mistyped", "--transactions", "3").out.split())
    with up_here("mistyped", tmp_path / "net", shell):
        assert said in shell("ledger", "send", "write", "brie", "--from", "alice").err
