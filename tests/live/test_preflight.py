"""Tests of `raclette node --check`, which reports start-up problems without starting the node."""

import json
import socket
from pathlib import Path

import pytest

from raclette.chain.genesis import Genesis
from raclette.chain.presets import even_alloc
from raclette.live.config import NodeConfigFile, load_config
from raclette.live.keyfile import create_key
from raclette.live.preflight import check_settings
from raclette.primitives.errors import ConfigError

CONFIG = """
[node]
data_dir = "data"
genesis = "genesis.json"
[network]
listen = "127.0.0.1:{port}"
[rpc]
listen = "127.0.0.1:0"
{more}
"""


def _settings(folder: Path, port: int = 0, more: str = "") -> NodeConfigFile:
    genesis = Genesis("nakamoto", "bank", 7, alloc=even_alloc(2, 5))
    (folder / "genesis.json").write_text(json.dumps(genesis.to_json()))
    (folder / "node.toml").write_text(CONFIG.format(port=port, more=more))
    return load_config(NodeConfigFile, folder / "node.toml")


def test_check_changes_nothing_and_shows_the_chain(tmp_path: Path) -> None:
    found = check_settings(_settings(tmp_path))
    assert found["chain"] == "7: nakamoto, ledger bank"
    assert found["node"].startswith("gets a new key")
    assert not (tmp_path / "data").exists()


def test_check_names_a_port_in_use(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        with pytest.raises(ConfigError, match=f"network.listen: cannot listen on 127.0.0.1:{port}"):
            check_settings(_settings(tmp_path, port))


@pytest.mark.parametrize("file", ["data/node.key", "faucet.key"])
def test_check_names_a_key_that_others_can_read(tmp_path: Path, file: str) -> None:
    create_key(tmp_path / file)
    (tmp_path / file).chmod(0o644)
    with pytest.raises(ConfigError, match=file):
        check_settings(_settings(tmp_path, more='[faucet]\nkey_file = "faucet.key"' if "faucet" in file else ""))
