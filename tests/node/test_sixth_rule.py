"""Tests of rule 6 in spec/relay.md: whatever liars answer, a validator gets the blocks that an honest one has."""

from functools import cache, partial
from itertools import cycle

import pytest
from sync_world import GENESIS, TinyChain, World, certify, extend, silent

from raclette.node.sync import Bodies, GetBodies, GetHeaders, Headers, SyncLimits
from raclette.node.sync.patience import Patience
from raclette.node.sync.peers import SyncPeer
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.config import SimConfig
from raclette.sim.simulate import Simulation

PATIENCE_S = SyncLimits().deadline // SECOND
LIAR, HONEST = b"liar", b"honest"
STORED = extend(GENESIS, 150, transactions=0)
TRUE = extend(STORED[-1].header, 12, salt=b"true")
TRUE_FROM_GENESIS = extend(GENESIS, 60)
INVENTED = extend(STORED[-1].header, 300, salt=b"invented")
INVENTED_BODIES = {block.hash: block.transactions for block in INVENTED}


@cache
def long_chain():
    return extend(GENESIS, 3_000, transactions=1)


def validator_among(seats, *, seed=1, busy=(), flooding=(), has_terms=True):
    """Return a voting node. The links of `busy` peers look like a transfer, and `flooding` ones have a backlog."""
    world = World(seed, certificates=True)
    if has_terms:
        world.engine.ends_term = lambda header: False
        world.restart()
    world.seats, world.votes = seats, True
    world._fire = lambda name: world.sync.fired(world.now, name, flooding, busy)
    world.invalid = set(INVENTED_BODIES)
    return world


class UndecidedChain(TinyChain):
    def certificate(self, block_hash):
        return b""


def serve_undecided(world, name, behave=lambda _, answer: answer):
    """Add a peer that has the true blocks without certificates, and so does not claim them."""
    server = world.serve(name, STORED, behave)
    server.chain = UndecidedChain(STORED + TRUE)
    return server


def seconds_until_stored(world, block, sources, each_second=lambda: None, limit=120):
    """Let the engine ask its `sources` in turn, once a second, while all peers repeat their status."""
    start = world.now
    for _, source in zip(range(limit), cycle(sources or [None])):
        if source is not None:
            world.carry(world.sync.fetch(world.now, source, block.hash))
        each_second()
        for name in world.servers:
            world.tell_status(name)
        world.run(seconds=1, until=lambda: block.hash in world.chain.blocks)
        if block.hash in world.chain.blocks:
            break
    return (world.now - start) / SECOND


def sends_last_body(request, answer):
    """Send only the last requested body, since an invented branch's first would expose it."""
    if isinstance(request, GetHeaders):
        return answer
    last = request.hashes[-1]
    is_invented = last in INVENTED_BODIES and last != INVENTED[0].hash
    return Bodies(request.request, ((last, INVENTED_BODIES[last]),)) if is_invented else None


def invents_headers(request, answer):
    if isinstance(request, GetBodies):
        return sends_last_body(request, answer)
    return Headers(request.request, tuple((block.header, b"") for block in INVENTED))


def drips_old_headers(request, answer):
    if isinstance(request, GetBodies):
        return None
    following = next((block for block in STORED[:-1] if block.parent_hash == request.locator[0]), STORED[0])
    return Headers(request.request, ((following.header, b""),))


def withholds_bodies(request, answer):
    return None if isinstance(request, GetBodies) else answer


TRICKS = (invents_headers, drips_old_headers, withholds_bodies, silent)
LINKS = {"idle": {}, "busy": {"busy": {LIAR}}, "flooding": {"flooding": {LIAR}}}
FOUR_EQUALS = {b"us": 1, LIAR: 1, HONEST: 1, b"down": 1}


