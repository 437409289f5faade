"""Header-only chains for simulations with thousands of miners.

All nodes share one register of headers, with a byte per node that says whether its tree has the block. Blocks are
empty. Candidates are filled in from a template and hashed only when their search succeeds, because 10,000 miners build
10,000 candidates per block.

`miners.py` gives each consensus engine a `LightChain` in place of a real chain. A *candidate* is the block for which a
miner searches a nonce. A block's *slot* is its index in the register; genesis has slot 0.
"""

from copy import copy

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Draft
from raclette.primitives.errors import Misuse, UnknownParent
from raclette.sim.relay_network import SLOT_MASK
from raclette.sim.stateless import Stateless

GAS_LIMIT = 30_000_000


class BlockRegistry:
    """All blocks of a run by slot (order of creation).

    `holders[slot][node]` is 1 if the node has the block; the last column is for `LightChain.twin`.
    """

    def __init__(self, genesis: Header, nodes: int) -> None:
        self.nodes = nodes
        self.genesis = genesis
        self.blocks: list[Block] = []
        self.slots: dict[bytes, int] = {}
        self.holders: list[bytearray] = []
        # The twin's column of `holders` is 1 in all slots below this one, so `twin` need not copy these again.
        self.twin_floor = 0
        self.add(Block(genesis))
        self.holders[0] = bytearray(b"\x01") * (nodes + 1)

    def add(self, block: Block) -> int:
        """Add a block that no node has yet and return its slot. Raises Misuse if events cannot address the slot."""
        slot = len(self.blocks)
        if slot > SLOT_MASK:
            raise Misuse(
                f'the run has reached block {slot:,}, but a run with fidelity = "engine" accepts at most {SLOT_MASK:,} '
                "blocks"
            )
        self.blocks.append(block)
        self.slots[block.hash] = slot
        self.holders.append(bytearray(self.nodes + 1))
        return slot


class LightChain(Stateless):
    """One node's view (`engine.contract.ChainView`). Nothing is ever pending; engines mine empty blocks."""

    __slots__ = (
        "_blocks",
        "_complete_below",
        "_holders",
        "_node",
        "_register",
        "_slots",
        "chain_id",
        "contents",
        "finalized",
        "genesis",
        "head",
    )

    def __init__(self, register: BlockRegistry, node: int, chain_id: int) -> None:
        self._register = register
        self._blocks, self._slots, self._holders = register.blocks, register.slots, register.holders
        self._node = node
        self.chain_id = chain_id
        self.genesis = self.head = self.finalized = register.genesis
        # Sum of the hashes of the blocks in this node's tree, genesis excluded: equal sums mean equal blocks.
        self.contents = 0
        # This node has all slots below this one.
        self._complete_below = 0

    def twin(self) -> LightChain:
        """Return a scratch copy of this chain, to which blocks can be added without affecting the node.

        All copies use the one spare column of `holders`, so each invalidates the previous one.
        """
        register, holders = self._register, self._holders
        while self._complete_below < len(holders) and holders[self._complete_below][self._node]:
            self._complete_below += 1
        twin, spare_column = copy(self), register.nodes
        twin._node = spare_column
        for row in holders[min(self._complete_below, register.twin_floor) :]:
            row[spare_column] = row[self._node]
        register.twin_floor = self._complete_below
        return twin

    def header(self, block_hash: bytes) -> Header | None:
        slot = self._slots.get(block_hash)
        if slot is None or not self._holders[slot][self._node]:
            return None
        return self._blocks[slot].header

    def block(self, block_hash: bytes) -> Block | None:
        return None if self.header(block_hash) is None else self._blocks[self._slots[block_hash]]

    def build(self, parent: Header, draft: Draft) -> Block:
        """Build an empty block on `parent`."""
        timestamp, beneficiary, difficulty, extra_data = draft[:4]
        # The omitted fields are read from the class, which holds their defaults.
        header = _construct_fast(
            Header,
            {
                "parent_hash": parent.hash,
                "number": parent.number + 1,
                "timestamp": timestamp,
                "beneficiary": beneficiary,
                "difficulty": difficulty,
                "gas_limit": GAS_LIMIT,
                "extra_data": extra_data,
            },
        )
        return _construct_fast(Block, {"header": header})

    def check(self, block: Block) -> None:
        """Add the block to this node's tree. Raises UnknownParent, or Misuse if it is not in the register."""
        header = block.header
        if self.header(header.parent_hash) is None:
            raise UnknownParent("unknown-parent", header.parent_hash.hex())
        slot = self._slots.get(header.hash)
        if slot is None:
            raise Misuse(f"block {header.number} cannot be checked, since no node of this simulation has mined it")
        held = self._holders[slot]
        if not held[self._node]:
            held[self._node] = 1
            self.contents += int.from_bytes(header.hash, "big")


def _construct_fast[T](cls: type[T], fields: dict[str, object]) -> T:
    """Return `cls(**fields)` three times faster, bypassing a frozen dataclass's per-field calls."""
    instance = object.__new__(cls)
    object.__setattr__(instance, "__dict__", fields)
    return instance
