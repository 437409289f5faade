"""Selection of the violations that reports show. Each names the `checker` that found an invariant broken."""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any

# Maximum number of violations shown per checker; the JSON output has all.
SHOWN_MAX = 3


def first_of_each(found: Iterable[Mapping[str, Any]]) -> tuple[list[Mapping[str, Any]], dict[str, int]]:
    """Return the first `SHOWN_MAX` violations of each checker, and how many were omitted for each."""
    counted: Counter[str] = Counter()
    shown = []
    for each in found:
        counted[each["checker"]] += 1
        if counted[each["checker"]] <= SHOWN_MAX:
            shown.append(each)
    return shown, {checker: count - SHOWN_MAX for checker, count in counted.items() if count > SHOWN_MAX}
