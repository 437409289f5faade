"""Assembly of a node process (store, node, transport, host, tracker client, metrics) and of a tracker process.

The *node* is a state machine without I/O. This module builds it from the configuration file, together with its *host*,
which connects it to sockets, clock and disk. Each entry point wraps the one before:

- `prepare_process` builds and checks everything, so that a faulty setup fails before any peer sees the node. The
  command line adds RPC, a higher layer, to its result.
- `open_process` also listens and dials.
- `run_node` also waits for a signal to stop.

`open_tracker` and `run_tracker` do the same for a *tracker*, the directory server through which nodes find peers.
A *term* is the period of one validator set, and TERM-n are rules of spec/terms.md.
"""

import secrets
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import NamedTuple

from cryptography.hazmat.primitives.asymmetric.ec import ECDSA
from cryptography.hazmat.primitives.hashes import SHA256

from raclette.chain.indexing import Index
from raclette.chain.ledger import optional_members
from raclette.compiler.machine_code import disable_compiled_code, why_unavailable
from raclette.live.addresses import parse_host_port, parse_peer
from raclette.live.compaction import Compaction
from raclette.live.config import NodeConfigFile, TrackerConfigFile
from raclette.live.connect_permission import node_admission, tracker_admission
from raclette.live.database_stamp import Stamper, read_stamp, require_renewal, why_outdated
from raclette.live.disk import DISK, Disk
from raclette.live.folder_metadata import FolderMetadata, has_run, read_metadata
from raclette.live.folder_watch import exit_if_removed
from raclette.live.host import HostSettings, LiveHost, stop_and_flush
from raclette.live.indexing import Indexing
from raclette.live.keyfile import load_or_create_key
from raclette.live.logs import Logger
from raclette.live.metrics import MetricsServer, make_registry
from raclette.live.open_database import open_database, read_genesis
from raclette.live.resets import follow_resets
from raclette.live.sealing import SearcherFactory
from raclette.live.self_check_file import refuse_if_failed
from raclette.live.shutdown import call_on_shutdown
from raclette.live.snapshots import SnapshotServer
from raclette.live.sockets import check_addresses
from raclette.live.systemd import report_ready
from raclette.live.tracker.client import Membership, TrackerClient
from raclette.live.tracker.machine import TrackerLimits, TrackerMachine
from raclette.live.tracker.policy import NeighbourPolicy
from raclette.live.tracker.service import TrackerHost
from raclette.live.transport.bootstrap import Bootstrap
from raclette.live.transport.contract import PeerAddress, Role
from raclette.live.transport.limits import GENESIS_PEERS_MAX
from raclette.live.transport.tls_transport import TlsTransport
from raclette.live.validator_addresses import ValidatorAddresses
from raclette.node.config import NodeConfig, node_config
from raclette.node.consensus.lost_record import is_drawn_by_node
from raclette.node.node import Node, open_node
from raclette.node.trusted_block import TrustedBlock
from raclette.primitives.errors import ConfigError
from raclette.primitives.gc_tuning import collect_seldom
from raclette.primitives.keys import parse_address
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Ed25519Signer, Ed25519Verifier, parse_node_id
from raclette.primitives.units import SECOND
from raclette.protocols import find_protocol
from raclette.store.contract import Store
from raclette.store.rocks import RocksStore
from raclette.system.processes import CAN_PASS_SOCKETS
from raclette.system.usage import usable_cores

_log = Logger("process")


@dataclass(slots=True)
class NodeProcess:
    """A running node and its components. `host.failure` is the error that has stopped it, if any."""

    config: NodeConfigFile
    node: Node
    host: LiveHost
    transport: TlsTransport
    store: Store
    tracker: TrackerClient | None
    genesis_hash: bytes

    @property
    def address(self) -> PeerAddress:
        """Where others dial this node."""
        hello = self.transport.hello
        return PeerAddress(self.node.node_id, hello.host, hello.port)


class PreparedProcess(NamedTuple):
    """A node that has no connections yet, and the function that makes it listen and dial."""

    process: NodeProcess
    start: Callable[[], Awaitable[None]]


def addresses_of(config: NodeConfigFile, *, serves_clients: bool) -> dict[str, tuple[str, int]]:
    """Return (host, port) for each `listen` setting. RPC and the wallet page count only if `serves_clients`."""
    listens = {"network.listen": config.network.listen, "metrics.listen": config.metrics.listen}
    if serves_clients:
        listens |= {f"wallet_page.listen[{index}]": listen for index, listen in enumerate(config.wallet_page.listen)}
        listens["rpc.listen"] = config.rpc.listen if config.rpc.enabled else ""
    return {key: parse_host_port(listen) for key, listen in listens.items() if listen}


