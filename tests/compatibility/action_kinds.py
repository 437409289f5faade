"""The kinds of actions that a ledger has, read from the product, and those that a transaction is of."""

import re
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import get_args

from raclette.chain.transaction import BLOB, ORDINARY, EthereumTransaction
from raclette.ledgers import capabilities_of, module_of
from raclette.ledgers.coins import script
from raclette.ledgers.coins.transaction import Request, Spend
from raclette.ledgers.community.treasury import actions as treasury
from raclette.ledgers.evm.envelope import types_of
from raclette.ledgers.evm.forks import NEWEST
from raclette.ledgers.permissions import Change, permissions_of
from raclette.ledgers.poll.actions import POLL_ADDRESS, Action, decode_action
from raclette.ledgers.poll.secret.actions import SecretAction
from raclette.ledgers.traits import ACCOUNTS, CONTRACTS, ELECTIONS, OUTPUTS, TREASURY
from raclette.primitives.errors import Refused

# Addresses without a key, such as the directory's, are a name behind zeros.
RESERVED = re.compile(rb"(?=.{20}\Z)\0+[a-z][a-z0-9_-]+")


@cache
def reserved_addresses(name):
    """Return the reserved addresses that the modules of a built-in ledger define or import."""
    package, found = module_of(name), set()
    folder = Path(package.__file__).parent
    for file in folder.rglob("[!_]*.py"):
        parts = file.relative_to(folder).with_suffix("").parts
        if parts[0] not in ("lab", "native"):
            values = vars(import_module(".".join((package.__name__, *parts)))).values()
            found |= {value for value in values if isinstance(value, bytes) and RESERVED.fullmatch(value)}
    return found


def _to(address):
    return "to " + address.lstrip(b"\0").decode()


def kinds_of_ledger(ledger):
    capabilities = capabilities_of(ledger)
    yield "any transaction"
    yield from map(_to, reserved_addresses(ledger.name))
    if ACCOUNTS in capabilities:
        yield from (f"type {number}" for number in ORDINARY)
    if CONTRACTS in capabilities:
        yield "creation"
        yield from (f"type {number}" for number in types_of(NEWEST) if number != BLOB or ledger.blobs_per_block)
    if ELECTIONS in capabilities:
        yield from (kind.__name__ for kind in get_args(Action | SecretAction))
    if OUTPUTS in capabilities:
        yield from (kind.__name__ for kind in get_args(Request))
        yield from script.NAMES.values()
    if TREASURY in capabilities:
        yield from (f"treasury {kind.__name__}" for kind in get_args(treasury.Action))
    if rules := permissions_of(ledger):
        yield from (f"{verb} {name}" for verb in ("grant", "revoke") for name in rules.names)


def kinds_of_transaction(ledger, raw):
    """Return the kinds of a signed transaction; none if it is malformed."""
    try:
        return list(_kinds_of(ledger, ledger.decode(raw)))
    except Refused:
        return []


def _kinds_of(ledger, transaction):
    detail, rules = transaction.detail, permissions_of(ledger)
    yield "any transaction"
    yield from (_to(address) for address in reserved_addresses(ledger.name) if address in transaction.raw)
    if rules and (data := rules.data_of(transaction)) is not None:
        change = Change.decode(data)
        yield from (f"{'grant' if change.grants else 'revoke'} {name}" for name in change.names)
    if isinstance(detail, Spend):
        yield type(detail.asks).__name__
        for coin in detail.coins:
            yield from (script.NAMES[operation.opcode] for operation in script.operations(coin.output.lock))
    if isinstance(detail, EthereumTransaction):
        yield f"type {detail.type}"
        if detail.to is None:
            yield "creation"
        elif detail.to == POLL_ADDRESS:
            yield type(decode_action(detail.data, transaction.sender)).__name__
        elif TREASURY in capabilities_of(ledger) and (action := treasury.action_of(detail)) is not None:
            yield f"treasury {type(action).__name__}"
