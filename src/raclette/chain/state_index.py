"""Search of a state's records by content, with inverted indexes that are only in memory and affect no state root.

The state maps keys to values (*records*), so finding a record by its content would take a scan. An index maps *terms*,
integers derived from a record, back to keys. For example, `library/field_search.py` hashes each (field, value) pair of
a JSON record into a term, and passes such a hash to `candidates_in`.

A state is a stack of *parts* (`chain/state.py`): the base on disk, the changes of newer blocks, and those of the block
being executed. Each part owns an `Indexes` of its own records, and a search asks every part. So an index needs no
knowledge of the chain's forks, and is freed with its part.

A search yields only *candidates*: a record may since have been overwritten or deleted, and different contents may share
a term. The caller must read each candidate from the state to confirm it.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from raclette.chain.ledger import StateReader

# (key, record) pairs. The record is None if the key was deleted.
type _Rows = Iterable[tuple[bytes, bytes | None]]


class Indexer(NamedTuple):
    """An index's definition. It covers the keys that begin with `prefix` and have exactly `key_bytes` bytes in all.

    `terms` is a pure function from a record to its terms. Reuse one `Indexer`, since built indexes are cached under it.
    """

    prefix: bytes
    key_bytes: int
    terms: Callable[[bytes], Iterable[int]]


class _Postings:
    """One built index. `first` maps a term to the first key that was added with it, and `further` to any others.

    Most terms have one key, and a list for each term would slow down the garbage collector.
    """

    def __init__(self) -> None:
        self.first: dict[int, bytes] = {}
        self.further: dict[int, list[bytes]] = {}

    def add(self, indexer: Indexer, rows: _Rows) -> None:
        prefix, key_bytes, terms = indexer
        for key, record in rows:
            if record is not None and len(key) == key_bytes and key.startswith(prefix):
                for term in terms(record):
                    if self.first.setdefault(term, key) != key:
                        self.further.setdefault(term, []).append(key)


class Indexes:
    """The indexes of one part of a state, each built at its first search. No key is ever removed from an index."""

    __slots__ = ("_built",)

    def __init__(self) -> None:
        self._built: dict[Indexer, _Postings] = {}

    def candidates(self, indexer: Indexer, term: int, rows: Callable[[], _Rows]) -> Iterator[bytes]:
        """Yield the keys whose records have or had the term.

        `rows()` returns the part's current records. It is called only if the index is not built yet.
        """
        postings = self._built.get(indexer)
        if postings is None:
            postings = _Postings()
            postings.add(indexer, rows())
            self._built[indexer] = postings
        if term in postings.first:
            yield postings.first[term]
            yield from postings.further.get(term, ())

    def add(self, changes: dict[bytes, bytes | None]) -> None:
        """Add writes to the indexes built so far. The part must report each write here before its next search."""
        # Detach the indexes meanwhile, so that an exception leaves none half updated. A search then rebuilds them.
        built, self._built = self._built, {}
        for indexer, postings in built.items():
            postings.add(indexer, changes.items())
        self._built = built


def candidates_in(state: StateReader, indexer: Indexer, term: int) -> Iterable[bytes]:
    """Return the keys of all records with the term, in no defined order, possibly with repeats and other keys.

    A state with indexes has the optional method `candidates(indexer, term)`, which asks each of its parts. In any other
    state, every key that the indexer covers is a candidate.
    """
    search: Callable[[Indexer, int], Iterable[bytes]] | None = getattr(state, "candidates", None)
    if search is None:
        return [key for key in state.keys(indexer.prefix) if len(key) == indexer.key_bytes]
    return search(indexer, term)
