"""Tests of what a peer knows when it joins, and of the values that a program prints and passes back."""

import pytest
from waiting import eventually

from raclette import Blockchain, Peer, Tracker
from raclette.library import peer as peer_module
from raclette.node.sync_handler import SyncHandler
from raclette.primitives.errors import Misuse


def once(record, past):
    return all(earlier.value != record.value for earlier in past)


@pytest.mark.slow
@pytest.mark.parametrize("way", ["tracker", "dials", "is dialled"])
def test_late_peer_fetches_the_chain_before_it_accepts_a_value(way):
    with Tracker("127.0.0.1", 0, valid=once) as tracker, Peer("ann", valid=once, tracker=tracker.address) as ann:
        ann.connect()
        assert all(ann.add_data(voter, wait=True) for voter in range(12))
        with Peer("late", valid=once, tracker=tracker.address) as late:
            if way == "is dialled":
                ann.connect(*late.address)
            else:
                late.connect(*(ann.address if way == "dials" else ()))
                assert len(late.get_data()) == 12
            assert late.add_data(11) == -1


@pytest.mark.slow
def test_peer_answers_retry_while_its_first_sync_lasts(monkeypatch):
    monkeypatch.setattr(peer_module, "CONNECT_SECONDS", 0.05)
    with Peer("late") as late:
        with monkeypatch.context() as patch:
            patch.setattr(SyncHandler, "may_be_shown_more", lambda handler: True)
            answer = late.add_data("vote")
        assert (int(answer), answer.reason.partition(":")[0]) == (0, "syncing")
        assert late.add_data("vote") == 1


@pytest.mark.slow
@pytest.mark.parametrize("host", ["127.0.0.1", "0.0.0.0"])
def test_listed_address_and_printed_id_of_a_peer_that_dialled_in_can_be_dialled(host):
    with Peer("ann") as ann, Peer("bob", host=host) as bob, Peer("cem") as cem:
        bob.connect(*ann.address)
        eventually(lambda: any(one.address for one in ann.peer_list), "the address of bob")
        (listed,) = ann.peer_list
        assert listed.address == f"127.0.0.1:{bob.address[1]}"
        assert cem.connect(listed.address, node_id=str(listed.node_id)) == "bob"


@pytest.mark.slow
def test_hashes_and_blocks_print_readably_and_the_text_is_accepted():
    chain = Blockchain()
    last = chain.get_last_hash()
    assert f"{last}" == "0x" + chain.head.hash.hex()
    for given in (last, str(last), last.hex().upper()):
        block = chain.mine_block("brie", given)
        assert block.prev_hash == chain.head.hash
    assert str(block) == f"Block(index=1, data='brie', nonce={block.nonce}, hash={block.hash}, prev_hash={last})"
    assert str(chain.add_block(block).hash) == str(chain.get_last_hash())
    for wrong in ("0x12", "cheese", 7):
        with pytest.raises(Misuse, match="prev_hash is"):
            chain.mine_block("brie", wrong)
