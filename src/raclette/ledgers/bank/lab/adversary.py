"""Misbehaving clients of `bank`: double spends, replays, foreign chain ids and boundary amounts."""

from collections.abc import Sequence

from raclette.chain.presets import SAMPLE_BALANCE
from raclette.chain.transaction import LEGACY, sign_transaction, sign_transfer
from raclette.primitives.randomness import Random
from raclette.sim.bad_clients.attack import STEP_NS, AttackAccounts, Attempt, ClientAttack

# Amounts at which fixed-width arithmetic overflows.
EDGES = (1 << 31, 1 << 32, 1 << 63, 1 << 64, 1 << 128, 1 << 255, (1 << 256) - 1)


def pays(purse: AttackAccounts, nonce: int, value: int, *, fee: int = 0) -> bytes:
    """Sign a transfer to the purse's other account."""
    to = purse.other.address
    return sign_transfer(purse.key, chain_id=purse.chain_id, nonce=nonce, to=to, value=value, fee=fee)


def returns(purse: AttackAccounts, nonce: int, value: int) -> bytes:
    """Sign a transfer from the purse's other account back to the first."""
    return sign_transfer(purse.other, chain_id=purse.chain_id, nonce=nonce, to=purse.key.address, value=value)


def same_nonce(purse: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Send two transactions with the same nonce to two nodes at once."""
    return [Attempt(0, place, pays(purse, 0, 1 + place + random.below(1_000))) for place in (0, 1)]


def same_money(purse: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Send two transfers that the account can afford only singly, to one node or two."""
    value = SAMPLE_BALANCE // 2 + 1 + random.below(SAMPLE_BALANCE // 4)
    second = random.below(2)
    return [Attempt(0, 0, pays(purse, 0, value)), Attempt(0, second, pays(purse, 1, value))]


def again(purse: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Resend an executed transaction to two nodes."""
    raw = pays(purse, 0, 1 + random.below(1_000))
    return [Attempt(0, 0, raw), *(Attempt(STEP_NS, place, raw) for place in (0, 2))]


def emptied(purse: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Empty an account, refill it and replay the first transaction."""
    first = pays(purse, 0, SAMPLE_BALANCE)
    return [
        Attempt(0, 0, first),
        Attempt(STEP_NS, 1, returns(purse, 0, SAMPLE_BALANCE)),
        *(Attempt(STEP_NS * step, step, first) for step in (2, 3, 4)),
    ]


def other_chain(purse: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Send transactions signed for another chain, in both envelopes, and for no chain."""
    to, value = purse.other.address, 1 + random.below(1_000)
    far = purse.chain_id + 1 + random.below(1_000)
    raws = (
        sign_transfer(purse.key, chain_id=far, nonce=0, to=to, value=value),
        sign_transaction(purse.key, chain_id=far, nonce=0, to=to, value=value, kind=LEGACY),
        sign_transaction(purse.key, chain_id=None, nonce=0, to=to, value=value, kind=LEGACY),
    )
    return [Attempt(0, place, raw, lawful=False) for place, raw in enumerate(raws)]


def edges(purse: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Send amounts near powers of two (one affordable, the others mostly not) and a high fee."""
    attempts = [Attempt(0, 0, pays(purse, 0, (1 << 64) + random.below(1_000)))]
    for place, edge in enumerate(random.sample(EDGES, 3)):
        value = min(edge + random.between(-2, 2), (1 << 256) - 1)
        attempts.append(Attempt(STEP_NS, place, pays(purse, 1, value)))
    return [*attempts, Attempt(2 * STEP_NS, 1, pays(purse, 1, 1, fee=1 << 48))]


def gap(purse: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Send transactions with a nonce gap that is never filled, and one with a far higher nonce."""
    return [Attempt(0, 0, pays(purse, 2, 1)), Attempt(0, 1, pays(purse, 0, 1)), Attempt(0, 1, pays(purse, 1 << 40, 1))]


TRICKS: tuple[ClientAttack, ...] = (same_nonce, same_money, again, emptied, other_chain, edges, gap)
