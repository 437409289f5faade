"""Pool of memory regions for the compiled EVM. They are reused, since allocating them costs more than a small block.

A *machine* executes one block. Its compiled functions, the *kernels*, allocate no regions themselves: they find each
region through fields of the `layout.Machine` record, and return to Python for `make_room` when one is nearly full.
"""

import ctypes
from collections.abc import Callable

from raclette.ledgers.evm.native.calls import STACK_BYTES
from raclette.ledgers.evm.native.layout import STEP_BYTES, Frame, Machine
from raclette.ledgers.evm.native.regions import Region
from raclette.ledgers.evm.schedule import DEPTH_MAX, HASHES_KEPT

# Limit on the EVM memory and init code of all call frames of a transaction. The highest gas limit, 10**9, cannot fill
# it: spread over 1,024 frames, it buys each 21,600 words of 32 bytes, which leaves each over 100 kB for init code.
MEMORY_BYTES_MAX = 1 << 30
_HASHES_BYTES = 64 * HASHES_KEPT  # each cached block hash takes 32 bytes, and 32 for its block number
# Initial sizes. Regions grow on demand; those larger than _KEPT_BYTES_MAX are not reused.
INDEX_BYTES = 1 << 15
CHUNK_BYTES = 1 << 20
BUFFER_BYTES = 1 << 18
_KEPT_BYTES_MAX = 1 << 24
# Free bytes that `make_room` ensures beyond those requested. STEP_BYTES is what one instruction requires.
SPARE_BYTES = 4 * STEP_BYTES
_IDLE_MAX = 4  # capacity of the pool
# Per-process secret of the index's hash function, against collision attacks; derived from Python's own hash seed.
_SECRET = hash("the index of accounts and slots") & (1 << 64) - 1

# The pool: memory that no machine is using.
idle: list[MachineMemory] = []


