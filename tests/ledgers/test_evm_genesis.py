"""Tests that new chains with contracts get the history of block hashes, and that stored chains stay as they are."""

import asyncio
import tarfile
from contextlib import closing
from pathlib import Path

import pytest

from raclette.chain.genesis import Genesis
from raclette.chain.limits import HISTORY_ALL
from raclette.deploy.genesis_defaults import with_common_contracts
from raclette.deploy.state_import import imported
from raclette.dev.plan import Plan
from raclette.dev.start import StartOptions, start
from raclette.engine.contract import Draft
from raclette.ledgers import make_ledger
from raclette.ledgers.evm.block_hashes import HISTORY, HISTORY_CODE
from raclette.ledgers.evm.forks import Fork
from raclette.live.stopped_node import stopped_node
from raclette.primitives.errors import ConfigError
from raclette.primitives.signing import Ed25519Signer


@pytest.mark.parametrize(
    ("ledger", "parameters", "expected"),
    [
        ("evm", {"fork": "prague"}, True),
        ("evm", {"fork": "cancun"}, False),
        ("evm", {"fork": {"cancunTime": 0, "pragueTime": 2_000_000_000}}, True),
        ("community", {"contracts": True}, True),
        ("community", {}, False),
    ],
)
def test_new_network_has_the_history_if_it_reaches_prague(ledger, parameters, expected):
    genesis = with_common_contracts(Genesis("pbft", ledger, ledger_parameters=parameters))
    assert (HISTORY in genesis.alloc) == expected


def test_import_omits_the_block_hashes_of_another_chain():
    other = {"0x" + "77" * 20: {"code": HISTORY_CODE}}
    accounts, notes = imported({HISTORY.lower(): {"code": HISTORY_CODE, "storage": {"0x0": "0x1"}}, **other})
    assert accounts == other
    assert notes == ["contracts: 1; storage slots: 0; the history of block hashes (EIP-2935) is omitted"]


@pytest.fixture
def stored(tmp_path):
    """Return chains of commit 9623b99f: a network that called a contract with CLZ, and 70 development blocks."""
    with tarfile.open(Path(__file__).with_name("evm_chains_of_9623b99f.tar.xz")) as packed:
        packed.extractall(tmp_path)
    return tmp_path


@pytest.mark.slow
def test_stored_network_keeps_its_hashes_and_rules(stored):
    signer = Ed25519Signer(bytes(32))
    with stopped_node(stored / "net/genesis.json", stored / "net/node-0", signer, HISTORY_ALL) as node:
        chain = node.chain
        assert chain.genesis.hash.hex() == "48699015df3baaaefeee64ab3e8eb76c0192079db4bd0929f63f93aa15e39c26"
        assert chain.head.hash.hex() == "80be09ba5693e343e85a294449d258cc619e78b81b99ae028efe9048349ebccd"
        assert chain.ledger.begins == ((Fork.OSAKA, 0, 0),)
        assert list(chain.verify()) == []
        empty = chain.build(chain.head, Draft(chain.head.timestamp + 1, bytes(20)))
        assert empty.header.state_root == chain.head.state_root


@pytest.mark.slow
def test_stored_development_chain_opens_with_its_options_whatever_fork_is_the_newest(stored, monkeypatch):
    monkeypatch.setattr("raclette.dev.plan.NEWEST", Fork.PRAGUE)
    dev = asyncio.run(start(StartOptions(Plan(accounts=1, base_fee=0), is_chosen=True, folder=stored / "dev")))
    with closing(dev.store):
        head = dev.head
        assert head.hash.hex() == "3dacbe0ab48a48583d285400a02f2616aa5716362d488cec779943f2e3178bfe"
        dev.mine()
        assert len(dev.mine_idle(100)) == 100
        assert dev.head.state_root == head.state_root
        assert list(dev.chain.verify(sides=False)) == []


def test_genesis_reads_the_digits_of_unicode_16():
    """Stored chains may have them. U+11F51 is a 1 of Unicode 15, and U+11DE1 one of Unicode 17."""

    def state_with(digit):
        ledger = make_ledger("evm", {"fork": {"cancunTime": 0, f"bpo{digit}Time": 0}}, chain_id=7)
        return ledger.genesis({"0x" + "77" * 20: {"code": "0x00", "storage": {"0x0": digit}}})

    assert state_with("\U00011f51") == state_with("1")
    with pytest.raises(ConfigError):
        state_with("\U00011de1")
