"""The steps of `raclette node restore`, which replaces a lost server from a snapshot (a backup uploaded with restic).

The newest snapshot need not be the best: clocks can be wrong, and a cloned or rolled-back server may have uploaded a
fork. So `choose_snapshot` picks a candidate by its metadata, the command downloads it into a `staged` folder, and
`decide_restore` compares its blocks with the others' metadata. In doubt, the operator must choose. Restoring *gives up*
the snapshots that may have further blocks: they stay in the repository, but are no longer chosen automatically.

A `Snapshot` is that metadata. Older releases, and chains without finality, leave some fields None.

- `chain` is the genesis hash, and `key` the node's id. A server's backups share a `series` until its next restore.
- `height` is the number of the newest block, and `final` that of the newest final block.
- `last_transaction` is the newest final block with a transaction, or block 0 if there is none.

A *recovery* is unrelated to backups: it moves a community member's account to a new key, unless they refuse in time. A
backup may lack such a refusal, so `cancel_recoveries` can end open recoveries before any client connects.
"""

import asyncio
import shutil
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from raclette.chain.transaction import intrinsic_gas, sign_transaction
from raclette.deploy.server.backup import DATA, KEY, refuse_other_node, server_settings
from raclette.deploy.server.giving_up import later_snapshots
from raclette.deploy.server.histories import compare, doubt_about, has_transactions_of, is_dated_ahead, not_given_up
from raclette.deploy.server.public_page import node_name
from raclette.deploy.server.restic import Snapshot
from raclette.ledgers.community.treasury.actions import RESERVE, Cancel, encode_action, words_of
from raclette.ledgers.community.treasury.records import nonce_of, recovery_of
from raclette.live.folder_metadata import CHAIN_FILE
from raclette.live.process import open_process
from raclette.primitives.errors import ConfigError, Refused, StoreRefused
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.store.contract import Store
from raclette.store.files import make_folder, move_folder
from raclette.store.locks import folder_locked
from raclette.store.times import format_time

_REQUIRED_FILES = (CHAIN_FILE, "node.toml", "genesis.json", "Caddyfile", f"{DATA}/{KEY}")
_BLOCK_TIMEOUT_SECONDS = 120  # how long each cancellation of a recovery may take to become final
_POLL_SECONDS = 0.05


class RestoreDecision(NamedTuple):
    """Whether a downloaded snapshot may be restored."""

    later: list[Snapshot]  # the snapshots that the restore would give up
    doubt: str = ""  # why the operator must choose a snapshot; empty if the restore may go ahead
    lacks_only_empty_blocks: bool = False  # there is a `doubt`, but restoring this snapshot would lose no transaction


def listed(snapshots: Sequence[Snapshot]) -> list[str]:
    """Return a line for each snapshot, for --list."""
    candidates = set(not_given_up(snapshots))
    lines = []
    for snapshot in snapshots:
        parts = [snapshot.id, format_time(snapshot.time), f"chain 0x{snapshot.chain[:8]}", f"series {snapshot.series}"]
        parts.append("height unknown" if snapshot.height is None else f"height {snapshot.height:,}")
        if snapshot.key:
            parts.append(f"key 0x{snapshot.key[:8]}")
        if snapshot.final_hash:
            parts.append(f"final {snapshot.final}:0x{snapshot.final_hash[:8]}")
        if last := snapshot.last_transaction:
            place = f"{format_time(last.time)} in {last.number}:0x{last.hash[:8]}"
            parts.append(f"last transaction {place}" if last.number else "no transaction")
        if snapshot not in candidates:
            parts.append("given up")
        lines.append("  " + "  ".join(parts))
    return lines


def choose_snapshot(snapshots: Sequence[Snapshot], wanted: str | None) -> Snapshot:
    """Return the snapshot with the id `wanted`, or else the one most likely to have all transactions.

    `snapshots` are oldest first. `decide_restore` must confirm an automatic choice. Raises ConfigError, StoreRefused.
    """
    if not snapshots:
        raise StoreRefused("the backup repository has no backup of `raclette node backup`; check its address")
    if wanted is not None:
        if chosen := [one for one in snapshots if wanted.startswith(one.id)]:  # `id` is short; `wanted` may be full
            return chosen[0]
        raise needs_choice(f"no readable backup {wanted!r}")
    candidates = not_given_up(snapshots)
    if len({one.chain for one in candidates}) != 1:
        raise needs_choice("backups of several chains")
    if candidates[-1].final is None:  # the newest names no final block, so only the date can decide
        return candidates[-1]
    # Rank by final block, then by height, and prefer a date that is not in the future. The sort is stable, so among
    # equals the newest comes first, which has the newest settings.
    comparable = [one for one in reversed(candidates) if one.final is not None]
    ranked = sorted(comparable, key=lambda one: (one.final, one.height, not is_dated_ahead(one)), reverse=True)
    if ranked[0].last_transaction is None:  # unknown, as in a backup of an older release
        return ranked[0]
    # If the backups have forked, the longer branch may have only empty blocks, so the highest transaction decides.
    # `max` returns the first among equals, so `ranked` breaks ties.
    return max(ranked, key=lambda one: one.last_transaction.number if one.last_transaction else 0)


