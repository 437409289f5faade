"""The options by which `up` and `new network` set the parameters of a genesis."""

from collections.abc import Iterator, Sequence
from typing import Annotated, Any, NamedTuple

import typer

from raclette.chain.genesis import Genesis
from raclette.cli.values import read_parameters
from raclette.deploy.founding import Founding
from raclette.deploy.genesis_defaults import with_contracts, with_free_gas
from raclette.ledgers import traits_of

LEDGER = "ledger."
Put = Annotated[
    list[str] | None,
    typer.Option(
        "--set",
        metavar="KEY=VALUE",
        help="A parameter of the protocol (`raclette protocols`), or with ledger.KEY of the ledger; repeatable.",
    ),
]


class Settings(NamedTuple):
    """The parameters that the user has chosen."""

    protocol: dict[str, Any]
    ledger: dict[str, Any]

    def with_switches(
        self, ledger: str, *, contracts: bool, free_gas: bool, founding: Founding | None = None
    ) -> "Settings":
        """Add what --contracts, --free-gas and --recovery stand for with this ledger. Raises ConfigError."""
        of_contracts = with_contracts(ledger) if contracts else {}
        protocol, of_free_gas = with_free_gas(ledger, self.protocol) if free_gas else (self.protocol, {})
        if founding is not None:
            protocol = founding.protocol_parameters(protocol)
        return Settings(protocol, self.ledger | of_contracts | of_free_gas)


def read_settings(put: Sequence[str] | None) -> Settings:
    """Parse the values of --set. Raises ConfigError."""
    values = read_parameters(put or [])
    return Settings(
        {name: value for name, value in values.items() if not name.startswith(LEDGER)},
        {name.removeprefix(LEDGER): value for name, value in values.items() if name.startswith(LEDGER)},
    )


def fork_notes(genesis: Genesis) -> Iterator[str]:
    """Yield the limit of a chain with contracts that its founder must know."""
    if traits_of(genesis.ledger, genesis.ledger_parameters).contracts:
        fork = genesis.ledger_parameters.get("fork")
        rules = f"the fork {fork}" if isinstance(fork, str) else "the forks of its genesis"
        yield f"this chain keeps {rules} in this release; pin your compiler's evmVersion"
