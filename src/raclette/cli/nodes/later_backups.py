"""Finds and shows backups that may have blocks which a node's restored database lacks.

`raclette node restore` and `db sign-again` show these *later* backups before they ask for confirmation. By confirming,
the operator *gives them up*: they are not deleted, but no restore chooses them by default any more.

A server keeps one local copy in its folder `backup`, and uploads it to a *repository* of the backup program restic.
Each upload is a *snapshot*.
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

    `folder` contains the node's data folder, `DATA`. A snapshot whose blocks cannot be compared counts if it has a
    greater height than `store`, or is newer than `date`, a Unix time.
    Returns None if the node has no repository, or if the repository cannot be read.
    """
    try:
        if (repository := Repository.of(folder)) is None:
            return None
        with progress_bar(elapsed=True) as progress:
            progress.add_task("listing the backups", total=None)
            snapshots, unreadable = repository.listing(_LISTING_TIMEOUT_S)
    except (ConfigError, StoreRefused) as error:
        say(f"warning: {error}. The repository may have later blocks; none of its backups is given up.", to=errors)
        return None
    warn_of_unreadable(unreadable)
    # The marks record which backups the operator has given up before.
    candidates = not_given_up(snapshots, read_marks(folder / DATA))
    node_id = key_in(folder / DATA / KEY)  # `compare` ignores the snapshots of other nodes
    return later_snapshots(compare(candidates, store, node_id), date)


def warn_of_unreadable(ids: Sequence[str]) -> None:
    """Name the snapshots that a listing has left out."""
    if ids:
        say(f"warning: these backups are damaged or cannot be read, and not listed: {', '.join(ids)}", to=errors)


def show_later_copy(data_dir: Path, store: Store) -> Extent | None:
    """Warn if the database does not continue the chain in the server's local copy.

    Returns the range of blocks in that copy if a warning was printed, else None.
    """
    file = data_dir.absolute().parent / FOLDER / CHAIN_FILE  # in `backup`, beside the data folder
    try:
        copy = extent_of(file, KIND)  # None if the file is absent or empty, or its manifest is damaged
    except StoreRefused:  # the file is not a backup; the next backup will not overwrite it, so nothing is given up
        return None
    # `canonical` returns the hash of the database's block at a height.
    if copy is None or not (problem := why_not_continued(copy, Extent.of_database(store), Archive(store).canonical)):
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
