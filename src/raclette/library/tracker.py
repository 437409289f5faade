"""`Tracker`: peer discovery service for one chain, on its own thread."""

import atexit
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

from raclette.chain.genesis import Genesis
from raclette.library.background_loop import Background, NotRunning
from raclette.library.genesis import identity_of, make_genesis, make_ledger
from raclette.library.identity import Identity
from raclette.library.values import Valid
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
        host: str = "0.0.0.0",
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
        """Prepare to listen at `host` and `port` (0: any). `folder` stores key and peers. Raises ConfigError."""
        self.genesis = genesis or make_genesis(valid, protocol, parameters, members)
        self._chain = identity_of(self.genesis, make_ledger(self.genesis, valid))
        self._where, self._name = (host, port), name
        self._folder = None if folder is None else Path(folder).absolute()
        self._background: Background | None = None

    @property
    def address(self) -> tuple[str, int]:
        """Host and port at which it listens. Raises NotRunning."""
        if self._background is None:
            raise NotRunning("this tracker does not listen; call start_listening first")
        return self._where[0], self._transport.port

    @property
    def peer_list(self) -> list[str]:
        """Names of the peers that are members now."""
        if self._background is None:
            return []
        book = self._host.machine.book
        return self._background.call(lambda: sorted(book.record(node_id).name for node_id in book.listed()))

    def start_listening(self) -> None:
        """Start; return when peers can join. Raises ConfigError if the port is taken."""
        if self._background is not None:
            return
        self._background = Background(self._name)
        try:
            self._background.run(self._start())
        except BaseException:
            self._background.close()
            self._background = None
            raise
        atexit.register(self.close)

    async def _start(self) -> None:
        chain, folder = self._chain, self._folder
        identity = Identity() if folder is None else Identity.kept_in(folder)
        store: Store = (
            MemoryStore() if folder is None else open_store(folder / "db", chain.chain_id, chain.genesis_hash)
        )
        async with AsyncExitStack() as ending:
            ending.callback(store.close)
            random = Random(int.from_bytes(identity.seed[:8], "big"))
            machine = TrackerMachine(store, chain.chain_id, NeighbourPolicy.parse("all"), random, TrackerLimits())
            self._transport = TlsTransport(identity.seed, chain, listen=self._where, name=self._name, role=Role.TRACKER)
            self._host = TrackerHost(machine, self._transport, store)
            ending.push_async_callback(self._host.stop)
            await self._host.start()
            self._ending = ending.pop_all()

    def close(self) -> None:
        """Stop listening. Idempotent."""
        if self._background is not None:
            self._background.close(self._ending.aclose)
            self._background = None
            atexit.unregister(self.close)

    def __enter__(self) -> "Tracker":
        self.start_listening()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