def seconds_for_hidden_block(trick, link, *, seed=1, names_invented=False):
    world = validator_among(FOUR_EQUALS, seed=seed, **LINKS[link])
    for block in STORED:
        world.chain.insert(block)
    serve_undecided(world, LIAR, trick).pause = 300 * MILLISECOND
    serve_undecided(world, HONEST)

    def name_invented():
        for block in INVENTED[-10:] if names_invented else ():
            world.carry(world.sync.fetch(world.now, LIAR, block.hash))

    name_invented()
    return seconds_until_stored(world, TRUE[-1], (LIAR, HONEST), name_invented)


@pytest.mark.parametrize("names_invented", [False, True])
@pytest.mark.parametrize("link", LINKS)
@pytest.mark.parametrize("trick", TRICKS)
def test_hidden_block_comes_within_one_patience_for_the_liar(trick, link, names_invented):
    assert seconds_for_hidden_block(trick, link, names_invented=names_invented) < PATIENCE_S + 3


@pytest.mark.slow
def test_hidden_block_comes_in_time_under_any_mixture_of_tricks():
    for seed in range(60):
        random = Random(seed)

        def mixture(request, answer, random=random):
            return random.choice(TRICKS)(request, answer)

        link, names_invented = random.choice(tuple(LINKS)), random.chance(1, 2)
        assert seconds_for_hidden_block(mixture, link, seed=seed, names_invented=names_invented) < PATIENCE_S + 3, seed


def test_fetch_adds_other_peers_although_the_engine_names_only_the_liar():
    world = validator_among(FOUR_EQUALS, busy={LIAR})
    for block in STORED:
        world.chain.insert(block)
    serve_undecided(world, LIAR, silent)
    serve_undecided(world, HONEST)
    assert seconds_until_stored(world, TRUE[-1], (LIAR,)) < 1.5


@pytest.mark.parametrize(
    ("slow", "seconds"),
    [((b"small 1", b"small 2"), PATIENCE_S), ((b"large",), PATIENCE_S), ((b"small 1", b"large"), 20)],
)
def test_patience_grows_only_if_more_than_f_seats_are_slow(slow, seconds):
    """Of eleven seats, three may be faulty."""
    seats = {b"us": 3, HONEST: 3, b"large": 3, b"small 1": 1, b"small 2": 1}
    peers = {name: SyncPeer() for name in (*seats, b"stranger 1", b"stranger 2")}
    for name in (*slow, b"stranger 1", b"stranger 2"):
        peers[name].note_bodies(gas=1, elapsed_ns=10 * SECOND)
        peers[name].note_headers_time(32, SECOND)
    patience = Patience(TinyChain(), SyncLimits(), peers, lambda: seats, lambda: True)
    assert patience.duration() == patience.pace() == seconds * SECOND


def test_feigned_arrival_delays_all_queued_blocks_by_one_patience_and_is_reported():
    world = validator_among(FOUR_EQUALS, busy={LIAR})
    for block in STORED:
        world.chain.insert(block)
    world.arriving_from = LIAR
    world.serve(HONEST, STORED + TRUE)
    assert PATIENCE_S <= seconds_until_stored(world, TRUE[-1], ()) < PATIENCE_S + 1.5
    assert list(world.sync.delays(world.now)) == [LIAR]
    assert world.sync.delays(world.now + 60 * SECOND) == {}


def test_withheld_body_is_reported_but_a_slow_line_is_not():
    world = validator_among(FOUR_EQUALS, busy={LIAR})
    for block in STORED:
        world.chain.insert(block)
    serve_undecided(world, LIAR, withholds_bodies)
    serve_undecided(world, HONEST)
    seconds_until_stored(world, TRUE[-1], (LIAR, HONEST))
    assert list(world.sync.delays(world.now)) == [LIAR]

    world = validator_among(FOUR_EQUALS, busy={LIAR, HONEST})
    for name in (LIAR, HONEST):
        world.serve(name, TRUE_FROM_GENESIS).pause = 6 * SECOND
    assert seconds_until_stored(world, TRUE_FROM_GENESIS[-1], ()) < 120
    assert world.sync.delays(world.now) == {}


