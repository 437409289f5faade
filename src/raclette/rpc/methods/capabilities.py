"""RPC methods for the node's retained history and the chain's fork configuration."""

from typing import Any
from zlib import crc32

from raclette.ledgers.evm.fork_schedule import Activation
from raclette.ledgers.evm.forks import Fork
from raclette.rpc.lookup import require_contracts, require_header
from raclette.rpc.parameter_types import BLOCK, BlockRef
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context, MethodTable, Parameter, Reads

# Names of the precompiles. Source: EIP-7910.
_PRECOMPILE_NAMES = {
    0x01: "ECREC",
    0x02: "SHA256",
    0x03: "RIPEMD160",
    0x04: "ID",
    0x05: "MODEXP",
    0x06: "BN254_ADD",
    0x07: "BN254_MUL",
    0x08: "BN254_PAIRING",
    0x09: "BLAKE2F",
    0x0A: "KZG_POINT_EVALUATION",
    0x0B: "BLS12_G1ADD",
    0x0C: "BLS12_G1MSM",
    0x0D: "BLS12_G2ADD",
    0x0E: "BLS12_G2MSM",
    0x0F: "BLS12_PAIRING_CHECK",
    0x10: "BLS12_MAP_FP_TO_G1",
    0x11: "BLS12_MAP_FP2_TO_G2",
    0x100: "P256VERIFY",
}
# Blob fee update fraction. It has no effect here, but clients divide by it.
_BLOB_FRACTION = 5_007_716


def capabilities(context: Context) -> dict[str, Any]:
    """Return the head, the oldest block with states and proofs, and the oldest with transactions, receipts and logs."""
    view, oldest_state = context.view, context.view.oldest_state

    def kept_from(number: int) -> dict[str, Any]:
        """Describe data that is kept from block `number` on; 0 means that none has been pruned."""
        window = {"deleteStrategy": {"type": "window", "retentionBlocks": hex(view.head.number - number)}}
        return {"disabled": False, "oldestBlock": hex(number), **(window if number else {})}

    states = kept_from(oldest_state)
    return {
        "head": {"number": hex(view.head.number), "hash": hex_data(view.head.hash)},
        "state": states,
        **dict.fromkeys(("tx", "logs", "receipts", "blocks"), kept_from(view.first)),
        "stateproofs": states,
    }


def config(context: Context) -> dict[str, Any]:
    """Return the `current`, `next` and `last` planned fork configuration; null if there is none (EIP-7910)."""
    view = context.view
    ledger = require_contracts(view)
    # Imported here, so that chains without contracts do not load these modules.
    from raclette.ledgers.evm.block_hashes import HISTORY_ADDRESS
    from raclette.ledgers.evm.precompiles import precompiles_of

    # `begins` lists the hard forks in order, each with the block number and timestamp from which it applies.
    activations, blobs = ledger.begins, ledger.blobs_per_block
    head = view.head
    reached = [
        activation
        for activation in activations
        if head.number >= activation.number and head.timestamp >= activation.timestamp
    ]
    state = view.state(head.hash)
    # Whether the system contract that stores past block hashes (EIP-2935) is deployed.
    has_history = state is not None and bool(ledger.code(HISTORY_ADDRESS, state))

    def fork_json(activation: Activation) -> dict[str, Any]:
        precompiles = {
            _PRECOMPILE_NAMES[int.from_bytes(address)]: hex_data(address) for address in precompiles_of(activation.fork)
        }
        keeps_history = has_history and activation.fork >= Fork.PRAGUE
        return {
            "activationTime": activation.timestamp,
            "blobSchedule": {"target": blobs, "max": blobs, "baseFeeUpdateFraction": _BLOB_FRACTION},
            "chainId": hex(view.chain_id),
            "forkId": _fork_id(view.genesis.hash, activations[: activations.index(activation) + 1]),
            "precompiles": precompiles,
            "systemContracts": {"HISTORY_STORAGE_ADDRESS": hex_data(HISTORY_ADDRESS)} if keeps_history else {},
        }

    upcoming = activations[len(reached) :]
    return {
        "current": fork_json(reached[-1]),
        "next": fork_json(upcoming[0]) if upcoming else None,
        "last": fork_json(upcoming[-1]) if upcoming else None,
    }


def _fork_id(genesis_hash: bytes, activations: tuple[Activation, ...]) -> str:
    """Return the checksum of genesis and fork activations (EIP-2124, EIP-6122)."""
    checksum = crc32(genesis_hash)
    numbers = sorted({activation.number for activation in activations} - {0})
    timestamps = sorted({activation.timestamp for activation in activations} - {0})
    for number_or_time in numbers + timestamps:
        checksum = crc32(number_or_time.to_bytes(8), checksum)
    return hex_data(checksum.to_bytes(4))


def bad_blocks(_: Context) -> list[Any]:
    """Return an empty list: invalid blocks are not stored."""
    return []


def access_list(context: Context, ref: BlockRef) -> None:
    """Return null: no supported fork has block access lists (EIP-7928)."""
    require_header(context.view, ref)


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    # `Reads` tells a forked development chain whether to forward a request to the remote node.
    table.add("eth_capabilities", Reads.NODE, returns="object")(capabilities)
    table.add("eth_config", Reads.NODE, returns="object")(config)
    table.add("eth_getBlockAccessList", Reads.BLOCK, Parameter("block", BLOCK), returns="null")(access_list)
    table.add("debug_getBadBlocks", Reads.NODE, returns="array", example=[])(bad_blocks)
