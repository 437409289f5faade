"""The choice of the snapshots that a server keeps. restic applies its policies only to tags, which clones share."""

from collections.abc import Sequence
from typing import NamedTuple

from raclette.deploy.server.restic import Snapshot
from raclette.store.times import format_time


class Policy(NamedTuple):
    """Counts, not ages: one run with a wrong clock then forgets no more than any other."""

    last: int
    hourly: int
    daily: int
    monthly: int


KEPT = Policy(last=12, hourly=48, daily=60, monthly=36)


def surplus(uploads: Sequence[Snapshot]) -> list[Snapshot]:
    """Return the snapshots beyond `KEPT`. They come in the order of their upload, so the last stays at any date.

    A snapshot that gives up others stays too, since they would count again without it.
    """
    kept = set(uploads[-KEPT.last :])
    for period, count in (("%Y-%m-%d %H", KEPT.hourly), ("%Y-%m-%d", KEPT.daily), ("%Y-%m", KEPT.monthly)):
        last_of: dict[str, Snapshot] = {}
        for one in reversed(uploads):
            last_of.setdefault(format_time(one.time, period, zone=None), one)
        kept.update(list(last_of.values())[:count])
    return [one for one in uploads if one not in kept and not one.gives_up]
