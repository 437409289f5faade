"""Finds and shows backups that may have blocks which a node's restored database lacks.

`raclette node restore` and `db sign-again` show these *later* backups before they ask for confirmation. By confirming,
the operator *gives them up*: they are not deleted, but no restore chooses them by default any more.

The callers record that decision; this module only reads. A server has backups in two places:

- The *local copy* is one file in NODE/backup, beside the data folder NODE/data. See `show_later_copy`.
- Each upload of that copy is a *snapshot* in a *repository* of the backup program restic. See `fetch_later_backups`.
"""

from collections.abc import Sequence
from pathlib import Path

from raclette.chain.archive import Archive
from raclette.cli.nodes.validators.display import say
from raclette.cli.output import errors
from raclette.cli.progress_bars import progress_bar
from raclette.deploy.server.backup import DATA, FOLDER, KEY
from raclette.deploy.server.giving_up import later_snapshots, read_marks
from raclette.deploy.server.histories import compare, key_in, not_given_up
from raclette.deploy.server.restic import Repository, Snapshot
from raclette.deploy.server.restore import listed
from raclette.live.backup import KIND
from raclette.live.folder_metadata import CHAIN_FILE
from raclette.live.replaced_backups import Extent, extent_of, why_not_continued
from raclette.primitives.errors import ConfigError, StoreRefused
from raclette.store.contract import Store
from raclette.system.shell import command_line

_LISTING_TIMEOUT_S = 60


def fetch_later_backups(folder: Path, store: Store, date: float) -> list[Snapshot] | None:
    """Return the snapshots that have, or may have, blocks which `store` lacks.

    `folder` is NODE, and `store` its database. A snapshot is compared by the hash of its last final block. If it names
    none, or `store` has no hash for that height, it counts if it is higher than `store` or newer than `date`: the
    Unix time up to which the caller takes `store` to be current.

    An empty list means that none was found. None means that there is no repository, or that it cannot be read.
    """
    try:
        if (repository := Repository.of(folder)) is None:
            return None
        with progress_bar(elapsed=True) as progress:
            progress.add_task("listing the backups", total=None)
            snapshots, unreadable_ids = repository.listing(_LISTING_TIMEOUT_S)
    except (ConfigError, StoreRefused) as error:
        say(f"warning: {error}. The repository may have later blocks; none of its backups is given up.", to=errors)
        return None
    warn_of_unreadable(unreadable_ids)
    data_dir = folder / DATA
    given_up_before = read_marks(data_dir)
    candidates = not_given_up(snapshots, given_up_before)
    node_id = key_in(data_dir / KEY)  # from the node's key file; `compare` ignores the snapshots of other nodes
    return later_snapshots(compare(candidates, store, node_id), date)


def warn_of_unreadable(ids: Sequence[str]) -> None:
    """Name the snapshots that a listing has left out."""
    if ids:
        say(f"warning: these backups are damaged or cannot be read, and not listed: {', '.join(ids)}", to=errors)


def show_later_copy(data_dir: Path, store: Store) -> Extent | None:
    """Warn if the local copy is ahead of the database `store`, or on another branch or chain.

    Returns the range of blocks in that copy if a warning was printed, else None.
    """
    file = data_dir.absolute().parent / FOLDER / CHAIN_FILE  # in `backup`, beside the data folder
    try:
        # KIND asks for a backup of blocks, as opposed to a file with the state at one block.
        copy = extent_of(file, KIND)  # None if the file is absent or empty, or its manifest is damaged
    except StoreRefused:  # the file is not a backup; the next backup will not overwrite it, so nothing is given up
        return None
    if copy is None:
        return None
    # A phrase such as "has blocks up to 9, but the database only up to 7", or "".
    problem = why_not_continued(old=copy, new=Extent.of_database(store), hash_at=Archive(store).canonical)
    if not problem:
        return None
    command = command_line(["raclette", "db", "restore", str(file), str(data_dir)])
    say(
        f"This server's own copy {file} {problem}.",
        f"To keep its blocks, answer no, move {data_dir / 'db'} away, and run: {command}",
        f"If you continue, you give them up. The next backup renames that file to {CHAIN_FILE}.abandoned-TIME.",
        to=errors,
    )
    return copy


def show_later_backups(snapshots: Sequence[Snapshot] | None) -> None:
    """List the snapshots that the operator's confirmation gives up."""
    if snapshots:
        say(
            "The repository has later backups, whose blocks this chain may lack:",
            *listed(snapshots),
            "If you continue, you give them up. They stay there, but only a restore with --snapshot takes them.",
            to=errors,
        )
