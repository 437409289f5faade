"""The name and precision of a chain's own money."""

from typing import NamedTuple

from raclette.primitives.amounts import DECIMALS, format_amount


class Currency(NamedTuple):
    """Money with `decimals` decimals. Amounts are in wei, so one whole unit is always 10**18."""

    name: str
    symbol: str
    decimals: int

    @property
    def step(self) -> int:
        """The smallest amount, in wei."""
        return int(10 ** (DECIMALS - self.decimals))

    def number(self, wei: int) -> str:
        """Format an amount exactly, with at least the currency's decimals: "2.50"."""
        whole, _, part = format_amount(wei).partition(".")
        return f"{whole}.{part.ljust(self.decimals, '0')}".removesuffix(".")

    def show(self, wei: int) -> str:
        """Format an amount with its symbol: "2.50 TAL"."""
        return f"{self.number(wei)} {self.symbol}"
