"""Tests of the health monitor: each condition is logged when it starts and ends, and has a metric."""

import threading
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import uvloop
from live_stubs import StubHost, StubNode, address_of, decode, linked, stopped, transport_for, until
from structlog.testing import CapturingLogger

from raclette.chain.genesis import Genesis, even_alloc
from raclette.live import health_monitor
from raclette.live.host import LiveHost
from raclette.live.metrics import HostCollector
from raclette.node.health.condition_rules import RULES, is_late_only_by_own_clock
from raclette.node.health.conditions import Dispute, Facts, Fork
from raclette.node.node import Node, NodeConfig
from raclette.node.view import HeightEvidence, NodeView
from raclette.primitives.errors import StoreDamaged
from raclette.primitives.signing import Ed25519Signer
from raclette.primitives.units import ETHER, MINUTE, SECOND
from raclette.store.memory import MemoryStore

PAGE = Path(__file__).parents[2] / "docs" / "reference" / "health-rules.md"
IDS = tuple(bytes([number]) * 32 for number in range(1, 5))
# One of four validators, healthy.
HEALTHY = Facts(
    height=100,
    final=100,
    highest=100,
    heard=True,
    peers=3,
    peers_expected=3,
    voters=IDS,
    has_vote=True,
    wants_vote=True,
    reach=4,
    quorum=3,
    disk_free=50_000_000_000,
    disk_size=100_000_000_000,
    clock_offset=0,
)
# The facts that trigger each condition.
WRONG: dict[str, dict[str, Any]] = {
    "damaged": {"damage": "table blocks, key 0x01"},
    "failed": {"failure": "the disk is full"},
    "disk-hung": {"sync_age": 10 * SECOND},
    "replaced": {"is_replaced": True},
    "twin": {"twins": 1},
    "upgrade-needed": {"stopped": "install a newer release"},
    "reset-missing": {"term": 0, "peers_ahead": frozenset(IDS[1:])},
    "cloned-validator": {"cloned": frozenset(IDS[1:2])},
    "delaying-validator": {"delays": {IDS[1]: 5 * SECOND}},
    "faulty-validator": {"wrongdoers": {IDS[1]: "bad-signature"}},
    "wrong-genesis": {"peers": 0, "refusals": ("refused-wrong-genesis: theirs is 9f30, ours 16b6",)},
    "other-version": {"peers": 0, "refusals": ("refused-wrong-version: they speak 2, we 1",)},
    "isolated": {"peers": 0},
    "lost-record": {"code": "r00", "has_vote": False, "wants_vote": False},
    "no-stake": {"lacks_stake": True, "reach": 0},
    "no-quorum": {"peers": 1, "reach": 2, "unlinked": IDS[2:]},
    "disk-low": {"disk_free": 5_000_000},
    "clock-off": {"clock_offset": -600 * SECOND},
    "lost-blocks": {"height_before": 200},
    "forked": {"is_forked": True},
    "results-differ": {"dispute": Dispute(200, "results-differ", "state-root", at=0)},
    "forked-peer": {"fork": Fork(2, (IDS[1],), prevails=False)},
    "behind": {"highest": 900},
    "joining": {"heard": False},
    "new-key": {"former_id": IDS[0], "has_vote": False, "wants_vote": False},
    "not-voting": {"has_vote": False},
    "silent-validator": {"silent": IDS[3:], "has_seat": True, "reach": 3},
    "slow": {"stood_still": 16 * SECOND},
    "slow-links": {"busy_links": IDS[3:], "queued_bytes": 300_000},
    "missing-links": {"peers": 2, "reach": 3, "unlinked": IDS[3:]},
    "too-far-behind": {"offered": 10**6, "highest": 10**6},
    "unproven": {"unproven": 7},
    "no-tracker": {"tracker": "connection refused"},
    "in-doubt": {"doubt": "too few validators have recently confirmed its last block"},
}


class ToldWatch(health_monitor.HealthMonitor):
    """A monitor whose facts are set by the test."""

    told = HEALTHY

    def _gather(self, now: int) -> Facts:
        return replace(self.told, now=now)


