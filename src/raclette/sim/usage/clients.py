"""The clients of a `Usage`. They rely on an acknowledgement, so a node that breaks its promise stops the run."""

from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial

from raclette.chain.header import Header
from raclette.chain.ledger import Transaction
from raclette.chain.transaction import sign_transfer
from raclette.node.host import HostEffect, NewFinal, Noted, Notice
from raclette.primitives.errors import Refused
from raclette.primitives.units import SECOND
from raclette.sim.checkers.contract import Subject
from raclette.sim.config import EPOCH_S
from raclette.sim.faults import quiet_from
from raclette.sim.host import Host
from raclette.sim.kernel import Kind
from raclette.sim.usage.accounts import member_key, payer_key
from raclette.sim.usage.attempts import has_nonces, sign_attempt
from raclette.sim.usage.election import script_of
from raclette.sim.usage.plan import DEADLINE_S, Attempt, Payment
from raclette.sim.world import World

RETRY_NS = SECOND
# A note behind the effects of a submission, where a live node answers its client.
_ACKNOWLEDGED = "acknowledged"


@dataclass
class _Order:
    """A transaction that is retried if it is `required`. `promiser` has acknowledged it, after `crashes` crashes."""

    transaction: Transaction
    node: int
    required: bool
    promiser: Host | None = None
    crashes: int = 0


