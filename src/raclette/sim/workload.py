"""Simulated clients that submit transactions on a schedule and retry.

An *order* is one transaction of the workload with its progress. Orders go to the nodes in turn, and to the next node if
they are not executed after `Workload.patience` ns. Like a wallet, a client whose order no node had room for sends none
of its later ones until that one is taken: they could not execute, and would only fill the pools. *Hasty* clients
(`Workload.hasty`) stress the mempool: they send bursts in reverse order, retry a refused transaction as soon as a node
has a new block, and rely on a node that has accepted one. `raw` is a transaction's signed bytes.
"""

from collections.abc import Sequence

from raclette.chain.block import Block
from raclette.chain.ledger import Transaction
from raclette.node.host import Accepted, NewHead, Notice
from raclette.node.node import Node
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import MILLISECOND
from raclette.sim.block_archive import BlockArchive
from raclette.sim.config import Workload
from raclette.sim.host import Host
from raclette.sim.kernel import Kind
from raclette.sim.world import World

# Transactions in a burst of hasty clients, and the time between two of them.
BURST_SIZE, BURST_SPACING_NS = 4, MILLISECOND
# The pause after a node had no room for an order. It doubles with each such refusal, up to the patience.
FIRST_PAUSE_NS = 100 * MILLISECOND


class _Order:
    """A transaction, the last `node` that it was sent to, and its times in virtual ns; -1 means none yet."""

    __slots__ = (
        "accepted",
        "attempts",
        "crashes",
        "executed_at",
        "first_node",
        "is_parked",
        "node",
        "previous",
        "submitted_at",
        "successor",
        "transaction",
        "turned_away",
    )

    def __init__(self, transaction: Transaction) -> None:
        self.transaction = transaction
        self.first_node = self.node = -1
        self.submitted_at = -1
        self.executed_at = -1
        self.attempts = 0
        # Whether the last node asked accepted it, and that node's crash count at the time.
        self.accepted = False
        self.crashes = 0
        self.turned_away = 0  # attempts that a full pool has refused
        # The sender's order before this one, the number of that after it, and whether this one waits for the former.
        self.previous: _Order | None = None
        self.successor = -1
        self.is_parked = False

    @property
    def holds_up(self) -> bool:
        """Whether the order is due but in no pool, so that its sender's later orders must wait."""
        return self.is_parked or (self.executed_at < 0 < self.attempts == self.turned_away)


