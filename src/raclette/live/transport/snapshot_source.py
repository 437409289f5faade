"""Client side of a snapshot's download from one node; `bootstrap.py` is the server.

A *snapshot* is a file with a recent state of the chain, from which a new node starts without the history. It arrives in
*parts* (byte ranges). Only their ids, offsets, sizes and speed are checked here; the caller must verify the content.
See "Snapshots" in spec/network.md.
"""

import asyncio
from collections.abc import Callable
from pathlib import Path

from raclette.live.progress_timeout import progress_timeout
from raclette.live.transport.bootstrap import SnapshotPart, decode_snapshot_part
from raclette.live.transport.contract import PeerAddress
from raclette.live.transport.controls import encode_get_snapshot
from raclette.live.transport.frames import SNAPSHOT_TAG
from raclette.live.transport.genesis_source import (
    ATTEMPTS_MAX,
    LINK_BYTES_PER_BYTE,
    PART_BYTES_MIN,
    SILENCE_SECONDS,
    Interrupted,
    connect,
    describe_lag,
)
from raclette.live.transport.limits import GENESIS_PART_BYTES_MAX
from raclette.primitives.errors import PeerFault
from raclette.primitives.units import MEBIBYTE
from raclette.store.files import private

# A download is named by the snapshot's id, so that a later run can resume it from any node that has the same one.
DOWNLOADS = "snapshot-*.part"
# Time for a node to write its snapshot, and between two requests meanwhile.
PREPARE_SECONDS, PAUSE_SECONDS = 60.0, 0.5


class Download:
    """A download of `peer`'s snapshot into `folder`. It resumes a partial file there if the peer has that snapshot.

    `seed` is our private key, for TLS. A snapshot larger than `bytes_max` is refused. `progress` is called with the
    bytes received and the total size. `is_resumed` tells whether the file's first bytes come from an earlier download.
    """

    def __init__(
        self, peer: PeerAddress, seed: bytes, folder: Path, bytes_max: int, progress: Callable[[int, int], None]
    ) -> None:
        self._peer, self._seed, self._folder, self._bytes_max, self._progress = peer, seed, folder, bytes_max, progress
        # The snapshot's id, the bytes on disk, and the total size, which is 0 until the peer has sent a part.
        self._id, self._received, self._size = b"", 0, 0
        self.is_resumed = False
        for file in folder.glob(DOWNLOADS):
            name = file.stem.removeprefix("snapshot-")
            if len(name) == 64 and not name.strip("0123456789abcdef"):  # an id of 32 bytes in hexadecimal
                self._id, self._received = bytes.fromhex(name), file.stat().st_size

    @property
    def _file(self) -> Path:
        return self._folder / DOWNLOADS.replace("*", self._id.hex())

    async def run(self) -> Path:
        """Return the complete file. Raises PeerFault, OSError."""
        try:
            # First poll until the peer has its snapshot ready. Then download under a timeout that progress extends.
            async with asyncio.timeout(PREPARE_SECONDS):
                await self._fetch(
                    is_done=lambda: bool(self._size), count=PART_BYTES_MIN, extend_deadline=lambda _: None
                )
            async with progress_timeout(SILENCE_SECONDS) as extend_deadline:
                # Parts of a snapshot have the same size limit as those of the genesis file.
                await self._fetch(lambda: self._received == self._size, GENESIS_PART_BYTES_MAX, extend_deadline)
        except TimeoutError:
            if not self._size:
                raise PeerFault("too-slow", f"it had no snapshot ready within {PREPARE_SECONDS:.0f} s") from None
            raise PeerFault("too-slow", describe_lag(self._received, self._size)) from None
        return self._file

    async def _fetch(self, is_done: Callable[[], bool], count: int, extend_deadline: Callable[[int], None]) -> None:
        """Request parts of at most `count` bytes until `is_done`, and report progress in bytes to `extend_deadline`.

        The peer closes each connection after a few seconds. If no part came in that time, the next request is smaller.
        """
        failures = 0
        while not is_done():
            is_answered = False
            try:
                async with connect(self._peer.host, self._peer.port, self._seed) as connection:
                    if connection.node_id != self._peer.node_id:
                        raise PeerFault("wrong-peer", "another node answers there")
                    while not is_done():
                        request = encode_get_snapshot(self._id, self._received, count)
                        part = decode_snapshot_part(await connection.exchange(request, SNAPSHOT_TAG))
                        failures, is_answered = 0, True
                        if part.size or self._size:
                            self._take(part)
                            # Credit each byte several times, to allow for the overhead of reconnecting.
                            extend_deadline(LINK_BYTES_PER_BYTE * len(part.data))
                        else:  # the peer is still writing its snapshot
                            await asyncio.sleep(PAUSE_SECONDS)
            except Interrupted as cause:  # the connection has ended, or the peer is busy
                failures += 1
                if failures == ATTEMPTS_MAX:
                    raise PeerFault("lost", str(cause)) from None
                if not is_answered:
                    count = max(PART_BYTES_MIN, count // 4)
                    await asyncio.sleep(PAUSE_SECONDS)

    def _take(self, part: SnapshotPart) -> None:
        """Check a part and append it to the file. Raises PeerFault."""
        if not self._size:
            self._begin(part)
        if (part.id, part.size) != (self._id, self._size):
            raise PeerFault("changed", "it replaced its snapshot during the download")
        if part.offset != self._received or len(part.data) > self._size - self._received:
            raise PeerFault("bad-part", f"it sent other bytes than were asked for, from byte {self._received:,} on")
        # Refuse tiny parts, except the last: each costs a round trip and a file access, however few bytes it has.
        if len(part.data) < min(PART_BYTES_MIN, self._size - self._received):
            raise PeerFault("bad-part", f"it sent a part of only {len(part.data):,} bytes")
        with open(self._file, "ab", opener=private) as file:  # only the owner may read the file
            file.write(part.data)
        self._received += len(part.data)
        self._progress(self._received, self._size)

    def _begin(self, part: SnapshotPart) -> None:
        """Adopt the id and size of the first part; discard earlier downloads unless the part continues one."""
        if part.size > self._bytes_max:
            raise PeerFault("too-large", f"it has {part.size:,} bytes, more than {self._bytes_max // MEBIBYTE:,} MiB")
        self.is_resumed = part.id == self._id and self._received > 0 and part.offset == self._received
        if not self.is_resumed:
            discard_downloads(self._folder)
            self._id, self._received = part.id, 0
        self._size = part.size


def discard_downloads(folder: Path) -> None:
    """Delete the downloads in a folder."""
    for file in folder.glob(DOWNLOADS):
        file.unlink()
