"""Tests of the library class `Peer`: live nodes that connect, agree on the data and shut down cleanly."""

import asyncio
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from waiting import PATIENCE_S, eventually

from raclette import Answer, Block, Blockchain, Identity, Peer, Record, Status
from raclette.library.background_loop import Background, NotConnected, NotRunning
from raclette.library.values import History
from raclette.live.peer_exchange import PeerExchange
from raclette.live.transport.contract import PeerAddress
from raclette.primitives.errors import ConfigError, Misuse, Refused
from raclette.primitives.units import HOUR


def not_sour(record: Record, past: History) -> bool:
    return bool(record.value != "sour milk")


def values(peer: Peer) -> list[Any]:
    return [record.value for record in peer.get_data()]


def names(peer: Peer) -> list[str]:
    return sorted(neighbour.name for neighbour in peer.peer_list)


def threads_since(before: list[threading.Thread], prefix: str) -> list[threading.Thread]:
    return [thread for thread in threading.enumerate() if thread.name.startswith(prefix) and thread not in before]


@contextmanager
def group(*names: str) -> Iterator[list[Peer]]:
    """Peers, each linked with the first."""
    with ExitStack() as stack:
        peers = [stack.enter_context(Peer(name, valid=not_sour)) for name in names]
        for peer in peers[1:]:
            assert peer.connect(*peers[0].address) == names[0]
        yield peers


@pytest.mark.slow
def test_data_added_by_one_peer_reaches_all() -> None:
    with group("alice", "bob", "carol") as (alice, bob, carol):
        answer = carol.add_data({"cheese": "gruyere"})
        assert answer
        assert all(peer.wait(answer) for peer in (alice, bob, carol))
        assert values(alice) == values(bob) == values(carol) == [{"cheese": "gruyere"}]
        assert alice.get_data()[0].author == carol.identity.address
        assert sorted(neighbour.name for neighbour in alice.peers) == ["bob", "carol"]
        assert bob.add_data("sour milk").status is Status.INVALID
        assert carol.add_data({"cheese": "gruyere"}).status is Status.INVALID
        assert bob.blockchain().verify_chain()
        assert bob.query("count") == 1


def test_peer_lists_the_node_id_of_its_neighbour() -> None:
    """With a third peer the list would depend on how far peer discovery has come."""
    with group("alice", "bob") as (alice, bob):
        assert [neighbour.node_id for neighbour in bob.peers] == [alice.node_id]


@pytest.mark.slow
def test_late_or_reconnected_peer_catches_up() -> None:
    with group("alice", "bob") as (alice, bob):
        for number in range(5):
            assert bob.wait(alice.add_data(number))
        with Peer("late", valid=not_sour) as late:
            late.connect(*bob.address)
            assert late.wait_until(lambda: values(late) == [0, 1, 2, 3, 4])
            eventually(lambda: names(late) == ["alice", "bob"], "peer discovery")
            assert late.disconnect("bob") == 1
            assert names(late) == ["alice"]
            assert (late.disconnect(), late.disconnect()) == (1, 0)
            assert late.peers == []
            assert bob.wait(alice.add_data("missed"))
            assert "missed" not in values(late)
            assert late.connect(*alice.address, alice.node_id) == "alice"
            assert late.wait_until(lambda: "missed" in values(late))


@pytest.mark.slow
def test_disconnected_peer_stays_away_until_it_is_connected_again() -> None:
    """Although it did not dial the link, and has learned the address through peer discovery."""
    with group("alice", "bob") as (alice, bob):
        eventually(lambda: bob.node_id in alice._links._exchange._records, "alice learns bob's address")
        assert bob.disconnect("alice") == 1
        eventually(lambda: bob._links.transport.counters.refusals["banned"], "alice dials and is refused")
        assert bob.peers == []
        assert bob.connect(*alice.address) == "alice"


