"""Transactions of the members whose permissions change: how they are drawn and signed.

*Members* are simulated accounts that test a chain's permissions. An `Attempt` is a transaction of one, which may be
refused. A *change* is an attempt to grant or revoke permissions of its *subjects*: a line of text, sent to
`PERMISSIONS_ADDRESS`. Other attempts use a permission, by sending or by deploying code.
"""

from collections.abc import Sequence

from raclette.chain.genesis import Genesis
from raclette.chain.transaction import SET_CODE, sign_transaction
from raclette.chain.transaction_lists import SignedAuthorization
from raclette.ledgers import traits_of
from raclette.ledgers.data.entry import SALT_BYTES, sign_entry
from raclette.ledgers.permissions import ADMIN, CONNECT, DEPLOY, PERMISSIONS_ADDRESS, SEND
from raclette.ledgers.poll import Vote, sign_action
from raclette.primitives.randomness import Random
from raclette.sim.usage.accounts import ADMINISTRATORS, FACTORY, member_key, subject_text
from raclette.sim.usage.plan import CONTRACT_KINDS, MEMBERS, Attempt

_GAS = 100_000
# A kind is repeated to make it more likely. Two are invalid grants: "paid" carries money, and "garbled" has an
# upper-case subject.
_CHANGE_KINDS = ("grant",) * 4 + ("revoke",) * 6 + ("paid", "garbled")
# An EIP-7702 authorization with an all-zero signature. Its transaction is valid, but delegates nothing.
_AUTHORIZATION = SignedAuthorization(0, FACTORY, 0, 0, 0, 0)


def has_nonces(ledger: str) -> bool:
    """Return whether the ledger's transactions are Ethereum's, and not signed entries."""
    return traits_of(ledger).model in ("accounts", "votes")


def draw_attempts(random: Random, restricted: Sequence[str], at: int, node: int) -> list[Attempt]:
    """Draw a change, and transactions by one of its subjects. All are sent at once, so they often share a block.

    They go to `node` at the time `at`. `restricted` names the permissions that genesis restricts.
    """
    # The author is mostly an administrator.
    change = _draw_change(random, restricted, at, node, random.choice((*ADMINISTRATORS * 3, random.below(MEMBERS))))
    subject = random.choice(change.subjects)
    kinds = ("send", *(CONTRACT_KINDS if DEPLOY in restricted else ()))
    drawn = [change, Attempt(at, node, subject, random.choice(kinds))]
    if ADMIN in change.names or random.chance(1, 3):
        drawn.append(_draw_change(random, restricted, at, node, subject))  # the subject tries a change of its own
    if random.chance(1, 3):
        random.shuffle(drawn)
    return drawn


def _draw_change(random: Random, restricted: Sequence[str], at: int, node: int, member: int) -> Attempt:
    """Draw a change; some name a permission that genesis does not restrict, or mix nodes with accounts."""
    known = (ADMIN, SEND, DEPLOY, CONNECT) if random.chance(1, 5) else (ADMIN, *restricted)
    names = [random.choice(known) for _ in range(random.choice((1, 1, 2)))]
    subjects = random.sample(range(MEMBERS), random.choice((1, 1, 2, 3)))
    return Attempt(at, node, member, random.choice(_CHANGE_KINDS), ",".join(names), tuple(subjects))


def sign_attempt(attempt: Attempt, genesis: Genesis, nonce: int) -> bytes:
    """Sign an attempt for the genesis' ledger. Where that has no nonces, `nonce` only makes it unique."""
    key, kind, chain_id = member_key(attempt.member), attempt.action, genesis.chain_id
    is_change = kind not in ("send", *CONTRACT_KINDS)
    line = _change_text(attempt) if is_change else b""
    if not has_nonces(genesis.ledger):  # a ledger of signed data entries
        prefix = PERMISSIONS_ADDRESS if is_change else b"member"
        return sign_entry(key, chain_id=chain_id, data=prefix + nonce.to_bytes(SALT_BYTES) + line)
    has_money = traits_of(genesis.ledger).model == "accounts"
    if not is_change and not has_money:  # a ledger of elections has no transfers, so vote in its sample poll
        return sign_action(key, chain_id=chain_id, nonce=nonce, action=Vote(b"sample-0", 0))
    # `FACTORY` is a contract that creates another when it is called.
    receivers = {"send": key.address, "delegate": key.address, "create": None, "create-by-call": FACTORY}
    to, value = receivers.get(kind, PERMISSIONS_ADDRESS), int(kind == "paid" and has_money)
    if kind == "delegate":
        return sign_transaction(
            key, chain_id=chain_id, nonce=nonce, to=to, gas=_GAS, authorizations=[_AUTHORIZATION], kind=SET_CODE
        )
    return sign_transaction(key, chain_id=chain_id, nonce=nonce, to=to, value=value, data=line, gas=_GAS)


def _change_text(attempt: Attempt) -> bytes:
    """Return the text of a change, such as `grant send,deploy 0x12... 0x34...`."""
    # The first permission decides how subjects are written: as node ids for `connect`, otherwise as addresses.
    subjects = [subject_text(member, attempt.names.split(",")[0]) for member in attempt.subjects]
    if attempt.action == "garbled":
        subjects[-1] = "0x" + subjects[-1][2:].upper()
    return " ".join(("revoke" if attempt.action == "revoke" else "grant", attempt.names, *subjects)).encode()
