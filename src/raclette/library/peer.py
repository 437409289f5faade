"""`Peer`: a live node for a small program, with encrypted links, gossip, sync and mining on its own thread.

It is the node of `raclette node` with the ledger `data` and the program's rule. All methods are thread-safe. `close`,
the end of a `with` block or the program's exit disconnects it and stops the thread.
"""

import asyncio
import atexit
import threading
import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any, NamedTuple

import structlog

from raclette.chain.block import Block
from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.ledgers import traits_of
from raclette.ledgers.data import sign_entry
from raclette.library import reading, validation
from raclette.library.answer import Answer, Status
from raclette.library.background_loop import Background, NotConnected, NotRunning
from raclette.library.blockchain import Blockchain
from raclette.library.genesis import identity_of, make_genesis, make_ledger, recall_genesis
from raclette.library.identity import Identity
from raclette.library.values import Record, Valid, encode_value
from raclette.live.addresses import host_and_port, parse_host_port
from raclette.live.host import HostSettings, LiveHost, stop_and_flush
from raclette.live.logs import set_up_logs
from raclette.live.miner.driver import Miner
from raclette.live.peer_exchange import PeerExchange
from raclette.live.tracker.client import Membership, TrackerClient
from raclette.live.transport.contract import PeerAddress, Role
from raclette.live.transport.controls import check_name
from raclette.live.transport.tls import context_for, node_id_of
from raclette.live.transport.tls_transport import TlsTransport
from raclette.node.host import NewHead
from raclette.node.node import NodeConfig, open_node
from raclette.primitives.errors import ConfigError, DecodeError, Misuse, PeerFault, Refused
from raclette.primitives.signing import NODE_ID_BYTES, Ed25519Verifier
from raclette.primitives.units import SECOND
from raclette.protocols import find_protocol
from raclette.store.contract import Store
from raclette.store.database import open_store
from raclette.store.memory import MemoryStore

_log = structlog.get_logger(room="peer")

