"""Simulated maintenance of nodes' databases, which in a deployment the host process or its operator does.

A simulated node has neither, so `Upkeep` works directly on its `Host`: the simulated machine, whose `store` outlives
crashes. No message crosses the simulated network. There are three jobs:

- Nodes that prune old blocks keep their index of transactions by address up to date.
- A fault `Join` keeps a node down for a while, and then imitates `raclette join`. The node may get a *snapshot* (a
  recent state with its proof), and a *trusted block* (a hash from its operator, which its chain must contain).
- With `SimConfig.rejoins`, a node gets a snapshot when all nodes ahead of it have pruned the next block that it needs.

A *term* is the period of one validator set. A *reset* is the operators' replacement of that set without a vote; it is
stored as a `Border`, the record of a change of term. `SimConfig` allows joins and rejoins only for protocols with
terms, so `view.terms()` is never None here.
"""

import io
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from typing import NamedTuple, cast

from raclette.chain.archive import Archive
from raclette.chain.block import Block
from raclette.chain.indexing import Index
from raclette.chain.opening import begin
from raclette.node.node import Node
from raclette.node.snapshot import KIND, Moment
from raclette.node.snapshot_install import install_snapshot, read_known
from raclette.node.snapshot_verification import Known, Snapshot, verify_snapshot
from raclette.node.trusted_block import TrustedBlock
from raclette.primitives.errors import PeerFault, StoreRefused
from raclette.primitives.units import MEBIBYTE, SECOND
from raclette.protocols.terms import Border, Terms
from raclette.protocols.terms.engine import RESETS
from raclette.sim.config import SimConfig
from raclette.sim.faults import Join
from raclette.sim.host import Host
from raclette.sim.kernel import Kind
from raclette.sim.world import World
from raclette.store.contract import Reader, Table
from raclette.store.memory import MemoryStore
from raclette.store.row_file import RowReader, write_rows

SNAPSHOT_BYTES_MAX = 512 * MEBIBYTE
# Interval at which operators look for nodes that are too far behind.
RESCUE_INTERVAL_NS = SECOND


class Installed(NamedTuple):
    """The heights of a snapshot's newest block, oldest block with a body, and oldest header; zeros for no snapshot."""

    top: int = 0
    first: int = 0
    header: int = 0

    @classmethod
    def of(cls, snapshot: Snapshot) -> Installed:
        """Return the heights of a verified snapshot."""
        # Both lists are newest first. Each entry of `blocks` is (block, receipts).
        return cls(snapshot.headers[0].number, snapshot.blocks[-1][0].number, snapshot.headers[-1].number)


def running_nodes(world: World) -> Iterator[tuple[Host, Node]]:
    """Yield the running honest hosts that have a full `Node`, each with that node."""
    return ((host, host.node) for host in world.hosts if host.honest and host.alive and isinstance(host.node, Node))


def last_certified(node: Node) -> TrustedBlock:
    """Return the node's highest final block with a certificate; block 0 if it has none."""
    chain = node.chain
    headers = map(chain.canonical, range(chain.finalized.number, 0, -1))
    header = next((one for one in headers if one is not None and chain.certificate(one.hash)), chain.genesis)
    return TrustedBlock(header.number, header.hash)


def stored_resets(store: Reader) -> list[Border]:
    """Return the resets that a node's operator has ordered."""
    return [Border.decode(value) for key, value in store.scan(Table.CONSENSUS) if key.startswith(RESETS)]


