"""The node of a `Peer` and its thread: start, stop, restart, and calls from other threads.

With `Peer`, a synchronous program embeds a node and adds values to its chain. The node runs in an event loop on its own
thread, and `PeerNode` carries the program's calls over to it. It has three states:

- Running, after `launch`: `call` and `read` execute a function on the node's thread.
- Stopped, after `go_offline`: the store stays open. `read` executes in the caller's thread; `call` starts a new node.
- Closed, after `close`: both raise NotRunning.

Values that only this node has would vanish from the network with it. So before it stops, it *delivers*: it waits a
while for other peers to have them in a block.
"""

import asyncio
import threading
import time
from collections.abc import Callable
from contextlib import AsyncExitStack, suppress
from pathlib import Path

from raclette.library.background_loop import Background, NotRunning
from raclette.library.fates import CONTESTS_CHANGED, Fates
from raclette.library.library_node import open_library_node, report_head
from raclette.library.peer_links import PeerLinks
from raclette.live.host import HostSettings, LiveHost, stop_and_flush
from raclette.live.miner.driver import Miner
from raclette.live.self_check_file import refuse_if_failed
from raclette.node.host import NewHead, Noted
from raclette.node.node import NodeConfig
from raclette.primitives.errors import ConfigError, SelfCheckFailed
from raclette.protocols import find_protocol
from raclette.store.contract import Store

# Interval at which a peer that leaves checks whether its values have arrived.
DELIVERY_POLL_SECONDS = 0.05
# On Windows, Ctrl-C takes effect only when a wait for a lock has ended.
_WAIT_SECONDS_MAX = 0.5


