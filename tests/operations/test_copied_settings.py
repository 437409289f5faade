"""Tests of the script that copies a server's settings into its backup."""

import subprocess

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
