"""Tests that the repository holds no stray files, such as the output of a command."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest
from required_programs import needs

ROOT = Path(__file__).parents[1]
FOLDERS = {".ci", ".github", "docs", "examples", "requirements", "spec", "src", "tests", "tools"}
PAGES = {"ARCHITECTURE.md", "CHANGELOG.md", "CITATION.cff", "CONTRIBUTING.md", "LICENSE", "README.md", "SECURITY.md"}
BUILD_FILES = {
    ".dockerignore",
    ".gitattributes",
    ".python-version",
    ".gitignore",
    "Dockerfile",
    "MANIFEST.in",
    "Makefile",
    "pyproject.toml",
    "setup.py",
}
# A relative path without a suffix that stands in for an option or a setting.
DEFAULT_FOLDER = re.compile(r'(?:\bor |\belse |\breturn |\bdefault=)Path\(f?"((?:[\w-]|\{.*?\})+)"\)')

pytestmark = needs("git")


@pytest.mark.skipif(not (ROOT / ".git").exists(), reason="not a git checkout, so no file is tracked")
def test_top_level_has_only_the_listed_names() -> None:
    tracked = subprocess.check_output(["git", "ls-files", "-z"], cwd=ROOT, text=True).split("\0")
    assert {path.partition("/")[0] for path in tracked if path} == FOLDERS | PAGES | BUILD_FILES


@pytest.mark.slow
def test_git_ignores_the_default_output_folders(tmp_path: Path) -> None:
    texts = (file.read_text(encoding="utf-8") for file in (ROOT / "src").rglob("*.py"))
    folders = {re.sub(r"\{.*?\}", "x", name) + "/" for text in texts for name in DEFAULT_FOLDER.findall(text)}
    assert {"hunt-x-x/", "x-links/", "data/"} <= folders
    shutil.copy(ROOT / ".gitignore", tmp_path)
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    ignored = subprocess.run(["git", "check-ignore", *folders], cwd=tmp_path, capture_output=True, text=True)
    assert set(ignored.stdout.split()) == folders
