"""Tests that the version, the changelog and the code's fingerprint identify a release."""

import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

import raclette
from raclette.live.transport.contract import ChainIdentity, PeerHello, Role
from raclette.live.transport.controls import decode_control, encode_hello
from raclette.live.transport.tls_transport import TlsTransport
from raclette.version import VERSION, fingerprint, software

ROOT = Path(__file__).parents[1]
CHAIN = ChainIdentity(1, bytes(32))
_CHANGELOG, _, _OLDER = (ROOT / "CHANGELOG.md").read_text("utf-8").partition("## Older releases")
OLDER_COMMITS = re.findall(r"(?m)^\| (\S+) \| \S+ \| `([0-9a-f]{40})` \|", _OLDER)
_, *_PARTS = re.split(r"^## (.*)\n", _CHANGELOG, flags=re.MULTILINE)
_SECTIONS = list(zip(_PARTS[::2], _PARTS[1::2], strict=True))
RELEASES = _SECTIONS[1:] if _SECTIONS[0][0] == "Unreleased" else _SECTIONS


def test_package_metadata_and_citation_have_the_version_of_the_code():
    assert raclette.__version__ == VERSION
    assert tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]["version"] == VERSION
    assert f"\nversion: {VERSION}\n" in (ROOT / "CITATION.cff").read_text("utf-8")


def test_changelog_begins_with_this_version_and_descends():
    assert RELEASES[0][0] == VERSION
    numbers = [tuple(map(int, version.split("."))) for version, _ in RELEASES + OLDER_COMMITS]
    assert len(RELEASES) == 3, "see Releases in CONTRIBUTING.md"
    assert numbers[-1] == (0, 1, 0)
    assert numbers == sorted(set(numbers), reverse=True)


def test_changelog_dates_each_release():
    assert [version for version, text in RELEASES if not re.match(r"\nReleased on \d{4}-\d\d-\d\d\.", text)] == []


def test_source_takes_its_version_from_one_module():
    """The package's metadata is stale in an updated clone."""
    asks = re.compile(r"""version\((["']raclette["']|__name__)\)""")
    assert [file for file in (ROOT / "src").rglob("*.py") if asks.search(file.read_text("utf-8"))] == []


@pytest.mark.parametrize(
    ("name", "content", "counts"),
    [
        ("a/code.py", b"x = 2\n", True),
        ("a/new.py", b"", True),
        ("a/scenario.toml", b"", True),
        ("a/page.js", b"", True),
        ("a/table.json", b"{}", True),
        ("a/compiled.pyc", b"1", True),
        ("a/code.py", b"x = 1\r\n", False),
        ("a/__pycache__/code.pyc", b"1", False),
        ("a/.#code.py", b"1", False),
        ("a/code.py~", b"1", False),
    ],
)
def test_fingerprint_changes_with_code_and_data_only(tmp_path, name, content, counts):
    (tmp_path / "a" / "__pycache__").mkdir(parents=True)
    (tmp_path / "a" / "code.py").write_bytes(b"x = 1\n")
    before = fingerprint(tmp_path)
    (tmp_path / name).write_bytes(content)
    assert (fingerprint(tmp_path) != before) == counts


@pytest.mark.slow
def test_build_in_an_updated_clone_has_the_fingerprint_of_the_clone(tmp_path):
    pytest.importorskip("setuptools")
    source, built = tmp_path / "src" / "raclette", tmp_path / "build" / "lib" / "raclette"
    for file in (source / "__init__.py", built / "removed.py"):
        file.parent.mkdir(parents=True)
        file.touch()
    subprocess.run([sys.executable, ROOT / "setup.py", "-q", "build_py"], cwd=tmp_path, check=True)
    assert fingerprint(built) == fingerprint(source)


def test_transport_tells_peers_its_software():
    hello = TlsTransport(bytes(32), CHAIN, listen=("127.0.0.1", 0)).hello
    assert decode_control(encode_hello(hello, CHAIN)).hello.software == software()
    assert re.fullmatch(rf"{re.escape(VERSION)}\+[0-9a-f]{{8}}", software())


@pytest.mark.parametrize(("sent", "kept"), [("", ""), ("1\x1b[2J\n", "1?[2J?"), ("9" * 1000, "9" * 64)])
def test_hello_bounds_a_peers_software(sent, kept):
    hello = PeerHello(bytes(32), "", 0, "", Role.NODE, bytes(8), sent)
    assert decode_control(encode_hello(hello, CHAIN)).hello.software == kept


def commit_of(text):
    found = re.match(r"\nReleased on \S+ Commit `([0-9a-f]{40})`\.", text)
    return found and found[1]


def test_changelog_names_the_commit_of_each_release_but_one_that_is_being_made():
    assert [version for version, text in _SECTIONS[1:] if not commit_of(text)] == []


@pytest.mark.parametrize(
    ("version", "commit"), [(name, commit_of(text)) for name, text in RELEASES if commit_of(text)] + OLDER_COMMITS
)
def test_commit_of_a_release_has_its_version(version, commit):
    if not (ROOT / ".git").exists() or not shutil.which("git"):
        pytest.skip("needs a clone")
    shown = subprocess.run(["git", "show", f"{commit}:pyproject.toml"], cwd=ROOT, capture_output=True, check=False)
    if shown.returncode:
        pytest.skip("this clone lacks the commit")
    assert tomllib.loads(shown.stdout.decode())["project"]["version"] == version


def test_extra_locked_has_the_versions_of_the_lock_file():
    locked = re.findall(r"^(\w.*) \\$", (ROOT / "requirements/run.txt").read_text(), re.M)
    assert (ROOT / "requirements/locked.txt").read_text().splitlines() == locked, "run `make requirements`"


def test_guides_for_servers_pin_the_release_and_its_libraries():
    guides = [*ROOT.glob("docs/use/*.md"), *ROOT.glob("docs/operate/*.md")]
    texts = [guide.read_text("utf-8").split("## Upgrade a network")[-1] for guide in guides]
    sources = {one for text in texts for one in re.findall(r"'[^'\n]*git\+.*|git\+.*", text)}
    assert {source.removesuffix('"') for source in sources} == {"'raclette[locked] @ git+ADDRESS@RELEASE'"}
