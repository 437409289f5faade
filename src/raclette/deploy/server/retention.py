"""Chooses the old snapshots (uploaded backups) that `raclette node backup` deletes from its restic repository.

restic's own retention policies select snapshots by tags, which a cloned server shares with its original.
"""

from collections.abc import Sequence
from typing import NamedTuple

from raclette.deploy.server.restic import Snapshot
from raclette.store.times import format_time


class Policy(NamedTuple):
    """How many snapshots to keep: the `last` ones, and the newest of that many hours, days and months.

    These are counts and not ages, so a run with a wrong clock deletes no more than any other run.
    """

    last: int
    hourly: int
    daily: int
    monthly: int


KEPT = Policy(last=12, hourly=48, daily=60, monthly=36)


def surplus(uploads: Sequence[Snapshot]) -> list[Snapshot]:
    """Return the snapshots to delete. `uploads` is in the order of upload, so the newest stays whatever its date.

    A snapshot whose `gives_up` declares other snapshots abandoned also stays: without it, they would be valid again.
    """
    kept = set(uploads[-KEPT.last :])
    for period_format, count in (("%Y-%m-%d %H", KEPT.hourly), ("%Y-%m-%d", KEPT.daily), ("%Y-%m", KEPT.monthly)):
        newest_by_period: dict[str, Snapshot] = {}
        for snapshot in reversed(uploads):
            newest_by_period.setdefault(format_time(snapshot.time, period_format, zone=None), snapshot)
        kept.update(list(newest_by_period.values())[:count])
    return [snapshot for snapshot in uploads if snapshot not in kept and not snapshot.gives_up]
