"""Tests of the script that copies a server's settings into its backup."""

import subprocess

from raclette.deploy.server.backup import links_without_content
from raclette.deploy.server.backup_service import COPY_SETTINGS


def test_copy_drops_the_resets_that_the_operator_has_deleted(tmp_path):
    def copied():
        subprocess.run(["sh", "-c", COPY_SETTINGS], cwd=tmp_path, check=True)
        return {file.name for file in (tmp_path / "backup/data/resets").iterdir()}

    (tmp_path / "data/db").mkdir(parents=True)
    (resets := tmp_path / "data/resets").mkdir()
    (resets / "term-1.json").touch()
    (resets / "term-2.json").touch()
    assert copied() == {"term-1.json", "term-2.json"}
    (resets / "term-2.json").unlink()
    assert copied() == {"term-1.json"}
    (tmp_path / "data").rename(tmp_path / "lost")
    assert copied() == {"term-1.json"}


def test_copy_drops_a_deleted_repository_but_keeps_other_deleted_files(tmp_path):
    (copy := tmp_path / "backup").mkdir()
    for name in ("repository.toml", "genesis.json", "monday.backup"):
        (copy / name).touch()
    subprocess.run(["sh", "-c", COPY_SETTINGS], cwd=tmp_path, check=True)
    assert {file.name for file in copy.iterdir()} == {"data", "genesis.json", "monday.backup"}


def test_linked_folder_is_reported_until_its_target_replaces_it(tmp_path):
    (node := tmp_path / "node").mkdir()
    (rules := tmp_path / "rules").mkdir()
    (rules / "shop.py").touch()
    (rules / "alias.py").symlink_to("shop.py")
    (link := node / "rules").symlink_to(rules)
    subprocess.run(["sh", "-c", COPY_SETTINGS], cwd=node, check=True)
    assert links_without_content(node) == [link]

    link.unlink()
    rules.rename(link)
    subprocess.run(["sh", "-c", COPY_SETTINGS], cwd=node, check=True)
    assert links_without_content(node) == []
    assert (node / "backup/rules/shop.py").is_file()
