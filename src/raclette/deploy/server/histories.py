"""Compares the snapshots (uploaded backups) in a restic repository with a server's chain, for backup and restore.

A cloned or rolled-back machine has the same names as its original, and a clock can be wrong. So a snapshot is judged by
its last final block, whose hash stands for all blocks below it. That is impossible if a release before 0.20 made it, if
the chain has pruned that block, or if the protocol has no finality. Only then do dates and series decide.

A *series* is the snapshots that a server has made since one restore. An operator who continues from an older backup
*gives up* the later snapshots, which are then listed by their `mark`, a hash of node id, series and last final block.
"""

import time
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import NamedTuple

from raclette.chain.archive import GENESIS_KEY, HEAD_KEY, Archive
from raclette.chain.header import EMPTY_ROOT
from raclette.deploy.server.restic import Snapshot, TransactionBlock
from raclette.live.keyfile import load_key
from raclette.live.server_copies import series_start
from raclette.primitives.signing import Ed25519Signer
from raclette.store.contract import Store, Table

# If a snapshot's date is further in the future than this, its server's clock or ours is wrong.
_AHEAD_SECONDS = 60 * 60


class Comparison(NamedTuple):
    """A node's snapshots, grouped by whether its chain has their last final block. Each list is oldest first."""

    contained: list[Snapshot]
    lacking: list[Snapshot]  # the chain is shorter, or has another block at that height
    unknown: list[Snapshot]  # cannot be compared
    height: int  # of the chain's head


def key_in(file: Path) -> str:
    """Return the node id (the public key, in hex) of a private key file. Raises ConfigError, OSError."""
    return Ed25519Signer(load_key(file)).public_key.hex()


def not_given_up(snapshots: Sequence[Snapshot], marks: Collection[str] = ()) -> list[Snapshot]:
    """Return the snapshots whose mark is neither in `marks` nor in any snapshot's `gives_up`."""
    given_up = {*marks, *(mark for one in snapshots for mark in one.gives_up)}
    return [one for one in snapshots if one.mark not in given_up]


def compare(snapshots: Sequence[Snapshot], store: Store, key: str | None) -> Comparison:
    """Compare a database with the snapshots of its chain that have the node id `key`, or no node id."""
    archive = Archive(store)
    chain = archive.need_hash(Table.META, GENESIS_KEY).hex()
    comparison = Comparison([], [], [], archive.need_header(archive.need_hash(Table.META, HEAD_KEY)).number)
    for snapshot in snapshots:
        if snapshot.chain != chain or snapshot.key not in (key, None):
            continue
        if snapshot.final is None:
            comparison.unknown.append(snapshot)
        elif snapshot.final > comparison.height:
            comparison.lacking.append(snapshot)
        elif (own_hash := archive.canonical(snapshot.final)) is None:
            comparison.unknown.append(snapshot)
        elif own_hash.hex() == snapshot.final_hash:
            comparison.contained.append(snapshot)
        else:
            comparison.lacking.append(snapshot)
    return comparison


def last_transaction(store: Store, block_hash: str) -> TransactionBlock | None:
    """Return the last block with a transaction up to this one; None if the store has pruned it."""
    archive = Archive(store)
    header = archive.header(bytes.fromhex(block_hash))
    while header is not None and header.number and header.transactions_root == EMPTY_ROOT:
        header = archive.header(header.parent_hash)
    return None if header is None else TransactionBlock(header.number, header.hash.hex(), header.timestamp)


def has_transactions_of(snapshot: Snapshot, store: Store) -> bool:
    """Return whether a database is known to have all of a snapshot's final blocks with a transaction."""
    last = snapshot.last_transaction
    return last is not None and Archive(store).canonical(last.number) == bytes.fromhex(last.hash)


def is_dated_ahead(snapshot: Snapshot) -> bool:
    """Return whether a snapshot's date lies in the future."""
    return snapshot.time > time.time() + _AHEAD_SECONDS


def overlapping(snapshots: Sequence[Snapshot], own: Snapshot) -> list[Snapshot]:
    """Return the snapshots of other series made after the series of `own` began: signs of a second server."""
    # Take the earliest evidence of the start. The series' first snapshots may have been deleted, and the time in its
    # name may come from a clock that was ahead.
    start = min(series_start(own.series), own.time, *(one.time for one in snapshots if one.series == own.series))
    return [one for one in snapshots if one.series != own.series and one.time > start]


def doubt_about(chosen: Snapshot, comparison: Comparison) -> str:
    """Return why other snapshots may have blocks that `chosen` lacks, or "" if there is no such doubt.

    `comparison` was made with the chain of `chosen`. The text completes the sentence "the repository has …".
    """
    if comparison.lacking:
        return f"backups of two histories ({comparison.lacking[-1].id} has final blocks that {chosen.id} lacks)"
    if any(map(is_dated_ahead, comparison.unknown)):
        return "a backup that is dated in the future"
    # If `chosen` names no final block, it may come from a replaced server of an earlier release that has come back with
    # blocks that were given up. Then even an overlap with contained snapshots counts.
    judged = [
        *comparison.unknown,
        *(one for one in comparison.contained if chosen.final is None or one.series == chosen.series),
    ]
    if others := overlapping(judged, chosen):
        return f"series that overlap ({others[-1].series} and {chosen.series}), so two servers have run"
    if any((one.height or 0) > (chosen.height or 0) for one in comparison.unknown if one.series == chosen.series):
        return "a backup with more blocks than the newest of its series"
    if any(one.time > chosen.time for one in comparison.unknown):
        return "a later backup that cannot be compared with the highest"
    return ""
