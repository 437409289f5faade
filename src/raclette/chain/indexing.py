"""Background builder of the index from addresses to their transactions, whose rows `address_index` defines.

It indexes canonical blocks in *turns* of a few milliseconds; indexing while a block becomes the head would delay
consensus. A *mention* is one occurrence of an address in a transaction, or among the accounts that a block pays
(*earnings*). *Checkpoints* record the progress: the last indexed block and some of its ancestors. After a
reorganisation, indexing resumes from the newest checkpoint that is still canonical.

Rows are only hints, which readers check against the chain, so those of reverted blocks may stay. Writing a row twice is
harmless, and a checkpoint is stored in one batch with its block's last rows, so a crash only repeats work.
"""

from collections.abc import Callable, Iterator
from itertools import islice

from raclette.chain.address_index import BLOCK_END, EARNED, MARK, NUMBER_BYTES, Mention, mention_finder, row_of
from raclette.chain.chain import Chain
from raclette.chain.header import EMPTY_ROOT, Header
from raclette.chain.ledger import Ledger, Transaction
from raclette.chain.receipt import Receipt
from raclette.chain.rewards import other_parts, own_part
from raclette.chain.state import end_of
from raclette.primitives.errors import RacletteError
from raclette.primitives.hashing import HASH_BYTES
from raclette.store.contract import Batch, Reader, Store, Table

# Limits of one turn. A transaction takes 20 microseconds, or 60 if its sender must be recovered from the signature. The
# limit on blocks ends a turn that meets only empty ones.
TRANSACTIONS_PER_TURN = 32
BLOCKS_PER_TURN = 64
# The key of the checkpoints in the table META. Its value has the number and hash of each block.
REACHED_KEY = b"mentions/reached"
# The last byte of that value. Releases up to 0.22 write neither this byte nor rows of earnings, so checkpoints without
# it are ignored and the blocks are indexed again.
_VERSION_BYTE = b"\1"
# Rows deleted at once.
ROWS_AT_ONCE = 10_000


