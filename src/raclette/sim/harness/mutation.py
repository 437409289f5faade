"""Mutation of one field of a message by a small step, for simulated Byzantine replicas.

Source: Winter et al., "Randomized Testing of Byzantine Fault Tolerant Algorithms" (ByzzFuzz), OOPSLA 2023, section 4:
mutations of small scope (a number by one, a value by another that was seen before) find what random bytes never find,
because they pass the checks of format and signature, and reach the protocol's own checks.
"""

from collections.abc import Mapping, Sequence
from dataclasses import fields, is_dataclass, replace
from typing import Any

from raclette.primitives.randomness import Random

_U64_MAX = (1 << 64) - 1


def step(value: Any, random: Random, known: Sequence[Any]) -> Any:
    """Return a slightly changed `value`, or `value` itself if there is none.

    A number moves by `known[0]` (default 1), a bool flips, a tuple loses or repeats an entry, and any other value
    becomes another of the `known`.
    """
    if isinstance(value, bool):
        return not value
    if isinstance(value, int):
        delta = known[0] if known else 1
        return min(_U64_MAX, value + delta) if value < delta or random.chance(1, 2) else value - delta
    if isinstance(value, tuple) and not hasattr(value, "_fields"):
        if not value:
            return value
        index = random.below(len(value))
        return value[:index] + value[index + 1 :] if random.chance(2, 3) else (*value, value[index])
    others = [other for other in known if other != value]
    return random.choice(others) if others else value


def mutate_field[M](message: M, known: Mapping[str, Sequence[Any]], random: Random) -> M:
    """Return the dataclass `message` with one field changed by `step`, if any can be. Raises TypeError for other types.

    `known` maps the eligible fields to their alternative values.
    """
    if not is_dataclass(message) or isinstance(message, type):
        raise TypeError(f"{message!r} is not a dataclass instance")
    names = [field.name for field in fields(message) if field.name in known]
    random.shuffle(names)
    for name in names:
        value = getattr(message, name)
        changed = step(value, random, known[name])
        if changed != value:
            return replace(message, **{name: changed})
    return message
