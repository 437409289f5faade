"""Who signed many transactions, found out before anybody asks, where a process has a quick way for that (`senders`).

Nothing depends on it. What is found are facts about signatures, which `keys.recover_compact` looks up; what is not
found, it works out as ever, and a wrong transaction is as wrong as before.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TypeAlias

from raclette.primitives.keys import learn_signers
from raclette.primitives.secp256k1 import SIGNATURES_MAX

# From transactions to what `learn_signers` wants.
Finder: TypeAlias = Callable[[Sequence[bytes]], Mapping[bytes, bytes]]
# With fewer transactions, nothing is gained.
FEWEST = 3

_find: Finder | None = None


def foresee_by(finder: Finder | None) -> None:
    """From now on, in this process. It gets up to SIGNATURES_MAX transactions, perhaps in several threads at once."""
    global _find
    _find = finder


def foreseen(raws: Sequence[bytes], known: Callable[[bytes], object] = lambda raw: None) -> Iterator[bytes]:
    """These transactions, to be decoded one after the other: before each batch its senders are found out, but for what
    is `known` already."""
    for start in range(0, len(raws), SIGNATURES_MAX):
        some = raws[start : start + SIGNATURES_MAX]
        if _find is not None:
            new = [raw for raw in some if not known(raw)]
            if len(new) >= FEWEST:
                learn_signers(_find(new))
        yield from some
