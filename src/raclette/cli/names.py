"""Resolves account names for commands, and handles a name that stands for several accounts.

A name can come from the wallet, the chain's directory or a peer; each candidate account is a `Meaning`. At a terminal
the user chooses one. A script gets the one with the highest precedence, and a warning.
"""

from collections.abc import Sequence

from raclette.cli import prompts
from raclette.cli.output import readable
from raclette.cli.verified import warn
from raclette.primitives.account_names import Meaning
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.names import Names, by_precedence, describe


def names_at(client: RpcClient, wallet: Wallet, *, is_bulk: bool = False) -> Names:
    """Return the lookup of a command that takes or prints names of accounts."""
    return Names(client, wallet, _choose, is_bulk=is_bulk)


def _choose(name: str, meanings: Sequence[Meaning]) -> Meaning:
    several = f"{name!r} names {len(meanings)} accounts"
    if prompts.is_terminal():
        return meanings[prompts.ask_which(several, [describe(one) for one in meanings])]
    first = by_precedence(name, meanings)
    others = " or ".join(describe(one) for one in meanings if one != first)
    warn(readable(f"{several}: using {describe(first)}, not {others}; an address selects one without this warning"))
    return first
