"""Tests that a sweep never reuses or mixes rows of different versions of the user's code."""

import json
import multiprocessing
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from cli.shell import Shell
from raclette import run_scenario, user_imports
from raclette.primitives.errors import ConfigError
from raclette.protocols import PROTOCOLS, Protocol
from raclette.sim.measured_code import measured_code
from raclette.store import extensions
from raclette.version import software

pytestmark = pytest.mark.slow

PROTOCOL = "import own_helper\nfrom raclette.protocols.pbft import Parameters, make_engine\n"
FILES = {
    "agora.py": PROTOCOL,
    "own_helper.py": "import json, pydantic\n\ndef later():\n    from own_parts import deep\n",
    "own_parts/deep.py": "import own_helper\n",
    "own_parts/test_deep.py": "",
    "shop/__init__.py": "from .rules import make_ledger\n",
    "shop/rules.py": "from raclette.ledgers.bank import make_ledger\n",
    "unrelated.py": "",
    "mine.toml": 'nodes = 4\n[protocol]\nname = "agora"\n[workload]\ncount = 1\n[stop]\nseconds = 1\n',
}
SWEEP = ("sweep", "mine.toml", "--seeds", "2", "--json")
HERE = (*SWEEP, "--workers", "0")
JOURNAL, PLAN = Path("sweep-mine/rows.jsonl"), Path("sweep-mine/sweep.json")


def restart() -> None:
    """Forget the loaded code, as a new process would."""
    for cached in (extensions._load_if_extension, extensions._run):
        cached.cache_clear()
    sys.modules.pop("own_helper", None)
    user_imports.reached.clear()


def edit(name: str) -> None:
    Path(name).write_text(FILES[name] + "EDITED = True\n")


def drop_last_row() -> None:
    JOURNAL.write_text(JOURNAL.read_text().splitlines(keepends=True)[0])


@pytest.fixture(autouse=True)
def _study(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", list(sys.path))
    monkeypatch.setattr("raclette.lab.report.sweep.write_sweep_report", lambda *_, **__: None)
    for name, text in FILES.items():
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(text)
    yield
    restart()


def test_own_code_has_the_users_imported_modules_and_no_others() -> None:
    found = measured_code(["agora", "pbft", "uncle-rewards"], ["shop", "bank"])
    assert set(found.digests) == {"agora.py", "own_helper.py", "own_parts/deep.py", "shop/__init__.py", "shop/rules.py"}


def test_own_code_knows_that_a_second_protocol_gets_the_old_import() -> None:
    Path("forum.py").write_text(PROTOCOL)
    extensions.find(extensions.PROTOCOL, "agora")
    edit("own_helper.py")
    with pytest.raises(ConfigError, match=r"own_helper\.py has changed"):
        measured_code(["forum"], [])


@pytest.mark.parametrize("name", ["agora.py", "own_parts/deep.py"])
def test_sweep_refuses_its_folder_until_an_edit_is_undone(shell: Shell, name: str) -> None:
    assert shell(*HERE).code == 0
    drop_last_row()
    edit(name)
    restart()
    refused = shell(*HERE)
    assert refused.code == 2
    assert f"{name} has changed since its runs were made" in refused.err
    Path(name).write_text(FILES[name])
    restart()
    resumed = shell(*HERE)
    assert (resumed.code, resumed.json["runs"], resumed.json["run_before"]) == (0, 2, 1)


def test_sweep_accepts_mended_code_if_all_runs_failed(shell: Shell) -> None:
    Path("agora.py").write_text(PROTOCOL + "def make_engine(setup):\n    return 1 / 0\n")
    assert shell(*HERE).code == 1
    Path("agora.py").write_text(PROTOCOL)
    restart()
    assert [shell(*HERE).json["run_before"] for _ in range(2)] == [0, 2]


def test_sweep_reports_a_folder_without_hashes_and_adds_no_rows(shell: Shell) -> None:
    shell(*HERE)
    plan = json.loads(PLAN.read_text())
    del plan["sources"]
    PLAN.write_text(json.dumps(plan))
    whole = shell(*HERE)
    assert (whole.code, whole.json["runs"]) == (0, 2)
    assert "did not record the custom code" in whole.err
    drop_last_row()
    part = shell(*HERE)
    assert (part.code, part.json["runs"]) == (2, 1)


@pytest.mark.parametrize("workers", ["0", "1"])
def test_sweep_drops_the_run_during_which_code_is_edited(shell: Shell, workers: str) -> None:
    editing = """
def make_engine(setup, make=make_engine):
    open("own_parts/deep.py", "w").close()
    return make(setup)
"""
    Path("agora.py").write_text(PROTOCOL + editing)
    stopped = shell(*SWEEP, "--workers", workers)
    assert (stopped.code, JOURNAL.read_text()) == (2, "")
    assert "edited during the sweep (own_parts/deep.py has changed)" in stopped.err


def test_run_scenario_refuses_an_edited_import() -> None:
    run_scenario("mine.toml", progress=False)
    edit("own_helper.py")
    with pytest.raises(ConfigError, match=r"own_helper\.py has changed.*restart Python"):
        run_scenario("mine.toml", progress=False)


def test_sweep_refuses_a_dask_worker_with_an_old_import_until_it_restarts(shell: Shell) -> None:
    distributed = pytest.importorskip("distributed")
    with distributed.LocalCluster(
        n_workers=1, threads_per_worker=1, dashboard_address=None, silence_logs=50
    ) as cluster:
        words = (*SWEEP, "--scheduler", cluster.scheduler_address)
        assert shell(*words, "--out", "first").code == 0
        edit("own_helper.py")
        restart()
        refused = shell(*words)
        assert (refused.code, JOURNAL.read_text()) == (2, "")
        assert "a worker has other custom code or data (own_helper.py has changed)" in refused.err
        with distributed.Client(cluster) as client:
            client.restart()
        sys.modules["own_helper"].ASSIGNED = True
        resumed = shell(*words)
        assert resumed.json["agreed"] == 2
        assert "the workers of dask use only the files" in resumed.err


def test_own_code_knows_the_imports_that_a_failed_load_left() -> None:
    Path("agora.py").write_text(PROTOCOL + "mistyped\n")
    with pytest.raises(ConfigError, match="mistyped"):
        measured_code(["agora"], [])
    edit("agora.py")
    edit("own_helper.py")
    with pytest.raises(ConfigError, match=r"own_helper\.py has changed"):
        measured_code(["agora"], [])


def agrees() -> bool:
    return run_scenario("mine.toml")[0]["agreed"]


def test_run_scenario_runs_custom_code_from_the_callers_pool() -> None:
    with multiprocessing.get_context("spawn").Pool(1) as pool:
        assert pool.apply(agrees)


def test_run_scenario_runs_a_protocol_that_the_program_registered(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(PROTOCOLS, "added", Protocol("added", own=PROTOCOLS["pbft"].module))
    assert run_scenario("mine.toml", 2, {"protocol.name": "added"}, jobs=2)[0]["agreed"]


def test_run_scenario_refuses_an_edit_of_raclette(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raclette.sim.measured_code.software_on_disk", lambda: "0.19.0+edited")
    with pytest.raises(ConfigError, match="Raclette's own code has changed"):
        run_scenario("quiet-pbft")


def test_sweep_warns_of_a_complete_folder_of_another_raclette(shell: Shell) -> None:
    assert "has changed" not in shell(*HERE).err
    PLAN.write_text(PLAN.read_text().replace(software(), "0.19.0+earlier"))
    again = shell(*HERE)
    assert again.code == 0
    assert f"has changed from 0.19.0+earlier to {software()}" in again.err
