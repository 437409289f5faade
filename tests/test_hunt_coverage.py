"""Tests of `make hunt-coverage` (tools/hunt_coverage)."""

import pytest
from hunt_coverage.__main__ import print_report
from hunt_coverage.measure import Function, functions_in, hunt
from hunt_coverage.unreachable import read_unreachable, wrong_entries


def test_list_is_wrong_where_its_code_has_run_or_is_gone():
    functions = [
        Function("node/a.py", "Gate.open", 1, (), entered=True),
        Function("node/a.py", "Gate.opened", 0, ((3, 4),), entered=False),
    ]
    entries = ["node/a.py::Gate.opened", "node/a.py::Gate", "node/a.py::Gate.op", "node/b.py"]
    assert wrong_entries(entries, functions) == [
        "node/a.py::Gate is reached by seeds: Gate.open",
        "node/a.py::Gate.op does not exist",
        "node/b.py does not exist",
    ]


@pytest.mark.slow
def test_seed_of_whole_nodes_takes_some_branches_of_the_node_and_none_that_is_listed(tmp_path, capsys):
    assert hunt("pbft", range(1), tmp_path / "data") == []
    functions = list(functions_in([tmp_path / "data"]))
    in_node = [function for function in functions if function.module == "node/node.py"]
    assert 0 < sum(function.taken for function in in_node) < sum(function.branches for function in in_node)
    assert wrong_entries(list(read_unreachable()), functions) == []
    print_report(functions, read_unreachable())
    assert "without unreachable code" in capsys.readouterr().out
