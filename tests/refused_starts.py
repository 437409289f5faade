"""Helpers for every test of a node that refuses to start: `node --check` must refuse it alike, and change nothing."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import uvloop

from raclette.live.config import NodeConfigFile
from raclette.live.preflight import check_settings
from raclette.live.process import open_process, prepare_process
from raclette.primitives.errors import RacletteError


def _files(folder: Path) -> dict[Path, tuple[int, int, int]]:
    found = {path: path.lstat() for path in (folder, *folder.rglob("*"))}
    return {path: (one.st_mode, one.st_size, one.st_mtime_ns) for path, one in found.items()}


@contextmanager
def unchanged(folder: Path) -> Iterator[None]:
    """Fail if the block changes anything in `folder`."""
    before = _files(folder)
    yield
    assert _files(folder) == before


def refused_start(refusal: Callable[..., str], code: int, config: Path, *words: str) -> str:
    """Return the error of `raclette node`. `refusal(code, *words)` runs a command that must end with `code`."""
    command = ("node", "--config", str(config), *words)
    with unchanged(config.parent):
        checked = refusal(code, *command, "--check")
    assert refusal(code, *command) == checked
    return checked


def refused_opening(config: NodeConfigFile) -> RacletteError:
    """Return the error of `open_process`, for settings that are in no file."""

    async def start() -> None:
        async with open_process(config):
            pass

    with unchanged(config.node.genesis.parent), pytest.raises(RacletteError) as checked:
        check_settings(config, prepare_process)
    with pytest.raises(RacletteError) as started:
        uvloop.run(start())
    assert repr(started.value) == repr(checked.value)
    return started.value
