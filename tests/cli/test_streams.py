"""Tests of output to streams with a limited encoding, and of `~` in path options."""

import json
import sys
from io import BytesIO, TextIOWrapper
from pathlib import Path

import pytest

from raclette.cli.output import console, one_line_errors, print_json
from raclette.cli.streams import prepare_streams
from raclette.cli.tables import print_table


@pytest.mark.parametrize(
    ("encoding", "said"), [("latin-1", "Käse -> 1... \\u5976"), ("ascii", "K\\u00e4se -> 1... \\u5976")]
)
def test_unencodable_characters_are_escaped(encoding: str, said: str, monkeypatch: pytest.MonkeyPatch) -> None:
    pipe = BytesIO()
    monkeypatch.setattr(sys, "stdout", TextIOWrapper(pipe, encoding=encoding))
    prepare_streams()
    console.print("Käse → 1… 奶")
    print_table("", ("name",), [("Käse → 1… 奶",)])
    print_json({"name": "Käse 🧀"})
    lines = pipe.getvalue().decode(encoding).splitlines()
    assert lines[0] == lines[-2].strip() == said
    assert json.loads(lines[-1]) == {"name": "Käse 🧀"}


def test_an_option_s_tilde_is_the_home_folder(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Shells expand `--out ~/report`, and leave `--out=~/report` as it is."""
    monkeypatch.setenv("HOME", str(tmp_path))

    @one_line_errors
    def command(*, out: Path) -> Path:
        return out

    assert command(out=Path("~/report")) == tmp_path / "report"
    assert command(out=Path("a$b")) == Path("a$b")  # the shell has already expanded variables
