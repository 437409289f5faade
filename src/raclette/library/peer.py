"""`Peer`: a live node for a small program, with encrypted links, gossip, sync and mining on its own thread.

It is the node of `raclette node` with the ledger `data` and the program's rule. All methods are thread-safe. `close`,
the end of a `with` block or the program's exit disconnects it and stops the thread.

`disconnect()` stops the node and keeps its store. Reads then run in the caller's thread; writes start a new node.
"""

import asyncio
import atexit
import threading
import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

from raclette.chain import block as chain_block
from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.ledgers import traits_of
from raclette.ledgers.data import sign_entry
from raclette.library import reading, validation
from raclette.library.answer import Answer, Status
from raclette.library.background_loop import Background, NotConnected, NotRunning
from raclette.library.block import Block
from raclette.library.blockchain import Blockchain
from raclette.library.genesis import identity_of, make_genesis, make_ledger, recall_genesis
from raclette.library.identity import Identity
from raclette.library.values import Record, Valid, encode_value
from raclette.live.addresses import host_and_port, parse_host_port
from raclette.live.host import HostSettings, LiveHost, stop_and_flush
from raclette.live.logs import Logger
from raclette.live.miner.driver import Miner
from raclette.live.peer_exchange import PeerExchange
from raclette.live.tracker.client import Membership, TrackerClient
from raclette.live.transport.contract import PeerAddress, Role
from raclette.live.transport.controls import check_name
from raclette.live.transport.link import Link
from raclette.live.transport.tls import context_for, node_id_of
from raclette.live.transport.tls_transport import TlsTransport
from raclette.node.host import NewHead
from raclette.node.node import NodeConfig, open_node
from raclette.primitives.errors import ConfigError, DecodeError, Misuse, PeerFault, Refused
from raclette.primitives.signing import NODE_ID_BYTES, Ed25519Verifier
from raclette.primitives.units import HOUR
from raclette.protocols import find_protocol
from raclette.store.contract import Store
from raclette.store.database import open_store
from raclette.store.memory import MemoryStore
from raclette.store.slow_work_notice import disable_notice

_log = Logger("peer")

T = TypeVar("T")

CONNECT_SECONDS = 10.0
# Ban of a peer after `disconnect`, in effect until `connect` lifts it: peers redial the addresses that they know.
DISCONNECT_BAN = 1_000_000 * HOUR
# Interval at which a member that has lost its tracker checks whether one with another key has replaced it.
TRACKER_CHECK_SECONDS = 1.0
_POLL_SECONDS = 0.01
_PENDING = "waits for a block"
# Recent own transactions kept so that `outcome` can explain them.
SUBMITTED_MAX = 1_024
# Refusals that trying again does not change.
_HOPELESS = {
    "refused-wrong-chain": "it belongs to a chain with another id",
    "refused-wrong-genesis": "it belongs to another chain: other parameters, or another rule",
}


class Neighbour(NamedTuple):
    """A connected peer: its self-declared name, authenticated node id and address."""

    name: str
    node_id: bytes
    address: str


class _Transport(TlsTransport):
    """A transport that refuses every link while it `is_offline`."""

    is_offline = False

    def admit(self, link: Link) -> bool:
        if self.is_offline:
            raise PeerFault("banned")
        return super().admit(link)


def _tracker_address(tracker: str | tuple[str, int]) -> tuple[str, int] | None:
    """Return host and port, or None without a tracker. Raises ConfigError."""
    if not tracker:
        return None
    try:
        host, port = parse_host_port(tracker if isinstance(tracker, str) else host_and_port(*tracker))
    except (ConfigError, TypeError) as error:
        raise ConfigError(f"tracker={tracker!r}: accepted: 'host:port', or (host, port)") from error
    if not port:
        raise ConfigError(f"tracker={tracker!r}: accepted: the port at which it listens, by default 7044")
    return host, port


