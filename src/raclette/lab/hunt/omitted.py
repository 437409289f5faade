"""Invariants that a hunt or an exploration leaves out (`--without`).

A run continues after the violation of an omitted invariant where it can, so that later violations are still found.
Otherwise it ends there, and its outcome counts the invariant as a skipped check.
"""

from collections.abc import Iterable
from dataclasses import replace

from raclette.lab.hunt.outcome import EXCUSED, Outcome
from raclette.sim.harness.checker import is_omitted


def drop_omitted(outcome: Outcome) -> Outcome:
    """Return the outcome with violations of omitted invariants counted as skipped checks."""
    # A skipped check is a counter in `Outcome.happened` whose key is `EXCUSED` followed by the reason.
    dropped = {
        f"{EXCUSED}{name}: violated, and left out by --without": 1 for name in outcome.checkers if is_omitted(name)
    }
    if not dropped:
        return outcome
    remaining = tuple(breach for breach in outcome.breaches if not is_omitted(breach.checker))
    return replace(outcome, breaches=remaining, happened={**outcome.happened, **dropped})


def without_options(names: Iterable[str]) -> str:
    """Return the options that leave out these invariants, each after a space."""
    return "".join(f" --without {name}" for name in names)
