"""Tests of the CPU budget per peer network, and of the frame scheduler that defers peers over their budget."""

import asyncio
import math
import time
from collections.abc import Callable
from typing import Any

import pytest
from live_stubs import StubGate, until

from raclette.live.addresses import network_of
from raclette.live.frame_checks import JOB_BYTES, FrameScheduler
from raclette.live.peer_budget import ACCOUNTS_MAX, BudgetLimits, PeerBudget
from raclette.node.host import Lane, Parcel
from raclette.primitives.signing import Ed25519Verifier


def test_network_of_groups_ipv4_by_24_bits_and_ipv6_by_64() -> None:
    assert network_of("203.0.113.7") == network_of("203.0.113.250") == network_of("::ffff:203.0.113.9")
    assert network_of("203.0.113.7") != network_of("203.0.114.7")
    assert network_of("2001:db8:1:2::1") == network_of("2001:db8:1:2:ffff::") != network_of("2001:db8:1:3::1")
    assert network_of("fe80::1%eth0") == network_of("fe80::2")
    assert network_of("127.0.0.1") != network_of("127.0.0.2")
    assert network_of("") == ""


def test_budget_is_earned_back_at_its_rate_and_shared_by_all() -> None:
    now = [0.0]
    limits = BudgetLimits(network_burst=1.0, network_share=0.5, total_burst=3.0, total_share=1.0)
    budget = PeerBudget(limits, lambda: now[0])
    budget.charge("a", 2.0)
    assert budget.is_spent("a")
    assert not budget.is_spent("b")
    now[0] = 2.0
    assert not budget.is_spent("a")
    for network in "bcde":
        budget.charge(network, 0.9)
    assert budget.is_spent("f"), "all together have used up their allowance"
    now[0] = 3.0
    assert not budget.is_spent("f")


def test_budget_keeps_a_bounded_number_of_accounts() -> None:
    budget = PeerBudget(BudgetLimits(), lambda: 0.0)
    for number in range(2 * ACCOUNTS_MAX):
        budget.charge(str(number), 0.001)
    assert len(budget) == ACCOUNTS_MAX


class Peers:
    """Peers are their own networks; those called `validator` are exempt."""

    def network(self, peer: bytes) -> str:
        return "" if peer == b"validator" else peer.decode()

    def refuses(self, peer: bytes, frame: bytes) -> str:
        return "unasked" if frame.startswith(b"answer") else ""


def test_scheduler_delivers_validators_first_and_other_networks_in_turn() -> None:
    heard: list[tuple[bytes, bytes]] = []
    refused: list[str] = []

    def deliver(peer: bytes, parcel: Parcel) -> float:
        heard.append((peer, parcel.content))
        return 0.0

    async def story() -> None:
        # Each peer has used up its allowance with the first frame.
        limits = BudgetLimits(background_share=1.0, network_burst=0.0, network_share=0.0, total_burst=9.0)
        scheduler = FrameScheduler(
            StubGate(),
            Ed25519Verifier(),
            None,  # type: ignore[arg-type]  # nothing is paused here
            deliver,
            lambda peer, reason, frame: refused.append(reason),
            Peers(),
            threads=0,
            limits=limits,
        )
        scheduler.receive(b"flooder", Lane.BLOCKS, b"answer:0")
        for number in range(20):
            scheduler.receive(b"flooder", Lane.BLOCKS, b"ask:%d" % number)
        for number in range(3):
            scheduler.receive(b"other", Lane.BLOCKS, b"ask:%d" % number)
            scheduler.receive(b"validator", Lane.CONSENSUS, b"vote:%d" % number)
        assert heard == [(b"other", b"0"), (b"validator", b"0"), (b"validator", b"1"), (b"validator", b"2")]
        assert scheduler.peers_with_backlog() == {b"flooder", b"other"}
        while scheduler.backlog_frames:
            await asyncio.sleep(0)
        scheduler.close()

    asyncio.run(story())
    assert refused == ["unasked"]
    waited = heard[4:]
    assert [body for peer, body in waited if peer == b"flooder"] == [b"%d" % number for number in range(20)]
    assert waited.index((b"other", b"2")) < 5, "the flood of one network does not delay another"


def test_scheduler_does_nothing_more_for_a_network_without_allowance() -> None:
    done: list[bytes] = []
    limits = BudgetLimits(network_burst=0.0, network_share=0.0, total_burst=9.0)
    scheduler = FrameScheduler(
        StubGate(),
        Ed25519Verifier(),
        None,  # type: ignore[arg-type]  # nothing is paused here
        lambda peer, parcel: 0.0,
        lambda peer, reason, frame: None,
        Peers(),
        threads=0,
        limits=limits,
    )
    for peer in (b"flooder", b"flooder", b"validator", b"validator"):
        scheduler.do_within_budget(peer, lambda peer=peer: done.append(peer))  # type: ignore[misc]
    assert done == [b"flooder", b"validator", b"validator"]


def scheduler_for(peers: Peers, gate: StubGate, deliver: Callable[[bytes, Parcel], float]) -> FrameScheduler:
    """Each peer that is not exempt has used up its allowance with the first frame."""
    limits = BudgetLimits(background_share=0.5, network_burst=0.0, network_share=0.0, total_burst=9.0)
    none: Any = None  # nothing is paused here
    return FrameScheduler(
        gate, Ed25519Verifier(), none, deliver, lambda peer, reason, frame: None, peers, threads=0, limits=limits
    )


