"""Tests that every measurement runs the code that its author means, or refuses."""

import inspect
import json
import os
import py_compile
import shutil
import subprocess
import sys
from importlib import import_module, reload
from pathlib import Path

import pytest
from released_names import public_modules

import raclette
from raclette import user_imports
from raclette.cli.commands import SECTIONS
from raclette.exams import ledgers, protocols
from raclette.lab import scenario, tables
from raclette.lab.attack import best_attack
from raclette.ledgers import LEDGERS, bank
from raclette.ledgers.samples import SAMPLES, SampleKit
from raclette.primitives.errors import ConfigError
from raclette.protocols import MINING_RULES, PROTOCOLS, Protocol, find_protocol
from raclette.protocols.kit import example
from raclette.sim import attacks
from raclette.sim.measured_code import _warn_once, measured_code
from raclette.system.interpreters import python_command

pytestmark = pytest.mark.slow

# A run of `forum` fails with the values that it sees, so that a row shows them.
FORUM = """
from __future__ import annotations
import logging, knobs
from raclette.protocols.pbft import Parameters, PbftEngine

LOG, OWN = logging.getLogger(__name__), 1

class make_engine(PbftEngine):
    def handle(self, event):
        import late_knobs
        raise ValueError(f"<{OWN}{knobs.PLAIN}{knobs.TABLE['a'][0]}{knobs.Kind.value}{late_knobs.PLAIN}>")
"""
KNOBS = "PLAIN = 1\nTABLE = {'a': [1]}\nclass Kind:\n    value = 1\n"
FILES = {
    "forum.py": FORUM,
    "knobs.py": KNOBS,
    "late_knobs.py": KNOBS,
    "toss.py": "import knobs\nfrom raclette.protocols.mining.uniform_tie_breaking import make_engine\n",
    "till.py": "import knobs\nfrom raclette.ledgers.bank import make_ledger, sample_transactions, traits\n",
    "mine.toml": 'nodes = 4\nseeds = [1, 2]\n[protocol]\nname = "forum"\n[workload]\ncount = 1\n[stop]\nseconds = 1\n',
}