def _advertised(config: NodeConfigFile) -> tuple[str, int] | None:
    return parse_host_port(config.network.advertise) if config.network.advertise else None


def _searcher_factory(config: NodeConfigFile) -> SearcherFactory:
    """Return the factory of the proof-of-work miner. `miner_threads` 0 (mine on request) still needs a thread."""
    from raclette.live.miner.driver import Miner  # only miners need it

    threads = max(1, config.node.miner_threads)
    return lambda on_found: Miner(on_found, threads=threads)


def _tracker_client(
    config: NodeConfigFile, host: LiveHost, node: Node, transport: TlsTransport, signer: Ed25519Signer, store: Store
) -> TrackerClient | None:
    if not config.network.tracker:
        return None
    membership = Membership(
        tracker=parse_peer(config.network.tracker),
        chain_id=node.view.chain_id,
        name=config.node.name,
        account_key=bytes.fromhex(config.node.account_key),
    )
    configured = frozenset(peer.node_id for peer in config.peers)
    return TrackerClient(
        membership,
        signer,
        transport,
        store,
        is_validator=node.is_needed,  # also true for nodes that are about to become validators
        configured=configured,
        usefulness=host.usefulness,  # counts a peer's frames that brought new blocks or transactions
        places=config.network.max_peers,  # how many peers are dialled
    )


# The longest wait for the GIL of a thread that returns from an fsync. Python's default of 5 ms would be added to every
# fsync, of which a commit needs three one after another.
THREAD_SWITCH_SECONDS = 0.0005


def _tune_interpreter() -> None:
    """Tune the interpreter for a process that runs only a node."""
    from raclette.chain.compiled_functions import enable_compiled_functions  # a tracker needs no compiler

    sys.setswitchinterval(THREAD_SWITCH_SECONDS)
    enable_compiled_functions()
    # Import the ECDSA backend now. The EVM's P-256 check would import it late, when no file descriptor may be left.
    ECDSA(SHA256())
    collect_seldom()  # makes garbage collections rare


@asynccontextmanager
async def open_process(config: NodeConfigFile) -> AsyncIterator[NodeProcess]:
    """Run a node within the block. Raises ConfigError, StoreRefused, StoreDamaged before anything listens."""
    async with prepare_process(config) as prepared:
        await prepared.start()
        yield prepared.process


def _warn_if_outdated(store: Store, metadata: FolderMetadata | None) -> bool:
    """Return whether the database is not the one that last ran in the folder (TERM-56), and log the reason."""
    if reason := why_outdated(store, metadata):
        _log.warning("database-exchanged", why=f"{reason}; a validator that starts on it does not sign")
    return bool(reason)


def _open_checking_votes(config: NodeConfig, store: Store, data_dir: Path, genesis_hash: bytes) -> Node:
    """Open the node, and forbid it to sign if its database may lack votes of its key (TERM-50).

    Such a validator could equivocate. `require_renewal` marks its stored votes as lost by writing a random *salt*
    (`node.record.salt`; empty if nothing is lost). The node shows its operator a *code* with that salt, and signs
    nothing until a validator change names the code (a *renewal*). A salt is drawn in three cases:

    1. The database is not the one that last ran in this folder, or is an old copy of it.
    2. This node is a validator, and the database is another node's.
    3. The database has a salt that no running node drew, as after a restore. Its copies would all share that code.
    """
    # The folder's metadata and the *stamp*, a row of the database, each name the node that last ran there.
    # Where they are absent, `metadata` is None and `last_node_id` is empty.
    metadata, (last_node_id, _) = read_metadata(data_dir, genesis_hash), read_stamp(store)
    if _warn_if_outdated(store, metadata):
        require_renewal(store)
    node = open_node(config, store)
    # The ids that the database may belong to. `former_id` used the folder earlier, and may return to it. If no owner
    # is recorded at all, the database counts as this node's.
    owners = (last_node_id or node.node_id,) if metadata is None else (metadata.node_id, metadata.former_id)
    if node.node_id not in owners and node.node_id in node.engine.validators():
        require_renewal(store)
    elif node.record.salt and not is_drawn_by_node(store):
        # Case 3. If a node has run here, it may have been an earlier release that showed the old code to the operator.
        # A renewal with that code may be under way, so the old salt then stays valid beside the new one.
        may_be_shown = bool(last_node_id) or has_run(data_dir, genesis_hash)
        require_renewal(store, node.record.salt if may_be_shown else "")
    else:
        return node
    return open_node(config, store)  # again, so that the node sees the new mark


