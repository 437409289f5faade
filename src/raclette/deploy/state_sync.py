"""Decides for `raclette join` whether a node gets all blocks or a snapshot, and installs the snapshot.

A *snapshot* is the state at a recent block, with its proof. Only protocols with *terms* (periods of one validator set)
have snapshots. Blocks are not downloaded here: the node fetches them once it runs.

- `source` is a contacted node, and `source.first` its first reply. That reply offers the blocks from its `first` (above
  1 if the node has pruned) to its `final`, the last finalised one. Both are 0 if it announces no range.
- `Known` is what the joining node already trusts; a snapshot is verified against it. `known.final` is the header of
  its own last finalised block, which is block 0 in a new node.
- The setting `keep_blocks` makes a node prune old blocks; with 0 it keeps all.

Each step can be repeated after a kill: the download resumes, and the database is replaced atomically.
"""

import asyncio
import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager
from pathlib import Path
from typing import NamedTuple, Protocol

from raclette.chain.archive import HEAD_KEY, Archive, read_kept
from raclette.chain.limits import RETENTION
from raclette.deploy.block_ranges import ask_nodes, find_gap
from raclette.deploy.database_replacement import replacing
from raclette.deploy.windows_limits import refuse_on_windows
from raclette.ledgers import runs_user_code
from raclette.live.addresses import host_and_port
from raclette.live.backup import explain_os_errors
from raclette.live.config import NodeConfigFile
from raclette.live.database_swap import remove_leftovers
from raclette.live.keyfile import load_key
from raclette.live.open_database import open_database, read_genesis
from raclette.live.resets import stored_resets
from raclette.live.transport.contract import PeerAddress
from raclette.live.transport.genesis_source import GenesisSource
from raclette.live.transport.limits import SNAPSHOT_PEERS_MAX
from raclette.live.transport.snapshot_source import Download, discard_downloads
from raclette.node.consensus.lost_record import RANDOM_BYTES, is_new, mark_lost
from raclette.node.snapshot import KIND
from raclette.node.snapshot_install import install_snapshot, read_known
from raclette.node.snapshot_verification import Known, Snapshot, check_manifest, verify_snapshot
from raclette.node.trusted_block import TrustedBlock
from raclette.primitives.errors import ConfigError, PeerFault, StoreRefused
from raclette.primitives.signing import Ed25519Signer
from raclette.primitives.units import MEBIBYTE
from raclette.protocols import find_protocol
from raclette.protocols.terms import has_terms
from raclette.store.contract import Table
from raclette.store.database import open_existing
from raclette.store.locks import folder_locked
from raclette.store.row_file import RowReader
from raclette.system.locks import lock_holder

# Default limit of a snapshot's file and of its rows in memory: about two million accounts.
MEBIBYTES_MAX = 512


class Display(Protocol):
    """The output of `sync_state`, which the command line implements."""

    def say(self, line: str) -> None:
        """Show a line of text."""

    def progress(self, title: str, total: int | None) -> AbstractContextManager[Callable[..., None]]:
        """Show a step's progress; the yielded function takes the amount done, and the total if that was None."""


class SyncOptions(NamedTuple):
    """The user's options: fetch all blocks, read a snapshot from `file`, or download one (`from_snapshot`)."""

    full_history: bool = False
    file: Path | None = None
    mebibytes_max: int = MEBIBYTES_MAX
    from_snapshot: bool = False


class Synced(NamedTuple):
    """The `way` by which a node gets the chain, "snapshot" or "blocks", and `why`, as text for the user."""

    way: str
    why: str
    block: int | None = None  # the height of the snapshot's state; None without a snapshot
    first: int | None = None  # the oldest block whose body came with the snapshot; 0 if all did
    failures: Sequence[str] = ()  # a line for each node that gave no snapshot
    replaced: Path | None = None  # the former database, if it was kept


def check_file(file: Path, genesis_hash: bytes) -> None:
    """Raise StoreRefused unless the file begins as a snapshot of this chain, and OSError if it is unreadable."""
    with file.open("rb") as opened, _blame_file(file):
        check_manifest(RowReader(opened, str(file), KIND).manifest, genesis_hash)


