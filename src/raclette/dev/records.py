"""Storage of what a development chain needs after a restart, besides its blocks and state.

`DevChain` and `Branches` keep direct edits, settings and pending transactions in the store's table `consensus`. A
*direct edit* changes the state without a transaction. It is filed under the block that was the head at the time, and is
applied at the start of the next block.
"""

import json
from collections.abc import Iterator, Mapping
from typing import Any

from raclette.chain.rewards import own_part
from raclette.chain.state import Changes, end_of
from raclette.chain.undo import decode_undo, encode_undo
from raclette.dev.ledger import DevLedger, Edits
from raclette.primitives.errors import DecodeError, StoreDamaged
from raclette.primitives.hashing import HASH_BYTES
from raclette.store.contract import Batch, Reader, Store, Table

# Followed by a block's hash: the direct edits after that block. The value reuses the format of an undo record, which
# holds a block reward and state entries. Here the reward is the next base fee plus 1, or 0 if no fee was set. Further
# edits after the same block go into extra rows (*parts*), whose keys end in a 4-byte index.
EDITS_PREFIX = b"dev/by-hand/"
# The clock's offset in seconds.
CLOCK_OFFSET_KEY = b"dev/shift"
# Followed by a block's hash: the PREVRANDAO value of the next block, if it was set.
RANDOM_PREFIX = b"dev/random/"
# Chain ids that were set since genesis, the newest last.
CHAIN_IDS_KEY = b"dev/chain-ids"
# Coinbase, gas limit and the other settings for the next blocks, as JSON.
SETTINGS_KEY = b"dev/settings"
# Followed by a pending transaction's hash: its number in the order of arrival, then its raw bytes.
PENDING_PREFIX = b"dev/waiting/"
ARRIVAL_NUMBER_BYTES = 8


def part_key(block_hash: bytes, part: int) -> bytes:
    """Return the key of the extra row of edits number `part` (from 0) after this block."""
    return EDITS_PREFIX + block_hash + part.to_bytes(4)


def write_edits(ledger: DevLedger, store: Store, block_hash: bytes, entries: Changes, fee: int | None) -> None:
    """Replace the direct edits and the next base fee after the block with this hash."""
    batch, former = Batch(), ledger.edits.get(block_hash)
    for part in range(0 if former is None else former.parts):
        batch.delete(Table.CONSENSUS, part_key(block_hash, part))
    if entries or fee is not None:
        ledger.edits[block_hash] = Edits(entries, fee)
        batch.put(Table.CONSENSUS, EDITS_PREFIX + block_hash, encode_undo(0 if fee is None else fee + 1, entries))
    elif ledger.edits.pop(block_hash, None) is not None:
        batch.delete(Table.CONSENSUS, EDITS_PREFIX + block_hash)
    if batch.operations:
        store.write(batch)


def write_random(ledger: DevLedger, store: Store, block_hash: bytes, prevrandao: bytes | None) -> None:
    """Set PREVRANDAO after the block with this hash; None restores the default."""
    batch = Batch()
    if prevrandao is not None:
        ledger.randoms[block_hash] = prevrandao
        batch.put(Table.CONSENSUS, RANDOM_PREFIX + block_hash, prevrandao)
    elif ledger.randoms.pop(block_hash, None) is not None:
        batch.delete(Table.CONSENSUS, RANDOM_PREFIX + block_hash)
    if batch.operations:
        store.write(batch)


def load_block_inputs(ledger: DevLedger, reader: Reader) -> None:
    """Load edits, chain ids and random values into the ledger, for re-executing blocks. Raises StoreDamaged."""
    for key, value in reader.scan(Table.CONSENSUS, EDITS_PREFIX, end_of(EDITS_PREFIX)):
        try:
            reward_field, entries = decode_undo(value)
            fee_plus_one = own_part(reward_field)  # the reward field as an integer
        except DecodeError as error:
            raise StoreDamaged(f"table consensus, key {key.hex()}: {error}") from None
        suffix = key[len(EDITS_PREFIX) :]
        block_hash, part = suffix[:HASH_BYTES], suffix[HASH_BYTES:]
        # The scan is in key order, so a block's first row is loaded before its extra rows.
        if part:
            all_entries = ledger.edits[block_hash].entries
            all_entries.update(entries)
            entries = all_entries
        ledger.edits[block_hash] = Edits(
            entries, fee=fee_plus_one - 1 if fee_plus_one else None, parts=int.from_bytes(part) + 1 if part else 0
        )
    for chain_id in filter(None, (reader.get(Table.CONSENSUS, CHAIN_IDS_KEY) or b"").split(b",")):
        ledger.choose_chain_id(int(chain_id))
    for key, prevrandao in reader.scan(Table.CONSENSUS, RANDOM_PREFIX, end_of(RANDOM_PREFIX)):
        ledger.randoms[key.removeprefix(RANDOM_PREFIX)] = prevrandao


def read_settings(reader: Reader) -> Mapping[str, Any]:
    """Return the stored settings for the next blocks. Raises StoreDamaged."""
    value = reader.get(Table.CONSENSUS, SETTINGS_KEY)
    try:
        settings = json.loads(value or b"{}")
    except ValueError as error:
        raise StoreDamaged(f"table consensus, key {SETTINGS_KEY.hex()}: {error}") from None
    return settings if isinstance(settings, dict) else {}


def read_waiting(reader: Reader) -> Iterator[tuple[bytes, bytes]]:
    """Yield (hash, raw bytes) of the stored pending transactions in order of arrival."""
    rows = reader.scan(Table.CONSENSUS, PENDING_PREFIX, end_of(PENDING_PREFIX))
    for key, value in sorted(rows, key=lambda row: row[1][:ARRIVAL_NUMBER_BYTES]):
        yield key.removeprefix(PENDING_PREFIX), value[ARRIVAL_NUMBER_BYTES:]
