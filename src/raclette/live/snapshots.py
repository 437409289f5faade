"""Server of snapshots for joining nodes. The chain's age, not the peers, decides how often one is written.

A snapshot is written on request, in a thread, into a file without a name, so a killed node leaves nothing behind. A
file stays while it is fetched, so downloads can resume.
"""

import asyncio
import os
import shutil
import tempfile
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, BinaryIO

from raclette.live.logs import Logger
from raclette.live.transport.bootstrap import NO_SNAPSHOT, SnapshotPart
from raclette.node.node import Node
from raclette.node.snapshot import Moment
from raclette.primitives.errors import PeerFault, RacletteError, StoreRefused
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.units import MEBIBYTE
from raclette.store.contract import Store
from raclette.store.row_file import Row, write_rows
from raclette.system.files import read_at

# A snapshot is served to new callers until this many more blocks are final, or a term ends.
FRESH_BLOCKS = 256
# After a write the next one waits this many seconds, and this many times as long as the write took.
PAUSE_SECONDS, PAUSE_FACTOR = 10.0, 10
# Seconds without a request after which a file gives way to a newer one, and after which it is deleted.
IDLE_SECONDS, UNUSED_SECONDS = 60.0, 600.0
# Seconds after which a file gives way even while it is fetched.
PINNED_SECONDS = 3600.0
FILES_MAX = 2
# The node needs the disk more than a joining peer does.
FREE_BYTES_MIN = 256 * MEBIBYTE
# The writer releases the interpreter after this many rows.
_ROWS_PER_TURN = 256

_log = Logger("snapshots")


@dataclass(slots=True)
class _Served:
    """A written snapshot. `id` is its last checksum; times are the event loop's."""

    file: BinaryIO
    id: bytes
    size: int
    block: int
    terms: int
    made: float
    asked: float


class SnapshotServer:
    """A node's range of blocks and, if its protocol has terms, its snapshots, in files on the disk of `folder`."""

    def __init__(self, node: Node, store: Store, folder: Path) -> None:
        self._node, self._store, self._folder = node, store, folder
        # Oldest first.
        self._files: list[_Served] = []
        self._writing: asyncio.Task[None] | None = None
        self._next_write = 0.0
        self._failure = ""
        self._stopping = False

    @property
    def blocks(self) -> tuple[int, int]:
        """The numbers of the first kept block after genesis and of the last final one; without terms, of the head.

        A protocol without terms may finalise no block. (0, 0) is left to older versions, which announce no range.
        """
        chain = self._node.chain
        last = chain.head if self._node.view.terms() is None else chain.finalized
        return max(1, chain.first), last.number

    def part(self, now: float, wanted: bytes, offset: int, count: int) -> SnapshotPart:
        """Return a part of the `wanted` snapshot, else the newest one's start, if any. Raises PeerFault."""
        served = next((one for one in self._files if one.id == wanted), None)
        if served is None:
            served, offset = self._newest(now), 0
        if served is None:
            return SnapshotPart()
        served.asked, offset = now, min(offset, served.size)
        try:
            return SnapshotPart(served.id, served.size, offset, read_at(served.file.fileno(), count, offset))
        except OSError as error:
            raise PeerFault(NO_SNAPSHOT, "its snapshot cannot be read") from error

    def _newest(self, now: float) -> _Served | None:
        """Return the snapshot for a new caller; None while one is being written or is due. Raises PeerFault."""
        terms, (first, final) = self._node.view.terms(), self.blocks
        if terms is None or self._stopping:
            raise PeerFault(NO_SNAPSHOT, "it makes no snapshots")
        last = self._files[-1] if self._files else None
        if last is not None and last.terms == len(terms.borders) and final - last.block <= FRESH_BLOCKS:
            return last
        if self._writing is None and now >= self._next_write and self._make_room(now):
            self._failure = ""
            self._writing = asyncio.get_running_loop().create_task(self._write())
        if self._writing is None and last is not None and last.block + 1 >= first:
            return last
        if self._failure:
            raise PeerFault(NO_SNAPSHOT, self._failure)
        return None

    def _make_room(self, now: float) -> bool:
        if len(self._files) == FILES_MAX:
            oldest = self._files[0]
            if now - oldest.asked >= IDLE_SECONDS or now - oldest.made >= PINNED_SECONDS:
                self._files.pop(0).file.close()
        return len(self._files) < FILES_MAX

    async def _write(self) -> None:
        loop = asyncio.get_running_loop()
        began, terms = loop.time(), self._node.view.terms()
        try:
            if terms is not None:
                moment = Moment(self._node.chain, self._store, terms)
                file, last, size = await asyncio.to_thread(self._written, moment)
                served = _Served(file, last, size, moment.header.number, len(moment.borders), began, loop.time())
                self._files.append(served)
                loop.call_later(UNUSED_SECONDS, self._expire, served)
                _log.info("snapshot-written", block=served.block, bytes=size)
        except (OSError, RacletteError) as error:
            self._failure = "it cannot write a snapshot now; its log has the cause"
            _log.warning("snapshot-failed", why=str(error))
        finally:
            self._next_write = loop.time() + max(PAUSE_SECONDS, PAUSE_FACTOR * (loop.time() - began))
            self._writing = None

    def _written(self, moment: Moment) -> tuple[BinaryIO, bytes, int]:
        """Return the new file, its last checksum and its size. Runs in a thread."""
        file: Any = tempfile.TemporaryFile(dir=self._folder)  # noqa: SIM115  # a wrapper on Windows
        try:
            write_rows(file, moment.manifest, self._paced(moment.rows()))
            file.seek(-HASH_BYTES, os.SEEK_END)
            return file, file.read(), file.tell()
        except BaseException:
            file.raw.close()  # closing the buffer would try the failed write again
            raise

    def _paced(self, rows: Iterable[Row]) -> Iterator[Row]:
        for count, row in enumerate(rows):
            if not count % _ROWS_PER_TURN:
                if self._stopping:
                    raise StoreRefused("the node is shutting down")
                if shutil.disk_usage(self._folder).free < FREE_BYTES_MIN:
                    raise StoreRefused(f"{self._folder}: less than {FREE_BYTES_MIN // MEBIBYTE} MiB are free")
                time.sleep(0.001)
            yield row

    def _expire(self, served: _Served) -> None:
        loop = asyncio.get_running_loop()
        if served in self._files:
            if (left := served.asked + UNUSED_SECONDS - loop.time()) > 0:
                loop.call_later(left, self._expire, served)
            else:
                self._files.remove(served)
                served.file.close()

    async def stop(self) -> None:
        """End a write, and delete the files. Call before the store closes."""
        self._stopping = True
        if self._writing is not None:
            await self._writing
        while self._files:
            self._files.pop().file.close()
