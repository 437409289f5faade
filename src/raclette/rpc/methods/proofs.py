"""RPC methods whose answers a client verifies from the hash of block 0. `raclette docs proofs` has the formats.

The chain of trust starts with the validators of the genesis file. A *term* is the period of one validator set, and its
*border* is its certified last block, which names the next set. So the borders lead to the validators whose certificate
proves a header, and Merkle proofs lead from that header to a transaction, a receipt or the state.

A query or call is proven by running it on a `RecordedState`, which notes each key that is read, and proving those keys.
`context.lookup` runs slow work in threads (`run_in_helper`, `run_throttled`, `trace`); `context.client` identifies the
caller for quotas. `refusal` turns a `Refused` into an RPC error. Handlers' docstrings appear in the RPC reference.
"""

import asyncio
import os
from collections.abc import Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from raclette.chain.header import Header
from raclette.chain.proofs import RecordedState, prove_item, slot_parts
from raclette.chain.storage_keys import is_code, is_slot
from raclette.node.view import NodeView
from raclette.primitives.errors import Misuse, Pruned, Refused
from raclette.primitives.text import TextError, decode
from raclette.primitives.units import MEBIBYTE
from raclette.rpc.errors import refusal
from raclette.rpc.lookup import SLOTS_PER_TURN, require_contracts, require_header, state_not_kept, up_to_certified
from raclette.rpc.methods.raclette import ARGUMENTS
from raclette.rpc.parameter_types import CALL, COUNT, HASH, KNOWN_BLOCK, TEXT, BlockRef
from raclette.rpc.read_only_calls import call_in_python
from raclette.rpc.render import hex_data
from raclette.rpc.state_snapshots import StateSnapshot
from raclette.rpc.table import Context, MethodTable, Parameter, Reads
from raclette.store.genesis_files import has_private_key

if TYPE_CHECKING:  # a development chain loads no protocol
    from raclette.protocols.terms import Terms

# Type and version of `receipt_document`'s result, which proves both a transaction and its execution receipt.
RECEIPT_KIND, RECEIPT_FORMAT = "raclette-receipt", 1
# Bytes of the genesis file in one answer.
GENESIS_PART_BYTES = MEBIBYTE


def not_verifiable(protocol: str) -> Refused:
    """Return the refusal for a protocol without terms."""
    return Refused(
        "no-terms",
        f"answers of this chain cannot be verified: its protocol {protocol} has no certificates that can be "
        "traced back to the validators in the genesis file; see `raclette docs verify`",
    )


def _require_terms(view: NodeView) -> Terms:
    terms = view.terms()
    if terms is None:
        raise refusal(not_verifiable(view.consensus()["protocol"]))
    return terms


async def _genesis_part(context: Context, offset: int) -> tuple[int, bytes]:
    """Return the size of the genesis file and its part from `offset`. Raises Refused."""
    file = context.backend.shared_genesis()
    if file is None:
        raise Refused("no-genesis", "this node does not send its genesis file (network.share_genesis in its node.toml)")

    def read() -> tuple[int, bytes]:
        if has_private_key(file):
            raise Refused("no-genesis", "this node does not send its genesis file, which has a private key")
        with file.open("rb") as opened:
            size = opened.seek(0, os.SEEK_END)
            opened.seek(min(offset, size))
            return size, opened.read(GENESIS_PART_BYTES)

    try:
        return await context.lookup.run_in_helper(read)
    except OSError as error:
        raise Refused("no-genesis", f"this node cannot read its genesis file: {error.strerror}") from None


async def genesis(context: Context, offset: int) -> dict[str, Any]:
    """Return the `size` of the genesis file, and as `data` up to 1 MiB from byte `offset` on.

    Block 0's `mixHash` commits to its content. A file with a `privateKey` is withheld. Error `reason`: `no-genesis`.
    """
    try:
        size, data = await _genesis_part(context, offset)
    except Refused as refused:
        raise refusal(refused) from None
    return {"size": size, "data": hex_data(data)}


async def receipt_document(context: Context, transaction_hash: bytes) -> dict[str, Any]:
    """Return the document that proves a final transaction offline; as a file, `raclette chain receipt` checks it.

    `genesis` is null if that file exceeds 1 MiB or is not shared; then only a wallet that knows the chain can check
    the document. Error `reason`s: `no-terms`, `unknown-transaction`, and `not-final` (try again later). A node
    that has pruned blocks gives error 4444 for an unknown transaction.
    """
    view = context.view
    _require_terms(view)
    located = view.locate(transaction_hash)
    block = None if located is None else view.block(located.header.hash)
    if located is None or block is None:
        if view.pooled(transaction_hash) is not None:
            raise refusal(Refused("not-final", "the transaction is pending"))
        if view.first:  # the node has pruned the blocks below this one
            raise Pruned("the transaction is in no kept block", view.first)
        message = f"unknown transaction {hex_data(transaction_hash)}: it is neither in this node's blocks nor pending"
        raise refusal(Refused("unknown-transaction", message))
    # Not every final block has a certificate. `headers` runs from the transaction's block to the first that has one;
    # their parent hashes extend the proof back.
    headers, index = up_to_certified(view, located.header), located.index
    if not headers:
        raise refusal(Refused("not-final", f"block {located.header.number} has no certificate of finality yet"))
    certificate = view.certificate(headers[-1].hash)
    # The earlier borders lead from the genesis validators to those who signed this certificate.
    borders = [border for border in _require_terms(view).borders if border.header.number < headers[-1].number]
    receipts = await context.lookup.receipts(view, block)
    genesis_text = None
    with suppress(Refused, TextError):
        size, data = await _genesis_part(context, 0)
        genesis_text = decode(data) if size == len(data) else None  # only if the first part is the whole file

    def document() -> dict[str, Any]:
        return {
            "kind": RECEIPT_KIND,
            "format": RECEIPT_FORMAT,
            "transactionHash": hex_data(transaction_hash),
            "index": index,
            "genesisHeader": hex_data(view.genesis.encoded),
            "genesis": genesis_text,
            "borders": [hex_data(border.encode()) for border in borders],
            "headers": [hex_data(header.encoded) for header in headers],
            "certificate": hex_data(certificate),
            "transactionProof": list(map(hex_data, prove_item(block.transactions, index))),
            "receiptProof": list(map(hex_data, prove_item([one.encode() for one in receipts], index))),
        }

    return await context.lookup.run_throttled(context.client, document)