class PeerNode:
    """A live node on its own thread. Call `launch` before any other method.

    Each launch sets `node` (the state machine), `host` (its I/O; `host.failure` is the error that ended it, or None),
    `background` (the thread) and `_cleanup`. Two helpers outlast restarts: `fates` tracks what becomes of the program's
    values, and `_links` manages the connections to peers.
    """

    def __init__(
        self,
        name: str,
        config: NodeConfig,
        store: Store,
        folder: Path | None,
        links: PeerLinks,
        address: tuple[str, int],
    ) -> None:
        """Prepare to listen at `address` (port 0: any); `launch` starts the node, and `close` closes `store`."""
        self._name, self._config, self._store, self._folder, self._links = name, config, store, folder, links
        self.address = address  # (host, port); `launch` fills in the actual port
        self._takes_any_port = address[1] == 0
        self._changed = threading.Condition()
        self._change_count = 0  # counts the events after which `wait_until` checks its condition again
        self.fates = Fates(name, config.beneficiary, store, links.deliveries)
        # Held to start or stop the node, and to read from a stopped one.
        self._lifecycle_lock = threading.RLock()
        self._is_stopped, self._is_closed = True, False

    def launch(self, prepare: Callable[[], None] = lambda: None) -> None:
        """Start the thread and the node, then call `prepare` on that thread. Raises ConfigError.

        Errors of `prepare` pass through. There is no deadline, since the work grows with the chain.
        """
        if self._folder is not None:
            refuse_if_failed(self._folder)  # raises if an earlier run has recorded a failed self-check
        # The newest blocks are replayed in the caller's thread, where Ctrl-C can interrupt them.
        self.node = open_library_node(self._config, self._store, self.fates)
        self.background = Background(self._name)
        try:
            self.background.run(self._start(prepare), timeout=None)
        except BaseException:
            self.background.close()
            raise
        self._is_stopped = False
        self.address = self.address[0], self._links.transport.port

    def _launch_again(self) -> None:
        """Start at the former port; if that is taken and the system had chosen it, at another."""
        if isinstance(self.host.failure, SelfCheckFailed):
            raise self.host.failure
        try:
            self.launch()
        except ConfigError:
            if not self._takes_any_port:
                raise
            self.address = self.address[0], 0
            self.launch()

    async def _start(self, prepare: Callable[[], None]) -> None:
        """Start the host and the links. Their cleanup runs at once if this fails, and otherwise in `_shut_down`."""
        async with AsyncExitStack() as cleanup:
            self.host = LiveHost(
                self.node,
                self._links.new_transport(self.node, self.address),
                self._store,
                decode=self.node.decode,
                view=self.node.view,
                # No extra threads verify signatures, and only a protocol with proof of work (`seals`) needs a miner.
                settings=HostSettings(self._name, gate_threads=0, data_dir=self._folder),
                make_searcher=Miner if find_protocol(self._config.genesis.protocol).seals else None,
            )
            cleanup.push_async_callback(stop_and_flush, self.host, self.node.chain)
            await self._links.start(self.host, self._store, cleanup)
            watcher = asyncio.get_running_loop().create_task(self._watch_changes())
            cleanup.callback(watcher.cancel)
            prepare()
            cleanup.callback(self.report_head)  # added last, so it runs first, while the links are still open
            self._cleanup = cleanup.pop_all()

    async def _shut_down(self) -> None:
        """Warn of values that peers lack, while the links still show who is there, and stop the node."""
        async with self._cleanup:
            # Warn only if the program has tried to connect, or a peer was ever linked; else it runs alone on purpose.
            self._links.has_connected |= self.fates.has_linked
            if self._links.has_connected:
                self.fates.warn_of_undelivered()

    def _stop(self) -> None:
        """Stop the node and its threads. The caller must hold `_lifecycle_lock`."""
        if not self._is_stopped:
            self._is_stopped = True
            self.background.close(self._shut_down)

    def report_head(self) -> None:
        """Tell the linked peers which blocks this one has. Call it on the node's thread, before links are closed."""
        if self.host.failure is None:
            self.host.apply_effects(report_head(self.node, self.host.now()))

    def _deliver(self, timeout: float) -> None:
        """Wait up to `timeout` seconds while the program's values may still reach another peer."""

        def is_worth_waiting() -> bool:
            return self.host.failure is None and self._links.may_reach_peer() and not self.fates.is_settled()

        deadline = time.monotonic() + timeout
        with suppress(NotRunning):
            while time.monotonic() < deadline and self.call(is_worth_waiting, if_stopped=lambda: False):
                time.sleep(DELIVERY_POLL_SECONDS)

    def run[T](self, work: Callable[[Background], T], if_stopped: Callable[[], T] | None = None) -> T:
        """Return `work(background)`. A stopped node answers with `if_stopped`, or else is started again.

        Raises NotRunning, and ConfigError if the port has been taken meanwhile.
        """
        self.background.check_thread()  # raises on the node's own thread, which cannot wait for itself
        while True:
            with self._lifecycle_lock:
                if self._is_closed:
                    raise NotRunning("this peer is closed")
                if self._is_stopped:
                    if if_stopped is not None:
                        return if_stopped()
                    self._launch_again()
                background = self.background
            try:
                return work(background)
            except NotRunning:
                # Retry if another thread has stopped or restarted the node meanwhile.
                if background is self.background and not self._is_stopped:
                    raise

    def call[T](self, function: Callable[[], T], if_stopped: Callable[[], T] | None = None) -> T:
        """Return `function()` from the node's thread; otherwise as `run`."""
        return self.run(lambda background: background.call(function), if_stopped)

    def read[T](self, function: Callable[[], T]) -> T:
        """Return `function()` without starting a stopped node. Raises NotRunning."""
        return self.call(function, if_stopped=function)

    def close(self, timeout: float) -> None:
        """Deliver for up to `timeout` seconds, then stop the node and close the store. Idempotent."""
        self.background.check_thread()
        try:
            self._deliver(timeout)
        finally:
            self._close()

    def _close(self) -> None:
        with self._lifecycle_lock:
            if self._is_closed:
                return
            self._is_closed = True
            try:
                self._stop()
            finally:
                self._wake_waiters()
                self._store.close()

    def go_offline(self, timeout: float) -> int:
        """Deliver as `close` does, stop the node, and refuse links until `Peer.connect`; return how many it had."""
        count = self.call(lambda: len(self._links.neighbours()), if_stopped=lambda: 0)
        try:
            self._deliver(timeout)
        finally:
            with self._lifecycle_lock:
                self._stop()
                self._links.is_offline = True
                self._links.deliveries.named.clear()  # the next run does not dial the peers given to `connect` so far
        return count

    def wait_until(self, condition: Callable[[], bool], timeout: float) -> bool:
        """Wait until `condition()` holds, checked after each new head. False on timeout (seconds) or close."""
        deadline = time.monotonic() + timeout
        while True:
            last_count = self._change_count
            try:
                if condition():
                    return True
                if self._is_stopped and self.read(self.fates.has_work):
                    self.run(lambda _: None)  # restarts the node: a value needs it for its outcome
            except NotRunning:
                return False
            # `condition` ran without the lock of `_changed`, since it may wait for the node's thread, which takes that
            # lock. The counter reveals any change that happened meanwhile.
            if not self._wait_for_change(last_count, deadline - time.monotonic()):
                return False

    def _wait_for_change(self, last_count: int, seconds: float) -> bool:
        deadline = time.monotonic() + seconds
        with self._changed:
            while self._change_count == last_count and (seconds_left := deadline - time.monotonic()) > 0:
                self._changed.wait(min(seconds_left, _WAIT_SECONDS_MAX))
            return self._change_count != last_count

    async def _watch_changes(self) -> None:
        """Wake the waiting threads after each new head, and when the outcome of a dropped value changes.

        A value that this node has dropped is *contested* while a peer may still mine it. `Noted` is a named event.
        """
        notices = self.host.subscribe(NewHead, Noted)
        self._wake_waiters()  # the node has started earlier, and may have mined meanwhile
        async for notice in notices:
            if not isinstance(notice, Noted) or notice.what == CONTESTS_CHANGED:
                self._wake_waiters()

    def _wake_waiters(self) -> None:
        with self._changed:
            self._change_count += 1
            self._changed.notify_all()
