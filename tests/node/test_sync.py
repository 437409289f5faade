"""Tests of chain sync with honest, slow and Byzantine peers: downloads, fetches, penalties and memory bounds."""

from collections.abc import Container
from itertools import pairwise

import pytest
from sync_world import (
    GENESIS,
    Answer,
    Behaviour,
    World,
    bad_seals,
    certify,
    extend,
    no_bodies,
    no_headers,
    silent,
    wrong_bodies,
)

from raclette.chain.header import Header
from raclette.node.peers.scores import points_for
from raclette.node.sync import (
    BODIES_PER_REQUEST_MAX,
    HEADERS_PER_REQUEST_MAX,
    Ask,
    Bodies,
    GetBodies,
    GetHeaders,
    Headers,
    Import,
    Penalise,
    Sync,
    SyncLimits,
    serve_headers,
)
from raclette.node.sync.peers import HEADERS_MIN
from raclette.node.sync.requests import MOVING_TIME_MAX, TICK_TIMER, Effects
from raclette.node.sync.serve import make_locator, serve_bodies
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND

HISTORY = extend(GENESIS, 1_500)


@pytest.mark.slow
@pytest.mark.parametrize("certificates", [False, True])
def test_a_newcomer_fetches_the_whole_history_from_several_peers(certificates: bool) -> None:
    world = World(certificates=certificates)
    for name in (b"a", b"b", b"c"):
        world.serve(name, HISTORY)
    world.run()
    assert world.chain.head == HISTORY[-1].header
    assert world.imported == list(range(1, 1_501))
    assert world.penalties == []
    assert world.sync.progress() is None
    # The load was shared, and nothing was asked twice.
    asked = [server.asked for server in world.servers.values()]
    assert min(asked) > 10
    assert world.peak["requests"] > 2
    assert sum(asked) < 2 * len(HISTORY) // 8


def test_empty_blocks_are_imported_without_asking_for_bodies() -> None:
    world = World()
    server = world.serve(b"a", extend(GENESIS, 900, transactions=0))
    world.run()
    assert world.chain.head.number == 900
    assert server.asked <= 4


def test_a_mix_of_empty_and_full_blocks_comes_in_order() -> None:
    world = World(limits=SyncLimits(bodies_ahead_max=4, bytes_ahead_max=300))
    blocks = []
    parent = GENESIS
    random = Random(3)
    for _ in range(400):
        blocks += extend(parent, 1, transactions=random.below(3))
        parent = blocks[-1].header
    for name in (b"a", b"b"):
        world.serve(name, blocks)
    world.run()
    assert world.imported == list(range(1, 401))


@pytest.mark.parametrize("lie", [silent, no_bodies, wrong_bodies, no_headers, bad_seals])
@pytest.mark.parametrize("certificates", [False, True])
def test_one_honest_peer_among_liars_is_enough(lie: Behaviour, certificates: bool) -> None:
    world = World(seed=5, certificates=certificates)
    blocks = HISTORY[:600]
    for name in (b"liar1", b"liar2", b"liar3"):
        world.serve(name, blocks, lie, height=10**9, weight=10**12, head=name.ljust(32, b"!"))
    world.serve(b"honest", blocks)
    world.run(until=lambda: world.chain.head.number == 600)
    assert world.chain.head.number == 600
    assert world.now < 120 * 10**9
    blamed = {peer for peer, _ in world.penalties}
    assert blamed
    assert b"honest" not in blamed


def silent_on_bodies(ask: GetHeaders | GetBodies, answer: Answer) -> Answer | None:
    return None if isinstance(ask, GetBodies) else answer


@pytest.mark.parametrize("lie", [no_bodies, silent_on_bodies])
def test_peers_with_a_bodiless_branch_do_not_starve_an_honest_peer(lie: Behaviour) -> None:
    """REP-6: the honest peer is asked for those bodies too."""
    world = World(limits=SyncLimits(headers_max=8))
    for name in (b"liar1", b"liar2"):
        world.serve(name, extend(GENESIS, 7, salt=b"withheld"), lie)
    world.serve(b"honest", HISTORY[:12])
    world.run(seconds=60)
    assert world.chain.head == HISTORY[11].header
    assert b"honest" not in {peer for peer, _ in world.penalties}


