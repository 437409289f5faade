"""Options with which `raclette up` and `new network` create a chain for a community that has its own currency.

`read_founding` turns them into a `Founding`: the currency's settings, and the most money that can ever circulate.
"""

from typing import Annotated

import typer

from raclette.cli.values import seconds_in
from raclette.deploy.founding import Founding
from raclette.ledgers.community.treasury.settings import PATH, RECOVERY_SECONDS, read_settings
from raclette.primitives.amounts import DECIMALS
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import ETHER

# The default of --ledger with --currency.
CURRENCY_LEDGER = "community"
_DEFAULT_DECIMALS, _DEFAULT_CEILING = 2, 1_000_000
_HELP_PANEL = "Own currency"

CurrencyName = Annotated[
    str | None,
    typer.Option(
        metavar="NAME",
        rich_help_panel=_HELP_PANEL,
        help="Create a community with its own currency of this name: see `raclette docs own-currency`.",
    ),
]
Symbol = Annotated[
    str | None,
    typer.Option(rich_help_panel=_HELP_PANEL, help="The currency's symbol, up to 8 characters (default: its name)."),
]
Decimals = Annotated[
    int | None,
    typer.Option(
        min=0,
        max=DECIMALS,
        rich_help_panel=_HELP_PANEL,
        help=f"Decimal places of amounts (default: {_DEFAULT_DECIMALS}).",
    ),
]
Ceiling = Annotated[
    int | None,
    typer.Option(
        min=1,
        rich_help_panel=_HELP_PANEL,
        help=f"The most money that can ever circulate (default: {_DEFAULT_CEILING}).",
    ),
]
CommunityName = Annotated[
    str | None,
    typer.Option(metavar="NAME", rich_help_panel=_HELP_PANEL, help="The community's name (default: the currency's)."),
]
RecoveryTime = Annotated[
    str | None,
    typer.Option(
        metavar="TIME",
        rich_help_panel=_HELP_PANEL,
        help="Let administrators move a lost account to a new key after this wait; 7days is advised.",
    ),
]


def read_founding(
    currency: str | None,
    symbol: str | None,
    decimals: int | None,
    ceiling: int | None,
    community: str | None,
    recovery: str | None,
) -> Founding | None:
    """Validate the options and return the currency's definition; None without --currency. Raises ConfigError."""
    if currency is None:
        dependent_options = {
            "--symbol": symbol,
            "--decimals": decimals,
            "--ceiling": ceiling,
            "--community": community,
            "--recovery": recovery,
        }
        for name, value in dependent_options.items():
            if value is not None:
                raise ConfigError(f"{name} works only with --currency NAME; add that option, or remove {name}")
        return None
    genesis_section = {
        "name": (community or currency).strip(),
        "currency": currency.strip(),
        "symbol": (symbol or currency).strip(),
        "decimals": _DEFAULT_DECIMALS if decimals is None else decimals,
    }
    if recovery is not None:
        if not (seconds := seconds_in(recovery)):
            raise ConfigError(
                f"--recovery {recovery!r} is not a valid waiting time; accepted: a time such as 7days or 36h"
            )
        genesis_section[RECOVERY_SECONDS] = seconds
    try:
        return Founding(read_settings(genesis_section), (ceiling or _DEFAULT_CEILING) * ETHER)
    except ConfigError as error:
        # The error reads "<PATH>.<key> <problem>" and names a key of the genesis file. Name the user's option instead.
        key, _, problem = str(error).removeprefix(f"{PATH}.").partition(" ")
        option_by_key = {"name": "community" if community else "currency", RECOVERY_SECONDS: "recovery, in seconds,"}
        raise ConfigError(f"--{option_by_key.get(key, key)} {problem}") from None