class Upkeep:
    """Maintenance of a run's honest nodes.

    `trusted` has each node's trusted block and `installed` its snapshot, by node number. The simulation passes the
    former to a node when it boots; the checkers of storage and snapshots read the latter. `counts` tallies the actions.
    """

    def __init__(self, config: SimConfig) -> None:
        self._config = config
        self.trusted: dict[int, TrustedBlock] = {}
        self.installed: dict[int, Installed] = {}
        self.counts: Counter[str] = Counter()
        self._last_rescue_check = 0
        # By node: its count of crashes and its head when it last built the index. A crash may lose index rows.
        self._indexed: dict[int, tuple[int, bytes]] = {}

    def plan(self, world: World) -> None:
        """Schedule the work of each `Join`. Call before `plan_faults`, so that it precedes the node's start."""
        world.on_boot.append(self._on_boot)
        for join in self._config.joins:
            # The zeros are the event's node, which only breaks ties in time, and its content for the run's digest.
            world.plan(join.at + join.lasting, Kind.FAULT, 0, 0, partial(self._join, world), join)

    def _on_boot(self, world: World, host: Host) -> None:
        if isinstance(host.node, Node) and not host.node.chain.head.number:  # a wiped disk has lost its snapshot
            self.installed.pop(host.index, None)

    def maintain(self, world: World) -> None:
        """Update the indexes and rescue stranded nodes. The simulation calls this after each slice of virtual time."""
        now = world.kernel.now
        for host, node in running_nodes(world):
            chain_version = host.crashes, node.chain.head.hash
            can_write = not host.store.full and host.still_until <= now  # the host is not frozen
            # `keep_blocks` is 0 for a node that does not prune.
            if node.config.keep_blocks and can_write and self._indexed.get(host.index) != chain_version:
                self._indexed[host.index] = chain_version
                # A new `Index` resumes after the last block finished in the store; `turn` does a bounded step.
                Index(node.chain, node.ledger, node.store, node.decode).turn(node.config.limits.transactions_max)
        if self._config.rejoins and now >= self._last_rescue_check + RESCUE_INTERVAL_NS:
            self._last_rescue_check = now
            for host, node in running_nodes(world):
                self._rescue(world, host, node)

    def _sources(self, world: World, host: Host) -> list[Node]:
        """Return the other nodes that an operator can rely on, the one with most final blocks first."""
        core = self._config.core  # if not empty, only these nodes are sure to recover from their faults
        nodes = [node for peer, node in running_nodes(world) if peer is not host and (not core or peer.index in core)]
        return sorted(nodes, key=lambda node: -node.chain.finalized.number)

    def _join(self, world: World, join: Join) -> None:
        """Give a stopped node the trusted block and the snapshot that `join` asks for.

        `host.node` is still the node as it last ran, and supplies the configuration.
        """
        host = world.hosts[join.node]
        sources = self._sources(world, host)
        if not sources or not host.honest or not isinstance(host.node, Node):
            return
        source = sources[0]
        if join.trust:
            source.store.sync()  # the trusted block must survive a crash, so that some peer can serve it
            # With a snapshot, trust the block after which the current term began, unless that is genesis.
            base = cast(Terms, source.view.terms()).current.base
            use_base = join.snapshot and base.number
            self.trusted[host.index] = TrustedBlock(base.number, base.hash) if use_base else last_certified(source)
            self.counts["trusted-blocks"] += 1
        if join.snapshot and (
            fetched := self._fetch_snapshot(world, host, host.node, source, self.trusted.get(host.index))
        ):
            self._install_snapshot(world, host, *fetched)

    def _rescue(self, world: World, host: Host, node: Node) -> None:
        """Restart the node from a snapshot if the oldest block (`chain.first`) of all nodes ahead is too new for it."""
        final_height = node.chain.finalized.number
        ahead = [source for source in self._sources(world, host) if source.chain.finalized.number > final_height]
        is_stranded = ahead and all(source.chain.first > final_height + 1 for source in ahead)
        if is_stranded and (fetched := self._fetch_snapshot(world, host, node, ahead[0], None)):
            self.counts["too-far-behind"] += 1
            self.trusted.pop(host.index, None)
            world.crash(host.index, "clean")  # "clean" loses no writes
            self._install_snapshot(world, host, *fetched)
            world.restart(host.index)

    def _fetch_snapshot(
        self, world: World, host: Host, node: Node, source: Node, trusted: TrustedBlock | None
    ) -> tuple[Snapshot, Known] | None:
        """Return the source's verified snapshot, and the receiver's knowledge against which it was verified.

        Returns None if the source has no snapshot, the receiving `node` refuses it, or its disk is full.
        """
        config, file = node.config, io.BytesIO()
        # A reset has no proof, so the receiver must know it beforehand. Assume that its operator knows the source's.
        resets = {*stored_resets(host.store), *stored_resets(source.store)}
        genesis = Block(node.chain.genesis)
        with suppress(PeerFault, StoreRefused):
            # `begin` writes block 0 to an empty store. A power cut may have lost even that block.
            begin(Archive(host.store), genesis, config.first_state, node.chain.chain_id)
            known = read_known(host.store, config.genesis, genesis, resets, trusted)
            # Export the source's snapshot to a file in memory, then read and verify it as the receiver would.
            export = Moment(source.chain, source.store, cast(Terms, source.view.terms()))
            write_rows(file, export.manifest, export.rows())
            file.seek(0)
            reader = RowReader(file, "snapshot", KIND)
            snapshot = verify_snapshot(reader, known, SNAPSHOT_BYTES_MAX, world.verifier, config.limits.retention)
            if not host.store.full:
                return snapshot, known
        self.counts["snapshots-refused"] += 1
        return None

    def _install_snapshot(self, world: World, host: Host, snapshot: Snapshot, known: Known) -> None:
        """Give a stopped host a new store: the snapshot's chain, and the old one's other data, such as past votes."""
        new_store = MemoryStore(crash_model=True)  # tracks unsynced writes, which a later crash can lose
        install_snapshot(host.store, new_store, snapshot, known)
        new_store.sync()
        host.store = new_store
        self.installed[host.index] = Installed.of(snapshot)
        self.counts["snapshots"] += 1
        world.note(host.index, "snapshot", {"height": snapshot.headers[0].number})
