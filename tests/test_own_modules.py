"""Tests of loading custom protocols and ledgers from the working directory, $RACLETTE_PATH or a package."""

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from findings import Finding, drawn, run

from raclette import SimConfig, Workload, simulate
from raclette.exams.engine.suite import check_engine
from raclette.exams.ledgers import examine
from raclette.lab.hunt import Replay
from raclette.lab.hunt.nodes import draw_config
from raclette.lab.hunt.tactics import find_tactic
from raclette.lab.mutants import find_mutant
from raclette.lab.tolerance import too_many
from raclette.ledgers import find_ledger, ledger_names
from raclette.primitives.errors import ConfigError, InvariantBroken
from raclette.primitives.units import SECOND
from raclette.protocols import find_protocol, protocol_names
from raclette.protocols.kit import example
from raclette.store import extensions

MINE = '''"""Ours, by another name.

And more about it."""

from raclette.protocols.pbft import Parameters, PbftEngine


class Mine(PbftEngine):
    name = "mine"


make_engine = Mine
'''

HASTY = """
from raclette.engine.effects import SetTimer
from raclette.protocols.pbft import Parameters, PbftEngine


class Hasty(PbftEngine):
    def handle(self, event):
        return (*super().handle(event), SetTimer("tick", 1))


make_engine = Hasty
"""


RACE = """
from raclette.ledgers.kit import OwnLedger, Refused, sign_samples


class Race(OwnLedger):
    name = "race"

    def do_take(self, book, who, thing):
        if thing in book:
            raise Refused("gone", f"{thing} is somebody's")
        book[thing] = WHO


make_ledger = Race


def sample_transactions(genesis, demand):
    return sign_samples(genesis, demand, lambda number: ["take", "the cup"])
"""