def stops_after_some_headers():
    answers = []

    def behave(request, answer):
        answers.append(answer)
        return Headers(answer.request, answer.items[:16]) if len(answers) == 1 else None

    return behave


def answers_just_in_time(request, answer):
    return answer._replace(items=answer.items[:32])


@pytest.mark.slow
@pytest.mark.parametrize("link", ["busy", "flooding"])
@pytest.mark.parametrize("strangers", [0, 20])
@pytest.mark.parametrize("trick", ["stops", "drips"])
def test_far_validator_catches_up_at_nearly_the_honest_pace(trick, strangers, link):
    """At 32 blocks in each patience, it would take over six minutes."""
    liars = (LIAR, *(b"stranger %d" % number for number in range(strangers)))
    world = validator_among(FOUR_EQUALS, **{link: liars})
    for name in liars:
        server = world.serve(
            name, long_chain(), stops_after_some_headers() if trick == "stops" else answers_just_in_time
        )
        server.pause = 0 if trick == "stops" else 3_500 * MILLISECOND
    world.serve(HONEST, long_chain())
    assert seconds_until_stored(world, long_chain()[-1], ()) < 40


@pytest.mark.slow
def test_liar_that_answers_at_once_with_one_body_does_not_get_the_whole_download():
    world = validator_among(FOUR_EQUALS)
    world.serve(LIAR, long_chain(), sends_one_body)
    world.run(seconds=1)
    world.serve(HONEST, long_chain())
    assert seconds_until_stored(world, long_chain()[-1], ()) < 20


def sends_one_body(request, answer):
    return answer._replace(items=answer.items[:1]) if isinstance(request, GetBodies) else answer


def answers_once_for_each_link(server, request, answer):
    return answer if server.asked == 1 else None


