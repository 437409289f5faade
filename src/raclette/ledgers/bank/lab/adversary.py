"""Misbehaving clients of the payment ledger `bank`: double spends, replays, foreign chain ids and boundary amounts.

Simulations run the functions in ATTACKS. Each gets two accounts of its own, `key` and `other`, with SAMPLE_BALANCE
each, and returns its submissions as `Attempt(delay in ns, node index, transaction)`. After STEP_NS, a healthy network
has executed the earlier ones. `lawful=False` marks a transaction that no block may contain. Node indexes count from a
random node and wrap around.
"""

from collections.abc import Sequence

from raclette.chain.presets import SAMPLE_BALANCE
from raclette.chain.transaction import LEGACY, sign_transaction, sign_transfer
from raclette.primitives.randomness import Random
from raclette.sim.bad_clients.attack import STEP_NS, AttackAccounts, Attempt, ClientAttack

# Amounts at which fixed-width arithmetic overflows.
OVERFLOW_AMOUNTS = (1 << 31, 1 << 32, 1 << 63, 1 << 64, 1 << 128, 1 << 255, (1 << 256) - 1)


def sign_payment(accounts: AttackAccounts, nonce: int, value: int, *, fee: int = 0) -> bytes:
    """Sign a transfer from `accounts.key` to `accounts.other`."""
    to = accounts.other.address
    return sign_transfer(accounts.key, chain_id=accounts.chain_id, nonce=nonce, to=to, value=value, fee=fee)


def sign_refund(accounts: AttackAccounts, nonce: int, value: int) -> bytes:
    """Sign a transfer from `accounts.other` back to `accounts.key`."""
    return sign_transfer(accounts.other, chain_id=accounts.chain_id, nonce=nonce, to=accounts.key.address, value=value)


def same_nonce(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Send two transactions with the same nonce to two nodes at once."""
    return [Attempt(0, node, sign_payment(accounts, nonce=0, value=1 + node + random.below(1_000))) for node in (0, 1)]


def same_money(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Send two transfers that the account can afford only singly, to one node or two."""
    value = SAMPLE_BALANCE // 2 + 1 + random.below(SAMPLE_BALANCE // 4)
    second_node = random.below(2)
    return [
        Attempt(0, 0, sign_payment(accounts, nonce=0, value=value)),
        Attempt(0, second_node, sign_payment(accounts, nonce=1, value=value)),
    ]


def again(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Resend an executed transaction to two nodes."""
    raw = sign_payment(accounts, nonce=0, value=1 + random.below(1_000))
    return [Attempt(0, 0, raw), *(Attempt(STEP_NS, node, raw) for node in (0, 2))]


def emptied(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Empty an account, refill it and replay the first transaction."""
    first = sign_payment(accounts, nonce=0, value=SAMPLE_BALANCE)
    return [
        Attempt(0, 0, first),
        Attempt(STEP_NS, 1, sign_refund(accounts, nonce=0, value=SAMPLE_BALANCE)),
        *(Attempt(STEP_NS * step, step, first) for step in (2, 3, 4)),
    ]


def other_chain(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Send transactions signed for another chain, as typed and as legacy transaction, and one without a chain id."""
    to, value = accounts.other.address, 1 + random.below(1_000)
    other_chain_id = accounts.chain_id + 1 + random.below(1_000)
    raws = (
        sign_transfer(accounts.key, chain_id=other_chain_id, nonce=0, to=to, value=value),
        sign_transaction(accounts.key, chain_id=other_chain_id, nonce=0, to=to, value=value, kind=LEGACY),
        sign_transaction(accounts.key, chain_id=None, nonce=0, to=to, value=value, kind=LEGACY),
    )
    return [Attempt(0, node, raw, lawful=False) for node, raw in enumerate(raws)]


def edges(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Send amounts near powers of two (one affordable, the others mostly not) and a high fee."""
    attempts = [Attempt(0, 0, sign_payment(accounts, nonce=0, value=(1 << 64) + random.below(1_000)))]
    for node, edge in enumerate(random.sample(OVERFLOW_AMOUNTS, 3)):
        value = min(edge + random.between(-2, 2), (1 << 256) - 1)
        attempts.append(Attempt(STEP_NS, node, sign_payment(accounts, nonce=1, value=value)))
    return [*attempts, Attempt(2 * STEP_NS, 1, sign_payment(accounts, nonce=1, value=1, fee=1 << 48))]


def gap(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Send transactions with a nonce gap that is never filled, and one with a far higher nonce."""
    return [
        Attempt(0, 0, sign_payment(accounts, nonce=2, value=1)),
        Attempt(0, 1, sign_payment(accounts, nonce=0, value=1)),
        Attempt(0, 1, sign_payment(accounts, nonce=1 << 40, value=1)),
    ]


ATTACKS: tuple[ClientAttack, ...] = (same_nonce, same_money, again, emptied, other_chain, edges, gap)
