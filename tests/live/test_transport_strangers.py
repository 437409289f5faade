"""Tests of the TLS transport against hostile and faulty peers: certificates, handshakes, framing and floods."""

import asyncio
import contextlib
import ssl
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import replace
from datetime import UTC, datetime
from unittest.mock import Mock

import pytest
import uvloop
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import NameOID
from hypothesis import given, settings
from hypothesis import strategies as st
from live_stubs import CHAIN, address_of, transport_for, until
from waiting import run_steadily

from raclette.exams.transport import Listener
from raclette.live.transport import link, tls
from raclette.live.transport.contract import ChainIdentity, PeerAddress, PeerHello, Role, Service
from raclette.live.transport.controls import (
    Greeting,
    decode_control,
    encode_goodbye,
    encode_hello,
    encode_ping,
    encode_pong,
)
from raclette.live.transport.counters import REASONS_MAX, count_reason
from raclette.live.transport.dialer import Dialer
from raclette.live.transport.frames import FRAME_OVERHEAD_BYTES, FrameReader, frame_head
from raclette.live.transport.limits import HELLO_BYTES_MAX, TransportLimits
from raclette.live.transport.tls import context_for, node_id_of
from raclette.live.transport.tls_transport import TlsTransport
from raclette.node.host import Lane
from raclette.primitives.errors import ConfigError, PeerFault
from raclette.primitives.signing import Ed25519Signer
from raclette.primitives.units import HOUR, SECOND

MALLORY = b"m" * 32


def run(story: Callable[[], Awaitable[None]]) -> None:
    async def bounded() -> None:
        async with asyncio.timeout(60):
            await story()

    uvloop.run(bounded())


def hello_of(seed: bytes, **changes: object) -> PeerHello:
    hello = PeerHello(Ed25519Signer(seed).public_key, "", 0, "mallory", Role.NODE, b"instance")
    return replace(hello, **changes)  # type: ignore[arg-type]


def private_pem(seed: bytes) -> bytes:
    key = Ed25519PrivateKey.from_private_bytes(seed)
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())


def strange_context(pem: bytes = b"") -> ssl.SSLContext:
    """Return a client context that verifies nothing and presents this certificate (or none)."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    if pem:
        tls._load(context, pem)
    return context


async def is_shut_out(port: int, context: ssl.SSLContext) -> bool:
    """True if the other side closes before saying anything."""
    try:
        reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=context)
        heard = await reader.read(1)
        writer.close()
    except OSError, ssl.SSLError:
        return True
    return heard == b""


class RawPeer:
    """A TLS client that sends arbitrary frames."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader, self.writer = reader, writer

    @classmethod
    async def dial(cls, port: int, seed: bytes = MALLORY) -> RawPeer:
        return cls(*await asyncio.open_connection("127.0.0.1", port, ssl=context_for(seed, server=False)))

    def say(self, payload: bytes, tag: int = 0) -> None:
        self.writer.write(frame_head(tag, len(payload)) + payload)

    async def answers(self) -> list[str]:
        """Kinds of the control frames until the other side closes; a goodbye by its reason."""
        said = []
        reader = FrameReader(HELLO_BYTES_MAX)
        while data := await self._read():
            for tag, payload in reader.feed(data):
                control = decode_control(payload) if tag == 0 else tag
                said.append(getattr(control, "reason", type(control).__name__))
        self.writer.close()
        return said

    async def _read(self) -> bytes:
        try:
            return await self.reader.read(65536)
        except ConnectionError:
            return b""


async def refusal(first_frame: bytes, tag: int = 0, limits: TransportLimits | None = None) -> list[str]:
    """Return the answers to a connection that opens with this frame."""
    bob, listener = transport_for(2, limits=limits), Listener()
    await bob.start(listener)
    stranger = await RawPeer.dial(bob.port)
    stranger.say(first_frame, tag)
    said = await stranger.answers()
    assert not listener.up
    assert sum(bob.counters.refusals.values()) == 1
    await bob.stop()
    return said


