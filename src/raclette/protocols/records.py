"""Helpers for reading an engine's persisted records after a restart, and its archive at any time.

A *record* is a key and value that a consensus engine writes by returning a `Persist` effect; its *host* (a node or a
simulator) carries out the write after the event. Ordinary records are all loaded at the start. The *archive* is the
records whose keys begin with `effects.ARCHIVE`: they may grow with the chain, so they are read one at a time.
"""

from collections.abc import Callable, Mapping

from raclette.engine.contract import EngineSetup
from raclette.engine.effects import Persist
from raclette.primitives.errors import DecodeError, StoreDamaged
from raclette.primitives.spelling import quoted

# Key prefix of the record that holds a block, followed by the block's hash. Engines store unfinalised blocks in this
# way, because the chain itself only guarantees to keep final ones.
BODY = b"body/"


def damaged(key: bytes, error: Exception) -> StoreDamaged:
    """Return the error to raise for an unreadable record."""
    return StoreDamaged(f"table consensus, key {quoted(key)}: {error}")


def read_records(records: Mapping[bytes, bytes], read: Callable[[bytes, bytes], None]) -> None:
    """Call `read` on each key and value, in key order. Raises StoreDamaged naming an unreadable record."""
    for key in sorted(records):
        try:
            read(key, records[key])
        except (DecodeError, ValueError) as error:
            raise damaged(key, error) from error


class Archive:
    """An engine's records under `effects.ARCHIVE`, including writes that the host has not carried out yet.

    If the host has no `EngineSetup.archive`, as in simulations of engines without nodes, all writes stay in memory.
    """

    def __init__(self, setup: EngineSetup | None = None) -> None:
        """Open the archive of this setup, or an empty one."""
        # A host either supplies a function that reads one record (`_read`), or has loaded the archive together with the
        # ordinary records (`_loaded`).
        self._read = setup.archive if setup is not None else None
        self._loaded = setup.records if setup is not None and self._read is None else {}
        # Writes that take precedence over the host's values; None is a deletion.
        self._written: dict[bytes, bytes | None] = {}
        self._effects: list[Persist] = []

    def get(self, key: bytes) -> bytes | None:
        """Return a record, or None."""
        if key in self._written:
            return self._written[key]
        return self._loaded.get(key) if self._read is None else self._read(key)

    def put(self, key: bytes, value: bytes | None) -> None:
        """Write a record (None deletes). The engine must return `take_effects()` in the same event."""
        self._written[key] = value
        self._effects.append(Persist(key, value))

    def take_effects(self) -> list[Persist]:
        """Return and clear the writes since the last call, in order."""
        effects, self._effects = self._effects, []
        return effects

    def begin_event(self) -> None:
        """Drop the copies of earlier events' writes, which the host has carried out."""
        if self._read is not None:
            self._written.clear()
