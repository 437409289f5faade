"""Tests of the requests for offered transactions: once each, within a window, and not from a liar for long."""

import pytest

from raclette.node.peers.pulls import ITEM_BYTES_MIN, OFFERS_MAX, SILENT_TICKS, TICK, WINDOW_BYTES, Pulls
from raclette.primitives.hashing import keccak256
from raclette.primitives.slow_links import time_to_carry

ANN, BEN = b"ann", b"ben"
VALIDATORS = [b"validator %d" % number for number in range(7)]
SIZE = WINDOW_BYTES // 4
ITEMS = [keccak256(b"%d" % number) for number in range(12)]


def make_pulls(asked, validators):
    return Pulls(lambda peer, ids: asked.append((peer, list(ids))), lambda: VALIDATORS[:validators])


@pytest.fixture
def asked():
    return []


@pytest.fixture
def pulls(asked):
    return make_pulls(asked, validators=4)


def offer(pulls, peer, items, size=SIZE):
    pulls.announced(peer, dict.fromkeys(items, size))


def test_each_item_is_requested_once_and_within_the_windows(pulls, asked):
    offer(pulls, ANN, ITEMS)
    offer(pulls, BEN, ITEMS)
    assert asked == [(ANN, ITEMS[:4]), (BEN, ITEMS[4:8])]
    pulls.arrived(ITEMS[8:10])  # a block has brought them
    pulls.arrived(ITEMS[:2], ANN)
    assert asked[2:] == [(ANN, ITEMS[10:])]
    pulls.arrived(ITEMS)
    assert (len(asked), bool(pulls)) == (3, False)


def test_a_waiting_block_gets_its_transactions_first(pulls, asked):
    offer(pulls, VALIDATORS[0], ITEMS)
    assert pulls.hurry({ITEMS[11][:8]})
    assert not pulls.hurry({bytes(8)})
    pulls.arrived(ITEMS[:2], VALIDATORS[0])
    assert asked[1:] == [(VALIDATORS[0], [ITEMS[11], ITEMS[4]])]


def test_request_to_an_observer_holds_up_neither_a_block_nor_a_validator(pulls, asked):
    offer(pulls, ANN, ITEMS[:1])
    assert not pulls.hurry({ITEMS[0][:8]})
    offer(pulls, VALIDATORS[0], ITEMS[:2])
    offer(pulls, BEN, ITEMS[:2])
    assert asked == [(ANN, ITEMS[:1]), (VALIDATORS[0], ITEMS[:2])]


@pytest.mark.parametrize(("validators", "requests"), [(4, 2), (7, 3), (0, 2)])
def test_idle_validators_are_asked_until_one_is_honest(asked, validators, requests):
    pulls = make_pulls(asked, validators)
    for peer in VALIDATORS[:4]:
        offer(pulls, peer, ITEMS[:1])
    assert asked == [(peer, ITEMS[:1]) for peer in VALIDATORS[:requests]]


def test_tiny_sizes_open_no_more_requests_than_the_least_size(pulls, asked):
    for frame in range(5):
        offer(pulls, ANN, [keccak256(b"%d %d" % (frame, number)) for number in range(4_000)], size=1)
    assert sum(len(ids) for _, ids in asked) == WINDOW_BYTES // ITEM_BYTES_MIN


def test_another_peer_is_asked_at_once_when_a_link_ends(pulls, asked):
    offer(pulls, ANN, ITEMS[:1])
    offer(pulls, BEN, ITEMS[:1])
    pulls.down(ANN)
    assert asked == [(ANN, ITEMS[:1]), (BEN, ITEMS[:1])]


@pytest.mark.parametrize(("moving", "ticks"), [((), SILENT_TICKS), ({ANN}, SILENT_TICKS + time_to_carry(SIZE) // TICK)])
def test_withheld_item_goes_to_its_other_announcers(pulls, moving, ticks):
    offer(pulls, ANN, ITEMS[:1])
    offer(pulls, BEN, ITEMS[:1])
    assert [pulls.tick(moving) for _ in range(ticks + 1)] == [[]] * ticks + [[(BEN, (ITEMS[0],))]]
    assert not pulls


def test_other_deliveries_do_not_excuse_a_withheld_item(pulls):
    offer(pulls, ANN, ITEMS[:1])
    offer(pulls, BEN, ITEMS[:1])
    handed = []
    for number in range(SILENT_TICKS + time_to_carry(SIZE) // TICK + 1):
        decoy = keccak256(b"decoy %d" % number)
        offer(pulls, ANN, [decoy])
        pulls.arrived([decoy], ANN)
        handed += pulls.tick({ANN})
    assert handed == [(BEN, (ITEMS[0],))]


def test_flood_of_offers_is_cut_and_ends(pulls, asked):
    offer(pulls, ANN, [keccak256(b"invented %d" % number) for number in range(2 * OFFERS_MAX)], size=1_024)
    for _ in range(OFFERS_MAX):
        pulls.tick(())
    assert (sum(len(ids) for _, ids in asked), bool(pulls)) == (OFFERS_MAX, False)
