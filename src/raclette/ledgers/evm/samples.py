"""Sample workload of `evm`: token transfers, swaps and plain transfers on the sample market.

The *sample market* is two tokens and an exchange in genesis (`market`). *Sample accounts* have publicly known keys,
derived from their index; the *traders* are those to which genesis gives tokens. `accounts` is the number of senders,
and `fee` the price in wei per gas.
"""

from collections.abc import Sequence

from raclette.chain.genesis import Genesis
from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transaction, sign_transfer
from raclette.ledgers.evm.contracts import contract_called
from raclette.ledgers.evm.market import EXCHANGE, TOKENS
from raclette.ledgers.evm.planned_calls import sign_calls
from raclette.ledgers.samples import Demand, payers_of
from raclette.primitives.randomness import Random
from raclette.primitives.units import ETHER, GWEI

# Gas limits for the most expensive case. A transaction's limit must fit into the block's remaining gas, but only the
# gas that it uses is deducted from that.
_GAS_TRANSFER, _GAS_SWAP = 80_000, 200_000
# Shares of token transfers and of swaps, in tenths. The rest are transfers of the chain's own coin.
_TOKEN_TENTHS, _SWAP_TENTHS = 6, 3


def sample_token_transfers(
    count: int, seed: int, chain_id: int, *, accounts: int, first_account: int = 0
) -> list[bytes]:
    """Sign `count` token transfers by the sample accounts from `first_account` on, which must be traders."""
    random, token = Random(seed), contract_called("Token").interface
    keys = [sample_key(first_account + index) for index in range(accounts)]
    transfers = []
    for index in range(count):
        # `call` only encodes the call data; `below(n)` draws an integer from 0 to n - 1.
        data = token.call("transfer", keys[random.below(accounts)].address, 1 + random.below(1_000))
        key, nonce = keys[index % accounts], index // accounts
        transfers.append(
            sign_transaction(key, chain_id=chain_id, nonce=nonce, to=TOKENS[0], data=data, gas=_GAS_TRANSFER)
        )
    return transfers


def sample_trades(
    count: int, seed: int, chain_id: int, *, accounts: int, fee: int = 0, payers: Sequence[int] = ()
) -> list[bytes]:
    """Sign `count` random transactions, which the first `accounts` traders, or the `payers` among them, send in turn.

    They are valid in any order in which each sender's nonces ascend.
    """
    random, nonces = Random(seed), [0] * accounts
    token, exchange = contract_called("Token").interface, contract_called("Exchange").interface
    keys = [sample_key(index) for index in range(accounts)]
    trades = []
    for index in range(count):
        sender_index = payers[index % len(payers)] if payers else index % accounts
        key, nonce = keys[sender_index], nonces[sender_index]
        nonces[sender_index] += 1
        receiver = keys[random.below(accounts)].address
        draw, amount, token_address = random.below(10), 1 + random.below(ETHER), random.choice(TOKENS)
        if draw >= _TOKEN_TENTHS + _SWAP_TENTHS:
            trades.append(sign_transfer(key, chain_id=chain_id, nonce=nonce, to=receiver, value=1, fee=fee))
            continue
        to, gas, data = token_address, _GAS_TRANSFER, token.call("transfer", receiver, amount)
        if draw >= _TOKEN_TENTHS:
            to, gas, data = EXCHANGE, _GAS_SWAP, exchange.call("swap", token_address, amount, 0)  # no minimum return
        trades.append(sign_transaction(key, chain_id=chain_id, nonce=nonce, to=to, data=data, gas=gas, max_fee=fee))
    return trades


def sample_transactions(genesis: Genesis, demand: Demand) -> list[bytes]:
    """Sign the workload that `demand` describes: its listed calls, or else random trades on the sample market."""
    fee = genesis.base_fee
    if genesis.ledger_parameters.get("movingBaseFee"):
        fee = 10 * (fee + GWEI)  # the base fee may rise before the last transaction is executed
    if demand.calls:
        return sign_calls(demand.calls, genesis.chain_id, fee)
    return sample_trades(
        demand.count,
        demand.seed,
        genesis.chain_id,
        accounts=demand.accounts,
        fee=fee,
        payers=payers_of(genesis, demand),
    )
