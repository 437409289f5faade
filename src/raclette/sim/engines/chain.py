"""Synthetic chain for simulating consensus engines without whole nodes: numbered *items* stand for transactions.

Each item is pending at every node from a given time, so no mempool is needed, and nothing is executed. An entry of
`Block.transactions` encodes a whole *range* of items, (first, count). Protocols fill their blocks in one of two ways:

- Most let the chain choose. A body is then empty, or one range that continues its branch: (0, 80), then (80, 80).
- Some order transactions before they build a block. They get the pending items from `waiting`, cut into short fixed
  ranges (*grains*), each of which acts as one transaction with its own sender. They name the ordered grains in their
  request to `build` (`Draft.transactions`), so a body may be (30, 10), (0, 10). The grains stay pending until the
  engine passes that block to `check`.

`Work` says when items arrive. The one `BlockRegistry` of a run validates and stores each block once, for all nodes.
Each node's `WorkChain` shows only the blocks that this node has built or checked.
"""

from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.ledger import StateReader
from raclette.chain.validator_registry import Member
from raclette.engine.contract import Draft
from raclette.engine.lightchain import NoState, light_root
from raclette.primitives.errors import FalseBody, InvalidBlock, Misuse, UnknownParent
from raclette.primitives.hashing import keccak256
from raclette.sim.stateless import NoAccounts

# Bytes of an item's number in a body.
_NUMBER_BYTES = 8
# The number of grains into which a batch is divided.
GRAINS_PER_BATCH = 8