@pytest.mark.parametrize(
    ("hello", "chain", "reason"),
    [
        (hello_of(MALLORY), ChainIdentity(1, CHAIN.genesis_hash), "wrong-chain"),
        (hello_of(MALLORY), ChainIdentity(CHAIN.chain_id, b"x" * 32), "wrong-genesis"),
        (hello_of(b"v" * 32), CHAIN, "wrong-key"),
        (hello_of(MALLORY, instance=b"short"), CHAIN, "bad-hello"),
        (hello_of(MALLORY, node_id=b"short"), CHAIN, "bad-hello"),
        (hello_of(MALLORY, name="a\x1b[2J"), CHAIN, "bad-name"),
        (hello_of(MALLORY, name="n" * 65), CHAIN, "bad-name"),
        (hello_of(MALLORY, host="h", port=70000), CHAIN, "bad-address"),
        (hello_of(MALLORY, role=7), CHAIN, "bad-hello"),
    ],
)
def test_a_hello_that_does_not_fit_is_refused_with_its_reason(
    hello: PeerHello, chain: ChainIdentity, reason: str
) -> None:
    async def story() -> None:
        assert await refusal(encode_hello(hello, chain)) == [reason]

    run(story)


def test_another_version_is_refused_with_its_reason(monkeypatch: pytest.MonkeyPatch) -> None:
    async def story() -> None:
        with monkeypatch.context() as patch:
            patch.setattr("raclette.live.transport.controls.TRANSPORT_VERSION", 99)
            hello = encode_hello(hello_of(MALLORY), CHAIN)
        assert await refusal(hello) == ["wrong-version"]

    run(story)


@pytest.mark.parametrize(
    ("frame", "tag", "reason"),
    [
        (b"vote", 0x10, "no-hello"),
        (encode_ping(1), 0, "no-hello"),
        (b"\xff\xff\xff", 0, "control-encoding"),
        (b"", 0, "control-kind"),
        (bytes(HELLO_BYTES_MAX + 1), 0, "frame-too-large"),
    ],
)
def test_transport_refuses_a_first_frame_that_is_not_a_hello(frame: bytes, tag: int, reason: str) -> None:
    async def story() -> None:
        assert await refusal(frame, tag) == [reason]

    run(story)


def test_large_frame_may_arrive_in_the_same_read_as_the_hello() -> None:
    """A dialled peer may send much at once, as a replica does to one that returns."""

    async def story() -> None:
        bob, listener = transport_for(2), Listener()
        await bob.start(listener)
        stranger = await RawPeer.dial(bob.port)
        hello, news = encode_hello(hello_of(MALLORY), CHAIN), bytes(HELLO_BYTES_MAX + 1)
        stranger.writer.write(frame_head(0, len(hello)) + hello + frame_head(0x10, len(news)) + news)
        await until(lambda: len(listener.frames) == 1, "the news")
        assert not listener.downs
        stranger.writer.close()
        await bob.stop()

    run(story)


def test_goodbye_instead_of_hello_creates_no_link() -> None:
    async def story() -> None:
        assert await refusal(encode_goodbye("shutdown")) == []

    run(story)


