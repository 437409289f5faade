"""The option --set of `raclette up` and `new network`, which sets protocol and ledger parameters in a new genesis."""

from collections.abc import Iterator, Sequence
from typing import Annotated, Any, NamedTuple

import typer

from raclette.chain.genesis import Genesis
from raclette.cli.values import read_parameters
from raclette.deploy.founding import Founding
from raclette.deploy.genesis_defaults import with_contracts, with_free_gas
from raclette.ledgers import traits_of

LEDGER_PREFIX = "ledger."
SetOption = Annotated[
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
    ) -> Settings:
        """Return these settings plus the parameters that --contracts, --free-gas and --recovery imply.

        `ledger` is the ledger's name. `founding` has the currency options, including --recovery. Raises ConfigError.
        """
        contract_parameters = with_contracts(ledger) if contracts else {}
        protocol, free_gas_parameters = with_free_gas(ledger, self.protocol) if free_gas else (self.protocol, {})
        if founding is not None:
            protocol = founding.protocol_parameters(protocol)
        return Settings(protocol, self.ledger | contract_parameters | free_gas_parameters)


def read_settings(assignments: Sequence[str] | None) -> Settings:
    """Parse the values of --set. Raises ConfigError."""
    values = read_parameters(assignments or [])
    return Settings(
        {name: value for name, value in values.items() if not name.startswith(LEDGER_PREFIX)},
        {name.removeprefix(LEDGER_PREFIX): value for name, value in values.items() if name.startswith(LEDGER_PREFIX)},
    )


def fork_notes(genesis: Genesis) -> Iterator[str]:
    """If the chain has contracts, yield a note that its EVM version (Ethereum's hard fork) cannot be upgraded."""
    if traits_of(genesis.ledger, genesis.ledger_parameters).contracts:
        fork = genesis.ledger_parameters.get("fork")
        rules = f"the fork {fork}" if isinstance(fork, str) else "the forks of its genesis"
        yield f"this chain keeps {rules} in this release; pin your compiler's evmVersion"
