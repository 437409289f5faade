"""The miner: threads that search a nonce until it is found, replaced or no longer wanted.

A proof-of-work nonce *seals* a block header if the hash of the header's `prehash` (its hash without nonce and
`mix_hash`) and the nonce is at most the *target*. A *kernel* (`kernel.py`) searches one range of nonces, a *chunk*.
Each thread takes chunks of a few milliseconds, and fetches the current task before each, so a new header replaces the
search within one chunk. No lock is held while hashing, and the compiled kernels release the interpreter lock too.
"""

import threading
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field

from raclette.chain.header import NONCE_BYTES, Header
from raclette.live.miner.kernel import NONCE_SPAN, Kernel, make_kernel

# The time that a thread hashes between checks for a new task. It is much shorter than a block's propagation, and much
# longer than the overhead of calling the kernel.
CHUNK_SECONDS = 0.004
# Nonces in the first chunk, before the kernel's speed is known: about a millisecond of the hashlib loop.
FIRST_CHUNK = 1 << 10
CHUNK_MAX = 1 << 22
# Window over which the hash rate is reported.
RATE_SECONDS = 5.0


@dataclass(slots=True)
class Task:
    """One header's search; threads take disjoint ranges of nonces from it."""

    header: Header
    target: int
    next_nonce: int = 0
    lock: threading.Lock = field(default_factory=threading.Lock)

    def take(self, count: int) -> int:
        """Reserve `count` nonces and return the first."""
        with self.lock:
            start = self.next_nonce
            self.next_nonce = start + count
            return start


class Miner:
    """Searches one header at a time with `threads` threads; `on_found` gets the sealed header, on a miner's thread."""

    def __init__(self, on_found: Callable[[Header], None], *, threads: int = 1, kernel: Kernel | None = None) -> None:
        self._on_found = on_found
        self._kernel = kernel
        self._task: Task | None = None
        self._closed = False
        # Guards `_task`, `_closed` and `_samples`; notified at a new task and at `close`.
        self._changed = threading.Condition()
        self._kernel_lock = threading.Lock()
        # (monotonic time in s, hashes computed) of each recent chunk, oldest first.
        self._samples: deque[tuple[float, int]] = deque()
        self._threads = [
            threading.Thread(target=self._work, name=f"miner-{index}", daemon=True) for index in range(threads)
        ]
        for thread in self._threads:
            thread.start()

    def start(self, header: Header, target: int) -> None:
        """Search for `header`, in place of whatever was searched before. Returns at once."""
        with self._changed:
            self._task = Task(header, target)
            self._changed.notify_all()

    def stop(self) -> None:
        """Cancel the search and return at once. Threads stop within a chunk; a report already under way may arrive."""
        with self._changed:
            self._task = None

    def close(self) -> None:
        """Stop and join the threads. Idempotent."""
        with self._changed:
            self._task = None
            self._closed = True
            self._changed.notify_all()
        for thread in self._threads:
            if thread is not threading.current_thread():
                thread.join()

    @property
    def searching(self) -> bool:
        """Whether a search is running."""
        return self._task is not None

    @property
    def hashes_per_s(self) -> int:
        """The hash rate of all threads over the last few seconds."""
        now = time.monotonic()
        with self._changed:
            counts = [count for at, count in self._samples if now - at <= RATE_SECONDS]
            window_s = now - self._samples[0][0] if self._samples else 0.0
        return round(sum(counts) / min(max(window_s, CHUNK_SECONDS), RATE_SECONDS))

    def _work(self) -> None:
        """Search chunks until the miner is closed. NONCE_SPAN is the number of possible nonces."""
        kernel = self._make_kernel()
        chunk = FIRST_CHUNK
        while (task := self._wait_for_task()) is not None:
            start = task.take(chunk)
            began = time.perf_counter()
            nonce = kernel.search(task.header.prehash, task.target, start, chunk) if start < NONCE_SPAN else None
            elapsed_s = time.perf_counter() - began
            self._record_hashes(chunk if nonce is None else nonce - start + 1)
            if nonce is not None:
                self._report(task, nonce)
            elif start >= NONCE_SPAN:  # all nonces have been handed out
                self._end_task(task)
            else:
                chunk = _next_chunk(chunk, elapsed_s)

    def _make_kernel(self) -> Kernel:
        """Create the shared kernel on a miner thread, so that compiling does not block the node."""
        with self._kernel_lock:
            self._kernel = self._kernel or make_kernel()
            return self._kernel

    def _wait_for_task(self) -> Task | None:
        """Wait for a task; return None once closed."""
        with self._changed:
            while self._task is None and not self._closed:
                self._changed.wait()
            return None if self._closed else self._task

    def _report(self, task: Task, nonce: int) -> None:
        """Report the nonce unless the task was finished or replaced meanwhile."""
        if self._end_task(task):
            self._on_found(task.header.sealed_with(nonce.to_bytes(NONCE_BYTES, "big")))

    def _end_task(self, task: Task) -> bool:
        """End `task` if it is still the current one, and return whether it was. At most one thread gets True."""
        with self._changed:
            if self._task is not task:
                return False
            self._task = None
            return True

    def _record_hashes(self, hashes: int) -> None:
        now = time.monotonic()
        with self._changed:
            self._samples.append((now, hashes))
            while now - self._samples[0][0] > RATE_SECONDS:
                self._samples.popleft()


def _next_chunk(chunk: int, elapsed_s: float) -> int:
    """Return the number of nonces that should take `CHUNK_SECONDS`, at most doubling or halving `chunk`."""
    wanted = int(chunk * CHUNK_SECONDS / max(elapsed_s, 1e-6))
    return max(min(wanted, 2 * chunk, CHUNK_MAX), chunk // 2, FIRST_CHUNK // 16)
