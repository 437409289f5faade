"""Actions of the `poll` ledger, encoded as the data of an Ethereum transaction to `POLL_ADDRESS`.

The ledger runs elections and has no money. A client builds an action and calls `sign_action`; a node reads it with
`decode_action`, which checks only its form, not whether the sender may do it now. The first item gives the type:

RLP [1, name, question, [choice, ...], opens, closes, reveals, [voter, ...]]    create an election (`Open`)
RLP [2, name, [voter, ...]]                                                     enrol more voters
RLP [3, name, choice]                                                           vote (the choice's number, from 0)
RLP [4, name, commitment]                                                       vote in a sealed election
RLP [5, name, choice, salt]                                                     reveal that vote
RLP [6, name, question, [choice, ...], opens, closes, reveals, [voter, ...]]    create a timed one (also `Open`)

`name` is the election's name, and a voter is an account's address. Voting lasts from `opens` to `closes`. There are
three ways to vote:

- In public, if `reveals` is 0: the voter sends `Vote`.
- *Sealed*, otherwise: the voter sends a hash (`Commit`), and then the choice (`Reveal`) between `closes` and `reveals`.
- *Secret*, with ballots that stay encrypted. Such elections have their own actions (`SecretAction`), numbered from
  `FIRST_KIND` (16) in the order of the imported `KINDS`. This module passes them on to `secret.actions`.

`opens`, `closes` and `reveals` are block heights, or seconds since 1970 in a *timed* election. That needs version 3 of
the ledger's rules, which the genesis parameter `rules` selects.
"""

from collections.abc import Sequence
from typing import NamedTuple, assert_never

from raclette.chain.transaction import AccessList, intrinsic_gas, sign_transaction
from raclette.chain.validator_registry import GAS_PER_ENTRY, ROLL_ADDRESS
from raclette.ledgers.permissions import PERMISSIONS_ADDRESS
from raclette.ledgers.poll.election import Election, check_election
from raclette.ledgers.poll.limits import (
    GAS_PER_BALLOT,
    GAS_PER_ELECTION,
    GAS_PER_VOTER,
    SALT_BYTES,
    VOTERS_PER_ACTION_MAX,
)
from raclette.ledgers.poll.secret.actions import (
    FIRST_KIND,
    KINDS,
    SecretAction,
    check_secret,
    encode_secret,
    read_secret,
    secret_gas,
)
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.keys import ADDRESS_BYTES, AccountKey
from raclette.primitives.rlp import Encodable, Item, as_bytes, as_list, bytes_to_int, int_to_bytes

# An address without a known private key.
POLL_ADDRESS = bytes(16) + b"poll"


class Open(NamedTuple):
    """Creation of a public or sealed election with its first voters. The organiser is the sender, and not encoded."""

    election: Election
    voters: tuple[bytes, ...]


class Enrol(NamedTuple):
    """Enrolment of more voters by the organiser."""

    name: bytes
    voters: tuple[bytes, ...]


class Vote(NamedTuple):
    """A public ballot. `choice` is an index into the election's choices."""

    name: bytes
    choice: int


class Commit(NamedTuple):
    """A sealed ballot. `commitment` is the hash of chain id, election, voter, choice and a random salt."""

    name: bytes
    commitment: bytes


class Reveal(NamedTuple):
    """Choice and salt behind a commitment."""

    name: bytes
    choice: int
    salt: bytes


Action = Open | Enrol | Vote | Commit | Reveal
# At index n - 1, both tables describe action n: its class, and how many fields follow its number. The numbers are in
# signed transactions, so only append. `_KINDS.index` finds the first `Open`; the second is action `_OPEN_TIMED`.
_KINDS: tuple[type[Action], ...] = (Open, Enrol, Vote, Commit, Reveal, Open)
_FIELD_COUNTS = (7, 2, 2, 2, 3, 7)
_OPEN_TIMED = 6


def encode_action(action: Action | SecretAction) -> bytes:
    """Encode an action as transaction data."""
    if isinstance(action, SecretAction):
        return encode_secret(action)
    kind: Encodable = int_to_bytes(1 + _KINDS.index(type(action)))
    match action:
        case Open(election, voters):
            kind = int_to_bytes(_OPEN_TIMED) if election.is_timed else kind
            times = map(int_to_bytes, (election.opens, election.closes, election.reveals))
            return rlp.encode([kind, election.name, election.question, election.choices, *times, voters])
        case Enrol(name, voters):
            return rlp.encode([kind, name, voters])
        case Vote(name, choice):
            return rlp.encode([kind, name, int_to_bytes(choice)])
        case Commit(name, commitment):
            return rlp.encode([kind, name, commitment])
        case Reveal(name, choice, salt):
            return rlp.encode([kind, name, int_to_bytes(choice), salt])
        case _:
            assert_never(action)