@asynccontextmanager
async def prepare_process(
    config: NodeConfigFile, disk: Disk = DISK, *, serves_clients: bool = False
) -> AsyncIterator[PreparedProcess]:
    """Do every step of a node's start that can refuse it. Nothing listens or dials yet.

    The steps are: open the database and the key, open the node, build transport and host, attach the services (index,
    faucet, metrics, snapshots, tracker client), and test the ports. `cleanup` stops them in reverse order.

    `disk` gives access to the data folder. The dry run `node --check` passes one whose `saves_changes` is False, and
    whose `running_pid` is set if a node already runs there. `serves_clients` adds the ports of RPC and the wallet page
    to the test. Raises ConfigError, StoreRefused, StoreDamaged.
    """
    if config.network.tracker and not config.node.name:
        raise ConfigError("node.name: required when network.tracker is set; choose a name for this node")
    refuse_if_failed(config.node.data_dir)  # a node that has failed a safety self-check must not restart
    if not config.node.compiled_code:
        disable_compiled_code()
    database = open_database(
        config.node.genesis,
        config.node.data_dir,
        with_chain=True,
        options=config.storage.options(),
        disk=disk,
        may_begin=True,
    )
    store, identity = database.store, database.chain  # the chain's id and genesis hash, not its blocks
    async with AsyncExitStack() as cleanup:
        cleanup.callback(store.close)
        if isinstance(store, RocksStore) and store.dropped_bytes:
            why = "the last write was incomplete, as after a power cut; all synced data is intact"
            _log.warning("database-end-dropped", bytes=store.dropped_bytes, why=why)
        secret_key = disk.node_key(config.key_path)
        signer = Ed25519Signer(secret_key)
        beneficiary, active = parse_address(config.node.beneficiary), config.node.active
        core_config = node_config(
            database.genesis,
            signer,
            beneficiary,
            Ed25519Verifier(),
            has_peers=bool(config.peers or config.network.tracker),
            active=active,
            first_block=database.first_block(),
            history=config.node.history_depth,
            keep_blocks=config.node.keep_blocks,
            flood_max=config.node.flood_max,
            mines_on_request=config.node.miner_threads == 0,
            trusted=TrustedBlock.parse(config.node.trust) if config.node.trust else None,
            joined=config.node.joined,
        )
        if disk.saves_changes:
            node = _open_checking_votes(core_config, store, config.node.data_dir, identity.genesis_hash)
            # An optional hook: the ledger (the chain's application) does slow preparations before the node has to vote.
            optional_members(node.ledger).on_node_start()
        else:
            # Skip the check if a running node holds the database. That node keeps updating the folder's metadata, so
            # our read-only view of its database would look outdated.
            if disk.running_pid is None:
                _warn_if_outdated(store, read_metadata(config.node.data_dir, identity.genesis_hash))
            node = open_node(core_config, store)
        if active and "beneficiary" not in config.node.model_fields_set:
            if node.engine.reward(node.chain.head.number + 1):
                raise ConfigError(
                    "node.beneficiary: not set, so this node's rewards would be lost; name an account of yours, or set "
                    "node.active = false to only follow the chain"
                )
            _log.warning(
                "fees-lost", why="node.beneficiary is not set, so any fees of blocks that this node makes are lost"
            )
        # Apply the data folder's *resets*: changes of validators that the operators order without a vote.
        resets = follow_resets(node, config.node.data_dir)
        transport = TlsTransport(
            secret_key,
            identity,
            listen=parse_host_port(config.network.listen),
            advertise=_advertised(config),
            name=config.node.name,
            limits=config.limits.transport(_dial_limit(config)),
            awaits_address=True,  # the machine may get its IP address only later
        )
        tracker_id = parse_peer(config.network.tracker).node_id if config.network.tracker else None
        # The rule for which peers may connect; None admits all.
        transport.admission = node_admission(
            node,
            configured={peer.node_id for peer in config.peers},
            tracker=lambda: tracker_id,
            allowed={*map(parse_node_id, config.network.allow)},
        )
        shared_genesis = config.node.genesis if config.network.share_genesis else None  # a file for RPC clients
        watched_dir = config.node.data_dir if disk.saves_changes else None  # the host monitors its free space
        settings = HostSettings(
            name=config.node.name,
            gate_threads=config.node.gate_threads,  # they verify signatures outside the event loop
            data_dir=watched_dir,
            peer_budget=config.limits.peer_budget(),
            shared_genesis=shared_genesis,
            # A child process then verifies the certificates of long block downloads.
            signature_process=CAN_PASS_SOCKETS and usable_cores() > 1,
        )
        host = LiveHost(
            node,
            transport,
            store,
            decode=node.decode,
            view=node.view,
            settings=settings,
            # A protocol that `seals` uses proof of work, and needs a miner.
            make_searcher=_searcher_factory(config) if find_protocol(database.genesis.protocol).seals else None,
        )
        cleanup.push_async_callback(stop_and_flush, host, node.chain)
        if config.node.index:
            host.index = Index(node.chain, node.ledger, store, node.view.decode)
        if config.faucet.key_file is not None:
            from raclette.live.faucet.faucet import Faucet
            from raclette.live.faucet.grants import GrantBook
            from raclette.live.faucet.keys import load_account_key

            key = load_account_key(config.faucet.key_file, config.faucet.passphrase_file)
            host.faucet = Faucet(host, key, GrantBook(store), config.faucet.limits())
        metrics = None
        if config.metrics.listen:
            metrics = MetricsServer.of(make_registry(host, transport, node.view), host)
            cleanup.push_async_callback(metrics.stop)
        indexing = Indexing(host)  # the background work for `host.index`, if there is one
        cleanup.push_async_callback(indexing.stop)
        # The finder exchanges addresses with other validators, so that they can all link with each other.
        host.finder = finder = ValidatorAddresses(node, transport, signer, store)
        cleanup.callback(finder.stop)
        if disk.saves_changes:
            # Count each fsync in the database and in the folder, so that a later start can detect an old copy.
            host.watch.stamp_with(Stamper(store, config.node.data_dir, node.node_id, identity.genesis_hash))
        host.start_node()  # only the state machine; the network follows in `_start`
        if config.node.keep_blocks and disk.saves_changes and isinstance(store, RocksStore):
            compaction = Compaction(host, store)  # frees the disk space of pruned blocks
            cleanup.push_async_callback(compaction.stop)
            compaction.start()
        if config.network.share_genesis:
            snapshots = SnapshotServer(node, store, config.node.data_dir)
            cleanup.push_async_callback(snapshots.stop)
            # Serve the genesis file, peers' addresses and snapshots to new nodes.
            transport.bootstrap = Bootstrap(
                config.node.genesis,
                identity,
                lambda: node.engine.validators(),
                transport,
                configured=config.peers,
                tracker=config.network.tracker,
                resets=[reset.encode() for reset in resets],
                was_validator=partial(_was_validator, node),
                snapshots=snapshots,
            )
        tracker = _tracker_client(config, host, node, transport, signer, store)
        if tracker is not None:
            cleanup.callback(tracker.stop)
        addresses = addresses_of(config, serves_clients=serves_clients)
        # Only a dry run warns here of an address that the machine lacks. A real start warns when it listens.
        check_addresses(addresses, allow_in_use=disk.running_pid is not None, warns=not disk.saves_changes)
        # Warn of unsafe protocol parameters: those of genesis, or the current term's once a term has ended (`borders`
        # lists those ends). A term with a `problem` is one that this release cannot follow.
        parameters, terms = database.genesis.protocol_parameters, node.view.terms()
        if terms is not None and terms.borders and not terms.current.problem:
            parameters = terms.current.record.parameters
        for caution in find_protocol(database.genesis.protocol).cautions(parameters):
            _log.warning("unsafe-genesis", what=caution)
        process = NodeProcess(config, node, host, transport, store, tracker, identity.genesis_hash)
        yield PreparedProcess(process, partial(_start, process, metrics, finder, indexing))