@pytest.fixture(autouse=True)
def study(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(user_imports, "reached", set())
    for name, text in FILES.items():
        Path(name).write_text(text)
    _warn_once.cache_clear()
    yield
    for name in (*(Path(file).stem for file in FILES), "rival", "rival.knobs"):
        sys.modules.pop(name, None)


def mine():
    return scenario.read_scenario(scenario.open_scenario("mine.toml"), {})


def seen(jobs=1):
    """Return the five digits that all runs of `forum` saw."""
    rows = raclette.run_scenario("mine.toml", jobs=jobs, progress=False)
    [digits] = {json.dumps(row.report["violations"]).partition("ValueError: <")[2][:5] for row in rows}
    return digits


FUNCTIONS = {
    raclette.simulate: lambda run: run(raclette.SimConfig(ledger="till")),
    raclette.run_scenario: lambda run: run("mine.toml"),
    raclette.run_sweep: lambda run: run("quiet-pbft", {"ledger": ["bank", "till"]}),
    scenario.run_scenario: lambda run: run(mine()),
    scenario.run_seed: lambda run: run(mine(), 1),
    attacks.run_attack: lambda run: run(attacks.Selfish(), 0.3, 0.5, 10, protocol="toss"),
    attacks.InstantWorld: lambda run: run(attacks.Selfish(), 0.3, 0.5, protocol="toss"),
    best_attack: lambda run: run("toss", 0.3, 0.5),
    protocols.examine: lambda run: run("forum"),
    protocols.exam_runs: lambda run: list(run("forum")),
    ledgers.examine: lambda run: run("till"),
    ledgers.exam_of: lambda run: run("till"),
    ledgers.variants_of: lambda run: run("till"),
    ledgers.warning_of_cache: lambda run: run("till"),
}
# These run nothing, or only the objects that they are given.
OTHER_FUNCTIONS = """
    accounts_of adopted alloc_of around attacks_of before_fork below check_engine check_ledger choice fault_from_json
    fault_to_json find_adapter find_adversary keep library members_after node_name open_scenario plan_faults prepare
    questions quiet_from read_scenario renew renew_block replace_block resolve rival_block rival_hash safe_depth
    scenario_from scenario_names seconds select table to_config verdict with_values inspector_of
    short_hash leader_timeout_ns liars watched
"""
COMMANDS = {
    "sim": ["--protocol forum", "--ledger till", "mine.toml", "mine.toml --seed 1 --log run.log"],
    "sweep": ["mine.toml"],
    "hunt": ["forum", "forum --replay 1"],
    "exam": ["forum", "till"],
    "lab attack": ["toss"],
    "lab compare": ["--protocols forum", "--which --protocols forum"],
    "lab progress": ["forum"],
    "lab audit": ["--protocol forum"],
    "lab testbed": ["mine.toml", "mine.toml --repeat 2"],
    "lab load": ["--protocol forum"],
    "lab explore": ["forum", "forum --replay mine.toml"],
    "lab bench pause": ["--protocol forum"],
}
# These measure nothing, or only built-in code.
OTHER_COMMANDS = ("scenarios", "protocols", "lab list", "lab run", "lab all", "lab mutants", "lab bench")


def edit_loaded_helper():
    measured_code(["forum", "toss"], ["till"])
    Path("knobs.py").write_text(KNOBS.replace("1", "2"))


def test_lists_have_every_public_function_and_command_of_the_laboratory():
    found = set()
    for module in map(import_module, public_modules()):
        defined = (name for name, value in vars(module).items() if inspect.getmodule(value) is module)
        values = [getattr(module, name) for name in getattr(module, "__all__", defined) if not name.startswith("_")]
        found |= set(filter(inspect.isroutine, values))
    rest = {
        each.__name__ for each in found - set(FUNCTIONS) if each.__module__.split(".")[1] in ("sim", "lab", "exams")
    }
    assert rest == set(OTHER_FUNCTIONS.split())
    commands = {entry.name for entry in (*SECTIONS["Simulation"], *SECTIONS["Verification"]) if entry.function}
    assert {name for name in commands - set(COMMANDS) if not name.startswith(OTHER_COMMANDS)} == set()


@pytest.mark.parametrize("function", FUNCTIONS, ids=lambda each: f"{each.__module__}.{each.__name__}")
def test_function_refuses_edited_code(function):
    edit_loaded_helper()
    with pytest.raises(ConfigError, match=r"knobs\.py has changed since it was loaded"):
        FUNCTIONS[function](function)


@pytest.mark.parametrize("line", [f"{name} {words}" for name, lines in COMMANDS.items() for words in lines])
def test_command_refuses_edited_code(shell, line):
    edit_loaded_helper()
    refused = shell(*line.split())
    assert refused.code == 2
    assert "knobs.py has changed since it was loaded" in refused.err


@pytest.mark.parametrize("is_loaded", [False, True])
@pytest.mark.parametrize(
    ("cell", "digits"),
    [
        ("import forum; forum.OWN = 2", "21111"),
        ("import knobs; knobs.PLAIN = 2", "12111"),
        ("from knobs import TABLE; TABLE['a'][0] = 2", "11211"),
        ("from knobs import Kind; Kind.value = 2", "11121"),
        ("import late_knobs; late_knobs.PLAIN = 2", "11112"),
        ("from raclette.protocols import find_protocol; find_protocol('forum').module.OWN = 2", "21111"),
    ],
)
def test_runs_see_what_the_program_assigns(capsys, is_loaded, cell, digits):
    if is_loaded:
        measured_code(["forum"])
    exec(cell, {})
    assert (seen(jobs=1), capsys.readouterr().err) == (digits, "")
    assert seen(jobs=2) == digits
    assert "All runs stay in this process" in capsys.readouterr().err


def test_code_stays_here_while_a_variable_holds_one_of_its_objects():
    code = measured_code(["forum"])
    table = import_module("knobs").TABLE
    assert code.processes(2) == 1
    del table
    assert code.processes(2) == 2


def test_code_that_only_raclette_has_loaded_keeps_its_workers(shell, capsys, monkeypatch):
    assert seen(jobs=2) == "11111"
    assert "late_knobs" not in sys.modules
    shutil.copy(example.__file__, "sample.py")
    assert not scenario.run_seed(mine(), 1).agreed
    assert raclette.simulate(raclette.SimConfig(protocol="sample", workload=raclette.Workload(count=1))).agreed
    assert shell("hunt", "sample", "--seeds", "2", "--jobs", "1").code == 0
    assert measured_code(["forum", "sample", "toss", *PROTOCOLS], ["till", *LEDGERS]).processes(2) == 2
    monkeypatch.setattr(tables, "RECORDS_MAX", 0)
    [row] = raclette.run_scenario("mine.toml", 1, {"protocol.name": "sample"}, progress=False)
    assert "<figure>" in row._repr_html_()
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize(
    ("registry", "name", "entry"),
    [
        (PROTOCOLS, "added", Protocol("added", example)),
        (MINING_RULES, "added", Protocol("uncle-rewards")),
        (LEDGERS, "added", bank.make_ledger),
        (LEDGERS, "evm", bank.make_ledger),
        (SAMPLES, "evm", SampleKit(bank.sample_transactions)),
        (SAMPLES, "till", SampleKit(bank.sample_transactions)),
    ],
)
def test_registered_code_stays_in_this_process(monkeypatch, capsys, registry, name, entry):
    monkeypatch.setitem(registry, name, entry)
    assert measured_code(["forum", name], [name]).processes(2) == 1
    assert f"has registered {name!r}" in capsys.readouterr().err


def test_edit_after_the_programs_import_is_refused_by_the_first_call():
    import_module("knobs")
    Path("knobs.py").write_text(KNOBS + "PLAIN = 2\n")
    with pytest.raises(ConfigError, match=r"knobs\.py has changed"):
        seen()


def test_import_before_raclette_gets_a_notice_and_later_edits_are_refused():
    script = "import knobs, raclette\n{}\nraclette.simulate(raclette.SimConfig(protocol='forum'))"
    for edit, said in (("", "imported before Raclette"), ("open('knobs.py', 'w').close()", "knobs.py has changed")):
        Path("study.py").write_text(script.format(edit))
        assert said in subprocess.run(python_command("study.py"), capture_output=True, text=True, check=False).stderr


def leave_stale_bytecode(name):
    """Change a file's values from 1 to 2, and keep its size, its time and its bytecode."""
    py_compile.compile(name, invalidation_mode=py_compile.PycInvalidationMode.TIMESTAMP)
    before = os.stat(name)
    Path(name).write_text(FILES[name].replace("1", "2"))
    os.utime(name, ns=(before.st_atime_ns, before.st_mtime_ns))


def test_runs_ignore_stale_bytecode():
    for name in ("forum.py", "knobs.py", "late_knobs.py"):
        leave_stale_bytecode(name)
    assert seen() == "22222"


def test_stale_bytecode_that_the_program_imported_is_refused():
    leave_stale_bytecode("knobs.py")
    assert import_module("knobs").PLAIN == 1
    with pytest.raises(ConfigError, match=r"knobs\.py was imported from the cached bytecode of another version"):
        seen()


@pytest.mark.parametrize(
    ("sibling", "line"),
    [
        ("knobs.py", ""),
        ("knobs.py", "knobs.ONLY_HERE"),
        ("late_knobs/__init__.py", ""),
        ("logging.py", ""),
        ("pydantic.py", "import pydantic"),
    ],
)
def test_import_that_misses_a_sibling_is_refused_with_both_paths(tmp_path, monkeypatch, sibling, line):
    find_protocol("forum")
    file = tmp_path / "second" / sibling
    file.parent.mkdir(parents=True)
    file.write_text("ONLY_HERE = 1\n")
    Path("second/rival.py").write_text(FORUM + line)
    monkeypatch.setenv("RACLETTE_PATH", "second")
    name = Path(Path(sibling).parts[0]).stem
    with pytest.raises(ConfigError, match=f"`import {name}` gives /.*{name}.*, not /.*/second/{name}.* from its own"):
        measured_code(["rival"])


def write(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


@pytest.mark.parametrize(("name", "is_on_path"), [("rival", False), ("rival", True), ("other", False)])
def test_helper_of_an_earlier_folder_is_refused_unless_it_is_shared(tmp_path, monkeypatch, name, is_on_path):
    Path("knobs.py").unlink()
    write({"1/rival.py": FORUM, "1/knobs.py": KNOBS, f"2/{name}.py": FORUM})
    if is_on_path:
        monkeypatch.syspath_prepend(tmp_path / "1")
    monkeypatch.chdir("1")
    measured_code(["rival"])
    monkeypatch.chdir("../2")
    with pytest.raises(ConfigError, match=r"uses /.*/1/knobs.py, which .* other folder was loaded earlier"):
        measured_code([name])
    monkeypatch.setenv("RACLETTE_PATH", "../1")
    assert "knobs.py" in measured_code([name]).digests


def test_protocol_with_a_wrong_helper_stays_refused_after_the_right_one_is_imported(tmp_path, monkeypatch):
    write({"2/rival.py": FORUM, "2/knobs.py": KNOBS})
    import_module("knobs")
    monkeypatch.chdir("2")
    find_protocol("rival")
    monkeypatch.syspath_prepend(tmp_path / "2")
    del sys.modules["knobs"]
    import_module("knobs")
    with pytest.raises(ConfigError, match=r"was loaded with /.*/knobs.py, not /.*/2/knobs.py from its own folder"):
        measured_code(["rival"])


def two_packages(ending):
    for number in "12":
        write({f"{number}/rival/__init__.py": FORUM + ending, f"{number}/rival/knobs.py": f"PLAIN = {number}"})


def test_package_that_imports_its_namesake_from_another_folder_is_refused(monkeypatch):
    two_packages("from rival.knobs import PLAIN")
    monkeypatch.chdir("1")
    measured_code(["rival"])
    monkeypatch.chdir("../2")
    with pytest.raises(ConfigError, match=r"`import rival` gives /.*/1/rival, not /.*/2/rival from its own folder"):
        measured_code(["rival"])


def test_late_relative_import_finds_its_own_package_after_a_namesake(tmp_path, monkeypatch):
    two_packages("def plain():\n    from .knobs import PLAIN\n    return PLAIN")
    for number in "1212":
        monkeypatch.chdir(tmp_path / number)
        assert find_protocol("rival").module.plain() == int(number)


def test_linked_protocol_runs_only_with_the_helper_beside_the_link(tmp_path, monkeypatch):
    for number in "12":
        write({f"{number}/knobs.py": KNOBS})
        Path(number, "forum.py").symlink_to(tmp_path / "forum.py")
    monkeypatch.syspath_prepend(tmp_path / "1")
    monkeypatch.chdir("1")
    measured_code(["forum"])
    monkeypatch.chdir("../2")
    with pytest.raises(ConfigError, match=r"gives /.*/1/knobs.py, not /.*/2/knobs.py from its own folder"):
        measured_code(["forum"])


def test_plain_folder_and_own_name_shadow_no_library(tmp_path, monkeypatch):
    write({"logging/plot.py": "", "pydantic/plot.py": "", "rival/src/rival/__init__.py": ""})
    write({"queue.py": FORUM + "import pydantic, queue, rival"})
    monkeypatch.syspath_prepend(tmp_path / "rival/src")
    assert "rival/__init__.py" in measured_code(["queue"]).digests


@pytest.mark.parametrize(
    "body",
    [
        "__class__ = property(lambda self: 1 / 0)",
        "__slots__ = (); __getattr__ = lambda self, name: {}[name]",
        "def __init__(self): vars(self).update({4: 'nodes'})",
    ],
)
def test_extension_loads_with_unusual_objects(body):
    write({"knobs.py": f"class Settings:\n    {body}\nSETTINGS = Settings()"})
    assert measured_code(["forum"]).processes(2) == 2


def test_runs_see_a_change_inside_an_object_of_a_library():
    write({"knobs.py": KNOBS + "import collections\nTABLE['a'] = collections.deque([1])"})
    measured_code(["forum"])
    held = import_module("knobs").TABLE["a"]
    held[0] = 2
    assert seen() == "11211"


def test_runs_see_what_the_program_assigns_after_a_reload():
    forum = import_module("forum")
    measured_code(["forum"])
    reload(forum).OWN = 2
    assert seen() == "21111"


def test_registered_ledger_runs_anew_after_a_reload(monkeypatch):
    write({"till.py": "def make_ledger(): pass\n"})
    till = import_module("till")
    monkeypatch.setitem(LEDGERS, "added", till.make_ledger)
    measured_code(ledgers=["added"])
    write({"till.py": "def make_ledger(): return\n"})
    with pytest.raises(ConfigError, match=r"till\.py has changed"):
        measured_code(ledgers=["added"])
    LEDGERS["added"] = reload(till).make_ledger
    assert measured_code(ledgers=["added"]).registered == ("added",)


def test_assignment_to_a_second_copy_gets_a_notice(capsys):
    write({"rival.py": "from forum import Parameters, make_engine"})
    measured_code(["forum", "rival"])
    assert capsys.readouterr().err == ""
    import_module("forum").OWN = 2
    measured_code(["forum"])
    assert "'forum' was loaded twice" in capsys.readouterr().err


@pytest.mark.parametrize(
    "own",
    [
        {"protocol.name": "sample"},
        {"protocol.name": "sample", "liars": [{"kind": "silent", "nodes": "25%"}]},
        {"protocol.name": "toss", "faults": [{"kind": "crash", "nodes": "25%", "at": "100ms"}]},
        {"protocol.name": "pbft", "ledger": "till", "workload.mischief": 1},
    ],
)
def test_table_is_shown_without_the_code_that_it_measured(own, monkeypatch):
    shutil.copy(example.__file__, "sample.py")
    runs = raclette.run_scenario("mine.toml", 2, own, jobs=1, progress=False)
    sweep = raclette.run_sweep("mine.toml", {"nodes": [4, 5]}, 1, own, jobs=1, progress=False)
    Path("elsewhere").mkdir()
    monkeypatch.chdir("elsewhere")
    for result in (runs[0], runs, sweep):
        page = result._repr_html_()
        assert "<table" in page
        assert "has no ATTACKS" not in page, "only the ledger's code can tell"
