"""`Peer`: a live node for a small program, with encrypted links, gossip, sync and mining on its own thread.

Programs use it to share a log of JSON *values* through blocking, thread-safe calls. `add_data` signs a value as a
transaction, and every peer checks it with the *rule*, the program's function `valid`. An accepted value is only
pending: it either gets into a block, or has *lost*, because the rule refuses it after a value that got in first.
Before a peer closes, also at the program's exit, it *delivers*: it waits until other peers have its values in a block.

`Peer` is a facade over the asynchronous node of `raclette node`:

- `_links` manages the connections, including that to the *tracker*, a server at which peers find each other.
- `_live` owns the node's thread and event loop (`background`), the state machine (`node`), the driver that gives it
  time and I/O (`host`, not to be confused with a network address), and the record of each value's outcome (`fates`).

`disconnect()` stops the node's thread without closing the peer. There are three ways to reach the node:

- `_live.call(function)` runs on the node's thread. It restarts a stopped node, unless `if_stopped` supplies the result.
- `_live.run(work)` is like `call`, but `work` gets the background loop and submits a coroutine to it.
- `_live.read(function)` never restarts the node. If that is stopped, `function` runs on the caller's thread.
"""

import atexit
import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from pathlib import Path
from threading import TIMEOUT_MAX
from typing import Any

from raclette.chain import block as chain_block
from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.ledgers import traits_of
from raclette.ledgers.data import sign_entry
from raclette.library import reading, validation
from raclette.library.answer import Answer, Status, Undecided
from raclette.library.background_loop import CALL_SECONDS_MAX
from raclette.library.block import Block
from raclette.library.blockchain import Blockchain
from raclette.library.design_advice import WithoutDataCrit
from raclette.library.fates import CONTEST_MAX
from raclette.library.genesis import digest_of, identity_of, make_genesis, make_ledger, recall_genesis
from raclette.library.hashes import Hash, read_hash
from raclette.library.identity import Identity
from raclette.library.peer_lag import Lag
from raclette.library.peer_links import Neighbour, PeerLinks
from raclette.library.peer_node import PeerNode
from raclette.library.peer_transport import CONNECT_SECONDS
from raclette.library.values import Record, Valid, encode_value
from raclette.live.addresses import parse_host_port
from raclette.live.logs import Logger
from raclette.live.peer_addresses import LOOPBACK
from raclette.live.transport.controls import check_name
from raclette.node.config import node_config
from raclette.primitives.errors import ConfigError, DecodeError, Misuse, Refused, StoreRefused
from raclette.primitives.signing import Ed25519Verifier
from raclette.primitives.units import SECOND
from raclette.protocols import find_protocol
from raclette.store.contract import Store
from raclette.store.database import open_store
from raclette.store.memory import MemoryStore
from raclette.store.slow_work_notice import disable_notice

__all__ = ["Peer"]


_log = Logger("peer")

# True while the caller is inside `wait_until`, whose timeout a read must not exceed.
_is_polling = ContextVar("is_polling", default=False)

# How long `close` and `disconnect` wait by default for this peer's values to reach another peer.
DELIVERY_SECONDS = 10.0


@contextmanager
def _explaining_folder() -> Iterator[None]:
    """Add advice for the library's users to a permanent error from opening the data folder."""
    try:
        yield
    except StoreRefused as refusal:
        if refusal.may_pass:  # the error is temporary
            raise
        raise StoreRefused(
            f"{refusal}. Only one Peer at a time can use a folder, and the rule's name (the `valid` function) and the "
            "chain's parameters must be the same as on the first run. Restore them, close an earlier Peer (a "
            "notebook cell or a web server's reloader may have left one open), or use another folder"
        ) from None