CONNECT_SECONDS = 10.0
# Ban of a peer after `disconnect`: it has learned this peer's address, and would dial it at once.
DISCONNECT_BAN = 60 * SECOND
_POLL_SECONDS = 0.01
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
        if not structlog.is_configured():
            set_up_logs("warning")
        self._folder = None if folder is None else Path(folder)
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
        self._where = (host, port)
        self._tracker_at = _tracker_address(tracker)
        self._active = active
        self._tracker: TrackerClient | None = None
        # Peers that `disconnect` has banned.
        self._disconnected: set[bytes] = set()
        # hash -> bytes of what was accepted here: to say later why no block contains it.
        self._submitted: dict[bytes, bytes] = {}
        self._news = threading.Condition()
        self._seen = 0  # heads that have come
        self._background = Background(name)
        try:
            self._background.run(self._start(chain))
        except BaseException:
            self._background.close()
            raise
        atexit.register(self.close)

    # Start and stop

    async def _start(self, chain: Blockchain | None) -> None:
        identity = identity_of(self.genesis, self._ledger)
        self._store: Store = (
            MemoryStore()
            if self._folder is None
            else open_store(self._folder / "db", identity.chain_id, identity.genesis_hash)
        )
        async with AsyncExitStack() as ending:
            ending.callback(self._store.close)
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
            self._transport = TlsTransport(self.identity.seed, identity, listen=self._where, name=self.name)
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
            await self._host.start()
            self._exchange.start()
            ending.callback(self._exchange.stop)
            ending.callback(self._leave_tracker)
            ending.callback(asyncio.get_running_loop().create_task(self._tell_news()).cancel)
            if chain is not None:
                self._take_over(chain)
            self._ending = ending.pop_all()

    def close(self) -> None:
        """Stop mining, disconnect, close the store and stop the thread. Idempotent."""
        self._background.close(self._ending.aclose)
        atexit.unregister(self.close)
        self._tell()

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
        return self._where[0], self._transport.port

    def connect(
        self, host: str = "", port: int = 0, node_id: bytes | None = None, *, timeout: float = CONNECT_SECONDS
    ) -> str:
        """Link with the peer at `host` and `port`, and dial it again whenever the link is lost. Return its name.

        Without an address, join the tracker and link with the peers that it names; return the tracker's name. Peers
        tell each other their addresses, so one link is enough to find all. Without `node_id`, the key that answers at
        the address is taken for the right one, and no other from then on. Raises NotConnected with the reason: no
        answer, or a peer of another chain or rule."""
        if node_id is not None and len(node_id) != NODE_ID_BYTES:
            raise Misuse(f"a node id has {NODE_ID_BYTES} bytes, not {len(node_id)}")
        if not host:
            if not self._tracker_at:
                raise Misuse("connect: no address, and this peer has no tracker; accepted: host and port, or tracker=")
            return self._background.run(self._join(*self._tracker_at, timeout), timeout + CONNECT_SECONDS)
        return self._background.run(self._connect(host, port, node_id, timeout), timeout + CONNECT_SECONDS)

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
                if self._tracker is None:
                    self._tracker = await self._make_tracker_client(host, port)
                    self._host.tracker_handler = self._tracker
                    self._tracker.start()
                    # The link outlives `disconnect`, and is not reported to the new client.
                    link = self._transport.live_link(self._tracker.tracker_id)
                    if link is not None and link.hello is not None and link.hello.role is Role.TRACKER:
                        self._tracker.on_tracker_up(link.hello)
                while not self._tracker.joined:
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
        link = self._transport.live_link(self._tracker.tracker_id)
        return link.hello.name if link is not None and link.hello is not None else ""

    async def _make_tracker_client(self, host: str, port: int) -> TrackerClient:
        """Create a client that announces our address towards the tracker. Raises OSError, PeerFault."""
        node_id, own_host = await self._who_is(host, port)
        if self._transport.hello.host:
            own_host = self._transport.hello.host
        chain_id = self._node.chain.chain_id
        tracker = PeerAddress(node_id, host, port)
        membership = Membership(tracker, chain_id, self.name, b"", own_host, self._transport.port)
        return TrackerClient(
            membership, self.identity.signer, self._transport, self._store, usefulness=self._host.usefulness
        )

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

        These peers are then refused for a minute, or until `connect` names them or joins the tracker anew.
        """
        return self._background.call(lambda: self._disconnect(who))

    def _disconnect(self, who: str | bytes | None) -> int:
        if who is None and self._tracker is not None:
            self._leave_tracker()
        hellos = [link.hello for link in self._transport.links() if link.hello.role is Role.NODE]
        cut = [hello.node_id for hello in hellos if who in (None, hello.name, hello.node_id)]
        # Peers that are discovered but not linked yet would be dialled within a second.
        for peer in {*cut, *(known for known in self._exchange.known if who in (None, known))}:
            self._exchange.avoid(peer)
            self._transport.unwant(peer)
            self._transport.drop(peer, "disconnected", DISCONNECT_BAN)
            self._disconnected.add(peer)
        for wanted in self._transport.wanted:
            if who is None or who == wanted.node_id:
                self._transport.unwant(wanted.node_id)
        return len(cut)

    def _leave_tracker(self) -> None:
        """Tell the tracker that we leave; `connect()` joins it again."""
        if self._tracker is not None:
            self._tracker.stop()
            self._transport.unwant(self._tracker.tracker_id)
            self._host.tracker_handler = self._tracker = None

    @property
    def peers(self) -> list[Neighbour]:
        """The peers that this one is linked with."""
        links = self._background.call(self._transport.links)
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

    def add_data(self, value: Any) -> Answer:
        """Sign a JSON value and broadcast it. Raises Misuse (not JSON; another ledger).

        On return it is in the mempool, and on disk if there is a folder. RETRY: the mempool is full. INVALID: a
        duplicate, or the rule forbids it after the chain and the mempool.
        """
        if traits_of(self.genesis.ledger).model != "entries":
            raise Misuse(f"the ledger {self.genesis.ledger!r} keeps no data; accepted: `submit` of its transactions")
        return self.submit(sign_entry(self.identity.account, chain_id=self.genesis.chain_id, data=encode_value(value)))

    def submit(self, raw: bytes) -> Answer:
        """Submit a raw transaction of the ledger."""
        return self._background.run(self._submit(raw))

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
        return self._background.call(lambda: reading.records(self._node.view, number))

    def query(self, path: str, *arguments: Any) -> Any:
        """Run a ledger query on the head's state. Raises Misuse."""
        chain, ledger = self._node.chain, self._ledger
        return self._background.call(lambda: ledger.query(path, arguments, chain.state(chain.head.hash)))

    # The chain

    @property
    def head(self) -> Header:
        """The newest block's header."""
        return self._background.call(lambda: self._node.view.head)

    @property
    def blocks(self) -> list[Block]:
        """All blocks of the head's branch, genesis first."""
        return self._background.call(lambda: reading.blocks(self._node.view))

    def to_json(self) -> str:
        """Return the whole chain as JSON text, for `Blockchain.load_json`."""
        return self._background.call(lambda: reading.write(self._node.view, self.genesis))

    def blockchain(self) -> Blockchain:
        """Return a verified, independent copy of the chain."""
        return Blockchain.load_json(self.to_json(), valid=self.valid, identity=self.identity)

    def add_block(self, block: Block, certificate: bytes = b"") -> Answer:
        """Verify a block from elsewhere and take it in; the engine decides whether it becomes the head."""
        return self._background.call(
            lambda: validation.offer(self._node, block, certificate, self._host.now(), self._host.take)
        )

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
            return outcomes[-1].status is not Status.RETRY

        return self.wait_until(is_decided, timeout=timeout) and bool(outcomes[-1])

    def outcome(self, answer: Answer) -> Answer:
        """Return ACCEPTED if the data is in a block, RETRY if pending, INVALID if the chain now conflicts with it."""
        return self._background.call(lambda: self._outcome(answer.hash))

    def _outcome(self, transaction_hash: bytes) -> Answer:
        if self._node.view.locate(transaction_hash) is not None:
            return Answer(Status.ACCEPTED, "", transaction_hash)
        raw = self._submitted.get(transaction_hash)
        objection = None if raw is None else validation.objection_after_head(self._node, raw)
        if objection is not None and objection.status is Status.INVALID:
            return objection
        return Answer(Status.RETRY, "waits for a block", transaction_hash)

    def wait_until(self, condition: Callable[[], bool], *, timeout: float = 30.0) -> bool:
        """Wait until `condition()` holds, checked after each new head. False on timeout (seconds) or close."""
        deadline = time.monotonic() + timeout
        while True:
            seen = self._seen
            try:
                if condition():
                    return True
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