@pytest.mark.slow
def test_disconnect_covers_peers_that_are_discovered_but_not_linked_yet(monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(PeerExchange, "_dial", lambda *_: None)
        with group("alice", "bob", "carol") as (_, bob, carol):
            eventually(lambda: bob.node_id in carol._links._exchange._records, "carol learns bob's address")
            eventually(lambda: carol.node_id in bob._links._exchange._records, "bob learns carol's address")
            assert (carol.disconnect("alice"), carol.disconnect("bob")) == (1, 0)
            patch.undo()
            carol._live.background.call(carol._links._exchange.announce_and_dial)
            assert carol._links.transport.wanted == ()
            assert carol._live.background.call(lambda: carol._links.transport.obstacles([bob.node_id])) == {
                bob.node_id: "banned"
            }
            assert carol.connect(*bob.address) == "bob"


@pytest.mark.slow
def test_connect_says_that_the_other_peer_refuses() -> None:
    def is_explained() -> bool:
        with pytest.raises(NotConnected) as failure:
            alice.connect(*bob.address, timeout=0.2)
        return "it has disconnected or banned this peer" in str(failure.value)

    with group("alice", "bob") as (alice, bob):
        assert bob.disconnect("alice") == 1
        eventually(lambda: alice.peers == [], "alice loses the link")
        eventually(is_explained, "a dial that is refused in time")


@pytest.mark.slow
def test_peer_connects_to_an_inbound_peer_that_it_has_disconnected() -> None:
    with group("alice", "bob") as (alice, bob):
        assert alice.disconnect("bob") == 1
        assert alice.connect(*bob.address) == "bob"


@pytest.mark.slow
def test_many_threads_may_add_at_once() -> None:
    with group("alice", "bob") as (alice, bob):

        def add(peer: Peer, start: int) -> None:
            for number in range(start, start + 10):
                assert peer.add_data(number)

        threads = [
            threading.Thread(target=add, args=(peer, 10 * index)) for index, peer in enumerate((alice, bob, alice, bob))
        ]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()

        def all_is_there() -> bool:
            return all(set(range(40)) <= set(values(peer)) for peer in (alice, bob))

        # Two tips of equal work are a tie, which lasts until a peer has new data to mine.
        for more in range(40, 60):
            if alice.wait_until(all_is_there, timeout=3):
                break
            assert bob.add_data(more)
        else:
            pytest.fail("some values did not reach both peers")
        found = values(alice)
        assert len(set(found)) == len(found)


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "simplex", "senate"])
def test_replicas_with_votes(protocol: str) -> None:
    identities = [Identity(bytes([number]) * 32) for number in range(1, 5)]
    members = [identity.node_id for identity in identities]
    with ExitStack() as stack:
        peers = [
            stack.enter_context(Peer(f"p{index}", protocol=protocol, members=members, identity=identity))
            for index, identity in enumerate(identities)
        ]
        for index, peer in enumerate(peers):
            for other in peers[:index]:
                peer.connect(*other.address)
        answer = peers[2].add_data("agreed")
        assert all(peer.wait(answer) for peer in peers)
        eventually(lambda: len({peer.head.hash for peer in peers}) == 1, "one head")
        assert peers[0].blockchain().verify_chain()


@pytest.mark.slow
def test_a_folder_keeps_key_and_chain(tmp_path: Path) -> None:
    with Peer("alice", valid=not_sour, folder=tmp_path) as alice:
        assert alice.wait(alice.add_data("kept"))
        address = alice.identity.address
    with Peer("alice", valid=not_sour, folder=tmp_path) as again:
        assert values(again) == ["kept"]
        assert again.identity.address == address
        assert again.add_data("kept").status is Status.INVALID


@pytest.mark.slow
def test_a_peer_may_begin_with_a_chain_from_a_file() -> None:
    chain = Blockchain(valid=not_sour)
    chain.add_data("old")
    chain.mine_block()
    loaded = Blockchain.load_json(chain.to_json(), valid=not_sour)
    with Peer("alice", chain=loaded) as alice, Peer("bob", valid=not_sour) as bob:
        bob.connect(*alice.address)
        assert bob.wait_until(lambda: values(bob) == ["old"])
        assert bob.to_json() == chain.to_json()
        assert alice.add_block(chain.blocks[1]).reason == "already-known"


def test_a_peer_may_begin_with_a_chain_that_was_made_when_the_clock_was_ahead(monkeypatch: pytest.MonkeyPatch) -> None:
    tomorrow = time.time_ns() + 24 * HOUR
    chain = Blockchain(valid=not_sour)
    with monkeypatch.context() as ahead:
        ahead.setattr(time, "time_ns", lambda: tomorrow)
        chain.add_data("old")
        chain.mine_block()
    with Peer("alice", chain=Blockchain.load_json(chain.to_json(), valid=not_sour)) as alice:
        assert values(alice) == ["old"]


