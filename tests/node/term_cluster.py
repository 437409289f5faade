"""Test fixture: a cluster whose validators change."""

from collections.abc import Iterable, Mapping
from functools import cache
from typing import Any

from cluster import Cluster

from raclette.ledgers.bank.samples import sample_transfers
from raclette.node.database_check import CheckedChain, examine
from raclette.node.host import Noted
from raclette.primitives.units import SECOND
from raclette.protocols.terms import Approvals, Border, Term, TermRecord, approve
from raclette.protocols.terms.record import LIFETIME_S
from raclette.store.contract import Batch


@cache
def _transfers(chain_id: int) -> list[bytes]:
    return sample_transfers(120, 1, chain_id, accounts=20)


class PowerCutError(Exception):
    """The end of a node's process, just before a write."""


class FailingStore:
    """A store whose `writes_left`-th write from now raises PowerCutError."""

    def __init__(self, store: Any, index: int) -> None:
        self._store, self._index, self.writes_left = store, index, -1

    def __getattr__(self, name: str) -> Any:
        return getattr(self._store, name)

    def write(self, batch: Batch) -> None:
        self.writes_left -= 1
        if self.writes_left == 0:
            raise PowerCutError(self._index)
        self._store.write(batch)


class TermCluster(Cluster):
    """`founders` validators among `nodes` nodes."""

    def __init__(self, protocol: str, founders: int, nodes: int, **more: Any) -> None:
        super().__init__(founders, nodes - founders, protocol=protocol)
        self.more = more
        self.ids = [signer.public_key for signer in self.signers]
        self._unpaid = iter(_transfers(self.genesis.chain_id))
        self.paid: list[bytes] = []

    def start(self, *indexes: int, resets: tuple = ()) -> TermCluster:
        for index in indexes or range(len(self.signers)):
            self.stores[index] = FailingStore(self.stores[index], index)
        super().start(*indexes, resets=resets)
        return self

    @property
    def running(self) -> list[int]:
        return [index for index, node in enumerate(self.nodes) if node is not None]

    def term(self, index: int) -> Term:
        return self.node(index).view.terms().current

    def record(self, seats: Iterable[int] | Mapping[int, int], **changes: Any) -> TermRecord:
        """Return the next record with these nodes, by index, as validators."""
        weights = seats if isinstance(seats, Mapping) else dict.fromkeys(seats, 1)
        latest = max(map(self.term, self.running), key=lambda term: term.number)
        return latest.successor({self.ids[index]: weight for index, weight in weights.items()}, **changes)

    def signed(self, record: TermRecord, signer: int, lifetime_s: int = LIFETIME_S) -> Approvals:
        return approve(record, self.signers[signer], self.now // SECOND, lifetime_s)

    def hand_in(self, index: int, approvals: Approvals) -> None:
        self._do(index, self.node(index).submit_approvals(self.now, approvals))

    def approve(self, record: TermRecord, *signers: int, at: int | None = None) -> None:
        """Submit the approvals of these nodes, each to its own node unless `at` names one."""
        for signer in signers:
            if self.term(signer if at is None else at).number < record.number:
                self.hand_in(signer if at is None else at, self.signed(record, signer))

    def change(self, seats: Iterable[int] | Mapping[int, int], **changes: Any) -> TermRecord:
        """Let all running validators approve, and wait until all running nodes are in the new term."""
        record = self.record(seats, **changes)
        current = self.term(self.running[0]).record.validators
        self.approve(record, *(index for index in self.running if self.ids[index] in current))
        self.await_term(record.number)
        return record

    def await_term(self, number: int, ms: int = 30_000) -> None:
        self.run_until(lambda: all(self.term(index).number == number for index in self.running), ms)

    def reset(self, index: int, border: Border) -> None:
        self._do(index, self.node(index).reset_validators(self.now, border))

    def pay(self, index: int | None = None) -> None:
        raw = next(self._unpaid)
        self.submit(self.running[0] if index is None else index, raw)
        self.paid.append(self.node(self.running[0]).decode(raw).hash)

    def is_settled(self) -> bool:
        """Return whether all running nodes have the same final block, and all payments."""
        nodes = [self.node(index) for index in self.running]
        is_level = len({header.hash for node in nodes for header in (node.chain.head, node.chain.finalized)}) == 1
        return is_level and all(nodes[0].view.locate(paid) for paid in self.paid)

    def settle(self, ms: int = 30_000) -> None:
        """Make a payment, and wait until all nodes have it."""
        self.pay()
        self.run_until(self.is_settled, ms)

    def notes(self, what: str) -> list[dict[str, Any]]:
        return [note.detail for note in self.seen(Noted) if note.what == what]

    def audit(self) -> None:
        """Check that no peer was penalised, and that the databases are consistent."""
        assert self.notes("fault") == []
        for index in (self.running[0], self.running[-1]):
            node = self.node(index)
            assert list(examine(CheckedChain(node.chain, node.store, node.engine))) == []
