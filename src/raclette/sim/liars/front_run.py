"""The liar `front-run`: a proposer that sandwiches pending trades (Daian et al. 2020, Flash Boys 2.0).

It buys a token, includes the trades that raise its price, sells it again, and leaves out opposite trades. It finds the
amount by trial, and builds an honest block if none pays. All its blocks are valid.

This simulated Byzantine node needs the sample market of the EVM ledger, whose exchange swaps two `TOKENS`. The checker
`fair-order` reports its profit.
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
from raclette.ledgers.evm.market import EXCHANGE, HOLDING, TOKENS, amount_received, token_offered
from raclette.ledgers.evm.records import read_account
from raclette.node.host import HostedNode
from raclette.node.node import Node
from raclette.sim.liars.contract import LiarContext, LiarKind
from raclette.sim.liars.liar import Liar
from raclette.sim.liars.pooled import make_honest_node
from raclette.sim.liars.private_chain import SIGNED

NAME = "front-run"
# Most pending transactions that it considers for a block, since each trial executes them.
LOOK_MAX = 100
# The number of amounts that it tries: a trader's initial `HOLDING` of a token, half of that, and so on.
HALVINGS = 5
_SWAP_GAS = 200_000


class GreedyLedger(Evm):
    """Ledger that orders its own blocks for the attacker's profit, and validates other blocks honestly."""

    def __init__(self, genesis: Genesis, signed: set[bytes]) -> None:
        """Record every transaction that it signs in `signed`, so that the run's checkers know their origin."""
        parameters = genesis.ledger_parameters
        super().__init__(
            genesis.chain_id, base_fee=genesis.base_fee, gas_limit=genesis.gas_limit, parameters=parameters
        )
        self._key = sample_key(parameters["market"] - 1)  # the attacker is the last of the market's traders
        self._signed = signed

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        if strict:  # an existing block is validated; otherwise a new one is built
            return super().execute(context, transactions, state, strict=True)
        pending = list(islice(transactions, LOOK_MAX))
        best, best_gain = pending, 0
        for token in TOKENS:
            victims = select_victims(pending, token)
            for halving in range(HALVINGS if victims else 0):
                amount = HOLDING >> halving
                sandwich = self._sandwich(context, victims, state, token, amount)
                gain = self._trial_proceeds(context, sandwich, state) - amount
                if gain > best_gain:
                    best, best_gain = sandwich, gain
        return super().execute(context, best, state, strict=False)

    def _sandwich(
        self, context: BlockContext, victims: Sequence[Transaction], state: StateWriter, token: bytes, amount: int
    ) -> list[Transaction]:
        """Return a swap of `amount` of `token`, then the victims' transactions, then the swap back."""
        nonce = read_account(state, self._key.address).nonce
        first = self._sign_swap(context, nonce, token, amount)
        bought = self._trial_proceeds(context, [first], state)
        other = TOKENS[1 - TOKENS.index(token)]
        return [first, *victims, self._sign_swap(context, nonce + 1, other, bought)]

    def _sign_swap(self, context: BlockContext, nonce: int, token: bytes, amount: int) -> Transaction:
        data = contract_called("Exchange").interface.call("swap", token, amount, 0)  # 0: no minimum for the proceeds
        raw = sign_transaction(
            self._key,
            chain_id=self.chain_id,
            nonce=nonce,
            to=EXCHANGE,
            data=data,
            gas=_SWAP_GAS,
            max_fee=context.base_fee,
        )
        self._signed.add(raw)
        return self.decode(raw)

    def _trial_proceeds(self, context: BlockContext, transactions: Sequence[Transaction], state: StateWriter) -> int:
        """Return the proceeds of the last transaction, or 0 if it fails, without changing the state."""
        checkpoint = state.checkpoint()
        execution = super().execute(context, transactions, state, strict=False)
        state.revert(checkpoint)
        last = execution.receipts[-1] if execution.included[-1:] == [transactions[-1]] else None
        # `amount_received` reads from the logs what the exchange has paid out.
        return amount_received(last.logs) if last is not None else 0


def select_victims(pending: Sequence[Transaction], token: bytes) -> list[Transaction]:
    """Drop trades that pay with another token, and their senders' later transactions; empty if no trade is left."""
    selected, blocked_senders, trades = [], set(), 0
    for transaction in pending:
        offered_token = token_offered(transaction.detail)  # None if it is not a trade
        if transaction.sender in blocked_senders or offered_token not in (None, token):
            blocked_senders.add(transaction.sender)
            continue
        selected.append(transaction)
        trades += offered_token == token
    return selected if trades else []


def _make(context: LiarContext) -> HostedNode:
    honest = make_honest_node(context)
    # The simulator reads `shared[SIGNED]`. The plain `Liar` wrapper alters no message: the attack is all in the ledger.
    ledger = GreedyLedger(honest.config.genesis, context.shared.setdefault(SIGNED, set()))
    return Liar(Node(replace(honest.config, ledger=ledger), honest.store))


KIND = LiarKind(
    NAME,
    "proposes valid blocks whose order earns it money: it buys before the traders and sells after them "
    "(Daian et al. 2020)",
    _make,
    ledgers=("evm",),
)