class UsageClients:
    """Schedule of payments, attempts and the election's steps. `counts` has the answers that they got."""

    def __init__(self, world: World, subject: Subject, decode: Callable[[bytes], Transaction]) -> None:
        self._world, self._subject, self._decode = world, subject, decode
        self._quiet = quiet_from(subject.config.faults)
        self._orders: dict[bytes, _Order] = {}
        self.counts: Counter[str] = Counter()
        usage = subject.config.usage
        self._steps = list(script_of(usage.election, subject.genesis.chain_id).steps) if usage.election else []
        self._payers = {payer_key(payment.payer).address for payment in usage.payments}
        self._step: tuple[bytes, ...] | None = None
        for payment in usage.payments:
            self._plan(payment.at, partial(self._pay, payment))
        for number, attempt in enumerate(usage.attempts):
            self._plan(attempt.at, partial(self._attempt, attempt, number))
        if self._steps:
            self._plan(subject.config.workload.start, self._next_step)
        world.observers.append(self)

    def _plan(self, at: int, action: Callable[[], None]) -> None:
        """Schedule an action; those of one time run in the order of these calls."""
        self._world.plan(at, Kind.CLIENT, 0, 0, lambda _: action(), None)

    def _pay(self, payment: Payment) -> None:
        key, chain_id, data = payer_key(payment.payer), self._subject.genesis.chain_id, bytes(payment.padding)
        raw = sign_transfer(
            key, chain_id=chain_id, nonce=payment.nonce, to=key.address, value=1, data=data, fee=payment.fee
        )
        self._require(raw, payment.node)

    def _next_step(self) -> None:
        self._step = self._steps.pop(0)
        for raw in self._step:
            self._require(raw, len(self._steps))

    def _require(self, raw: bytes, node: int) -> None:
        order = self._orders.setdefault(raw, _Order(self._decode(raw), node, required=True))
        self._insist(order)

    def _insist(self, order: _Order) -> None:
        """Offer an order to the next honest node, unless it is promised or that node has used its nonce for good."""
        host = self._honest(order.node)
        if host is not None and not self._is_promised(order):
            order.node = host.index + 1
            self._offer(order, host)
        if host is None or self._nonces(self._subject.view_of(host).finalized)[order.transaction.sender] <= (
            order.transaction.nonce or 0
        ):
            self._plan(self._world.kernel.now + RETRY_NS, partial(self._insist, order))

    def _attempt(self, attempt: Attempt, number: int) -> None:
        """Offer an attempt. A Byzantine node gets it with the nonce that an honest one expects."""
        genesis, honest = self._subject.genesis, self._honest(attempt.node)
        if honest is None:
            return
        if has_nonces(genesis.ledger):
            number = self._subject.view_of(honest).next_nonce(member_key(attempt.member).address) + attempt.ahead
        raw = sign_attempt(attempt, genesis, number)
        order = self._orders.setdefault(raw, _Order(self._decode(raw), attempt.node, required=False))
        host = self._world.hosts[attempt.node % len(self._world.hosts)]
        self._offer(order, honest if host.honest else host)

    def _honest(self, first: int) -> Host | None:
        """Return the next honest node that runs. Only those of a core can keep a promise."""
        hosts, core = self._world.hosts, self._subject.config.core
        numbers = ((first + step) % len(hosts) for step in range(len(hosts)))
        turns = (hosts[number] for number in numbers if not core or number in core)
        return next((host for host in turns if host.honest and host.alive), None)

    def _offer(self, order: _Order, host: Host) -> None:
        transaction = order.transaction

        def submit(now: int) -> tuple[HostEffect, ...]:
            try:
                effects = host.node.submit(now, transaction)
            except Refused as refusal:
                self.counts[f"refused:{refusal.reason}"] += 1
                raise
            return (*effects, Noted(_ACKNOWLEDGED, {"raw": transaction.raw.hex()}))

        self._world.note(host.index, "submit", {"transaction": transaction.hash.hex()[:12], "attempt": 1})
        host.request(submit)

    def _is_promised(self, order: _Order) -> bool:
        """Return whether a node still owes the order. A crash may swallow the note of a forbidden one's drop."""
        host = order.promiser
        if host is None or (not host.alive and self._world.kernel.now > self._quiet):
            return False
        return host.crashes == order.crashes or (order.required and host.index not in self._subject.forgetful)

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Record acknowledgements and stated drops, and begin the election's next step when the last one is final."""
        if not host.honest:
            return
        if isinstance(notice, NewFinal) and self._steps and self._step is not None:
            if self._is_over(self._step, notice.header):
                self._step = None
                self._plan(world.kernel.now, self._next_step)
        elif isinstance(notice, Noted) and notice.what == _ACKNOWLEDGED:
            order = self._orders[bytes.fromhex(notice.detail["raw"])]
            order.promiser, order.crashes = host, host.crashes
            self.counts[_ACKNOWLEDGED] += 1
        elif isinstance(notice, Noted) and notice.what == "transaction-dropped":
            self.counts[f"dropped:{notice.detail['reason']}"] += 1
            for order in self._orders.values():
                if order.promiser is host and order.transaction.hash.hex() == notice.detail["hash"]:
                    # A payment stays valid until its nonce is used, so only its age releases the node (REP-5).
                    is_owed = order.transaction.sender in self._payers and notice.detail["reason"] != "too-old"
                    order.promiser = host if is_owed else None

    def _is_over(self, step: tuple[bytes, ...], final: Header) -> bool:
        return set(step) <= set(self._executed(final)) if step else final.timestamp >= EPOCH_S + DEADLINE_S

    def _executed(self, head: Header) -> Iterable[bytes]:
        branch = self._subject.archive.branch(head)
        return (raw for block in branch for raw in block.transactions if raw in self._orders)

    def _nonces(self, head: Header) -> Counter[bytes]:
        """Return each client's next nonce after this block."""
        return Counter(self._orders[raw].transaction.sender for raw in self._executed(head))

    def sent(self, raw: bytes) -> bool:
        """Return whether one of these clients made this transaction."""
        return raw in self._orders

    def missing(self, head: Header) -> str:
        """Describe what the chain up to `head` still lacks; empty if nothing."""
        executed, nonces = set(self._executed(head)), self._nonces(head)
        for raw, order in self._orders.items():
            transaction, expected = order.transaction, nonces[order.transaction.sender]
            if raw in executed or transaction.nonce not in (None, expected):
                continue
            name = f"transaction {transaction.hash.hex()[:12]} with nonce {transaction.nonce}"
            if order.promiser is not None and self._is_promised(order):
                return f"{name}, which n{order.promiser.index:02d} has acknowledged, is neither executed nor dropped"
            if order.required:
                return f"{name} is not executed"
        return f"the secret election lacks {len(self._steps)} steps" if self._steps else ""
