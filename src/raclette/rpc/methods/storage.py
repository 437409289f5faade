"""`debug_storageRangeAt`: a contract's storage within a block, for debuggers such as Remix's."""

from collections.abc import Iterator
from heapq import nsmallest
from typing import Any

from raclette.chain.ledger import StateReader
from raclette.chain.storage_keys import is_slot, slot_key, slots_of
from raclette.ledgers.evm.records import decode_word
from raclette.primitives.hashing import keccak256
from raclette.rpc.errors import server_error
from raclette.rpc.lookup import require_header
from raclette.rpc.methods.state import SLOT, Slot
from raclette.rpc.parameter_types import ADDRESS, COUNT, HASH, BlockRef
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context, MethodTable, Parameter, Reads
from raclette.rpc.traces.budget import Budget
from raclette.rpc.traces.replay import require_block, snapshot_within

# Slots in one answer.
SLOTS_MAX = 1_024


async def storage_range(
    context: Context, block_hash: bytes, index: int, address: bytes, start: Slot, count: int
) -> dict[str, Any]:
    """Return a contract's slots before transaction `index` of the block, or after the last one.

    They are sorted by key hash, from the hash `start` on. `nextKey` is the first one omitted.
    """
    if count > SLOTS_MAX:
        raise server_error(f"{count} slots are too many; request at most {SLOTS_MAX} at once")
    header = require_header(context.view, BlockRef(hash=block_hash))
    block = require_block(context, BlockRef(hash=header.hash))
    if index == len(block.transactions):
        snapshot = await context.lookup.snapshot(context.view, header)
    else:
        snapshot = await snapshot_within(context, block, index)

    def work() -> dict[str, Any]:
        return storage_after(snapshot.state, address, start.key, count, Budget(context.limits))

    return await context.lookup.trace(context.client, work)  # runs `work` in the trace thread


def storage_after(state: StateReader, address: bytes, start: bytes, count: int, budget: Budget) -> dict[str, Any]:
    """Return up to `count` slots whose hashes are at least `start`, and the next hash.

    Raises RpcError if the trace budget is used up, or if this is a fork of a remote chain that holds the slots.
    """
    prefix = slots_of(address)

    def hashed_slots() -> Iterator[tuple[bytes, bytes]]:
        """Yield (hash, slot). The state is not ordered by these hashes, so all slots must be scanned."""
        for key in state.keys(prefix):
            budget.step()  # contracts may have millions of slots
            if not is_slot(key):  # a marker: the contract has further slots on the remote chain
                raise server_error(
                    "a fork cannot list the slots of a contract that was created before the fork; use eth_getStorageAt"
                )
            slot = key.removeprefix(prefix)
            if (slot_hash := keccak256(slot)) >= start:
                yield slot_hash, slot

    slots = nsmallest(count + 1, hashed_slots())  # the extra slot gives `nextKey`
    storage = {}
    for slot_hash, slot in slots[:count]:
        word = decode_word(state.get(slot_key(address, int.from_bytes(slot))))
        storage[hex_data(slot_hash)] = {"key": hex_data(slot), "value": f"0x{word:064x}"}
    return {"storage": storage, "nextKey": hex_data(slots[count][0]) if len(slots) > count else None}


def register(table: MethodTable) -> None:
    """Add this file's method."""
    table.add(
        "debug_storageRangeAt",
        Reads.BLOCK,
        Parameter("block hash", HASH),
        Parameter("index", COUNT),
        Parameter("address", ADDRESS),
        Parameter("start", SLOT),
        Parameter("count", COUNT),
        returns="object",
    )(storage_range)