@pytest.mark.slow
def test_another_rule_is_another_chain() -> None:
    def not_sweet(record: Record, past: History) -> bool:
        return True

    with Peer("alice", valid=not_sour) as alice, Peer("bob", valid=not_sweet) as bob:
        with pytest.raises(NotConnected, match=r"refused-wrong-genesis: .* another rule"):
            bob.connect(*alice.address, timeout=20)
        assert alice.peers == []
        assert bob.peers == []


def test_peer_reports_connection_and_setup_errors() -> None:
    before = threading.enumerate()
    with Peer("alice") as alice:
        with Peer("gone") as gone:
            address = gone.address
        with pytest.raises(NotConnected, match=r"127\.0\.0\.1"):
            alice.connect(*address)
        with pytest.raises(NotConnected, match="is this peer itself"):
            alice.connect(*alice.address)
        with pytest.raises(Misuse, match="32 bytes"):
            alice.connect("127.0.0.1", 1, b"short")
        with pytest.raises(ConfigError, match="name"):
            Peer("a\n")
        with pytest.raises(ConfigError, match=r"in use|cannot"):
            Peer("second", port=alice.address[1])
        assert len(threads_since(before, "miner-")) == 1


def test_rule_that_calls_its_own_peer_rejects_instead_of_deadlocking() -> None:
    peers: list[Peer] = []

    def curious(record: Record, past: History) -> bool:
        return bool(peers[0].get_data())

    with Peer("alice", valid=curious) as alice:
        peers.append(alice)
        assert alice.add_data(1).status is Status.INVALID


def test_pending_call_raises_when_the_peer_is_closed() -> None:
    background, begun = Background("alice"), threading.Event()

    async def endless() -> None:
        begun.set()
        await asyncio.Event().wait()

    with ThreadPoolExecutor(1) as someone:
        waiting = someone.submit(background.run, endless())
        assert begun.wait(PATIENCE_S)
        background.close()
        with pytest.raises(NotRunning, match="closed meanwhile"):
            waiting.result(PATIENCE_S)


def test_a_closed_peer_says_so() -> None:
    before, peer = threading.enumerate(), Peer("alice")
    waiting = threading.Thread(target=lambda: peer.wait_until(lambda: bool(peer.get_data()), timeout=2 * PATIENCE_S))
    waiting.start()
    peer.close()
    peer.close()
    waiting.join(PATIENCE_S)
    assert not waiting.is_alive()
    with pytest.raises(NotRunning, match="closed"):
        peer.add_data(1)
    assert not threads_since(before, "raclette-alice")


@pytest.mark.slow
def test_disconnect_stops_all_threads_and_holds_until_connect() -> None:
    with Peer("alice", valid=not_sour) as alice:
        before = threading.enumerate()
        with Peer("bob", valid=not_sour) as bob:
            address = bob.address
            bob.connect(*alice.address)
            assert bob.add_data("first", wait=True) == 1
            assert alice.wait_until(lambda: values(alice) == ["first"])
            assert bob.disconnect() == 1
            assert (values(bob), bob.peers, bob.blocks[1].data) == (["first"], [], "first")
            eventually(lambda: not threads_since(before, ""), "bob's threads have ended")
            assert bob.add_data("offline", wait=True) == 1
            with Peer("new", valid=not_sour) as new:
                new._live.background.call(lambda: new._links.transport.want(PeerAddress(bob.node_id, *address)))
                eventually(lambda: bob._links.transport.counters.refusals["banned"], "bob refuses a link")
            assert (bob.peers, values(alice)) == ([], ["first"])
            assert bob.connect() == ""
            assert alice.connect(*address) == "bob"
            assert alice.wait_until(lambda: "offline" in values(alice))


@pytest.mark.slow
def test_entry_that_is_pending_at_disconnect_is_mined_on_wait() -> None:
    with Peer("alice", active=False) as alice:
        answer = alice.add_data("pending")
        assert alice.add_data("pending", wait=True, timeout=0) == 0
        alice.disconnect()
        alice._live._config = replace(alice._live._config, active=True)
        assert alice.wait(answer)