class Peer:
    """A network participant that adds data, stores the chain and mines or votes. It starts when created.

    An `Answer` is true if the input was accepted; otherwise `reason` says why not.
    """

    def __init__(
        self,
        name: str,
        *,
        valid: Valid | None = None,
        genesis: Genesis | None = None,
        protocol: str = "nakamoto",
        parameters: Mapping[str, Any] | None = None,
        members: Sequence[bytes] = (),
        identity: Identity | None = None,
        folder: str | Path | None = None,
        chain: Blockchain | None = None,
        host: str = "127.0.0.1",
        port: int = 0,
        active: bool = True,
        tracker: str | tuple[str, int] = "",
    ) -> None:
        """Start a peer that listens at `host` and `port` (0: any). Raises ConfigError, StoreRefused, StoreDamaged.

        `valid`, `genesis`, `protocol`, `parameters` and `members` are as in `Blockchain` and must be equal at all
        peers. `folder` stores key and chain (default: memory). `chain` is one to start from. Without `active` it
        neither mines nor votes. `tracker` ("host:port" or a tuple) is where `connect()` asks for peers.
        """
        try:
            self.name = check_name(name)
        except DecodeError as error:
            raise ConfigError(f"name: {error.detail}") from None
        disable_notice()
        self._folder = None if folder is None else Path(folder).absolute()
        self.identity = identity or (Identity() if self._folder is None else Identity.kept_in(self._folder))
        if chain is not None:
            genesis, valid = genesis or chain.genesis, valid or chain.valid
        self.valid = valid
        self.genesis = genesis or make_genesis(valid, protocol, parameters, members)
        self._ledger = make_ledger(self.genesis, valid)
        if genesis is None and self._folder is not None:
            former = make_genesis(valid, protocol, parameters, members, written_out=False)
            self.genesis = recall_genesis(self._folder / "db", self.genesis, former, self._ledger)
            self._ledger = make_ledger(self.genesis, valid)
        if parameters:
            for caution in find_protocol(self.genesis.protocol).cautions(self.genesis.protocol_parameters):
                _log.warning("unsafe-genesis", what=caution)
        self._where, self._takes_any_port = (host, port), port == 0
        self._tracker_at = _tracker_address(tracker)
        self._active = active
        self._tracker: TrackerClient | None = None
        # The only key that is accepted of the tracker, if `connect` has named one.
        self._tracker_key: bytes | None = None
        self._tracker_watch: asyncio.Task[None] | None = None
        # Peers that `disconnect` has banned.
        self._disconnected: set[bytes] = set()
        # hash -> bytes of what was accepted here: to say later why no block contains it.
        self._submitted: dict[bytes, bytes] = {}
        self._news = threading.Condition()
        self._seen = 0  # heads that have come
        # Held to start or stop the node, and to read from a stopped one.
        self._switch = threading.RLock()
        self._is_stopped, self._is_closed = True, False
        # From `disconnect()` until `connect`.
        self._is_offline = False
        self._chain_identity = known = identity_of(self.genesis, self._ledger)
        self._store: Store = (
            MemoryStore()
            if self._folder is None
            else open_store(self._folder / "db", known.chain_id, known.genesis_hash)
        )
        try:
            self._launch(chain)
        except BaseException:
            self._store.close()
            raise
        atexit.register(self.close)

    # Start and stop

    def _launch(self, chain: Blockchain | None = None) -> None:
        self._background = Background(self.name)
        try:
            self._background.run(self._start(chain))
        except BaseException:
            self._background.close()
            raise
        self._is_stopped = False
        self._where = self._where[0], self._transport.port

    def _launch_again(self) -> None:
        """Start at the former port; if that is taken and the system had chosen it, at another."""
        try:
            self._launch()
        except ConfigError:
            if not self._takes_any_port:
                raise
            self._where = self._where[0], 0
            self._launch()

    async def _start(self, chain: Blockchain | None) -> None:
        identity = self._chain_identity
        async with AsyncExitStack() as ending:
            config = NodeConfig(
                self.genesis,
                self.identity.signer,
                self.identity.account.address,
                active=self._active,
                ledger=self._ledger,
                verifier=Ed25519Verifier(),
                restarts_engine=True,
            )
            self._node = open_node(config, self._store)
            self._transport = _Transport(self.identity.seed, identity, listen=self._where, name=self.name)
            self._transport.is_offline = self._is_offline
            self._host = LiveHost(
                self._node,
                self._transport,
                self._store,
                decode=self._node.decode,
                view=self._node.view,
                settings=HostSettings(self.name, gate_threads=0, data_dir=self._folder),
                make_searcher=Miner if find_protocol(self.genesis.protocol).seals else None,
            )
            ending.push_async_callback(stop_and_flush, self._host, self._node.chain)
            self._exchange = PeerExchange(identity.chain_id, self._transport, self.identity.signer)
            self._host.finder = self._exchange
            for peer in self._disconnected:
                self._ban(peer)
            await self._host.start()
            self._exchange.start()
            ending.callback(self._exchange.stop)
            ending.callback(self._leave_tracker)
            ending.callback(asyncio.get_running_loop().create_task(self._tell_news()).cancel)
            if chain is not None:
                self._take_over(chain)
            self._ending = ending.pop_all()

    def _stop(self) -> None:
        """Stop the node and its threads. Call it with `_switch`."""
        if not self._is_stopped:
            self._is_stopped = True
            self._background.close(self._ending.aclose)

    def _on_node(self, work: Callable[[Background], T], if_stopped: Callable[[], T] | None = None) -> T:
        """Return `work(background)`. A stopped node answers with `if_stopped`, or else is started again.

        Raises NotRunning, and ConfigError if the port has been taken meanwhile.
        """
        self._background.check_thread()
        while True:
            with self._switch:
                if self._is_closed:
                    raise NotRunning("this peer is closed")
                if self._is_stopped:
                    if if_stopped is not None:
                        return if_stopped()
                    self._launch_again()
                background = self._background
            try:
                return work(background)
            except NotRunning:
                if background is self._background and not self._is_stopped:
                    raise

    def _read(self, function: Callable[[], T]) -> T:
        return self._on_node(lambda background: background.call(function), function)

    def close(self) -> None:
        """Stop mining, disconnect, close the store and stop the thread. Idempotent."""
        self._background.check_thread()
        with self._switch:
            if self._is_closed:
                return
            self._is_closed = True
            try:
                self._stop()
            finally:
                atexit.unregister(self.close)
                self._tell()
                self._store.close()

    def __enter__(self) -> "Peer":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    # Peers

    @property
    def node_id(self) -> bytes:
        """The node's public id: 32 bytes."""
        return self.identity.node_id

    @property
    def address(self) -> tuple[str, int]:
        """Where others `connect`: host and port."""
        return self._where

    def connect(
        self, host: str = "", port: int = 0, node_id: bytes | None = None, *, timeout: float = CONNECT_SECONDS
    ) -> str:
        """Link with the peer at `host` and `port`, and dial it again whenever the link is lost. Return its name.

        Without an address, join the tracker and link with the peers that it names; return the tracker's name. Peers
        tell each other their addresses, so one link is enough to find all. Without `node_id`, the key that answers at
        the address is taken for the right one, and no other from then on; only a tracker may then change its key.
        Raises NotConnected with the reason: no answer, another key, or a peer of another chain or rule.

        After `disconnect()` it also accepts links again; without address and tracker it does only that.
        """
        if node_id is not None and len(node_id) != NODE_ID_BYTES:
            raise Misuse(f"a node id has {NODE_ID_BYTES} bytes, not {len(node_id)}")
        if not host and not self._tracker_at and not self._is_offline:
            raise Misuse("connect: no address, and this peer has no tracker; accepted: host and port, or tracker=")

        async def link() -> str:
            self._is_offline = self._transport.is_offline = False
            if host:
                return await self._connect(host, port, node_id, timeout)
            if node_id is not None:
                self._tracker_key = node_id
                if self._tracker is not None and self._tracker.tracker_id != node_id:
                    self._leave_tracker()
            return await self._join(*self._tracker_at, timeout) if self._tracker_at else ""

        return self._on_node(lambda background: background.run(link(), timeout + CONNECT_SECONDS))

    async def _join(self, host: str, port: int, timeout: float) -> str:
        """Join the tracker and return its name. After a failure its key is forgotten, so another may answer later."""
        where = f"tracker {host_and_port(host, port)}"
        before = self._transport.counters.refusals.copy()
        is_new = self._tracker is None
        if is_new:
            for peer in tuple(self._disconnected):
                self._readmit(peer)
        try:
            return await self._become_member(host, port, where, before, timeout)
        except NotConnected:
            if is_new:
                self._leave_tracker()
            raise

    async def _become_member(self, host: str, port: int, where: str, before: Counter[str], timeout: float) -> str:
        try:
            async with asyncio.timeout(timeout):
                await self._follow_tracker(host, port)
                if self._tracker_watch is None:
                    self._tracker_watch = asyncio.create_task(self._watch_tracker(host, port))
                while self._tracker is not None and not self._tracker.joined:
                    if why := self._hopeless_since(before):
                        raise NotConnected(f"{where}: {why}")
                    if self._tracker.trouble:
                        raise NotConnected(f"{where}: {self._tracker.trouble}")
                    link = self._transport.live_link(self._tracker.tracker_id)
                    if link is not None and link.hello is not None and link.hello.role is not Role.TRACKER:
                        raise NotConnected(f"{where}: a peer answers there, no tracker; accepted: connect(host, port)")
                    await asyncio.sleep(_POLL_SECONDS)
        except TimeoutError:
            raise NotConnected(f"{where}: not joined after {timeout:g} s") from None
        except (OSError, PeerFault) as error:
            raise NotConnected(f"{where}: {error}") from None
        link = None if self._tracker is None else self._transport.live_link(self._tracker.tracker_id)
        return link.hello.name if link is not None and link.hello is not None else ""

    async def _watch_tracker(self, host: str, port: int) -> None:
        while True:
            await asyncio.sleep(TRACKER_CHECK_SECONDS)
            with suppress(OSError, PeerFault):  # TimeoutError is an OSError
                async with asyncio.timeout(CONNECT_SECONDS):
                    await self._follow_tracker(host, port)

    async def _follow_tracker(self, host: str, port: int) -> None:
        """Start a client for the key that answers at the address, unless one has it. Raises OSError, PeerFault.

        A tracker without a folder has a new key at each start. Unless one is pinned, any key will do: peers sign
        their own records.
        """
        if self._tracker is not None and self._transport.live_link(self._tracker.tracker_id) is not None:
            return
        node_id, own_host = await self._who_is(host, port)
        if self._tracker_key not in (None, node_id):
            raise PeerFault("wrong-key", f"its node id is {node_id.hex()}, not the one given to connect")
        if self._tracker is not None and self._tracker.tracker_id == node_id:
            return
        self._stop_tracker_client()
        if self._transport.hello.host:
            own_host = self._transport.hello.host
        chain_id = self._node.chain.chain_id
        tracker = PeerAddress(node_id, host, port)
        membership = Membership(tracker, chain_id, self.name, b"", own_host, self._transport.port)
        self._host.tracker_handler = self._tracker = TrackerClient(
            membership, self.identity.signer, self._transport, self._store, usefulness=self._host.usefulness
        )
        self._tracker.start()
        # The link may be older than the client, and is then not reported to it.
        link = self._transport.live_link(node_id)
        if link is not None and link.hello is not None and link.hello.role is Role.TRACKER:
            self._tracker.on_tracker_up(link.hello)

    async def _connect(self, host: str, port: int, node_id: bytes | None, timeout: float) -> str:
        before = self._transport.counters.refusals.copy()
        try:
            async with asyncio.timeout(timeout):
                node_id = node_id or (await self._who_is(host, port))[0]
                if node_id == self.node_id:
                    raise NotConnected(f"{host}:{port} is this peer itself")
                self._readmit(node_id)
                self._transport.want(PeerAddress(node_id, host, port))
                while (link := self._transport.live_link(node_id)) is None or link.hello is None:
                    if why := self._hopeless_since(before):
                        self._transport.unwant(node_id)
                        raise NotConnected(f"{host}:{port}: {why}")
                    await asyncio.sleep(_POLL_SECONDS)
                return link.hello.name
        except TimeoutError:
            why = ""
            if node_id is not None:
                if self._transport.obstacles().get(node_id, "").startswith("refused-banned"):
                    why = ": it has disconnected or banned this peer; after a disconnect, call connect there"
                self._transport.unwant(node_id)
            raise NotConnected(f"no link with {host}:{port} after {timeout:g} s{why}") from None
        except (OSError, PeerFault) as error:
            raise NotConnected(f"{host}:{port}: {error}") from None

    def _readmit(self, peer: bytes) -> None:
        """Undo `disconnect` for a peer; a ban for misbehaviour stays."""
        if peer in self._disconnected:
            self._disconnected.remove(peer)
            self._exchange.allow(peer)
            self._transport.unwant(peer)  # a dial may be waiting for the end of the ban
            self._transport.unban(peer)

    def _hopeless_since(self, before: Counter[str]) -> str:
        """Describe the first new permanent refusal; empty if there is none."""
        new = self._transport.counters.refusals - before
        return next((f"{reason}: {_HOPELESS[reason]}" for reason in new if reason in _HOPELESS), "")

    async def _who_is(self, host: str, port: int) -> tuple[bytes, str]:
        """Return the authenticated node id at the address, and our own address. Raises OSError, PeerFault."""
        context = context_for(self.identity.seed, server=False)
        _, writer = await asyncio.open_connection(host, port, ssl=context, server_hostname="raclette")
        try:
            key = node_id_of(writer.get_extra_info("ssl_object").getpeercert(binary_form=True))
            return key, str(writer.get_extra_info("sockname")[0])
        finally:
            writer.close()

    def disconnect(self, who: str | bytes | None = None) -> int:
        """Disconnect a peer by name or node id, or all peers and the tracker; return the number of links cut.

        A named peer is refused until `connect` names it or joins the tracker anew. Without a name, all threads stop and
        every link is refused until `connect`; the chain can still be read, and `add_data` resumes mining.
        """
        if who is not None:
            return self._on_node(lambda background: background.call(lambda: self._disconnect(who)), lambda: 0)
        self._background.check_thread()
        with self._switch:
            count = len(self.peers)
            self._stop()
            self._is_offline = True
            return count

    def _disconnect(self, who: str | bytes) -> int:
        hellos = [link.hello for link in self._transport.links() if link.hello.role is Role.NODE]
        cut = [hello.node_id for hello in hellos if who in (hello.name, hello.node_id)]
        # A peer that is discovered but not linked yet would be dialled within a second.
        for peer in {*cut, *self._exchange.named(who), *([who] if isinstance(who, bytes) else [])}:
            self._ban(peer)
            self._disconnected.add(peer)
        return len(cut)

    def _ban(self, peer: bytes) -> None:
        self._exchange.avoid(peer)
        self._transport.unwant(peer)
        self._transport.drop(peer, "disconnected", DISCONNECT_BAN)

    def _leave_tracker(self) -> None:
        """Tell the tracker that we leave; `connect()` joins it again."""
        if self._tracker_watch is not None:
            self._tracker_watch.cancel()
            self._tracker_watch = None
        self._stop_tracker_client()

    def _stop_tracker_client(self) -> None:
        if self._tracker is not None:
            self._tracker.stop()
            self._transport.unwant(self._tracker.tracker_id)
            self._host.tracker_handler = self._tracker = None

    @property
    def peers(self) -> list[Neighbour]:
        """The peers that this one is linked with."""
        links = self._on_node(lambda background: background.call(self._transport.links), lambda: ())
        return [
            Neighbour(link.hello.name, link.hello.node_id, link.address)
            for link in links
            if link.hello.role is Role.NODE
        ]

    @property
    def peer_list(self) -> list[Neighbour]:
        """The same as `peers`."""
        return self.peers

    # Data

    def add_data(self, value: Any, *, wait: bool = False, timeout: float = 30.0) -> Answer:
        """Sign a JSON value and broadcast it. Raises Misuse (not JSON; another ledger).

        On return it is in the mempool, and on disk if there is a folder. RETRY: the mempool is full. INVALID: a
        duplicate, or the rule forbids it after the chain and the mempool.

        With `wait`, return the `outcome` once a block contains the value, a conflicting one has won, or `timeout`
        seconds have passed.
        """
        if traits_of(self.genesis.ledger).model != "entries":
            raise Misuse(f"the ledger {self.genesis.ledger!r} keeps no data; accepted: `submit` of its transactions")
        raw = sign_entry(self.identity.account, chain_id=self.genesis.chain_id, data=encode_value(value))
        answer = self.submit(raw)
        if not wait or not answer:
            return answer
        self.wait(answer, timeout=timeout)
        return self.outcome(answer)

    def submit(self, raw: bytes) -> Answer:
        """Submit a raw transaction of the ledger."""
        return self._on_node(lambda background: background.run(self._submit(raw)))

    async def _submit(self, raw: bytes) -> Answer:
        objection = validation.objection_to(self._node, raw)
        if objection is not None:
            return objection
        try:
            answer = Answer(Status.ACCEPTED, "", await self._host.submit(raw))
        except Refused as refusal:
            return Answer.refused(refusal)
        self._submitted[answer.hash] = raw
        if len(self._submitted) > SUBMITTED_MAX:
            del self._submitted[next(iter(self._submitted))]
        return answer

    def get_data(self, number: int | None = None) -> list[Record]:
        """Return all records, oldest first, or one block's. Raises Misuse (no such block; another ledger)."""
        return self._read(lambda: reading.records(self._node.view, number))

    def query(self, path: str, *arguments: Any) -> Any:
        """Run a ledger query on the head's state. Raises Misuse."""
        return self._read(
            lambda: self._ledger.query(path, arguments, self._node.chain.state(self._node.view.head.hash))
        )

    # The chain

    @property
    def head(self) -> Header:
        """The newest block's header."""
        return self._read(lambda: self._node.view.head)

    @property
    def blocks(self) -> list[Block]:
        """All blocks of the head's branch, genesis first."""
        return self._read(lambda: [Block.of(block, self._ledger.decode) for block in reading.blocks(self._node.view)])

    def to_json(self) -> str:
        """Return the whole chain as JSON text, for `Blockchain.load_json`."""
        return self._read(lambda: reading.write(self._node.view, self.genesis))

    def blockchain(self) -> Blockchain:
        """Return a verified, independent copy of the chain."""
        return Blockchain.load_json(self.to_json(), valid=self.valid, identity=self.identity)

    def add_block(self, block: chain_block.Block, certificate: bytes = b"") -> Answer:
        """Verify a block from elsewhere and take it in; the engine decides whether it becomes the head."""
        plain = chain_block.Block(block.header, block.transactions)

        def offer() -> Answer:
            return validation.offer(self._node, plain, certificate, self._host.now(), self._host.take)

        return self._on_node(lambda background: background.call(offer))

    def _take_over(self, chain: Blockchain) -> None:
        for block in chain.blocks[1:]:
            certificate = chain.view.certificate(block.hash)
            answer = validation.offer(self._node, block, certificate, self._host.now(), self._host.take, kept=True)
            if not answer:
                raise Misuse(f"chain: block {block.number}: {answer.reason}")

    # Waiting

    def wait(self, answer: Answer, *, timeout: float = 30.0) -> bool:
        """Wait until the accepted data is in a block. Under proof of work a longer branch may still replace that.

        Returns False after `timeout` seconds, or once no block can contain it; `outcome` has the reason.
        """
        outcomes: list[Answer] = []

        def is_decided() -> bool:
            outcomes.append(self.outcome(answer))
            return outcomes[-1].reason != _PENDING

        return self.wait_until(is_decided, timeout=timeout) and bool(outcomes[-1])

    def outcome(self, answer: Answer) -> Answer:
        """Return ACCEPTED if the data is in a block, RETRY if pending, INVALID if the chain now conflicts with it.

        A refusal is returned as it is, unless the same data has been accepted at another time.
        """
        return self._read(lambda: self._outcome(answer))

    def _outcome(self, answer: Answer) -> Answer:
        view, transaction_hash = self._node.view, answer.hash
        if transaction_hash and (view.locate(transaction_hash) is not None or self._has_block(answer)):
            return Answer(Status.ACCEPTED, "", transaction_hash)
        if not answer and transaction_hash not in self._node.mempool:
            return answer
        raw = self._submitted.get(transaction_hash)
        objection = None if raw is None else validation.objection_after_head(self._node, raw)
        if objection is not None and objection.status is Status.INVALID:
            return objection
        return Answer(Status.RETRY, _PENDING, transaction_hash)

    def _has_block(self, answer: Answer) -> bool:
        """Return whether this is an answer of `add_block` for a block that the node has."""
        return bool(answer) and self._node.chain.header(answer.hash) is not None

    def wait_until(self, condition: Callable[[], bool], *, timeout: float = 30.0) -> bool:
        """Wait until `condition()` holds, checked after each new head. False on timeout (seconds) or close."""
        deadline = time.monotonic() + timeout
        while True:
            seen = self._seen
            try:
                if condition():
                    return True
                if self._is_stopped and self._read(lambda: len(self._node.mempool)):
                    self._on_node(lambda _: None)  # after `disconnect()`, resume mining
            except NotRunning:
                return False
            # The condition was asked without the lock: it may itself wait for the peer's thread, which needs the lock.
            if not self._wait_for_news(seen, deadline - time.monotonic()):
                return False

    def _wait_for_news(self, seen: int, seconds: float) -> bool:
        with self._news:
            return self._news.wait_for(lambda: self._seen != seen, seconds)

    async def _tell_news(self) -> None:
        async for _ in self._host.subscribe(NewHead):
            self._tell()

    def _tell(self) -> None:
        with self._news:
            self._seen += 1
            self._news.notify_all()
