"""Parsing and formatting of amounts of money: a decimal number with an optional unit.

Amounts are integers in *wei*, the smallest unit. A *coin* is 10**18 wei, and a gwei 10**9.
"""

import re

from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import bare
from raclette.primitives.units import ETHER, GWEI, WEI

DECIMALS = 18
# Largest amount that a transaction can carry.
WEI_MAX = 2**256 - 1
# A coin is what wallets show as one ether.
UNITS = {"coin": ETHER, "coins": ETHER, "ether": ETHER, "gwei": GWEI, "wei": WEI, "eth": ETHER}
_AMOUNT = re.compile(
    rf"\+?(?P<whole>[0-9]{{0,60}})(?:\.(?P<part>[0-9]{{0,{DECIMALS}}}))?(?:\s{{0,8}}(?P<unit>[A-Za-z]{{1,20}}))?"
)
# (pattern, advice) for ambiguous or invalid amounts. The advice of the first match ends the error message.
_HINTS = (
    (r"[-\u2212\u2013]", "it is below zero"),
    (rf"[0-9]*\.[0-9]{{{DECIMALS + 1},}}", "it has more decimals than that"),
    (
        r"[0-9]+(?:[.,_'’\s][0-9]+){2}|[0-9.]+[,_'’\s][0-9]",
        "write decimals after a point, as in 1.5, and do not separate thousands, as in 1500",
    ),
    (r"[0-9.]+[eE][+-]?[0-9]+\b", "write it without an exponent"),
    (r"0[xX]", "write it without 0x, in decimal digits"),
    (r"(?=\d)[^0-9]", "digits are 0 to 9, from a plain keyboard"),
)


def parse_amount(text: str, *, unit: str = "coin") -> int:
    """Parse "2.5", ".5 ETH", "3 gwei" or "100wei" into wei; `unit` is the default. Raises ConfigError."""
    stripped = bare(text)  # without surrounding white space and invisible characters
    match = _AMOUNT.fullmatch(stripped)
    if match is None or not (match["whole"] or match["part"]):
        hint = next((f"; {advice}" for pattern, advice in _HINTS if re.match(pattern, stripped)), "")
        raise ConfigError(
            f"{text[:80]!r} is not an amount; accepted: a number like 1.5, at most {DECIMALS} decimals, "
            f"and an optional unit{hint}"
        )
    wei_per_unit = UNITS.get((match["unit"] or unit).lower())
    if wei_per_unit is None:
        raise ConfigError(
            f"{text[:80]!r} is not an amount: unknown unit {match['unit']!r}; accepted: {', '.join(UNITS)}"
        )
    fraction = match["part"] or ""
    denominator: int = 10 ** len(fraction)
    wei, remainder = divmod(int(match["whole"] + fraction) * wei_per_unit, denominator)
    if remainder:
        raise ConfigError(f"{text[:80]!r} is not an amount: it is not a whole number of wei, the smallest unit")
    if wei > WEI_MAX:
        raise ConfigError(f"{text[:80]!r} is not an amount; accepted: at most 2**256 - 1 wei")
    return wei


def format_amount(wei: int) -> str:
    """Format wei as coins, without trailing zeros."""
    whole, rest = divmod(abs(wei), ETHER)
    decimals = f"{rest:0{DECIMALS}d}".rstrip("0")
    return ("-" if wei < 0 else "") + (f"{whole}.{decimals}" if decimals else str(whole))
