"""Pool of memory regions for the compiled EVM. They are reused, since allocating them costs more than a small block."""

import ctypes
from collections.abc import Callable

from raclette.ledgers.evm.native.calls import STACK_BYTES
from raclette.ledgers.evm.native.layout import STEP_BYTES, Frame, Machine
from raclette.ledgers.evm.native.regions import Region
from raclette.ledgers.evm.schedule import DEPTH_MAX, HASHES_KEPT

# All frames of a transaction together, with the code of those that create. A thousand million gas could not fill it:
# 1,024 frames with 21,600 words each, and 100 kB for code.
MEMORY_BYTES_MAX = 1 << 30
_HASHES_BYTES = 64 * HASHES_KEPT
# Initial sizes. Regions grow on demand; those above _KEPT_BYTES_MAX are not reused.
INDEX_BYTES = 1 << 15
CHUNK_BYTES = 1 << 20
LINE_BYTES = 1 << 18
_KEPT_BYTES_MAX = 1 << 24
# How much more than asked for each region has when it has grown: enough for some steps.
SPARE_BYTES = 4 * STEP_BYTES
_IDLE_MAX = 4
# Per-process secret of the index's hash function, against collision attacks; derived from Python's own hash seed.
_SECRET = hash("the index of accounts and slots") & (1 << 64) - 1

idle: list["MachineMemory"] = []


class MachineMemory:
    """Memory of one machine. `control` holds the machine's record at `address`, then block hashes and frames.

    Regions grow in three ways. *Lines* are copied to a larger region. *Chunks* get an additional region, because
    entries and codes are referenced by address. The index is rebuilt.
    """

    def __init__(self) -> None:
        self.control = Region(Machine.size + _HASHES_BYTES + Frame.size * (DEPTH_MAX + 2))
        self.address = self.control.address
        self._stacks = Region(STACK_BYTES * (DEPTH_MAX + 2))
        self._memory = Region(MEMORY_BYTES_MAX)
        self._lines = {name: Region(LINE_BYTES) for name in ("journal", "touched", "logs", "returned")}
        self._chunks = {name: [Region(CHUNK_BYTES)] for name in ("arena", "codes")}
        self._index = Region(INDEX_BYTES)
        self._answer = Region(LINE_BYTES)
        # How far each arena but the last is filled.
        self._filled: list[int] = []
        # Initial machine record; valid until a region changes.
        self._blank = b""

    @classmethod
    def take(cls) -> "MachineMemory":
        """Return clean memory, from the pool if possible."""
        try:
            shop = idle.pop()
        except IndexError:  # checking first would race with other threads
            shop = cls()
        shop._clean()
        return shop

    def give_back(self) -> None:
        """Return the memory to the pool."""
        if len(idle) < _IDLE_MAX:
            self._memory.forget(_KEPT_BYTES_MAX)
            idle.append(self)

    def _clean(self) -> None:
        if not self._blank:
            self._lay_out()
            self._blank = bytes(self.control.bytes[: Machine.size])
        self.write(0, self._blank)
        ctypes.memset(self.address + Machine.size, 0, _HASHES_BYTES)
        self._index.clear(self._index.size)

    def _lay_out(self) -> None:
        """Write the regions' addresses to the record, replacing regions that are too large to keep."""
        self.control.clear(Machine.size)
        hashes = self.address + Machine.size
        self.set(secret=_SECRET, hashes=hashes, frames=hashes + _HASHES_BYTES, stacks=self._stacks.address)
        self.set(memory=self._memory.address, memory_end=self._memory.address + self._memory.size)
        for name, line in self._lines.items():
            if line.size > _KEPT_BYTES_MAX:
                line = self._lines[name] = Region(LINE_BYTES)
            self._lay(name, line, 0)
        for name, chunks in self._chunks.items():
            del chunks[1:]
            self._open(name)
        self._filled.clear()
        if self._index.size > _KEPT_BYTES_MAX:
            self._index = Region(INDEX_BYTES)
        self.set(index=self._index.address, mask=self._index.size // 8 - 1)

    # Fields of the machine

    def get(self, name: str) -> int:
        """Read a 64-bit field of the machine."""
        place = Machine.fields[name].offset
        return int.from_bytes(self.control.bytes[place : place + 8], "little")

    def set(self, **values: int) -> None:
        """Write 64-bit fields of the machine."""
        for name, value in values.items():
            place = Machine.fields[name].offset
            self.control.bytes[place : place + 8] = value.to_bytes(8, "little")

    def write(self, offset: int, data: bytes) -> None:
        """Write packed fields of the machine."""
        self.control.bytes[offset : offset + len(data)] = data

    # Outputs

    def put_answer(self, output: bytes) -> int:
        """Store a precompile's output until the kernels copy it; return its address."""
        if len(output) > self._answer.size:
            self._answer = Region(2 * len(output))
        self._answer.write(self._answer.address, output)
        return self._answer.address

    def gather(self, kernel: Callable[[int, int, int], int]) -> bytes:
        """Run `kernel` over all accounts and slots and return its output."""
        arenas, found = self._chunks["arena"], []
        for arena, used in zip(arenas, [*self._filled, self.get("arena") - arenas[-1].address], strict=True):
            if used > self._answer.size:
                self._answer = Region(2 * used)
            start = self._answer.address
            end = kernel(arena.address, arena.address + used, start)
            found.append(ctypes.string_at(start, end - start))
        return b"".join(found)

    # Room

    def make_room(self, wanted: int, reindex: Callable[[int, int, int], None]) -> None:
        """Enlarge the regions so that each has `wanted` free bytes plus room for a step."""
        self._blank = b""
        needed = wanted + SPARE_BYTES
        for name, line in self._lines.items():
            used = self.get(f"{name}_next") - line.address
            if used + needed > line.size:
                larger = Region(2 * (used + needed))
                ctypes.memmove(larger.address, line.address, used)
                self._lines[name] = larger
                self._lay(name, larger, used)
        for name, chunks in self._chunks.items():
            if self.get(f"{name}_end") - self.get(name) < needed:
                if name == "arena":
                    self._filled.append(self.get(name) - chunks[-1].address)
                chunks.append(Region(max(2 * chunks[-1].size, 2 * needed)))
                self._open(name)
        if (self.get("count") + needed // 128) * 2 > self.get("mask"):
            old, places = self._index, self._index.size // 8
            while places < 4 * (self.get("count") + needed // 128):
                places *= 2
            self._index = Region(8 * places)
            self.set(index=self._index.address, mask=places - 1)
            reindex(self.address, old.address, old.size // 8)

    def _lay(self, name: str, line: Region, used: int) -> None:
        values = {name: line.address, f"{name}_next": line.address + used, f"{name}_end": line.address + line.size}
        self.set(**values)

    def _open(self, name: str) -> None:
        chunk = self._chunks[name][-1]
        self.set(**{name: chunk.address, f"{name}_end": chunk.address + chunk.size})
