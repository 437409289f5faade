"""Collection of all errors in a user's input, so that they are reported together."""

from collections.abc import Callable

from raclette.primitives.errors import ConfigError

# Errors listed in a message; the rest are counted. A generated file can repeat one a million times.
TOLD_MAX = 20


class ErrorCollector:
    """A collector of ConfigError messages, in order and without duplicates."""

    def __init__(self) -> None:
        self._messages: dict[str, None] = {}  # an ordered set

    def add(self, text: str) -> None:
        """Record an error message."""
        self._messages.setdefault(text)

    def attempt[**P, T](self, read: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T | None:
        """Return the result of `read`, or record its ConfigError and return None."""
        try:
            return read(*args, **kwargs)
        except ConfigError as error:
            self.add(str(error))
            return None

    def __bool__(self) -> bool:
        return bool(self._messages)

    def error(self) -> ConfigError:
        """Return one ConfigError that lists the first TOLD_MAX messages and counts the others."""
        listed = list(self._messages)[:TOLD_MAX]
        omitted = len(self._messages) - len(listed)
        return ConfigError("; ".join(listed) + (f"; and {omitted:,} more mistakes" if omitted else ""))

    def raise_if_any(self) -> None:
        """Raise ConfigError if any error was recorded."""
        if self:
            raise self.error()
