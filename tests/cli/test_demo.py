"""Tests of when `raclette demo` keeps its folder. The demo itself runs with the README's commands."""

from contextlib import suppress
from pathlib import Path

import pytest

from raclette.cli.demo import kept_if_it_fails
from raclette.cli.load import LoadFailed
from raclette.primitives.errors import ConfigError, RacletteError


def folder_after(error: RacletteError | None) -> Path:
    """Return the folder of a demo that wrote a log and ended with `error`."""
    with suppress(RacletteError), kept_if_it_fails(None) as folder:
        (folder / "log").write_text("what happened")
        if error is not None:
            raise error
    return folder


def test_demo_keeps_logs_only_after_a_failed_run(capsys: pytest.CaptureFixture[str]) -> None:
    folder = folder_after(LoadFailed("2 of 9 transactions were not committed"))
    assert str(folder) in capsys.readouterr().err
    (folder / "log").unlink()
    folder.rmdir()
    assert not folder_after(None).exists()
    assert not folder_after(ConfigError("no such protocol")).exists()