async def prove_query(context: Context, path: str, arguments: list[Any], ref: BlockRef) -> list[str]:
    """Return the trie nodes and contract codes that a query of the ledger reads, without its result.

    A client repeats the query on them, from the block's `stateRoot`. The proof ends where the query fails, scans keys
    or has read 4,096 keys.
    """
    header, state = await context.lookup.require_state(context.view, ref)
    recorded = RecordedState(state)
    with suppress(Misuse, Refused):  # the client gets the same error when it repeats the query
        context.view.ledger.query(path, arguments, recorded)
    return await _prove_reads(context, header, recorded.read)


async def prove_call(context: Context, fields: Mapping[str, Any], ref: BlockRef) -> list[str]:
    """Return what `raclette_proveQuery` does, for a read-only call of a contract. It has the limits of a trace."""
    ledger, header = require_contracts(context.view), require_header(context.view, ref)
    state, hash_of_block = await context.lookup.snapshot(context.view, header)
    recorded = RecordedState(state)

    def run() -> None:
        # Only the reads matter, even if the call fails. The EVM in Python reads the same keys at the client.
        with suppress(Refused):
            call_in_python(ledger, fields, header, StateSnapshot(recorded, hash_of_block), context.limits)

    await context.lookup.trace(context.client, run)
    return await _prove_reads(context, header, recorded.read)


async def _prove_reads(context: Context, header: Header, read: Mapping[bytes, bytes | None]) -> list[str]:
    """Return the contract codes and trie nodes that prove the state entries in `read`. Raises RpcError.

    The client builds a `chain.proofs.ProvenState` from them. A storage slot needs two proofs: that of its account in
    the state trie, and its own in the account's storage trie. Code needs none, since its account has its hash.
    A value of None in `read` is a missing key, whose absence is proven.
    """
    view, lookup = context.view, context.lookup
    parts = {value: None for key, value in read.items() if is_code(key) and value}  # an ordered set
    slots: dict[bytes, list[int]] = {}  # by address, which is also the account's key in the state trie
    for address, slot in map(slot_parts, filter(is_slot, read)):
        slots.setdefault(address, []).append(int.from_bytes(slot))
    # The keys to prove in the state trie: the accounts whose slots were read, and all entries but slots and codes.
    keys = dict.fromkeys([*slots, *(key for key in read if not is_slot(key) and not is_code(key))])
    for count, key in enumerate(keys, 1):
        nodes = await lookup.prove(view, header, key)
        slot_proofs = await lookup.prove_slots(view, header, key, slots[key]) if key in slots else []
        if nodes is None or slot_proofs is None:
            raise state_not_kept(view, header)
        parts |= {node: None for proof in (nodes, *slot_proofs) for node in proof}
        if not count % SLOTS_PER_TURN:
            await asyncio.sleep(0)  # let other tasks run
    return list(map(hex_data, parts))


def register(table: MethodTable) -> None:
    """Add this file's methods. `Reads.NODE`: a forked development chain never forwards them to the remote node."""
    block = Parameter("block", KNOWN_BLOCK, BlockRef(tag="finalized"), example="finalized")
    table.add(
        "raclette_genesis",
        Reads.NODE,
        Parameter("offset", COUNT, 0, example=0),
        returns="object",
        example={"size": 1180, "data": "0x7b0a…"},
    )(genesis)
    table.add(
        "raclette_proveTransaction",
        Reads.NODE,
        Parameter("hash", HASH),
        returns="object",
        example={"kind": RECEIPT_KIND, "format": RECEIPT_FORMAT, "…": "…"},
    )(receipt_document)
    table.add(
        "raclette_proveQuery",
        Reads.NODE,
        Parameter("path", TEXT, about="Name of the query.", example="balance"),
        Parameter("arguments", ARGUMENTS, []),
        block,
        returns="array of data",
        example=["0xf901…"],
    )(prove_query)
    table.add(
        "raclette_proveCall", Reads.NODE, Parameter("call", CALL), block, returns="array of data", example=["0xf901…"]
    )(prove_call)
