"""Misbehaving clients of `data`: replayed, foreign and corrupted entries.

The author is recovered from the signature, so a foreign or corrupted entry is a valid entry of a random address. It
must never be attributed to the original signer.

The ledger `data` is an append-only log of signed *entries*. Simulations run the functions in ATTACKS, each of which
returns its submissions as `Attempt(delay in ns, node index, transaction)`. After STEP_NS, a healthy network has
executed the earlier ones.
"""

from collections.abc import Sequence

from raclette.ledgers.data.entry import sign_entry
from raclette.primitives.randomness import Random
from raclette.sim.bad_clients.attack import STEP_NS, AttackAccounts, Attempt, ClientAttack


def again(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Resend an executed entry to two nodes."""
    raw = sign_entry(accounts.key, chain_id=accounts.chain_id, data=b"again %d" % random.below(1_000))
    return [Attempt(0, 0, raw), *(Attempt(STEP_NS, node, raw) for node in (0, 2))]


def other_chain(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Send an entry signed for another chain."""
    other_chain_id = accounts.chain_id + 1 + random.below(1_000)
    return [Attempt(0, 0, sign_entry(accounts.key, chain_id=other_chain_id, data=b"abroad"))]


def changed(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Send an entry with one bit flipped."""
    raw = bytearray(sign_entry(accounts.key, chain_id=accounts.chain_id, data=b"a promise of %d" % random.below(1_000)))
    raw[random.below(len(raw))] ^= 1 << random.below(8)
    return [Attempt(0, 0, bytes(raw))]


ATTACKS: tuple[ClientAttack, ...] = (again, other_chain, changed)
