"""Tests that every command has help, examples, `--json` and exit codes."""

import shlex

import pytest
from references.commands import commands

from raclette.cli.output import EXIT_CODES, exit_code
from raclette.primitives import errors

# Processes that run until they are stopped: they log, and have no result.
PROCESSES = {("node",), ("node", "tracker")}


@pytest.mark.slow
def test_every_command_has_examples_that_parse() -> None:
    for path, command in commands():
        if hasattr(command, "commands"):
            continue
        lines = command.callback.examples
        assert lines, path
        for line in lines:
            words = shlex.split(line.rpartition("| ")[2].partition(" < ")[0].partition(" > ")[0])
            assert words[0] == "raclette"
            assert tuple(words[1 : len(path) + 1]) == path
            command.make_context(" ".join(path), words[len(path) + 1 :])


def test_every_command_has_a_json_option() -> None:
    for path, command in commands():
        options = {option for parameter in command.params for option in parameter.opts}
        assert hasattr(command, "commands") or path in PROCESSES or "--json" in options, path


def test_every_error_of_ours_has_a_documented_exit_code() -> None:
    kinds = (errors.StoreDamaged, errors.StoreRefused, errors.Misuse, errors.ConfigError, errors.InvariantBroken)
    assert {exit_code(kind("x")) for kind in kinds} == {1, 2, 3}
    assert exit_code(errors.Refused("reason")) == exit_code(errors.PeerFault("reason")) == 5
    assert set(EXIT_CODES) == {*range(7), 75, 130}
