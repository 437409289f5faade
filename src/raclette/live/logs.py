"""Structured logging to standard error, as console text, sentences or JSON lines.

Each component logs through its own `Logger`, and the program calls `set_up_logs` to configure structlog. An *event* is
the dictionary of one log call, with its name under the key "event". It passes through a list of *processors*, each
called as (logger, method, event), where `method` is the name of the log call, such as "info". One of them, the
*renderer*, turns it into text: JSON, `key=value` pairs, or prose (`as_sentence`, which omits routine events).

A JSON log also takes the records of Python's `logging` (RPC server, explorer, asyncio, libraries), warnings and
uncaught exceptions of threads, so that every line is JSON.

A log that cannot be written (full disk, closed pipe) does not stop the node: lines are dropped, and their number is
reported once writing works again.
"""

import atexit
import json
import logging
import os
import sys
import threading
import warnings
from contextlib import suppress
from typing import Any, TextIO, cast

import orjson
import structlog

from raclette.live.log_sentences import as_sentence
from raclette.primitives.errors import ConfigError, InvariantBroken, RacletteError
from raclette.store.slow_work_notice import disable_notice

LEVELS = ("debug", "info", "warning", "error", "critical")
_SYSLOG_PRIORITIES = dict(zip(LEVELS, (7, 6, 4, 3, 2), strict=True))
FORMATS = ("console", "json")


def _to_json(value: Any, default: Any = None, **_: Any) -> str:
    """Serialise an event. structlog passes options of `json.dumps`; they are ignored, `default` included."""
    try:
        return orjson.dumps(value, default=_json_fallback).decode()
    except TypeError:  # a lone surrogate, or an integer beyond 64 bits
        return json.dumps(value, default=_json_fallback, skipkeys=True)


def _escape_controls(logger: Any, method: str, event: structlog.typing.EventDict) -> structlog.typing.EventDict:
    """Escape what a peer's text could do to a terminal: structlog prints a value without spaces as it is."""
    for key, value in event.items():
        if isinstance(value, str) and not value.isprintable() and key not in ("exception", "stack"):
            event[key] = repr(value)[1:-1]
    return event


def _json_fallback(value: Any) -> str:
    return "0x" + value.hex() if isinstance(value, (bytes, bytearray)) else str(value)


class PlainText:
    """Renderer that reproduces structlog's colourless console format, five times as fast."""

    # Keys that structlog does not print as `key=value`. An event with any of them goes to `_full_renderer`.
    _SPECIAL_KEYS = frozenset({"stack", "exception", "exc_info", "logger", "logger_name"})
    _NEEDS_QUOTES = frozenset(" \t=\r\n\"'")

    def __init__(self) -> None:
        self._full_renderer = structlog.dev.ConsoleRenderer(colors=False)

    def __call__(self, logger: Any, method: str, event: structlog.typing.EventDict) -> str:
        if not self._SPECIAL_KEYS.isdisjoint(event):
            return self._full_renderer(logger, method, event)
        # The widths are those of structlog's columns.
        line = f"{event.pop('timestamp')} [{event.pop('level'):<9}] {event.pop('event')!s:<30}"
        for key in sorted(event):
            value = event[key]
            is_plain = isinstance(value, str) and self._NEEDS_QUOTES.isdisjoint(value)
            line += f" {key}={value if is_plain else repr(value)}"
        return line.rstrip(" ")


def _is_journal(stream: TextIO) -> bool:
    """Return whether systemd has connected the stream to its journal (systemd.exec, JOURNAL_STREAM)."""
    try:
        status = os.fstat(stream.fileno())
    except OSError, ValueError, AttributeError:
        return False
    return os.environ.get("JOURNAL_STREAM") == f"{status.st_dev}:{status.st_ino}"


def _for_journal(logger: Any, method: str, text: Any) -> str:
    """Prefix each line with its priority for `journalctl -p`. Drop a plain line's timestamp: the journal has one."""
    prefix = f"<{_SYSLOG_PRIORITIES.get(method, _SYSLOG_PRIORITIES['error'])}>"
    # This runs after the renderer, so `text` is a string: JSON, or a plain line whose first word is the timestamp.
    body = text if text.startswith("{") else text.partition(" ")[2]
    return prefix + str(body).replace("\n", "\n" + prefix)


class LossyStream:
    """A stream wrapper that swallows write errors and counts the lost lines."""

    def __init__(self, stream: TextIO, *, is_json: bool = False) -> None:
        self._stream = stream
        self._is_json = is_json  # the format of the notice about lost lines
        self._lost_lines = 0

    def write(self, text: str) -> None:
        """Report any lines lost since the last report; then write this line, or count it as lost."""
        try:
            if self._lost_lines:
                notice = f"{self._lost_lines} lines of this log could not be written"
                self._stream.write((_to_json({"event": notice, "level": "error"}) if self._is_json else notice) + "\n")
                self._stream.flush()
                self._lost_lines = 0
            self._stream.write(text)
        except OSError, ValueError:  # ValueError: it was closed
            self._lost_lines += 1

    def flush(self) -> None:
        """Flush, ignoring errors."""
        with suppress(OSError, ValueError):
            self._stream.flush()


