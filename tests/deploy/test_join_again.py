"""Tests of `raclette join` in a later lesson: another sample chain, another address, or a name that is taken."""

import json
from dataclasses import replace
from pathlib import Path

import pytest
from waiting import eventually

from deploy.test_join import make_genesis, served
from raclette import Peer, Tracker
from raclette.cli import prompts
from raclette.cli.output import console
from raclette.deploy import join_folder, joined_nodes
from raclette.live.open_database import read_genesis
from raclette.live.transport.bootstrap import Bootstrap
from raclette.live.transport.contract import PeerAddress, Role
from raclette.wallet.chain_facts import SAMPLE_MARK
from raclette.wallet.folder import Wallet
from raclette.wallet.pins import Pins

pytestmark = pytest.mark.slow

USUAL_RPC = "http://127.0.0.1:8545"


@pytest.fixture(autouse=True)
def laptop(tmp_path, monkeypatch):
    """Work in an empty folder, on a machine whose ports are all free."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(join_folder, "claim_port", lambda first, taken: min(set(range(first, first + 9)) - taken))


def sample_genesis(name, protocol="pbft", chain_id=7):
    file = make_genesis(Path(name), chain_id=chain_id, protocol=protocol)
    file.write_text(json.dumps(replace(read_genesis(file), extra_data=SAMPLE_MARK).to_json()))
    return file


def join(shell, genesis, *options):
    with served(genesis, role=Role.TRACKER) as address:
        return shell("join", address, "--name", "ann", "--account", "ann", "--json", *options)


def test_join_gives_each_sample_chain_its_own_folder_and_the_usual_port(shell):
    monday, friday = sample_genesis("monday"), sample_genesis("friday", "nakamoto")
    nodes = []
    for genesis in (monday, friday, monday, friday):
        found = join(shell, genesis).json
        assert found["rpc"] == USUAL_RPC
        assert f"0x{Pins(Path('wallet')).chain_at(USUAL_RPC).hex()}" == found["fingerprint"]
        nodes.append((found["folder"], found["node_id"]))
    assert nodes[:2] == nodes[2:]
    assert [folder for folder, _ in nodes[:2]] == ["chain-7", f"chain-7-{found['fingerprint'][2:10]}"]
    assert join(shell, sample_genesis("sunday"), "--folder", "beside").json["rpc"] != USUAL_RPC


def test_join_leaves_folder_and_port_to_a_chain_that_is_no_sample(shell):
    assert join(shell, make_genesis(Path("bank"), chain_id=7)).json["rpc"] == USUAL_RPC
    assert "chain-7 has data of chain" in join(shell, sample_genesis("monday")).err
    assert join(shell, make_genesis(Path("shop"))).json["rpc"] != USUAL_RPC


def test_join_gives_a_stopped_sample_chains_port_to_any_chain_and_warns_on_return(shell):
    sample = sample_genesis("monday")
    assert join(shell, sample).json["rpc"] == USUAL_RPC
    lasting = join(shell, make_genesis(Path("cheese"), chain_id=8)).json
    assert lasting["rpc"] == USUAL_RPC
    with served(sample, role=Role.TRACKER) as address:
        assert "To sign for this one there: raclette wallet pin" in shell("join", address, "--no-start").out
    assert f"0x{Pins(Path('wallet')).chain_at(USUAL_RPC).hex()}" == lasting["fingerprint"]


@pytest.mark.parametrize("folder", ["chain-7-mine", "elsewhere/chain-7"])
def test_join_leaves_its_ports_to_a_sample_chain_that_may_run_beside_the_new_one(shell, folder):
    assert join(shell, sample_genesis("first"), "--folder", folder).json["rpc"] == USUAL_RPC
    assert join(shell, sample_genesis("second")).json["rpc"] != USUAL_RPC


def test_join_refuses_while_the_node_of_the_last_sample_chain_runs(shell, monkeypatch):
    assert join(shell, sample_genesis("monday")).code == 0
    monkeypatch.setattr(joined_nodes, "lock_holder", lambda database: 4711)
    refused = join(shell, sample_genesis("friday"))
    assert (refused.code, "as process 4711; stop it with Ctrl-C" in refused.err) == (3, True)


@pytest.mark.parametrize("role", [Role.TRACKER, Role.NODE])
def test_join_stores_a_new_address_and_keeps_the_rest_of_the_file(shell, role):
    genesis, file = sample_genesis("monday"), Path("chain-7/node.toml")
    with served(genesis, role=role) as old, served(genesis, role=role) as new:
        assert shell("join", old, "--no-start").code == 0
        file.write_text(before := "# mine\n" + file.read_text())
        assert f"now dials {new} instead of {old}" in shell("join", new, "--no-start").out
    assert file.read_text() == before.replace(old, new)


def test_join_keeps_a_tracker_with_another_key(shell):
    genesis, file = sample_genesis("monday"), Path("chain-7/node.toml")
    with served(genesis, role=Role.TRACKER) as address:
        tracker = shell("join", address, "--json").json["tracker"]
        file.write_text(before := file.read_text().replace(tracker, f"{'ab' * 32}@{address}"))
        assert f'set tracker = "{tracker}"' in shell("join", address, "--no-start").out
    assert file.read_text() == before


def test_join_asks_for_another_name_only_in_a_terminal(shell, monkeypatch):
    with Tracker("127.0.0.1", 0) as tracker:
        genesis, transport = Path("genesis.json"), tracker._transport
        genesis.write_text(json.dumps(tracker.genesis.to_json()))
        own = str(PeerAddress(transport.node_id, *tracker.address))
        transport.bootstrap = Bootstrap(genesis, transport.chain, tuple, transport, tracker=own)
        with Peer("ann", tracker=tracker.address) as peer:
            peer.connect()
        eventually(lambda: not tracker.peer_list, "the holder has left")
        words = ("join", own.partition("@")[2], "--name", "ann", "--account", "ann", "--no-start")
        assert shell(*words, "--folder", "script", "--wallet", "other").code == 0
        monkeypatch.setattr(prompts, "is_terminal", lambda: True)
        monkeypatch.setattr(type(console), "is_terminal", True)
        asked = shell(*words, "--folder", "person", typed="ann\na/b\nanna\n")
    assert (asked.code, asked.out.count("The name ann is taken")) == (0, 3)
    assert 'name = "ann"' in Path("script/node.toml").read_text()
    assert 'name = "anna"' in Path("person/node.toml").read_text()
    assert [account.name for account in Wallet(Path("wallet")).accounts()] == ["anna"]