async def _start(
    process: NodeProcess, metrics: MetricsServer | None, finder: ValidatorAddresses, indexing: Indexing
) -> None:
    """Listen and dial. Checks belong in `prepare_process`; only a port that was taken since then fails here."""
    config, node, transport = process.config, process.node, process.transport
    await process.host.start()
    # A renewal has moved this validator to another machine. Peers keep one link per key, so leave it to that one.
    if node.record.silence.is_replaced:
        await transport.stop()
    if metrics is not None:
        await metrics.start(*parse_host_port(config.metrics.listen), awaits_address=True)
    finder.start()
    indexing.start()
    _connect(config, process.host, transport, process.tracker)
    if reason := why_unavailable():
        _log.info("no-compiled-code", why=reason)
    _log.info("node-ready", node_id=node.node_id.hex(), port=transport.port, head=node.view.head.number)
    _tune_interpreter()


def _was_validator(node: Node, node_id: bytes) -> bool:
    terms = node.view.terms()
    return terms is not None and any(node_id in term.record.validators for term in terms.all)


def _dial_limit(config: NodeConfigFile) -> int:
    """Return the maximum of peers to dial, which always suffices for the configured peers and the tracker."""
    configured = {peer.node_id for peer in config.peers}
    return max(config.network.max_peers, len(configured)) + (1 if config.network.tracker else 0)


