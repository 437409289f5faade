"""Tests of reconstructing a command line from its parsed options, as reports quote it."""

import shlex

import click
import pytest
from typer.main import get_command

from raclette.cli.app import app
from raclette.cli.options import typed


@pytest.mark.parametrize(
    "line",
    [
        "raclette progress pbft simplex --hops 5,50 --set view_timeout_ms=500",
        "raclette testbed quiet-pbft --over nodes=4,7 --over workload.rate=1,2 --repeat 2 --no-sim",
        "raclette sim --protocol pbft --seed 3 --faults",
    ],
)
def test_typed_gives_the_command_line_again(line: str) -> None:
    root = get_command(app)
    parent = click.Context(root, info_name="raclette")
    _, name, *words = shlex.split(line)
    command = root.get_command(parent, name)  # type: ignore[attr-defined]
    again = shlex.split(typed(command.make_context(name, words, parent=parent)))
    assert again[:2] == ["raclette", name]
    assert sorted(again) == sorted(shlex.split(line))
    assert typed(command.make_context(name, again[2:], parent=parent)) == shlex.join(again)
