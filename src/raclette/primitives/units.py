"""Units of time, size and money. Their base units are integer nanoseconds, bytes and wei."""

from typing import Annotated

# The type of a setting that users must write with its unit.
Nanoseconds = Annotated[int, "ns"]

NANOSECOND = 1
MICROSECOND = 1_000
MILLISECOND = 1_000_000
SECOND = 1_000_000_000
MINUTE = 60 * SECOND
HOUR = 60 * MINUTE

KIBIBYTE = 1024
MEBIBYTE = 1024 * KIBIBYTE

WEI = 1
GWEI = 10**9
ETHER = 10**18
