"""Tests that a new chain gives no reward to an imported account, and frees no suspended one."""

import json
import tomllib
from pathlib import Path

import pytest

from raclette.chain.genesis import Genesis, sample_key
from raclette.chain.presets import even_alloc
from raclette.live.open_database import load_genesis, open_database
from raclette.primitives.keys import checksum_address
from raclette.primitives.units import ETHER
from raclette.wallet.folder import Wallet

pytestmark = pytest.mark.slow
ADMIN, MEMBER, THIEF = (checksum_address(sample_key(number).address) for number in range(3))


@pytest.fixture
def old_chain(tmp_path, monkeypatch):
    """The data folder of a chain on which THIEF has money, but may not send."""
    monkeypatch.chdir(tmp_path)
    permissions = {"permissions": {"admin": [ADMIN], "send": [MEMBER]}}
    validators = {"validators": ["0x" + "11" * 32]}
    genesis = Genesis(
        "pbft", "bank", 7, protocol_parameters=validators, ledger_parameters=permissions, alloc=even_alloc(3, ETHER)
    )
    Path("genesis.json").write_text(json.dumps(genesis.to_json()))
    open_database(Path("genesis.json"), Path("data"), with_chain=True, may_begin=True).store.close()
    return "data"


@pytest.mark.parametrize("export", [None, (), ("--full",)])
def test_move_keeps_a_suspension(old_chain, shell, export):
    source = old_chain
    if export is not None:
        Path(source := "alloc.json").write_text(shell("db", "alloc", old_chain, *export).out)
    command = ("new", "network", "next", "--hosts", "10.0.0.1", "--alloc", source)
    refused = shell(*command)
    assert (refused.code, THIEF in refused.err, Path("next").exists()) == (2, True, False)
    assert shell(*command, "--permissions", "send", "--admin", ADMIN).code == 0
    genesis = load_genesis(Path("next/genesis.json"))
    assert set(genesis.ledger_parameters["permissions"]["send"]) == {ADMIN, MEMBER}
    assert int(genesis.alloc[THIEF]["balance"]) == ETHER


def test_validator_without_a_beneficiary_warns_that_its_fees_are_lost(tmp_path, monkeypatch, shell):
    monkeypatch.chdir(tmp_path)
    assert shell("new", "network", "shop", "--hosts", "127.0.0.1", "--protocol", "pbft").code == 0
    settings = Path("shop/shop-1/node.toml")
    ports = {"RACLETTE_NETWORK__LISTEN": "127.0.0.1:0", "RACLETTE_RPC__LISTEN": "127.0.0.1:0"}
    assert "node.beneficiary" not in shell("node", "--config", str(settings), "--check", **ports).err
    settings.write_text(settings.read_text().replace("\nbeneficiary =", "\n# beneficiary ="))
    checked = shell("node", "--config", str(settings), "--check", **ports)
    assert (checked.code, "node.beneficiary is not set" in checked.err) == (0, True)


def test_miner_is_paid_at_an_account_of_its_wallet_and_needs_one(tmp_path, monkeypatch, shell):
    monkeypatch.chdir(tmp_path)
    Path("customers.csv").write_text(f"address,balance (coins)\n{MEMBER},10\n")
    options = ("--hosts", "127.0.0.1", "--protocol", "nakamoto", "--alloc", "customers.csv")
    assert shell("new", "network", "mine", *options).code == 0
    operator = checksum_address(Wallet(Path("mine/wallet")).find("operator").address)
    for folder in ("mine-1", "mine-new"):
        assert tomllib.loads(Path("mine", folder, "node.toml").read_text())["node"]["beneficiary"] == operator

    settings = Path("mine/mine-1/node.toml")
    settings.write_text(settings.read_text().replace(f'beneficiary = "{operator}"', ""))
    ports = {"RACLETTE_NETWORK__LISTEN": "127.0.0.1:0", "RACLETTE_RPC__LISTEN": "127.0.0.1:0"}
    refused = shell("node", "--config", str(settings), "--check", **ports)
    assert (refused.code, "node.beneficiary" in refused.err) == (2, True)
    assert shell("node", "--config", str(settings), "--check", RACLETTE_NODE__ACTIVE="false", **ports).code == 0
