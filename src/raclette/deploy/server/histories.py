"""Comparison of a repository's snapshots with a server's chain.

A clone or a rolled-back machine shares every name with its original, and a clock can be wrong. So a snapshot is judged
by its last final block, whose hash stands for all blocks below it. Dates and series decide only about snapshots that
cannot be compared: those of releases before 0.20, below a pruned chain, or without finality.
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

# A snapshot that is dated further ahead was made by a server with a wrong clock, or this one has one.
_AHEAD_SECONDS = 60 * 60


class Comparison(NamedTuple):
    """A node's snapshots, oldest first, by what its chain says of their last final blocks; and that chain's height."""

    contained: list[Snapshot]
    lacking: list[Snapshot]
    unknown: list[Snapshot]
    height: int


def key_in(file: Path) -> str:
    """Return the node id of a key's file, as snapshots name it. Raises ConfigError, OSError."""
    return Ed25519Signer(load_key(file)).public_key.hex()


def not_given_up(snapshots: Sequence[Snapshot], marks: Collection[str] = ()) -> list[Snapshot]:
    """Return the snapshots that neither another one nor these `marks` give up."""
    given_up = {*marks, *(mark for one in snapshots for mark in one.gives_up)}
    return [one for one in snapshots if one.mark not in given_up]


def compare(snapshots: Sequence[Snapshot], store: Store, key: str | None) -> Comparison:
    """Compare the snapshots of this chain and key with a database. Those that name no key may be of any."""
    archive = Archive(store)
    chain = archive.need_hash(Table.META, GENESIS_KEY).hex()
    found = Comparison([], [], [], archive.need_header(archive.need_hash(Table.META, HEAD_KEY)).number)
    for one in snapshots:
        if one.chain != chain or one.key not in (key, None):
            continue
        if one.final is None:
            found.unknown.append(one)
        elif one.final > found.height:
            found.lacking.append(one)
        elif (own := archive.canonical(one.final)) is None:
            found.unknown.append(one)
        elif own.hex() == one.final_hash:
            found.contained.append(one)
        else:
            found.lacking.append(one)
    return found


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
    """Return the snapshots that other series have got since the series of `own` began."""
    # Thinning removes a series' first snapshots, and the clock may have been ahead at its restore.
    start = min(series_start(own.series), own.time, *(one.time for one in snapshots if one.series == own.series))
    return [one for one in snapshots if one.series != own.series and one.time > start]


def doubt_about(chosen: Snapshot, found: Comparison) -> str:
    """Return why other snapshots may have blocks that the `chosen` one lacks, given its chain's comparison; or ""."""
    if found.lacking:
        return f"backups of two histories ({found.lacking[-1].id} has final blocks that {chosen.id} lacks)"
    if any(map(is_dated_ahead, found.unknown)):
        return "a backup that is dated in the future"
    # A returning server of an earlier release may repeat blocks that were given up, so then every overlap counts.
    judged = [*found.unknown, *(one for one in found.contained if chosen.final is None or one.series == chosen.series)]
    if others := overlapping(judged, chosen):
        return f"series that overlap ({others[-1].series} and {chosen.series}), so two servers have run"
    if any((one.height or 0) > (chosen.height or 0) for one in found.unknown if one.series == chosen.series):
        return "a backup with more blocks than the newest of its series"
    if any(one.time > chosen.time for one in found.unknown):
        return "a later backup that cannot be compared with the highest"
    return ""