def decide_restore(
    chosen: Snapshot, snapshots: Sequence[Snapshot], store: Store, key: str, *, is_named: bool
) -> RestoreDecision:
    """Decide whether to restore `chosen`, given its downloaded database `store` and its node id `key`, in hex.

    `is_named` means that the operator chose this snapshot, which is then never in doubt.
    """
    candidates = not_given_up(snapshots)
    # This groups the snapshots by whether `store` has their newest final block: `contained`, `lacking` or `unknown`.
    compared = compare(candidates, store, key)
    later = later_snapshots(compared, chosen.time)
    if is_named:
        return RestoreDecision(later)
    if any(one.key not in (key, None) for one in candidates):
        return RestoreDecision(later, "backups of several nodes' keys")
    # `doubt_about` objects to any `lacking` snapshot, and to suspicious dates and series; else it returns "". Ask it
    # first without the snapshots whose extra blocks are known to be empty, to tell the harmless doubt from the rest.
    with_other_transactions = [one for one in compared.lacking if not has_transactions_of(one, store)]
    if doubt := doubt_about(chosen, compared._replace(lacking=with_other_transactions)):
        return RestoreDecision(later, doubt)
    # Whatever is still lacking is empty blocks. If nothing is, there is no doubt either.
    return RestoreDecision(later, doubt_about(chosen, compared), lacks_only_empty_blocks=bool(compared.lacking))


def needs_choice(doubt: str) -> ConfigError:
    """Return the error that asks the operator to choose a snapshot."""
    return ConfigError(
        f"the backup repository has {doubt}; show the backups with --list, and choose one with --snapshot"
    )


@contextmanager
def staged(folder: Path) -> Iterator[Path]:
    """Yield an empty folder that becomes `folder` unless the caller raises. Raises StoreRefused."""
    staging = folder.with_name(f".{folder.name}.restoring")
    make_folder(folder.parent)
    with folder_locked(folder.parent, "another restore is running there"):
        try:
            with suppress(FileNotFoundError):
                shutil.rmtree(staging)  # left over from a restore that was killed
            make_folder(staging)
            yield staging
            staging.chmod(0o700)  # it holds the node's private key
            move_folder(staging, folder)
        finally:
            shutil.rmtree(staging, ignore_errors=True)


def check_complete(copy: Path) -> None:
    """Raise StoreRefused unless the folder has all files of a server's backup, none of them empty."""
    if missing := [name for name in _REQUIRED_FILES if not (copy / name).is_file() or not (copy / name).stat().st_size]:
        raise StoreRefused(
            f"the backup copy lacks {', '.join(missing)}: it is incomplete, or is not a node's `backup` folder; use "
            "another copy"
        )


def refuse_former_node(folder: Path) -> None:
    """Raise StoreRefused while the node that this restored folder replaces still runs on this machine."""
    name = node_name(folder)  # also the name of its systemd service
    if systemctl := shutil.which("systemctl"):
        status = subprocess.run([systemctl, "--user", "is-active", name], capture_output=True, text=True, check=False)
        if status.stdout.strip() in ("active", "activating"):
            raise StoreRefused(
                f"the former node {name} is still running, so nothing was restored. Stop it, and repeat the command: "
                f"systemctl --user stop {name} {name}-backup.timer"
            )
    refuse_other_node(folder)  # also detects a node outside systemd, by probing its ports


async def cancel_recoveries(folder: Path, key: AccountKey, accounts: Sequence[bytes]) -> None:
    """Run the sole validator in isolation, and cancel these recoveries as the administrator `key`. Raises Refused."""
    settings = server_settings(folder)
    # `type(section)()` is a section of the settings with its defaults. Listen on a random port that no peer knows.
    isolated = {"network": type(settings.network)(listen="127.0.0.1:0"), "metrics": type(settings.metrics)()}
    async with open_process(settings.model_copy(update=isolated)) as process:
        chain = process.node.chain

        def is_open(account: bytes) -> bool:
            state = chain.state(chain.finalized.hash)
            # A recovery records the account's nonce. The owner refuses it by any transaction, which changes the nonce.
            recovery = recovery_of(account, state)
            return recovery is not None and recovery.nonce == nonce_of(account, state)

        for account in filter(is_open, accounts):
            # A cancellation is a transaction from the administrator's `key` to the treasury's address, `RESERVE`.
            data = encode_action(*words_of(Cancel(account)))  # the action's fields, encoded as call data
            nonce = nonce_of(key.address, chain.state(chain.head.hash))
            gas = intrinsic_gas(data)
            deadline = time.monotonic() + _BLOCK_TIMEOUT_SECONDS
            await process.host.submit(
                sign_transaction(key, chain_id=chain.chain_id, nonce=nonce, to=RESERVE, data=data, gas=gas)
            )
            while is_open(account):
                if time.monotonic() > deadline:
                    raise Refused(
                        "not-cancelled",
                        f"no block has ended the recovery of {checksum_address(account)}: the request to move this "
                        f"account to a new key was not cancelled within {_BLOCK_TIMEOUT_SECONDS} s",
                    )
                await asyncio.sleep(_POLL_SECONDS)
