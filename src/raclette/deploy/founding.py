"""The genesis of a new community with its own currency (`spec/treasury.md`)."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any, NamedTuple

from raclette.chain.genesis import Genesis, owners_of
from raclette.ledgers import ledger_of, ledgers_with, traits_of
from raclette.ledgers.community.treasury.actions import RESERVE
from raclette.ledgers.community.treasury.settings import Settings
from raclette.ledgers.permissions import ISSUE, ORGANISE, PERMISSIONS
from raclette.ledgers.traits import TREASURY
from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.errors import ConfigError
from raclette.primitives.keys import checksum_address
from raclette.protocols import find_protocol

# A block may repeat its parent's time, so an idle chain could date a recovery back by its whole pause.
RECOVERY_IDLE_MS = 3_600_000
_DAY_S = 86_400


class Founding(NamedTuple):
    """The founders' choices. `ceiling` is all money that can ever circulate, in wei."""

    settings: Settings
    ceiling: int

    def check(self, protocol: str, ledger: str) -> None:
        """Raise ConfigError unless protocol and ledger can have a treasury."""
        if not traits_of(ledger).optional_treasury:
            known = ledgers_with(lambda traits: traits.optional_treasury)
            raise ConfigError(f"--currency: the ledger {ledger} has no treasury; accepted: {known}")
        if find_protocol(protocol).seals or find_protocol(protocol).enrolls:
            raise ConfigError(
                f"--currency: {protocol} pays miners or weighs votes by money, which treasurers would control; "
                f"accepted: a protocol with a list of validators, such as {DEFAULT_PROTOCOL}"
            )

    def protocol_parameters(self, chosen: Mapping[str, Any]) -> dict[str, Any]:
        """Return the chosen parameters, with the idle blocks that recovery needs."""
        is_needed = self.settings.recovery_seconds and not chosen.get("idle_interval_ms")
        return {**chosen, "idle_interval_ms": RECOVERY_IDLE_MS} if is_needed else dict(chosen)

    def notes(self) -> Iterator[str]:
        """Yield what founders must know before members join."""
        wait, ceiling = self.settings.recovery_seconds, self.settings.currency.show(self.ceiling)
        yield "names, balances and payments are public: everyone who reaches the page can read them"
        yield (
            f"one administrator alone can issue up to {ceiling}, suspend members and remove the other administrators; "
            "currency, ceiling and recovery can never be changed"
        )
        if wait is None:
            yield "without --recovery, a member who loses key and backup loses balance and name"
        else:
            time = f"{wait / _DAY_S:g} days" if wait >= 2 * _DAY_S else f"only {wait:,} s"
            yield f"one administrator can also take over the account of a member who does not refuse within {time}"


def with_treasury(genesis: Genesis, founding: Founding | None) -> Genesis:
    """Add the treasury to a genesis that restricts `send`; the reserve gets the ceiling's rest. Raises ConfigError."""
    if founding is None:
        return genesis
    if RESERVE in owners_of(genesis.alloc):
        raise ConfigError(
            f"the first accounts include the reserve, {checksum_address(RESERVE)}; accepted: the output of "
            "`raclette db alloc` without this entry. Each of its accounts becomes a member, also a suspended one"
        )
    plain, show = ledger_of(genesis), founding.settings.currency.show
    given = plain.supply(plain.genesis(genesis.alloc).items())
    if given > founding.ceiling:
        raise ConfigError(
            f"--ceiling is {show(founding.ceiling)}; accepted: at least the first accounts' {show(given)}"
        )
    permissions = {**genesis.ledger_parameters[PERMISSIONS], ISSUE: []}
    if ORGANISE in permissions:  # a role would keep the first members from being recovered (TRE-16)
        permissions[ORGANISE] = []
    genesis = replace(
        genesis,
        ledger_parameters={
            **genesis.ledger_parameters,
            PERMISSIONS: permissions,
            TREASURY: founding.settings.section(),
        },
        alloc={**genesis.alloc, checksum_address(RESERVE): {"balance": str(founding.ceiling - given)}},
    )
    ledger_of(genesis).genesis(genesis.alloc)
    return genesis


def check_kept(founding: Founding, kept: Genesis, where: object) -> None:
    """Raise ConfigError unless an existing chain was founded so."""
    ledger = ledger_of(kept)
    found = kept.ledger_parameters.get(TREASURY), ledger.supply(ledger.genesis(kept.alloc).items())
    if found != (founding.settings.section(), founding.ceiling):
        raise ConfigError(
            f"{where} has a network with other money, which genesis fixes; omit --currency and its options, or name "
            "another --folder"
        )
