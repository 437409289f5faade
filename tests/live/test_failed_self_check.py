"""Tests that a live node stops for good after a failed self-check."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from raclette.chain.genesis import Genesis
from raclette.cli.output import STORE
from raclette.library import Peer
from raclette.live.keyfile import load_or_create_key
from raclette.live.self_check_file import FILE
from raclette.primitives.errors import SelfCheckFailed, StoreRefused
from raclette.primitives.signing import Ed25519Signer

# A protocol on the kit that gives up its first round after a moment, and stores nothing.
FORGETFUL = """
from raclette.protocols.kit.example import Example, GiveUp, Parameters


class Forgetful(Example):
    def persist(self, key, value):
        pass

    def advance(self):
        if self.round == 1 and self.over("moment", 0, 1):
            self.say(GiveUp(1))


make_engine = Forgetful
"""
CONFIG = """
[node]
compiled_code = false
[network]
listen = "127.0.0.1:0"
[rpc]
enabled = false
[log]
format = "json"
"""


@pytest.mark.slow
@pytest.mark.live
def test_node_logs_failed_check_exits_and_does_not_start_again(tmp_path: Path) -> None:
    node_id = Ed25519Signer(load_or_create_key(tmp_path / "data" / "node.key")).public_key
    genesis = Genesis(protocol="forgetful", ledger="bank", protocol_parameters={"validators": [f"0x{node_id.hex()}"]})
    (tmp_path / "genesis.json").write_text(json.dumps(genesis.to_json()))
    (tmp_path / "forgetful.py").write_text(FORGETFUL)
    (tmp_path / "node.toml").write_text(CONFIG)
    environment = {key: value for key, value in os.environ.items() if not key.startswith("RACLETTE_")}

    def run() -> tuple[list[dict[str, str]], str]:
        command = [sys.executable, "-m", "raclette", "node", "--config", "node.toml"]
        done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=60)
        assert done.returncode == STORE, done.stderr
        return [json.loads(line) for line in done.stderr.splitlines() if line.startswith("{")], done.stderr

    events, said = run()
    (failed,) = (event for event in events if event["event"] == "node-failed")
    assert (failed["level"], failed["kind"]) == ("critical", "SelfCheckFailed")
    assert "CHECK-3, no promise sent before it is stored: no record has the give-up at 1" in failed["error"]
    assert "the node has stopped signing" in said
    assert (tmp_path / "data" / FILE).read_text() == failed["error"] + "\n"

    events, said = run()
    assert "signs nothing until that file is deleted" in said
    assert not {"node-ready", "node-failed"} & {event["event"] for event in events}


@pytest.mark.slow
@pytest.mark.live
def test_peer_does_not_start_again_after_a_failed_check(tmp_path: Path) -> None:
    with Peer("ann", folder=tmp_path) as peer:
        live = peer._live
        live.call(lambda: live.host._fail(SelfCheckFailed("planted")))
        live.go_offline(timeout=0)
        with pytest.raises(SelfCheckFailed, match="planted"):
            live.call(lambda: None)
    with pytest.raises(StoreRefused, match="has failed a self-check"):
        Peer("ann", folder=tmp_path)
