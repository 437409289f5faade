"""Tests that the advice for a missing extra fits the installer."""

import json
import sys

import pytest

from raclette.store import installation

GIT = {"url": "https://git.example/raclette", "vcs_info": {"vcs": "git", "requested_revision": "v1", "commit_id": "0"}}
WHEEL = {"url": "file:///wheels/raclette.whl", "archive_info": {}}


@pytest.mark.parametrize(
    ("marker", "packages", "origin", "expected"),
    [
        ("", ["pip"], WHEEL, "'/my env/python' -m pip install 'raclette[lab]'"),
        ("", [], GIT, "uv pip install --python '/my env/python' 'raclette[lab]'"),
        ("", ["pip"], None, "'/my env/python' -m pip install 'raclette[lab] @ SOURCE'"),
        ("uv-receipt.toml", [], GIT, "uv tool install 'raclette[lab] @ git+https://git.example/raclette@v1'"),
        (
            "pipx_metadata.json",
            ["pip", "eth_tester"],
            WHEEL,
            "pipx install --force --python python3.14 'raclette[lab,testing] @ file:///wheels/raclette.whl'",
        ),
    ],
)
def test_install_command_fits_the_installer(tmp_path, monkeypatch, marker, packages, origin, expected):
    (tmp_path / (marker or "pyvenv.cfg")).touch()
    for package in packages:
        (tmp_path / f"{package}-1.dist-info").mkdir()
    if origin is not None:
        (tmp_path / "raclette-1.dist-info").mkdir()
        (tmp_path / "raclette-1.dist-info" / "direct_url.json").write_text(json.dumps(origin))
    with monkeypatch.context() as patch:
        patch.setattr(sys, "prefix", str(tmp_path))
        patch.setattr(sys, "path", [str(tmp_path)])
        patch.setattr(sys, "executable", "/my env/python")
        command = installation.install_command("lab")
    assert command == expected


@pytest.mark.parametrize(
    ("marker", "record"),
    [("uv-receipt.toml", 'extras = ["locked"]'), ("pipx_metadata.json", '"package_or_url": "raclette[locked]@ git"')],
)
def test_install_command_keeps_the_locked_versions(tmp_path, monkeypatch, marker, record):
    (tmp_path / marker).write_text(record)
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    assert ",locked] @" in installation.install_command("lab")
