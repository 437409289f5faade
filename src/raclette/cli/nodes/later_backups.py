"""The later backups of a server, which `node restore` and `db sign-again` show before they give them up."""

from collections.abc import Sequence
from pathlib import Path

from raclette.cli.nodes.validators.display import say
from raclette.cli.output import errors
from raclette.cli.progress_bars import progress_bar
from raclette.deploy.server.backup import DATA, KEY
from raclette.deploy.server.giving_up import later_snapshots, read_marks
from raclette.deploy.server.histories import compare, key_in, not_given_up
from raclette.deploy.server.restic import Repository, Snapshot
from raclette.deploy.server.restore import listed
from raclette.primitives.errors import ConfigError, StoreRefused
from raclette.store.contract import Store

_PATIENCE_SECONDS = 60


def fetch_later(folder: Path, store: Store, date: float) -> list[Snapshot] | None:
    """Return the later snapshots in a node's repository; None if it has none, or that cannot be read."""
    try:
        if (repository := Repository.of(folder)) is None:
            return None
        with progress_bar(elapsed=True) as progress:
            progress.add_task("listing the backups", total=None)
            snapshots = repository.snapshots(_PATIENCE_SECONDS)
    except (ConfigError, StoreRefused) as error:
        say(f"warning: {error}. The repository may have later blocks; none of its backups is given up.", to=errors)
        return None
    counted = not_given_up(snapshots, read_marks(folder / DATA))
    return later_snapshots(compare(counted, store, key_in(folder / DATA / KEY)), date)


def show_later(snapshots: Sequence[Snapshot] | None) -> None:
    """List the snapshots that the operator's confirmation gives up."""
    if snapshots:
        say(
            "The repository has later backups, whose blocks this chain may lack:",
            *listed(snapshots),
            "If you continue, you give them up. They stay there, but only a restore with --snapshot takes them.",
            to=errors,
        )
