"""Writer of a `.bel` archive, in which the Belenios voting system publishes an election for independent verification.

The archive is an old-style tar file of JSON files, each named by its SHA-256. Some are *events*, which form a hash
chain and refer to their payloads by hash. The tar headers are written by hand: the verifier `belenios-tool` compares
them byte for byte, and refuses those of Python's `tarfile`.
"""

from hashlib import sha256
from typing import Any, BinaryIO

from raclette.ledgers.poll.belenios.group import compact

_TAR_BLOCK_BYTES = 512


class Archive:
    """An archive that is being written. `timestamp` is in seconds since 1970."""

    def __init__(self, file: BinaryIO, timestamp: int) -> None:
        self._file, self._timestamp = file, timestamp
        self._height = 0  # events written so far
        self._parent: dict[str, str] = {}  # the next event's field "parent"; the first event has none
        # The first member identifies the format. `compact` gives JSON without spaces.
        self._write("BELENIOS", compact({"version": 1, "timestamp": str(timestamp)}).encode())

    def _write(self, name: str, content: bytes) -> None:
        """Append a tar member: its header, then its content, each padded to whole blocks."""
        # Mode, user id, group id, size and modification time: each in octal, and ended by NUL.
        numbers = b"0000644\x000000000\x000000000\x00%011o\x00%011o\x00" % (len(content), self._timestamp)
        header = name.encode().ljust(100, b"\x00") + numbers  # tar's name field has 100 bytes
        # The checksum counts its own field as eight spaces. The "0" after it is the type of a regular file.
        checksum = sum(header + b" " * 8 + b"0")
        self._file.write((header + b"%06o\x00 0" % checksum).ljust(_TAR_BLOCK_BYTES, b"\x00"))
        self._file.write(content + bytes(-len(content) % _TAR_BLOCK_BYTES))

    def data(self, value: Any, kind: str = "data") -> str:
        """Append `value` as the file HASH.KIND.json, and return the hash. A str is taken as serialised JSON already."""
        content = (value if isinstance(value, str) else compact(value)).encode()
        name = sha256(content).hexdigest()
        self._write(f"{name}.{kind}.json", content)
        return name

    def event(self, kind: str, payload: Any = None) -> None:
        """Append an event, after its payload if it has one."""
        field = {} if payload is None else {"payload": self.data(payload)}
        self._parent = {"parent": self.data({**self._parent, "height": self._height, "type": kind, **field}, "event")}
        self._height += 1
