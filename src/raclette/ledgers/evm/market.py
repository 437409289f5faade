"""Sample market in genesis: two tokens and an exchange, for demos, simulations and lessons.

`"market": 100` in `config.ledger` gives the first 100 sample accounts both tokens and approves the exchange to spend
them. The creator's address has no known key, so the token supply is fixed.

*Sample accounts* have publicly known keys, derived from their index; those with tokens are the *traders*. A `Machine`
is an EVM interpreter, which buffers its writes for the caller to store.
"""

from collections.abc import Sequence
from typing import NamedTuple

from raclette.chain.presets import sample_key
from raclette.chain.receipt import Log
from raclette.chain.transaction import EthereumTransaction
from raclette.ledgers.evm.addresses import created_address
from raclette.ledgers.evm.contract import Machine, Message, Result
from raclette.ledgers.evm.contracts import contract_called
from raclette.primitives.errors import InvariantBroken
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import checksum_address
from raclette.primitives.units import ETHER

# The creator of the three contracts: an address without a known private key.
CREATOR = bytes(14) + b"market"
TOKENS = (created_address(CREATOR, 0), created_address(CREATOR, 1))
EXCHANGE = created_address(CREATOR, 2)
# (name, symbol) of each token.
NAMES = (("Raclette", "RAC"), ("Fondue", "FON"))
# Address and contract name, by the name that commands accept.
CONTRACTS = {symbol: (token, "Token") for token, (_, symbol) in zip(TOKENS, NAMES, strict=True)} | {
    "Exchange": (EXCHANGE, "Exchange")
}
# Initial amount of each token that every trader holds, and that the exchange holds. `ETHER` is 10**18 base units.
HOLDING = 1_000 * ETHER
LIQUIDITY = 10_000 * ETHER
TRADERS_MAX = 10_000
_GAS = 10_000_000
_UNLIMITED_ALLOWANCE = 2**256 - 1


class Holdings(NamedTuple):
    """Audit of one token: its declared supply, the sum of the balances, and their digest."""

    token: bytes
    supply: int
    held: int
    digest: bytes

    def to_json(self) -> dict[str, str]:
        """Convert to JSON, with integers as text, since they exceed JavaScript's range."""
        return {
            "token": checksum_address(self.token),
            "supply": str(self.supply),
            "held": str(self.held),
            "digest": "0x" + self.digest.hex(),
        }


def traders(trader_count: int) -> list[bytes]:
    """Return the addresses of the sample accounts that hold tokens."""
    return [sample_key(index).address for index in range(trader_count)]


def minted(trader_count: int) -> int:
    """Return each token's supply for `trader_count` traders."""
    return LIQUIDITY + trader_count * HOLDING


def open_market(machine: Machine, trader_count: int) -> None:
    """Deploy the contracts and distribute the tokens to `trader_count` traders and the exchange."""
    # These are bundled, compiled contracts. Their `interface.creation` and `interface.call` only encode transaction
    # data, which `_execute` then runs.
    token, exchange = contract_called("Token"), contract_called("Exchange")
    for nonce, names in enumerate(NAMES):
        _execute(machine, CREATOR, None, token.interface.creation(token.code, *names), nonce)
    _execute(machine, CREATOR, None, exchange.interface.creation(exchange.code, *TOKENS), nonce=2)
    for address in TOKENS:
        for owner, amount in [(CREATOR, LIQUIDITY), *((trader, HOLDING) for trader in traders(trader_count))]:
            _execute(machine, CREATOR, address, token.interface.call("mint", owner, amount))
            _execute(machine, owner, address, token.interface.call("approve", EXCHANGE, _UNLIMITED_ALLOWANCE))
    # The arguments are the pool shares to buy, and the maximum to pay of each token.
    _execute(machine, CREATOR, EXCHANGE, exchange.interface.call("deposit", LIQUIDITY, LIQUIDITY, LIQUIDITY))


def _execute(machine: Machine, sender: bytes, to: bytes | None, data: bytes, nonce: int = 0) -> bytes:
    """Execute a call or creation without fee or signature, and return its output. Raises InvariantBroken on failure.

    If `to` is None, `data` creates a contract, whose address follows from `sender` and `nonce`.
    """
    result = machine.transact(Message(sender, nonce, to, value=0, data=data, gas=_GAS, free=True))
    if not isinstance(result, Result) or not result.succeeded:
        raise InvariantBroken(f"a call to the sample market failed: {result}")
    return result.output


def audit(machine: Machine, trader_count: int) -> list[Holdings]:
    """Read each token's supply, and the balances of the exchange, the creator and the `trader_count` traders."""
    interface = contract_called("Token").interface
    holdings = []
    for token in TOKENS:
        calls = [interface.call("balanceOf", owner) for owner in (EXCHANGE, CREATOR, *traders(trader_count))]
        balances = [_execute(machine, CREATOR, token, call) for call in calls]
        supply = int.from_bytes(_execute(machine, CREATOR, token, interface.call("totalSupply")))
        held = sum(map(int.from_bytes, balances))
        holdings.append(Holdings(token, supply, held, keccak256(b"".join(balances))))
    return holdings


def token_offered(transaction: EthereumTransaction) -> bytes | None:
    """Return the address of the token that a transaction sells to the exchange; None if it is not a swap."""
    # `asked` decodes call data into the function (`entry`) and its arguments: swap(token, amount, minimum return).
    call = contract_called("Exchange").interface.asked(transaction.data) if transaction.to == EXCHANGE else None
    return call.values[0] if call is not None and call.entry.name == "swap" else None


def amount_received(logs: Sequence[Log]) -> int:
    """Return the amount received from the exchange, according to these logs."""
    interface = contract_called("Exchange").interface
    events = [interface.event(log) for log in logs if log.address == EXCHANGE]
    # The event is Swap(trader, offered token, offered amount, received amount).
    return sum(event.values[3] for event in events if event is not None and event.entry.name == "Swap")


def total_token_balance(machine: Machine, owner: bytes) -> int:
    """Return an owner's total of both tokens, which have about the same value."""
    call = contract_called("Token").interface.call("balanceOf", owner)
    return sum(int.from_bytes(_execute(machine, CREATOR, token, call)) for token in TOKENS)
