"""Tests that hidden files never change how a folder is read."""

import re
from pathlib import Path

import pytest

import raclette
from raclette.store.files import move_folder, visible


def test_visible_skips_hidden_names_only_below_the_folder(tmp_path):
    folder = tmp_path / ".home"
    for name in ("a.sol", "._a.sol", "lib/b.sol", ".Trash/c.sol"):
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).touch()
    assert visible(folder, "**/*.sol") == [folder / "a.sol", folder / "lib/b.sol"]


def test_move_folder_leaves_a_folder_in_use_whole(tmp_path):
    for name in ("draft/new", "used/old", "used/.hidden"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).touch()
    with pytest.raises(OSError, match="used"):
        move_folder(tmp_path / "draft", tmp_path / "used")
    assert {path.name for path in (tmp_path / "used").iterdir()} == {"old", ".hidden"}


def test_move_folder_puts_hidden_files_back_after_a_failure(tmp_path):
    for name in ("draft/.git/HEAD", "free/.a", "free/.git/HEAD", "free/.z"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    with pytest.raises(OSError, match="git"):
        move_folder(tmp_path / "draft", tmp_path / "free")
    assert {path.name for path in (tmp_path / "free").iterdir()} == {".a", ".git", ".z"}


def test_source_selects_files_by_their_ending_only_through_visible():
    selection = re.compile(r'\.r?glob\(f?"\*[^"]')
    files = Path(raclette.__file__).parent.rglob("*.py")
    assert [file for file in files if selection.search(file.read_text("utf-8"))] == []