class Index:
    """The incremental index builder. The node calls `turn` when it is idle."""

    def __init__(
        self,
        chain: Chain,
        ledger: Ledger,
        store: Store,
        decode: Callable[[bytes], Transaction] | None = None,
        *,
        on_demand: bool = False,
    ) -> None:
        """Resume indexing. `decode` may cache the ledger's decoder. `on_demand` means that only queries call `turn`."""
        self.on_demand = on_demand
        self.reader: Reader = store  # for queries of the index
        self._chain, self._find_mentions, self._store = chain, mention_finder(ledger), store
        self._decode = decode or ledger.decode
        # (number, hash) of each checkpoint, newest first. Each of these blocks is fully indexed.
        self._checkpoints = _read_checkpoints(store.get(Table.META, REACHED_KEY) or b"")
        # The partly indexed block; None between blocks. The next two fields apply only to it: its remaining (position,
        # raw transaction, receipt), and whether any of its transactions so far may pay a fee.
        self._header: Header | None = None
        self._remaining: Iterator[tuple[int, bytes, Receipt]] = iter(())
        self._has_fees = False

    @property
    def reached(self) -> int:
        """The number of the last indexed canonical block. Pruned blocks (below `chain.first`) count as indexed.

        Without a canonical checkpoint, this is one below the first block to index, so it may be -1.
        """
        canonical = self._chain.canonical
        lowest = max(self._chain.genesis.number, self._chain.first) - 1  # a fork of another chain starts above 0
        for number, block_hash in self._checkpoints:
            header = canonical(number)
            if header is not None and header.hash == block_hash:
                return max(number, lowest)
        return lowest

    def turn(self, budget: int = TRANSACTIONS_PER_TURN) -> bool:
        """Index up to `budget` transactions, a few milliseconds of work. Return False if there is nothing to do."""
        batch, blocks_done = Batch(), 0
        while budget and blocks_done < BLOCKS_PER_TURN and (header := self._current_block()) is not None:
            chunk = list(islice(self._remaining, budget))
            for index, raw, receipt in chunk:
                transaction = self._decode(raw)
                for mention in self._find_mentions(transaction, receipt):
                    batch.put(Table.INDEX, row_of(mention, header.number, index), b"")
                # A UTXO transaction (no nonce) may pay a fee although its `fee` per gas is rounded down to 0.
                self._has_fees |= bool(header.base_fee or transaction.fee or transaction.nonce is None)
            # A block that uses up the budget exactly is finished by the next turn, with an empty chunk.
            if len(chunk) < budget:  # the block is finished
                # Earnings belong to no transaction, so they get the position `BLOCK_END`, after all of them.
                for account in self._earners(header):
                    batch.put(Table.INDEX, row_of(Mention(EARNED, account), header.number, BLOCK_END), b"")
                self._checkpoints = [(header.number, header.hash)]
                self._header = None
                blocks_done += 1
            budget -= len(chunk)
        if blocks_done:
            # The only checkpoint now is the last finished block; add some of its ancestors.
            self._checkpoints += self._older_checkpoints(self._checkpoints[0][0])
            record = b"".join(number.to_bytes(NUMBER_BYTES) + block_hash for number, block_hash in self._checkpoints)
            batch.put(Table.META, REACHED_KEY, record + _VERSION_BYTE)
        if batch.operations:
            self._store.write(batch)
        return bool(batch.operations)

    def _earners(self, header: Header) -> list[bytes]:
        """Return the accounts that the block may pay. Call it after the last transaction: it reads `_has_fees`."""
        try:
            reward = self._chain.reward_of(header) if header.number > self._chain.genesis.number else 0
        except RacletteError:  # the reward depends on pruned blocks
            return [header.beneficiary]
        # A reward has the beneficiary's `own_part`, and may have (account, amount) parts for others.
        others = [account for account, _ in other_parts(reward)]
        return [header.beneficiary, *others] if self._has_fees or own_part(reward) else others

    def _current_block(self) -> Header | None:
        """Return the partly indexed block if still canonical and kept; else start the next. None if there is none."""
        chain = self._chain
        if self._header is not None and chain.is_canonical(self._header) and not chain.is_pruned(self._header.number):
            return self._header
        header, self._has_fees = chain.canonical(self.reached + 1), False
        # An empty block needs no reading of its body and receipts.
        if header is not None and header.transactions_root == EMPTY_ROOT:
            self._header, self._remaining = header, iter(())
            return header
        block = None if header is None else chain.block(header.hash)
        receipts = None if header is None else chain.receipts(header.hash)
        if block is None or receipts is None:
            return None
        self._header = header
        self._remaining = zip(range(len(receipts)), block.transactions, receipts, strict=True)
        return header

    def _older_checkpoints(self, number: int) -> Iterator[tuple[int, bytes]]:
        """Yield (number, hash) of ancestors of block `number` at doubling distances, down to the final block."""
        # No reorganisation reverts the finalised block, so no checkpoint is needed below it.
        step = 1
        while number > self._chain.finalized.number:
            number = max(number - step, self._chain.finalized.number)
            step *= 2
            header = self._chain.canonical(number)
            if header is not None:
                yield number, header.hash

    def clear(self) -> Iterator[int]:
        """Delete the index as the caller iterates, yielding each batch's row count. Do not call `turn` meanwhile."""
        # The checkpoints go first, so that an interrupted deletion leaves none that vouches for missing rows.
        self._checkpoints, self._header = [], None
        batch = Batch()
        batch.delete(Table.META, REACHED_KEY)
        self._store.write(batch)
        # `MARK` is the key prefix of all rows of the address index, and `end_of` gives the first key after them.
        rows = self._store.scan(Table.INDEX, MARK, end_of(MARK))
        while chunk := [row for row, _ in islice(rows, ROWS_AT_ONCE)]:
            batch = Batch()
            for row in chunk:
                batch.delete(Table.INDEX, row)
            self._store.write(batch)
            yield len(chunk)


def _read_checkpoints(data: bytes) -> list[tuple[int, bytes]]:
    """Decode the stored checkpoints; the result is empty if `data` lacks the final byte `_VERSION_BYTE`."""
    size = NUMBER_BYTES + HASH_BYTES
    # The version byte is recognised by the length alone: one byte is left over after the last checkpoint.
    parts = (data[at : at + size] for at in range(0, len(data) - 1, size) if len(data) % size == len(_VERSION_BYTE))
    return [(int.from_bytes(part[:NUMBER_BYTES]), part[NUMBER_BYTES:]) for part in parts]
