"""Tests that an absent genesis parameter means the same in every release, and that new chains name their fork."""

import tomllib
from pathlib import Path

import pytest

from raclette.chain.genesis import Genesis
from raclette.ledgers import BUILT_IN, make_ledger, written_out
from raclette.ledgers.evm import ledger as evm_ledger
from raclette.ledgers.evm.forks import NEWEST, Fork
from raclette.primitives.errors import ConfigError
from raclette.protocols import PROTOCOLS

PINNED = tomllib.loads(Path(__file__).with_name("genesis_defaults.toml").read_text())
# Restrictions that no value can turn off: only their absence does.
WITHOUT_DEFAULT = {"permissions", "organisers", "rule", "maxDepth", "treasury"}
with_contracts = pytest.mark.parametrize(("name", "chosen"), [("evm", {}), ("community", {"contracts": True})])


def attributes(value):
    """Return an object's attributes recursively, so that two ledgers can be compared."""
    if isinstance(value, dict):
        return {key: attributes(each) for key, each in value.items()}
    if isinstance(value, list | tuple):
        return list(map(attributes, value))
    if isinstance(value, int) or not hasattr(value, "__dict__"):
        return value
    return type(value), attributes(vars(value))


def test_header_fields_keep_their_defaults():
    genesis = Genesis.from_json({"config": {"chainId": 1, "protocol": "pbft", "ledger": "bank"}})
    assert genesis.digest.hex() == "9fd4594545970c7e584f5667891bac58d0f350401edc57c084e1c8e13fa33807"


@pytest.mark.parametrize("name", PROTOCOLS)
def test_protocol_keeps_its_defaults(name):
    defaults = PROTOCOLS[name].parameters.model_construct().model_dump(mode="json")
    assert defaults == PINNED["protocols"][name]


@pytest.mark.parametrize("name", BUILT_IN)
def test_ledger_keeps_its_defaults(name):
    pinned = PINNED["ledgers"][name]
    with pytest.raises(ConfigError) as refusal:
        make_ledger(name, {"?": 0}, 1)
    accepted = set(str(refusal.value).rpartition("accepted: ")[2].split(", "))
    assert accepted - WITHOUT_DEFAULT == set(pinned)
    assert attributes(make_ledger(name, {}, 1)) == attributes(make_ledger(name, pinned, 1))


@with_contracts
def test_absent_fork_is_osaka_whatever_fork_is_the_newest(name, chosen, monkeypatch):
    monkeypatch.setattr(evm_ledger, "NEWEST", Fork.PRAGUE)
    assert make_ledger(name, chosen, 1).begins == ((Fork.OSAKA, 0, 0),)


@with_contracts
def test_new_genesis_names_the_newest_or_the_chosen_fork(name, chosen):
    assert written_out(name, chosen)["fork"] == NEWEST.name.lower()
    assert written_out(name, {**chosen, "fork": "cancun"})["fork"] == "cancun"
