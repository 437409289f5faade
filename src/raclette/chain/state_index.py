"""Search of a state's records by content, with inverted indexes that are only in memory and affect no state root.

A *record* is a state value, and a *term* an integer that is derived from it and can be searched for.

A state is a stack of *parts* (`state`): the base on disk, segments with the changes of newer blocks, and the journal of
the block being executed. Each part indexes its own records at its first search. So an index needs no knowledge of
branches, and is freed with its part. Indexes only name candidates: the caller must read each from the state to confirm
it.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple, TypeAlias

from raclette.chain.ledger import StateReader

_Rows: TypeAlias = Iterable[tuple[bytes, bytes | None]]


class Indexer(NamedTuple):
    """An index's definition: the prefix and length of its keys, and a pure function that gives a record's terms."""

    prefix: bytes
    key_bytes: int
    terms: Callable[[bytes], Iterable[int]]


class _Postings:
    """The keys of the records that have each term: one key in `first`, and any others in `further`.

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
    """The indexes of one part of a state. They keep the terms of overwritten records."""

    __slots__ = ("_built",)

    def __init__(self) -> None:
        self._built: dict[Indexer, _Postings] = {}

    def candidates(self, indexer: Indexer, term: int, rows: Callable[[], _Rows]) -> Iterator[bytes]:
        """Yield the keys whose records have or had the term. The first search reads the part's records from `rows`."""
        postings = self._built.get(indexer)
        if postings is None:
            postings = _Postings()
            postings.add(indexer, rows())
            self._built[indexer] = postings
        if term in postings.first:
            yield postings.first[term]
            yield from postings.further.get(term, ())

    def add(self, changes: dict[bytes, bytes | None]) -> None:
        """Extend the indexes with records that were written to the part. An interruption discards the indexes."""
        # Detach the indexes meanwhile, so that an exception leaves none half updated. A search then rebuilds them.
        built, self._built = self._built, {}
        for indexer, postings in built.items():
            postings.add(indexer, changes.items())
        self._built = built


def candidates_in(state: StateReader, indexer: Indexer, term: int) -> Iterable[bytes]:
    """Return the keys of all records with the term, and possibly other keys, in no defined order.

    A state without the method `candidates` has no index, and gives all keys of the indexer.
    """
    search: Callable[[Indexer, int], Iterable[bytes]] | None = getattr(state, "candidates", None)
    if search is None:
        return [key for key in state.keys(indexer.prefix) if len(key) == indexer.key_bytes]
    return search(indexer, term)
