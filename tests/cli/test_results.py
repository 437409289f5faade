"""Tests of output folders: they are checked before a run, and only Raclette's own files are overwritten."""

import errno
import shlex
import sys
from pathlib import Path

import pytest

from cli.shell import Shell
from raclette.cli import results
from raclette.cli.results import file_for, folder_for, report_for, write_report
from raclette.primitives.errors import ConfigError

QUICK = ("sim", "quiet-pbft", "--set", "workload.count=1", "--set", "stop.seconds=1", "--seed", "1")
PAGE = '<pre>raclette sim pbft-partition</pre><a href="figures/growth.png">PNG</a><a href="figures/growth.csv">CSV</a>'


def test_a_place_that_cannot_hold_results_is_refused_before_anything_runs(
    shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "file").write_text("")
    monkeypatch.setattr("raclette.lab.scenario.run.run_seed", None)
    said = shell.refusal(2, *QUICK, "--out", str(tmp_path / "file" / "report"))
    assert said.endswith(f"{tmp_path / 'file'} is a file; give the path of a folder")
    with pytest.raises(ConfigError, match=r"--log .*: is a folder"):
        file_for(tmp_path, "--log")
    monkeypatch.setattr(results.shutil, "disk_usage", lambda place: type("Usage", (), {"free": 9}))
    with pytest.raises(ConfigError, match="the disk is full: 0 MiB are free"):
        folder_for(tmp_path / "new" / "report")
    assert [path.name for path in tmp_path.iterdir()] == ["file"]


def test_a_new_report_takes_the_place_of_an_old_one_and_of_nothing_else(tmp_path: Path) -> None:
    ours = ("report.html", "figures/growth.png", "figures/growth.csv", "records/seed-7.json", "verdict.json")
    for name in (*ours, "figures/holiday.png", "notes.txt", "records/mine.json"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(PAGE)
    assert report_for(tmp_path) == tmp_path
    assert write_report(tmp_path, lambda: (tmp_path / "report.html").write_text("new")) == ""
    left = sorted(str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*") if path.is_file())
    assert left == ["figures/holiday.png", "notes.txt", "records/mine.json", "report.html"]


@pytest.mark.parametrize(
    ("name", "text", "said"),
    [
        ("report.html", "<h1>Q3</h1>", "Raclette did not write"),
        ("sweep.json", "{}", "a sweep"),
        ("scenario.toml", "x = 1", "another"),
    ],
)
def test_report_never_overwrites_foreign_files(tmp_path: Path, name: str, text: str, said: str) -> None:
    (tmp_path / name).write_text(text)
    with pytest.raises(ConfigError, match=rf"--out .*: holds .*{said}.*; choose another folder"):
        report_for(tmp_path, scenario="nodes = 4")


def test_results_are_printed_if_they_cannot_be_written(
    shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full(*_: object, **__: object) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr("raclette.lab.report.run.write_run_report", full)
    outcome = shell(*QUICK, "--out", str(tmp_path / "report"))
    assert outcome.code == 2
    assert "everything held" in outcome.out
    assert "No space left on device; the results are not kept there" in outcome.err


def test_missing_lab_extra_is_reported_before_the_run(
    shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for module in ("matplotlib", "textual", "numpy", "pyarrow"):
        monkeypatch.setitem(sys.modules, module, None)
    monkeypatch.setattr("raclette.lab.scenario.run.run_seed", None)
    out = ("--out", str(tmp_path / "report"))
    for words in ((*QUICK, *out), (*QUICK, "--watch"), ("lab", "run", "selfish"), ("sweep", "selfish-race", *out)):
        command = f"{shlex.quote(sys.executable)} -m pip install 'raclette[lab]'"
        assert f"is not installed; it comes with: {command}" in shell.refusal(2, *words)
    assert not (tmp_path / "report").exists()
