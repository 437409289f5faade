"""Tests of the formatting of Unix times."""

from datetime import UTC, timedelta, timezone

import pytest

from raclette.store.times import ISO_UTC, WITHOUT_ZONE, format_time

EAST = timezone(timedelta(hours=2))
END_OF_9999 = 253_402_300_799


def test_time_is_formatted_in_its_zone():
    assert format_time(86_399) == "1970-01-01 23:59:59 UTC"
    assert format_time(86_399.5, ISO_UTC) == "1970-01-01T23:59:59+00:00"
    assert format_time(86_399, WITHOUT_ZONE, EAST) == "1970-01-02 01:59:59"


def test_calendar_ends_earlier_in_the_east():
    assert format_time(END_OF_9999) == "9999-12-31 23:59:59 UTC"
    assert format_time(END_OF_9999, zone=EAST) == "253402300799 s"


@pytest.mark.parametrize("seconds", [END_OF_9999 + 1, 10**18, -(10**18), 2**256])
def test_time_outside_the_calendar_is_shown_in_seconds(seconds):
    assert {format_time(seconds, zone=zone) for zone in (UTC, EAST, None)} == {f"{seconds} s"}
