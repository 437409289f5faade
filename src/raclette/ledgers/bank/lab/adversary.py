"""Misbehaving clients of the payment ledger `bank`: double spends, replays, foreign chain ids and boundary amounts.

A client can send conflicting or invalid transactions to several nodes, and the ledger must stay correct. The functions
in ATTACKS only make such transactions; `sim.bad_clients` submits them, and the simulation's checkers judge the chain.

Each attack has two accounts of its own, `accounts.key` and `accounts.other`, with nonce 0 and SAMPLE_BALANCE (10**20
wei, about 2**66). Draws below 1,000 only vary the values between runs. It returns `Attempt(after, place, raw)` tuples:

- `after`: ns since the attack's start. Within STEP_NS, a healthy network has executed the earlier transactions.
- `place`: the receiving node. It counts from a random node and wraps around, so no number is special.
- `raw`: the signed transaction. `lawful=False` says that it is not signed for this chain, so no block may contain it.
  A lawful one may still be refused, for example for its nonce or amount.
"""

from collections.abc import Sequence

from raclette.chain.presets import SAMPLE_BALANCE
from raclette.chain.transaction import LEGACY, sign_transaction, sign_transfer
from raclette.primitives.randomness import Random
from raclette.sim.bad_clients.attack import STEP_NS, AttackAccounts, Attempt, ClientAttack

# Amounts at which fixed-width arithmetic overflows.
OVERFLOW_AMOUNTS = (1 << 31, 1 << 32, 1 << 63, 1 << 64, 1 << 128, 1 << 255, (1 << 256) - 1)


def sign_payment(accounts: AttackAccounts, nonce: int, value: int, *, fee: int = 0) -> bytes:
    """Sign a transfer of `value` wei from `accounts.key` to `accounts.other`, at `fee` wei per gas."""
    to = accounts.other.address
    return sign_transfer(accounts.key, chain_id=accounts.chain_id, nonce=nonce, to=to, value=value, fee=fee)


def sign_refund(accounts: AttackAccounts, nonce: int, value: int) -> bytes:
    """Sign a transfer from `accounts.other` back to `accounts.key`."""
    return sign_transfer(accounts.other, chain_id=accounts.chain_id, nonce=nonce, to=accounts.key.address, value=value)


def same_nonce(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Send two transactions with the same nonce to two nodes at once. At most one may be executed."""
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
    """Send a transfer, and replay it after its execution, to the same node and to another."""
    raw = sign_payment(accounts, nonce=0, value=1 + random.below(1_000))
    return [Attempt(0, 0, raw), *(Attempt(STEP_NS, node, raw) for node in (0, 2))]


def emptied(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Empty an account, refill it and replay the first transfer, in case the ledger forgot the account's nonce."""
    first = sign_payment(accounts, nonce=0, value=SAMPLE_BALANCE)
    return [
        Attempt(0, 0, first),
        Attempt(STEP_NS, 1, sign_refund(accounts, nonce=0, value=SAMPLE_BALANCE)),
        Attempt(2 * STEP_NS, 2, first),
        Attempt(3 * STEP_NS, 3, first),
        Attempt(4 * STEP_NS, 4, first),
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
    """Send amounts at which arithmetic might overflow.

    The first is affordable, but exceeds 64 bits. Then three amounts near OVERFLOW_AMOUNTS compete for nonce 1; those
    near 2**128 and above are unaffordable. If all three are, that nonce is left for a last transfer with a high fee.
    """
    attempts = [Attempt(0, 0, sign_payment(accounts, nonce=0, value=(1 << 64) + random.below(1_000)))]
    for node, edge in enumerate(random.sample(OVERFLOW_AMOUNTS, 3)):
        value = min(edge + random.between(-2, 2), (1 << 256) - 1)  # a value has at most 256 bits
        attempts.append(Attempt(STEP_NS, node, sign_payment(accounts, nonce=1, value=value)))
    return [*attempts, Attempt(2 * STEP_NS, 1, sign_payment(accounts, nonce=1, value=1, fee=1 << 48))]


def gap(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Send the nonces 2, 0 and a huge one. Nonce 1 never comes, so only nonce 0 may be executed."""
    return [
        Attempt(0, 0, sign_payment(accounts, nonce=2, value=1)),
        Attempt(0, 1, sign_payment(accounts, nonce=0, value=1)),
        Attempt(0, 1, sign_payment(accounts, nonce=1 << 40, value=1)),
    ]


ATTACKS: tuple[ClientAttack, ...] = (same_nonce, same_money, again, emptied, other_chain, edges, gap)