class Peer(WithoutDataCrit):  # the base only warns if a program assigns `data_crit` instead of passing `valid`
    """A network participant that adds data, stores the chain and mines or votes. It starts when created.

    An `Answer` is true if the input was accepted; otherwise `reason` says why not.
    """

    def __init__(
        self,
        name: str | None = None,
        *,
        valid: Valid | None = None,
        genesis: Genesis | None = None,
        protocol: str = "nakamoto",
        parameters: Mapping[str, Any] | None = None,
        members: Sequence[bytes] = (),
        identity: Identity | None = None,
        folder: str | Path | None = None,
        chain: Blockchain | None = None,
        host: str | None = None,
        port: int = 0,
        active: bool = True,
        tracker: str | tuple[str, int] = "",
        wait: bool = False,
    ) -> None:
        """Start a peer that listens at `host` and `port` (0: any). Raises ConfigError, StoreRefused, StoreDamaged.

        `valid`, `genesis`, `protocol`, `parameters` and `members` are as in `Blockchain` and must be equal at all
        peers. `folder` stores key and chain (default: memory). `chain` is one to start from. Without `active` it
        neither mines nor votes. `tracker` ("host:port" or a tuple) is where `connect()` asks for peers. With `wait`,
        `add_data` returns after the block unless its call says otherwise.

        Without `host` it listens on loopback, and on all interfaces once it joins a tracker that other machines can
        reach.
        """
        if name is None:
            raise TypeError('Peer() lacks its name; write, for example, Peer("ann", valid=rule, tracker=(host, port))')
        try:
            self.name = check_name(name)
        except DecodeError as error:
            raise ConfigError(f"name: {error.detail}") from None
        disable_notice()  # the store must not report slow work on the program's standard error
        self._folder = None if folder is None else Path(folder).absolute()
        self.identity = identity or (Identity() if self._folder is None else Identity.kept_in(self._folder))  # keys
        if chain is not None:
            genesis = genesis or chain.genesis
            valid = valid or chain.valid
        self.valid = valid
        self.genesis = genesis or make_genesis(valid, protocol, parameters, members)
        self._ledger = make_ledger(self.genesis, valid)
        if genesis is None and self._folder is not None:
            # The folder may hold a chain of an early release, whose genesis did not write out the protocol's
            # recommended parameters. `recall_genesis` picks the genesis that matches the stored chain.
            legacy_genesis = make_genesis(valid, protocol, parameters, members, written_out=False)
            with _explaining_folder():
                self.genesis = recall_genesis(self._folder / "db", self.genesis, legacy_genesis, self._ledger)
            self._ledger = make_ledger(self.genesis, valid)  # again, since the genesis may have changed
        if parameters:  # warn if the program's own protocol parameters are unsafe
            for caution in find_protocol(self.genesis.protocol).cautions(self.genesis.protocol_parameters):
                _log.warning("unsafe-genesis", what=caution)
        self._waits = wait  # the default for `wait` in `add_data`
        chain_identity = identity_of(self.genesis, self._ledger)  # chain id and genesis hash; not a key
        self._links = PeerLinks(
            self.name, self.identity, chain_identity, tracker, has_host=host is not None, rule_digest=digest_of(valid)
        )
        config = node_config(
            self.genesis,
            self.identity.signer,
            self.identity.account.address,
            Ed25519Verifier(),
            # A peer starts alone, and must mine for a program that never calls `connect`.
            has_peers=False,
            active=active,
            ledger=self._ledger,
            # A node normally stops voting if others have votes of its key that its store lacks, since it might
            # contradict them. But a peer may keep its key without a database, and has no command to resume voting.
            seeks_unknown_votes=False,
        )
        with _explaining_folder():
            store: Store = (
                MemoryStore()
                if self._folder is None
                else open_store(self._folder / "db", chain_identity.chain_id, chain_identity.genesis_hash)
            )
        listen = (LOOPBACK if host is None else host, port)
        try:
            self._live = PeerNode(self.name, config, store, self._folder, self._links, listen)
            self._live.launch(lambda: self._take_over(chain))  # copies `chain` once the node has started
        except BaseException:
            store.close()
            raise
        atexit.register(self._close_at_exit)

    def close(self, *, timeout: float | None = DELIVERY_SECONDS) -> None:
        """Deliver, disconnect, close the store and stop the thread. Idempotent.

        A peer that has connected first waits up to `timeout` seconds (None: without limit), or until Ctrl-C, for its
        values to be in a block at another peer, and at each that `connect` has named. It warns of those that are not.
        """
        if self._live.background.is_inherited:  # this is a forked process, and the node belongs to its parent
            return
        self._live.background.check_thread()  # raises on the node's own thread
        atexit.unregister(self._close_at_exit)
        self._live.close(math.inf if timeout is None else timeout)

    def _close_at_exit(self) -> None:
        with suppress(KeyboardInterrupt):
            self.close()

    def __enter__(self) -> Peer:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    # Peers

    @property
    def node_id(self) -> bytes:
        """The node's public id: 32 bytes."""
        return Hash(self.identity.node_id)

    @property
    def address(self) -> tuple[str, int]:
        """Where others `connect`: host and port."""
        return self._links.address(self._live.address)

    def connect(
        self, host: str = "", port: int = 0, node_id: bytes | str | None = None, *, timeout: float = CONNECT_SECONDS
    ) -> str:
        """Link with the peer at `host` and `port`, and dial it again whenever the link is lost. Return its name.

        Without an address, join the tracker and link with the peers that it names; return the tracker's name. Peers
        tell each other their addresses, so one link is enough to find all. Without `node_id`, any key that answers at
        the address is accepted, also a new one after a restart. With `node_id`, the link never accepts another key.
        Raises NotConnected with the reason: no answer, another key, or a peer of another chain or rule.

        It returns once it has fetched the peers' chain, or after `timeout` seconds; reads and `add_data` then warn.
        `host` may be an address of `peer_list`, with its port.

        After `disconnect()` it also accepts links again; without address and tracker it does only that.
        """
        expected_id = None if node_id is None else read_hash(node_id, "the node id")
        if ":" in host and not port:
            host, port = parse_host_port(host)
        # After `disconnect()` (`is_offline`), a call without address and tracker is valid.
        if not host and not self._links.tracker_at and not self._links.is_offline:
            raise Misuse(
                "connect: no address, and this peer has no tracker; pass host and port, or set tracker= in Peer()"
            )
        link = partial(self._links.connect, host, port, expected_id, timeout)
        # `link` keeps to `timeout` itself. The longer limit only guards against a stuck thread; TIMEOUT_MAX is the
        # longest wait that `threading` accepts.
        return self._live.run(lambda background: background.run(link(), min(timeout + CALL_SECONDS_MAX, TIMEOUT_MAX)))

    def disconnect(self, who: str | bytes | None = None, *, timeout: float | None = DELIVERY_SECONDS) -> int:
        """Disconnect a peer by name or node id, or all peers and the tracker; return the number of links cut.

        A named peer is refused until `connect` names it or joins the tracker anew. Without a name, the peer delivers as
        in `close`. Then all threads stop and every link is refused until `connect`; the chain can still be read, and
        `add_data` resumes mining.
        """
        if who is None:
            return self._live.go_offline(math.inf if timeout is None else timeout)
        self._live.call(self._live.report_head, if_stopped=lambda: None)  # tell the peers our head before the cut
        return self._live.call(lambda: self._links.disconnect(who), if_stopped=lambda: 0)

    @property
    def peers(self) -> list[Neighbour]:
        """The peers that this one is linked with."""
        return self._live.call(self._links.neighbours, if_stopped=list)

    @property
    def peer_list(self) -> list[Neighbour]:
        """The same as `peers`."""
        return self.peers

    @property
    def isolation(self) -> str:
        """The cause and the remedy while the peer has no link, although it knows that others run; else empty."""
        return self._live.call(self._links.isolation, if_stopped=lambda: "")

    @property
    def lag(self) -> Lag | None:
        """How far this peer is behind: `height`, `highest`, `is_fetching`. None if it knows of no missing block."""
        # A stopped node reports only the lag that an interrupted download has left (`unfinished`).
        monitor = self._links.monitor
        return self._live.call(
            lambda: monitor.lag(self._live.node), if_stopped=lambda: monitor.unfinished(self._live.node)
        )

    # Data

    def add_data(self, value: Any, *, wait: bool | None = None, timeout: float = 30.0) -> Answer:
        """Sign a JSON value and broadcast it. Raises Misuse (not JSON; another ledger).

        On return it is in the mempool, and on disk if there is a folder. RETRY: the mempool is full, or the peer is
        still fetching the chain. INVALID: a block has this value from this author, or the rule forbids it after the
        chain and the mempool. Repeating a pending value is ACCEPTED and adds nothing.

        With `wait` (default: that of `Peer`), return the `outcome` once a block contains the value, a conflicting one
        has won, or `timeout` seconds have passed.
        """
        if traits_of(self.genesis.ledger).model != "entries":  # a custom `genesis` may have a ledger of payments, say
            raise Misuse(
                f"the ledger {self.genesis.ledger!r} keeps no data records, so you cannot add a value; pass a signed "
                "transaction to `submit`"
            )
        raw = sign_entry(self.identity.account, chain_id=self.genesis.chain_id, data=encode_value(value))
        answer = self.submit(raw)
        should_wait = self._waits if wait is None else wait
        if not should_wait or not answer:
            return answer
        outcome = self._await_outcome(answer, timeout)
        # If the value is still undecided, read once more. Unlike the wait, this raises NotRunning on a closed peer.
        return self._live.read(lambda: self._live.fates.outcome(answer)) if isinstance(outcome, Undecided) else outcome

    def submit(self, raw: bytes) -> Answer:
        """Submit a raw transaction of the ledger."""
        return self._live.run(lambda background: background.run(self._submit(raw)))

    async def _submit(self, raw: bytes) -> Answer:
        try:
            transaction = self._live.node.decode(raw)
        except Refused as refusal:
            return Answer.refused(refusal)
        # The rule judges a value by the earlier ones, so first fetch the blocks that this peer is known to lack.
        if not await self._links.catch_up(CONNECT_SECONDS):
            why = "syncing: this peer is still fetching the chain; repeat the call"
            return Answer(Status.RETRY, why, transaction.hash)
        self._links.warn_if_stale(is_read=False)  # only logs; the submission goes ahead
        self._live.fates.submitted(transaction)  # track it as this program's, whichever key has signed it
        # Answer at once if it is pending already (ACCEPTED), or conflicts with a pending transaction.
        early_answer = validation.objection_to(self._live.node, raw)
        if early_answer is not None:
            return early_answer
        try:
            return Answer(Status.ACCEPTED, hash=await self._live.host.submit(raw))
        except Refused as refusal:
            return Answer.refused(refusal, transaction.hash)

    def get_data(self, number: int | None = None, *, timeout: float = CONNECT_SECONDS) -> list[Record]:
        """Return all records, oldest first, or one block's. Raises Misuse (no such block; another ledger).

        A peer that is fetching blocks waits up to `timeout` seconds. If it still has a `lag`, it logs a warning and
        returns the records that it has.
        """
        return self._read_synced(lambda: reading.records(self._live.node.view, number), timeout)

    def _read_synced[T](self, function: Callable[[], T], timeout: float = CONNECT_SECONDS) -> T:
        """Wait up to `timeout` seconds for missing blocks, warn if some remain, and return `function()`."""
        if _is_polling.get():
            return self._live.read(function)

        async def wait_and_read() -> T:
            await self._links.wait_for_blocks(timeout)
            self._links.warn_if_stale(is_read=True)
            return function()

        def read_stopped() -> T:
            self._links.warn_of_lag(self._links.monitor.unfinished(self._live.node))
            return function()

        return self._live.run(
            lambda background: background.run(wait_and_read(), min(timeout + CALL_SECONDS_MAX, TIMEOUT_MAX)),
            if_stopped=read_stopped,
        )

    def query(self, path: str, *arguments: Any) -> Any:
        """Run a ledger query on the head's state. Raises Misuse."""
        return self._read_synced(
            lambda: self._ledger.query(path, arguments, self._live.node.chain.state(self._live.node.view.head.hash))
        )

    # The chain

    @property
    def head(self) -> Header:
        """The newest block's header."""
        return self._live.read(lambda: self._live.node.view.head)

    @property
    def blocks(self) -> list[Block]:
        """All blocks of the head's branch, genesis first."""
        return self._read_synced(
            lambda: [Block.of(block, self._ledger.decode) for block in reading.blocks(self._live.node.view)]
        )

    def to_json(self) -> str:
        """Return the whole chain as JSON text, for `Blockchain.load_json`."""
        return self._read_synced(lambda: reading.write(self._live.node.view, self.genesis))

    def blockchain(self) -> Blockchain:
        """Return a verified, independent copy of the chain."""
        return Blockchain.load_json(self.to_json(), valid=self.valid, identity=self.identity)

    def add_block(self, block: chain_block.Block, certificate: bytes = b"") -> Answer:
        """Verify a block from elsewhere and take it in; the engine decides whether it becomes the head."""
        plain = chain_block.Block(block.header, block.transactions)  # without the library's additions to `Block`

        def offer() -> Answer:
            # The node does no I/O itself. `apply_effects` carries out what it asks for, such as sending messages.
            return validation.offer(
                self._live.node, plain, certificate, self._live.host.now(), self._live.host.apply_effects
            )

        return self._live.call(offer)

    def _take_over(self, chain: Blockchain | None) -> None:
        """Copy the blocks of the constructor's `chain` into the new node."""
        if chain is None:
            return
        node, host = self._live.node, self._live.host
        if pending := chain.view.mempool()["pending"]:
            _log.warning("pending-not-copied", name=self.name, count=pending)
        blocks = ((block, chain.view.certificate(block.hash)) for block in chain.blocks[1:])  # without the genesis
        if problem := validation.offer_chain(node, blocks, host.now, host.apply_effects):
            raise Misuse(f"chain: {problem}")

    # Waiting

    def wait(self, answer: Answer, *, timeout: float = 30.0) -> bool:
        """Wait until the accepted data is in a block. Under proof of work a longer branch may still replace that.

        Returns False after `timeout` seconds, or once no block can contain it; `outcome` has the reason.
        """
        return bool(self._await_outcome(answer, timeout))

    def _await_outcome(self, answer: Answer, timeout: float) -> Answer:
        """Poll `outcome` until it is decided. On timeout or close, return `Undecided`, a RETRY for a pending value."""
        outcome: Answer = Undecided.of(answer.hash)

        def is_decided() -> bool:
            nonlocal outcome
            outcome = self.outcome(answer)
            return not isinstance(outcome, Undecided)

        self.wait_until(is_decided, timeout=timeout)
        return outcome

    def outcome(self, answer: Answer) -> Answer:
        """Return ACCEPTED if the data is in a block, INVALID if this peer's value has lost, and else RETRY.

        A refusal is returned as it is, unless the same data has been accepted at another time. For a value that has
        just lost here, the call waits up to five seconds for the linked peers to agree.
        """
        fates, read = self._live.fates, self._live.read
        if not _is_polling.get():
            # A value that this node has dropped may still be mined by a peer. `fates` waits up to `CONTEST_MAX`
            # nanoseconds for the peers before it decides. Wait twice as long, so that its timer fires first.
            timeout_seconds = 2 * CONTEST_MAX / SECOND
            self.wait_until(lambda: not read(lambda: fates.awaits_peers(answer.hash)), timeout=timeout_seconds)
        return read(lambda: fates.outcome(answer))

    def wait_until(self, condition: Callable[[], bool], *, timeout: float = 30.0) -> bool:
        """Wait until `condition()` holds, checked after each new head. False on timeout (seconds) or close.

        Reads in the condition neither wait for missing blocks nor warn.
        """
        token = _is_polling.set(True)
        try:
            return self._live.wait_until(condition, timeout)
        finally:
            _is_polling.reset(token)
