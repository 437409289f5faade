"""Tests of carrying the accounts of one chain into the genesis alloc of a new one."""

import json
from pathlib import Path

import pytest

from cli.shell import Shell
from raclette.chain.genesis import Genesis, make_genesis_block
from raclette.chain.presets import even_alloc
from raclette.chain.trie.bulk import root_of_state
from raclette.cli.nodes.alloc import accounts_in
from raclette.ledgers import LEDGERS, ledger_of
from raclette.live.open_database import load_genesis
from raclette.primitives.units import ETHER

CONTRACT = {"0x" + "ab" * 20: {"balance": "5", "code": "0x00"}}


@pytest.mark.parametrize("ledger", LEDGERS)
def test_accounts_of_a_state_are_the_alloc_that_made_it(ledger: str) -> None:
    alloc = even_alloc(5, 100 * ETHER)
    if ledger == "data":  # which has no names
        alloc = {owner: {"balance": entry["balance"]} for owner, entry in alloc.items()}
    genesis = Genesis("pbft", ledger, 7, alloc=alloc | (CONTRACT if ledger == "evm" else {}))
    _, state = make_genesis_block(genesis, ledger_of(genesis), root_of_state)
    found, left = accounts_in(state.items(), ledger)
    assert left == (ledger == "evm")
    assert {owner: {**entry, "balance": int(entry["balance"])} for owner, entry in found.items()} == {
        owner: {**entry, "balance": int(entry["balance"])} for owner, entry in alloc.items()
    }


@pytest.mark.parametrize("protocol", ["pbft", "senate"])
def test_new_network_begins_with_the_accounts_of_another_chain(tmp_path: Path, shell: Shell, protocol: str) -> None:
    alloc = even_alloc(3, ETHER)
    (tmp_path / "alloc.json").write_text(json.dumps(alloc))
    words = ("--hosts", "10.0.0.1,10.0.0.2", "--protocol", protocol, "--alloc", str(tmp_path / "alloc.json"))
    made = shell("new", "network", str(tmp_path / "next"), *words)
    assert made.code == 0
    found = load_genesis(tmp_path / "next" / "genesis.json").alloc
    assert {owner: found[owner]["name"] for owner in alloc} == {owner: entry["name"] for owner, entry in alloc.items()}
    assert len(found) == len(alloc) + (2 if protocol == "senate" else 0)
    assert ("change-validators" in made.err) == (protocol == "pbft")
    assert ("implements a research design" in made.err) == (protocol == "senate")
    assert "pbft is recommended for deployment" in made.err
