"""Sample workload of `coins`: chains of payments, each from the change of the previous one.

A *coin* is an unspent output. The *sample accounts* have publicly known keys, and get their first coin from `alloc`,
the accounts of genesis. Wallets also use `sign_payment`.

A payment with several receivers splits an amount among the next few accounts in random parts, and returns the rest to
the payer. That is the workload of design D in docs/project/five-designs.md.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from raclette.chain.genesis import Genesis, quantity
from raclette.chain.presets import SAMPLE_ACCOUNTS, sample_key
from raclette.ledgers.coins.execution import genesis_hash
from raclette.ledgers.coins.limits import GAS_PER_BYTE, GAS_PER_OUTPUT, GAS_PER_SIGNATURE, OUTPUTS_MAX
from raclette.ledgers.coins.script import lock_to
from raclette.ledgers.coins.transaction import Coin, Output, coins_made, sign_spend
from raclette.ledgers.samples import Demand, payers_of
from raclette.primitives.errors import ConfigError, Misuse
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.primitives.randomness import Random

# Upper bounds in bytes: of a transaction with one input and only the change as output, and of each receiver's output.
_PAYMENT_BYTES_MAX, _OUTPUT_BYTES_MAX = 320, 64
# An amount is split in proportion to random weights from 1 to this value.
_WEIGHT_MAX = 1_000


def genesis_coin(owner: bytes, alloc: Mapping[str, Any]) -> Coin | None:
    """Return the genesis coin of `owner`, or None. `alloc` must use checksummed addresses."""
    entry = alloc.get(checksum_address(owner), {})
    amount = quantity(entry.get("balance", 0), "balance")
    # A genesis balance is output 0 of a pseudo transaction. `lock_to` gives a script that needs the owner's signature.
    return Coin(genesis_hash(owner), 0, Output(amount, lock_to(owner))) if amount else None


def sign_payment(
    key: AccountKey, chain_id: int, coins: Sequence[Coin], to: bytes, amount: int, fee: int = 0
) -> tuple[bytes, Coin | None]:
    """Spend all `coins` of `key` to pay `amount`. Return the raw transaction, and the change as a coin or None.

    Raises Misuse if the coins do not cover amount and fee, or if `amount` is below 1.
    """
    return sign_split(key, chain_id, coins, [(to, amount)], fee)


def sign_split(
    key: AccountKey, chain_id: int, coins: Sequence[Coin], parts: Sequence[tuple[bytes, int]], fee: int = 0
) -> tuple[bytes, Coin | None]:
    """Sign like `sign_payment` for several (address, amount) parts, with the change last. Raises Misuse."""
    change = sum(coin.output.amount for coin in coins) - sum(amount for _, amount in parts) - fee
    if change < 0 or any(amount < 1 for _, amount in parts):
        paid = ", ".join(str(amount) for _, amount in parts)
        raise Misuse(
            f"cannot pay {paid} with a fee of {fee}: each amount must be at least 1, and the change ({change}) "
            "must not be negative"
        )
    outputs = [Output(amount, lock_to(to)) for to, amount in parts]
    if change:
        outputs.append(Output(change, lock_to(key.address)))
    # The last argument lists the signers of each input: here `key` alone.
    raw = sign_spend(chain_id, coins, outputs, [[key]] * len(coins))
    return raw, coins_made(keccak256(raw), outputs)[-1] if change else None


def random_parts(amount: int, count: int, random: Random) -> list[int]:
    """Split `amount`, raised to `count` if smaller, into `count` random parts of at least 1."""
    weights = [1 + random.below(_WEIGHT_MAX) for _ in range(count)]
    rest, total_weight = max(0, amount - count), sum(weights)
    parts = [1 + rest * weight // total_weight for weight in weights]
    # The first part gets what rounding down has left over.
    parts[0] += rest + count - sum(parts)
    return parts


def sample_payments(
    count: int,
    seed: int,
    chain_id: int,
    alloc: Mapping[str, Any],
    *,
    accounts: int = SAMPLE_ACCOUNTS,
    first_account: int = 0,
    value_max: int = 1_000,
    price: int = 0,
    values: Sequence[int] = (),
    outputs: tuple[int, int] = (1, 1),
    payers: Sequence[int] = (),
) -> list[bytes]:
    """Sign `count` payments of 1 to `value_max` (or of `values`), executable in order on a genesis with `alloc`.

    Each bids at least `price` per gas. The sample accounts from `first_account` on send in turn; each spends its
    genesis coin, then its change, and keeps what it receives. `outputs` is the range of receivers per payment: a single
    one is random, several are the accounts after the sender and get random parts. Raises Misuse if an account runs out
    of money, ConfigError for more receivers than accounts. With `payers`, only those of the accounts send.
    """
    receivers_min, receivers_max = outputs
    # One output is reserved for the change, and a split payment goes to accounts other than the sender.
    accepted = min(OUTPUTS_MAX - 1, max(1, accounts - 1))
    if not 1 <= receivers_min <= receivers_max <= accepted:
        raise ConfigError(
            f"workload.outputs: {receivers_min} to {receivers_max}; accepted are 1 to {accepted} receivers per payment "
            f"with {accounts} accounts"
        )
    random = Random(seed)
    keys = [sample_key(first_account + index) for index in range(accounts)]
    # The coin that each account spends next; None if it has none.
    next_coins = [genesis_coin(key.address, alloc) for key in keys]
    payments = []
    for index in range(count):
        sender = payers[index % len(payers)] if payers else index % accounts
        # Start with one random receiver, which is replaced below if the payment is split.
        receivers = [random.below(accounts)]
        amount = values[index] if values else 1 + random.below(value_max)
        parts = [amount]
        receiver_count = random.between(receivers_min, receivers_max) if receivers_max > 1 else 1
        if receiver_count > 1:
            receivers = [(sender + step) % accounts for step in range(1, receiver_count + 1)]
            parts = random_parts(amount, receiver_count, random)
        payouts = [(keys[to].address, part) for to, part in zip(receivers, parts, strict=True)]
        coin = next_coins[sender]
        coins = [] if coin is None else [coin]
        raw, next_coins[sender] = sign_split(keys[sender], chain_id, coins, payouts, price * _gas_max(receiver_count))
        payments.append(raw)
    return payments


def _gas_max(receivers: int) -> int:
    """Return an upper bound on the gas of a payment to `receivers`, with change."""
    size = _PAYMENT_BYTES_MAX + _OUTPUT_BYTES_MAX * receivers
    return size * GAS_PER_BYTE + GAS_PER_SIGNATURE + (receivers + 1) * GAS_PER_OUTPUT


def sample_transactions(genesis: Genesis, demand: Demand) -> list[bytes]:
    """Sign the payments that `demand` describes by count, seed and amounts. Each covers the genesis' base fee."""
    return sample_payments(
        demand.count,
        demand.seed,
        genesis.chain_id,
        genesis.alloc,
        accounts=demand.accounts,
        value_max=demand.value_max,
        values=demand.values,
        price=genesis.base_fee,
        outputs=demand.outputs,
        payers=payers_of(genesis, demand),
    )
