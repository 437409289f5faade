"""Formatting of Unix times. A block's header or a node's answer can hold a time that `datetime` cannot represent."""

from datetime import UTC, datetime, tzinfo

WITHOUT_ZONE = "%Y-%m-%d %H:%M:%S"
WITH_ZONE = f"{WITHOUT_ZONE} %Z"
ISO_UTC = "%Y-%m-%dT%H:%M:%S+00:00"


def format_time(seconds: float, pattern: str = WITH_ZONE, zone: tzinfo | None = UTC) -> str:
    """Format seconds since 1970 by a `strftime` pattern, or as "… s" outside the years 1 to 9999.

    The zone None is this machine's.
    """
    try:
        return datetime.fromtimestamp(seconds, UTC).astimezone(zone).strftime(pattern)
    except OverflowError, ValueError, OSError:
        return f"{seconds} s"
