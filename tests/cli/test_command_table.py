"""Tests of the table of commands: visible names, old spellings, `help` and usage errors."""

import pytest
from released_names import spellings
from typer.testing import CliRunner

from cli.shell import Shell
from raclette.cli.app import app
from raclette.cli.commands import ENTRIES, OLD, below, find


def test_help_lists_at_most_31_names_and_no_old_spelling(shell: Shell) -> None:
    shown = shell("--help").out
    listed = [line.split()[0] for line in shown.partition("Options:")[0].splitlines() if line.startswith("  ")]
    assert listed == list(below(()))
    assert len(listed) <= 31
    assert not OLD.keys() & ENTRIES.keys()
    assert "Exit codes" in shown
    assert shell("help").out == shown
    assert shell("--version").out.startswith("raclette ")


@pytest.mark.slow
def test_every_spelling_of_a_command_leads_to_its_help(shell: Shell) -> None:
    for spelling, path in spellings():
        name = " ".join(spelling)
        assert find(name.split()) == (path, []), name
        old = shell(*name.split(), "--help")
        assert (old.code, old.out) == (0, shell("help", *path).out), name
        assert f"Usage: raclette {' '.join(path)} " in old.out


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new"), [("ledgers", "ledger list"), ("scenarios", "scenarios list"), ("lab", "lab list")]
)
def test_old_spelling_prints_the_same(shell: Shell, old: str, new: str) -> None:
    outcome = shell(old)
    assert (outcome.code, outcome.out, outcome.err) == (0, shell(*new.split()).out, "")


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("frobnicate", "unknown command 'frobnicate': `raclette help` lists the commands"),
        ("sned", 'did you mean "send"?'),
        ("blok 1", 'did you mean "chain block"?'),
        ("chain blok", "unknown command 'chain blok': did you mean \"chain block\"? `raclette help chain` lists"),
        ("node enrol", 'did you mean "node enroll"?'),
        ("help db mend", "unknown command 'db mend'"),
        ("--colour", "--colour"),
        ("chain --colour", "see `raclette help chain`"),
        ("send bob 1 --colour red", "see `raclette help send`"),
        ("send bob 1 --fee", "--fee"),
        ("tally", "see `raclette help election tally`"),
        ("up --nodes many", "--nodes"),
    ],
)
def test_usage_error_is_one_line_with_exit_code_2(shell: Shell, line: str, message: str) -> None:
    assert message in shell.refusal(2, *line.split())


def test_group_without_a_command_shows_its_help(shell: Shell) -> None:
    outcome = shell("chain")
    assert (outcome.code, outcome.out) == (2, shell("help", "chain").out)


def test_help_has_json(shell: Shell) -> None:
    told = shell("help", "block", "--json").json
    assert told["usage"][0].startswith("raclette chain block [OPTIONS]")
    assert "--rpc URL" in told["options"]


@pytest.mark.parametrize(
    ("line", "word"), [("ele", "election"), ("chain t", "tx"), ("node e", "enroll"), ("block --j", "--json")]
)
def test_shell_completes_commands_and_options(line: str, word: str) -> None:
    words = {"COMP_WORDS": f"raclette {line}", "COMP_CWORD": str(len(line.split()))}
    done = CliRunner().invoke(app, prog_name="raclette", env={"_RACLETTE_COMPLETE": "complete_bash", **words})
    assert done.stdout.split() == [word]
