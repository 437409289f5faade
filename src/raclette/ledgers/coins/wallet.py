"""A wallet's part: which coins go into a payment, and what it bids for its place in a block."""

from collections.abc import Iterable
from typing import Any

from raclette.chain.validator_registry import GAS_PER_ENTRY
from raclette.ledgers.bank.directory import GAS_PER_REGISTRATION
from raclette.ledgers.coins.limits import GAS_PER_BYTE, GAS_PER_OUTPUT, GAS_PER_SIGNATURE, INPUTS_MAX
from raclette.ledgers.coins.samples import sign_payment
from raclette.ledgers.coins.script import lock_to
from raclette.ledgers.coins.transaction import INDEX_BYTES, Coin, Output, name_output, roll_output, sign_spend
from raclette.primitives.amounts import format_amount
from raclette.primitives.errors import Refused
from raclette.primitives.keys import AccountKey

# Most bytes of an input with one signature, and of everything else: a receiver, the change, chain id and lengths.
_INPUT_BYTES_MAX, _REST_BYTES_MAX = 176, 128


def payment_gas(inputs: int) -> int:
    """Most gas of a payment to one receiver from so many coins of one owner."""
    size = _REST_BYTES_MAX + _INPUT_BYTES_MAX * inputs
    return GAS_PER_BYTE * size + GAS_PER_SIGNATURE * inputs + 2 * GAS_PER_OUTPUT


def pay_from(key: AccountKey, chain_id: int, coins: Iterable[Coin], to: bytes, amount: int, price: int) -> bytes:
    """A raw payment of `amount` at `price` for a unit of gas, from the first of `coins` that suffice; what is left goes
    back to the payer. Raises Refused if they do not, or are too small, or if `amount` is 0."""
    if not amount:
        raise Refused("no-amount", "the amount is 0, and no coin is worth that")
    taken, fee = _take(coins, amount, price, 0)
    return sign_payment(key, chain_id, taken, to, amount, fee)[0]


def name_from(key: AccountKey, chain_id: int, coins: Iterable[Coin], name: str, price: int) -> bytes:
    """A raw transaction that publishes a name and the public key of the payer, who gets the coins back, less the fee.
    Raises Refused as `pay_from`, and if the name is not allowed."""
    return _say(key, chain_id, coins, name_output(name, key.public_key), price, GAS_PER_REGISTRATION)


def entry_from(key: AccountKey, chain_id: int, coins: Iterable[Coin], data: bytes, price: int) -> bytes:
    """A raw transaction by which the payer enters the roll, or leaves it (`data` as `roll_output` has it), and gets the
    coins back, less the fee. Raises Refused as `pay_from`."""
    return _say(key, chain_id, coins, roll_output(data), price, GAS_PER_ENTRY + GAS_PER_BYTE * len(data))


def _say(key: AccountKey, chain_id: int, coins: Iterable[Coin], output: Output, price: int, gas: int) -> bytes:
    """With an output that moves no money and costs so much `gas` of its own."""
    taken, fee = _take(coins, 0, price, gas)
    rest = Output(sum(coin.output.amount for coin in taken) - fee, lock_to(key.address))
    return sign_spend(chain_id, taken, [output, rest] if rest.amount else [output], [[key]] * len(taken))


def _take(coins: Iterable[Coin], amount: int, price: int, more_gas: int) -> tuple[list[Coin], int]:
    """The first that suffice, one at least, and the fee."""
    taken: list[Coin] = []
    held = 0
    for coin in coins:
        taken.append(coin)
        held += coin.output.amount
        fee = price * (payment_gas(len(taken)) + more_gas)
        if held >= amount + fee:
            return taken, fee
        if len(taken) == INPUTS_MAX:
            said = f"the {INPUTS_MAX} largest coins hold {format_amount(held)} together: send it in parts"
            raise Refused("coins-too-small", said)
    wanted = max(1, amount + price * (payment_gas(max(1, len(taken))) + more_gas))
    said = f"insufficient funds: {format_amount(held)} at hand, {format_amount(wanted)} needed"
    raise Refused("insufficient-funds", said)


def read_coin(shown: dict[str, Any]) -> Coin:
    """A coin as `query("outputs")` shows it, over RPC too, where large numbers are 0x text."""
    outpoint, amount = bytes.fromhex(shown["outpoint"][2:]), shown["amount"]
    output = Output(int(amount, 16) if isinstance(amount, str) else amount, bytes.fromhex(shown["lock"][2:]))
    return Coin(outpoint[:-INDEX_BYTES], int.from_bytes(outpoint[-INDEX_BYTES:]), output)


def largest_first(coins: Iterable[Coin]) -> list[Coin]:
    """So that a payment takes few of them."""
    return sorted(coins, key=lambda coin: (-coin.output.amount, coin.outpoint))