def seconds_to_return(role, trick, strangers, round_trip_ms):
    """Catch up from two honest peers. The strangers relink every 0.8 s, or answer with bodies after 0.45 or 0.9 s."""
    honest, names = (HONEST, b"down"), [b"stranger %d" % number for number in range(strangers)]
    world = validator_among({b"us": 1, b"retired": 3} if role == "among successors" else FOUR_EQUALS)
    world.votes = role != "newcomer"
    behave = {"relinks": withholds_bodies, "one body": sends_one_body}.get(trick, lambda _, answer: answer)
    servers = {name: world.serve(name, long_chain(), behave) for name in names}
    for server in servers.values():
        server.round_trip = {"one body": 450, "late": 900}.get(trick, 0) * MILLISECOND
        if trick == "answers once":
            server.behave = partial(answers_once_for_each_link, server)
    for name in honest:
        world.serve(name, long_chain()).round_trip = round_trip_ms * MILLISECOND
    relinking = cycle(names if trick in ("relinks", "answers once") else ())
    while world.chain.head != long_chain()[-1].header and world.now < 300 * SECOND:
        world.run(milliseconds=800 // max(strangers, 1))
        if (name := next(relinking, None)) is not None:
            world.vanish(name)
            world.servers[name], servers[name].asked = servers[name], 0
            world.greet(name)
    return world.now / SECOND


@pytest.mark.slow
@pytest.mark.parametrize("round_trip_ms", [0, 600])
@pytest.mark.parametrize("role", ["validator", "newcomer", "among successors"])
@pytest.mark.parametrize("trick", ["relinks", "answers once", "one body", "late"])
def test_strangers_that_hold_bodies_cost_a_return_of_3000_blocks_little(trick, role, round_trip_ms):
    """A newcomer does not know yet that it votes, and a validator among successors knows none of its honest peers."""
    alone = seconds_to_return(role, trick, 0, round_trip_ms)
    assert seconds_to_return(role, trick, 14, round_trip_ms) < 1.5 * alone + 10


@pytest.mark.slow
@pytest.mark.parametrize("strangers", [0, 2])
def test_honest_answers_that_end_before_a_large_body_are_no_refusal(strangers):
    """Every answer stops after one body of 80 kB, as if the next did not fit."""
    blocks, names = extend(GENESIS, 80, transactions=2_500), [b"stranger %d" % number for number in range(strangers)]
    world = validator_among(FOUR_EQUALS)
    world.votes = False  # so no fetch helps in time
    servers = {name: world.serve(name, blocks, withholds_bodies) for name in names}
    world.serve(HONEST, blocks, sends_one_body)
    relinking = cycle(names)
    while world.chain.head != blocks[-1].header and world.now < 60 * SECOND:
        world.run(milliseconds=400)
        if (name := next(relinking, None)) is not None:
            world.vanish(name)
            world.servers[name] = servers[name]
            world.greet(name)
    assert world.now < 10 * SECOND
    assert (HONEST, "headers-without-bodies") not in world.penalties


def test_blocks_that_strangers_name_cause_two_requests_a_second():
    world = validator_among(FOUR_EQUALS)
    servers = [world.serve(name, []) for name in (HONEST, *(b"stranger %d" % number for number in range(10)))]
    for number in range(1_000):
        world.carry(world.sync.fetch(world.now, b"stranger %d" % (number % 10), number.to_bytes(32)))
        world.run(milliseconds=10)
    assert 0 < sum(server.asked for server in servers) <= 21


def test_one_fast_validator_shows_that_the_line_is_not_slow():
    peers = {name: SyncPeer() for name in (LIAR, b"slow uplink", HONEST)}
    patience = Patience(TinyChain(), SyncLimits(), peers, lambda: dict.fromkeys((b"us", *peers), 1), lambda: True)
    for name in (LIAR, b"slow uplink"):
        peers[name].note_headers_time(32, SECOND)
    assert patience.is_line_slow()
    peers[HONEST].note_headers_time(32, 10 * MILLISECOND)
    assert not patience.is_line_slow()
    assert patience.pace() == PATIENCE_S * SECOND


@pytest.mark.slow
def test_strangers_that_drip_bodies_do_not_keep_an_untried_peer_from_being_asked():
    world = validator_among({b"us": 1, b"retired": 3})
    for number in range(14):
        world.serve(b"stranger %d" % number, long_chain(), sends_one_body).round_trip = 450 * MILLISECOND
    world.run(seconds=2)
    world.serve(HONEST, long_chain())
    assert seconds_until_stored(world, long_chain()[-1], ()) < 30


def test_unchecked_body_in_a_late_answer_earns_no_credit():
    def sends_junk(request, answer):
        return Bodies(request.request, tuple((one, (bytes(10_000),)) for one in request.hashes))

    world = validator_among(FOUR_EQUALS)
    world.serve(HONEST, TRUE_FROM_GENESIS)
    world.serve(LIAR, TRUE_FROM_GENESIS, sends_junk).round_trip = 3 * SECOND
    world.run(seconds=10)
    assert 0 < world.sync._peers[LIAR].credit < world.sync._peers[HONEST].credit


@pytest.mark.slow
def test_strangers_that_drip_headers_get_only_every_other_turn_of_a_newcomer():
    world = validator_among(FOUR_EQUALS)
    world.votes = False
    for number in range(60):
        stranger = world.serve(b"stranger %d" % number, long_chain(), sends_one_header)
        stranger.round_trip = 450 * MILLISECOND
    world.serve(HONEST, long_chain())
    assert seconds_until_stored(world, long_chain()[-1], ()) < 25


def sends_one_header(request, answer):
    return answer._replace(items=answer.items[:1]) if isinstance(request, GetHeaders) else answer


def test_claimed_head_without_a_certificate_is_not_downloaded():
    """The engine would decline it, and each stall would download it again."""
    world, requests = validator_among(FOUR_EQUALS), []
    for block in STORED:
        world.chain.insert(block)
    server = serve_undecided(world, HONEST, lambda request, answer: requests.append(request) or answer)
    server.height, server.head = TRUE[0].number, TRUE[0].hash
    seconds_until_stored(world, TRUE[0], (), limit=20)
    assert any(isinstance(request, GetHeaders) and request.target for request in requests)
    assert not any(isinstance(request, GetBodies) for request in requests)


def test_no_validator_is_reported_if_more_than_f_seats_seem_to_delay():
    patience = Patience(TinyChain(), SyncLimits(), {}, lambda: FOUR_EQUALS, lambda: True)
    patience.note_delay(10 * SECOND, LIAR, since=0)
    assert patience.delays(10 * SECOND) == {LIAR: 10 * SECOND}
    patience.note_delay(10 * SECOND, HONEST, since=0)
    assert patience.delays(10 * SECOND) == {}


@pytest.mark.parametrize("link", LINKS)
def test_forged_certificates_in_the_queue_hold_up_no_true_block(link):
    """Without terms, only the engine can tell that a certificate is false, and only with the block's body."""
    world = validator_among(FOUR_EQUALS, has_terms=False, **LINKS[link])
    for block in STORED:
        world.chain.insert(block)
    world.serve(LIAR, STORED + INVENTED, sends_last_body).pause = 900 * MILLISECOND
    world.run(seconds=2)
    assert world.sync.stats()["wanted"] > 100
    true = TRUE + extend(TRUE[-1].header, 300)
    world.serve(HONEST, STORED + true)
    assert seconds_until_stored(world, true[-1], ()) < 4 * PATIENCE_S


def test_stranger_gets_no_fetch_by_its_claim_and_no_unproven_block_imported():
    world = validator_among(FOUR_EQUALS)
    for block in STORED:
        world.chain.insert(block)
    world.invalid, requests = set(), []

    def invents(request, answer):
        requests.append(request)
        return invents_headers(request, answer) if isinstance(request, GetHeaders) else answer

    world.serve(b"stranger", STORED + INVENTED, invents)
    world.run(seconds=30)
    assert requests
    assert not any(request.target for request in requests)
    world.carry(world.sync.fetch(world.now, b"stranger", TRUE[-1].hash))
    world.run(seconds=30)
    assert any(request.target for request in requests)
    assert world.imported == []


def test_fetch_keeps_no_body_behind_a_gap():
    world = validator_among(FOUR_EQUALS)
    for block in STORED:
        world.chain.insert(block)

    def skips_first_body(request, answer):
        if isinstance(request, GetBodies):
            return answer._replace(items=answer.items[1:])
        return answer._replace(items=tuple((header, certify(header.hash)) for header, _ in answer.items))

    serve_undecided(world, LIAR, skips_first_body)
    world.carry(world.sync.fetch(world.now, LIAR, TRUE[-1].hash))
    world.run(seconds=1)
    assert world.servers[LIAR].asked == 2  # once for headers, and once for bodies
    assert world.penalties == [(LIAR, "no-bodies")]
    assert world.sync.stats()["fetches"] == 0


def seconds_among_drippers(count, seed):
    """The node knows one validator, which drips headers as the strangers do. Its successors have the chain."""

    def drips(request, answer):
        return answer._replace(items=answer.items[:count]) if isinstance(request, GetHeaders) else answer

    world = validator_among({b"us": 1, b"retired": 2, LIAR: 1}, seed=seed)
    for name in (LIAR, *(b"stranger %d" % number for number in range(14))):
        world.serve(name, long_chain(), drips).round_trip = 450 * MILLISECOND
    for number in range(3):
        world.serve(b"successor %d" % number, long_chain()).round_trip = 600 * MILLISECOND
    return seconds_until_stored(world, long_chain()[-1], (), limit=300)


@pytest.mark.slow
@pytest.mark.parametrize("count", [1, 32, 128])
def test_validator_among_successors_is_not_held_up_by_peers_that_drip_headers(count):
    assert max(seconds_among_drippers(count, seed) for seed in range(8)) < 30


def test_productive_stranger_and_faulty_validator_do_not_get_all_turns():
    world = validator_among({b"us": 1, b"retired": 2, LIAR: 1})
    downloads, names = world.sync._downloads, [LIAR, b"stranger", b"successor"]
    downloads._productive_peer, downloads._turn_peer = b"stranger", LIAR
    assert {downloads._next_peer(names[1:]) for _ in range(40)} == {b"stranger", b"successor"}


def test_honest_peer_on_a_slow_line_takes_over_headers_that_it_would_have_sent_twice():
    world = validator_among(FOUR_EQUALS)
    world.serve(LIAR, long_chain(), silent)
    world.serve(HONEST, long_chain())
    (request,) = (one for one in world.sync._requests if one.peer == LIAR and one.download is not None)
    world.sync._downloads.note_queued(world.now, LIAR, 16)
    world.sync._peers[HONEST].note_headers_time(request.download.count_asked, 2 * SECOND)
    overtakes = [world.sync._choice.has_faster(request.asked + age * SECOND, request, (), ()) for age in (3, 5)]
    assert overtakes == [False, True]


@pytest.mark.parametrize("last", [b"stranger", b"us"])
def test_many_light_validators_leave_turns_to_a_heavy_one(last):
    light = [bytes([number]) for number in range(6)]
    downloads = validator_among({b"us": 5, HONEST: 12, **dict.fromkeys(light, 1)}).sync._downloads
    downloads._turn_peer = last
    turns = [downloads._next_peer([*light, HONEST, b"stranger"]) for _ in range(1_000)]
    assert turns.count(HONEST) / sum(map(turns.count, light)) == pytest.approx((12 + 2) / (6 * (1 + 2)), rel=0.15)
    assert (b"stranger" in turns) == (last == b"us")


def test_heavy_validator_leaves_turns_to_a_light_one():
    downloads = validator_among({b"us": 5, b"heavy": 128, HONEST: 1}).sync._downloads
    turns = [downloads._next_peer([b"heavy", HONEST]) for _ in range(1_000)]
    assert turns.count(HONEST) == pytest.approx(250, rel=0.15)


def claims_fetched(world, turns):
    """Return whom a stalled node asks for their claims, while a liar reconnects and names blocks."""
    starter, asked = world.sync._starter, []
    world.sync._patience.expect_nothing()
    starter.take_over(world.now, {})
    world.sync._patience.expect(world.now, 60)
    for _ in range(turns):
        world.vanish(LIAR)
        world.serve(LIAR, TRUE_FROM_GENESIS, silent)
        world.now += 60 * SECOND
        starter._fetches.start(world.now, HONEST, INVENTED[0].hash, LIAR)
        for name, state in world.sync._peers.items():
            starter._fetches.end(name)
            state.requests = state.backoff_end = 0
        starter.take_over(world.now, starter.claims())
        asked += starter._fetches.running
    return asked


def test_claims_take_turns_in_an_order_that_is_drawn_by_seats():
    seats = {HONEST: 12, b"medium": 2, LIAR: 2}
    world = validator_among({b"us": 5, **seats})
    for name in seats:
        world.serve(name, TRUE_FROM_GENESIS, silent)
    assert all(sorted(claims_fetched(world, 3)) == sorted(seats) for _ in range(10))
    # Each stall begins anew, whoever was asked in the last one.
    first = [claims_fetched(world, 1)[0] for _ in range(400)]
    assert first.count(HONEST) == pytest.approx(300, rel=0.1)


@pytest.mark.parametrize(("protocol", "is_impatient"), [("hybrid", True), ("senate", False), ("nakamoto", False)])
def test_miner_that_may_have_been_elected_has_the_patience_of_a_validator(protocol, is_impatient):
    parameters = {"validators": 4} if protocol == "hybrid" else {}
    settings = SimConfig(protocol, nodes=6, observers=1 if protocol == "hybrid" else 2, parameters=parameters)
    nodes = [host.node for host in Simulation(settings).world.hosts[4:]]
    assert not any(node.node_id in node.engine.validators() for node in nodes)
    assert [node.sync._sync._patience.duration() == PATIENCE_S * SECOND for node in nodes] == [is_impatient, False]
