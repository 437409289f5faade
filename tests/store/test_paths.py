"""Tests of parsing paths in settings: home folder, variables, quotes, file URLs, and error messages."""

from pathlib import Path

import pytest

from raclette.primitives.errors import ConfigError
from raclette.store.paths import parse_path


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Set a temporary home folder, and change to a separate working directory."""
    (tmp_path / "here").mkdir()
    monkeypatch.chdir(tmp_path / "here")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("NOWHERE", raising=False)
    return tmp_path


def test_a_path_means_what_it_means_to_a_shell(home: Path) -> None:
    for text in ("~/a b", "$HOME/a b", "${HOME}/a b", ' "~/a b" ', "file://~/a b", f"file://{home}/a%20b", r"~/a\ b"):
        assert parse_path(text) == home / "a b", text
    assert parse_path("~") == home
    for text in ("keys/node.key", r"keys\node.key", "./keys/node.key", "'keys/node.key'"):
        assert parse_path(text) == Path("keys/node.key"), text
    assert parse_path(".") == Path()


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("~nobody-is-called-so/x", "there is no user 'nobody-is-called-so' here"),
        ("$NOWHERE/x", "there is no variable [$]NOWHERE here"),
        ("${NOWHERE:-y}/x", "there is no variable"),
        ("%NOWHERE%/x", "there is no variable %NOWHERE% here"),
        ("$(pwd)/x", "there is no variable"),
        ("data/~/x", "~ is the home folder only where a path begins with it"),
        (r"C:\Users\anna\node.key", "is a Windows path"),
        ("file:///C:/Users/anna", "is a Windows path"),
        ("keys\node.key", "holds a control character: within double quotes, TOML"),
        (r"a/b\c", r"has both / and \\"),
        ("https://example.org/genesis.json", "is an address on a network"),
        ("file://server/x", "is on server"),
        ("a" * 5_000, "5,000 characters; accepted: a path of at most 4,096"),
    ],
)
def test_what_is_no_path_here_is_refused_with_its_cause(text: str, said: str) -> None:
    with pytest.raises(ConfigError, match=said):
        parse_path(text)


def test_a_file_with_an_odd_name_is_itself_but_a_folder_called_tilde_is_a_mistake(home: Path) -> None:
    odd = Path("cost$NOWHERE.json")
    odd.touch()
    assert parse_path(str(odd)) == odd
    quoted = Path(" 'a' ")
    quoted.touch()
    assert parse_path(str(quoted)) == quoted
    Path("~").mkdir()
    Path("~/node.key").touch()
    with pytest.raises(ConfigError, match=r"move the existing .*here/~/node\.key there"):
        parse_path("~/node.key")
    (home / "node.key").touch()
    assert parse_path("~/node.key") == home / "node.key"