class Watched:
    """A host whose health is checked once a second, with its log captured."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, view: NodeView | None = None) -> None:
        self.now = 1_700_000_000 * SECOND
        transport = transport_for(1)
        node = StubNode(transport.node_id)
        self.host = LiveHost(node, transport, MemoryStore(), decode=decode, clock=lambda: self.now)
        self.host.watch = self.watch = ToldWatch(self.host, None)
        self.log = CapturingLogger()
        monkeypatch.setattr(health_monitor, "_log", self.log)
        self._collector = HostCollector(self.host, transport, view)

    def wait(self, facts: Facts, time: int) -> None:
        self.watch.told = facts
        for _ in range(time // SECOND):
            self.now += SECOND
            self.watch.check()

    def lines(self) -> list[tuple[str, str]]:
        return [(call.args[0], call.kwargs["name"]) for call in self.log.calls]

    def metrics(self) -> dict[str, float]:
        """Return the samples by name, followed by their label values."""
        samples = [sample for family in self._collector.collect() for sample in family.samples]
        return {"/".join((sample.name, *sample.labels.values())): sample.value for sample in samples}


@pytest.mark.parametrize("rule", RULES, ids=lambda rule: rule.name)
def test_each_condition_is_logged_once_at_its_start_and_end(rule: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    word, watched = rule.name, Watched(monkeypatch)
    wrong = replace(HEALTHY, **WRONG[word])
    watched.wait(replace(wrong, twins=0, stood_still=0), SECOND)  # counters start at 0
    watched.wait(wrong, MINUTE // 2)
    assert watched.lines() == [("condition-began", word)]
    info = watched.watch.info()
    assert (info["condition"], info["ready"]) == (word, rule.is_ready)
    assert watched.metrics()[f"raclette_condition/{word}"] == 1
    # Counters never decrease.
    watched.wait(replace(HEALTHY, twins=wrong.twins, stood_still=wrong.stood_still), 2 * MINUTE)
    assert watched.lines() == [("condition-began", word), ("condition-ended", word)]
    assert watched.watch.info() == {"condition": "level", "conditions": [], "ready": True}
    metrics = watched.metrics()
    assert [name for name in metrics if name.startswith("raclette_condition/") and metrics[name]] == [
        "raclette_condition/level"
    ]


def test_services_page_lists_every_condition_in_order_with_an_existing_metric(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    signer = Ed25519Signer(bytes(32))
    genesis = Genesis("nakamoto", "bank", alloc=even_alloc(1, ETHER))
    watched = Watched(monkeypatch, Node(NodeConfig(genesis, signer, bytes(20)), MemoryStore()).view)
    watched.wait(replace(HEALTHY, term=0), SECOND)
    names = {name.partition("/")[0] for name in watched.metrics()}
    names |= {"raclette_links_refused_total", "raclette_links_lost_total"}  # they appear with the first such link
    section = PAGE.read_text().partition("## Health states")[2]
    rows = [line.split("|") for line in section.splitlines() if line.startswith("| `")]
    assert [row[1].strip(" `") for row in rows] == [rule.name for rule in RULES], f"edit the table of {PAGE.name}"
    assert [row[1] for row in rows if not row[3].strip()] == [], "each state needs a remedy"
    assert {row[4].strip(" `") for row in rows} - {""} <= names


def test_monitor_names_a_forked_follower_until_the_fork_ends() -> None:
    links = [SimpleNamespace(hello=SimpleNamespace(node_id=b"follower", name="shop"))]
    host: Any = SimpleNamespace(transport=SimpleNamespace(links=lambda: links))
    watch = health_monitor.HealthMonitor(host, None)
    forked = replace(HEALTHY, fork=Fork(2, (b"follower",), prevails=False))
    label = f'{b"follower".hex()} "shop"'
    assert watch._names_of(forked, {}) == {b"follower": label}
    links.clear()
    assert watch._names_of(forked, {}) == {b"follower": label}
    assert watch._names_of(HEALTHY, {}) == watch._names == {}


def test_short_event_loop_lag_is_not_a_stall() -> None:
    """When all cores are mining, every turn of the loop is slightly late."""
    host = StubHost(1).host
    for _ in range(1_000):
        host.watch.record_lag(0.03)
    assert host.watch._gather(1).stood_still == 0
    host.watch.record_lag(3.0)
    assert host.watch._gather(1).stood_still == 3 * SECOND


def test_a_node_that_stops_itself_says_why_and_what_helps(monkeypatch: pytest.MonkeyPatch) -> None:
    watched = Watched(monkeypatch)
    watched.wait(HEALTHY, SECOND)
    watched.watch.fail(StoreDamaged("table blocks, key 0x01"))
    assert watched.lines() == [("condition-began", "damaged")]
    assert watched.watch.readiness() == (False, "damaged: table blocks, key 0x01")
    assert watched.log.calls[0].kwargs["advice"] == f"{StoreDamaged.HELPS}."


def test_monitor_expects_peers_lost_without_goodbye_but_not_a_joined_tracker() -> None:
    """The node dials no peer, so it knows peers only from their past links."""

    async def story() -> None:
        alice, bob = StubHost(1), StubHost(2)

        def missed() -> int:
            facts = bob.host.watch._gather(bob.host.now())
            return facts.peers_expected - facts.peers

        await linked(alice, bob)
        assert missed() == 0
        alice.transport.unwant(bob.id)
        link = alice.transport.live_link(bob.id)
        assert link is not None
        link.abort("lost")
        await until(lambda: missed() == 1, "alice is missed")
        alice.transport.want(address_of(bob.transport))
        await until(lambda: missed() == 0, "alice is back")
        await alice.host.stop()
        await until(lambda: not bob.transport.links(), "alice has said goodbye")
        assert missed() == 0

        tracker = SimpleNamespace(tracker_id=alice.id, joined=False, trouble="", online=lambda count_max: (0, ()))
        bob.host.tracker_handler = tracker  # type: ignore[assignment]  # what is asked here
        bob.transport.want(address_of(alice.transport))
        assert missed() == 1
        tracker.joined = True
        assert missed() == 0
        tracker.joined = False
        assert missed() == 0
        await stopped(bob)

    uvloop.run(story())


def test_slow_disk_and_a_suspension_during_a_sync_raise_no_alarm(monkeypatch: pytest.MonkeyPatch) -> None:
    watched = Watched(monkeypatch)
    for seconds in (*range(10), *range(10), 3_600, 0):
        watched.wait(replace(HEALTHY, sync_age=seconds * SECOND), SECOND)
    assert watched.lines() == []


def test_idle_node_probes_its_disk_and_counts_only_votes_that_have_left(monkeypatch: pytest.MonkeyPatch) -> None:
    answers, world = threading.Event(), SimpleNamespace(now=SECOND, votes=0)

    class Hanging(MemoryStore):
        def sync(self) -> None:
            answers.wait()

    async def story() -> None:
        transport = transport_for(1)
        host = LiveHost(StubNode(transport.node_id), transport, Hanging(), decode=decode, clock=lambda: world.now)
        view = SimpleNamespace(facts=lambda: Facts(votes_cast=world.votes), genesis=SimpleNamespace(hash=b""))
        view.height_evidence = lambda: HeightEvidence(0, 0, 0, 0, 0)
        watch = health_monitor.HealthMonitor(host, view)
        watch.stamp_with(SimpleNamespace(write=lambda number: None))

        def look(votes: int) -> tuple[int, bool]:
            world.now, world.votes = world.now + SECOND, votes
            watch.check()
            return watch.facts.votes_cast, watch.facts.sync_age > 0

        try:
            assert [look(1), look(2), look(3)] == [(1, False), (1, True), (1, True)]
            answers.set()
            await host.effects.drained()
            host.effects.probe(0)
            assert look(4) == (3, True)
        finally:
            answers.set()
            host.effects.close()

    monkeypatch.setattr(health_monitor, "PROBE_SECONDS", 0)
    uvloop.run(story())


def test_late_block_proves_a_halt_unless_only_an_unchecked_clock_says_so() -> None:
    late = replace(HEALTHY, late_by_clock=60 * SECOND, clock_offset=None)
    assert is_late_only_by_own_clock(late)
    for evidence in ({"clock_offset": 0}, {"waits": True}, {"reach": 2}, {"late_by_clock": None}):
        assert not is_late_only_by_own_clock(replace(late, **evidence))
