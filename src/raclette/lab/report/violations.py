"""Selection of the violations that reports show. Each names the `checker` that found an invariant broken."""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any

# Maximum number of violations shown per checker; the JSON output has all.
SHOWN_MAX = 3


def first_violations_per_checker(
    violations: Iterable[Mapping[str, Any]],
) -> tuple[list[Mapping[str, Any]], dict[str, int]]:
    """Return the first `SHOWN_MAX` violations of each checker, and how many were omitted for each."""
    counts: Counter[str] = Counter()
    shown = []
    for violation in violations:
        counts[violation["checker"]] += 1
        if counts[violation["checker"]] <= SHOWN_MAX:
            shown.append(violation)
    return shown, {checker: count - SHOWN_MAX for checker, count in counts.items() if count > SHOWN_MAX}