def test_former_validator_is_exempt_no_longer(monkeypatch: pytest.MonkeyPatch) -> None:
    async def story() -> None:
        peers, heard = Peers(), []
        scheduler = scheduler_for(peers, StubGate(), lambda peer, parcel: heard.append(parcel.content) or 0.0)  # type: ignore[func-returns-value]
        scheduler.receive(b"validator", Lane.CONSENSUS, b"vote:1")
        monkeypatch.setattr(peers, "network", lambda peer: "its network")
        monkeypatch.setattr("raclette.live.frame_checks.EXEMPTION_SECONDS", 0.0)
        for number in range(2, 5):
            scheduler.receive(b"validator", Lane.CONSENSUS, b"vote:%d" % number)
        assert heard == [b"1", b"2"], "the others wait in the background"
        scheduler.close()

    asyncio.run(story())


def test_background_goes_on_soon_after_the_process_stood_still(monkeypatch: pytest.MonkeyPatch) -> None:
    async def story() -> None:
        passed = [0.0]

        def deliver(peer: bytes, parcel: Parcel) -> float:
            passed[0] += 3_600.0  # the process is stopped for an hour meanwhile
            return 0.0

        monkeypatch.setattr("raclette.live.frame_checks.time.perf_counter", lambda: passed[0])
        waits: list[float] = []
        scheduler = scheduler_for(Peers(), StubGate(), deliver)
        loop = asyncio.get_running_loop()
        later = loop.call_later
        monkeypatch.setattr(
            loop,
            "call_later",
            lambda seconds, *given: waits.append(seconds) or later(0, *given),  # type: ignore[func-returns-value]
        )
        for number in range(4):
            scheduler.receive(b"peer", Lane.BLOCKS, b"ask:%d" % number)
        while scheduler.backlog_frames:
            await asyncio.sleep(0)
        assert max(waits) <= 1.0
        scheduler.close()

    asyncio.run(story())


class CuttingGate(StubGate):
    """Cuts `heavy:abc` into `heavy:a`, `heavy:b` and `heavy:c`."""

    def cut(self, frame: bytes) -> list[bytes]:
        kind, _, body = frame.partition(b":")
        return [b"%s:%c" % (kind, letter) for letter in body]


def test_votes_are_heard_between_portions_of_a_large_frame() -> None:
    heard: list[bytes] = []

    async def story() -> None:
        scheduler = scheduler_for(
            Peers(),
            CuttingGate(),
            lambda peer, parcel: heard.append(parcel.content) or 0.0,  # type: ignore[func-returns-value]
        )
        scheduler.receive(b"peer", Lane.TRANSACTIONS, b"heavy:abc")
        scheduler.receive(b"validator", Lane.TRANSACTIONS, b"heavy:xyz")
        while not heard:
            await asyncio.sleep(0)
        scheduler.receive(b"validator", Lane.CONSENSUS, b"vote:1")
        while scheduler.backlog_frames:
            await asyncio.sleep(0)
        scheduler.close()

    asyncio.run(story())
    assert sorted(heard) == [b"1", b"a", b"b", b"c", b"xyz"]
    assert heard.index(b"1") < heard.index(b"c")


def test_new_validator_leaves_the_background_though_its_network_has_no_allowance(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def story() -> None:
        peers, heard = Peers(), []
        scheduler = scheduler_for(peers, StubGate(), lambda peer, parcel: heard.append(parcel.content) or 0.0)  # type: ignore[func-returns-value]
        for number in range(5):
            scheduler.receive(b"peer", Lane.CONSENSUS, b"vote:%d" % number)
        assert heard == [b"0"]
        monkeypatch.setattr(peers, "network", lambda peer: "")
        monkeypatch.setattr("raclette.live.frame_checks.BACKGROUND_SECONDS", 1e-9)  # one frame at a time
        monkeypatch.setattr(scheduler, "_schedule_background", lambda seconds: None)  # and never again
        scheduler._work_in_background()
        for _ in range(10):
            await asyncio.sleep(0)
        assert heard == [b"0", b"1", b"2", b"3", b"4"]
        scheduler.close()

    asyncio.run(story())


def test_time_for_cutting_is_charged_also_if_a_frame_stays_whole() -> None:
    class SlowGate(StubGate):
        def cut(self, frame: bytes) -> list[bytes]:
            until = time.thread_time() + 0.002
            while time.thread_time() < until:
                pass
            return [frame]

    async def story() -> None:
        scheduler = scheduler_for(Peers(), SlowGate(), lambda peer, parcel: math.inf)
        scheduler.receive(b"peer", Lane.BLOCKS, b"heavy:1")
        while scheduler.backlog_frames:
            await asyncio.sleep(0)
        assert scheduler._budget.is_spent("peer")
        scheduler.close()

    asyncio.run(story())


@pytest.mark.parametrize("threads", [0, 1])
def test_peer_that_leaves_while_its_frame_is_opened_is_still_charged(threads) -> None:
    class SlicingGate(StubGate):
        def prepare(self, frame):
            while True:
                self.opened.append(b"slice")
                yield 0

    async def story() -> None:
        limits, gate = BudgetLimits(network_burst=0.0, network_share=0.0, total_burst=9.0), SlicingGate()
        scheduler = FrameScheduler(gate, Ed25519Verifier(), None, None, None, Peers(), threads=threads, limits=limits)
        scheduler.receive(b"flooder", Lane.BLOCKS, bytes(JOB_BYTES + 1))
        await until(lambda: len(gate.opened) > 1, "the first slices")
        assert not scheduler._budget.is_spent("flooder"), "a useful answer would earn its time back"
        scheduler.forget(b"flooder")
        await until(lambda: scheduler._budget.is_spent("flooder"), "the charge")
        scheduler.close()

    asyncio.run(story())
