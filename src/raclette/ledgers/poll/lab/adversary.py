"""Misbehaving clients of the election ledger `poll`: double votes, votes of non-voters and repeated reveals.

Simulations run the functions in ATTACKS, each of which returns its submissions as `Attempt(delay in ns, node offset,
transaction)`. After STEP_NS, a healthy network has executed the earlier ones. `lawful=False` marks a transaction that
no block may contain. In a *sealed* election, a voter commits to a hash of its choice, and reveals that after the close.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from raclette.ledgers.poll.actions import Action, Commit, Reveal, Vote, sign_action
from raclette.ledgers.poll.election import commitment
from raclette.ledgers.poll.limits import NEVER, SALT_BYTES
from raclette.ledgers.poll.samples import CHOICES, QUESTION
from raclette.primitives.keys import AccountKey
from raclette.primitives.randomness import Random
from raclette.sim.bad_clients.attack import STEP_NS, AttackAccounts, Attempt, ClientAttack

# The name of an election with public votes, which honest clients use too. All accounts of genesis may vote in it.
OPEN = b"sample-0"
# Closing heights of the sealed elections, spread so that some close during an attack at any block rate.
CLOSING_HEIGHTS = (3, 8, 20)
# How often an attack sends its reveals, STEP_NS apart, since it cannot know when the election closes.
REVEAL_ATTEMPTS = 4


def sealed_name(closes: int) -> str:
    """Return the name of the sealed election that closes at this height."""
    return f"secret-{closes}"


def prepare(parameters: Mapping[str, Any]) -> dict[str, Any]:
    """Return the ledger's genesis parameters with the sealed elections added. Their reveal phases never end."""
    elections = list(parameters.get("elections", ()))
    for closes in CLOSING_HEIGHTS:
        common = {"question": QUESTION, "choices": list(CHOICES), "voters": "alloc"}  # all accounts of genesis vote
        elections.append({"id": sealed_name(closes), **common, "closes": closes, "reveals": NEVER})
    return {**parameters, "elections": elections}


def signed(accounts: AttackAccounts, nonce: int, action: Action, key: AccountKey | None = None) -> bytes:
    """Sign an action with `accounts.key`, or with `key` if it is given."""
    return sign_action(key or accounts.key, chain_id=accounts.chain_id, nonce=nonce, action=action)


def two_votes(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Vote for two choices in one election: with one nonce at two nodes, or with two nonces at one."""
    first, second = random.sample(range(len(CHOICES)), 2)
    nonce = random.below(2)
    votes = signed(accounts, 0, Vote(OPEN, first)), signed(accounts, nonce, Vote(OPEN, second))
    later = signed(accounts, 1, Vote(OPEN, second))
    second_node = 1 - nonce  # another node if both votes have nonce 0, otherwise the same node
    return [Attempt(0, 0, votes[0]), Attempt(0, second_node, votes[1]), Attempt(STEP_NS, 2, later)]


def again(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Resend a counted vote to two nodes."""
    raw = signed(accounts, 0, Vote(OPEN, random.below(len(CHOICES))))
    return [Attempt(0, 0, raw), *(Attempt(STEP_NS, node, raw) for node in (0, 2))]


def many_reveals(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Commit, then reveal repeatedly, both the committed choice and another."""
    closes, choice = random.choice(CLOSING_HEIGHTS), random.below(len(CHOICES))
    name, salt = sealed_name(closes).encode(), random.bytes(SALT_BYTES)
    digest = commitment(accounts.chain_id, name, accounts.key.address, choice, salt)
    attempts = [Attempt(0, 0, signed(accounts, 0, Commit(name, digest)))]
    for step in range(1, REVEAL_ATTEMPTS + 1):
        attempts += [
            Attempt(step * STEP_NS, 0, signed(accounts, nonce, Reveal(name, choice, salt))) for nonce in (1, 2)
        ]
        other = Reveal(name, (choice + 1) % len(CHOICES), salt)
        nonce = 1 + step % 2  # competes with each of the two true reveals in turn
        attempts.append(Attempt(step * STEP_NS, 1, signed(accounts, nonce, other)))
    return attempts


def two_commitments(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Commit twice in one election and reveal both."""
    name = sealed_name(random.choice(CLOSING_HEIGHTS)).encode()
    choices, salt = random.sample(range(len(CHOICES)), 2), random.bytes(SALT_BYTES)
    attempts = []
    for nonce, choice in enumerate(choices):
        digest = commitment(accounts.chain_id, name, accounts.key.address, choice, salt)
        attempts.append(Attempt(0, 0, signed(accounts, nonce, Commit(name, digest))))
    for step in range(1, REVEAL_ATTEMPTS + 1):
        for node, choice in enumerate(choices):
            reveal = signed(accounts, nonce=1 + node, action=Reveal(name, choice, salt))
            attempts.append(Attempt(step * STEP_NS, node, reveal))
    return attempts


def wrong_ballots(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Send ballots of the wrong kind, for an unknown choice and for an unknown election."""
    name = sealed_name(random.choice(CLOSING_HEIGHTS)).encode()
    ballots: tuple[Action, ...] = (
        Vote(name, 0),
        Vote(OPEN, len(CHOICES) + random.below(1_000)),
        Vote(b"nobody-opened-this", 0),
        Commit(OPEN, random.bytes(32)),
    )
    return [Attempt(0, node, signed(accounts, 0, action)) for node, action in enumerate(ballots)]


def ineligible(accounts: AttackAccounts, random: Random) -> Sequence[Attempt]:
    """Send a vote from an unenrolled account, and one signed for another chain."""
    key = AccountKey.from_entropy(random.bytes(64))
    other_chain_id = accounts.chain_id + 1 + random.below(1_000)
    foreign_vote = sign_action(accounts.key, chain_id=other_chain_id, nonce=0, action=Vote(OPEN, 0))
    return [Attempt(0, 0, signed(accounts, 0, Vote(OPEN, 0), key)), Attempt(0, 1, foreign_vote, lawful=False)]


ATTACKS: tuple[ClientAttack, ...] = (two_votes, again, many_reveals, two_commitments, wrong_ballots, ineligible)