def decode_action(data: bytes, sender: bytes) -> Action | SecretAction:
    """Decode transaction data; `sender` becomes the organiser of a new election. Raises Refused if it is malformed."""
    try:
        # An empty list is read as action 0, which is refused below.
        kind, *fields = rlp.decode_list(data) or [b""]
        number = bytes_to_int(kind, size_max=1)  # `size_max` counts bytes
        if FIRST_KIND <= number < FIRST_KIND + len(KINDS):  # an action of an election with encrypted ballots
            return check_secret(read_secret(number, fields))
        if not 1 <= number <= len(_KINDS) or len(fields) != _FIELD_COUNTS[number - 1]:
            raise Refused(
                "bad-action", f"poll: invalid transaction data: there is no action {number} with {len(fields)} fields"
            )
        return _read_action(number, fields, sender)
    except DecodeError as error:
        raise Refused("bad-action", f"poll: {error}") from None


def _read_action(number: int, fields: list[Item], sender: bytes) -> Action:
    """Build action 1 to 6 from the `fields` after its number, which the module's docstring lists."""
    kind, name = _KINDS[number - 1], as_bytes(fields[0])
    if kind is Open:
        opens, closes, reveals = (bytes_to_int(field, size_max=8) for field in fields[3:6])
        choices = tuple(as_bytes(choice) for choice in as_list(fields[2]))
        election = Election(name, as_bytes(fields[1]), choices, opens, closes, reveals, sender, number == _OPEN_TIMED)
        # Choices that look the same on screen are refused only from `rules` 2 on. The chain's version is not known
        # here, so the ledger checks that afterwards (`Poll.read`).
        return Open(check_election(election, allows_lookalikes=True), _read_voters(fields[6]))
    if kind is Enrol:
        return Enrol(name, _read_voters(fields[1]))
    if kind is Commit:
        # The commitment is a hash of exactly 32 bytes.
        return Commit(name, as_bytes(fields[1], 32))
    if kind is Vote:
        return Vote(name, bytes_to_int(fields[1], size_max=4))
    if kind is Reveal:
        return Reveal(name, bytes_to_int(fields[1], size_max=4), as_bytes(fields[2], SALT_BYTES))
    raise Refused("bad-action", f"poll: no action {number}")


def _read_voters(item: Item) -> tuple[bytes, ...]:
    voters = tuple(as_bytes(voter, ADDRESS_BYTES) for voter in as_list(item))
    if len(voters) > VOTERS_PER_ACTION_MAX:
        raise Refused("bad-action", f"poll: {len(voters)} voters at once; accepted: up to {VOTERS_PER_ACTION_MAX}")
    if len(set(voters)) < len(voters):
        raise Refused("bad-action", "poll: a voter appears twice")
    return voters


def gas_for(to: bytes | None, data: bytes, access_list: AccessList = ()) -> int:
    """Return the gas that a transaction uses: Ethereum's base cost for its bytes, plus the cost of its action.

    Raises Refused for a malformed action, or for any recipient but the three below; None is a contract creation.
    """
    gas = intrinsic_gas(data, access_list)
    if to == ROLL_ADDRESS:  # a change of the validator registry
        return gas + GAS_PER_ENTRY
    if to == PERMISSIONS_ADDRESS:  # a grant or revocation of permissions
        return gas
    if to != POLL_ADDRESS:
        raise Refused("no-money", f"the poll ledger has no payments; send ballots to 0x{POLL_ADDRESS.hex()}")
    action = decode_action(data, bytes(ADDRESS_BYTES))  # the gas does not depend on the sender
    if isinstance(action, SecretAction):
        return gas + secret_gas(action)
    match action:
        case Open(_, voters):
            return gas + GAS_PER_ELECTION + GAS_PER_VOTER * len(voters)
        case Enrol(_, voters):
            return gas + GAS_PER_VOTER * len(voters)
        case Vote() | Commit() | Reveal():
            return gas + GAS_PER_BALLOT
        case _:
            assert_never(action)


def sign_action(key: AccountKey, *, chain_id: int, nonce: int, action: Action | SecretAction) -> bytes:
    """Return the encoded, signed transaction for `action`. Its gas is free. Raises Refused for a malformed action."""
    data = encode_action(action)
    gas = gas_for(POLL_ADDRESS, data)
    return sign_transaction(key, chain_id=chain_id, nonce=nonce, to=POLL_ADDRESS, data=data, gas=gas)


__all__: Sequence[str] = [
    "POLL_ADDRESS",
    "Action",
    "Commit",
    "Enrol",
    "Open",
    "Reveal",
    "Vote",
    "decode_action",
    "encode_action",
    "gas_for",
    "sign_action",
]
