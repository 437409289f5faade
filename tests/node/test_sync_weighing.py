"""Tests of two-pass sync of long branches: headers are weighed first, and only a heavier branch is fetched."""

from dataclasses import replace

import pytest
from sync_world import GENESIS, Answer, World, extend

from raclette.chain.block import Block
from raclette.lab.mutants import find_mutant
from raclette.node.sync import GetBodies, GetHeaders, Headers, SyncLimits, serve_headers
from raclette.primitives.units import SECOND

# A branch of more than 64 headers takes two passes.
SMALL = SyncLimits(headers_max=64)
OURS = extend(GENESIS, 20, work=100)


def behind(limits: SyncLimits = SMALL, ours: list[Block] = OURS) -> World:
    """A node that has these blocks."""
    world = World(limits=limits)
    for block in ours:
        world.chain.insert(block)
    return world


class Counting:
    """An honest server that counts the bodies it is asked for."""

    def __init__(self) -> None:
        self.bodies = 0

    def __call__(self, ask: GetHeaders | GetBodies, answer: Answer) -> Answer:
        self.bodies += len(ask.hashes) if isinstance(ask, GetBodies) else 0
        return answer


@pytest.mark.parametrize("length", [1_500, 1_999])
def test_sync_asks_for_no_body_of_a_light_branch_however_long(length: int) -> None:
    world, count = behind(), Counting()
    world.serve(b"light", extend(GENESIS, length, salt=b"light"), count, weight=10**6)
    world.run(seconds=60)
    assert count.bodies == 0
    assert (b"light", "claim-unproven") in world.penalties
    assert world.chain.head == OURS[-1].header
    assert world.peak["held"] < 64 + 512


@pytest.mark.slow
@pytest.mark.parametrize("length", [2_001, 3_000])
def test_sync_adopts_a_heavier_branch_however_long(length: int) -> None:
    world = behind()
    heavy = extend(GENESIS, length, salt=b"heavy")
    server = world.serve(b"a", heavy)
    world.run(seconds=120)
    assert world.chain.head == heavy[-1].header
    assert world.penalties == []
    assert server.headers < 2 * length + 1_024, "two passes, not three"


@pytest.mark.slow
def test_sync_resumes_a_long_branch_with_another_peer() -> None:
    world = behind()
    heavy = extend(GENESIS, 2_500, salt=b"heavy")
    world.serve(b"a", heavy)
    world.run(until=lambda: len(world.imported) > 500)
    assert world.chain.head == OURS[-1].header
    world.vanish(b"a")
    world.serve(b"b", heavy)
    world.run(seconds=120)
    assert world.chain.head == heavy[-1].header
    assert len(world.imported) == 2_500, "no block is imported twice"


@pytest.mark.slow
def test_sync_fetches_nothing_if_the_second_pass_shows_another_branch() -> None:
    world, count = behind(), Counting()
    heavy, light = extend(GENESIS, 2_100, salt=b"heavy"), extend(GENESIS, 1_500, salt=b"light")
    server = world.serve(b"liar", heavy, count)
    seen = 0

    def swap(ask: GetHeaders | GetBodies, answer: Answer) -> Answer:
        nonlocal seen
        if isinstance(answer, Headers) and answer.items:
            if answer.items[0][0].number < seen:
                server.chain = world_of(light)
                answer = serve_headers(server.chain, ask)  # type: ignore[arg-type]
            seen = answer.items[-1][0].number
        return count(ask, answer)

    server.behave = swap
    world.run(seconds=60)
    assert server.chain.head == light[-1].header, "the liar has had its chance"
    assert count.bodies == 0
    assert world.imported == []


def world_of(blocks: list[Block]) -> object:
    return World().serve(b"", blocks).chain


@pytest.mark.parametrize(("start", "reason"), [(0, "claim-unproven"), (64, "headers-unlinked")])
def test_sync_weighs_headers_that_are_shown_twice_once(start: int, reason: str) -> None:
    world, count = behind(SyncLimits()), Counting()
    shown: list[Headers] = []

    def repeat(ask: GetHeaders | GetBodies, answer: Answer) -> Answer:
        if isinstance(answer, Headers):
            shown.append(answer)
            if len(shown) > 1:
                answer = Headers(answer.request, shown[0].items[start:])
        return count(ask, answer)

    world.serve(b"liar", extend(GENESIS, 1_900, salt=b"light"), repeat, weight=10**6)
    world.run(seconds=1)
    assert 1 < len(shown) < 10
    assert count.bodies == 0
    assert (b"liar", reason) in world.penalties


def test_sync_gives_other_peers_a_turn_while_a_branch_weighs_too_little() -> None:
    limits = replace(SMALL, turn_headers=500)
    world = behind(limits)
    heavy = extend(OURS[-1].header, 5, work=100)
    world.serve(b"light", extend(GENESIS, 1_900, salt=b"light"), weight=10**6)
    world.serve(b"honest", OURS + heavy)
    while world.chain.head != heavy[-1].header:
        assert world.servers[b"light"].headers < 1_900, "the honest peer waited for the whole light branch"
        world.run(milliseconds=50)
    world.run(seconds=60)
    assert world.sync.stats()["waiting"] == 0
    assert (b"light", "claim-unproven") in world.penalties


@pytest.mark.slow
def test_sync_forgets_a_half_weighed_branch_whose_peer_claims_less() -> None:
    world = behind(replace(SMALL, turn_headers=500))
    light = world.serve(b"light", extend(GENESIS, 1_900, salt=b"light"), weight=10**6)
    world.serve(b"silent", [], lambda _, __: None, height=50, weight=10**6, head=b"\1" * 32)
    world.run(until=lambda: world.sync.stats()["waiting"] == 1)
    light.weight = 1
    world.tell_status(b"light")
    assert world.sync.stats()["waiting"] == 0


@pytest.mark.slow
def test_sync_follows_a_long_branch_of_a_peer_whose_answers_are_late() -> None:
    world = behind()
    heavy = extend(GENESIS, 2_100, salt=b"heavy", transactions=0)
    server = world.serve(b"slow", heavy)
    server.pause = 6 * SECOND
    world.run(seconds=1_800, until=lambda: world.chain.head == heavy[-1].header)
    assert world.chain.head == heavy[-1].header
    assert server.headers < 6_000
    assert {reason for _, reason in world.penalties} == {"stalled"}


@pytest.mark.slow
def test_planted_bug_n22_of_nakamoto_fails_its_unit_test() -> None:
    with find_mutant("nakamoto", "N22").plant(), pytest.raises(AssertionError):
        test_sync_asks_for_no_body_of_a_light_branch_however_long(1_500)