def _connect(config: NodeConfigFile, host: LiveHost, transport: TlsTransport, tracker: TrackerClient | None) -> None:
    """Start dialling the configured peers and the tracker. `want` makes the transport redial a peer for good."""
    addresses_by_peer: dict[bytes, list[PeerAddress]] = {}
    for peer in config.peers:
        addresses_by_peer.setdefault(peer.node_id, []).append(peer)
    for first, *others in addresses_by_peer.values():
        transport.want(first, *others)
    if tracker is not None:
        host.tracker_handler = tracker
        tracker.start()


def _listed_addresses(machine: TrackerMachine) -> list[PeerAddress]:
    """Return the addresses of some peers that the tracker lists."""
    records = map(machine.book.record, machine.book.listed_after(b"", GENESIS_PEERS_MAX))  # b"": from the first id on
    return [record.address for record in records if record.address is not None]


@asynccontextmanager
async def open_tracker(config: TrackerConfigFile) -> AsyncIterator[TrackerHost]:
    """Run a tracker within the block. Raises as `open_process`."""
    database = open_database(config.tracker.genesis, config.tracker.data_dir, with_chain=False)
    store, identity = database.store, database.chain
    try:
        secret_key = load_or_create_key(config.key_path)
        limits = TrackerLimits(
            ping_interval=int(config.tracker.ping_interval_s * SECOND), records_max=config.tracker.records_max
        )
        policy = NeighbourPolicy.parse(config.tracker.neighbours)
        # For the choice of neighbours and for retry jitter. Peers see these, so they must not depend on the key.
        random = Random(secrets.randbits(64))
        machine = TrackerMachine(store, identity.chain_id, policy, random, limits)
        transport = TlsTransport(
            secret_key,
            identity,
            listen=parse_host_port(config.network.listen),
            name=config.tracker.name,
            role=Role.TRACKER,
            limits=config.limits.transport(),
            awaits_address=True,
        )
        transport.admission = tracker_admission(database.genesis, {*map(parse_node_id, config.network.allow)})
        host = TrackerHost(machine, transport, store)
        metrics = MetricsServer.of_tracker(host, transport)
        try:
            await host.start()
            if config.metrics.listen:
                await metrics.start(*parse_host_port(config.metrics.listen), awaits_address=True)
            if config.network.share_genesis:
                address = PeerAddress(transport.node_id, parse_host_port(config.network.listen)[0], transport.port)
                transport.bootstrap = Bootstrap(
                    config.tracker.genesis,
                    identity,
                    validators=lambda: (),  # a tracker knows none
                    links=transport,
                    tracker=str(address),
                    nodes=partial(_listed_addresses, machine),
                )
            _log.info("tracker-ready", node_id=transport.node_id.hex(), port=transport.port)
            yield host
        finally:
            await metrics.stop()
            await host.stop()
    finally:
        store.close()


async def run_node(config: NodeConfigFile) -> None:
    """Run a node until SIGINT or SIGTERM. Raises the error that made it fail; exits if its database is deleted."""
    async with open_process(config) as process:
        call_on_shutdown(process.host.end)
        with exit_if_removed(config.node.data_dir / "db"):
            report_ready()  # to systemd
            await process.host.wait()
    if process.host.failure is not None:
        raise process.host.failure


async def run_tracker(
    config: TrackerConfigFile, *, with_input: bool = False, on_ready: Callable[[], None] | None = None
) -> None:
    """Run a tracker until SIGINT, SIGTERM or (`with_input`) the end of standard input. Raises its failure.

    `on_ready` is called once it listens.
    """
    async with open_tracker(config) as host:
        call_on_shutdown(host.end, with_input=with_input)
        report_ready()
        if on_ready is not None:
            on_ready()
        await host.wait()
    if host.failure is not None:
        raise host.failure


__all__ = ["NodeProcess", "open_process", "open_tracker", "prepare_process", "read_genesis", "run_node", "run_tracker"]
