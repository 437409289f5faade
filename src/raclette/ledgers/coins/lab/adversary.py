"""Misbehaving clients of the UTXO ledger `coins`: double spends, overflows, false inputs and redirected payments.

Simulations run the functions in ATTACKS. Each gets two accounts of its own, `key` and `other`, and returns its
submissions as `Attempt(delay in ns, node index, transaction)`. After STEP_NS, a healthy network has executed the
earlier ones. `lawful=False` marks a transaction that its owner did not sign for this chain.

A *coin* is an output with its location (transaction hash, index). An output's *lock* is the script that names its
owner, and an input's *unlock* the script with the signature. An input also states the amount of the coin that it
spends.
"""

from collections.abc import Sequence

from raclette.chain.presets import SAMPLE_BALANCE
from raclette.ledgers.coins.execution import genesis_hash
from raclette.ledgers.coins.limits import AMOUNT_MAX
from raclette.ledgers.coins.samples import sign_split
from raclette.ledgers.coins.script import lock_to, unlock_with
from raclette.ledgers.coins.transaction import Coin, Output, body_hash, decode_spend, encode_spend, sighash, sign_spend
from raclette.primitives.errors import Misuse
from raclette.primitives.keys import AccountKey
from raclette.primitives.randomness import Random
from raclette.sim.bad_clients.attack import STEP_NS, AttackAccounts, Attempt, ClientAttack

# Moduli of fixed-width integers, at which two large amounts add up to a small one.
MODULI = (1 << 64, 1 << 128, 1 << 192, 1 << 256)


def genesis_coin_of(key: AccountKey) -> Coin:
    """Return the genesis coin of a sample account."""
    return Coin(genesis_hash(key.address), 0, Output(SAMPLE_BALANCE, lock_to(key.address)))


def sign_payment_to_other(accounts: AttackAccounts, coin: Coin, amount: int) -> tuple[bytes, Coin]:
    """Sign a payment from `accounts.key` to `accounts.other`; return it and the coin with the change."""
    raw, change = sign_split(accounts.key, accounts.chain_id, [coin], [(accounts.other.address, amount)])
    if change is None:
        raise Misuse(f"the attack's payment of {amount} uses the whole coin and leaves no change; pay less")
    return raw, change


def sign_unchecked(accounts: AttackAccounts, coins: Sequence[Coin], outputs: Sequence[Output]) -> bytes:
    """Sign a transaction without validating its inputs and outputs."""
    body = body_hash(accounts.chain_id, coins, outputs)
    unlocks = [unlock_with(accounts.key.sign_compact(sighash(body, index))) for index in range(len(coins))]
    return encode_spend(accounts.chain_id, coins, unlocks, outputs)


def same_output(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Spend one output in two transactions, at two nodes at once."""
    coin = genesis_coin_of(accounts.key)
    return [
        Attempt(0, node, sign_payment_to_other(accounts, coin, 1 + node + random.below(1_000))[0]) for node in (0, 1)
    ]


def same_change(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Spend a payment's change twice right after that payment, and resend one spend later."""
    raw, change = sign_payment_to_other(accounts, genesis_coin_of(accounts.key), 1 + random.below(1_000))
    children = [sign_payment_to_other(accounts, change, 1 + node + random.below(1_000))[0] for node in (0, 1)]
    node = random.below(2)
    return [
        Attempt(0, 0, raw),
        Attempt(0, 0, children[0]),
        Attempt(0, node, children[1]),
        Attempt(STEP_NS, 2, children[1]),
    ]


def again(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Resend an executed transaction to two nodes."""
    raw, _ = sign_payment_to_other(accounts, genesis_coin_of(accounts.key), 1 + random.below(1_000))
    return [Attempt(0, 0, raw), *(Attempt(STEP_NS, node, raw) for node in (0, 2))]


def twice_inside(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Use one output as two inputs of a transaction."""
    coin = genesis_coin_of(accounts.key)
    output_amount = 2 * SAMPLE_BALANCE - random.below(1_000)
    return [
        Attempt(0, 0, sign_unchecked(accounts, [coin, coin], [Output(output_amount, lock_to(accounts.other.address))]))
    ]


def overflowing(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Create outputs whose sum overflows a word, and one that is negative in two's complement."""
    coin = genesis_coin_of(accounts.key)
    lock = lock_to(accounts.other.address)
    change = Output(1 + random.below(SAMPLE_BALANCE), lock_to(accounts.key.address))
    attempts = []
    for node, modulus in enumerate(random.sample(MODULI, 2)):
        half = min(modulus // 2, (1 << 256) - 1)
        attempts.append(
            Attempt(0, node, sign_unchecked(accounts, [coin], [Output(half, lock), Output(half, lock), change]))
        )
        below_zero = Output(modulus - 1 - random.below(1_000), lock)
        attempts.append(Attempt(STEP_NS, node, sign_unchecked(accounts, [coin], [below_zero, change])))
    return attempts


def dearer(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Overstate the amount of an input."""
    coin = genesis_coin_of(accounts.key)
    amount = min(SAMPLE_BALANCE << random.between(1, 8), AMOUNT_MAX)
    overstated = coin._replace(output=coin.output._replace(amount=amount))
    return [Attempt(0, 0, sign_unchecked(accounts, [overstated], [Output(amount, lock_to(accounts.other.address))]))]


def rerouted(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Redirect and enlarge a payment, once with its original signature and once signed by the thief."""
    coin = genesis_coin_of(accounts.key)
    raw, _ = sign_payment_to_other(accounts, coin, 1 + random.below(1_000))
    unlocks = decode_spend(raw, accounts.chain_id).unlocks
    stolen = [Output(SAMPLE_BALANCE - random.below(1_000), lock_to(accounts.other.address))]
    body = body_hash(accounts.chain_id, [coin], stolen)
    thief_unlocks = [unlock_with(accounts.other.sign_compact(sighash(body, 0)))]
    return [
        Attempt(0, 0, encode_spend(accounts.chain_id, [coin], unlocks, stolen), lawful=False),
        Attempt(0, 1, encode_spend(accounts.chain_id, [coin], thief_unlocks, stolen), lawful=False),
        Attempt(STEP_NS, 0, raw),
    ]


def other_chain(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Send a payment signed for another chain."""
    other_chain_id = accounts.chain_id + 1 + random.below(1_000)
    raw = sign_spend(
        other_chain_id,
        [genesis_coin_of(accounts.key)],
        [Output(SAMPLE_BALANCE, lock_to(accounts.other.address))],
        [[accounts.key]],  # the signing keys of each input
    )
    return [Attempt(0, 0, raw, lawful=False)]


ATTACKS: tuple[ClientAttack, ...] = (
    same_output,
    same_change,
    again,
    twice_inside,
    overflowing,
    dearer,
    rerouted,
    other_chain,
)