def test_peers_that_need_not_have_a_body_do_not_each_delay_it() -> None:
    world = World()
    for index in range(16):
        liar = world.serve(b"liar%d" % index, [], height=100)
        liar.pause = 200 * MILLISECOND
    world.serve(b"honest", HISTORY[:12])
    world.run(seconds=1)
    assert world.chain.head == HISTORY[11].header


def test_round_does_not_wait_for_a_silent_peer_that_need_not_have_the_body() -> None:
    world = World()
    world.serve(b"silent", HISTORY[:3], silent)
    world.run(seconds=300)
    world.serve(b"liar", extend(GENESIS, 3, salt=b"withheld"), no_bodies)
    world.run(seconds=15)
    assert (b"liar", "headers-without-bodies") in world.penalties


def test_a_claim_of_a_huge_height_that_delivers_nothing_does_not_stop_us() -> None:
    world = World()
    world.serve(b"liar", [], silent, height=10**15, weight=10**30, head=b"\xff" * 32)
    world.serve(b"honest", HISTORY[:50])
    for second in range(30):
        world.run(seconds=1)
        world.tell_status(b"liar")
        assert world.peak.get("requests", 0) < 5, second
    assert world.chain.head.number == 50
    # The liar is asked less and less.
    assert world.servers[b"liar"].asked < 8


def test_claims_shown_false_cost_score_and_are_forgotten() -> None:
    world = World()
    liar = world.serve(b"liar", HISTORY[:10], height=500, weight=500, head=b"\x01" * 32)
    world.run(seconds=60)
    assert world.chain.head.number == 10
    assert liar.asked < 6
    assert world.sync.progress() is None


def test_an_endless_light_branch_costs_us_no_bodies() -> None:
    """A long side branch with less work than ours is dropped once its headers are weighed."""
    world = World()
    ours = extend(GENESIS, 20, work=100)
    for block in ours:
        world.chain.insert(block)
    light = extend(GENESIS, 700, salt=b"light")
    bodies_asked: list[GetBodies] = []

    def spy(ask: GetHeaders | GetBodies, answer: Headers | Bodies) -> Headers | Bodies:
        if isinstance(ask, GetBodies):
            bodies_asked.append(ask)
        return answer

    world.serve(b"light", light, spy, weight=10**6)
    world.run()
    assert bodies_asked == []
    assert (b"light", "claim-unproven") in world.penalties
    assert world.chain.head == ours[-1].header


