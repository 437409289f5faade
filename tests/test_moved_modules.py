"""Tests that former import paths are aliases of the moved modules."""

import runpy
import sys
from importlib import import_module
from importlib.resources import files
from importlib.util import find_spec

import pytest

from raclette.moved import MovedModules

TABLE = MovedModules((files("raclette") / "moved_modules.txt").read_text())


def test_moved_modules_all_exist_at_their_new_paths():
    assert [new for new in TABLE.names.values() if TABLE.current_name(new) or not find_spec(new)] == []


def test_old_path_is_an_alias_also_inside_a_moved_package():
    from raclette.engine import exam
    from raclette.exams.engine import suite

    assert exam is suite
    assert import_module("raclette.lab.hunt.undo.play") is import_module(
        TABLE.names["raclette.lab.hunt.reorganisations.play"]
    )
    assert suite.__spec__.name == "raclette.exams.engine.suite"


def test_no_old_path_has_the_name_of_a_function_in_its_package():
    """Importing such a path would replace the function by the module."""
    parts = [old.rpartition(".") for old in TABLE.names]
    found = {name + "." + child: vars(import_module(name)).get(child) for name, _, child in parts}
    assert [old for old, value in found.items() if callable(value)] == []


@pytest.mark.filterwarnings("ignore:.*found in sys.modules:RuntimeWarning")
def test_old_path_runs_as_a_program(monkeypatch, capsys):
    monkeypatch.setattr(sys, "argv", ["-m", "--help"])
    monkeypatch.delitem(sys.modules, "raclette.lab.ethereum.duel", raising=False)
    with pytest.raises(SystemExit, match="0"):
        runpy.run_module("raclette.lab.ethereum.duel", run_name="__main__")
    assert "usage: python -m raclette.lab.ethereum.differential_fuzzing" in capsys.readouterr().out
