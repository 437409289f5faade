"""`Tracker`: peer discovery service for one chain, on its own thread.

Peers register with a tracker, and learn each other's addresses from it. This class is a blocking wrapper for programs
without asyncio. Three parts run on an event loop in a `Background` thread: `TrackerMachine` has the logic,
`TlsTransport` has the sockets, and `TrackerHost` passes events between the two. `_start` builds them at each start.
"""

import asyncio
import atexit
import secrets
import socket
import sys
import threading
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from typing import Any

from raclette.chain.genesis import Genesis
from raclette.library.background_loop import Background, NotRunning
from raclette.library.genesis import identity_of, make_genesis, make_ledger, recall_genesis
from raclette.library.identity import Identity
from raclette.library.values import Valid
from raclette.live.addresses import host_and_port
from raclette.live.peer_addresses import LOOPBACK, WILDCARDS
from raclette.live.tracker.machine import TrackerLimits, TrackerMachine
from raclette.live.tracker.policy import NeighbourPolicy
from raclette.live.tracker.service import TrackerHost
from raclette.live.transport.contract import Role
from raclette.live.transport.tls_transport import TlsTransport
from raclette.primitives.randomness import Random
from raclette.store.contract import Store
from raclette.store.database import open_store
from raclette.store.memory import MemoryStore

PORT_DEFAULT = 7044


class Tracker:
    """The meeting point of a program's peers: `Peer(..., tracker="host:port").connect()` joins it.

    It belongs to one chain, so it is made from the same `valid`, `genesis` or `protocol` as the peers. It keeps no
    blocks and decides nothing; peers that know each other go on without it.
    """

    def __init__(
        self,
        host: str = LOOPBACK,
        port: int = PORT_DEFAULT,
        *,
        valid: Valid | None = None,
        genesis: Genesis | None = None,
        protocol: str = "nakamoto",
        parameters: Mapping[str, Any] | None = None,
        members: Sequence[bytes] = (),
        name: str = "tracker",
        folder: str | Path | None = None,
    ) -> None:
        """Prepare to listen at `host` and `port` (0: any). `folder` stores key and peers. Raises ConfigError.

        Only this machine can reach it, unless `host` is "0.0.0.0" or another address of the machine.
        """
        # Without a `genesis`, one is made from `valid` (the program's function that accepts or refuses a record), the
        # consensus `protocol`, its `parameters` and `members` (the validators' node ids). It only identifies the chain.
        self.genesis = genesis or make_genesis(valid, protocol, parameters, members)
        if genesis is None and folder is not None:  # the folder's chain may have the defaults of an earlier release
            former = make_genesis(valid, protocol, parameters, members, written_out=False)
            self.genesis = recall_genesis(Path(folder) / "db", self.genesis, former, make_ledger(self.genesis, valid))
        self._chain = identity_of(self.genesis, make_ledger(self.genesis, valid))  # chain id and genesis hash
        self._where = (host, port)  # as requested; `address` has the actual port
        self._name = name
        self._folder = None if folder is None else Path(folder).absolute()  # None: a new key at each start, no files
        self._background: Background | None = None  # the event loop's thread; None while not listening
        # Each start sets the following attributes. They outlast `close`, so failures and counters can still be read.
        # - `_transport`, `_host`: the `TlsTransport` and the `TrackerHost` (not a host name).
        # - `_running`: a task that finishes when `_host` stops or fails, and then sets `_ended`.
        # - `_ended`: the event on which `_serve` blocks the caller's thread.
        # - `_ending`: the exit stack with which `close` stops `_host` and closes the store.

    @property
    def address(self) -> tuple[str, int]:
        """Host and port at which it listens. Raises NotRunning."""
        if self._background is None:
            raise NotRunning("this tracker does not listen; call start_listening first")
        host, _ = self._where
        return host, self._transport.port

    @property
    def peer_list(self) -> list[str]:
        """Names of the peers that are members now."""
        if self._background is None:
            return []
        book = self._host.machine.book  # all who have joined, validators or not; `call` reads it on the loop's thread
        return self._background.call(lambda: sorted(book.record(node_id).name for node_id in book.listed()))

    def start_listening(self, *, wait: bool = False) -> None:
        """Start; return when peers can join. Raises ConfigError if the port is taken.

        With `wait`, print where it listens, serve until Ctrl-C or `close`, and then return closed. Without it, the
        tracker ends with its program.
        """
        if self._background is None:
            self._launch()
        if wait:
            self._serve()

    def _serve(self) -> None:
        """Block until Ctrl-C or the tracker's end, then close it. Raises the exception that ended it, if any."""
        host, port = self.address
        where = host_and_port(host, port)
        if host in WILDCARDS:
            where = f"port {port} of all addresses of this machine ({socket.gethostname()})"
        reach = '. Other machines need Tracker("0.0.0.0")' if host == LOOPBACK else ""
        try:
            with suppress(KeyboardInterrupt):
                print(f"{self._name} listens at {where}; Ctrl-C stops it{reach}", flush=True)
                self._ended.wait()
        finally:
            self.close()
        if self._host.failure is not None:
            raise self._host.failure

    def _launch(self) -> None:
        self._ended = threading.Event()
        self._background = Background(self._name)
        try:
            self._background.run(self._start())
        except BaseException:
            self._background.close()
            self._background = None
            raise
        atexit.register(self._close_at_exit)

    async def _start(self) -> None:
        """Open the store and start listening, on the loop's thread. Sets the attributes of a running tracker."""
        chain, folder = self._chain, self._folder
        identity = Identity() if folder is None else Identity.kept_in(folder)  # its `seed` is the private key
        store: Store = (
            MemoryStore() if folder is None else open_store(folder / "db", chain.chain_id, chain.genesis_hash)
        )
        async with AsyncExitStack() as cleanup:
            cleanup.callback(store.close)
            # Peers can observe the tracker's random choices, so these are not seeded from the private key.
            random = Random(secrets.randbits(64))
            _, port = self._where
            # A tracker that starts empty gives former peers `rejoin_time` to return before it calls its list complete.
            # With port 0 the system picks a port that no former peer knows, so there is nobody to wait for.
            limits = TrackerLimits() if port else TrackerLimits(rejoin_time=0)
            policy = NeighbourPolicy.parse("all")  # a new peer is told of all others
            machine = TrackerMachine(store, chain.chain_id, policy, random, limits)
            self._transport = TlsTransport(identity.seed, chain, listen=self._where, name=self._name, role=Role.TRACKER)
            self._host = TrackerHost(machine, self._transport, store)
            cleanup.push_async_callback(self._host.stop)
            await self._host.start()
            self._running = asyncio.create_task(self._host.wait())
            self._running.add_done_callback(lambda _: self._ended.set())
            self._ending = cleanup.pop_all()  # the start has succeeded, so `close` takes over the cleanup

    def close(self) -> None:
        """Stop listening. Idempotent."""
        if (background := self._background) is not None:
            background.close(self._ending.aclose)
            self._background = None
            atexit.unregister(self._close_at_exit)

    def _close_at_exit(self) -> None:
        """Close when the program ends. If no peer ever connected, its author has probably forgotten `wait=True`."""
        if self._background is not None and self._background.is_inherited:
            return  # this is a forked child, and the tracker belongs to its parent
        self.close()
        if not self._transport.counters.links_made:
            advice = "to keep it serving, call start_listening(wait=True)"
            print(f"{self._name} ends with its program, before any peer has joined; {advice}", file=sys.stderr)

    def __enter__(self) -> Tracker:
        self.start_listening()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
