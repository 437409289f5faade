"""Parser of the genesis parameter `config.ledger.treasury` (rule TRE-1 of spec/treasury.md).

The *treasury* gives the ledger `community` its own currency. A *recovery* moves a member's account to a new key after a
waiting time, `recoverySeconds`, during which the old key can refuse.
"""

import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from raclette.chain.genesis import quantity
from raclette.ledgers.accounts import check_keys
from raclette.primitives.amounts import DECIMALS
from raclette.primitives.currency import Currency
from raclette.primitives.errors import ConfigError

PATH = "config.ledger.treasury"
RECOVERY_SECONDS = "recoverySeconds"
RECOVERY_SECONDS_MAX = 366 * 86_400
# Maximum characters of the community's name, the currency's name and its symbol.
_LENGTHS_MAX = {"name": 64, "currency": 32, "symbol": 8}
# Control characters, line separators, overrides of direction and surrogates. They are listed by code point because
# Unicode categories depend on Python's version.
_UNPRINTABLE = re.compile("[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\ud800-\udfff]")


class Settings(NamedTuple):
    """What a community chose at its founding. `recovery_seconds` is None without recovery."""

    name: str
    currency: Currency
    recovery_seconds: int | None

    def section(self) -> dict[str, Any]:
        """Return the settings as genesis has them."""
        money = {"currency": self.currency.name, "symbol": self.currency.symbol, "decimals": self.currency.decimals}
        recovery = {} if self.recovery_seconds is None else {RECOVERY_SECONDS: self.recovery_seconds}
        return {"name": self.name, **money, **recovery}


def read_settings(section: Any) -> Settings:
    """Parse the parameter. Raises ConfigError."""
    required = (*_LENGTHS_MAX, "decimals")
    if not isinstance(section, Mapping):
        raise ConfigError(f"{PATH} is {section!r:.60}; accepted: an object with {', '.join(required)}")
    check_keys(section, (*required, RECOVERY_SECONDS), PATH)
    for key in required:
        if key not in section:
            raise ConfigError(f"{PATH}.{key} is missing; required: {', '.join(required)}")
    name, currency, symbol = (_check_label(section[key], key) for key in _LENGTHS_MAX)
    if re.match("[-+.,0-9]", symbol):
        raise ConfigError(f"{PATH}.symbol is {symbol!r}, which reads as part of an amount; begin it with a letter")
    # `quantity` parses an integer within bounds. A unit is 10**18 wei, so it has at most `DECIMALS` (18) decimals.
    decimals = quantity(section["decimals"], f"{PATH}.decimals", high=DECIMALS)
    wait_s = None
    if RECOVERY_SECONDS in section:
        wait_s = quantity(section[RECOVERY_SECONDS], f"{PATH}.{RECOVERY_SECONDS}", low=1, high=RECOVERY_SECONDS_MAX)
    return Settings(name, Currency(currency, symbol, decimals), wait_s)


def _check_label(text: Any, key: str) -> str:
    """Return `text` if it is a valid name for the setting `key`. Raises ConfigError."""
    limit = _LENGTHS_MAX[key]
    if not isinstance(text, str) or not 1 <= len(text) <= limit or text != text.strip(" ") or _UNPRINTABLE.search(text):
        raise ConfigError(
            f"{PATH}.{key} is {text!r:.80}; accepted: 1 to {limit} printable characters, without spaces at the ends"
        )
    return text
