"""Formatting of quantities: 9.7 s instead of 9,714 ms, 42 % instead of 0.42."""

# Units of time, in ms.
_TIMES = {"us": 0.001, "ms": 1.0, "s": 1_000.0}
_SIZES = ((10**9, "GB"), (10**6, "MB"), (10**3, "kB"))
# Suffixes by unit; counts have none.
_SUFFIXES = {"%": " %", "1/s": " a second"}


def say(value: float, unit: str = "") -> str:
    """Format a quantity. Times and bytes get a fitting unit, and "0 to 1" becomes a percentage."""
    if unit in _TIMES:
        return say_time(value * _TIMES[unit])
    if unit == "bytes":
        size, name = next((each for each in _SIZES if abs(value) >= each[0]), (1, "bytes"))
        return f"{digits(value / size)} {name}"
    if unit == "0 to 1":
        value, unit = 100 * value, "%"
    return f"{digits(value)}{_SUFFIXES.get(unit, '')}"


def say_time(milliseconds: float) -> str:
    """Format a duration with two or three digits."""
    seconds = milliseconds / 1_000
    if seconds >= 3_600:
        return f"{int(seconds // 3_600):,} h {int(seconds % 3_600 // 60):02} min"
    if seconds >= 120:
        minutes, rest = divmod(round(seconds), 60)
        return f"{minutes} min {rest:02} s" if rest else f"{minutes} min"
    # The limits 0.9995, 99.5 and 9.95 are where rounding reaches the next power of ten.
    if seconds >= 0.9995:
        return f"{seconds:.0f} s" if seconds >= 99.5 else f"{seconds:.2g} s"
    if 0 < milliseconds < 0.1:
        return f"{1_000 * milliseconds:.2g} µs"
    return f"{milliseconds:.0f} ms" if milliseconds >= 9.95 else f"{milliseconds:.2g} ms"


def digits(value: float) -> str:
    """Format integers and large numbers with thousands separators, others with three digits."""
    if not value % 1 or abs(value) >= 999.5:  # three digits would round to an exponent
        return f"{value:,.0f}"
    return f"{value:.3g}"
