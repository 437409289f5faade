"""Sync at a node whose own link is slow, so that the answers of all peers share it (spec/network.md, Slow links)."""

from collections import defaultdict

import pytest
from sync_world import GENESIS, World

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.roots import ordered_root
from raclette.node.sync import ANSWER_BYTES_MAX, Bodies, GetBodies, SyncLimits, serve_bodies
from raclette.node.sync.header_download import HeaderDownload
from raclette.node.sync.requests import Requests
from raclette.primitives.units import SECOND

STEPS_PER_SECOND = 10


def history(count, size, parent=GENESIS):
    blocks, body = [], (bytes(size),)
    root = ordered_root(body)
    for _ in range(count):
        number = parent.number + 1
        parent = Header(parent_hash=parent.hash, number=number, timestamp=number, transactions_root=root, difficulty=1)
        blocks.append(Block(parent, body))
    return blocks


class SharedLink(World):
    """Peers divide the node's link by their `shares`. One with a share of 0 keeps its link busy and never answers."""

    def __init__(self, blocks, kbits, shares, busy_max=None):
        super().__init__(certificates=True)
        self.requested_bytes, self.busy_max = 0, busy_max
        self.silent = set()  # the peers whose links never count as busy
        self.step_bytes = kbits * 125 // STEPS_PER_SECOND
        self.shares = {bytes([number]): share for number, share in enumerate(shares)}
        self._answers, self._arrived = defaultdict(list), defaultdict(int)
        self.offer(blocks)
        self._step()

    def offer(self, blocks):
        self._height = len(blocks)
        for peer in self.shares:
            self.serve(peer, blocks)

    def seconds_to_sync(self):
        self.run(seconds=3_600, until=lambda: self.chain.head.number == self._height)
        assert self.chain.head.number == self._height
        return self.now / SECOND

    def _ask(self, effect):
        if not isinstance(effect.request, GetBodies):
            super()._ask(effect)
            return
        answer = serve_bodies(self.servers[effect.peer].chain, effect.request)
        size = sum(len(raw) for _, body in answer.items for raw in body)
        self.requested_bytes += size
        self._answers[effect.peer].append((size, answer))

    def _fire(self, name):
        senders = [peer for peer, answers in self._answers.items() if answers and peer not in self.silent]
        # Beside other transfers, TCP can starve a connection so that it does not count as busy.
        return self.sync.fired(self.now, name, (), senders[: self.busy_max])

    def _step(self):
        senders = {peer: share for peer, share in self.shares.items() if share and self._answers[peer]}
        for peer, share in senders.items():
            self._arrived[peer] += self.step_bytes * share // sum(senders.values())
            if self._arrived[peer] >= self._answers[peer][0][0]:
                size, answer = self._answers[peer].pop(0)
                self._arrived[peer] -= size
                self.carry(self.sync.bodies(self.now, peer, answer))
        self.later(SECOND // STEPS_PER_SECOND, self._step)
        return ()


@pytest.mark.parametrize(("count", "size"), [(12, 500_000), (20, 250_000), (10, 2_000_000), (40, 300_000)])
@pytest.mark.parametrize("shares", [(1, 1, 1, 1), (1, 3, 1, 1), (2, 1, 1, 1, 1)])
@pytest.mark.parametrize(("kbits", "busy_max"), [(570, None), (1_000, None), (600, 1)])
def test_bodies_that_share_the_nodes_link_are_downloaded_once(count, size, shares, kbits, busy_max):
    world = SharedLink(history(count, size), kbits, shares, busy_max)
    world.seconds_to_sync()
    assert world.requested_bytes == count * size


@pytest.mark.parametrize(("liars", "seconds"), [(1, 30), (2, 60), (4, 120), (7, 120)])
def test_busy_links_that_bring_no_bodies_delay_sync_for_a_bounded_time(liars, seconds):
    world = SharedLink(history(8 * liars, 100), 100_000, (0,) * liars + (1,))
    assert seconds <= world.seconds_to_sync() < seconds + 3


def test_silent_peer_is_overtaken_as_soon_as_no_other_bodies_arrive():
    world = SharedLink(history(16, 125_000), 1_000, (0, 1))
    world.silent.add(bytes([0]))
    assert world.seconds_to_sync() < 16 + 2


@pytest.mark.parametrize(("liars", "groups"), [(8, 2), (12, 3)])
def test_further_groups_of_liars_get_no_new_allowance(liars, groups):
    world = SharedLink(history(32, 100), 100_000, (0,) * liars + (1,))
    assert world.seconds_to_sync() < 122 + 31 * (groups - 1) + 1


def growing_world(liars, first):
    """Return a world whose liars withhold the `first` blocks, while an honest peer's later blocks keep the lag low."""
    blocks = first + history(200, 400_000, first[-1].header)
    world = SharedLink(first, 5_000, (0,) * liars + (1,))
    honest = bytes([liars])

    def grow():
        server = world.servers[honest]
        block = blocks[server.height]
        server.chain.insert(block)
        server.height, server.weight, server.head = block.number, block.number, block.hash
        world.tell_status(honest)
        world.later(5 * SECOND, grow)
        return ()

    world.later(5 * SECOND, grow)
    return world


def seconds_until(world, height):
    world.run(seconds=900, until=lambda: world.chain.head.number >= height)
    return world.now / SECOND


@pytest.mark.parametrize("liars", [1, 2, 3])
def test_other_bodies_excuse_a_withheld_block_only_once(liars):
    assert 240 <= seconds_until(growing_world(liars, history(1, 400_000)), 1) - 31 * (liars - 1) < 242


def test_liar_that_leaves_in_time_passes_no_new_excuse_to_the_next():
    world = growing_world(2, history(1, 400_000))
    world.later(200 * SECOND, lambda: world.sync.down(world.now, bytes([0])))
    assert 240 <= seconds_until(world, 1) < 242


@pytest.mark.parametrize(("size", "sent"), [(100, 0), (1_100_000, 1)], ids=["small", "skips-a-block"])
def test_partial_answer_of_a_liar_passes_no_new_excuse_to_the_next(size, sent):
    first = history(2, size)
    world = growing_world(2, first)

    def answer_in_part():
        _, answer = world._answers[bytes([0])].pop()
        items = ((first[sent].hash, first[sent].transactions),)
        return world.sync.bodies(world.now, bytes([0]), Bodies(answer.request, items))

    world.later(200 * SECOND, answer_in_part)
    assert 240 <= seconds_until(world, 2) < 245


def test_lag_of_an_earlier_download_is_forgotten():
    first = history(1, 2_000_000)
    world = SharedLink(first, 50, (1,))
    world.seconds_to_sync()
    world.step_bytes *= 12
    world.shares |= dict.fromkeys((b"a", b"b", b"c"), 1)
    world.offer(first + history(12, 500_000, first[0].header))
    world.seconds_to_sync()
    assert world.requested_bytes == 8_000_000


@pytest.fixture
def requests():
    """Two open requests, to peers that are named after what they are asked for."""
    requests = Requests(SyncLimits())
    for peer in (b"bodies", b"headers"):
        requests.link(peer)
    requests.open(0, b"bodies", None, (bytes(32),))
    requests.open(0, b"headers", HeaderDownload(b"headers"), ())
    return requests


@pytest.mark.parametrize(("busy", "overtaken"), [(b"bodies", b"headers"), (b"headers", b"bodies")])
def test_requests_for_headers_neither_get_nor_give_an_excuse(requests, busy, overtaken):
    for _ in range(2):
        requests.tick(0, (), {busy})
    assert [request.peer for request in requests.overtake(0, lambda _: True)] == [overtaken]


def test_lag_counts_only_busy_ticks_and_even_small_answers_of_the_asked_peers(requests):
    for moving in ((), {b"bodies"}):
        requests.tick(0, (), moving)
    requests.count_new_bodies(b"headers", ANSWER_BYTES_MAX)
    requests.count_new_bodies(b"bodies", ANSWER_BYTES_MAX // 1_024)
    assert requests.lag == SECOND // 2 - 30 * SECOND // 1_024


@pytest.mark.parametrize(("seconds", "overtaken"), [(2, []), (120, [b"next"])])
def test_answer_to_a_recently_overtaken_request_also_fills_the_link(requests, seconds, overtaken):
    for _ in range(2):
        requests.tick(SECOND, ())
    assert len(requests.overtake(SECOND, lambda _: True)) == 2
    now = seconds * SECOND
    requests.link(b"next")
    requests.open(now, b"next", None, (bytes(32),))
    for _ in range(2):
        requests.tick(now, (), {b"bodies"})
    assert [request.peer for request in requests.overtake(now, lambda _: True)] == overtaken