def test_dialler_never_reports_a_refused_link_as_up() -> None:
    """A TLS 1.3 client has finished its handshake before the server looks at its certificate; the hello has not."""

    async def story() -> None:
        limits = TransportLimits(redial_first=SECOND // 100, redial_last=SECOND // 50)
        alice, at_alice = transport_for(1, chain=ChainIdentity(1, b"x" * 32), limits=limits), Listener()
        bob, at_bob = transport_for(2), Listener()
        await alice.start(at_alice)
        await bob.start(at_bob)
        alice.want(address_of(bob))
        await until(lambda: bob.counters.refusals["wrong-chain"] >= 3, "alice tries again and again")
        assert not at_alice.up
        assert not at_alice.downs
        assert alice.counters.refusals["refused-wrong-chain"] >= 2
        await alice.stop()
        await bob.stop()

    run(story)


def test_a_node_learns_from_its_peers_that_another_process_has_its_key() -> None:
    """Peers take the second process for a restart, so they close the link to the first one and give the reason."""

    async def story() -> None:
        alice, twin, bob = transport_for(1), transport_for(1), transport_for(2)
        for transport in (alice, twin, bob):
            await transport.start(Listener())
        alice.want(address_of(bob))
        await until(lambda: len(bob.links()) == 1, "alice is linked")
        assert not alice.counters.links_lost
        twin.want(address_of(bob))
        await until(lambda: alice.counters.links_lost["twin"] > 0, "alice hears of the other")
        for transport in (alice, twin, bob):
            await transport.stop()

    run(story)


def test_dialler_rejects_a_peer_with_an_unexpected_key() -> None:
    async def story() -> None:
        alice, at_alice = transport_for(1), Listener()
        bob, at_bob = transport_for(2), Listener()
        await alice.start(at_alice)
        await bob.start(at_bob)
        alice.want(PeerAddress(b"c" * 32, "127.0.0.1", bob.port))
        await until(lambda: alice.counters.refusals["wrong-peer"] >= 1, "alice hangs up")
        assert not at_alice.up
        assert not at_bob.up
        await alice.stop()
        await bob.stop()

    run(story)


def test_a_certificate_for_a_key_that_is_not_held_cannot_even_be_loaded() -> None:
    """An attacker can get the victim's leaf, validly signed by the public authority, but not the private key."""
    victim = Ed25519PrivateKey.from_private_bytes(b"v" * 32).public_key()
    leaf = tls._certificate("raclette node", victim, authority=False)
    leaf.verify_directly_issued_by(tls.authority_certificate())
    with pytest.raises(ssl.SSLError, match="KEY_VALUES_MISMATCH"):
        strange_context(leaf.public_bytes(Encoding.PEM) + private_pem(MALLORY))


def test_tls_handshake_ignores_certificate_validity_dates(monkeypatch: pytest.MonkeyPatch) -> None:
    """To a machine with a wrong clock, its peers' certificates are not valid yet."""
    ours = tls.context_for(b"a" * 32, server=False)
    monkeypatch.setattr(tls, "_VALID_FROM", datetime(2400, 1, 1, tzinfo=UTC))
    theirs = tls.context_for(b"b" * 32, server=True)
    to_us, to_them = ssl.MemoryBIO(), ssl.MemoryBIO()
    client, server = ours.wrap_bio(to_us, to_them), theirs.wrap_bio(to_them, to_us, server_side=True)
    for side in (client, server, client, server):
        with contextlib.suppress(ssl.SSLWantReadError):
            side.do_handshake()
    assert client.getpeercert(binary_form=True)
    assert server.getpeercert(binary_form=True)


def test_transport_refuses_a_self_signed_certificate() -> None:
    """The public authority proves nothing, but the transport accepts only one form of certificate."""
    key = Ed25519PrivateKey.from_private_bytes(MALLORY)
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "raclette node")])
    leaf = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(3)
        .not_valid_before(tls._VALID_FROM)
        .not_valid_after(tls._VALID_UNTIL)
        .sign(key, None)
    )

    async def story() -> None:
        bob, listener = transport_for(2), Listener()
        await bob.start(listener)
        assert await is_shut_out(bob.port, strange_context(leaf.public_bytes(Encoding.PEM) + private_pem(MALLORY)))
        await until(lambda: sum(bob.counters.refusals.values()) == 1, "bob refuses")
        assert not listener.up
        await bob.stop()

    run(story)


def test_transport_refuses_client_without_certificate() -> None:
    async def story() -> None:
        bob, listener = transport_for(2), Listener()
        await bob.start(listener)
        assert await is_shut_out(bob.port, strange_context())
        await until(lambda: sum(bob.counters.refusals.values()) > 0, "refused")
        assert not listener.up
        await bob.stop()

    run(story)


def shake_hands(server: ssl.SSLContext, client: ssl.SSLContext) -> str | None:
    """Complete a handshake in memory; return the version that both sides agreed on. Raises ssl.SSLError."""
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    sides = [server.wrap_bio(to_server, to_client, server_side=True), client.wrap_bio(to_client, to_server)]
    for _ in range(4):
        for side in sides:
            with contextlib.suppress(ssl.SSLWantReadError):
                side.do_handshake()
    return sides[1].version()


@pytest.mark.parametrize("is_server", [True, False])
def test_tls_refuses_version_1_2_of_a_peer_with_a_certificate(is_server: bool) -> None:
    ours, peers = context_for(b"b" * 32, server=is_server), context_for(MALLORY, server=not is_server)

    def meet() -> str | None:
        return shake_hands(ours, peers) if is_server else shake_hands(peers, ours)

    assert meet() == "TLSv1.3"
    peers.minimum_version = peers.maximum_version = ssl.TLSVersion.TLSv1_2
    with pytest.raises(ssl.SSLError, match=r"(?i)protocol"):
        meet()


