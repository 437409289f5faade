"""Tests that the lists on an account's page say what they lack."""

import re

import pytest
from sample_pages import call
from test_consensus_pages import Visitor
from test_pages import words

from raclette.chain.presets import sample_key
from raclette.primitives.hashing import keccak256
from raclette.sim.config import SimConfig, Workload
from raclette.sim.simulate import Simulation, view_of


def paid_account():
    """Return the view of a `coins` chain, and the page and number of outputs of the account that has the most."""
    run = Simulation(SimConfig(ledger="coins", seed=5, accounts=2, workload=Workload(count=6)))
    run.run()
    view = view_of(run.world.hosts[0])
    state = view.state(view.head.hash)
    owners = (sample_key(number).address for number in range(2))
    count, owner = max((len(view.ledger.query("outputs", [owner], state)), owner) for owner in owners)
    return view, f"address/0x{owner.hex()}", count


@pytest.mark.slow
def test_output_from_before_the_nodes_history_is_not_called_a_reward(monkeypatch):
    view, place, _ = paid_account()
    monkeypatch.setattr(view, "locate", lambda digest: None)
    assert "genesis or block reward" in Visitor(view).read(place)
    monkeypatch.setattr(type(view), "first", 2)
    told = Visitor(view).read(place)
    assert "genesis or block reward" not in told
    assert "unknown: from before block 2, or a block reward" in told


@pytest.mark.slow
def test_shortened_list_of_outputs_says_how_many_there_are(monkeypatch):
    view, place, count = paid_account()
    assert count > 1
    assert "The list has" not in Visitor(view).read(place)
    monkeypatch.setattr("raclette.explorer.pages.accounts.PIECES_MAX", 1)
    assert f"The list has 1 of {count} outputs. The others hold " in Visitor(view).read(place)
    monkeypatch.setattr("raclette.explorer.pages.accounts.OUTPUTS_SHOWN_MAX", count)
    assert f"The list has 1 of at least {count} outputs." in Visitor(view).read(place)


@pytest.mark.slow
def test_lists_of_holders_and_tokens_say_what_they_are_made_of(world):
    source = "Listed are accounts that received this token in a logged transfer."
    assert source in words(world.visit(f"/token/{world.token}")), "an empty list can lack depositors too"
    call(world, world.token, world.interface, "mint", world.accounts[1], 10**18)
    assert source in words(world.visit(f"/token/{world.token}"))
    told = words(world.visit(f"/address/{world.accounts[1]}"))
    assert "Listed are tokens that this account received in a logged transfer." in told
    assert source not in told
    assert "a wrapped coin that was only deposited is missing" in words(world.visit("/tokens"))


def transaction_rows(world, place):
    """Return the text of each row in an account's list of transactions."""
    table = world.visit(place).text.partition('<h2 id="transactions">')[2].partition("<h2")[0]
    return [" ".join(re.sub(r"<[^>]*>", "", row).split()) for row in re.findall(r'(?s)<tr id=".*?</tr>', table)]


@pytest.mark.slow
def test_transaction_with_many_token_transfers_has_one_row_with_their_sum(world):
    # Logs 60 transfers of 2 units from the caller to the address 0x…01.
    topic = keccak256(b"Transfer(address,address,uint256)").hex()
    world.ask("anvil_setCode", token := "0x" + "c0" * 20, "0x60025f52" + f"6001337f{topic}60205fa3" * 60)
    sender = world.accounts[2]
    world.send(**{"from": sender}, to=token, gas=hex(500_000))
    (row,) = transaction_rows(world, f"/address/{sender}")
    assert "−120 0x" in row
    assert "?before=" not in world.visit(f"/address/{sender}").text
    assert "+120 0x" in transaction_rows(world, f"/address/0x{1:040x}")[0]


@pytest.mark.slow
def test_account_row_has_the_logged_token_amount_with_the_tokens_address(world):
    call(world, world.token, world.interface, "mint", world.accounts[3], 12345 * 10**16)
    (row,) = transaction_rows(world, f"/address/{world.accounts[3]}")
    assert f"+123.45 chs {world.token[:8].lower()}" in row.lower()
    assert "−" not in row, "another account paid the fee"
    assert "123.45" not in transaction_rows(world, f"/address/{world.accounts[0]}")[0]
