"""Tests that processor time and memory have the same units on every system, and are None where they are unknown."""

import os
import sys
import time
from pathlib import Path
from types import SimpleNamespace

import pytest
from system_features import needs_proc

from raclette.cli.laboratory.load_command import show
from raclette.deploy.cpu_readings import total, used_per
from raclette.system import usage
from raclette.system.other_processes import cpu_seconds_of
from raclette.system.usage import peak_memory


@pytest.mark.parametrize(("system", "reported"), [("linux", 2_048), ("darwin", 2 << 20)])
def test_peak_memory_is_in_bytes(monkeypatch: pytest.MonkeyPatch, system: str, reported: int) -> None:
    monkeypatch.setattr(usage, "sys", SimpleNamespace(platform=system))
    monkeypatch.setattr("resource.getrusage", lambda _: SimpleNamespace(ru_maxrss=reported))
    assert peak_memory() == 2 << 20


@needs_proc
def test_cpu_time_comes_from_proc_or_psutil_or_is_unknown(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    assert cpu_seconds_of(os.getpid()) == pytest.approx(time.process_time(), rel=0.2)
    monkeypatch.setattr("raclette.system.other_processes.Path", lambda _: tmp_path / "absent")
    assert cpu_seconds_of(os.getpid()) == pytest.approx(time.process_time(), rel=0.2)
    monkeypatch.setitem(sys.modules, "psutil", None)
    assert cpu_seconds_of(os.getpid()) is None


def test_unknown_cpu_time_stays_unknown(capsys: pytest.CaptureFixture[str]) -> None:
    assert (total(1.0, 0.0, 2.0), total(1.0, None)) == (3.0, None)
    assert (used_per(4, 0.0, 2.0), used_per(4, None, 2.0), used_per(4, 1.0, None)) == (0.5, None, None)
    names = "transactions ledger transaction_bytes nodes protocol committed_per_s p50_ms p99_ms height"
    show(dict.fromkeys(names.split(), 1) | {"cpu_us_per_transaction": None, "messages": {}, "bytes": {}})
    assert "CPU time not measured" in " ".join(capsys.readouterr().out.split())


@pytest.mark.parametrize(
    ("quotas", "cores"),
    [({}, 8), ({".": "150000"}, 2), ({"job": "300000", "job/step": "max"}, 3), ({".": "900000"}, 8)],
)
def test_usable_cores_follow_affinity_and_quota(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, quotas: dict[str, str], cores: int
) -> None:
    (tmp_path / "job" / "step").mkdir(parents=True)
    (tmp_path / "own").write_text("0::/job/step\n")
    for group, quota in quotas.items():
        (tmp_path / group / "cpu.max").write_text(f"{quota} 100000\n")
    monkeypatch.setattr(usage, "_GROUPS", tmp_path)
    monkeypatch.setattr(usage, "_OWN_GROUP", tmp_path / "own")
    monkeypatch.setattr(os, "cpu_count", lambda: 128)
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: set(range(8)), raising=False)
    assert usage.usable_cores() == cores


def test_no_command_sizes_its_work_by_the_cores_of_the_machine() -> None:
    root = Path(usage.__file__).parents[1]
    found = {str(path.relative_to(root)) for path in root.rglob("*.py") if b"cpu_count" in path.read_bytes()}
    assert found == {"system/usage.py", "cli/benchmarks/all.py"}  # the latter describes the machine