class Clients:
    """Clients of a run. An order counts as executed when an honest node first adopts a block with it."""

    def __init__(
        self, world: World, workload: Workload, transactions: list[Transaction], archive: BlockArchive
    ) -> None:
        if transactions and workload.patience <= 0:
            raise ConfigError("workload.patience: 0; clients would retry without end, so give a duration above 0")
        self._archive = archive
        self._world = world
        self._workload = workload
        self._orders = [_Order(transaction) for transaction in transactions]
        self._by_raw = {order.transaction.raw: order for order in self._orders}
        # The virtual time from which no transaction is sent a second time; None: never.
        self.stop_at: int | None = None
        # Ordered set of the numbers of hasty clients' orders that no node has accepted yet.
        self._unaccepted: dict[int, None] = {}
        latest: dict[bytes, _Order] = {}
        for number, order in enumerate(() if workload.hasty else self._orders):
            if order.transaction.nonce is not None and (previous := latest.get(order.transaction.sender)):
                order.previous, previous.successor = previous, number
            latest[order.transaction.sender] = order
        world.on_refusal.append(self._on_refusal)
        world.observers.append(self)
        world.on_boot.append(self._on_boot)
        times = workload.times(world.seed)[: len(self._orders)]
        for number, time in enumerate(_in_bursts(times) if workload.hasty else times):
            # Schedule `_submit(number)`. The kind and node order simultaneous events, and the first `number` goes into
            # the run's digest.
            world.plan(time, Kind.CLIENT, number % len(world.hosts), number, self._submit, number)

    def _submit(self, number: int) -> None:
        """Send order `number` and schedule its retry, unless it needs no further attempt."""
        order = self._orders[number]
        if order.executed_at >= 0 or self._is_promised(order):
            return
        node = self._running_node(number + order.attempts)
        if not order.attempts and order.previous is not None and order.previous.holds_up:
            order.is_parked = True
            order.submitted_at, order.first_node = self._world.kernel.now, node
            return
        while True:  # over this order, and the parked ones that it releases
            order.is_parked = False
            self._send((number, node))
            patience = self._workload.patience
            pause = min(patience, FIRST_PAUSE_NS << min(order.turned_away - 1, 16)) if order.holds_up else patience
            retry_at = self._world.kernel.now + pause
            self._world.plan(retry_at, Kind.CLIENT, order.node, number, self._submit, number)
            if order.holds_up or order.successor < 0 or not self._orders[order.successor].is_parked:
                return
            number, order = order.successor, self._orders[order.successor]

    def _on_refusal(self, transaction: Transaction, reason: str) -> None:
        if reason == "pool-full" and (order := self._by_raw.get(transaction.raw)) is not None:
            order.turned_away += 1

    def _send(self, number_and_node: tuple[int, int]) -> None:
        number, node = number_and_node
        order, world = self._orders[number], self._world
        if order.attempts and self.stop_at is not None and world.kernel.now >= self.stop_at:
            return
        order.node, order.accepted, order.crashes = node, False, world.hosts[node].crashes
        order.attempts += 1
        if order.submitted_at < 0:
            order.submitted_at, order.first_node = world.kernel.now, node
        world.note(order.node, "submit", {"transaction": order.transaction.hash.hex()[:12], "attempt": order.attempts})
        world.submit(order.node, order.transaction)
        # `observe` may have set `accepted` during the submission.
        if self._workload.hasty and not order.accepted:
            self._unaccepted[number] = None

    def _resend_refused(self, host: Host) -> None:
        """Resubmit the refused orders to `host`, the first node with a new head since they were refused."""
        refused, self._unaccepted = self._unaccepted, {}
        for number in refused:
            if self._orders[number].executed_at < 0 and not self._orders[number].accepted:
                self._world.plan(
                    self._world.kernel.now, Kind.CLIENT, host.index, number, self._send, (number, host.index)
                )

    def _is_promised(self, order: _Order) -> bool:
        """Return whether an honest node accepted a hasty client's order and has not crashed since."""
        if not (self._workload.hasty and order.accepted):
            return False
        host = self._world.hosts[order.node]
        return host.honest and host.crashes == order.crashes

    def _running_node(self, first: int) -> int:
        """Return the first running node from number `first` on, cyclically; that node itself if none runs."""
        hosts = self._world.hosts
        indexes = [(first + step) % len(hosts) for step in range(len(hosts))]
        return next((index for index in indexes if hosts[index].alive), indexes[0])

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Record accepted and executed orders."""
        if isinstance(notice, Accepted):
            order = self._by_raw.get(notice.transaction.raw) if self._workload.hasty else None
            if order is not None and order.node == host.index:
                order.accepted = True
            return
        if not isinstance(notice, NewHead) or not host.honest:
            return
        view = self._archive.view_of(host)
        for header in notice.added:
            # A block that used no gas has no transactions.
            if header.gas_used and (block := view.block(header.hash)) is not None:
                self._mark_executed(block)
        if self._unaccepted:
            self._resend_refused(host)

    def _on_boot(self, world: World, host: Host) -> None:
        """Read a restarted node's chain: a crash can lose the notice of a block that the database has kept."""
        if host.honest and host.crashes and isinstance(host.node, Node) and self.waiting:
            for block in self._archive.branch(self._archive.view_of(host).head):
                self._mark_executed(block)

    def _mark_executed(self, block: Block) -> None:
        for raw in block.transactions:
            order = self._by_raw.get(raw)
            if order is not None and order.executed_at < 0:
                order.executed_at = self._world.kernel.now

    def sent(self, raw: bytes) -> bool:
        """Return whether a client made this transaction."""
        return raw in self._by_raw

    def count_missing(self, raws: set[bytes]) -> int:
        """Count the orders that are not in `raws`."""
        return sum(1 for raw in self._by_raw if raw not in raws)

    @property
    def executed(self) -> int:
        """The number of orders that some honest node has executed."""
        return len(self._orders) - self.waiting

    @property
    def waiting(self) -> int:
        """The number of orders that no honest node has executed."""
        return sum(1 for order in self._orders if order.executed_at < 0)

    @property
    def unexecuted(self) -> list[Transaction]:
        """The unexecuted transactions, in the order of the schedule."""
        return [order.transaction for order in self._orders if order.executed_at < 0]

    @property
    def raws(self) -> list[bytes]:
        """The signed transactions, in the order of the schedule."""
        return list(self._by_raw)

    @property
    def transactions(self) -> list[Transaction]:
        """The decoded transactions, in the order of the schedule."""
        return [order.transaction for order in self._orders]

    @property
    def first_nodes(self) -> list[int]:
        """The node to which each order was first sent, in the order of the schedule; -1 if it was never sent."""
        return [order.first_node for order in self._orders]

    def spans(self) -> list[tuple[int, int]]:
        """Return (first submission, execution) of each order in ns, in the order of the schedule; -1 for never."""
        return [(order.submitted_at, order.executed_at) for order in self._orders]


def _in_bursts(times: Sequence[int]) -> list[int]:
    """Group the times into bursts, each in reverse order."""
    return [times[n - n % BURST_SIZE] + (BURST_SIZE - 1 - n % BURST_SIZE) * BURST_SPACING_NS for n in range(len(times))]