def test_the_node_id_is_the_key_that_tls_has_proven() -> None:
    key = Ed25519PrivateKey.from_private_bytes(MALLORY)
    leaf = tls._certificate("raclette node", key.public_key(), authority=False)
    assert node_id_of(leaf.public_bytes(Encoding.DER)) == Ed25519Signer(MALLORY).public_key
    for wrong in (None, b"", b"nonsense"):
        with pytest.raises(PeerFault):
            node_id_of(wrong)


def test_slow_strangers_are_few_and_time_out() -> None:
    async def story() -> None:
        limits = TransportLimits(handshakes_max=3, handshake_timeout=SECOND // 5)
        bob, listener = transport_for(2, limits=limits), Listener()
        await bob.start(listener)
        slow = [await asyncio.open_connection("127.0.0.1", bob.port) for _ in range(3)]
        await until(lambda: bob.handshakes == 3, "three strangers say nothing")
        reader, writer = await asyncio.open_connection("127.0.0.1", bob.port)
        assert await reader.read() == b""
        writer.close()
        assert bob.counters.refusals["too-many-handshakes"] == 1
        await until(lambda: bob.counters.refusals["handshake-timeout"] == 3, "their time is up")
        assert bob.handshakes == 0
        muted = await RawPeer.dial(bob.port)
        await until(lambda: bob.counters.refusals["handshake-timeout"] == 4, "and that of one that stops after TLS")
        assert bob.handshakes == 0
        assert await muted.reader.read() == b""
        for _, stalled in slow:
            stalled.close()
        muted.writer.close()
        await bob.stop()

    run_steadily(story())


def test_transport_holds_a_bounded_number_of_inbound_links() -> None:
    async def story() -> None:
        bob, listener = transport_for(2, limits=TransportLimits(inbound_max=2)), Listener()
        await bob.start(listener)
        peers = []
        for number in range(3):
            seed = bytes([100 + number]) * 32
            peer = await RawPeer.dial(bob.port, seed)
            peer.say(encode_hello(hello_of(seed), CHAIN))
            peers.append(peer)
            if number < 2:
                await listener.until(lambda count=number + 1: len(listener.up) == count, "linked")  # type: ignore[misc]
        assert await peers[2].answers() == ["full"]
        for peer in peers[:2]:
            peer.writer.close()
        await listener.until(lambda: not listener.up, "all gone")
        await bob.stop()

    run(story)


async def linked_stranger(limits: TransportLimits | None = None) -> tuple[TlsTransport, Listener, RawPeer]:
    bob, listener = transport_for(2, limits=limits), Listener()
    await bob.start(listener)
    stranger = await RawPeer.dial(bob.port)
    stranger.say(encode_hello(hello_of(MALLORY), CHAIN))
    await listener.until(lambda: bool(listener.up), "linked")
    return bob, listener, stranger


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        ((5_000_000).to_bytes(4, "big") + b"\x10", "frame-too-large"),
        (bytes(5), "frame-empty"),
        (frame_head(0, 3) + b"\xff\xff\xff", "control-encoding"),
        (frame_head(0, len(h := encode_hello(hello_of(MALLORY), CHAIN))) + h, "second-hello"),
    ],
)
def test_a_linked_peer_that_breaks_the_framing_is_reported_and_cut(data: bytes, reason: str) -> None:
    async def story() -> None:
        bob, listener, stranger = await linked_stranger()
        stranger.writer.write(data)
        await listener.until(lambda: not listener.up, "cut")
        assert listener.faults == [(hello_of(MALLORY).node_id, reason)]
        assert (await stranger.answers())[-1] == reason
        await bob.stop()

    run(story)


def test_linked_peer_of_a_newer_version_may_send_frames_that_are_unknown_here() -> None:
    async def story() -> None:
        bob, listener, stranger = await linked_stranger()
        for tag in (0x7F, 0x13, 0x30):
            stranger.say(b"x", tag=tag)
        stranger.say(b"\xfa\x07\x02\x08\x01")  # a control frame with field 127 alone
        stranger.say(b"known", tag=0x10)
        await until(lambda: bool(listener.frames), "the frame behind them")
        assert listener.up
        assert listener.faults == []
        await bob.stop()

    run(story)


def test_a_peer_that_floods_pings_and_does_not_read_is_cut() -> None:
    async def story() -> None:
        bob, listener, stranger = await linked_stranger()
        ping = encode_ping(1)
        stranger.writer.write((frame_head(0, len(ping)) + ping) * 200_000)
        await listener.until(lambda: not listener.up, "cut")
        assert listener.faults[0][1] == "ping-flood"
        stranger.writer.close()
        await bob.stop()

    run(story)


