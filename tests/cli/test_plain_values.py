"""Tests that plain command lines get the values that Typer would give them."""

from typing import Any

import pytest
import typer
from references.commands import commands
from typer.core import TyperCommand

from raclette.cli.app import load
from raclette.cli.plain_values import COMPARED, parse_plain

pytestmark = pytest.mark.skipif(not typer.__version__.startswith(COMPARED), reason="this Typer converts all values")
TEXTS = ("0", "1", "007", "0.5", "2.0", "-1", "65536", "9" * 18, "1e3", "\u0663", " a b ", "")


def is_plain(command: Any, words: list[str]) -> bool:
    """Return whether `parse_plain` accepts the words; if so, compare values, types and sources with Typer's."""
    ours, theirs = command.context_class(command), command.context_class(command)
    if not parse_plain(ours, words):
        assert not ours.params
        return False
    TyperCommand.parse_args(command, theirs, list(words))
    found, expected = (
        {name: (repr(value), context.get_parameter_source(name)) for name, value in context.params.items()}
        for context in (ours, theirs)
    )
    assert found == expected, (command.name, words)
    return True


@pytest.mark.slow
def test_plain_values_equal_typers_for_every_parameter() -> None:
    compared = 0
    for _, command in commands():
        if hasattr(command, "commands"):
            continue
        arguments = ["1" for one in command.params if one.param_type_name == "argument" and one.required]
        options = [one for one in command.params if one.param_type_name == "option"]
        required = [word for one in options if one.required for word in (one.opts[0], "1")]
        lines = [[], *([*required, "--", *[text] * count] for text in TEXTS for count in (1, 2, 3))]
        for one in options:
            flags = [[flag] for flag in (*one.opts, *one.secondary_opts)]
            endings = flags if one.is_flag else [[one.opts[0], *[text] * one.nargs] for text in TEXTS]
            lines += [[*arguments, *required, *ending] for ending in endings]
        compared += sum(is_plain(command, words) for words in lines)
    assert compared > 1_000


def test_plain_values_include_environment_variables(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RACLETTE_MNEMONIC", "some words")
    assert is_plain(load(("dev",)), ["--port=0", "--block-time", "0.5", "--quiet"])


@pytest.mark.parametrize("line", ["--port 65536", "--port 1.5", "--folder here", "--name a", "--help", "extra"])
def test_other_values_are_left_to_typer(line: str) -> None:
    assert not is_plain(load(("dev",)), line.split())
