"""Misbehaving clients of `evm`: those of `bank`, and unauthorised token transfers, mints and swaps.

Simulations run the functions in ATTACKS. Each gets accounts of its own, and returns its submissions as `Attempt(delay
in ns, node index, transaction)`. TOKENS and EXCHANGE are the addresses of the simulated market's contracts.
"""

from collections.abc import Sequence

from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transaction
from raclette.ledgers.bank.lab import adversary as bank
from raclette.ledgers.evm.contracts import contract_called
from raclette.ledgers.evm.market import EXCHANGE, TOKENS
from raclette.primitives.randomness import Random
from raclette.primitives.units import ETHER
from raclette.sim.bad_clients.attack import AttackAccounts, Attempt, ClientAttack

_GAS = 200_000


def steals_tokens(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Try to take, mint and sell tokens without the right to. The transactions are valid but must move no token."""
    token, exchange = contract_called("Token").interface, contract_called("Exchange").interface
    thief, amount, token_address = accounts.key.address, 1 + random.below(ETHER), random.choice(TOKENS)
    # (contract, call data). Sample account 0 is the victim; the last argument of `swap` is the minimum to receive.
    calls = (
        (token_address, token.call("transferFrom", sample_key(0).address, thief, amount)),
        (token_address, token.call("mint", thief, amount)),
        (EXCHANGE, exchange.call("swap", token_address, amount, 0)),
    )
    raws = (
        sign_transaction(accounts.key, chain_id=accounts.chain_id, nonce=nonce, to=to, data=data, gas=_GAS)
        for nonce, (to, data) in enumerate(calls)
    )
    return [Attempt(0, 0, raw) for raw in raws]


ATTACKS: tuple[ClientAttack, ...] = (*bank.ATTACKS, steals_tokens)
