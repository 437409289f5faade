"""Steps that replace a lost server: choosing its copy, and cancelling recoveries before any client can connect."""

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

_NEEDED = (CHAIN_FILE, "node.toml", "genesis.json", "Caddyfile", f"{DATA}/{KEY}")
_BLOCK_SECONDS, _POLL_SECONDS = 120, 0.05


class RestoreDecision(NamedTuple):
    """The verdict on a fetched snapshot: the `later` ones that its restore gives up, and the `doubt` that forbids it.

    An empty `doubt` permits the restore. With `lacks_only_empty_blocks`, the refusal can recommend this snapshot.
    """

    later: list[Snapshot]
    doubt: str = ""
    lacks_only_empty_blocks: bool = False


def listed(snapshots: Sequence[Snapshot]) -> list[str]:
    """Return a line for each snapshot."""
    counted, lines = set(not_given_up(snapshots)), []
    for one in snapshots:
        parts = [one.id, format_time(one.time), f"chain 0x{one.chain[:8]}", f"series {one.series}"]
        parts.append("height unknown" if one.height is None else f"height {one.height:,}")
        if one.key:
            parts.append(f"key 0x{one.key[:8]}")
        if one.final_hash:
            parts.append(f"final {one.final}:0x{one.final_hash[:8]}")
        if last := one.last_transaction:
            place = f"{format_time(last.time)} in {last.number}:0x{last.hash[:8]}"
            parts.append(f"last transaction {place}" if last.number else "no transaction")
        if one not in counted:
            parts.append("given up")
        lines.append("  " + "  ".join(parts))
    return lines


def choose_snapshot(snapshots: Sequence[Snapshot], wanted: str | None) -> Snapshot:
    """Return the `wanted` snapshot, or the one that may have all transactions. Raises ConfigError, StoreRefused.

    Only the latter's chain can show that it has them: see `decide_restore`.
    """
    if not snapshots:
        raise StoreRefused("the repository has no backup of `raclette node backup`; check its address")
    if wanted is not None:
        if chosen := [one for one in snapshots if wanted.startswith(one.id)]:
            return chosen[0]
        raise needs_choice(f"no readable backup {wanted!r}")
    counted = not_given_up(snapshots)
    if len({one.chain for one in counted}) != 1:
        raise needs_choice("backups of several chains")
    if counted[-1].final is None:
        return counted[-1]
    # Among equal chains, the newest copy has the newest settings.
    comparable = [one for one in reversed(counted) if one.final is not None]
    ranked = sorted(comparable, key=lambda one: (one.final, one.height, not is_dated_ahead(one)), reverse=True)
    if ranked[0].last_transaction is None:
        return ranked[0]
    # Within one history, this is the highest too. Of two, the higher one may have only empty blocks.
    return max(ranked, key=lambda one: one.last_transaction.number if one.last_transaction else 0)


def decide_restore(
    chosen: Snapshot, snapshots: Sequence[Snapshot], store: Store, key: str, *, is_named: bool
) -> RestoreDecision:
    """Judge the `chosen` snapshot by its database and node key. One that the operator has named is never in doubt."""
    counted = not_given_up(snapshots)
    compared = compare(counted, store, key)
    later = later_snapshots(compared, chosen.time)
    if is_named:
        return RestoreDecision(later)
    if any(one.key not in (key, None) for one in counted):
        return RestoreDecision(later, "backups of several nodes' keys")
    with_transactions = [one for one in compared.lacking if not has_transactions_of(one, store)]
    if doubt := doubt_about(chosen, compared._replace(lacking=with_transactions)):
        return RestoreDecision(later, doubt)
    return RestoreDecision(later, doubt_about(chosen, compared), lacks_only_empty_blocks=bool(compared.lacking))


def needs_choice(doubt: str) -> ConfigError:
    """Return the refusal of a restore that does not guess."""
    return ConfigError(f"the repository has {doubt}; show the backups with --list, and choose one with --snapshot")


@contextmanager
def staged(folder: Path) -> Iterator[Path]:
    """Yield an empty folder that becomes `folder` unless the caller raises. Raises StoreRefused."""
    staging = folder.with_name(f".{folder.name}.restoring")
    make_folder(folder.parent)
    with folder_locked(folder.parent, "another restore is running there"):
        try:
            with suppress(FileNotFoundError):
                shutil.rmtree(staging)  # of a restore that was killed
            make_folder(staging)
            yield staging
            staging.chmod(0o700)
            move_folder(staging, folder)
        finally:
            shutil.rmtree(staging, ignore_errors=True)


def check_complete(copy: Path) -> None:
    """Raise StoreRefused unless the folder has the files of a server's backup."""
    if missing := [name for name in _NEEDED if not (copy / name).is_file() or not (copy / name).stat().st_size]:
        raise StoreRefused(f"the copy lacks {', '.join(missing)}: it is cut off, or no folder `backup`; use another")


def refuse_former_node(folder: Path) -> None:
    """Raise StoreRefused while the node that this restored folder replaces still runs on this machine."""
    name = node_name(folder)
    if systemctl := shutil.which("systemctl"):
        asked = subprocess.run([systemctl, "--user", "is-active", name], capture_output=True, text=True, check=False)
        if asked.stdout.strip() in ("active", "activating"):
            raise StoreRefused(
                f"the former node {name} is still running, so nothing was restored. Stop it, and repeat the command: "
                f"systemctl --user stop {name} {name}-backup.timer"
            )
    refuse_other_node(folder)


async def cancel_recoveries(folder: Path, key: AccountKey, accounts: Sequence[bytes]) -> None:
    """Run the sole validator without clients or peers until these accounts have no recovery. Raises Refused."""
    settings = server_settings(folder)
    alone = {"network": type(settings.network)(listen="127.0.0.1:0"), "metrics": type(settings.metrics)()}
    async with open_process(settings.model_copy(update=alone)) as process:
        chain = process.node.chain

        def is_open(account: bytes) -> bool:
            state = chain.state(chain.finalized.hash)
            return (found := recovery_of(account, state)) is not None and found.nonce == nonce_of(account, state)

        for account in filter(is_open, accounts):
            data, nonce = encode_action(*words_of(Cancel(account))), nonce_of(key.address, chain.state(chain.head.hash))
            gas, end = intrinsic_gas(data), time.monotonic() + _BLOCK_SECONDS
            await process.host.submit(
                sign_transaction(key, chain_id=chain.chain_id, nonce=nonce, to=RESERVE, data=data, gas=gas)
            )
            while is_open(account):
                if time.monotonic() > end:
                    raise Refused("not-cancelled", f"no block has ended the recovery of {checksum_address(account)}")
                await asyncio.sleep(_POLL_SECONDS)
