"""Tests that every key of a node and a tracker, in the file or a variable, handles empty and infinite values."""

import json
from collections.abc import Iterator
from functools import reduce
from pathlib import Path
from typing import Any

import pytest
from pydantic import BaseModel

from raclette.cli.nodes.db import settings_nearby
from raclette.live.config import NodeConfigFile, TrackerConfigFile, load_config
from raclette.primitives.errors import ConfigError
from raclette.store.paths import parse_path

pytestmark = pytest.mark.slow


def keys(section: BaseModel, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], Any]]:
    for name, default in section:
        yield from keys(default, (*path, name)) if isinstance(default, BaseModel) else [((*path, name), default)]


def loaded(model: Any, file: Path | None, path: tuple[str, ...]) -> Any:
    try:
        return reduce(getattr, path, load_config(model, file))
    except ConfigError as error:
        return error


@pytest.mark.parametrize("model", [NodeConfigFile, TrackerConfigFile])
def test_every_empty_setting_is_refused_by_name_or_means_none(model: Any, tmp_path: Path) -> None:
    file = tmp_path / "settings.toml"
    for path, default in keys(model()):
        variable = "RACLETTE_" + "__".join(path).upper()
        for text in ("", " ", "''"):
            file.write_text(f'{".".join(path)} = "{text}"')
            found = {".".join(path): loaded(model, file, path)}
            with pytest.MonkeyPatch.context() as patch:
                patch.setenv(variable, text)
                found[variable] = loaded(model, None, path)
            for name, value in found.items():
                if isinstance(value, ConfigError):
                    assert name in str(value)
                else:
                    assert value in ("", (), None), name
                    assert value == default or path[-1] == "name", name


NODE_ID = "11" * 32
# What a script makes of unset variables: alone, in quotes, and as the entries of a list.
BLANKS = ("", " ", "\t\u200b", '""', "' '", ",", " ; ", '[""]', "[,]")
# A key takes the first of these that it accepts, if its default is none.
SAMPLES = (NODE_ID, f"{NODE_ID}@127.0.0.1:1", "127.0.0.1:1", "127.0.0.1", f"1:{NODE_ID}", f"02{NODE_ID}")
SAMPLES += (f"alice=0x{'11' * 20}",)


def write_value(model: Any, file: Path, path: tuple[str, ...], default: Any) -> None:
    """Write a file that gives the key a valid value other than none."""
    for value in SAMPLES if default in ("", (), None) else (default,):
        file.write_text(f"{'.'.join(path)} = {json.dumps(value, default=str)}")
        if not isinstance(loaded(model, file, path), ConfigError):
            return
    raise AssertionError(f"no sample fits {path}")


@pytest.mark.parametrize("model", [NodeConfigFile, TrackerConfigFile])
def test_empty_variable_replaces_no_value_of_the_file(model: Any, tmp_path: Path) -> None:
    file = tmp_path / "settings.toml"
    for path, default in keys(model()):
        write_value(model, file, path, default)
        variable = "RACLETTE_" + "__".join(path).upper()
        with pytest.MonkeyPatch.context() as patch:
            for text in BLANKS:
                patch.setenv(variable, text)
                said = f"environment: {variable} is empty ({text!r}) and would replace {'.'.join(path)} of {file}; "
                assert str(loaded(model, file, path)).startswith(said)
            if isinstance(default, tuple):
                patch.setenv(variable, "[]")
                assert loaded(model, file, path) == ()


def test_empty_variable_agrees_with_an_empty_value_of_the_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "node.toml"
    file.write_text('[network]\nallow = []\ntracker = ""')
    for key in ("ALLOW", "TRACKER", "PEERS"):
        monkeypatch.setenv(f"RACLETTE_NETWORK__{key}", "")
    assert load_config(NodeConfigFile, file).network == NodeConfigFile().network


def test_db_commands_keep_the_file_beside_an_empty_variable(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """They take the defaults in place of a file that they cannot read."""
    (tmp_path / "node.toml").write_text('[node]\nhistory = "all"')
    monkeypatch.setenv("RACLETTE_NODE__HISTORY", "")
    with pytest.raises(ConfigError, match=r"RACLETTE_NODE__HISTORY is empty .* node\.history"):
        settings_nearby(tmp_path / "data" / "db")


@pytest.mark.parametrize("model", [NodeConfigFile, TrackerConfigFile])
def test_every_setting_refuses_infinity_and_every_integer_a_fraction(model: Any, tmp_path: Path) -> None:
    file = tmp_path / "settings.toml"
    for path, default in keys(model()):
        quoted = ('"nan"', '"inf"') if type(default) in (int, float) else ()
        for text in ("nan", "inf", *quoted, *(("1.5", "-1") if type(default) is int else ())):
            file.write_text(f"{'.'.join(path)} = {text}")
            with pytest.raises(ConfigError, match=".".join(path)):
                load_config(model, file)


def test_brackets_empty_a_list_whose_default_has_entries(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RACLETTE_RPC__METHODS", "[]")
    assert load_config(NodeConfigFile, None).rpc.methods == ()


@pytest.mark.parametrize("text", ["", " ", "\u200b", '""', "' '", "file://"])
def test_empty_path_is_not_the_current_folder(text: str) -> None:
    with pytest.raises(ConfigError, match="is empty"):
        parse_path(text)
