"""Hook that recovers the senders of a batch of transactions before they are decoded (see `senders`).

It only fills the cache of `keys.recover_compact`, which falls back to libsecp256k1, so no result depends on it.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TypeAlias

from raclette.primitives.keys import learn_signers
from raclette.primitives.secp256k1 import SIGNATURES_MAX

# Converts transactions to the argument of `learn_signers`.
Finder: TypeAlias = Callable[[Sequence[bytes]], Mapping[bytes, bytes]]
# With fewer transactions, nothing is gained.
FEWEST = 3

_find: Finder | None = None


def set_sender_recovery(finder: Finder | None) -> None:
    """Set this process's batch recovery. It gets up to SIGNATURES_MAX transactions and must be thread-safe."""
    global _find
    _find = finder


def prefetch_senders(raws: Sequence[bytes], known: Callable[[bytes], object] = lambda raw: None) -> Iterator[bytes]:
    """Yield `raws` for decoding, first recovering the senders of each batch except those already `known`."""
    for start in range(0, len(raws), SIGNATURES_MAX):
        some = raws[start : start + SIGNATURES_MAX]
        if _find is not None:
            new = [raw for raw in some if not known(raw)]
            if len(new) >= FEWEST:
                learn_signers(_find(new))
        yield from some
