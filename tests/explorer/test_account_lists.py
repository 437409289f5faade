"""Tests that the lists on an account's page say what they lack."""

import pytest
from sample_pages import call
from test_consensus_pages import Visitor
from test_pages import words

from raclette.chain.presets import sample_key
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
