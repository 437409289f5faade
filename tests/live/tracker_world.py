"""A tracker and its peers on a virtual clock: the real machine, clients and diallers, over a fake transport.

It leaves out TLS, delays, limits of inbound links, and links that die in silence. tests/rooms has those.
"""

import asyncio
import selectors
from types import SimpleNamespace

from raclette.engine.effects import SetTimer
from raclette.live.peer_addresses import LOOPBACK
from raclette.live.tracker import machine
from raclette.live.tracker.client import Membership, TrackerClient
from raclette.live.tracker.neighbours import PLACES
from raclette.live.tracker.outbox import Write
from raclette.live.tracker.policy import NeighbourPolicy
from raclette.live.transport.contract import PeerAddress, PeerHello, Role
from raclette.live.transport.dialer import Dialer
from raclette.live.transport.limits import TransportLimits
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Ed25519Signer
from raclette.primitives.units import SECOND
from raclette.store.memory import MemoryStore

CHAIN_ID = 7
ALL = NeighbourPolicy("all")
LIMITS = TransportLimits()
TRACKER = PeerAddress(b"T" * 32, "server", 7044)


class _Jumps(selectors.SelectSelector):
    """A selector that advances a clock instead of waiting."""

    now = 1_000.0

    def select(self, timeout=None):
        self.now += timeout
        return []


class VirtualLoop(asyncio.SelectorEventLoop):
    def __init__(self):
        self._jumps = _Jumps()
        super().__init__(self._jumps)

    def time(self):
        return self._jumps.now


def play(story):
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(story)


class _Dialer(Dialer):
    def __init__(self, peer):
        super().__init__(peer.node_id, LIMITS, None, None, peer.linked.get, lambda node_id: 0.0)
        self._peer, self._names = peer, self

    async def resolve(self, host, seconds):
        """Stand in for the name servers: this world's hosts are only labels."""
        return [host]

    async def _connect(self, address, hosts):
        if self._peer.world.connect(self._peer, address):
            return True
        await asyncio.sleep(LIMITS.handshake_timeout / SECOND)
        return False


class _Process:
    def __init__(self, node_id, host, role):
        self.node_id, self.host, self.runs = node_id, host, False
        self.hello = PeerHello(node_id, "", 0, "", role, b"")
        self.store = MemoryStore()
        self.linked = {}

    def send(self, peers, lane, frame, *_):
        for link in filter(None, map(self.linked.get, peers)):
            asyncio.get_running_loop().call_soon(self._deliver, link, frame)

    def _deliver(self, link, frame):
        if not link.closed.done():
            link.other.on_frame(self, frame)

    def cut_links(self):
        while self.linked:
            _, link = self.linked.popitem()
            del link.other.linked[self.node_id]
            link.closed.set_result(None)
            link.other.on_down(self)
            self.on_down(link.other)


class FakePeer(_Process):
    """A tracker client, and its transport."""

    finds_address = True

    def __init__(self, world, number, host, name, announces, places):
        self.signer = Ed25519Signer(bytes([number + 1]) * 32)
        super().__init__(self.signer.public_key, host, Role.NODE)
        self.world, self.number, self.name = world, number, name
        self._announces, self._places = announces, places

    def start(self):
        self.runs, self.dialer = True, _Dialer(self)
        self.want, self.unwant = self.dialer.want, self.dialer.unwant
        membership = Membership(TRACKER, CHAIN_ID, self.name, b"")
        self.client = TrackerClient(membership, self.signer, self, self.store, places=self._places)
        self.client.start()

    async def stop(self, *, crashes=False):
        self.runs = False
        self.client.stop()
        if not crashes:
            await asyncio.sleep(0)  # its farewell reaches the tracker
        self.dialer.close()
        self.cut_links()

    @property
    def wanted(self):
        return tuple(self.dialer.wanted.values())

    @property
    def neighbours(self):
        return {link.other.number for link in self.links() if link.hello.role is Role.NODE}

    def links(self):
        return tuple(self.linked.values())

    @property
    def source(self):
        return LOOPBACK if self.host == TRACKER.host else self.host

    def renew_address(self, tracker):
        return self._announces or self.source, 7045

    def on_up(self, other):
        self.client.on_tracker_up(other.hello)

    def on_down(self, other):
        self.client.on_tracker_down(other.node_id)

    def on_frame(self, other, frame):
        self.client.on_tracker_frame(other.node_id, frame)