@pytest.fixture(autouse=True)
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """An empty working directory."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv(extensions.PATH_VARIABLE, raising=False)
    monkeypatch.setattr(sys, "path", list(sys.path))
    yield tmp_path
    extensions._installed.cache_clear()


def test_protocol_in_the_working_directory_is_listed_and_runs(here: Path) -> None:
    (here / "mine.py").write_text(MINE)
    assert protocol_names()[-1] == "mine"
    assert find_protocol("mine").description == "Ours, by another name"
    report = simulate(SimConfig(protocol="mine", duration=SECOND, workload=Workload(count=3)))
    assert (report.protocol, report.agreed, report.transactions) == ("mine", True, 3)


def test_protocol_package_is_found_on_raclette_path(here: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = here / "elsewhere" / "mine"
    folder.mkdir(parents=True)
    (folder / "__init__.py").write_text("from .engine import Mine as make_engine, Parameters\n")
    (folder / "engine.py").write_text(MINE)
    with pytest.raises(ConfigError, match="'mine' is unknown"):
        find_protocol("mine")
    monkeypatch.setenv(extensions.PATH_VARIABLE, f"{here}/nowhere:{here}/elsewhere")
    assert find_protocol("mine").parameters.__name__ == "Parameters"


def test_an_installed_package_has_an_entry_point(here: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (here / "site" / "cheese-1.dist-info").mkdir(parents=True)
    (here / "site" / "cheese_wheel.py").write_text(MINE + "\nmake_ledger = None\n")
    (here / "site" / "cheese-1.dist-info" / "METADATA").write_text("Metadata-Version: 2.1\nName: cheese\nVersion: 1\n")
    (here / "site" / "cheese-1.dist-info" / "entry_points.txt").write_text(
        "[raclette.protocols]\ncheese = cheese_wheel\n[raclette.ledgers]\nrind = cheese_wheel\n"
    )
    monkeypatch.syspath_prepend(here / "site")
    extensions._installed.cache_clear()
    assert find_protocol("cheese").module.__name__ == "cheese_wheel"
    assert "rind" in ledger_names()
    assert find_ledger("rind") is None


def test_custom_protocol_has_no_mutants(here: Path) -> None:
    (here / "mine.py").write_text(MINE)
    with pytest.raises(ConfigError, match="mine has no known bugs to plant"):
        find_mutant("mine", "P5")


def test_protocol_name_in_a_genesis_runs_no_unrelated_module(here: Path) -> None:
    """A file whose source defines no protocol is not imported, and no other location is searched."""
    (here / "trap.py").write_text("open('sprung', 'w').close()\n")
    for name in ("trap", "../trap", "json", "raclette.protocols.pbft", "__main__", ""):
        with pytest.raises(ConfigError, match="is unknown"):
            find_protocol(name)
    assert not (here / "sprung").exists()


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("def make_engine(setup) pass", r"mine\.py:1: expected ':'"),
        (
            "import nothing_like_it\nmake_engine = 1",
            r"mine\.py:1: ModuleNotFoundError: No module named 'nothing_like_it'",
        ),
        ("def make_engine(setup): ...", r"mine\.py has no Parameters: "),
        ("def make_machine(setup): ...", r"mine\.py has no make_engine\(\), so it is not a protocol; "),
    ],
)
def test_broken_module_is_reported_with_file_and_cause(here: Path, text: str, said: str) -> None:
    (here / "mine.py").write_text(text)
    with pytest.raises(ConfigError, match=said) as told:
        find_protocol("mine")
    assert "\n" not in str(told.value)


def test_a_file_that_cannot_be_a_module_is_told_why(here: Path) -> None:
    for name in ("my-own.py", "mine.py"):
        (here / name).write_text(MINE, encoding="utf-16" if name == "mine.py" else "utf-8-sig", newline="\r\n")
    with pytest.raises(ConfigError, match=r"my-own\.py needs a name that Python can import, such as my_own\.py; "):
        find_protocol("my-own")
    with pytest.raises(ConfigError, match=r"mine\.py is not UTF-8 text"):
        find_protocol("mine")
    (here / "my-own.py").rename(here / "my_own.py")
    assert find_protocol("my_own").description == "Ours, by another name"
    with pytest.raises(ConfigError, match='did you mean "my_own"'):
        find_protocol("./my_own.py")


@pytest.mark.slow
def test_hunt_respects_a_protocols_declared_fault_tolerance(here: Path) -> None:
    (here / "mine.py").write_text(MINE)
    assert too_many("mine", [0], 4, ()) == ""
    assert "2 of 6 nodes lie; mine tolerates 1" in too_many("mine", [0, 1], 6, ())
    (here / "meek.py").write_text(MINE + "\n\nclass Parameters(Parameters):\n    bears_liars = False\n")
    assert "tolerates 0" in too_many("meek", [0], 4, ())
    assert not any(draw_config("meek", seed).config.liars for seed in range(20))
    (here / "bold.py").write_text(MINE + "\n\ndef liars(nodes):\n    return (nodes - 1) // 5\n")
    runs = [draw_config("bold", seed).config for seed in range(60)]
    assert {len(run.liars) for run in runs} == {0, 1}
    assert all(run.nodes - run.observers >= 6 for run in runs if run.liars)


@pytest.mark.slow
def test_hunt_accepts_majority_quorums_of_a_crash_fault_protocol(here: Path, finding: Finding) -> None:
    text = Path(example.__file__).read_text().replace("    patience_ms", "    bears_liars = False\n    patience_ms")
    (here / "meek.py").write_text(text)
    borders = find_tactic("borders", "")
    assert [borders.run(borders.draw("meek", seed)).breaches for seed in (17, 18)] == [(), ()]

    def check(replay: Replay) -> None:
        assert replay.schedule.nodes == 5

    five = finding(check, drawn("meek", range(100), ["engines"]))
    assert run(five).breaches == (), "three of five make a block final"
    three = {"validators": ["0x" + bytes((number,) * 32).hex() for number in range(3)]}
    assert find_protocol("meek").cautions(three) == []
    assert "one crash may stop the chain" in find_protocol("meek").cautions(three | {"weights": [1, 2, 1]})[0]


@pytest.mark.slow
def test_a_timer_of_a_nanosecond_stops_the_run_with_its_name(here: Path) -> None:
    (here / "hasty.py").write_text(HASTY)
    with pytest.raises(InvariantBroken, match=r"node \d sets its timer 'engine/tick' again and again"):
        simulate(SimConfig(protocol="hasty", nodes=1))
    with pytest.raises(InvariantBroken, match="timer 'tick' fires again and again"):
        check_engine(find_protocol("hasty").make, lambda ids: {"validators": ["0x" + one.hex() for one in ids]})


def test_transaction_refused_after_losing_a_race_is_no_violation(here: Path) -> None:
    (here / "race.py").write_text(RACE.replace("WHO", "who"))
    report = simulate(SimConfig(ledger="race", duration=SECOND, workload=Workload(count=3)))
    assert report.agreed, report.violations
    assert report.transactions == 1
    assert find_ledger("race")(1).usage() == ["raclette ledger send take THING"]


def test_ledger_exam_reports_a_refusal_caused_by_a_bug(here: Path) -> None:
    """With a float, for example, every replica refuses the transaction, so no other check fails."""
    (here / "race.py").write_text(RACE.replace("WHO", "0.5"))
    with pytest.raises(InvariantBroken, match=r"but got take: ConfigError: the cup is 0\.5; accepted: integers"):
        examine("race")
