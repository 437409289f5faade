"""Arithmetic of the benchmarks on CPU times of local nodes. None means not measured."""


def total(*seconds: float | None) -> float | None:
    """Return the sum, or None if a part was not measured."""
    known = [part for part in seconds if part is not None]
    return sum(known) if len(known) == len(seconds) else None


def used_per(units: float, before: float | None, after: float | None) -> float | None:
    """Return the difference of two readings divided by `units`, or None if one was not measured."""
    return None if before is None or after is None else (after - before) / units
