"""Double-spend attack with a secret branch (Nakamoto 2008, section 11; one block is premined as in Rosenfeld 2014).

Each attempt signs two transactions with one nonce: the *payment*, and the *return* to the pool's own account. The
return waits in the members' mempools until a secret block contains it; then the payment is broadcast. The branch is
published when it is longer and honest miners have made `confirmations` blocks, and abandoned when it is `give_up`
blocks behind.

The *pool* is the group of attacking miners, its *members* (`accomplices`). `pool.hidden` has its secret blocks.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

from raclette.chain.ledger import Transaction
from raclette.chain.presets import SAMPLE_BALANCE, sample_key
from raclette.chain.transaction import sign_transfer
from raclette.node.host import HostedNode, HostEffect, Lane, NodeEvent, Transmit
from raclette.node.wire import encode_transactions, parse
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keys import checksum_address
from raclette.primitives.units import ETHER
from raclette.sim.attacks.strategies import PrivateChain
from raclette.sim.liars.contract import LiarContext, LiarKind, LiarSpec, Parameter
from raclette.sim.liars.pooled import Pooled, is_proof_of_work, join_pool

NAME = "private-chain"
# The value of each payment: small enough for many attempts from one account.
PRICE = ETHER // 1000
# A pool pays from its *purse*: the sample account whose number is this offset plus the pool's lowest node number. The
# offset avoids the accounts of the simulated clients.
PURSE_OFFSET = 1 << 20
# The sample account that is paid.
MERCHANT = 0
# Keys of `LiarContext.shared`, the state that the pool's members have in common.
SIGNED = "signed"  # every raw transaction that the pool has signed, so that the checkers know its origin
SPENT = "spent"  # both transactions of each attempt whose payment has been broadcast
SECRET = "secret"  # the raw returns, which must not be gossiped
PURCHASE = "purchase"  # the current attempt


class Purchase(NamedTuple):
    """One attempt at a double spend."""

    number: int  # the nonce of both transactions
    payment: Transaction
    back: Transaction  # the return to the pool's own account
    paid: bool = False  # whether the payment has been broadcast


class DoubleSpender(Pooled):
    """Pool member that also sends the two transactions."""

    def __init__(self, member: Pooled, context: LiarContext) -> None:
        super().__init__(member.node, member.pool)
        self._shared = context.shared
        self._key = sample_key(PURSE_OFFSET + min(context.accomplices, default=context.index))
        self._shared.setdefault(SIGNED, set())
        self._shared.setdefault(SPENT, [])
        self._shared.setdefault(SECRET, set())
        try:
            self._sign(nonce=0, to=self._key.address)  # only tests whether the ledger accepts transfers
        except Refused:
            problem = f"{NAME!r} pays by transfers, which the ledger {self.node.config.genesis.ledger} refuses"
            raise ConfigError(
                f"liars.{context.index}: {problem}; choose a ledger with accounts, such as bank"
            ) from None

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        return (*super().handle(event), *self._advance_attempt())

    def alter_effects(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        """Remove the returns from the mempool's gossip, so that they leave the pool only in its blocks."""
        outgoing: list[HostEffect] = []
        for effect in effects:
            if not (isinstance(effect, Transmit) and effect.kind == "transactions"):
                outgoing.append(effect)
            elif raws := [raw for raw in parse(effect.frame).transactions.raw if raw not in self._shared[SECRET]]:
                outgoing.append(effect._replace(frame=encode_transactions(raws)))
        return tuple(outgoing)

    def _advance_attempt(self) -> list[HostEffect]:
        """Keep the return in the mempool until the attempt starts; broadcast the payment once a secret block has it."""
        node, purchase = self.node, self._current_purchase()
        strategy = self.pool.strategy
        if not (isinstance(strategy, PrivateChain) and strategy.paying):  # no attempt is under way
            self._add_to_mempool(purchase.back)
            return []
        if purchase.paid or not any(purchase.back.raw in block.transactions for block in self.pool.hidden):
            return []
        self._shared[PURCHASE] = purchase._replace(paid=True)
        self._shared[SPENT] += [purchase.payment, purchase.back]
        return [
            Transmit(node.links.all(), Lane.TRANSACTIONS, encode_transactions([purchase.payment.raw]), "transactions")
        ]

    def _current_purchase(self) -> Purchase:
        """Return the current attempt, or a new one if a public block has either of its transactions."""
        purchase: Purchase | None = self._shared.get(PURCHASE)
        if purchase is None:
            purchase = self._begin_purchase(0)
        elif any(self.node.chain.locate(one.hash) is not None for one in (purchase.payment, purchase.back)):
            purchase = self._begin_purchase(purchase.number + 1)
        return purchase

    def _begin_purchase(self, number: int) -> Purchase:
        payment, back = (self._sign(number, to) for to in (sample_key(MERCHANT).address, self._key.address))
        self._shared[PURCHASE] = Purchase(number, payment, back)
        self._shared[SIGNED] |= {payment.raw, back.raw}
        self._shared[SECRET].add(back.raw)
        return Purchase(number, payment, back)

    def _sign(self, nonce: int, to: bytes) -> Transaction:
        chain_id = self.node.chain.chain_id
        return self.node.decode(sign_transfer(self._key, chain_id=chain_id, nonce=nonce, to=to, value=PRICE))

    def _add_to_mempool(self, back: Transaction) -> None:
        """Add the return to this member's mempool, so that the member mines it."""
        node = self.node
        if back.hash not in node.mempool:
            try:
                node.mempool.add(back, node.chain.state(node.chain.head.hash), node.out.now)
            except Refused:
                return  # the payment of an abandoned attempt has arrived, and occupies the nonce


def purses(liars: Mapping[int, LiarSpec]) -> dict[str, Any]:
    """Return the genesis balances (`alloc`) of the pools among `liars`, the Byzantine nodes by number."""
    # In descending order, each pool ends up with its lowest node number.
    pools = {liars[index]: index for index in sorted(liars, reverse=True) if liars[index].name == NAME}
    keys = [sample_key(PURSE_OFFSET + first) for first in sorted(pools.values())]
    return {checksum_address(key.address): {"balance": str(SAMPLE_BALANCE)} for key in keys}


def _make(context: LiarContext) -> HostedNode:
    confirmations, give_up = context.parameters["confirmations"], context.parameters["give_up"]
    return DoubleSpender(join_pool(context, lambda: PrivateChain(confirmations, give_up)), context)


KIND = LiarKind(
    NAME,
    "pays, mines a private branch without the payment, and publishes it once it is longer (Rosenfeld 2014)",
    _make,
    suits=is_proof_of_work,
    parameters={
        "confirmations": Parameter(6, 1, 100, "blocks that the merchant waits for, including the payment's"),
        "give_up": Parameter(12, 1, 1_000, "it gives up an attempt when it is this many blocks behind"),
    },
)
"""All nodes with this lie are one pool."""
