"""The sentences about double spends, for summaries and the balance audit.

A double spend is a set of conflicting transactions. Each run's report has three counts of such sets:

- `attempted`: all sets.
- `both_stayed`: honest nodes executed two transactions of the set, and both are still on their chains.
- `replaced`: honest nodes executed two, but they are no longer both on their chains.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from raclette.lab.report.names import counted
from raclette.ledgers import traits_of

# The least chance of winning an abandoned race that is worth a sentence.
_COMEBACK_CHANCE_MIN = 0.001


def total_double_spends(reports: Sequence[Mapping[str, Any]], key: str) -> int:
    """Sum one count of `SimReport.double_spends` over the reports."""
    return sum(report.get("double_spends", {}).get(key, 0) for report in reports)


def say_double_spends(reports: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    """State what became of the attempted double spends, if there were any."""
    attempted, replaced, both = (total_double_spends(reports, key) for key in ("attempted", "replaced", "both_stayed"))
    if not attempted:
        return
    # A ledger's `noun` is its own word for its transactions, in the plural.
    noun = "payment" if traits_of(reports[0]["ledger"]).noun == "payments" else "transaction"
    runs = f" in {len(reports)} runs" if len(reports) > 1 else ""
    stayed = f", and in {both:,} both {noun}s stayed on honest chains" if both else ""
    number = f"{replaced:,}" if replaced else "none"
    yield f"Of {counted(attempted, 'attempted double spend')}{runs}, {number} replaced an executed {noun}{stayed}."


def say_give_up(share: float, give_up: int) -> Iterator[str]:
    """Explain why an attacker with this share of the hash power wins less than Rosenfeld's formula, if it does.

    The attacker ends an attempt when it is `give_up` blocks behind.
    """
    comeback_chance = 1.0 if share >= 0.5 else (share / (1 - share)) ** (give_up + 1)
    if share < 1 and comeback_chance >= _COMEBACK_CHANCE_MIN:
        yield (
            f"The formula's attacker never gives up, but this one does when it is {counted(give_up, 'block')} behind; "
            "raise `attacker.give_up` to get closer."
        )
