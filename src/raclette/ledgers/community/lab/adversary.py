"""Misbehaving clients of `community`: those of `bank` and `poll`, and those that mix or repeat actions.

The ledger `community` combines payments (`bank`), elections (`poll`), *entries* (stored data) and *stamps* (notarised
file hashes). Simulations run the functions in ATTACKS, each of which returns its submissions as `Attempt(delay in ns,
node index, transaction)`. After STEP_NS, a healthy network has executed the earlier ones.
"""

from collections.abc import Sequence

from raclette.chain.transaction import sign_transaction
from raclette.ledgers.bank.lab import adversary as bank
from raclette.ledgers.community.entries import sign_entry
from raclette.ledgers.community.notary import NOTARY_ADDRESS, sign_stamp
from raclette.ledgers.poll import Vote
from raclette.ledgers.poll.lab import adversary as poll
from raclette.primitives.randomness import Random
from raclette.sim.bad_clients.attack import STEP_NS, AttackAccounts, Attempt, ClientAttack

# The simulator calls this to add the elections that the attacks need to genesis.
prepare = poll.prepare


def one_nonce(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Send a payment, a vote, an entry and a stamp with the same nonce to different nodes."""
    raws = (
        bank.sign_payment(accounts, nonce=0, value=1),
        poll.signed(accounts, nonce=0, action=Vote(poll.OPEN, 0)),  # the first choice of a public election
        sign_entry(accounts.key, chain_id=accounts.chain_id, nonce=0, data=b"once"),
        sign_stamp(accounts.key, chain_id=accounts.chain_id, nonce=0, digest=random.bytes(32)),
    )
    return [Attempt(0, node, raw) for node, raw in enumerate(raws)]


def stamps_again(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Stamp one file twice at once and again later, and send a stamp with money, which no block may contain."""
    key, chain_id, digest = accounts.key, accounts.chain_id, random.bytes(32)
    first, second, third = (sign_stamp(key, chain_id=chain_id, nonce=nonce, digest=digest) for nonce in range(3))
    paid = sign_transaction(key, chain_id=chain_id, nonce=2, to=NOTARY_ADDRESS, data=digest, value=1, gas=100_000)
    return [
        Attempt(0, 0, first),
        Attempt(0, 0, second),
        Attempt(STEP_NS, 1, third),
        Attempt(STEP_NS, 2, paid, lawful=False),
    ]


ATTACKS: tuple[ClientAttack, ...] = (*bank.ATTACKS, *poll.ATTACKS, one_nonce, stamps_again)