class FakeTracker(_Process):
    def __init__(self, policy):
        super().__init__(TRACKER.node_id, TRACKER.host, Role.TRACKER)
        self._policy, self._timers, self._random = policy, {}, Random(1)

    def start(self):
        self.runs = True
        self.machine = machine.TrackerMachine(self.store, CHAIN_ID, self._policy, self._random)
        self._handle(machine.Started)

    async def stop(self, *, crashes=False):
        """End the tracker. One that `crashes` also loses its list, as one without a folder does."""
        self.runs = False
        self.cut_links()
        for timer in self._timers.values():
            timer.cancel()
        if crashes:
            self.store = MemoryStore()

    def on_up(self, other):
        self._handle(machine.LinkUp, other.node_id, "", other.source)

    def on_down(self, other):
        self._handle(machine.LinkDown, other.node_id)

    def on_frame(self, other, frame):
        self._handle(machine.Received, other.node_id, frame)

    def _handle(self, event, *fields):
        loop = asyncio.get_running_loop()
        for effect in self.machine.handle(event(int(loop.time() * SECOND), *fields)):
            assert not isinstance(effect, machine.Fault), effect
            if isinstance(effect, Write):
                self.store.write(effect.batch)
            elif isinstance(effect, machine.Send):
                self.send([effect.peer], None, effect.frame)
            elif isinstance(effect, SetTimer):
                if effect.name in self._timers:
                    self._timers[effect.name].cancel()
                seconds = effect.delay / SECOND + 1e-6
                self._timers[effect.name] = loop.call_later(seconds, self._handle, machine.Fired, effect.name)


class World:
    """Peers that all reach the tracker. `reaches(a, b)` tells whether peer number `a` can dial `b`."""

    def __init__(self, reaches, policy=ALL):
        self.reaches, self.tracker, self.peers = reaches, FakeTracker(policy), []
        self._processes = {self.tracker.node_id: self.tracker}
        self.tracker.start()

    async def join(self, host="", name="", *, announces="", places=PLACES):
        """Start a peer at `host`. One behind NAT, or a lying one, `announces` another host."""
        number = len(self.peers)
        peer = FakePeer(self, number, host or f"10.0.0.{number + 1}", name or f"peer-{number}", announces, places)
        self.peers.append(peer)
        self._processes[peer.node_id] = peer
        peer.start()
        await asyncio.sleep(0.5)
        return peer

    def connect(self, caller, address):
        called = self._processes[address.node_id]
        if not called.runs or called.host != address.host:
            return False
        if called is not self.tracker and not self.reaches(caller.number, called.number):
            return False
        closed = asyncio.get_running_loop().create_future()
        for one, other in ((called, caller), (caller, called)):
            link = SimpleNamespace(other=other, hello=other.hello, closed=closed, dialled=one is caller)
            one.linked[other.node_id] = link
            one.on_up(other)
        return True

    def missing_links(self):
        """Return the unlinked pairs of running peers of which the first can dial the second."""
        running = [peer for peer in self.peers if peer.runs]
        pairs = ((a.number, b.number) for a in running for b in running if a is not b and b.node_id not in a.linked)
        return [pair for pair in pairs if self.reaches(*pair)]

    async def settles(self, seconds=30):
        """Return whether all possible links, also those with the tracker, are up within so many seconds."""
        for _ in range(seconds):
            await asyncio.sleep(1)
            if not self.missing_links() and all(peer.client.joined for peer in self.peers if peer.runs):
                return True
        return False
