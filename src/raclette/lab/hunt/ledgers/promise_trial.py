"""The trial `promises`: a node keeps the transactions that it has accepted from clients, across reorganisations.

Such a transaction is a *promise* (rule REP-5 in spec/repetition.md). *Tenants* are accounts without money: they get
*wages* on one branch and not on another, and pay *rents* from them. A rent that the mempool dropped for lack of funds
must return with the wages.

The trial chooses the node's head in place of a consensus engine. `trials.py` calls `step` repeatedly, and
`require(condition, checker name, failure message)` asserts.
"""

from contextlib import suppress
from functools import cache, partial
from itertools import count

from raclette.chain.block import Block
from raclette.chain.ledger import Transaction
from raclette.chain.limits import ChainLimits
from raclette.chain.mempool import MempoolLimits
from raclette.chain.presets import SAMPLE_ACCOUNTS, sample_key
from raclette.chain.transaction import sign_transfer
from raclette.exams.ledger.equivalence import Plan
from raclette.lab.hunt.ledgers.run_pool_schedule import Require
from raclette.lab.hunt.reorganisations.world import NodeSubject, builder_of, fixture_of
from raclette.ledgers import DEFAULT_LEDGER
from raclette.primitives.errors import Refused
from raclette.primitives.randomness import Random
from raclette.store.memory import MemoryStore

# The number of tenants, the number of each one's rents, and the wages in wei.
_TENANTS, _RENTS, _WAGES = 2, 2, 10**18
# Mempool sweeps (one every 10 s) to wait for. The first may drop a transaction, and the node retries within a minute.
_SWEEPS = 7
# A mempool capacity, in transactions, at which nothing is evicted.
_LARGE_CAPACITY = 100


@cache
def _payments(chain_id: int, tenant: int) -> tuple[bytes, bytes, tuple[bytes, ...]]:
    """Return a tenant's wages, a dearer payment with the same nonce to another account, and the tenant's rents."""
    employer, tenant_key = sample_key(tenant), sample_key(SAMPLE_ACCOUNTS + tenant)
    wages = sign_transfer(employer, chain_id=chain_id, nonce=0, to=tenant_key.address, value=_WAGES)
    rival = sign_transfer(employer, chain_id=chain_id, nonce=0, to=employer.address, value=1, fee=1)
    # The rents of a later tenant pay more, and evict the others.
    rent = partial(sign_transfer, tenant_key, chain_id=chain_id, to=employer.address, value=1, fee=tenant)
    return wages, rival, tuple(rent(nonce=nonce) for nonce in range(_RENTS))


class PromiseTrial:
    """Random submissions, branches, restarts and waits. No block becomes final."""

    def __init__(self, random: Random, require: Require) -> None:
        self._random, self._require = random, require
        narrow_gas_limit = moving_base_fee = False
        self._fixture = fixture = fixture_of(DEFAULT_LEDGER, narrow_gas_limit, moving_base_fee)
        self._limits = MempoolLimits(count_max=random.choice((2, 2, 3, _LARGE_CAPACITY)))
        self._builder = builder_of(fixture, ChainLimits())  # builds blocks on a chain of its own
        self._node = NodeSubject(fixture, ChainLimits(), self._limits, MemoryStore())
        self._payments = [_payments(fixture.genesis.chain_id, tenant) for tenant in range(_TENANTS)]
        self._promised: set[bytes] = set()
        # Versions of one more payment, each of which replaces the one before. No block takes it.
        self._replacements: list[bytes] = []
        self._block_ids = count()
        # The head's branch, from block 0.
        self._branch = [fixture.first]

    def step(self) -> None:
        """Move the head, and mostly let clients submit and time pass; sometimes restart the node."""
        self._move_head()
        if self._random.chance(3, 4):
            self._submit_rents()
        if self._limits.count_max == _LARGE_CAPACITY and self._random.chance(1, 2):
            self._raise_fee()
        if self._random.chance(1, 8):
            self._node = NodeSubject(self._fixture, ChainLimits(), self._limits, self._node.store)
        if self._random.chance(3, 4):
            self._sweep_and_check()

    def _submit_rents(self) -> None:
        """Submit the rents that the node has never accepted."""
        for raw in [raw for _, _, rents in self._payments for raw in rents if raw not in self._promised]:
            with suppress(Refused):
                self._node.submit(self._fixture.decode(raw))
                self._promised.add(raw)

    def _raise_fee(self) -> None:
        """Submit the next version, for twice the fee."""
        key, chain_id, fee = sample_key(_TENANTS), self._fixture.genesis.chain_id, 1 << len(self._replacements)
        self._replacements.append(sign_transfer(key, chain_id=chain_id, nonce=0, to=key.address, value=1, fee=fee))
        self._node.submit(self._fixture.decode(self._replacements[-1]))

    def _move_head(self) -> None:
        """Adopt a new block on the head or on block 0. It may pay each tenant's wages and rents, or the rival."""
        random, offered = self._random, list[Transaction]()
        for wages, rival, rents in self._payments:
            paid = (wages, *rents[: random.choice((0, 0, 1, _RENTS))])
            offered += map(self._fixture.decode, random.choice(((), (rival,), paid, paid, paid)))
        if random.chance(1, 2):
            del self._branch[1:]
        block = self._builder.build(self._branch[-1], self._plan(self._branch[-1]), offered)
        self._node.offer(block)
        self._node.adopt(block.hash)
        self._branch.append(block)

    def _plan(self, parent: Block) -> Plan:
        """Return a child's timestamp, and an id that makes the child differ from all other blocks."""
        return Plan(parent.header.timestamp + 1, b"%d" % next(self._block_ids))

    def _sweep_and_check(self) -> None:
        """Let the node try a proposal and sweep; then each funded promise must be executed, or pooled if it fits."""
        node, head = self._node, self._branch[-1]
        node.chain.build(head.header, self._plan(head))  # only its effect on the mempool matters
        for _ in range(_SWEEPS):
            node.sweep()
        executed = {raw for block in self._branch for raw in block.transactions}
        pooled = {transaction.raw for transaction, _ in node.pool.waiting()}
        self._require(pooled.issuperset(self._replacements[-1:]), "ledger-pool", "an accepted replacement is lost")
        for tenant, (wages, _, rents) in enumerate(self._payments):
            lost = [nonce for nonce, raw in enumerate(rents) if raw in self._promised - executed - pooled]
            is_kept = not lost or wages not in executed or len(pooled) == self._limits.count_max
            self._require(
                is_kept, "ledger-pool", f"account {tenant} can pay its accepted nonces {lost}, but they are lost"
            )
