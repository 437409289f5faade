"""An in-memory blockchain on which tests and simulations run a consensus engine without a ledger or database.

Nothing is executed: a transaction is any non-empty byte string, valid once per branch. The state root is a running hash
of the blocks' bodies, so two branches agree on it exactly if they have the same transactions, block by block.

The engine uses the methods of `engine.contract.ChainView`. The *host*, the test or simulator, carries out the engine's
decisions. A block passes through three stages:

1. Stored: the engine's `build` or `check` adds it to the block tree, which is never pruned.
2. Canonical: the host's `adopt` makes it or a descendant the head. Its transactions leave the mempool.
3. Final: the host's `finalize` records it with its *certificate*, the engine's proof, which is opaque here.
"""

from collections.abc import Callable, Container, Mapping, Sequence
from dataclasses import replace
from itertools import chain, islice

from raclette.chain.block import Block
from raclette.chain.header import ADDRESS_BYTES, Header
from raclette.chain.ledger import StateReader
from raclette.chain.validator_registry import Member
from raclette.engine.contract import Draft
from raclette.primitives.errors import FalseBody, InvalidBlock, Misuse, UnknownParent
from raclette.primitives.hashing import keccak256

# Most transactions that `build` puts into one block.
LIGHT_BLOCK_TRANSACTIONS = 500


class NoState:
    """An empty `StateReader`."""

    def get(self, key: bytes) -> bytes | None:
        return None

    def keys(self, prefix: bytes) -> list[bytes]:
        return []


def light_root(transactions: Sequence[bytes]) -> bytes:
    """Return a hash that stands in for the transactions root."""
    return keccak256(b"".join(len(item).to_bytes(4, "big") + item for item in transactions))


def moved(header: Header, parent: Header, transactions: Sequence[bytes]) -> Header:
    """Return `header`, whose body is `transactions`, as a child of another `parent`. Used to forge proposals."""
    root = keccak256(parent.state_root + light_root(transactions))
    return replace(header, parent_hash=parent.hash, number=parent.number + 1, state_root=root)


def light_sender(transaction: bytes) -> bytes:
    """Return a transaction's sender: its first 20 bytes."""
    return transaction[:ADDRESS_BYTES]


def light_genesis(chain_id: int = 1, timestamp: int = 0) -> Header:
    """Return the header of block 0."""
    return Header(parent_hash=bytes(32), number=0, timestamp=timestamp, extra_data=b"light %d" % chain_id)