class MachineMemory:
    """Memory of one machine. `control` holds the machine's record at `address`, then block hashes and call frames.

    Regions grow in three ways. A *buffer* is contiguous, and is copied to a larger region. *Chunks* hold
    objects that are referenced by address and cannot move, so a further chunk is added: "arena" has the cached accounts
    and storage slots, "codes" the newly created code. The *index*, a hash table of 8-byte pointers into the arena, is
    rebuilt. The names of buffers and chunks are those of their fields in the record.
    """

    def __init__(self) -> None:
        # Depths run from 0 to DEPTH_MAX, and a call that is too deep gets one more frame before it fails.
        self.control = Region(Machine.size + _HASHES_BYTES + Frame.size * (DEPTH_MAX + 2))
        self.address = self.control.address
        self._stacks = Region(STACK_BYTES * (DEPTH_MAX + 2))
        self._memory = Region(MEMORY_BYTES_MAX)
        # The buffers are the undo log, the list of touched accounts, the event logs and the latest call's return data.
        self._buffers = {name: Region(BUFFER_BYTES) for name in ("journal", "touched", "logs", "returned")}
        self._chunks = {name: [Region(CHUNK_BYTES)] for name in ("arena", "codes")}
        self._index = Region(INDEX_BYTES)
        self._output = Region(BUFFER_BYTES)  # shared by `store_precompile_output` and `gather`
        # Bytes used in each chunk of the arena but the last.
        self._arena_bytes_used: list[int] = []
        # Cached initial bytes of the machine's record; empty if they must be rebuilt because a region may have changed.
        self._initial_record = b""

    @classmethod
    def take(cls) -> MachineMemory:
        """Return clean memory, from the pool if possible."""
        try:
            memory = idle.pop()
        except IndexError:  # checking first would race with other threads
            memory = cls()
        memory._reset()
        return memory

    def give_back(self) -> None:
        """Return the memory to the pool."""
        if len(idle) < _IDLE_MAX:
            self._memory.release_pages_after(_KEPT_BYTES_MAX)  # the operating system reclaims the rest
            idle.append(self)

    def _reset(self) -> None:
        """Reset the record, the cached block hashes and the index, so that nothing of the previous block is found."""
        if not self._initial_record:
            self._write_initial_record()
            self._initial_record = bytes(self.control.bytes[: Machine.size])
        self.write(0, self._initial_record)
        ctypes.memset(self.address + Machine.size, 0, _HASHES_BYTES)
        self._index.clear(self._index.size)

    def _write_initial_record(self) -> None:
        """Write the regions' addresses to the record, replacing regions that are too large to keep."""
        self.control.clear(Machine.size)
        hashes = self.address + Machine.size
        self.set(secret=_SECRET, hashes=hashes, frames=hashes + _HASHES_BYTES, stacks=self._stacks.address)
        self.set(memory=self._memory.address, memory_end=self._memory.address + self._memory.size)
        for name, buffer in self._buffers.items():
            if buffer.size > _KEPT_BYTES_MAX:
                buffer = self._buffers[name] = Region(BUFFER_BYTES)
            self._point_to_buffer(name, buffer, used=0)
        for name, chunks in self._chunks.items():
            del chunks[1:]
            self._point_to_last_chunk(name)
        self._arena_bytes_used.clear()
        if self._index.size > _KEPT_BYTES_MAX:
            self._index = Region(INDEX_BYTES)
        self.set(index=self._index.address, mask=self._index.size // 8 - 1)

    # Fields of the machine

    def get(self, name: str) -> int:
        """Read a 64-bit field of the machine."""
        offset = Machine.fields[name].offset
        return int.from_bytes(self.control.bytes[offset : offset + 8], "little")

    def set(self, **values: int) -> None:
        """Write 64-bit fields of the machine."""
        for name, value in values.items():
            offset = Machine.fields[name].offset
            self.control.bytes[offset : offset + 8] = value.to_bytes(8, "little")

    def write(self, offset: int, data: bytes) -> None:
        """Write packed fields of the machine."""
        self.control.bytes[offset : offset + len(data)] = data

    # Outputs

    def store_precompile_output(self, output: bytes) -> int:
        """Store a precompile's output until the kernels copy it; return its address."""
        if len(output) > self._output.size:
            self._output = Region(2 * len(output))
        self._output.write(self._output.address, output)
        return self._output.address

    def gather(self, kernel: Callable[[int, int, int], int]) -> bytes:
        """Run `kernel` over all accounts and slots and return its output.

        `kernel(start, end, output)` scans one chunk and returns its output's end. It writes no more than it scans.
        """
        arenas, outputs = self._chunks["arena"], []
        used_in_last = self.get("arena") - arenas[-1].address  # the field holds the next free address
        for arena, used in zip(arenas, [*self._arena_bytes_used, used_in_last], strict=True):
            if used > self._output.size:
                self._output = Region(2 * used)
            start = self._output.address
            end = kernel(arena.address, arena.address + used, start)
            outputs.append(ctypes.string_at(start, end - start))
        return b"".join(outputs)

    # Growing the regions

    def make_room(self, extra_bytes: int, reindex: Callable[[int, int, int], None]) -> None:
        """Enlarge the regions so that each has `extra_bytes` plus SPARE_BYTES free bytes.

        `reindex(machine, old_index, old_bucket_count)` is the kernel that moves the entries into a new index.
        """
        self._initial_record = b""
        needed = extra_bytes + SPARE_BYTES
        for name, buffer in self._buffers.items():
            used = self.get(f"{name}_next") - buffer.address
            if used + needed > buffer.size:
                larger = Region(2 * (used + needed))
                ctypes.memmove(larger.address, buffer.address, used)
                self._buffers[name] = larger
                self._point_to_buffer(name, larger, used)
        for name, chunks in self._chunks.items():
            if self.get(f"{name}_end") - self.get(name) < needed:
                if name == "arena":
                    self._arena_bytes_used.append(self.get(name) - chunks[-1].address)
                chunks.append(Region(max(2 * chunks[-1].size, 2 * needed)))
                self._point_to_last_chunk(name)
        # Keep the index at most half full. An entry takes over 128 bytes of arena, which bounds how many can be added.
        # "count" is the number of entries, and "mask" the number of buckets minus one.
        if (self.get("count") + needed // 128) * 2 > self.get("mask"):
            old, buckets = self._index, self._index.size // 8
            # The new index is at most a quarter full, which leaves room until the next rebuild.
            while buckets < 4 * (self.get("count") + needed // 128):
                buckets *= 2
            self._index = Region(8 * buckets)
            self.set(index=self._index.address, mask=buckets - 1)
            reindex(self.address, old.address, old.size // 8)

    def _point_to_buffer(self, name: str, buffer: Region, used: int) -> None:
        """Write a buffer's start, next free address and end to the machine's record."""
        values = {
            name: buffer.address,
            f"{name}_next": buffer.address + used,
            f"{name}_end": buffer.address + buffer.size,
        }
        self.set(**values)

    def _point_to_last_chunk(self, name: str) -> None:
        """Let the kernels allocate from the newest chunk. They advance the field `name` to the next free address."""
        chunk = self._chunks[name][-1]
        self.set(**{name: chunk.address, f"{name}_end": chunk.address + chunk.size})