@pytest.mark.slow
def test_peer_may_be_used_while_another_thread_disconnects_it() -> None:
    with Peer("alice") as alice, ThreadPoolExecutor(2) as threads:
        answers = threads.map(lambda number: (alice.add_data(number, wait=True), alice.head)[0], range(6))
        for _ in range(6):
            assert (alice.disconnect(), alice.connect()) == (0, "")
        assert all(answer.status is not Status.INVALID for answer in answers)


@pytest.mark.slow
def test_outcome_of_a_refusal_or_a_block_is_not_pending() -> None:
    with Peer("alice", valid=not_sour) as alice:
        full = Answer(Status.RETRY, "pool-full: no room", bytes(32))
        for refused in (alice.add_data("sour milk"), alice.submit(b"junk"), alice.add_data("x" * 20_000), full):
            assert alice.outcome(refused) == refused
            assert not alice.wait(refused, timeout=10 * PATIENCE_S)
        assert alice.outcome(alice.add_block(alice.blockchain().mine_block("elsewhere"))) == 1


@pytest.mark.slow
def test_disconnected_peer_takes_another_port_if_its_own_is_gone() -> None:
    with Peer("alice") as alice:
        alice.disconnect()
        with Peer("bob", port=alice.address[1]) as bob:
            assert alice.connect(*bob.address) == "bob"
            assert alice.address != bob.address


@pytest.mark.slow
def test_validator_continues_its_chain_after_disconnect(tmp_path: Path) -> None:
    key = Identity()
    with Peer("alice", protocol="pbft", members=[key.node_id], identity=key, folder=tmp_path) as alice:
        for number in range(3):
            assert alice.add_data(number, wait=True) == 1
            alice.disconnect()
        assert values(alice) == [0, 1, 2]
        assert alice.blockchain().verify_chain()


def test_mine_block_names_a_duplicate_under_a_rule() -> None:
    chain = Blockchain(valid=not_sour)
    block = chain.mine_block("twice")
    assert isinstance(block, Block)
    assert chain.add_block(block)
    with pytest.raises(Refused, match="already") as refused:
        chain.mine_block("twice")
    assert refused.value.reason == "duplicate"


@pytest.mark.slow
def test_mine_block_repeats_a_value_without_a_rule() -> None:
    chain = Blockchain()
    for _ in range(4):
        assert chain.add_block(chain.mine_block({"text": "hello "}, chain.get_last_hash())) == 1
    assert [block.data for block in chain.chain[1:]] == [{"text": "hello "}] * 4
    copy = Blockchain.load_json(chain.to_json())
    assert {(record.author, record.value["text"]) for record in copy.get_data()} == {
        (chain.get_data()[0].author, "hello ")
    }
    assert chain.add_data({"text": "hello "}) == -1


@pytest.mark.slow
def test_mined_block_becomes_the_head_if_every_nonce_seals_it() -> None:
    chain = Blockchain(parameters={"difficulty_rule": "fixed", "initial_difficulty": 1})
    for value in ("brie", "brie", "tomme"):
        block = chain.mine_block(value, chain.get_last_hash())
        assert chain.add_block(block) == 1
        assert chain.head == block.header
    assert [record.value for record in chain.get_data()] == ["brie", "brie", "tomme"]


@pytest.mark.slow
def test_waiting_peer_returns_from_add_data_after_the_block() -> None:
    with Peer("ann", valid=not_sour, wait=True) as ann, Peer("bob", active=False, wait=True) as bob:
        assert ann.add_data("brie") == 1
        assert [record.value for record in ann.get_data()] == ["brie"]
        assert (ann.add_data("brie"), ann.add_data("sour milk")) == (-1, -1)
        assert bob.add_data("brie", timeout=0) == 0
        assert bob.add_data("brie", wait=False) == 1
        assert bob.get_data() == []


@pytest.mark.slow
def test_rising_ema_adjusts_above_a_floor_that_rises_with_depth() -> None:
    def difficulties(**parameters: int) -> list[int]:
        chain = Blockchain(parameters={"difficulty_rule": "rising-ema", "rise_start_digits": 1, **parameters})
        for number in range(8):
            assert chain.add_block(chain.mine_block(number))
        return [block.header.difficulty for block in chain.chain[1:]]

    slow_to_adjust = difficulties(initial_difficulty=1, half_life_s=10**9)
    assert slow_to_adjust == [32] * 7 + [64]
    fast_miner = difficulties(initial_difficulty=1_000, block_interval_s=600, half_life_s=6_000)
    assert fast_miner[-1] > 1_200