@dataclass(frozen=True, slots=True)
class Work:
    """The workload of a run: items that arrive in equal batches."""

    blocks: int  # the number of batches; by default each fills one block
    items: int = 1  # in each batch
    item_bytes: int = 250  # an item's modelled size on the network
    pace: int = 0  # ns between batches; with 0, all arrive at once
    start: int = 0  # when the first batch arrives, in ns
    block_items: int = 0  # a block's capacity; 0 means one batch, but no limit for a block of grains

    @property
    def block_capacity(self) -> int:
        """Items that a block holds at most."""
        return self.block_items or self.items

    @property
    def total(self) -> int:
        """Items of the whole run."""
        return self.blocks * self.items

    def arrived(self, now: int) -> int:
        """Return the number of items that have arrived by virtual time `now`."""
        if now < self.start:
            return 0
        if not self.pace:
            return self.total
        batches_due = (now - self.start) // self.pace + 1
        return self.items * min(self.blocks, batches_due)

    @property
    def items_per_grain(self) -> int:
        """The number of items in a grain."""
        return max(1, self.items // GRAINS_PER_BATCH)

    @property
    def grains_per_block(self) -> int:
        """The number of grains that fit `block_items`; GRAINS_PER_BATCH if that is 0 or less than one grain."""
        return self.block_items // self.items_per_grain or GRAINS_PER_BATCH

    def body_bytes(self, block: Block) -> int:
        """Return the modelled size of the block's body."""
        return sum(count for _, count in map(decode_range, block.transactions)) * self.item_bytes


def body_of(first: int, count: int) -> tuple[bytes, ...]:
    """Return the body for `count` items from `first` on; empty if `count` is 0."""
    return (encode_range(first, count),) if count else ()


def encode_range(first: int, count: int) -> bytes:
    """Encode a range of items."""
    return first.to_bytes(_NUMBER_BYTES, "big") + count.to_bytes(_NUMBER_BYTES, "big")


def decode_range(item_range: bytes) -> tuple[int, int]:
    """Decode (first, count) of a range of items. Raises InvalidBlock for other data."""
    if len(item_range) != 2 * _NUMBER_BYTES:
        raise InvalidBlock("block-transaction", "not a piece of the work")
    return int.from_bytes(item_range[:_NUMBER_BYTES], "big"), int.from_bytes(item_range[_NUMBER_BYTES:], "big")


class BlockRegistry:
    """Every valid block of a run, with how many items its branch has taken, and when it was made."""

    def __init__(self, genesis: Header, work: Work) -> None:
        self.genesis = genesis
        self.work = work
        self.now = 0  # virtual ns, set by the event loop
        self.blocks: dict[bytes, Block] = {genesis.hash: Block(genesis)}
        self.items_included: dict[bytes, int] = {genesis.hash: 0}  # by block hash: the items in it and its ancestors
        self.created_at: dict[bytes, int] = {genesis.hash: 0}  # by block hash: when it was proposed or built
        # Filled by the simulator: when each proposal was sent, by its signed digest. A block that is built only after
        # its proposal was ordered has that digest as `mix_hash`, and counts as created at that earlier time.
        self.proposed_at: dict[bytes, int] = {}
        # Set by the simulator: the validators with their stakes, which are the same at every block.
        self.validators: tuple[Member, ...] = ()
        # By encoded grain: the height of its block, from `WorkChain.check`. One table serves all nodes, since blocks
        # of grains are built from an agreed order, and so do not fork.
        self.grain_heights: dict[bytes, int] = {}
        # Every grain that `build` has put into a body. Only this tells a body of one grain from an ordinary range.
        self.drafted: set[bytes] = set()
        self._first_pending_item = 0  # where `waiting` starts to scan; all grains below are in blocks

    def add(self, block: Block) -> None:
        """Validate and add a block with a known parent, once.

        Raises InvalidBlock, or its subclass FalseBody if the body is wrong but the header may be valid.
        """
        known = self.blocks.get(block.header.hash)
        if known is not None:
            if known.transactions != block.transactions:
                raise FalseBody("block-root", "the header does not match the body")
            return
        parent = self.blocks[block.parent_hash].header
        if block.number != parent.number + 1:
            raise InvalidBlock("block-number", f"{block.number} after {parent.number}")
        if block.header.transactions_root != light_root(block.transactions):  # a plain hash in place of a trie
            raise FalseBody("block-root", "the header does not match the body")
        items_before = self.items_included[parent.hash]
        self.items_included[block.hash] = items_before + self._check_body(block, items_before)
        self.blocks[block.hash] = block
        self.created_at[block.hash] = self.proposed_at.get(block.header.mix_hash, self.now)

    def _check_body(self, block: Block, items_before: int) -> int:
        """Validate the block's body and return its number of items. Raises InvalidBlock.

        An ordinary body must continue where its ancestors ended. A body of grains must not repeat an included grain.
        """
        ranges = [decode_range(item_range) for item_range in block.transactions]
        is_ordinary = len(ranges) == 1 and block.transactions[0] not in self.drafted
        if is_ordinary:
            ((first, count),) = ranges
            if (
                first != items_before
                or not 0 < count <= self.work.block_capacity
                or items_before + count > self.work.total
            ):
                raise InvalidBlock("block-transaction", f"{count} items from {first} on, after {items_before}")
        elif not self.are_new(block.transactions, block.number):  # an empty body passes
            raise InvalidBlock("block-transaction", "items that the chain has already")
        return sum(count for _, count in ranges)

    def are_new(self, item_ranges: Sequence[bytes], number: int) -> bool:
        """Return whether no block below `number` has any of these grains."""
        # A grain at the height `number` itself is new, since each node builds that same block for itself.
        return all(self.grain_heights.get(item_range, number) >= number for item_range in item_ranges)

    def waiting(self) -> Iterator[bytes]:
        """Yield the grains that have arrived and are in no block."""
        work, grain_size = self.work, self.work.items_per_grain
        arrived = work.arrived(self.now)
        for first in range(self._first_pending_item, arrived, grain_size):
            item_range = encode_range(first, min(grain_size, work.total - first))
            if item_range not in self.grain_heights:
                yield item_range
            elif first == self._first_pending_item:
                self._first_pending_item += grain_size  # later calls need not scan this grain


class WorkChain(NoAccounts):
    """One node's view (`engine.contract.ChainView`). Its *host*, the event loop, moves the head and finalises.

    The base class gives empty answers to the queries about accounts.
    """

    def __init__(self, registry: BlockRegistry, chain_id: int) -> None:
        self.registry = registry
        self.chain_id = chain_id
        self.genesis = registry.genesis
        self.head = registry.genesis
        self.finalized = registry.genesis
        self._headers: dict[bytes, Header] = {registry.genesis.hash: registry.genesis}
        self._canonical: list[Header] = [registry.genesis]  # the head's branch, by height
        # The result of the latest `build` if its draft named grains, else None. `check` recognises it by identity.
        self._assembled: Block | None = None
        self._certificates: dict[bytes, bytes] = {}

    # --- ChainView ------------------------------------------------------------------------------------------------

    def header(self, block_hash: bytes) -> Header | None:
        return self._headers.get(block_hash)

    def block(self, block_hash: bytes) -> Block | None:
        return self.registry.blocks[block_hash] if block_hash in self._headers else None

    def canonical(self, number: int) -> Header | None:
        return self._canonical[number] if 0 <= number < len(self._canonical) else None

    def certificate(self, block_hash: bytes) -> bytes:
        return self._certificates.get(block_hash, b"")

    def state(self, block_hash: bytes) -> StateReader:
        return NoState()

    def members(self, block_hash: bytes) -> tuple[Member, ...]:
        return self.registry.validators

    def waiting(self, without: Container[bytes], of: Callable[[bytes], bool]) -> tuple[bytes, ...]:
        """Return at most a block's worth of pending grains that `of` accepts and whose hashes are not in `without`."""
        # `of` is the engine's filter on senders' addresses. A grain's encoding serves as its sender's address.
        chosen = (
            item_range
            for item_range in self.registry.waiting()
            if of(item_range) and keccak256(item_range) not in without
        )
        return tuple(islice(chosen, self.registry.work.grains_per_block))

    def has_pending(self, parent: Header) -> bool:
        return self.registry.items_included[parent.hash] < self.registry.work.arrived(self.registry.now)

    def build(self, parent: Header, draft: Draft) -> Block:
        """Build and store a block with the grains that the draft names, or else with the branch's next items."""
        registry = self.registry
        if parent.hash not in self._headers:
            raise Misuse(
                f"building on unknown block {parent.number}: build() needs a parent that this chain has stored"
            )
        first = registry.items_included[parent.hash]
        if draft.transactions is None:
            pending_items = registry.work.arrived(registry.now) - first
            body = body_of(first, min(registry.work.block_capacity, pending_items))
        else:
            # Several proposers can name the same grain; a ledger would execute it once.
            named = dict.fromkeys(draft.transactions)
            new = (item_range for item_range in named if registry.are_new((item_range,), parent.number + 1))
            # Grains beyond the block's capacity stay pending, as when a block's gas is used up.
            grains_max = registry.work.grains_per_block if registry.work.block_items else None
            body = tuple(islice(new, grains_max))
            registry.drafted.update(body)
        header = Header(
            parent_hash=parent.hash,
            number=parent.number + 1,
            timestamp=draft.timestamp,
            beneficiary=draft.beneficiary,
            transactions_root=light_root(body),
            difficulty=draft.difficulty,
            extra_data=draft.extra_data,
            mix_hash=draft.mix_hash,
            nonce=draft.nonce,
        )
        block = Block(header, body)
        registry.add(block)
        self._headers[block.hash] = header
        self._assembled = None if draft.transactions is None else block
        return block

    def check(self, block: Block) -> None:
        """Validate and store a block. Raises UnknownParent or InvalidBlock."""
        if block is self._assembled:
            # Mark the grains as included only now: an engine also builds trial blocks, whose grains stay pending.
            self.registry.grain_heights.update(dict.fromkeys(block.transactions, block.number))
        header = block.header
        if header.hash in self._headers:
            return
        if header.parent_hash not in self._headers:
            raise UnknownParent("unknown-parent", header.parent_hash.hex())
        self.registry.add(block)
        self._headers[header.hash] = self.registry.blocks[header.hash].header  # equal to `header`, but shared by nodes

    # --- the host's side ------------------------------------------------------------------------------------------

    def adopt(self, block_hash: bytes) -> None:
        """Make a known block the head. Raises Misuse for one that this node does not have."""
        header = self._headers.get(block_hash)
        if header is None:
            raise Misuse(f"Adopt names block {block_hash.hex()[:12]}, which this node does not have")
        self.head = header
        canonical = self._canonical
        if header.number == len(canonical) and header.parent_hash == canonical[-1].hash:
            canonical.append(header)
            return
        # Walk back to the common ancestor, and replace the old branch above it.
        branch: list[Header] = []
        while header.number >= len(canonical) or canonical[header.number].hash != header.hash:
            branch.append(header)
            header = self._headers[header.parent_hash]
        del canonical[header.number + 1 :]
        canonical.extend(reversed(branch))

    def finalize(self, block_hash: bytes, certificate: bytes) -> None:
        """Make an adopted block final. Raises Misuse if it is not on the head's branch."""
        header = self._headers.get(block_hash)
        if header is None or self.canonical(header.number) is not header:
            raise Misuse(f"Finalize names block {block_hash.hex()[:12]}, which is not on the head's branch")
        self._certificates[block_hash] = certificate
        if header.number > self.finalized.number:
            self.finalized = header

    def keep_certificate(self, block_hash: bytes, certificate: bytes) -> None:
        """Store a block's certificate without making the block final."""
        self._certificates[block_hash] = certificate

    def durable_copy(self) -> WorkChain:
        """Return what survives a crash: the final branch and its certificates."""
        copy = WorkChain(self.registry, self.chain_id)
        copy._canonical = self._canonical[: self.finalized.number + 1]
        copy._headers = {header.hash: header for header in copy._canonical}
        copy._certificates = {header.hash: self.certificate(header.hash) for header in copy._canonical[1:]}
        copy.head = copy.finalized = self.finalized
        return copy