class Logger:
    """A component's logger. It follows structlog's configuration; without one, warnings go to standard error.

    A program that embeds a node thus need not configure structlog, and if it does, its configuration is left alone.
    """

    def __init__(self, component: str) -> None:
        self._component = component
        self._configured = structlog.get_logger(component=component)  # a lazy proxy, usable before configuration

    def __getattr__(self, method: str) -> Any:
        """Return a log method such as `info`. Decide at each use, since a logger may predate the configuration."""
        if structlog.is_configured():
            return getattr(self._configured, method)
        output = structlog.WriteLogger(cast(TextIO, _STANDARD_ERROR))
        return getattr(_WARNINGS_ONLY(output, _DEFAULT_PROCESSORS, {"component": self._component}), method)


class _StandardError:
    """The current `sys.stderr`, without write errors."""

    def write(self, text: str) -> None:
        with suppress(OSError, ValueError, AttributeError):  # full, closed, or None
            sys.stderr.write(text)
            sys.stderr.flush()

    def flush(self) -> None:
        pass


_STANDARD_ERROR = _StandardError()
# `Logger`'s fallback: a class that drops all below a warning. It takes (output, processors, fields of every event).
_WARNINGS_ONLY: Any = structlog.make_filtering_bound_logger(logging.WARNING)
_DEFAULT_PROCESSORS = (structlog.processors.add_log_level, structlog.processors.format_exc_info, as_sentence)


def _discard_unwritable_output() -> None:
    """Redirect unwritable streams at exit, since a failed flush would change the exit code."""
    for stream in (sys.stdout, sys.stderr):
        try:
            stream.flush()
        except OSError, ValueError:
            with suppress(OSError, ValueError):
                os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())


def set_up_logs(
    level: str = "info",
    style: str = "console",
    stream: TextIO | None = None,
    *,
    for_person: bool = False,
    **common_fields: Any,
) -> None:
    """Call once, before anything logs. Every line gets the `common_fields`. Raises ConfigError.

    On a terminal, a console log `for_person` has sentences instead of events, except at the level `debug`.
    """
    if level not in LEVELS:
        raise ConfigError(f"log.level: {level!r}; accepted: {', '.join(LEVELS)}")
    if style not in FORMATS:
        raise ConfigError(f"log.format: {style!r}; accepted: {', '.join(FORMATS)}")
    stream = stream or sys.stderr
    disable_notice()  # the database's plain-text notice of slow work does not belong in a structured log
    processors: list[structlog.typing.Processor] = [
        structlog.contextvars.merge_contextvars,
        lambda logger, method, event: {**common_fields, **event},
        structlog.processors.add_log_level,
        structlog.processors.TimeStamper(fmt="iso", utc=True),
    ]
    if style == "json":
        processors += [
            structlog.processors.format_exc_info,
            structlog.processors.JSONRenderer(_to_json),
        ]
    elif for_person and level != "debug" and stream.isatty():
        processors += [structlog.processors.format_exc_info, as_sentence]
    else:
        processors += [_escape_controls, structlog.dev.ConsoleRenderer() if stream.isatty() else PlainText()]
    if _is_journal(stream):
        processors.append(_for_journal)
    atexit.unregister(_discard_unwritable_output)  # so that repeated calls register it only once
    atexit.register(_discard_unwritable_output)
    structlog.configure(
        processors=processors,
        wrapper_class=structlog.make_filtering_bound_logger(getattr(logging, level.upper())),
        logger_factory=structlog.WriteLoggerFactory(cast(TextIO, LossyStream(stream, is_json=style == "json"))),
        cache_logger_on_first_use=True,
    )
    if style == "json":
        # By default, each of these four process-wide hooks prints plain text to standard error.
        logging.lastResort = _Forwarder(logging.WARNING)
        warnings.showwarning = _log_warning
        threading.excepthook = _log_uncaught
        sys.unraisablehook = _log_uncaught


class _Forwarder(logging.Handler):
    """Handler that passes records to structlog. As `lastResort`, it gets only those that have no other handler."""

    def emit(self, record: logging.LogRecord) -> None:
        level = logging.WARNING if record.levelno < logging.ERROR else logging.ERROR
        error = {"exc_info": record.exc_info} if record.exc_info else {}
        try:
            message = record.getMessage()
        except Exception:  # `logging` never raises for arguments that do not fit the format
            message = str(record.msg)
        structlog.get_logger().log(level, message, source=record.name, **error)


def _log_warning(
    message: Warning | str, category: type[Warning], filename: str, lineno: int, *_: Any, **__: Any
) -> None:
    structlog.get_logger().warning("python-warning", what=f"{category.__name__}: {message}", at=f"{filename}:{lineno}")


def _log_uncaught(uncaught: Any) -> None:
    """Log the argument of `threading.excepthook` or `sys.unraisablehook`; both have `exc_type` and `exc_value`."""
    if uncaught.exc_type is not SystemExit:
        structlog.get_logger().error("uncaught-exception", exc_info=uncaught.exc_value)


def traceback_of(error: BaseException) -> BaseException | None:
    """Return `error` if it is a bug and needs a traceback; None for a damaged database, full disk and the like."""
    is_expected = isinstance(error, RacletteError) and not isinstance(error, InvariantBroken)
    return None if is_expected else error
