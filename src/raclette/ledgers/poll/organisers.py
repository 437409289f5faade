"""The organisers of a chain whose genesis restricts the permission `organise`.

The rules of elections read only `organiser_key`, which is fixed on other chains. Here it follows the permission after
each block. `state` has the permissions, and `elections` the records; they differ where `poll` is a part of a ledger.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from raclette.chain.genesis import owners_of
from raclette.chain.ledger import StateReader, StateWriter, Transaction
from raclette.ledgers.permissions import ADMIN, ORGANISE, Change, Permissions
from raclette.ledgers.poll.records import organiser_key
from raclette.primitives.errors import ConfigError


def check_one_list(rules: Permissions | None, parameters: Mapping[str, Any]) -> None:
    """Raise ConfigError if genesis has both the permission and the fixed list."""
    if rules is not None and ORGANISE in rules.names and "organisers" in parameters:
        raise ConfigError(
            "config.ledger.organisers and permissions.organise both name the organisers; move the addresses to organise"
        )


def set_first_organisers(
    rules: Permissions | None, alloc: Mapping[str, Any], state: StateReader, elections: StateWriter
) -> None:
    """Replace the default organisers of the genesis state, the accounts of `alloc`."""
    if rules is not None and ORGANISE in rules.names:
        holders = rules.first_holders(ADMIN, alloc) + rules.first_holders(ORGANISE, alloc)
        _copy(rules, [*owners_of(alloc), *holders], state, elections)


def update_organisers(
    rules: Permissions | None, included: Iterable[Transaction], state: StateReader, elections: StateWriter
) -> None:
    """Follow the changes of permissions among the transactions of an executed block."""
    if rules is None or ORGANISE not in rules.names:
        return
    for data in filter(None, map(rules.data_of, included)):
        change = Change.decode(data)
        if ADMIN in change.names or ORGANISE in change.names:
            _copy(rules, change.subjects, state, elections)


def _copy(rules: Permissions, accounts: Iterable[bytes], state: StateReader, elections: StateWriter) -> None:
    for account in accounts:
        elections.set(organiser_key(account), b"\x01" if rules.allows(ORGANISE, account, state) else None)