def test_a_peer_that_falls_silent_is_given_up() -> None:
    async def story() -> None:
        limits = TransportLimits(ping_interval=SECOND // 20, silence_timeout=SECOND // 3)
        bob, listener, stranger = await linked_stranger(limits)
        await listener.until(lambda: not listener.up, "silent")
        assert listener.downs[0][1] == "silent"
        stranger.writer.close()
        await bob.stop()

    run(story)


@pytest.mark.slow
def test_pings_measure_the_round_trip_and_keep_a_quiet_link_alive() -> None:
    async def story() -> None:
        limits = TransportLimits(ping_interval=SECOND // 50, silence_timeout=SECOND // 4)
        alice, at_alice = transport_for(1, limits=limits), Listener()
        bob, at_bob = transport_for(2, limits=limits), Listener()
        await alice.start(at_alice)
        await bob.start(at_bob)
        begun = time.perf_counter_ns()
        alice.want(address_of(bob))
        await at_alice.until(lambda: bool(at_alice.up), "linked")
        loop = asyncio.get_running_loop()
        linked_at = loop.time()
        await until(lambda: loop.time() - linked_at > 0.6, "more than two silences pass")
        assert not at_alice.downs
        assert not at_bob.downs
        assert 0 < alice.links()[0].round_trip < time.perf_counter_ns() - begun
        await alice.stop()
        await bob.stop()

    run_steadily(story())


def test_a_pong_tells_how_far_the_clocks_are_apart(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(link, "encode_pong", lambda nonce, time: encode_pong(nonce, time - HOUR))

    async def story() -> None:
        limits = TransportLimits(ping_interval=SECOND // 50)
        ours, theirs = transport_for(1, limits=limits), transport_for(2, limits=limits)
        await ours.start(Listener())
        await theirs.start(Listener())
        ours.want(address_of(theirs))
        await until(lambda: any(one.clock_offset for one in ours._links.values()), "the other clock is an hour behind")
        (offset,) = (one.clock_offset for one in ours._links.values())
        assert offset is not None
        assert HOUR - 20 * SECOND < offset <= HOUR
        assert ours.clock_offset is None, "of two clocks that differ nobody knows which one is wrong"
        await ours.stop()
        await theirs.stop()

    run(story)


@pytest.mark.parametrize(
    "limits",
    [TransportLimits(inbound_bytes_per_second=4_000_000), TransportLimits(network_bytes_per_second=4_000_000)],
    ids=["of a peer", "of a network"],
)
def test_a_peer_over_its_rate_is_read_more_slowly_and_loses_nothing(limits: TransportLimits) -> None:
    async def story() -> None:
        alice, at_alice = transport_for(1), Listener()
        bob, at_bob = transport_for(2, limits=limits), Listener()
        await alice.start(at_alice)
        await bob.start(at_bob)
        alice.want(address_of(bob))
        await at_alice.until(lambda: bool(at_alice.up), "linked")
        loop = asyncio.get_running_loop()
        begun = loop.time()
        for _ in range(600):
            alice.send((bob.node_id,), Lane.TRANSACTIONS, bytes(10_000), "flood")
        await at_bob.until(lambda: len(at_bob.frames) == 600, "everything arrives")
        assert loop.time() - begun > 0.3  # 6 MB, of which 4 MB at once, at 4 MB/s
        await alice.stop()
        await bob.stop()

    run(story)


def test_frames_that_take_no_turn_are_read_at_a_small_part_of_the_rate() -> None:
    async def story() -> None:
        alice, at_alice = transport_for(1), Listener()
        bob = transport_for(2)
        await alice.start(at_alice)
        await bob.start(Listener())
        alice.want(address_of(bob))
        await at_alice.until(lambda: bool(at_alice.up) and bool(bob.links()), "linked")
        loop = asyncio.get_running_loop()
        begun = loop.time()
        for _ in range(35):
            alice.send((bob.node_id,), Lane.BLOCKS, bytes(100_000), "flood", Service.TRACKER)
        await until(lambda: bob.links()[0].bytes_received > 3_500_000, "everything arrives")
        assert loop.time() - begun > 0.3  # 3.5 MB, of which 2 MiB at once, at 2 MiB/s
        await alice.stop()
        await bob.stop()

    run(story)


def test_restarted_peer_replaces_its_stale_link() -> None:
    async def story() -> None:
        bob, listener, stranger = await linked_stranger()
        again = await RawPeer.dial(bob.port)
        again.say(encode_hello(hello_of(MALLORY, instance=b"newborn!"), CHAIN))
        await listener.until(lambda: len(listener.downs) == 1 and bool(listener.up), "down and up again")
        assert listener.downs[0][1] == "restarted"
        assert listener.up[hello_of(MALLORY).node_id].instance == b"newborn!"
        for peer in (stranger, again):
            peer.writer.close()
        await bob.stop()

    run(story)


def test_a_connection_that_was_replaced_says_nothing_once_its_peer_has_left() -> None:
    async def story() -> None:
        bob, listener = transport_for(2), Listener()
        await bob.start(listener)
        first, second = await RawPeer.dial(bob.port), await RawPeer.dial(bob.port)
        first.say(encode_hello(hello_of(MALLORY), CHAIN))
        await until(lambda: bool(listener.up), "the first link")
        second.say(encode_hello(hello_of(MALLORY), CHAIN))
        await second.reader.read(1)
        second.say(encode_goodbye("shutdown"))
        await until(lambda: not listener.up, "the peer leaves")
        first.say(b"late", tag=0x10)
        first.writer.write(bytes(5))
        assert (await first.answers())[-1] == "frame-empty"
        assert listener.frames == []
        await bob.stop()

    run(story)


def test_paused_peer_is_also_paused_on_its_replaced_connection() -> None:
    async def story() -> None:
        bob, listener = transport_for(2), Listener()
        await bob.start(listener)
        first, second = await RawPeer.dial(bob.port), await RawPeer.dial(bob.port)
        for peer in (first, second):
            peer.say(encode_hello(hello_of(MALLORY), CHAIN))
            await peer.reader.read(1)
        bob.pause(hello_of(MALLORY).node_id)
        first.say(b"more", tag=0x10)
        other = await RawPeer.dial(bob.port, b"o" * 32)
        other.say(encode_hello(hello_of(b"o" * 32), CHAIN))
        other.say(b"sent later", tag=0x10)
        await until(lambda: listener.frames, "the frame of another peer")
        assert [frame for *_, frame in listener.frames] == [b"sent later"]
        bob.resume(hello_of(MALLORY).node_id)
        await until(lambda: len(listener.frames) == 2, "it goes on")
        await bob.stop()

    run(story)


def test_a_peer_that_hangs_up_after_its_hello_is_not_dialled_again_at_once() -> None:
    """A node does this when it is dialled by a tracker other than its own."""
    dialled: list[PeerAddress] = []

    class Brief(Dialer):
        async def _dial(self, address: PeerAddress, failures: int) -> bool:
            dialled.append(address)
            await asyncio.sleep(0)
            return True

    async def story() -> None:
        context = strange_context()
        limits = TransportLimits(redial_first=HOUR)
        dialer = Brief(bytes(32), limits, context, Mock(), lambda peer: None, lambda peer: 0.0)
        dialer.want(PeerAddress(b"p" * 32, "127.0.0.1", 1))
        for _ in range(20):
            await asyncio.sleep(0)
        dialer.close()

    run(story)
    assert len(dialled) == 1


def test_counter_of_refusal_reasons_is_bounded() -> None:
    counted = Counter({"full": 1})
    for number in range(1_000):
        count_reason(counted, f"refused-{number}")
    count_reason(counted, "full")
    assert (len(counted), counted["full"], counted.total()) == (REASONS_MAX + 1, 2, 1_002)


@pytest.mark.slow
def test_many_simultaneous_dials_end_in_one_link_each_time() -> None:
    async def story() -> None:
        for attempt in range(15):
            alice, at_alice = transport_for(1), Listener()
            bob, at_bob = transport_for(2), Listener()
            await alice.start(at_alice)
            await bob.start(at_bob)
            first, second = (alice, bob) if attempt % 2 else (bob, alice)
            first.want(address_of(second))
            for _ in range(attempt):
                await asyncio.sleep(0)
            second.want(address_of(first))
            await at_alice.until(lambda at=at_alice: bool(at.up), "alice has bob")  # type: ignore[misc]
            await at_bob.until(lambda at=at_bob: bool(at.up), "bob has alice")  # type: ignore[misc]
            alice.send((bob.node_id,), Lane.CONSENSUS, b"1", "test")
            bob.send((alice.node_id,), Lane.CONSENSUS, b"2", "test")
            await at_bob.until(lambda at=at_bob: len(at.frames) == 1, "one way")  # type: ignore[misc]
            await at_alice.until(lambda at=at_alice: len(at.frames) == 1, "the other way")  # type: ignore[misc]
            assert not at_alice.downs
            assert not at_bob.downs
            await alice.stop()
            await bob.stop()

    run(story)


def test_dialler_reads_frames_behind_a_hello_that_loses_the_tie_break() -> None:
    """Both sides dial. The peer uses the connection that it has accepted until its own one is answered."""
    seed = b"\x02" * 32
    hello = hello_of(seed)

    async def story() -> None:
        alice, listener = transport_for(1), Listener()
        assert hello.node_id < alice.node_id, "the connection that the lower id has dialled wins"
        await alice.start(listener)
        accepted: asyncio.Queue[RawPeer] = asyncio.Queue()
        server = await asyncio.start_server(
            lambda *streams: accepted.put_nowait(RawPeer(*streams)), "127.0.0.1", 0, ssl=context_for(seed, server=True)
        )
        alice.want(PeerAddress(hello.node_id, "127.0.0.1", server.sockets[0].getsockname()[1]))
        loser, winner = await accepted.get(), await RawPeer.dial(alice.port, seed)
        winner.say(encode_hello(hello, CHAIN))
        await until(lambda: listener.up, "linked")
        loser.say(encode_hello(hello, CHAIN))
        loser.say(b"vote", tag=0x10)
        loser.say(encode_goodbye("duplicate"))
        assert await loser.answers() == ["Greeting", "duplicate"]
        assert [frame for *_, frame in listener.frames] == [b"vote"]
        assert [one.dialled for one in alice.links()] == [False]
        assert not listener.downs
        assert not alice.counters.refusals
        server.close()
        winner.writer.close()
        await alice.stop()

    run(story)


def test_transport_refuses_a_link_to_itself() -> None:
    async def story() -> None:
        alice, listener = transport_for(1), Listener()
        await alice.start(listener)
        stranger = await RawPeer.dial(alice.port, b"\x01" * 32)
        stranger.say(encode_hello(hello_of(b"\x01" * 32), CHAIN))
        assert await stranger.answers() == ["self"]
        await alice.stop()

    run(story)


def test_a_port_in_use_is_one_clear_line() -> None:
    async def story() -> None:
        alice = transport_for(1)
        await alice.start(Listener())
        bob = TlsTransport(b"\x02" * 32, CHAIN, listen=("127.0.0.1", alice.port))
        with pytest.raises(
            ConfigError, match=r"network.listen: cannot listen on 127.0.0.1:\d+: Address already in use"
        ):
            await bob.start(Listener())
        await alice.stop()

    run(story)


@pytest.mark.slow
@settings(max_examples=200)
@given(st.lists(st.tuples(st.sampled_from([0x10, 0x11, 0x22, 0]), st.binary(max_size=300))), st.randoms())
def test_frames_survive_any_cutting_of_the_stream(frames: list[tuple[int, bytes]], random) -> None:  # type: ignore[no-untyped-def]
    stream = b"".join(frame_head(tag, len(payload)) + payload for tag, payload in frames)
    reader, seen, at = FrameReader(300), [], 0
    while at < len(stream):
        step = random.randint(1, 40)
        seen += reader.feed(stream[at : at + step])
        at += step
    assert seen == frames


def test_peer_name_may_contain_characters_of_a_newer_unicode() -> None:
    told = decode_control(encode_hello(hello_of(MALLORY, name="anna \U0001fae9"), CHAIN))
    assert isinstance(told, Greeting)
    assert told.hello.name == "anna \U0001fae9"


@pytest.mark.slow
@settings(max_examples=300)
@given(st.binary(max_size=400))
def test_no_bytes_harm_the_decoders(data: bytes) -> None:
    reader = FrameReader(100)
    with contextlib.suppress(PeerFault):
        frames = list(reader.feed(data))
        assert all(len(payload) <= 100 for _, payload in frames)
        assert sum(len(payload) + FRAME_OVERHEAD_BYTES for _, payload in frames) <= len(data)
    with contextlib.suppress(PeerFault):
        assert decode_control(data) is not None
