"""Synchronisation of the organisers, the accounts that may open elections, with the permission `organise`.

The rules of elections read only a flag in the state, under `organiser_key(account)`. By default, genesis fixes these
flags. If genesis restricts the permission `organise` (`ledgers.permissions`), this module updates the flags after each
block. The permission `admin` implies `organise`.

In all functions, `rules` are the chain's permission rules, or None if it has none. Permissions are read from `state`,
and flags are written to `elections`. Both are the same state, except in a ledger that embeds `poll`, such as
`community`.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from raclette.chain.genesis import owners_of
from raclette.chain.ledger import StateReader, StateWriter, Transaction
from raclette.ledgers.permissions import ADMIN, ORGANISE, Change, Permissions
from raclette.ledgers.poll.records import organiser_key
from raclette.primitives.errors import ConfigError


def check_organisers_named_once(rules: Permissions | None, parameters: Mapping[str, Any]) -> None:
    """Raise ConfigError if genesis has both the permission `organise` and the fixed list `organisers`."""
    if rules is not None and ORGANISE in rules.names and "organisers" in parameters:
        raise ConfigError(
            "config.ledger.organisers and permissions.organise both name the organisers; move the addresses to "
            "permissions.organise, and remove config.ledger.organisers"
        )


def set_first_organisers(
    rules: Permissions | None, alloc: Mapping[str, Any], state: StateReader, elections: StateWriter
) -> None:
    """Make the flags of the genesis state match the permission, if genesis restricts it (it is in `rules.names`).

    At this point every initial account (`alloc`) has the flag, so those without the permission lose it. Holders of the
    permission get it even if they are not in `alloc`.
    """
    if rules is not None and ORGANISE in rules.names:
        holders = rules.first_holders(ADMIN, alloc) + rules.first_holders(ORGANISE, alloc)
        _copy(rules, [*owners_of(alloc), *holders], state, elections)


def update_organisers(
    rules: Permissions | None, included: Iterable[Transaction], state: StateReader, elections: StateWriter
) -> None:
    """Update the flags of the accounts whose permissions the `included` transactions of a block have changed."""
    if rules is None or ORGANISE not in rules.names:
        return
    # `data_of` gives None for a transaction that does not change permissions.
    for data in filter(None, map(rules.data_of, included)):
        change = Change.decode(data)
        if ADMIN in change.names or ORGANISE in change.names:
            _copy(rules, change.subjects, state, elections)


def _copy(rules: Permissions, accounts: Iterable[bytes], state: StateReader, elections: StateWriter) -> None:
    """Set or clear each account's flag, according to its permission."""
    for account in accounts:
        elections.set(organiser_key(account), b"\x01" if rules.allows(ORGANISE, account, state) else None)
