"""Sums and rates of CPU times, for benchmarks. A time is None if it was not measured, as for a remote node."""


def total(*seconds: float | None) -> float | None:
    """Return the sum, or None if a part was not measured."""
    known = [part for part in seconds if part is not None]
    return sum(known) if len(known) == len(seconds) else None


def used_per(units: float, before: float | None, after: float | None) -> float | None:
    """Return the CPU seconds used between two readings, per unit of work; None if a reading is missing."""
    return None if before is None or after is None else (after - before) / units