class LightChain:
    """Block tree, mempool and final branch in dictionaries. The host calls `adopt`, `finalize` and `submit`."""

    def __init__(self, chain_id: int = 1, genesis: Header | None = None) -> None:
        self.chain_id = chain_id
        self.genesis = genesis if genesis is not None else light_genesis(chain_id)
        self.head = self.genesis
        self.finalized = self.genesis
        self._blocks: dict[bytes, Block] = {self.genesis.hash: Block(self.genesis)}
        self._certificates: dict[bytes, bytes] = {}  # by block hash, like `_blocks`
        self._canonical: dict[int, Header] = {self.genesis.number: self.genesis}  # the head's branch, by number
        # With no state to read them from, the host supplies the validators. It sets `roll`, the initial ones, before
        # the engine starts. `rolls` has later changes: {10: others} makes `members` return `others` from block 10 on.
        self.roll: tuple[Member, ...] = ()
        self.rolls: Mapping[int, tuple[Member, ...]] = {}
        # The block number of each transaction on the head's branch.
        self.included: dict[bytes, int] = {}
        # The mempool, as an ordered set in order of arrival.
        self.pool: dict[bytes, None] = {}

    # --- ChainView ------------------------------------------------------------------------------------------------

    def header(self, block_hash: bytes) -> Header | None:
        block = self._blocks.get(block_hash)
        return block.header if block is not None else None

    def block(self, block_hash: bytes) -> Block | None:
        return self._blocks.get(block_hash)

    def canonical(self, number: int) -> Header | None:
        return self._canonical.get(number)

    def certificate(self, block_hash: bytes) -> bytes:
        return self._certificates.get(block_hash, b"")

    def state(self, block_hash: bytes) -> StateReader:
        return NoState()

    def members(self, block_hash: bytes) -> tuple[Member, ...]:
        start_heights = [first for first in self.rolls if first <= self._blocks[block_hash].number]
        return self.rolls[max(start_heights)] if start_heights else self.roll

    def has_pending(self, parent: Header) -> bool:
        return bool(self._candidates(parent, 1))

    def waiting(self, without: Container[bytes], of: Callable[[bytes], bool]) -> tuple[bytes, ...]:
        """Return the oldest pooled transactions whose sender `of` accepts and whose hash is not in `without`."""
        chosen = (item for item in self.pool if of(light_sender(item)) and keccak256(item) not in without)
        return tuple(islice(chosen, LIGHT_BLOCK_TRANSACTIONS))

    def pending_from(self, account: bytes) -> bool:
        return any(light_sender(item) == account for item in self.pool)

    def sends(self, block_hash: bytes, account: bytes) -> bool:
        """Return whether the block has a transaction from `account`."""
        return any(light_sender(item) == account for item in self._blocks[block_hash].transactions)

    def build(self, parent: Header, draft: Draft) -> Block:
        """Build and store a child of `parent`. The head and the mempool stay as they are."""
        if parent.hash not in self._blocks:
            raise Misuse(
                f"building on unknown block {parent.number}: build() needs a parent that this chain has stored"
            )
        # The draft holds the engine's choices. It lists transactions only if consensus has already ordered them.
        # Such a list may have empty, repeated or already included ones, which are dropped as `check` would refuse them.
        if draft.transactions is None:
            transactions = tuple(self._candidates(parent, draft.transactions_max or LIGHT_BLOCK_TRANSACTIONS))
        else:
            was_executed = self._executed_before(parent)
            transactions = tuple(item for item in dict.fromkeys(draft.transactions) if item and not was_executed(item))
        root = light_root(transactions)
        header = Header(
            parent_hash=parent.hash,
            number=parent.number + 1,
            timestamp=draft.timestamp,
            beneficiary=draft.beneficiary,
            state_root=keccak256(parent.state_root + root),
            transactions_root=root,
            difficulty=draft.difficulty,
            extra_data=draft.extra_data,
            mix_hash=draft.mix_hash,
            nonce=draft.nonce,
        )
        block = Block(header, transactions)
        self._blocks[block.hash] = block
        return block

    def check(self, block: Block) -> None:
        """Validate and store a block. FalseBody blames only the body: the header may be valid with another one."""
        if block.hash in self._blocks:
            return
        parent = self.header(block.parent_hash)
        if parent is None:
            raise UnknownParent("unknown-parent", block.parent_hash.hex())
        if block.number != parent.number + 1:
            raise InvalidBlock("block-number", f"{block.number} after {parent.number}")
        root = light_root(block.transactions)
        if block.header.transactions_root != root:
            raise FalseBody("block-root", "the header does not match the body")
        if block.header.state_root != keccak256(parent.state_root + root):
            raise InvalidBlock("state-root", "the state is another")
        was_executed = self._executed_before(parent)
        for index, transaction in enumerate(block.transactions):
            if not transaction or was_executed(transaction) or transaction in block.transactions[:index]:
                raise InvalidBlock("block-transaction", "empty or executed before")
        self._blocks[block.hash] = block

    # --- the host's side ------------------------------------------------------------------------------------------

    def submit(self, transaction: bytes) -> None:
        """Add a client's transaction to the mempool."""
        if transaction not in self.included:
            self.pool[transaction] = None

    def adopt(self, block_hash: bytes) -> None:
        """Make a stored block the head, whatever branch it is on. Nothing here keeps it from reverting final blocks."""
        block = self._blocks[block_hash]
        added: list[Block] = []
        while not self._is_canonical(block.header):
            added.append(block)
            block = self._blocks[block.parent_hash]
        # `block` is now the common ancestor. The old branch's transactions go back to the mempool.
        for number in range(self.head.number, block.number, -1):
            for transaction in self._blocks[self._canonical.pop(number).hash].transactions:
                del self.included[transaction]
                self.pool[transaction] = None
        for block in reversed(added):
            self._canonical[block.number] = block.header
            for transaction in block.transactions:
                self.included[transaction] = block.number
                self.pool.pop(transaction, None)
        self.head = self._blocks[block_hash].header

    def finalize(self, block_hash: bytes, certificate: bytes) -> None:
        """Mark this adopted block as final and store its certificate. Raises Misuse if it is not canonical."""
        header = self._blocks[block_hash].header
        if not self._is_canonical(header):
            raise Misuse(
                f"finalising block {header.number}, which is not on the head's branch; adopt a block before you make "
                "it final"
            )
        self._certificates[block_hash] = certificate
        if header.number > self.finalized.number:
            self.finalized = header

    def keep_certificate(self, block_hash: bytes, certificate: bytes) -> None:
        """Keep a certificate with a block, final or not. Raises KeyError if the block is unknown."""
        self._certificates[self._blocks[block_hash].hash] = certificate

    def durable_copy(self) -> LightChain:
        """Return what survives a simulated crash: the final branch and its certificates, with an empty mempool."""
        return self.as_of(self.finalized, self.finalized, self._certificates)

    def as_of(self, head: Header, final: Header, certificates: Mapping[bytes, bytes]) -> LightChain:
        """Return a copy with only the branch of `head` and its certificates, final up to `final`."""
        copy = LightChain(self.chain_id, self.genesis)
        copy.roll, copy.rolls = self.roll, self.rolls
        ancestor = head
        while ancestor.number > self.genesis.number:
            copy._blocks[ancestor.hash] = self._blocks[ancestor.hash]
            if ancestor.hash in certificates:
                copy._certificates[ancestor.hash] = certificates[ancestor.hash]
            ancestor = self._blocks[ancestor.parent_hash].header
        if head.number > self.genesis.number:
            copy.adopt(head.hash)
        copy.finalized = final
        return copy

    def _is_canonical(self, header: Header) -> bool:
        canonical = self._canonical.get(header.number)
        return canonical is not None and canonical.hash == header.hash

    def _executed_before(self, parent: Header) -> Callable[[bytes], bool]:
        """Return a test for whether a transaction is in `parent` or its ancestors."""
        # `included` covers only the head's branch, which `parent` shares up to `fork_height`. Collect the rest.
        side_branch: set[bytes] = set()
        ancestor: Block | None = self._blocks[parent.hash]
        while ancestor is not None and not self._is_canonical(ancestor.header):
            side_branch.update(ancestor.transactions)
            ancestor = self._blocks.get(ancestor.parent_hash)
        fork_height = ancestor.number if ancestor is not None else 0
        included = self.included
        # The default of `get` makes the comparison false for a transaction that is not on the head's branch.
        return lambda transaction: (
            transaction in side_branch or included.get(transaction, fork_height + 1) <= fork_height
        )

    def _candidates(self, parent: Header, count: int) -> list[bytes]:
        """Return up to `count` transactions for a block on `parent`, from the mempool and higher adopted blocks."""
        if not self.pool and parent.number >= self.head.number:
            return []
        # A block on `parent` would replace the adopted blocks above that height, so it may reuse their transactions.
        reverted = (
            [item for item, number in self.included.items() if number > parent.number]
            if (parent.number < self.head.number)
            else []
        )
        if parent.hash == self.head.hash:
            return list(islice(self.pool, count))  # `adopt` has removed what the head's branch includes
        was_executed = self._executed_before(parent)
        candidates: list[bytes] = []
        for transaction in chain(self.pool, reverted):
            if not was_executed(transaction):
                candidates.append(transaction)
                if len(candidates) == count:
                    break
        return candidates
