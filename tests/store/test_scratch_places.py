"""Tests of opening a database when the system's temporary folders are full or read-only."""

import errno
import os
import tempfile
from pathlib import Path
from typing import Any

import pytest

from raclette.primitives.errors import StoreRefused
from raclette.store.contract import Batch, Table
from raclette.store.rocks import RocksStore
from raclette.store.view import View


def fill(folder: Path) -> None:
    store, batch = RocksStore(folder), Batch()
    batch.put(Table.STATE, b"key", b"value")
    store.write(batch)
    store.sync()
    store.close()


def refusal(number: int) -> OSError:
    return OSError(number, os.strerror(number))


@pytest.mark.parametrize("read_only", [False, True])
@pytest.mark.parametrize("number", [errno.EROFS, errno.ENOSPC])
def test_store_reopens_without_temporary_files_of_the_system(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, number: int, read_only: bool
) -> None:
    fill(tmp_path / "db")
    make, collect = tempfile.mkdtemp, View._collect
    system = tmp_path / "system"
    system.mkdir()

    def make_folder(*, prefix: str, dir: Path | None) -> str:
        if dir is None and number == errno.EROFS:
            raise refusal(number)
        return make(prefix=prefix, dir=dir or system)

    def collect_files(self: Any) -> bool:
        if self.folder.parent == system:  # there is room for a folder, and none for a file
            raise refusal(number)
        return collect(self)

    monkeypatch.setattr(tempfile, "mkdtemp", make_folder)
    monkeypatch.setattr(View, "_collect", collect_files)
    store = RocksStore(tmp_path / "db", read_only=read_only)
    assert store.get(Table.STATE, b"key") == b"value"
    store.close()
    assert sorted(each.name for each in tmp_path.iterdir()) == ["db", "system"]
    assert not list(system.iterdir())


def test_store_names_the_folder_that_it_lacks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    fill(tmp_path / "db")

    def refuse(**_: object) -> str:
        raise refusal(errno.ENOSPC)

    monkeypatch.setattr(tempfile, "mkdtemp", refuse)
    with pytest.raises(StoreRefused, match=r"needs a scratch folder.*No space left") as refused:
        RocksStore(tmp_path / "db", read_only=True)
    assert refused.value.may_pass
