"""Implementations of `blocks.Block`, the view of a block that a mining rule gets, on the headers of a real chain.

A *rule* is a user's variant of Bitcoin's fork choice, rewards or difficulty. A block may *reference* stale blocks
(uncles) by carrying their headers. A header's *sealed form* has a hash in place of its own references; the hash of that
form identifies the block for the rule. An *arrival* records when this node received a block. `blocks.Block` documents
the properties. MIN-n are rules of spec/mining.md.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.engine.contract import Lookup
from raclette.primitives.errors import InvalidHeader, Misuse
from raclette.protocols.mining.blocks import Arrival
from raclette.protocols.mining.stale_headers import references_in, sealed_form

# Every node can look up this many ancestors of a new block, even during sync. LOOKBACK must stay below it, so that a
# rule sees the same ancestors on all nodes, however many more they store.
ANCESTORS_KEPT = 2_048
# MIN-2: the most ancestors that a rule can reach through `parent`. Bitcoin's difficulty adjustment needs 2,016.
LOOKBACK = 2_040


class Source(NamedTuple):
    """The chain data that a block shares with all blocks reached from it."""

    lookup: Lookup  # finds a header by hash
    lowest: int  # the height at which `parent` becomes None
    # Hash of a sealed form -> its arrival. Arrivals differ between nodes, so this is None, and reading one raises, in
    # calls whose result must be the same on all nodes.
    arrivals: Mapping[bytes, Arrival] | None


class ChainBlock:
    """A block with its ancestors.

    `header.hash` covers the full header and links the chain. `_key` is the sealed form's hash, so a block equals a
    reference to it; the two hashes differ only if it has references. `hash` is `_key` as offered to the rule.
    """

    __slots__ = ("_source", "header", "height")

    def __init__(self, header: Header, source: Source) -> None:
        self.header = header
        self.height = header.number
        self._source = source

    def __eq__(self, other: object) -> bool:
        return isinstance(other, ChainBlock) and self.height == other.height and self._key == other._key

    def __hash__(self) -> int:
        return int.from_bytes(self._key[:7])  # Unlike `hash` of bytes, this is the same in every process.

    def __repr__(self) -> str:
        return f"<block {self.height}>"

    @property
    def _key(self) -> bytes:
        return sealed_form(self.header).hash

    @property
    def hash(self) -> bytes:
        return self._key

    @property
    def work(self) -> int:
        return self.header.difficulty

    @property
    def miner(self) -> bytes:
        return self.header.beneficiary

    @property
    def timestamp(self) -> int:
        return self.header.timestamp

    @property
    def parent(self) -> ChainBlock | None:
        if self.height <= self._source.lowest:
            return None
        header = self._source.lookup(self.header.parent_hash)
        if header is None:
            # Returning None would show the rule a shorter history than other nodes see.
            raise InvalidHeader("ancestor-unknown", f"block {self.height - 1} is missing below {self.height}")
        return ChainBlock(header, self._source)

    @property
    def references(self) -> Sequence[ChainBlock]:
        return tuple(self.stale_block(header) for header in references_in(self.header))

    @property
    def arrival(self) -> Arrival | None:
        """The recorded arrival (MIN-3).

        Without a record, as after a restart, the block counts as the first of its height, received at its timestamp.
        """
        return self._recorded_arrival() or Arrival(1_000 * self.timestamp, head_height=self.height - 1, delay_ms=0)

    def stale_block(self, sealed: Header) -> StaleBlock:
        """Return a stale block as seen from this block's chain."""
        return StaleBlock(sealed, self)

    def _recorded_arrival(self) -> Arrival | None:
        if self._source.arrivals is None:
            raise Misuse(
                "nodes differ in when they receive a block, so reading `arrival` here would make them disagree; read "
                "it only in the methods weight, compare, tie and references"
            )
        return self._source.arrivals.get(self._key)


class NewBlock(ChainBlock):
    """A block whose rewards are being computed, which its miner must do before it knows the hash."""

    __slots__ = ()

    def __hash__(self) -> int:
        """Hash only the height, so that a set of blocks has the same order for the miner and for validators.

        The miner's header still lacks its roots and nonce. An equal `ChainBlock` hashes differently, so the two are not
        interchangeable as keys.
        """
        return self.height

    @property
    def hash(self) -> bytes:
        raise Misuse("`rewards` cannot read the new block's hash, which is known only after the rewards are paid")


class StaleBlock(ChainBlock):
    """A block outside the chain of `tip`, given by its sealed form.

    Its `parent` is None unless on that chain, since other nodes may lack any other block. Its `arrival` has no default:
    this node may know it only from a reference.
    """

    __slots__ = ("_tip",)

    def __init__(self, sealed: Header, tip: ChainBlock) -> None:
        super().__init__(sealed, tip._source)
        self._tip = tip

    @property
    def _key(self) -> bytes:
        # The header is sealed already; `sealed_form` must not be applied twice.
        return self.header.hash

    @property
    def parent(self) -> ChainBlock | None:
        block: ChainBlock | None = self._tip
        while block is not None and block.height >= self.height:
            block = block.parent
        # `parent_hash` refers to the full header's hash, not to that of its sealed form.
        return block if block is not None and block.header.hash == self.header.parent_hash else None

    @property
    def references(self) -> Sequence[ChainBlock]:
        # A sealed form has only the hash of its references, so they are unknown.
        return ()

    @property
    def arrival(self) -> Arrival | None:
        return self._recorded_arrival()


def block_of(
    header: Header, lookup: Lookup, arrivals: Mapping[bytes, Arrival] | None = None, *, lookback: int = LOOKBACK
) -> ChainBlock:
    """Return the block of a checked header, from which `parent` reaches at most `lookback` ancestors."""
    return ChainBlock(header, Source(lookup, max(header.number - lookback, 0), arrivals))


def new_block(header: Header, lookup: Lookup) -> NewBlock:
    """Return the block of a header that may lack its roots and nonce."""
    return NewBlock(header, Source(lookup, max(header.number - LOOKBACK, 0), arrivals=None))
