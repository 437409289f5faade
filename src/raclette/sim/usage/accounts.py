"""Keys of the clients beside the workload, and the genesis that knows them.

The *workload* is a simulation's regular stream of transactions; a `Usage` adds further clients. *Payers* make
transfers, and *members* grant, revoke and use permissions. Their keys are consecutive sample keys.
"""

from collections.abc import Iterable
from dataclasses import replace
from functools import cache
from typing import Any

from raclette.chain.genesis import Genesis
from raclette.chain.presets import SAMPLE_ACCOUNTS, SAMPLE_BALANCE, sample_key
from raclette.ledgers.permissions import ADMIN, ALLOC, CONNECT, DEPLOY, PERMISSIONS, SEND
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey
from raclette.sim.usage.plan import MEMBERS, PAYERS, Usage

# A contract that creates an empty one: PUSH1 0, DUP1, DUP1, CREATE, STOP.
FACTORY, _FACTORY_CODE = bytes(13) + b"factory", "0x60008080f000"
# Members by number: 0 and 1 are administrators, 2 may deploy and send, 3 may only send, and 4 is not in genesis.
ADMINISTRATORS = (0, 1)
_DEPLOYERS, SENDERS = (2,), (2, 3)


@cache
def payer_key(number: int) -> AccountKey:
    """Return the key of a payer."""
    return sample_key(SAMPLE_ACCOUNTS + number)


def member_key(number: int) -> AccountKey:
    """Return the key of a member. Numbers from `MEMBERS` on give the election's organiser, trustee and voters."""
    return payer_key(PAYERS + number)


def organiser_key() -> AccountKey:
    """Return the key of the secret election's organiser."""
    return member_key(MEMBERS)


def subject_text(member: int, names: str) -> str:
    """Return the hexadecimal name of a member in the lists of the permissions `names`.

    That is its address, except for `connect`: this permission applies to nodes, so the member gets an invented node id.
    """
    address = member_key(member).address
    return "0x" + (keccak256(address) if CONNECT in names else address).hex()


def with_usage(genesis: Genesis, usage: Usage, unfunded: Iterable[bytes]) -> Genesis:
    """Return the genesis with the accounts and rules of `usage`. The workload's `unfunded` accounts may send, too."""
    keys = [payer_key(number) for number in range(PAYERS) if usage.payments]
    keys += [organiser_key()] if usage.election else []
    alloc: dict[str, Any] = {
        **genesis.alloc,
        **{_address_hex(key.address): {"balance": str(SAMPLE_BALANCE)} for key in keys},
    }
    parameters = dict(genesis.ledger_parameters)
    if usage.election:
        parameters |= {"secretBallots": True, "corrections": True}  # the ledger's optional election features
    if not usage.deadline_blocks:
        parameters.pop("deadlineBlocks", None)
    if usage.restricted:  # the names of the permissions that genesis restricts
        unfunded_hex = list(map(_address_hex, unfunded))
        # The shorthand "alloc" covers only funded accounts, so unfunded ones need explicit lists.
        parameters[PERMISSIONS] = _permission_lists(
            usage.restricted, [*alloc, *unfunded_hex], usage.by_alloc and not unfunded_hex
        )
        # Fund all members but the last. With ADMIN, `subject_text` gives the address.
        alloc |= {subject_text(member, ADMIN): {"balance": str(SAMPLE_BALANCE)} for member in range(MEMBERS - 1)}
    if DEPLOY in usage.restricted:
        alloc[_address_hex(FACTORY)] = {"balance": "0", "code": _FACTORY_CODE}
    return replace(genesis, alloc=alloc, ledger_parameters=parameters, gas_limit=usage.gas_limit or genesis.gas_limit)


def _permission_lists(restricted: Iterable[str], others: list[str], by_alloc: bool) -> dict[str, Any]:
    """Return the holders of each permission in genesis. The accounts `others` may send and deploy too.

    With `by_alloc`, those two permissions go to all accounts that genesis funds.
    """
    holders = {ADMIN: ADMINISTRATORS, SEND: SENDERS, DEPLOY: _DEPLOYERS, CONNECT: SENDERS}
    lists: dict[str, Any] = {}
    for name in (ADMIN, *restricted):
        lists[name] = [subject_text(member, name) for member in holders[name]]
        if name in (SEND, DEPLOY):
            lists[name] = ALLOC if by_alloc else lists[name] + others
    return lists


def _address_hex(address: bytes) -> str:
    return "0x" + address.hex()
