"""Steps that replace a lost server: choosing its copy, and cancelling recoveries before any client can connect."""

import asyncio
import shutil
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from raclette.chain.transaction import intrinsic_gas, sign_transaction
from raclette.deploy.server.backup import DATA, KEY, refuse_other_node, server_settings
from raclette.deploy.server.public_page import node_name
from raclette.deploy.server.restic import Snapshot, rivals
from raclette.ledgers.community.treasury.actions import RESERVE, Cancel, encode_action, words_of
from raclette.ledgers.community.treasury.records import nonce_of, recovery_of
from raclette.live.folder_metadata import CHAIN_FILE
from raclette.live.process import open_process
from raclette.primitives.errors import ConfigError, Refused, StoreRefused
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.store.files import make_folder, move_folder
from raclette.store.locks import folder_locked
from raclette.store.times import format_time

_NEEDED = (CHAIN_FILE, "node.toml", "genesis.json", "Caddyfile", f"{DATA}/{KEY}")
# A snapshot that is dated further ahead was made by a server with a wrong clock, or this one has one.
_AHEAD_SECONDS = 60 * 60
_BLOCK_SECONDS, _POLL_SECONDS = 120, 0.05


def listed(snapshots: Sequence[Snapshot]) -> list[str]:
    """Return a line for each snapshot."""
    return [
        f"  {one.id}  {format_time(one.time)}  chain 0x{one.chain[:12]}"
        f"  series {one.series}  height {'unknown' if one.height is None else f'{one.height:,}'}"
        for one in snapshots
    ]


def choose_snapshot(snapshots: Sequence[Snapshot], wanted: str | None) -> Snapshot:
    """Return the `wanted` snapshot, or the newest if that is beyond doubt. Raises ConfigError, StoreRefused."""
    if not snapshots:
        raise StoreRefused("the repository has no backup of `raclette node backup`; check its address")
    if wanted is not None:
        if chosen := [one for one in snapshots if one.id == wanted]:
            return chosen[0]
        doubt = f"no snapshot {wanted!r}"
    elif len({one.chain for one in snapshots}) > 1:
        doubt = "backups of several chains"
    elif snapshots[-1].time > time.time() + _AHEAD_SECONDS:
        doubt = "a backup that is dated in the future"
    elif others := rivals(snapshots, snapshots[-1]):
        doubt = f"series that overlap ({others[-1].series} and {snapshots[-1].series}), so two servers have run"
    elif _has_lost_blocks(snapshots):
        doubt = "a backup with more blocks than the newest of its series"
    else:
        return snapshots[-1]
    raise ConfigError(f"the repository has {doubt}; show them with --list, and choose one with --snapshot")


def _has_lost_blocks(snapshots: Sequence[Snapshot]) -> bool:
    """Return whether the newest snapshot is not its series' highest, as after a clock or a disk was set back."""
    newest = snapshots[-1]
    return any((one.height or 0) > (newest.height or 0) for one in snapshots if one.series == newest.series)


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