@pytest.mark.parametrize("salt", [b"", b"light"])
def test_sync_does_not_weigh_the_whole_chain_for_an_old_header(salt: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    world = World()
    for block in HISTORY[:1_000]:
        world.chain.insert(block)
    weighed: list[Header] = []
    monkeypatch.setattr(world.engine, "weight", lambda header: weighed.append(header) or header.difficulty)
    world.serve(b"liar", extend(GENESIS, 5, salt=salt), weight=10**6, head=b"\1" * 32)
    world.run(seconds=1)
    assert (b"liar", "claim-unproven") in world.penalties
    assert len(weighed) < 20


def test_headers_that_weigh_too_little_are_forgotten_when_their_peer_falls_silent() -> None:
    world = World()
    for block in extend(GENESIS, 20, work=100):
        world.chain.insert(block)
    light = extend(GENESIS, 700, salt=b"light")
    server = world.serve(b"light", light, lambda _, answer: None if world.now else answer, weight=10**6)
    world.run(seconds=20)
    assert server.headers > 100
    late = [request.download for request in world.sync._requests._late.values()]
    assert late
    assert not any(download.held for download in late if download is not None)


def test_a_heavier_branch_from_far_back_reorganises() -> None:
    world = World()
    for block in HISTORY[:200]:
        world.chain.insert(block)
    heavier = HISTORY[:20] + extend(HISTORY[19].header, 150, salt=b"heavy", work=2)
    world.serve(b"a", heavier)
    world.run()
    assert world.chain.head == heavier[-1].header
    assert world.penalties == []


@pytest.mark.slow
def test_peers_that_vanish_are_replaced_and_a_restart_resumes() -> None:
    world = World(seed=3)
    for name in (b"a", b"b", b"c"):
        world.serve(name, HISTORY)
    world.run(until=lambda: world.chain.head.number > 100)
    world.vanish(b"a")
    world.run(until=lambda: world.chain.head.number > 500)
    height = world.chain.head.number
    world.restart()
    world.vanish(b"b")
    world.run()
    assert world.chain.head.number == 1_500
    assert sorted(set(world.imported)) == world.imported, "no block was imported twice"
    assert height > 500


@pytest.mark.parametrize("kind", [Headers, Bodies])
def test_sync_asks_a_stalled_peer_again_without_a_new_status(kind: type) -> None:
    """No new status may come: the chain can be stalled until this node has caught up and votes."""
    world = World(certificates=True)

    def stands_still(_: GetHeaders | GetBodies, answer: Headers | Bodies) -> Headers | Bodies | None:
        return None if isinstance(answer, kind) and world.now < 60 * SECOND else answer

    world.serve(b"a", HISTORY[:40], stands_still)
    world.run()
    assert world.chain.head == HISTORY[39].header


def test_sync_fetches_a_last_block_whose_certificate_comes_late() -> None:
    world = World(certificates=True)

    def not_yet(_: GetHeaders | GetBodies, answer: Headers | Bodies) -> Headers | Bodies:
        if isinstance(answer, Bodies) or world.now > SECOND:
            return answer
        return Headers(answer.request, tuple((h, b"" if h.number == 40 else proof) for h, proof in answer.items))

    world.serve(b"a", HISTORY[:40], not_yet)
    world.run()
    assert world.chain.head == HISTORY[39].header


@pytest.mark.slow
def test_with_no_peer_left_nothing_is_kept_and_nothing_breaks() -> None:
    world = World(seed=3)
    world.serve(b"a", HISTORY)
    world.run(until=lambda: world.chain.head.number > 100)
    world.vanish(b"a")
    world.run()
    assert world.sync.stats()["requests"] == 0
    world.serve(b"b", HISTORY)
    world.run()
    assert world.chain.head.number == 1_500


def test_invalid_block_penalises_its_peer_and_drops_its_descendants() -> None:
    world = World(seed=2)
    fork = HISTORY[:30]
    poisoned = fork + extend(fork[-1].header, 100, salt=b"poison")
    world.invalid.add(poisoned[40].hash)
    world.serve(b"liar", poisoned)
    world.run(seconds=30)
    assert (b"liar", "invalid-block") in world.penalties
    assert world.chain.head == poisoned[39].header
    assert world.sync.stats()["wanted"] == 0
    honest = fork + extend(fork[-1].header, 60, salt=b"honest")
    world.serve(b"honest", honest)
    world.run()
    assert world.chain.head == honest[-1].header


def test_sync_retries_a_deferred_block_twice_a_second_without_penalty() -> None:
    world = World()
    server = world.serve(b"a", HISTORY[:40])
    world.unwanted.add(HISTORY[29].hash)
    world.run(seconds=10)
    assert world.chain.head == HISTORY[28].header
    assert world.penalties == []
    assert 20 <= server.asked <= 60
    world.unwanted.clear()
    world.run(seconds=2)
    assert world.chain.head == HISTORY[39].header


def test_what_the_engine_does_not_take_is_asked_for_seldom_however_many_have_it() -> None:
    """Answers that were under way when it was refused are no reason to ask again at once."""
    world = World(certificates=True)
    servers = [world.serve(name, HISTORY[:200]) for name in (b"a", b"b", b"c")]
    world.unwanted.add(HISTORY[9].hash)
    world.run(seconds=10)
    assert world.chain.head == HISTORY[8].header
    assert sum(server.asked for server in servers) <= 150


@pytest.mark.slow
def test_memory_stays_bounded_while_a_long_history_comes() -> None:
    limits = SyncLimits(headers_max=1_100, bodies_ahead_max=16)
    world = World(limits=limits)
    for name in (b"a", b"b"):
        world.serve(name, HISTORY)
    world.run()
    assert world.chain.head.number == 1_500
    assert world.peak["wanted"] <= 1_100 + HEADERS_PER_REQUEST_MAX


def test_sync_fetches_a_wanted_block_with_its_ancestors() -> None:
    world = World()
    world.serve(b"a", HISTORY[:80], height=0, weight=0, head=b"")
    world.carry(world.sync.fetch(world.now, b"a", HISTORY[79].hash))
    world.run()
    assert world.chain.head == HISTORY[79].header
    assert world.penalties == []


def test_liar_that_serves_a_few_blocks_and_claims_many_delays_a_fetch_only_for_a_while() -> None:
    world = World(certificates=True)
    world.serve(b"liar", HISTORY[:40], height=10_000, weight=10_000, head=bytes([1]) * 32)
    world.run(seconds=5, until=lambda: world.chain.head.number == 40)
    world.serve(b"honest", HISTORY[:45], height=0, weight=0, head=b"")
    world.carry(world.sync.fetch(world.now, b"honest", HISTORY[44].hash))
    world.run(seconds=12, until=lambda: world.chain.head.number == 45)
    assert world.chain.head.number == 45


def test_invented_headers_in_the_answers_to_a_fetch_are_no_catch_up() -> None:
    """A fetch takes headers without certificates, which cost a liar nothing."""

    def drip(_: GetHeaders | GetBodies, answer: Answer) -> Answer | None:
        if isinstance(answer, Bodies):
            return None
        return Headers(answer.request, tuple((header, b"") for header, _ in answer.items[:HEADERS_MIN]))

    world, invented = World(certificates=True), extend(GENESIS, 200, salt=b"invented")
    liar = world.serve(b"liar", invented, drip, height=0, head=GENESIS.hash)
    liar.pause = 900 * MILLISECOND
    (proposed,) = extend(GENESIS, 1, transactions=0)
    world.serve(b"honest", [proposed], height=0, weight=0, head=b"")
    world.carry(world.sync.fetch(world.now, b"liar", invented[-1].hash))
    liar.height = 10_000
    world.tell_status(b"liar")
    world.run(seconds=1)
    assert liar.headers >= HEADERS_MIN
    world.carry(world.sync.fetch(world.now, b"honest", proposed.hash))
    world.run(seconds=3)
    assert world.chain.head == proposed.header
    assert not world.sync.is_catching_up(world.now)


def test_a_wanted_block_on_a_side_branch_is_fetched_from_another_peer_if_need_be() -> None:
    world = World()
    side = HISTORY[:10] + extend(HISTORY[9].header, 5, salt=b"side")
    for block in HISTORY[:40]:
        world.chain.insert(block)
    both = world.serve(b"knows", HISTORY[:40] + side[10:], height=0, head=b"")
    assert both.chain.head == HISTORY[39].header
    world.serve(b"silent", [], silent, height=0, head=b"")
    world.carry(world.sync.fetch(world.now, b"silent", side[-1].hash))
    world.run()
    assert side[-1].hash in world.chain.blocks
    assert world.chain.head == HISTORY[39].header


@pytest.mark.parametrize(("strangers", "validators"), [(4, ()), (40, (b"honest",))])
def test_sync_fetches_a_block_although_strangers_name_many_others(
    strangers: int, validators: tuple[bytes, ...]
) -> None:
    world = World()
    world.seats = dict.fromkeys(validators, 1)
    world.serve(b"honest", HISTORY[:3], height=0, head=b"")
    for number in range(strangers):
        world.serve(b"stranger %d" % number, [], silent, height=0, head=b"")
    for number in range(40):
        world.carry(world.sync.fetch(world.now, b"stranger %d" % (number % strangers), bytes([number + 1]) * 32))
    world.carry(world.sync.fetch(world.now, b"honest", HISTORY[2].hash))
    assert world.sync.stats()["named"] <= world.sync.limits.fetches_per_peer
    world.run(seconds=2 if validators else 60)
    assert world.chain.head == HISTORY[2].header


def test_sync_does_not_penalise_a_peer_whose_branch_lost_during_the_fetch() -> None:
    world = World()
    side = HISTORY[:10] + extend(HISTORY[9].header, 5, salt=b"side")
    for block in HISTORY[:40]:
        world.chain.insert(block)
    world.serve(b"honest", HISTORY[:40] + side[10:], height=0, head=b"")
    world.chain.finalized = HISTORY[30].header
    world.carry(world.sync.fetch(world.now, b"honest", side[-1].hash))
    world.run()
    assert world.penalties == []
    assert side[-1].hash not in world.chain.blocks
    assert world.sync.stats()["fetches"] == 0


def test_peers_whose_branch_lost_are_asked_for_it_seldom_however_often_they_name_it() -> None:
    """After a fork each side hears of every block of the other, and can use none."""
    world = World(certificates=True)
    world.serve(b"a", HISTORY[:10])
    world.run(seconds=5)
    world.chain.finalized = world.chain.head
    others = extend(GENESIS, 300, salt=b"lost")
    rivals = {name: world.serve(name, others, height=0, head=b"") for name in (b"b", b"c", b"d")}
    for block in others[10:]:
        for name in rivals:
            world.carry(world.sync.fetch(world.now, name, block.hash))
        world.run(milliseconds=100)
    assert 0 < sum(server.asked for server in rivals.values()) < 60
    assert world.penalties == []


def test_blocks_that_a_crash_left_without_certificates_get_them_from_a_peer() -> None:
    world = World(certificates=True)
    for block in HISTORY[:40]:
        world.chain.insert(block)
    world.chain.finalized = HISTORY[29].header
    world.chain.certificate = lambda block_hash: b""  # type: ignore[method-assign]
    given: list[int] = []
    sync = Sync(world.chain, lambda: world.engine, Random(1, 1), lambda: 40)
    sync.start(0, uncertified_height=40)
    sync.up(0, b"a")
    assert sync.status(0, b"a", HISTORY[39].hash, 40, 40, 30) == ()
    (ask,) = [e for e in sync.status(0, b"a", HISTORY[39].hash, 40, 40, 40) if isinstance(e, Ask)]
    assert isinstance(ask.request, GetHeaders)
    assert ask.request.locator == (HISTORY[29].hash,)
    items = tuple((block.header, certify(block.hash)) for block in HISTORY[30:40])
    for effect in sync.headers(0, b"a", Headers(ask.request.request, items)):
        if isinstance(effect, Import):
            assert effect.certificate == certify(effect.block.hash)
            given.append(effect.block.number)
            world.chain.finalized = effect.block.header
    assert given == list(range(31, 41))
    assert sync.status(0, b"a", HISTORY[39].hash, 40, 40, 40) == ()


def test_sync_pauses_while_the_engine_refuses_the_certificates_of_several_stored_blocks() -> None:
    world = World(certificates=True, limits=SyncLimits(headers_per_request=1))
    for block in HISTORY[:4]:
        world.chain.insert(block)
    world.chain.certificate = lambda block_hash: b""  # type: ignore[method-assign]
    world.unwanted.update(block.hash for block in HISTORY[:4])
    world.carry(world.sync.start(0, uncertified_height=4))
    server = world.serve(b"a", HISTORY[:5], height=4, head=HISTORY[3].hash)
    world.carry(world.sync.status(0, b"a", server.head, 4, 4, final=4))
    world.run(seconds=10)
    # Four requests, then half a second of rest.
    assert 40 <= server.asked <= 4 * 21
    assert world.penalties == []


def test_late_answers_are_forgiven_unasked_ones_are_not_and_neither_changes_anything() -> None:
    world = World()
    world.serve(b"a", HISTORY[:10], silent)
    items = tuple((block.header, b"") for block in HISTORY[:5])
    late = world.sync.stats()["requests"]
    assert late == 1
    assert world.sync.headers(world.now, b"a", Headers(10**6, items)) == ()
    for number in range(5):
        for effects in (
            world.sync.headers(world.now, b"other", Headers(number, items)),
            world.sync.bodies(world.now, b"a", Bodies(10**6 + number, ())),
        ):
            (penalty,) = effects
            assert isinstance(penalty, Penalise)
            assert penalty.reason == "unasked-answer"
    assert world.chain.head == GENESIS


def test_the_server_stays_within_bounds_whatever_is_asked() -> None:
    world = World()
    server = world.serve(b"a", HISTORY)
    chain = server.chain
    everything = GetHeaders(1, make_locator(world.chain), 10**9)
    assert len(serve_headers(chain, everything).items) == HEADERS_PER_REQUEST_MAX
    assert serve_headers(chain, GetHeaders(1, (), 10)).items == ()
    assert serve_headers(chain, GetHeaders(1, (b"?" * 32,) * 10_000, 10)).items == ()
    assert serve_headers(chain, GetHeaders(1, (GENESIS.hash,), 10, b"?" * 32)).items == ()
    assert serve_headers(chain, GetHeaders(1, (GENESIS.hash,), 0)).items == ()
    up_to_date = GetHeaders(1, make_locator(chain), 10)
    assert serve_headers(chain, up_to_date).items == ()
    hashes = tuple(block.hash for block in HISTORY)
    assert len(serve_bodies(chain, GetBodies(1, hashes)).items) == BODIES_PER_REQUEST_MAX
    big = extend(GENESIS, 4, transactions=0)
    assert serve_bodies(chain, GetBodies(1, (big[0].hash,))).items == ()


def test_a_locator_is_short_and_ends_at_genesis() -> None:
    chain = World().chain
    for block in HISTORY:
        chain.insert(block)
    locator = make_locator(chain)
    assert locator[0] == chain.head.hash
    assert locator[-1] == GENESIS.hash
    assert len(locator) < 25


@pytest.mark.slow
def test_random_networks_of_liars_never_keep_an_honest_chain_away() -> None:
    lies = [silent, no_bodies, wrong_bodies, no_headers, bad_seals]
    for seed in range(12):
        random = Random(seed, 77)
        world = World(seed=seed, certificates=bool(seed % 2))
        blocks = HISTORY[: random.between(100, 700)]
        for index in range(random.between(1, 6)):
            name = b"liar%d" % index
            known = blocks[: random.below(len(blocks))]
            claim = random.below(2_000)
            world.serve(name, known, random.choice(lies), height=claim, weight=claim, head=name.ljust(32, b"!"))
        world.serve(b"honest", blocks)
        for _ in range(20):
            world.run(seconds=10)
            for name in list(world.servers):
                world.tell_status(name)
        assert world.chain.head == blocks[-1].header, f"seed {seed}"
        assert b"honest" not in {peer for peer, _ in world.penalties}, f"seed {seed}"


@pytest.mark.slow
def test_certificates_that_arrive_while_we_catch_up_bring_no_header_twice() -> None:
    """A validator that comes back under load hears of a new final block every 50 ms."""
    world = World(certificates=True)
    for name in (b"a", b"b", b"c"):
        world.serve(name, HISTORY[:700])
    for number in range(700, 1_000):
        for name, server in world.servers.items():
            server.chain.insert(HISTORY[number])
            server.height, server.head = number + 1, HISTORY[number].hash
            world.carry(world.sync.fetch(world.now, name, HISTORY[number].hash))
            if number % 5 == 0:
                world.tell_status(name)
        world.run(milliseconds=50)
    world.run(seconds=30)
    assert world.chain.head.number == 1_000
    assert world.penalties == []
    assert sum(server.headers for server in world.servers.values()) < 1_500


@pytest.mark.parametrize("pause", [1, 3, 6, 12])
def test_slow_peers_are_asked_for_less_given_more_time_and_never_blamed(pause: int) -> None:
    world = World(certificates=True)
    for name in (b"a", b"b"):
        world.serve(name, HISTORY[:200]).pause = pause * SECOND
    world.run(seconds=1_200, until=lambda: world.chain.head.number == 200)
    assert world.chain.head.number == 200
    assert {reason for _, reason in world.penalties} <= {"stalled"}
    assert points_for("stalled") == 0


def trickle(request: GetHeaders | GetBodies, answer: Answer) -> Answer:
    """Serve one header at a time, and no bodies."""
    return Headers(answer.request, answer.items[:1]) if isinstance(answer, Headers) else None


@pytest.mark.slow
@pytest.mark.parametrize("certificates", [False, True])
@pytest.mark.parametrize(("pause_ms", "behave"), [(5_000, None), (31_000, trickle), (900, trickle), (1, trickle)])
def test_sync_takes_its_pace_from_the_fastest_peer(certificates: bool, pause_ms: int, behave: Behaviour | None) -> None:
    world = World(certificates=certificates)
    world.serve(b"quick", HISTORY)
    for name in (b"slow1", b"slow2", b"slow3", b"slow4"):
        if behave is None:
            world.serve(name, HISTORY).pause = pause_ms * MILLISECOND
        else:
            lie = {"height": 10**6, "weight": 10**12, "head": name.ljust(32, b"!")}
            world.serve(name, HISTORY, behave, **lie).pause = pause_ms * MILLISECOND  # type: ignore[arg-type]
    world.run(until=lambda: world.chain.head.number == 1_500)
    assert world.now < 25 * SECOND
    assert {points_for(reason) for _, reason in world.penalties} <= {0}


@pytest.mark.slow
def test_sync_accepts_answers_that_arrived_during_a_suspend() -> None:
    def asked(*sleeps: int) -> int:
        world = World()
        for name in (b"a", b"b"):
            world.serve(name, HISTORY)
        for seconds in sleeps:
            world.run(milliseconds=150)
            assert world.sync.stats()["requests"]
            world.sleep(seconds)
        world.run()
        assert world.chain.head.number == 1_500
        assert world.penalties == []
        return sum(server.asked for server in world.servers.values())

    assert asked(1, 30, 36_000) <= asked() + 4


def test_answer_queued_locally_does_not_count_as_late() -> None:
    world = World()
    world.serve(b"a", HISTORY[:10], silent)
    limits = world.sync.limits
    for _ in range(limits.unheard_ticks):
        assert not any(isinstance(e, Penalise) for e in world.sync.fired(world.now, TICK_TIMER, {b"a"}))
    # Queued frames postpone the timeout only for a limited time.
    said = [e for _ in range(10) for e in world.sync.fired(world.now, TICK_TIMER, {b"a"})]
    assert Penalise(b"a", "stalled") in said


def test_answer_over_a_busy_link_is_late_only_after_the_time_of_the_slowest_link() -> None:
    world = World()
    world.serve(b"a", HISTORY[:10], silent)
    limits = world.sync.limits
    for _ in range(limits.unheard_ticks + MOVING_TIME_MAX // limits.tick):
        assert not any(isinstance(e, Penalise) for e in world.sync.fired(world.now, TICK_TIMER, (), {b"a"}))
    said = [e for _ in range(10) for e in world.sync.fired(world.now, TICK_TIMER, (), {b"a"})]
    assert Penalise(b"a", "stalled") in said


@pytest.mark.parametrize(("transactions", "most"), [(0, 8), (300, 4), (1_000, 2)])
def test_many_blocks_that_are_ready_at_once_are_imported_a_few_at_a_time(transactions: int, most: int) -> None:
    """Between two batches the node handles votes, pings and timers, however large the blocks are."""
    world = World()
    world.serve(b"a", extend(GENESIS, 24, transactions=transactions))
    goes: list[int] = []
    fired = world.sync.fired

    def spy(now: int, name: str, unheard: Container[bytes] = ()) -> Effects:
        goes.append(len(world.imported))
        return fired(now, name, unheard)

    world.sync.fired = spy  # type: ignore[method-assign]
    world.run(seconds=5)
    assert world.chain.head.number == 24
    assert max(after - before for before, after in pairwise(goes)) == most
