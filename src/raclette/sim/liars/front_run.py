"""The liar `front-run`: a proposer that sandwiches pending trades (Daian et al. 2020, Flash Boys 2.0).

It buys a token, includes the trades that raise its price, sells it again, and leaves out opposite trades. It finds the
amount by trial, and builds an honest block if none pays. All its blocks are valid.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import islice

from raclette.chain.genesis import Genesis
from raclette.chain.ledger import BlockContext, Execution, StateWriter, Transaction
from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transaction
from raclette.ledgers.evm.contracts import contract_called
from raclette.ledgers.evm.ledger import Evm
from raclette.ledgers.evm.market import EXCHANGE, HOLDING, TOKENS, swap_asked, swap_in
from raclette.ledgers.evm.records import read_account
from raclette.node.host import HostedNode
from raclette.node.node import Node
from raclette.sim.liars.contract import LiarContext, LiarKind
from raclette.sim.liars.liar import Liar
from raclette.sim.liars.pooled import whole_node
from raclette.sim.liars.private_chain import SIGNED

NAME = "front-run"
# Waiting transactions that are looked at: trying takes time.
LOOK_MAX = 100
# What is tried: all it has of a token, half of that, and so on.
HALVINGS = 5
_GAS = 200_000


class GreedyLedger(Evm):
    """Ledger that orders its own blocks to benefit the market's last trader, and validates honestly."""

    def __init__(self, genesis: Genesis, signed: set[bytes]) -> None:
        """Record every transaction that it signs in `signed`, for the audit."""
        parameters = genesis.ledger_parameters
        super().__init__(
            genesis.chain_id, base_fee=genesis.base_fee, gas_limit=genesis.gas_limit, parameters=parameters
        )
        self._key = sample_key(parameters["market"] - 1)
        self._signed = signed

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        if strict:
            return super().execute(context, transactions, state, strict=True)
        waiting = list(islice(transactions, LOOK_MAX))
        best, most = waiting, 0
        for token in TOKENS:
            passed = let_through(waiting, token)
            for halving in range(HALVINGS if passed else 0):
                amount = HOLDING >> halving
                order = self._around(context, passed, state, token, amount)
                gain = self._received(context, order, state) - amount
                if gain > most:
                    best, most = order, gain
        return super().execute(context, best, state, strict=False)

    def _around(
        self, context: BlockContext, passed: Sequence[Transaction], state: StateWriter, token: bytes, amount: int
    ) -> list[Transaction]:
        """Return the trades between a purchase with `amount` of the token and its sale."""
        nonce = read_account(state, self._key.address).nonce
        first = self._swap(context, nonce, token, amount)
        bought = self._received(context, [first], state)
        other = TOKENS[1 - TOKENS.index(token)]
        return [first, *passed, self._swap(context, nonce + 1, other, bought)]

    def _swap(self, context: BlockContext, nonce: int, token: bytes, amount: int) -> Transaction:
        data = contract_called("Exchange").interface.call("swap", token, amount, 0)
        raw = sign_transaction(
            self._key,
            chain_id=self.chain_id,
            nonce=nonce,
            to=EXCHANGE,
            data=data,
            gas=_GAS,
            max_fee=context.base_fee,
        )
        self._signed.add(raw)
        return self.decode(raw)

    def _received(self, context: BlockContext, order: Sequence[Transaction], state: StateWriter) -> int:
        """Return the proceeds of the last transaction, or 0 if it fails, without changing the state."""
        mark = state.checkpoint()
        tried = super().execute(context, order, state, strict=False)
        state.revert(mark)
        last = tried.receipts[-1] if tried.included[-1:] == [order[-1]] else None
        return swap_in(last.logs) if last is not None else 0


def let_through(waiting: Sequence[Transaction], token: bytes) -> list[Transaction]:
    """Drop trades that pay with another token, and their senders' later transactions; empty if no trade is left."""
    passed, kept_back, trades = [], set(), 0
    for transaction in waiting:
        given = swap_asked(transaction.detail)
        if transaction.sender in kept_back or given not in (None, token):
            kept_back.add(transaction.sender)
            continue
        passed.append(transaction)
        trades += given == token
    return passed if trades else []


def _make(context: LiarContext) -> HostedNode:
    honest = whole_node(context)
    ledger = GreedyLedger(honest.config.genesis, context.shared.setdefault(SIGNED, set()))
    return Liar(Node(replace(honest.config, ledger=ledger), honest.store))


KIND = LiarKind(
    NAME,
    "proposes valid blocks whose order earns it money: it buys before the traders and sells after them "
    "(Daian et al. 2020)",
    _make,
    ledgers=("evm",),
)
