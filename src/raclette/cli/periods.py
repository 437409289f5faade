"""The options --year, --since, --until and --zone, which limit a report to whole days in a time zone."""

import os
import re
import time
from datetime import UTC, date, datetime, timedelta, tzinfo
from typing import Annotated, NamedTuple
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

import typer

from raclette.primitives.errors import ConfigError
from raclette.store.times import WITHOUT_ZONE, format_time

# In these years, every day in any zone has a positive Unix time, and `date` can represent the day after it.
_YEARS = range(1971, 9999)
# The end of a period without a last day.
_NEVER = 2**53 - 1

Year = Annotated[int | None, typer.Option("--year", help="The period is this calendar year.")]
Since = Annotated[str | None, typer.Option("--since", help="The period's first day, such as 2026-07-01.")]
Until = Annotated[str | None, typer.Option("--until", help="The period's last day, which is included.")]
Zone = Annotated[
    str | None, typer.Option("--zone", help="The days' time zone, such as Europe/Zurich (default: this machine's).")
]


class Period(NamedTuple):
    """The days from `first` to `last`, both included; None leaves that side open."""

    first: date | None
    last: date | None
    zone: tzinfo

    @property
    def seconds(self) -> range:
        """The Unix times that fall within the period."""
        start = 0 if self.first is None else self._midnight(self.first)
        return range(start, _NEVER if self.last is None else self._midnight(self.last + timedelta(days=1)))

    def _midnight(self, day: date) -> int:
        return int(datetime(day.year, day.month, day.day, tzinfo=self.zone).timestamp())

    def local(self, seconds: int) -> str:
        """Format a block's time in the period's zone."""
        return format_time(seconds, WITHOUT_ZONE, self.zone)

    def __str__(self) -> str:
        return f"{self.first or 'the founding'} to {self.last or 'now'}, time zone {self.zone}"


def period_of(year: int | None, since: str | None, until: str | None, zone: str | None) -> Period:
    """Read the options. Raises ConfigError."""
    if year is not None:
        if since or until or year not in _YEARS:
            raise ConfigError(f"--year {year}: give a year such as 2026, and do not add --since or --until")
        since, until = f"{year}-01-01", f"{year}-12-31"
    period = Period(_parse_day("--since", since), _parse_day("--until", until), _parse_zone(zone))
    if not period.seconds:
        raise ConfigError(f"--until {until} is earlier than --since {since}")
    return period


def _parse_day(option: str, text: str | None) -> date | None:
    if text is None:
        return None
    try:
        if (day := date.fromisoformat(text.strip())).year in _YEARS:
            return day
    except ValueError:
        pass
    raise ConfigError(f"{option} {text!r}: give a date from 1971 on as year-month-day, such as 2026-12-31")


def _local_zone_name() -> str:
    """Return the name of this machine's time zone. Raises ConfigError if its file is a copy, as in a container."""
    setting = os.environ.get("TZ", "").removeprefix(":") or "/etc/localtime"
    if not setting.startswith("/"):
        return setting
    if found := re.search("/zoneinfo[^/]*/(.+)", os.path.realpath(setting)):
        return found[1]
    if time.timezone or time.altzone:  # the offsets from UTC, without and with daylight saving time
        raise ConfigError(f"the time zone in {setting} has no name; add --zone, such as --zone Europe/Zurich")
    return "UTC"


def _parse_zone(name: str | None) -> tzinfo:
    name = name or _local_zone_name()
    try:
        return UTC if name in ("UTC", "Etc/UTC") else ZoneInfo(name)
    except ZoneInfoNotFoundError, ValueError, OSError:
        raise ConfigError(f"time zone {name!r} is unknown here; give one such as --zone Europe/Zurich") from None