def sync_state(
    config: NodeConfigFile, source: GenesisSource, peers: Sequence[PeerAddress], options: SyncOptions, user: Display
) -> Synced:
    """Install a snapshot if the node needs one or the user wants one, and return how the node gets the chain.

    A new node gets a snapshot if the user asks for it, if the node will prune anyway, or if `source` has pruned. A node
    that has blocks gets one only from a file, or if `source` has pruned the blocks that it needs next; with users'
    code, also if the user asks for it.

    Raises ConfigError or StoreRefused; or PeerFault ("no-way", "no-blocks") if neither blocks nor a snapshot are
    available. The command prints that fault's text after "... has pruned". The database is then unchanged.
    """
    data_dir, protocol = config.node.data_dir, read_genesis(config.node.genesis).protocol
    has_snapshots = has_terms(find_protocol(protocol))
    may_use_snapshot = has_snapshots or options.file  # a given file is tried whatever the protocol
    if options.full_history or not may_use_snapshot:
        oldest_kept, head = _own_block_range(config)
        if options.full_history:
            _check_keeps_all(config, oldest_kept)
        _check_blocks(config, source, peers, head)
        return Synced("blocks", "--full-history" if options.full_history else "the protocol has no snapshots")
    if options.file is None and lock_holder(data_dir / "db"):  # another process has the database open
        return Synced("blocks", "the node is running; stop it first if it needs a snapshot")
    with explain_os_errors(data_dir), folder_locked(data_dir, "another join or restore is using this folder"):
        remove_leftovers(data_dir)  # of an earlier replacement of the database that did not finish
        if options.file is not None:
            known = _load_known(config)
            with _blame_file(options.file):
                snapshot = _verify_file(options.file, str(options.file), known, options, user)
            # The node must be able to continue from the snapshot's newest header.
            _check_blocks(config, source, peers, head=snapshot.headers[0].number)
            return _install(config, snapshot, known, user)._replace(why=str(options.file))
        synced = _sync_from_peers(config, _deciding_node(config, source, peers), peers, options, user)
        # Keep partial downloads only after failed attempts, so that the next run can resume them.
        if synced.way == "snapshot" or not synced.failures:
            discard_downloads(data_dir)
        return synced


def _own_block_range(config: NodeConfigFile) -> tuple[int, int]:
    """Return the numbers of the node's first kept block and of its head."""
    store, _ = open_existing(config.node.data_dir / "db")
    with closing(store):
        archive = Archive(store)
        return read_kept(store).block, archive.need_header(archive.need_hash(Table.META, HEAD_KEY)).number


def _check_keeps_all(config: NodeConfigFile, first: int) -> None:
    """Raise StoreRefused or ConfigError unless a node with this first block can have the whole history."""
    if first > 1:
        raise StoreRefused(
            f"--full-history: this node's history begins at block {first:,}, and a node fetches no older blocks; "
            "restore a backup of a node that has them (`raclette docs backup-and-upgrade`), or join with a new folder"
        )
    if config.node.keep_blocks:
        raise ConfigError(f"--full-history: node.keep_blocks is {config.node.keep_blocks}; set it to 0 first")


def _check_blocks(config: NodeConfigFile, source: GenesisSource, peers: Sequence[PeerAddress], head: int) -> None:
    """Raise PeerFault ("no-blocks") if some block above `head` is pruned, and no asked node offers it."""
    if gap := find_gap(ask_nodes(source, peers, load_key(config.key_path), head), head):
        # No node has the blocks from `gap.start` up to the first block of the node `gap.beyond`.
        detail = f"the blocks below {gap.beyond.first.first:,}, and this node needs block {gap.start:,}"
        raise PeerFault("no-blocks", detail)


def _deciding_node(config: NodeConfigFile, source: GenesisSource, peers: Sequence[PeerAddress]) -> GenesisSource:
    """Return the node whose range decides between blocks and a snapshot.

    That is `source` if it is ahead of this node. Otherwise prefer a node whose blocks begin after a gap that no node
    can fill, since its range shows that a snapshot is needed. Without a gap, take the first node that offers blocks.
    """
    _, head = _own_block_range(config)
    if source.first.final > head:
        return source
    nodes = ask_nodes(source, peers, load_key(config.key_path), head)
    if gap := find_gap(nodes, head):
        return gap.beyond
    return nodes[0] if nodes else source


def _sync_from_peers(
    config: NodeConfigFile, source: GenesisSource, peers: Sequence[PeerAddress], options: SyncOptions, user: Display
) -> Synced:
    """Decide whether to download a snapshot. If so, try `source` and then `peers` until one supplies it."""
    offer, address = source.first, _address_of(source.node)
    first, final = offer.first, offer.final
    if not final:
        return Synced("blocks", f"{address} offers no snapshot: it announces no final block")
    # The node may be unable to reproduce a block whose results no peer has, however short the chain is.
    skips_blocks = options.from_snapshot and runs_user_code(read_genesis(config.node.genesis))
    # A snapshot includes `snapshot_headers` headers, so it is not worthwhile for a shorter chain that is unpruned.
    if final <= RETENTION.snapshot_headers and first <= 1 and not skips_blocks:
        return Synced("blocks", f"the chain has only {final:,} final blocks")
    known = _load_known(config)
    has_blocks = known.final.number > 0
    is_needed = first > known.final.number + 1  # `source` has pruned the block after our last final one
    if has_blocks and not is_needed and not (skips_blocks and final > known.final.number):
        return Synced("blocks", f"the node has {known.final.number:,} blocks, and {address} has the next ones")
    if not (is_needed or options.from_snapshot or config.node.keep_blocks):
        return Synced("blocks", f"it keeps the whole history of {final:,} blocks; --from-snapshot is faster")
    refuse_on_windows("replacing the database by a snapshot")
    if is_needed:
        user.say(f"{address} has pruned the blocks below {first:,}, so this node downloads a snapshot")
        user.say("To get the blocks from its peers instead, join with --full-history.")
    candidates = [source.node, *(peer for peer in peers if peer.node_id != source.node.node_id)]
    failures: list[str] = []
    for peer in candidates[:SNAPSHOT_PEERS_MAX]:
        try:
            snapshot = _download_snapshot(peer, config, known, options, user)
            block = snapshot.headers[0].number  # the headers are newest first
            if block + 1 < first:  # too old to continue from; the handler below moves on to the next peer
                raise PeerFault("old", f"it ends at block {block:,}, and {address} has pruned those below {first:,}")
        except PeerFault as fault:
            failures.append(f"no snapshot from {_address_of(peer)}: {_describe_fault(fault)}")
            user.say(failures[-1])
        else:
            return _install(config, snapshot, known, user)._replace(why=f"from {_address_of(peer)}", failures=failures)
    if is_needed:
        raise PeerFault("no-way", f"the blocks below {first:,}, and no snapshot came ({'; '.join(failures)})")
    return Synced("blocks", "no node gave a snapshot", failures=failures)


