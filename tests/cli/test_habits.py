"""Tests of the values and commands that users type by habit."""

import re
from functools import reduce

import pytest

from cli.shell import up_here
from raclette.node.config import node_config
from raclette.primitives.units import MILLISECOND, Nanoseconds
from raclette.sim.settings import setting_names

MINERS = 'fidelity = "engine"\nprotocol = "nakamoto"\n'


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("", "is empty"),
        ("# to do\n\n", "is empty"),
        ('[[settings]]\nname = "gather"\nvalue = 200', "a time with its unit"),
        ('[[settings]]\nname = "sync.deadline"\nvalue = true', "a time with its unit"),
        ('[[settings]]\nname = "mempool.count_max"\nvalue = "5s"', "an integer"),
        (MINERS + 'network = "wan"', "without jitter"),
        (MINERS + "[stop]\nblocks = 1_000_000_000", "at most"),
    ],
)
def test_check_and_sim_refuse_the_same_files(shell, tmp_path, text, said):
    (file := tmp_path / "mine.toml").write_text(text)
    assert said in shell.refusal(2, "scenarios", "check", str(file))
    assert said in shell.refusal(2, "sim", str(file))


def test_every_setting_with_a_default_of_whole_milliseconds_is_a_time():
    config = node_config(None, None, b"", None, has_peers=True)
    defaults = {name: reduce(getattr, name.split("."), config) for name in setting_names()}
    times = [name for name, value in defaults.items() if value >= 10 * MILLISECOND and not value % MILLISECOND]
    assert times == setting_names(types=(Nanoseconds,))


@pytest.mark.parametrize(
    ("word", "meant"), {"start": "up", "pay": "send", "simulate": "sim", "version": "--version"}.items()
)
def test_unknown_command_suggests_the_one_with_that_job(shell, word, meant):
    assert f'did you mean "{meant}"?' in shell.refusal(2, word)


@pytest.mark.slow
@pytest.mark.parametrize("key", ["idle_interval_ms", "protocol.idle_interval_ms"])
def test_sim_sets_a_parameter_of_the_protocol_with_and_without_a_file(shell, tmp_path, key):
    (file := tmp_path / "mine.toml").write_text("[workload]\ncount = 1")
    for words in (["--transactions", "1"], [str(file)]):
        outcome = shell("sim", *words, "--set", f"{key}=1000", "--json")
        assert int(re.search(r'"height": ?(\d+)', outcome.out)[1]) > 1


@pytest.mark.slow
def test_inbox_takes_the_account_as_its_argument(shell, tmp_path):
    with up_here("bank", tmp_path / "net", shell):
        shell("send", "bob", "1", "--message", "for the cheese")
        assert "for the cheese" in shell("inbox", "bob").out
        assert "for the cheese" not in shell("inbox", "carol").out
        assert "give only one of them" in shell.refusal(2, "inbox", "bob", "--from", "alice")


@pytest.mark.parametrize(
    ("word", "advice"), {"stop": "Ctrl-C", "down": "Ctrl-C", "logs": "journalctl", "explorer": "/explorer"}.items()
)
def test_word_without_a_command_gets_advice(shell, word, advice):
    assert advice in shell.refusal(2, word)