def _download_snapshot(
    peer: PeerAddress, config: NodeConfigFile, known: Known, options: SyncOptions, user: Display
) -> Snapshot:
    """Download and verify one node's snapshot. Raises PeerFault, OSError."""
    data_dir, private_key = config.node.data_dir, load_key(config.key_path)
    while True:
        with user.progress(f"snapshot from {_address_of(peer)}, KiB", None) as report:
            download = Download(
                peer,
                private_key,
                data_dir,
                options.mebibytes_max * MEBIBYTE,
                lambda done, size: report(done >> 10, size >> 10),  # bytes to KiB
            )
            file = asyncio.run(download.run())
        try:
            return _verify_file(file, "its file", known, options, user)
        except (PeerFault, StoreRefused) as error:
            discard_downloads(data_dir)
            # Retry a resumed download from the start: its earlier bytes may have come from another node, or have been
            # lost in a power cut. The retry is not a resumed download, so there is at most one.
            if not download.is_resumed:
                fault = error if isinstance(error, PeerFault) else PeerFault("damaged", str(error))
                raise fault from None


def _verify_file(file: Path, name: str, known: Known, options: SyncOptions, user: Display) -> Snapshot:
    """Verify a snapshot file, which errors call `name`. Raises PeerFault, StoreRefused, OSError."""
    with file.open("rb") as opened, user.progress("verifying the snapshot", None):
        return verify_snapshot(RowReader(opened, name, KIND), known, options.mebibytes_max * MEBIBYTE)


def _load_known(config: NodeConfigFile) -> Known:
    """Read what the stopped node knows. Raises ConfigError, StoreRefused, StoreDamaged."""
    node = config.node
    own_database = open_database(node.genesis, node.data_dir, with_chain=True, options=config.storage.options())
    with closing(own_database.store):
        genesis_block = own_database.first_block()
        trusted = TrustedBlock.parse(node.trust) if node.trust else None  # a block that the operator vouches for
        # A reset is a change of validators that operators made without a vote.
        resets = list(stored_resets(node.data_dir, genesis_block.hash).values())
        return read_known(own_database.store, own_database.genesis, genesis_block, resets, trusted)


def _install(config: NodeConfigFile, snapshot: Snapshot, known: Known, user: Display) -> Synced:
    """Replace the node's blocks and state by the snapshot's. The caller fills in the result's `why`."""
    data_dir = config.node.data_dir
    had_blocks = known.final.number > 0
    # A node that never prunes must not lose its history, so its old database is renamed. With "" it is deleted.
    keep_as = f"db.until-{known.final.number}" if had_blocks and not config.node.keep_blocks else ""
    with user.progress("writing the database", None), replacing(data_dir, config.storage.options(), keep_as) as stores:
        old_store, new_store = stores
        install_snapshot(old_store, new_store, snapshot, known)
        # A validator that has lost its stored votes must not sign, or it could contradict them. It normally notices the
        # loss by finding its own signatures in blocks (TERM-53). A snapshot skips those blocks, so a validator with an
        # empty database is assumed to have lost its votes.
        node_id = Ed25519Signer(load_key(config.key_path)).public_key
        if not had_blocks and is_new(old_store) and node_id in snapshot.terms.current.record.validators:
            mark_lost(new_store, os.urandom(RANDOM_BYTES))
            user.say("This validator has no voting record, and does not sign: `raclette status` will say what to do.")
    replaced = (data_dir / "db").resolve().with_name(keep_as) if keep_as else None
    return Synced("snapshot", why="", block=snapshot.headers[0].number, first=snapshot.kept.block, replaced=replaced)


def _address_of(peer: PeerAddress) -> str:
    return host_and_port(peer.host, peer.port)


def _describe_fault(fault: PeerFault) -> str:
    return f"{fault}; --snapshot-limit raises the limit" if fault.reason == "too-large" else str(fault)


@contextmanager
def _blame_file(file: Path) -> Iterator[None]:
    """Turn a PeerFault from verifying a local file into a StoreRefused that names the file."""
    try:
        yield
    except PeerFault as fault:
        raise StoreRefused(f"{file}: refused: {_describe_fault(fault)}") from None
